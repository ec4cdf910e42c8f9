"""The operators that call user functions."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators import Operator
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.side_effects import SideEffects

MAP_PARTITIONS = "map_partitions"  # the kind of a function that gets an iterator of its task's elements
_METHODS = {"map_record": "map", "batches": "map_batches"}  # step kinds whose API method has another name


class UserObject:
    """Wraps a user's function, method or aggregate inside an operator, to mark it for pickling."""

    __slots__ = ("effects", "value")

    def __init__(self, value: Any) -> None:
        self.value = value
        self.effects: SideEffects | None = None  # cached by mrcore.engine.operators.task_state

    def __eq__(self, other: object) -> bool:
        return isinstance(other, UserObject) and self.value is other.value

    def __hash__(self) -> int:
        return id(self.value)

    def __str__(self) -> str:
        """Returns a display name. A user's instance is shown by its class name, as its repr may contain a password."""
        value = self.value
        while isinstance(value, functools.partial):
            value = value.func
        if hasattr(value, "__qualname__"):
            return name_of(value)
        return repr(value) if type(value).__module__.startswith("mrcore.") else name_of(type(value))


def name_of(function: Any) -> str:
    """Returns the qualified name of a function or class, without its enclosing functions."""
    name = str(function.__qualname__)
    return "lambda" if name.endswith("<lambda>") else name.rpartition("<locals>.")[2]


def wrap(value: Any) -> UserObject | None:
    """Wraps a value in a :class:`UserObject`, unless it is None."""
    return None if value is None else UserObject(value)


def unwrap(wrapped: UserObject | None) -> Any:
    """Undoes :func:`wrap`."""
    return None if wrapped is None else wrapped.value


class UserCalls(NamedTuple):
    """The user code that an operator calls for its elements, and at the start and the end of a task.

    Attributes:
        method_arguments: if ``function`` is a method of a job's class, its number of parameters from ``self`` to
            ``ctx``; otherwise 0.
        takes_batches: whether ``function`` gets many elements at once, which end where the task's input ends.
    """

    function: UserObject | None
    setup: UserObject | None = None
    teardown: UserObject | None = None
    method_arguments: int = 0
    takes_batches: bool = False


class PythonFunction(Operator, msgspec.Struct, frozen=True, array_like=True, tag="function"):
    """Calls a user function.

    Attributes:
        kind: one of :data:`mrcore.kernels.python.chain.STEPS`; ``batches`` for a function of arrays of lines, which
            directly follows the scan; :data:`MAP_PARTITIONS`; or ``aggregate`` inside a
            :class:`~mrcore.engine.operators.pairs.GroupPairs`.
        setup, teardown: methods of a job's class that each task calls once, with its ``ctx``.
        called_by: the API method that received the function, if ``kind`` does not identify it. In that case
            ``function`` is mrcore's wrapper around the user function, and its repr shows the call.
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

    @property
    def user_calls(self) -> UserCalls:
        method_arguments = 3 if self.kind == "map_record" else 0
        takes_batches = self.kind in ("batches", MAP_PARTITIONS)
        return UserCalls(self.function, self.setup, self.teardown, method_arguments, takes_batches)

    def describe(self) -> str:
        if self.called_by or self.kind == "aggregate":
            return str(self.function)
        return f"{self.method}({self.function})"


class FunctionSource(msgspec.Struct, frozen=True, array_like=True):
    """The source of a function, for a task that translates it; see :mod:`mrcore.engine.translation.sources`.

    Attributes:
        text: a module that ends with the function. It is compiled, and never run.
        line_offset: added to a line number in ``text``, it gives the line number in the function's file.
        variables: the names that the file declares ``global`` or ``nonlocal``, and so may rebind while a task runs.
        place: the names of the function's module and of its code, by which a task finds the source.
    """

    text: str
    line_offset: int
    variables: tuple[str, ...]
    place: tuple[str, str]


class MapRowBatches(Operator, msgspec.Struct, frozen=True, array_like=True, tag="row batches"):
    """Calls a user function with Arrow record batches. Only native steps may come between it and the scan.

    Attributes:
        function: a :class:`mrcore.engine.operators.program.BatchFunction`.
        columns: the columns of the batches that it returns.
    """

    function: UserObject
    columns: tuple[Column, ...]

    @property
    def method(self) -> str:
        return "map_batches"

    @property
    def calls_user(self) -> bool:
        return True

    @property
    def user_calls(self) -> UserCalls:
        return UserCalls(self.function, takes_batches=True)

    def describe(self) -> str:
        return f"map_batches({UserObject(self.function.value.function)})"
