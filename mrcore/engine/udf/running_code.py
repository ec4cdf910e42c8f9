"""Finds the classes and functions that stored state names, among those of the code that runs in this thread.

A class in a state must be the very class that the code uses, or ``isinstance``, ``==`` of dataclasses and ``is`` of
enums fail after a restart. Pickle finds classes in their modules, which is not enough in two cases:

- A *local* definition, made inside a function, is in no module. It is found among those that the code reaches.
- A replay runs *stored copies* of definitions that were edited since (:mod:`mrcore.engine.udf.code_copies`). They take
  the place of the edited ones in this thread only, because the user's other threads go on using the modules.

States name :func:`named_definition` and :func:`local_definition`, so these belong to a stored format.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import pickle
import threading
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    Copies = Mapping[tuple[str, str], Any]
    """Classes and functions by their modules and qualified names."""


class _Running(threading.local):
    code: RunningCode | None = None
    copies: Copies | None = None


RUNNING = _Running()
"""Belongs to the thread, because pickles are made and loaded deep inside kernels and aggregates."""


class RunningCode:
    """The functions of a stream or of one operator. They are only examined if a state has a local definition.

    Attributes:
        pickles: of the local definitions that states have held so far.
    """

    def __init__(self, functions: object) -> None:
        self._functions = functions
        self.pickles: dict[object, bytes] = {}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Makes this the code of the thread."""
        outer = RUNNING.code
        RUNNING.code = self
        try:
            yield
        finally:
            RUNNING.code = outer

    def find(self, module: str, qualname: str) -> Any:
        """Returns the definition of a name; None if the code reaches none, or several."""
        namesakes = self._by_last_name.get(qualname.rpartition(".")[2], ())
        return _only([value for value in namesakes if (value.__module__, value.__qualname__) == (module, qualname)])

    def find_class(self, name: str) -> Any:
        """Does the same for a class in a state of mrcore 0.11.0, which has only the last part of its name."""
        classes = [value for value in self._by_last_name.get(name, ()) if isinstance(value, type)]
        return _only([kind for kind in classes if kind.__module__ == "__main__" or "<" in kind.__qualname__])

    @functools.cached_property
    def _by_last_name(self) -> dict[str, list[Any]]:
        from mrcore.engine.python.fingerprint import definitions_in

        by_name: dict[str, list[Any]] = {}
        for definition in definitions_in(self._functions):
            by_name.setdefault(definition.__qualname__.rpartition(".")[2], []).append(definition)
        return by_name


def _only(definitions: list[Any]) -> Any:
    # dataclass(slots=True) makes a second class, whose methods may still refer to the first.
    definitions = [value for value in definitions if "__slots__" in vars(value)] or definitions
    return definitions[0] if len(definitions) == 1 else None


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
