"""Event times and durations: int64 microseconds since 1970-01-01T00:00 UTC, without leap seconds.

Sums that leave the range stay at its ends. So a window near the end of time closes at :data:`TIME_MAX`, when its input
is at its end, and no window is lost or begins before its events.
"""

from __future__ import annotations

import re
from typing import Any, Protocol

from mrcore.errors import UsageError

TIME_MIN, TIME_MAX = -(1 << 63), (1 << 63) - 1
"""Before any event, and behind all. Events have times between them."""

EVENT_MIN, EVENT_MAX = -62_135_596_800_000_000, 253_402_300_799_999_999
"""The first and the last time of rows: the years 1 to 9999, as :mod:`datetime` has them."""

DURATION_MAX = 1 << 60  # so that no sum of an event's time and some durations leaves int64

UNITS = {"us": 1, "ms": 1_000, "s": 1_000_000, "m": 60_000_000, "h": 3_600_000_000, "d": 86_400_000_000}
"""Microseconds of each unit in which durations are written."""

DAY = UNITS["d"]
_DURATION = re.compile(r"([0-9]+)(us|ms|s|m|h|d)")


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
    found = _microseconds(duration)
    if found is None:
        raise UsageError(f'{name}={duration!r} is not a duration: write it with its unit, such as "250ms" or "1h30m"')
    if not least <= found <= DURATION_MAX:
        limit = "more than 0" if least == 1 else "0 or more"
        raise UsageError(f"{name}={duration!r}: it must be {limit}, and less than 36,000 years")
    return found


def _microseconds(duration: Any) -> int | None:
    if isinstance(duration, str):
        text = duration.replace(" ", "")
        parts = _DURATION.findall(text)
        if not parts or "".join([count + unit for count, unit in parts]) != text:
            return None
        return sum([int(count) * UNITS[unit] for count, unit in parts])
    if all(hasattr(duration, name) for name in ("days", "seconds", "microseconds")):
        return int((duration.days * 86_400 + duration.seconds) * 1_000_000 + duration.microseconds)
    return None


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
