"""Validates the rows and times passed to a :class:`mrcore.testing.StreamDriver`, so that a faulty test fails early."""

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
_PYTHON_TYPES: dict[str, tuple[type, ...]] = {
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
        UsageError: the value is not a dict of the source's columns, or a value does not match its column's type.
    """
    names = [column.name for column in columns]
    if not isinstance(value, dict) or not all(name in names for name in value):
        raise UsageError(
            f"push({value!r}): a row must be a dict whose keys are columns of stream_source(): {', '.join(names)}"
        )
    return {column.name: _value_of(value.get(column.name), column) for column in columns}


def _value_of(value: Any, column: Column) -> Any:
    """Returns a pushed value converted to its column's type. Raises UsageError if it does not fit."""
    if column.type == "timestamp":
        value = _timestamp_of(value)
    python_types = _PYTHON_TYPES.get(column.type, (decimal.Decimal, int))
    is_invalid = isinstance(value, bool) and column.type not in ("bool", "json")
    is_invalid |= isinstance(value, datetime.datetime) and column.type == "date"
    is_invalid |= column.type == "int" and isinstance(value, int) and not -INT_MAX - 1 <= value <= INT_MAX
    if value is None or (isinstance(value, python_types) and not is_invalid):
        return float(value) if isinstance(value, int) and column.type == "float" else value
    raise UsageError(f"push() got a row with {column.name}={value!r}: the column is of type {column.type}")


def _timestamp_of(value: Any) -> Any:
    """Converts text, microseconds since 1970 or an aware datetime to a naive UTC datetime, as file readers do."""
    if isinstance(value, str):
        return OPERATIONS["to_timestamp"].compute(value) or value
    if isinstance(value, int) and not isinstance(value, bool) and EVENT_MIN <= value <= EVENT_MAX:
        return _EPOCH + value * _MICROSECOND
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        return value.astimezone(datetime.UTC).replace(tzinfo=None)
    return value


def microseconds_of(time: Any) -> int:
    """Returns a time argument in microseconds since 1970. A naive datetime is in UTC, as ``ctx.time`` is.

    Raises:
        UsageError: the time is neither an integer nor a datetime.
    """
    if isinstance(time, datetime.datetime):
        in_utc = time if time.tzinfo is None else time.astimezone(datetime.UTC).replace(tzinfo=None)
        return (in_utc - _EPOCH) // _MICROSECOND
    if isinstance(time, bool) or not isinstance(time, int):
        raise UsageError(f"{time!r} is not a time: write microseconds since 1970, or a datetime")
    return time
