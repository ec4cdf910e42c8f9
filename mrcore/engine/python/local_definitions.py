"""Looks up, by name, the classes and functions reachable from some code; see :mod:`mrcore.engine.running_code`."""

from __future__ import annotations

import contextlib
import functools
from typing import Any

from mrcore.engine.running_code import RUNNING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


class RunningCode:
    """The user functions of a stream or an operator, traversed only if stored state refers to a local definition.

    Attributes:
        pickles: a cache of the pickles of the local definitions seen in state so far.
    """

    def __init__(self, functions: object) -> None:
        self._functions = functions
        self.pickles: dict[object, bytes] = {}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Makes this the current thread's running code for the duration of the ``with`` block."""
        outer = RUNNING.code
        RUNNING.code = self
        try:
            yield
        finally:
            RUNNING.code = outer

    def find(self, module: str, qualname: str) -> Any:
        """Returns the reachable definition with this name, or None if there is none or it is ambiguous."""
        candidates = self._by_last_name.get(qualname.rpartition(".")[2], ())
        return _only([value for value in candidates if (value.__module__, value.__qualname__) == (module, qualname)])

    def find_class(self, name: str) -> Any:
        """Returns the only local or ``__main__`` class with this bare name, as mrcore 0.11.0 stored it, or None."""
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
    """Returns the only definition in the list, preferring classes with slots, or None if it is not unique."""
    # dataclass(slots=True) creates a second class, whose methods may still refer to the first.
    definitions = [value for value in definitions if "__slots__" in vars(value)] or definitions
    return definitions[0] if len(definitions) == 1 else None
