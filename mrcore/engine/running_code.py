"""Resolves the classes and functions named in stored state to those of the code running in this thread.

A class in a stored state must be the same object that the code uses. Otherwise ``isinstance``, dataclass equality and
enum identity fail after a restart. Pickle looks up classes in their modules, which is not enough in two cases:

- A *local* definition, created inside a function, is in no module. It is looked up among the definitions reachable from
  the running code.
- A replay runs *stored copies* of definitions that have since been edited (:mod:`mrcore.engine.python.code_copies`).
  They replace the edited definitions only in this thread, because the user's other threads still use the modules.

Stored states refer to :func:`named_definition` and :func:`local_definition` by name, so these functions are part of a
stored format.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import pickle
import threading
from typing import Any, Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    Copies = Mapping[tuple[str, str], Any]
    """Classes and functions by their modules and qualified names."""


class LocalDefinitions(Protocol):
    """Looks up classes and functions that were defined inside functions.

    Implemented by :class:`mrcore.engine.python.local_definitions.RunningCode`.
    """

    pickles: dict[object, bytes]

    def find(self, module: str, qualname: str) -> Any: ...

    def find_class(self, name: str) -> Any: ...


class _Running(threading.local):
    code: LocalDefinitions | None = None
    copies: Copies | None = None


RUNNING = _Running()
"""Thread-local rather than passed as an argument, because pickling happens deep inside kernels and aggregates."""


@contextlib.contextmanager
def replaying(copies: Copies) -> Iterator[None]:
    """Returns a context in which this thread's pickles use stored copies instead of the modules' definitions."""
    RUNNING.copies = copies
    try:
        yield
    finally:
        RUNNING.copies = None


class CopyUnpickler(pickle.Unpickler):
    """An unpickler that prefers this thread's stored copies of classes and functions to their current definitions."""

    def find_class(self, module: str, name: str) -> Any:
        """Returns the definition of a qualified name."""
        return named_definition(module, name)


def named_definition(module: str, qualname: str) -> Any:
    """Returns the stored copy of a module's definition during a replay, and else the definition itself."""
    if RUNNING.copies and (module, qualname) in RUNNING.copies:
        return RUNNING.copies[module, qualname]
    return functools.reduce(getattr, qualname.split("."), importlib.import_module(module))


def local_definition(module: str, qualname: str, pickled: bytes) -> Any:
    """Returns the running code's local class or function with this name, or else unpickles ``pickled``."""
    definition = None if RUNNING.code is None else RUNNING.code.find(module, qualname)
    return pickle.loads(pickled) if definition is None else definition
