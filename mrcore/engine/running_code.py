"""Finds the classes and functions that stored state names, among those of the code that runs in this thread.

A class in a state must be the very class that the code uses, or ``isinstance``, ``==`` of dataclasses and ``is`` of
enums fail after a restart. Pickle finds classes in their modules, which is not enough in two cases:

- A *local* definition, made inside a function, is in no module. It is found among those that the code reaches.
- A replay runs *stored copies* of definitions that were edited since (:mod:`mrcore.engine.python.code_copies`). They
  take the place of the edited ones in this thread only, because the user's other threads go on using the modules.

States name :func:`named_definition` and :func:`local_definition`, so these belong to a stored format.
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
    """See :class:`mrcore.engine.python.local_definitions.RunningCode`."""

    pickles: dict[object, bytes]

    def find(self, module: str, qualname: str) -> Any: ...

    def find_class(self, name: str) -> Any: ...


class _Running(threading.local):
    code: LocalDefinitions | None = None
    copies: Copies | None = None


RUNNING = _Running()
"""Belongs to the thread, because pickles are made and loaded deep inside kernels and aggregates."""


@contextlib.contextmanager
def replaying(copies: Copies) -> Iterator[None]:
    """Has stored copies take the place of the modules' definitions in this thread's pickles."""
    RUNNING.copies = copies
    try:
        yield
    finally:
        RUNNING.copies = None


class CopyUnpickler(pickle.Unpickler):
    """Prefers the stored copies, if this thread has any."""

    def find_class(self, module: str, name: str) -> Any:
        """Returns the definition of a qualified name."""
        return named_definition(module, name)


def named_definition(module: str, qualname: str) -> Any:
    """Returns the stored copy of a module's definition during a replay, and else the definition itself."""
    if RUNNING.copies and (module, qualname) in RUNNING.copies:
        return RUNNING.copies[module, qualname]
    return functools.reduce(getattr, qualname.split("."), importlib.import_module(module))


def local_definition(module: str, qualname: str, pickled: bytes) -> Any:
    """Returns a local definition of the running code; if that has none of this name, the one in a pickle."""
    definition = None if RUNNING.code is None else RUNNING.code.find(module, qualname)
    return pickle.loads(pickled) if definition is None else definition
