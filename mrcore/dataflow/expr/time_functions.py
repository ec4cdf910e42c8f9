"""The functions that make dates, timestamps and durations, with the names of Polars."""

from __future__ import annotations

import datetime as calendar
from typing import Any

from mrcore.dataflow.arguments import explains_calls
from mrcore.dataflow.expr.expressions import Expr, col, lit, when
from mrcore.dataflow.expr.operands import call
from mrcore.dataflow.namespaces.times import epoch_unit
from mrcore.errors import UsageError


@explains_calls()
def from_epoch(column: str | Expr, time_unit: str = "s") -> Expr:
    """Returns the timestamps of numbers that count ``s``, ``ms``, ``us`` or ``ns`` since 1970; of ``d``, the dates."""
    return call("dt.from_epoch", _values(column), epoch_unit(time_unit))


@explains_calls()
def date(year: int | str | Expr, month: int | str | Expr, day: int | str | Expr) -> Expr:
    """Returns a date of ints, expressions or names of columns. One that the calendar lacks fails the job."""
    return _of_parts(calendar.date, (year, month, day))


@explains_calls()
def datetime(
    year: int | str | Expr, month: int | str | Expr, day: int | str | Expr, hour: int | str | Expr | None = None,
    minute: int | str | Expr | None = None, second: int | str | Expr | None = None,
    microsecond: int | str | Expr | None = None,
) -> Expr:  # fmt: skip
    """Returns a timestamp in UTC; see :func:`date`."""
    clock = [0 if one is None else one for one in (hour, minute, second, microsecond)]
    return _of_parts(calendar.datetime, (year, month, day, *clock))


@explains_calls()
def duration(
    *, weeks: float = 0, days: float = 0, hours: float = 0, minutes: float = 0, seconds: float = 0,
    milliseconds: float = 0, microseconds: float = 0,
) -> calendar.timedelta:  # fmt: skip
    """Returns a ``datetime.timedelta``, to add to times or to compare with their difference."""
    try:
        return calendar.timedelta(days, seconds, microseconds, milliseconds, minutes, hours, weeks)
    except (TypeError, ValueError, OverflowError):
        raise UsageError(
            "duration() takes numbers, which must be the same for all rows: add an int column to a date, or write "
            "mr.from_epoch(mr.col('ts').dt.epoch('s') + mr.col('seconds'))"
        ) from None


def _values(given: Any) -> Expr:
    return given if isinstance(given, Expr) else col(given) if isinstance(given, str) else lit(given)


def _of_parts(kind: type[calendar.date], parts: tuple[Any, ...]) -> Expr:
    if not any(isinstance(one, str | Expr) for one in parts):
        try:
            return lit(kind(*parts)).alias(kind.__name__)
        except (TypeError, ValueError, OverflowError) as error:
            raise UsageError(f"{kind.__name__}{parts!r}: {error}") from None
    digits = _values(parts[0])
    for part in map(_values, parts[1:6]):  # 99 is no month, day, hour, minute or second
        digits = digits * 100 + when(~part.between(0, 59)).then(99).otherwise(part)
    text = digits.cast(str).str.zfill(8 if kind is calendar.date else 14)
    if kind is calendar.datetime:
        text = text + "." + _values(parts[6]).cast(str).str.zfill(6)
    return call("dt.of_digits", text, "date" if kind is calendar.date else "timestamp").alias(kind.__name__)
