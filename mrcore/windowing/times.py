"""Event times and durations: int64 microseconds since 1970-01-01T00:00 UTC, without leap seconds.

Sums that leave the range stay at its ends. So a window near the end of time closes at :data:`TIME_MAX`, when its input
is at its end, and no window is lost or begins before its events.
"""

from __future__ import annotations

import re
from typing import Any, Protocol

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

TIME_MIN = -(1 << 63)
TIME_MAX = (1 << 63) - 1
"""Before any event, and behind all. Events have times between them."""

EVENT_MIN = -62_135_596_800_000_000
EVENT_MAX = 253_402_300_799_999_999
"""The first and the last time of rows: the years 1 to 9999, as :mod:`datetime` has them."""

DURATION_MAX = 1 << 60  # so that no sum of an event's time and some durations leaves int64

CLOSE_DELAY = 1
"""The microseconds that a session stays open beyond its end, because an event at that very time still joins it.

A stream that a release up to 0.10.0 began keeps 0, and so do the batch jobs up to its cuts. It replays published epochs
after a restart, and with another delay it would publish some of their rows again.
"""

UNITS = {"us": 1, "ms": 1_000, "s": 1_000_000, "m": 60_000_000, "h": 3_600_000_000, "d": 86_400_000_000}
"""Microseconds of each unit in which durations are written."""

DAY = UNITS["d"]
# the first one of 1970
WEEK = 7 * DAY
MONDAY = 4 * DAY
_MONTHS = {"mo": 1, "q": 3, "y": 12}
_DAYS = {"d": 1, "w": 7}
_NANOSECONDS = {"ns": 1, **{unit: 1000 * size for unit, size in UNITS.items() if unit not in _DAYS}}
_DURATION = re.compile(r"([0-9]{1,40})(ns|us|ms|mo|[smhdwqy])")


class Period(NamedTuple):
    """Months, days and microseconds, which have the same sign. In a time zone, only the last have a fixed length.

    Attributes:
        are_weeks: it was written as weeks alone, so periods of its length begin on Mondays.
    """

    months: int
    microseconds: int
    are_weeks: bool = False
    days: int = 0  # last, because pickles of mrcore 0.11.0 have the other fields by position

    @property
    def length(self) -> int:
        """The microseconds without the months, where each day has 24 hours: in UTC, or as read from a clock."""
        return self.days * DAY + self.microseconds

    def with_whole_days(self) -> Period:
        """Returns the period with a day for each 24 hours, which is its one spelling where both mean the same."""
        days = abs(self.length) // DAY * (-1 if self.length < 0 else 1)
        return self._replace(days=days, microseconds=self.length - days * DAY)


class Timedelta(Protocol):
    """What a :class:`datetime.timedelta` has. This package does not import clocks."""

    @property
    def days(self) -> int: ...
    @property
    def seconds(self) -> int: ...
    @property
    def microseconds(self) -> int: ...


def parse_duration(duration: str | Timedelta, name: str, *, least: int = 0) -> int:
    """Returns the microseconds of a duration such as ``"250ms"``, ``"1h30m"`` or a timedelta.

    A bare number is refused: nobody could tell whether it means seconds or milliseconds.

    Args:
        name: of the argument that the user wrote, for the message.
        least: the shortest that is allowed.

    Raises:
        UsageError: it is no duration, or out of range.
    """
    period = _period(duration)
    if period is None:
        raise UsageError(f'{name}={duration!r} is not a duration: write it with its unit, such as "250ms" or "1h30m"')
    if period.months:
        raise UsageError(f'{name}={duration!r}: months have no fixed length: write days, such as "30d"')
    found = period.length
    if not least <= found <= DURATION_MAX:
        limit = "more than 0" if least == 1 else "0 or more"
        raise UsageError(f"{name}={duration!r}: it must be {limit}, and less than 36,000 years")
    return found


def parse_period(period: str | Timedelta, name: str) -> Period:
    """Returns a duration that may also have months, quarters or years, and a sign: ``"1mo"``, ``"-1y6mo"``.

    Raises:
        UsageError: it is none, or out of range.
    """
    found = _period(period)
    if found is None:
        units = "y, q, mo, w, d, h, m, s, ms or us"
        raise UsageError(f'{name}={period!r} is not a duration: write it with its unit ({units}), such as "1h30m"')
    if abs(found.months) * 30 * DAY + abs(found.length) > DURATION_MAX:
        raise UsageError(f"{name}={period!r}: it must be less than 36,000 years")
    return found


def _period(duration: Any) -> Period | None:
    if isinstance(duration, str):
        text = duration.replace(" ", "")
        parts = _DURATION.findall(text)
        sign = -1 if text.startswith("-") else 1
        if not parts or "".join([count + unit for count, unit in parts]) != text[text[0] in "+-" :]:
            return None
        months = sum([int(count) * _MONTHS.get(unit, 0) for count, unit in parts])
        days = sum([int(count) * _DAYS.get(unit, 0) for count, unit in parts])
        nanoseconds = sum([int(count) * _NANOSECONDS.get(unit, 0) for count, unit in parts])
        are_weeks = all(unit == "w" for _, unit in parts)
        return None if nanoseconds % 1000 else Period(sign * months, sign * nanoseconds // 1000, are_weeks, sign * days)
    if all(hasattr(duration, name) for name in ("days", "seconds", "microseconds")):
        return Period(0, int((duration.days * 86_400 + duration.seconds) * 1_000_000 + duration.microseconds))
    return None


def show_period(period: Period) -> str:
    """Returns a period as :func:`parse_period` takes it."""
    if period.are_weeks:
        return f"{period.length // WEEK}w"
    years, months = divmod(abs(period.months), 12)
    hours, rest = divmod(abs(period.microseconds), UNITS["h"])
    counts = {"y": years, "mo": months, "d": abs(period.days), "h": hours}
    text = "".join([f"{count}{unit}" for unit, count in counts.items() if count])
    if rest or not text:
        text += show_duration(rest)
    return ("-" if min(period.months, period.length) < 0 else "") + text


def show_duration(duration: int) -> str:
    """Returns a duration as :func:`parse_duration` takes it: with the largest units, ``1h30m``."""
    parts = []
    for unit, size in reversed(UNITS.items()):
        count, duration = divmod(duration, size)
        if count:
            parts.append(f"{count}{unit}")
    return "".join(parts) or "0s"


def add(time: int, duration: int) -> int:
    """Returns a time plus a duration, which may be negative, or the end of the range that this would leave."""
    return max(TIME_MIN, min(TIME_MAX, time + duration))
