"""The glue between a :class:`mrcore.KeyedProcess` and its kernel: encoding of rows and state, and error handling."""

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
    """Checks yielded values against the declared ``schema=``."""

    remedy = "yield a value of that type, or change schema="


def state_codec() -> ValueCodec:
    """Returns the codec for a key's state."""
    return ValueCodec(dumps, loads)


def row_encoder(schema: Sequence[Column]) -> RowEncoder:
    """Returns the encoder for the rows that a user function yields. Without a schema, it pickles each object."""
    if not schema:
        return RowEncoder((), (PICKLED.type,), lambda index, element: _pickled(element))
    converters = [functools.partial(_converted, _Declared((column,)), column) for column in schema]
    names = [column.name for column in schema]
    return RowEncoder(names, [column.type for column in schema], lambda index, value: converters[index](value))


def _pickled(element: object) -> bytes:
    try:
        return dumps(element)
    except SerializationError as error:  # report it as an error of this row, which may be skipped
        raise TypeError(f"a yielded object cannot be pickled: {error}") from None


def _converted(declared: Named, column: Column, value: Any) -> Any:
    """Converts a yielded value to the representation that the kernel expects for its column."""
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
    """Returns the context manager that wraps calls into the user's class, whose name is ``shown``."""
    return UserCode(lambda: shown)


def handle_error(shown: str, skip: Skip, error: BaseException, key: Any, argument: Any) -> None:
    """Raises a user function's error with the key and the row or timer added, unless ``skip`` accepts it."""
    is_timer = isinstance(argument, str)
    call = f"on_timer() of key {shown_value(key)}, timer" if is_timer else f"on_row() of key {shown_value(key)}, row"
    place = f"{shown}.{call} {shown_value(argument)}"
    try:
        with UserErrors(lambda: place):
            if isinstance(error, AttributeError) and isinstance(error.obj, ProcessContext):
                available = "it has state, time, set_timer() and cancel_timer()"
                raise AttributeError(f"ctx has no {error.name!r}: {available}").with_traceback(
                    error.__traceback__
                ) from None
            raise error
    except UserCodeError as wrapped:
        reason = str(wrapped).partition(f": {place}")[0]
        row = {"key": key, "timer": argument} if is_timer else argument
        skip(wrapped, f"{reason}: key {shown_value(key)}", row)


def refuse_state(shown: str, key: Any, error: Exception, is_loading: bool) -> None:
    """Raises the error for a state that cannot be pickled, or unpickled."""
    state = f"the state of key {shown_value(key)} in {shown}"
    reason = str(error) if isinstance(error, MrcoreError) else f"{type(error).__name__}: {error}"
    # Strip the generic prefix, and the advice that applies only to a job's functions.
    reason = reason.removeprefix("cannot be pickled: ").partition(": create it inside")[0]
    if is_loading:
        raise SerializationError(
            f"{state} cannot be unpickled: {reason}: keep the classes of stored objects importable under their names, "
            "or discard the operator's state with drop_state="
        ) from error
    raise SerializationError(
        f"{state} cannot be pickled: {reason}: keep only data in ctx.state, and open files and connections in "
        "attributes of self when they are first needed"
    ) from error


class WithPickledColumns:
    """Wraps a user's ``KeyedProcess`` for a batch job, whose intermediate files store nested values as pickles.

    Args:
        given, made: the names of the pickled columns in the input rows and in the output rows.
        key: the names of the key columns.
    """

    def __init__(self, function: Any, given: tuple[str, ...], made: tuple[str, ...], key: tuple[str, ...]) -> None:
        self.function = function
        self.is_pickled_key = [name in given for name in key]
        self.given = given
        self.made = made

    def on_row(self, key: Any, row: dict[str, Any], ctx: Any) -> Iterator[Any]:
        """Calls the user's ``on_row`` with unpickled values, and pickles the nested values of its results."""
        for name in self.given:
            row[name] = None if row[name] is None else loads(row[name])
        return self._encoded(self.function.on_row(self._decoded(key), row, ctx))

    def on_timer(self, key: Any, name: str, ctx: Any) -> Iterator[Any]:
        return self._encoded(self.function.on_timer(self._decoded(key), name, ctx))

    def _decoded(self, key: Any) -> Any:
        """Returns the key with its pickled columns unpickled."""
        if not any(self.is_pickled_key):
            return key
        is_compound = len(self.is_pickled_key) > 1
        pairs = zip(key if is_compound else [key], self.is_pickled_key, strict=True)
        parts = [loads(part) if is_pickled and part is not None else part for part, is_pickled in pairs]
        return tuple(parts) if is_compound else parts[0]

    def _encoded(self, results: Any) -> Iterator[Any]:
        """Yields the rows that the user function returned, with their nested values pickled."""
        if results is None:
            return
        rows = (results,) if isinstance(results, dict) else results
        for row in rows:
            if isinstance(row, dict) and (names := [name for name in self.made if row.get(name) is not None]):
                # The round trip through JSON gives the same values as in a stream.
                row = row | {name: dumps(msgspec.json.decode(msgspec.json.encode(row[name]))) for name in names}
            yield row
