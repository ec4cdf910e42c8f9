"""Calendar days and months in a time zone, according to the system's time zone database."""

from __future__ import annotations

import datetime
import functools
import zoneinfo
from typing import Any

from mrcore.errors import UsageError
from mrcore.windowing.calendar_days import CalendarDays, CalendarMonths
from mrcore.windowing.times import DAY, EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Windows

_EPOCH = datetime.datetime(1970, 1, 1)
_MICROSECOND = datetime.timedelta(microseconds=1)


def check_zone(name: Any) -> None:
    """Raises UsageError if ``name`` is not a known time zone."""
    try:
        if name != "UTC":  # UTC needs no database
            zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError, TypeError) as error:
        raise UsageError(f"unknown time zone {name!r}: use an installed IANA zone, such as 'Europe/Berlin'") from error


@functools.lru_cache(64)
def days_of(step: Windows) -> CalendarDays:
    """Returns the calendar layout, in days or months, of a window step that has a time zone."""
    shift_at = (lambda time: 0) if step.zone == "UTC" else functools.partial(_shift_at, step.zone)
    if step.first_month is not None:
        return CalendarMonths(step.size, step.every, step.first_month, step.offset, shift_at)
    return CalendarDays(step.size // DAY, step.offset, shift_at)


def _shift_at(zone: str, time: int) -> int:
    """Returns a zone's UTC offset at the given time, in microseconds."""
    clamped = min(max(time, EVENT_MIN + 2 * DAY), EVENT_MAX - 2 * DAY)  # keeps the local time within years 1 to 9999
    utc_time = (_EPOCH + clamped * _MICROSECOND).replace(tzinfo=datetime.UTC)
    shift = utc_time.astimezone(zoneinfo.ZoneInfo(zone)).utcoffset()
    assert shift is not None
    return shift // _MICROSECOND
