"""What lies between a :class:`mrcore.KeyedProcess` and its kernel: the encoding of rows and state, and errors."""

from __future__ import annotations

import functools
from typing import Any, cast

import msgspec

from mrcore.engine.functions.row_makers import Named
from mrcore.engine.keyed.steps import PICKLED
from mrcore.engine.python.user_code import UserCode, UserErrors, shown_value
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import MrcoreError, SerializationError, UserCodeError
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.streaming.keyed_process import ProcessContext, RowEncoder, plain_datetime

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.keyed.operators import Skip
    from mrcore.engine.operators.user_functions import PythonFunction
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.formats.row_form import Column


class _Declared(Named):
    remedy = "yield a value of that type, or change schema="


def state_codec() -> ValueCodec:
    """Returns what encodes the state of a key."""
    return ValueCodec(dumps, loads)


def row_encoder(schema: Sequence[Column]) -> RowEncoder:
    """Returns what encodes the rows that a function yields; without a schema, its objects."""
    if not schema:
        return RowEncoder((), (PICKLED.type,), lambda index, element: _pickled(element))
    converters = [functools.partial(_converted, _Declared((column,)), column) for column in schema]
    names = [column.name for column in schema]
    return RowEncoder(names, [column.type for column in schema], lambda index, value: converters[index](value))


def _pickled(element: object) -> bytes:
    try:
        return dumps(element)
    except SerializationError as error:  # which is the fault of this row, and may be skipped
        raise TypeError(f"a yielded object cannot be pickled: {error}") from None


def _converted(declared: Named, column: Column, value: Any) -> Any:
    if column.type == "json":
        return msgspec.json.encode(value)
    value = declared({column.name: value})[column.name]
    return plain_datetime(value) if column.type == "timestamp" else value


def unpickled(row: dict[str, Any]) -> Any:
    """Returns the object that a function without a schema has yielded."""
    return loads(row[PICKLED.name])


def function_in(plan: TaskPlan) -> Any:
    """Returns the user's object in the plan of a task; see :class:`mrcore.stages.keyed.plan.KeyedByTime`."""
    return cast("PythonFunction", plan.operators[0]).function.value


def guard(shown: str) -> UserCode:
    """Returns the context in which the kernel calls the functions of a class of this name."""
    return UserCode(lambda: shown)


def handle_error(shown: str, skip: Skip, error: BaseException, key: Any, argument: Any) -> None:
    """Raises the error of a function with its key and its row or timer, or returns if the call is to be skipped."""
    is_timer = isinstance(argument, str)
    call = f"on_timer() of key {shown_value(key)}, timer" if is_timer else f"on_row() of key {shown_value(key)}, row"
    place = f"{shown}.{call} {shown_value(argument)}"
    try:
        with UserErrors(lambda: place):
            if isinstance(error, AttributeError) and isinstance(error.obj, ProcessContext):
                has = "it has state, time, set_timer() and cancel_timer()"
                raise AttributeError(f"ctx has no {error.name!r}: {has}").with_traceback(error.__traceback__) from None
            raise error
    except UserCodeError as wrapped:
        reason = str(wrapped).partition(f": {place}")[0]
        row = {"key": key, "timer": argument} if is_timer else argument
        skip(wrapped, f"{reason}: key {shown_value(key)}", row)


def refuse_state(shown: str, key: Any, error: Exception, is_loading: bool) -> None:
    """Raises the error for a state that cannot be pickled, or unpickled."""
    state = f"the state of key {shown_value(key)} in {shown}"
    said = str(error) if isinstance(error, MrcoreError) else f"{type(error).__name__}: {error}"
    said = said.removeprefix("cannot be pickled: ").partition(": create it inside")[0]  # which is the remedy for jobs
    if is_loading:
        raise SerializationError(
            f"{state} cannot be unpickled: {said}: keep the classes of stored objects importable under their names, "
            "or discard the operator's state with drop_state="
        ) from error
    raise SerializationError(
        f"{state} cannot be pickled: {said}: keep only data in ctx.state, and open files and connections in "
        "attributes of self when they are first needed"
    ) from error


class WithPickledColumns:
    """A user's function in a batch job, whose files have pickles in place of nested values.

    Args:
        given, made: the names of such columns in the rows that it gets, and in those that it yields.
        key: the names of the columns of the key.
    """

    def __init__(self, function: Any, given: tuple[str, ...], made: tuple[str, ...], key: tuple[str, ...]) -> None:
        self.function = function
        self.is_pickled_key = [name in given for name in key]
        self.given = given
        self.made = made

    def on_row(self, key: Any, row: dict[str, Any], ctx: Any) -> Iterator[Any]:
        """See :class:`mrcore.KeyedProcess`, as for the other method."""
        for name in self.given:
            row[name] = None if row[name] is None else loads(row[name])
        return self._encoded(self.function.on_row(self._decoded(key), row, ctx))

    def on_timer(self, key: Any, name: str, ctx: Any) -> Iterator[Any]:
        return self._encoded(self.function.on_timer(self._decoded(key), name, ctx))

    def _decoded(self, key: Any) -> Any:
        if not any(self.is_pickled_key):
            return key
        is_compound = len(self.is_pickled_key) > 1
        pairs = zip(key if is_compound else [key], self.is_pickled_key, strict=True)
        parts = [loads(part) if is_pickled and part is not None else part for part, is_pickled in pairs]
        return tuple(parts) if is_compound else parts[0]

    def _encoded(self, results: Any) -> Iterator[Any]:
        for row in () if results is None else (results,) if isinstance(results, dict) else results:
            if isinstance(row, dict) and (names := [name for name in self.made if row.get(name) is not None]):
                # Through JSON, so that the values are those that a stream gives.
                row = row | {name: dumps(msgspec.json.decode(msgspec.json.encode(row[name]))) for name in names}
            yield row
