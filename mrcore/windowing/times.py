"""Event times and durations: int64 microseconds since 1970-01-01T00:00 UTC, without leap seconds.

Addition saturates at the ends of the range. A window near the end of time therefore closes at :data:`TIME_MAX`, when
its input ends, and no window is lost or begins before its events.
"""

from __future__ import annotations

import re
from typing import Any, Protocol

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

TIME_MIN = -(1 << 63)
TIME_MAX = (1 << 63) - 1
"""Sentinels before and after all event times."""

EVENT_MIN = -62_135_596_800_000_000
EVENT_MAX = 253_402_300_799_999_999
"""The range of valid row times: the years 1 to 9999, as in :mod:`datetime`."""

DURATION_MAX = 1 << 60  # so that an event time plus a few durations cannot overflow int64

CLOSE_DELAY = 1
"""The microseconds that a session stays open beyond its end, because an event at that very time still joins it.

A stream created by a release up to 0.10.0 keeps a delay of 0, as do the batch jobs that read up to its cuts. It replays
published epochs after a restart, and with another delay it would publish some of their rows again.
"""

UNITS = {"us": 1, "ms": 1_000, "s": 1_000_000, "m": 60_000_000, "h": 3_600_000_000, "d": 86_400_000_000}
"""Microseconds of each unit in which durations are written."""

DAY = UNITS["d"]
WEEK = 7 * DAY
# The first Monday of 1970
MONDAY = 4 * DAY
_MONTHS = {"mo": 1, "q": 3, "y": 12}
_DAYS = {"d": 1, "w": 7}
_NANOSECONDS = {"ns": 1, **{unit: 1000 * size for unit, size in UNITS.items() if unit not in _DAYS}}
_DURATION = re.compile(r"([0-9]{1,40})(ns|us|ms|mo|[smhdwqy])")


class Period(NamedTuple):
    """Months, days and microseconds, all with the same sign. In a time zone, only microseconds have a fixed length.

    Attributes:
        are_weeks: whether it was written in weeks only, so that periods of this length begin on Mondays.
    """

    months: int
    microseconds: int
    are_weeks: bool = False
    days: int = 0  # last, because pickles of mrcore 0.11.0 have the other fields by position

    @property
    def length(self) -> int:
        """The length in microseconds, excluding the months, with 24-hour days as in UTC or in naive local time."""
        return self.days * DAY + self.microseconds

    def with_whole_days(self) -> Period:
        """Returns the period with every 24 hours converted to a day: the canonical form where both are equal."""
        days = abs(self.length) // DAY * (-1 if self.length < 0 else 1)
        return self._replace(days=days, microseconds=self.length - days * DAY)


class Timedelta(Protocol):
    """The attributes of a :class:`datetime.timedelta`. This package imports no module that can read a clock."""

    @property
    def days(self) -> int: ...
    @property
    def seconds(self) -> int: ...
    @property
    def microseconds(self) -> int: ...


def parse_duration(duration: str | Timedelta, name: str, *, least: int = 0) -> int:
    """Returns the microseconds of a duration such as ``"250ms"``, ``"1h30m"`` or a timedelta.

    A bare number is refused, because it could mean seconds or milliseconds.

    Args:
        name: the name of the user's argument, for error messages.
        least: the shortest allowed duration.

    Raises:
        UsageError: the value is not a duration, or is out of range.
    """
    period = _period(duration)
    if period is None:
        raise UsageError(f'{name}={duration!r} is not a duration: write it with its unit, such as "250ms" or "1h30m"')
    if period.months:
        raise UsageError(f'{name}={duration!r}: months have no fixed length: write days, such as "30d"')
    microseconds = period.length
    if not least <= microseconds <= DURATION_MAX:
        limit = "more than 0" if least == 1 else "0 or more"
        raise UsageError(f"{name}={duration!r}: it must be {limit}, and less than 36,000 years")
    return microseconds


def parse_period(period: str | Timedelta, name: str) -> Period:
    """Parses a duration that may also have months, quarters, years and a sign, such as ``"1mo"`` or ``"-1y6mo"``.

    Raises:
        UsageError: the value is not a duration, or is out of range.
    """
    parsed = _period(period)
    if parsed is None:
        units = "y, q, mo, w, d, h, m, s, ms or us"
        raise UsageError(f'{name}={period!r} is not a duration: write it with its unit ({units}), such as "1h30m"')
    if abs(parsed.months) * 30 * DAY + abs(parsed.length) > DURATION_MAX:
        raise UsageError(f"{name}={period!r}: it must be less than 36,000 years")
    return parsed


def _period(duration: Any) -> Period | None:
    """Converts a string or timedelta to a period; None if it is invalid or not a whole number of microseconds."""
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
    """Formats a period in the syntax of :func:`parse_period`."""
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
    """Formats microseconds in the syntax of :func:`parse_duration`, using the largest units, as in ``1h30m``."""
    parts = []
    for unit, size in reversed(UNITS.items()):
        count, duration = divmod(duration, size)
        if count:
            parts.append(f"{count}{unit}")
    return "".join(parts) or "0s"


def add(time: int, duration: int) -> int:
    """Returns a time plus a possibly negative duration, clamped to the int64 range."""
    return max(TIME_MIN, min(TIME_MAX, time + duration))
