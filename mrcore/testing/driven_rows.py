"""Checks what a test gives to a :class:`mrcore.testing.StreamDriver`, so that a mistake there is no row of a stream."""

from __future__ import annotations

import datetime
import decimal
from typing import Any

from mrcore.engine.expr.expressions import INT_MAX, OPERATIONS
from mrcore.errors import UsageError
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column

_EPOCH = datetime.datetime(1970, 1, 1)
_MICROSECOND = datetime.timedelta(microseconds=1)
_KINDS: dict[str, tuple[type, ...]] = {
    "int": (int,),
    "float": (float, int),
    "string": (str,),
    "bool": (bool,),
    "binary": (bytes,),
    "date": (datetime.date,),
    "timestamp": (datetime.datetime,),
    "json": (object,),
}


def row_of(value: Any, columns: Sequence[Column]) -> dict[str, Any]:
    """Returns a row with all columns; those that are missing are None, as in JSON lines.

    Raises:
        UsageError: it is no row, or a value has another type than its column.
    """
    names = [column.name for column in columns]
    if not isinstance(value, dict) or not all(name in names for name in value):
        raise UsageError(f"push({value!r}): write a dict with columns of stream_source(): {', '.join(names)}")
    return {column.name: _value_of(value.get(column.name), column) for column in columns}


def _value_of(value: Any, column: Column) -> Any:
    if column.type == "timestamp":
        value = _timestamp_of(value)
    kinds = _KINDS.get(column.type, (decimal.Decimal, int))
    is_odd = isinstance(value, bool) and column.type not in ("bool", "json")
    is_odd |= isinstance(value, datetime.datetime) and column.type == "date"
    is_odd |= column.type == "int" and isinstance(value, int) and abs(value) > INT_MAX
    if value is None or (isinstance(value, kinds) and not is_odd):
        return float(value) if isinstance(value, int) and column.type == "float" else value
    raise UsageError(f"push() of a row with {column.name}={value!r}: the column is of type {column.type}")


def _timestamp_of(value: Any) -> Any:
    """Returns a time as files give it: in UTC, without a zone. It may be text, or microseconds since 1970."""
    if isinstance(value, str):
        return OPERATIONS["to_timestamp"].compute(value) or value
    if isinstance(value, int) and not isinstance(value, bool) and EVENT_MIN <= value <= EVENT_MAX:
        return _EPOCH + value * _MICROSECOND
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        return value.astimezone(datetime.UTC).replace(tzinfo=None)
    return value


def microseconds_of(time: Any) -> int:
    """Returns a time that a test gives as such, in microseconds since 1970.

    Raises:
        UsageError: it is neither a whole number nor a datetime. One without a zone is in UTC, as ``ctx.time`` is.
    """
    if isinstance(time, datetime.datetime):
        in_utc = time if time.tzinfo is None else time.astimezone(datetime.UTC).replace(tzinfo=None)
        return (in_utc - _EPOCH) // _MICROSECOND
    if isinstance(time, bool) or not isinstance(time, int):
        raise UsageError(f"{time!r} is not a time: write microseconds since 1970, or a datetime")
    return time
