"""Applies the time zone of a logical type to the operations and windows that read a clock or a calendar.

Timestamps are always stored in UTC. A zone set by ``convert_time_zone`` makes these operations use local time. A zone
from a file's metadata does not, because earlier releases used UTC; a note is printed instead.
"""

from __future__ import annotations

import re

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import TIME_PARTS, Call, show
from mrcore.errors import UsageError
from mrcore.formats.schemas.polars_formats import has_zone
from mrcore.kernels.expr.dt_functions import PARTS
from mrcore.plan.logical_types import apply, literal_in
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.text_numbers import note_once
from mrcore.windowing.times import DAY, UNITS, parse_period, show_period
from mrcore.windowing.windows import Sessions, Sliding, Tumbling, period_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node

_READS_CLOCK = (
    *TIME_PARTS,
    *[f"dt.{name}" for name in PARTS],
    "to_date",
    "to_text",
    "dt.to_date",
    "dt.to_string",
    "dt.to_utc",
    "dt.local_time",
)
_SAME_IN_ALL_ZONES = ("second", "dt.millisecond", "dt.microsecond", "dt.nanosecond")
_MOVES_CLOCK = ("dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end")
_OFFSET_STEP = 15 * UNITS["m"]  # all current UTC offsets are multiples of this


def fit_zone(rows: Node, operation: str, arguments: Sequence[Value]) -> Value | None:
    """Rewrites a call to respect the time zone of its first argument. Returns None if it needs no change.

    Raises:
        UsageError: a ``to_string`` format asks for the zone's UTC offset.
    """
    times, *options = arguments
    option = str(literal_in(options[0])) if options else ""
    zone = "" if times.logical.is_zone_ignored else times.logical.zone
    if operation == "dt.in_zone":
        return (
            apply("to_timestamp", _without_zone_conversion(times))
            if option == "UTC"
            else apply(operation, _without_zone_conversion(times), option)
        )
    if times.logical.is_zone_ignored and _depends_on_zone(operation, option):
        _note_ignored_zone(rows, operation, arguments)
    if operation == "dt.local_time":
        return apply("to_timestamp", _local_times(times) if zone else times)
    if not zone:
        return None
    if operation == "dt.to_string" and (has_zone(option) or option in ("iso", "iso:strict")):
        raise UsageError(f"to_string({option!r}) cannot write the offset of {zone}: use a format without a zone")
    if operation in _READS_CLOCK:
        return apply(operation, _local_times(times), *options)
    # The plan includes the zone even for "24h", to match streams started by earlier releases; see
    # with_legacy_periods().
    is_whole_days = operation == "dt.offset_by" and not parse_period(option, "by").length % DAY
    if operation in _MOVES_CLOCK and (is_whole_days or _depends_on_zone(operation, option)):
        return apply("dt.in_zone", apply("dt.move_in_zone", times, zone, operation, option), zone)
    return apply(operation, _without_zone_conversion(times), *options) if operation == "dt.epoch" else None


def check_compared_days(rows: Node, operands: Sequence[Value]) -> None:
    """Prints a note if timestamps stored with a time zone are compared with a date, which means midnight UTC."""
    for times, other in (operands, operands[::-1]):
        is_date = other.type == "date" or re.fullmatch(r"\d{4}-\d\d-\d\d", str(literal_in(other)))
        if times.logical.is_zone_ignored and is_date:
            zone = times.logical.zone
            note_once(
                rows,
                f"{show(times.expression)} is compared with a date in UTC, although it is stored with the time zone "
                f"{zone}: apply {_conversion_to(zone, is_naive=True)} first for local days, or "
                ".dt.convert_time_zone('UTC') to keep UTC",
            )


def fit_windows(rows: Node, windows: Tumbling | Sliding | Sessions) -> Tumbling | Sliding | Sessions:
    """Returns the windows, aligned to the event time's zone if they are whole days and have no zone of their own.

    Prints a note if the zone matters but is not applied.
    """
    logical = (schema_of(rows) or NO_COLUMNS).logical_type(TIMES[0])
    if not logical.zone or isinstance(windows, Sessions) or (isinstance(windows, Tumbling) and windows.zone):
        return windows
    slide = period_of(windows.every if isinstance(windows, Sliding) else windows.size)
    if slide.length and UNITS["h"] % slide.length == 0:  # windows of an hour or less do not depend on the calendar
        return windows
    takes_zone = isinstance(windows, Tumbling) and not slide.length % DAY and not _fixed_offset(logical.zone)
    if takes_zone and not logical.is_zone_ignored:
        return Tumbling(show_period(slide), show_period(period_of(windows.offset)), logical.zone)
    if takes_zone:
        remedy = f"write zone={logical.zone!r} for local days, or zone='UTC' to keep UTC days"
    else:
        remedy = f"for local times, apply {_conversion_to(logical.zone, is_naive=True)} before with_time()"
    note_once(rows, f"{windows!r} aligns its windows to UTC, although the times have the zone {logical.zone}: {remedy}")
    return windows


def _depends_on_zone(operation: str, option: str) -> bool:
    """Whether an operation gives different results in local time and in UTC."""
    if operation == "dt.offset_by":  # days and months follow the calendar, and hours do not
        period = parse_period(option, "by")
        return bool(period.months or period.days)
    if operation in ("dt.truncate", "dt.round"):
        period = parse_period(option, "every")
        return bool(period.months or _OFFSET_STEP % period.length)
    if operation == "dt.to_string":  # a string with an offset denotes the same instant in any zone
        return not has_zone(option)
    return operation in (*_READS_CLOCK, *_MOVES_CLOCK) and operation not in _SAME_IN_ALL_ZONES


def _without_zone_conversion(times: Value) -> Value:
    """Returns the value with its outermost call removed if that is a ``convert_time_zone``."""
    call = times.expression
    if isinstance(call, Call) and call.operation == "dt.in_zone":
        return times._replace(expression=call.arguments[0])
    return times


def _local_times(times: Value) -> Value:
    return apply("dt.to_local", _without_zone_conversion(times), times.logical.zone)


def _note_ignored_zone(rows: Node, operation: str, arguments: Sequence[Value]) -> None:
    zone = arguments[0].logical.zone
    call = show(Call(operation, tuple([argument.expression for argument in arguments])))
    conversion = _conversion_to(zone, is_naive=operation == "dt.to_string")
    note_once(
        rows,
        f"{call} uses UTC, although the times are stored with the time zone {zone}: apply {conversion} first for local "
        "times, or .dt.convert_time_zone('UTC') to keep UTC",
    )


def _conversion_to(zone: str, *, is_naive: bool) -> str:
    """Returns, for a message, the API calls that convert to local time, also dropping the zone if ``is_naive``."""
    if offset := _fixed_offset(zone):
        return f".dt.convert_time_zone('UTC').dt.offset_by({offset!r})"
    return f".dt.convert_time_zone({zone!r})" + (".dt.replace_time_zone(None)" if is_naive else "")


def _fixed_offset(zone: str) -> str:
    """Returns a fixed-offset zone such as ``+05:30`` as a duration string, or "" for a named zone.

    The time zone database has no entries for fixed offsets.
    """
    match = re.fullmatch(r"([-+])(\d\d):?(\d\d)?", zone)
    return "" if match is None else f"{match[1].strip('+')}{int(match[2])}h{int(match[3] or 0)}m"
