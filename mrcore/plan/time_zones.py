"""Applies the time zone of a logical type to the operations and windows that read a clock or a calendar.

The values of timestamps are always in UTC. A zone from ``convert_time_zone`` makes these operations use local times. A
zone that a file has stored does not, because released programs get UTC; a note says so.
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
_OFFSET_STEP = 15 * UNITS["m"]  # today's offsets from UTC are multiples of it


def fit_zone(rows: Node, operation: str, arguments: Sequence[Value]) -> Value | None:
    """Returns what replaces a call whose first argument may have a zone; None if the call is right as it is.

    Raises:
        UsageError: a format has the offset of the zone.
    """
    times, *options = arguments
    option = str(literal_in(options[0])) if options else ""
    zone = "" if times.logical.is_zone_ignored else times.logical.zone
    if operation == "dt.in_zone":
        return apply("to_timestamp", _moments(times)) if option == "UTC" else apply(operation, _moments(times), option)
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
    # The plan names the zone of "24h" too, for the streams of earlier releases; see with_begun_periods().
    is_whole_days = operation == "dt.offset_by" and not parse_period(option, "by").length % DAY
    if operation in _MOVES_CLOCK and (is_whole_days or _depends_on_zone(operation, option)):
        return apply("dt.in_zone", apply("dt.move_in_zone", times, zone, operation, option), zone)
    return apply(operation, _moments(times), *options) if operation == "dt.epoch" else None


def check_compared_days(rows: Node, operands: Sequence[Value]) -> None:
    """Prints a note if times with a stored zone are compared with a date, which then begins at midnight of UTC."""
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
    """Returns windows of calendar days in the zone of the event times of some rows, unless they have their own."""
    logical = (schema_of(rows) or NO_COLUMNS).logical_type(TIMES[0])
    if not logical.zone or isinstance(windows, Sessions) or (isinstance(windows, Tumbling) and windows.zone):
        return windows
    slide = period_of(windows.every if isinstance(windows, Sliding) else windows.size)
    if slide.length and UNITS["h"] % slide.length == 0:  # an hour or less is no length of the calendar
        return windows
    takes_zone = isinstance(windows, Tumbling) and not slide.length % DAY and not _fixed_offset(logical.zone)
    if takes_zone and not logical.is_zone_ignored:
        return Tumbling(show_period(slide), show_period(period_of(windows.offset)), logical.zone)
    if takes_zone:
        remedy = f"write zone={logical.zone!r} for local days, or zone='UTC' to keep these"
    else:
        remedy = f"for local times, apply {_conversion_to(logical.zone, is_naive=True)} before with_time()"
    note_once(rows, f"{windows!r} begins its windows by UTC, although the times have the zone {logical.zone}: {remedy}")
    return windows


def _depends_on_zone(operation: str, option: str) -> bool:
    """Whether the result of an operation is another for local times than for UTC."""
    if operation == "dt.offset_by":  # days and months follow the calendar, and hours do not
        period = parse_period(option, "by")
        return bool(period.months or period.days)
    if operation in ("dt.truncate", "dt.round"):
        period = parse_period(option, "every")
        return bool(period.months or _OFFSET_STEP % period.length)
    if operation == "dt.to_string":  # a text with its offset names the same moment
        return not has_zone(option)
    return operation in (*_READS_CLOCK, *_MOVES_CLOCK) and operation not in _SAME_IN_ALL_ZONES


def _moments(times: Value) -> Value:
    """Returns times without a ``convert_time_zone`` that directly precedes the next operation."""
    call = times.expression
    if isinstance(call, Call) and call.operation == "dt.in_zone":
        return times._replace(expression=call.arguments[0])
    return times


def _local_times(times: Value) -> Value:
    return apply("dt.to_local", _moments(times), times.logical.zone)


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
    """Returns the calls that give the local times of a zone; if ``is_naive``, without the zone."""
    if offset := _fixed_offset(zone):
        return f".dt.convert_time_zone('UTC').dt.offset_by({offset!r})"
    return f".dt.convert_time_zone({zone!r})" + (".dt.replace_time_zone(None)" if is_naive else "")


def _fixed_offset(zone: str) -> str:
    """Returns a zone such as ``+05:30``, which the time zone database lacks, as a duration; empty for a named one."""
    match = re.fullmatch(r"([-+])(\d\d):?(\d\d)?", zone)
    return "" if match is None else f"{match[1].strip('+')}{int(match[2])}h{int(match[3] or 0)}m"
