"""The operators that call functions of the user's."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.operators import Operator
from mrcore.formats.row_form import Column

MAP_PARTITIONS = "map_partitions"  # the kind of a function that gets an iterator of its task's elements
_METHODS = {"map_record": "map", "batches": "map_batches"}  # kinds of steps that the API calls otherwise


class UserObject:
    """A function, method or aggregate of the user's inside an operator. It marks what has to be pickled."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value

    def __eq__(self, other: object) -> bool:
        return isinstance(other, UserObject) and self.value is other.value

    def __hash__(self) -> int:
        return id(self.value)

    def __str__(self) -> str:
        """Returns its name. Of an object of the user's it is that of the class, because a repr may have a password."""
        value = self.value
        while isinstance(value, functools.partial):
            value = value.func
        if hasattr(value, "__qualname__"):
            return name_of(value)
        return repr(value) if type(value).__module__.startswith("mrcore.") else name_of(type(value))


def name_of(function: Any) -> str:
    """Returns the name of a function or class, without those of the functions around it."""
    name = str(function.__qualname__)
    return "lambda" if name.endswith("<lambda>") else name.rpartition("<locals>.")[2]


def wrap(value: Any) -> UserObject | None:
    """Returns an optional object of the user's as operators hold it."""
    return None if value is None else UserObject(value)


def unwrap(held: UserObject | None) -> Any:
    """Undoes :func:`wrap`."""
    return None if held is None else held.value


class PythonFunction(Operator, msgspec.Struct, frozen=True, array_like=True, tag="function"):
    """Calls a function of the user's.

    Attributes:
        kind: one of :data:`mrcore.kernels.python.chain.STEPS`; ``batches`` for a function of arrays of lines, which
            directly follows the scan; :data:`MAP_PARTITIONS`; or ``aggregate`` inside a
            :class:`~mrcore.engine.operators.pairs.GroupPairs`.
        setup, teardown: methods of a job's class that each task calls once, with its ``ctx``.
        called_by: the method of the API that took the function, if ``kind`` does not tell it. Such a function is an
            object of ours around the user's, and its repr is the call.
    """

    kind: str
    function: UserObject
    setup: UserObject | None = None
    teardown: UserObject | None = None
    called_by: str = ""

    @property
    def method(self) -> str:
        return self.called_by or _METHODS.get(self.kind, self.kind)

    @property
    def calls_user(self) -> bool:
        return True

    def describe(self) -> str:
        if self.called_by or self.kind == "aggregate":
            return str(self.function)
        return f"{self.method}({self.function})"


class FunctionSource(msgspec.Struct, frozen=True, array_like=True):
    """The source of a function, for a task that translates it; see :mod:`mrcore.engine.translation.sources`.

    Attributes:
        text: a module that ends with the function. It is compiled, and never run.
        line_offset: what to add to a line number of the text to get that in the function's file.
        variables: the names that the file declares ``global`` or ``nonlocal``, and so may rebind while a task runs.
    """

    text: str
    line_offset: int
    variables: tuple[str, ...]


class MapRowBatches(Operator, msgspec.Struct, frozen=True, array_like=True, tag="row batches"):
    """Calls a function of the user's with Arrow record batches. Only native steps stand between it and the scan.

    Attributes:
        function: a :class:`mrcore.engine.operators.program.BatchFunction`.
        columns: of the batches that it returns.
    """

    function: UserObject
    columns: tuple[Column, ...]

    @property
    def method(self) -> str:
        return "map_batches"

    @property
    def calls_user(self) -> bool:
        return True

    def describe(self) -> str:
        return f"map_batches({UserObject(self.function.value.function)})"
