"""The windows that users name: of a fixed size, overlapping ones, and sessions.

A window has the events whose times are in [start, end). These objects say what is wanted and compute nothing:
:mod:`mrcore.windowing.lattice` and :mod:`mrcore.windowing.calendar_days` find the windows of an event's time, and
:mod:`mrcore.windowing.sessions` those that grow.
"""

from __future__ import annotations

from dataclasses import dataclass

from mrcore.errors import UsageError
from mrcore.tuples import NamedTuple
from mrcore.windowing.times import DAY, Timedelta, parse_duration, show_duration


class Window(NamedTuple):
    """The times in [start, end), in microseconds since 1970."""

    start: int
    end: int


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Tumbling:
    """Tumbling windows: fixed-size, non-overlapping windows. Each event is in exactly one.

    Args:
        size: the window length, such as ``"10s"``.
        offset: the start of the first window after 1970-01-01T00:00. Windows of ``"7d"`` start on Thursdays, and with
            ``offset="4d"`` on Mondays.
        zone: a time zone such as ``"Europe/Berlin"``. Windows then span calendar days there, which have 23 or 25
            hours where clocks change.

    Raises:
        UsageError: an argument is not a duration, or a zone is given and the size is not a whole number of days.
    """

    size: int
    offset: int
    zone: str | None

    def __init__(self, size: str | Timedelta, offset: str | Timedelta = "0s", zone: str | None = None) -> None:
        _set(self, size=parse_duration(size, "size", least=1), offset=parse_duration(offset, "offset"), zone=zone)
        if zone is not None and self.size % DAY:
            raise UsageError(f"Tumbling({show_duration(self.size)!r}, zone={zone!r}): a zone requires whole days")

    def __repr__(self) -> str:
        more = f", offset={show_duration(self.offset)!r}" if self.offset else ""
        more += f", zone={self.zone!r}" if self.zone is not None else ""
        return f"Tumbling({show_duration(self.size)!r}{more})"


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Sliding:
    """Sliding (hopping) windows: fixed-size windows that start at a regular interval and overlap.

    Args:
        size: the window length, such as ``"60s"``.
        every: the slide, which is the interval between the starts of consecutive windows.
        offset: the start of one window, relative to 1970-01-01T00:00.

    Raises:
        UsageError: an argument is not a duration, or ``every`` exceeds the size, which would drop events.
    """

    size: int
    every: int
    offset: int

    def __init__(self, size: str | Timedelta, every: str | Timedelta, offset: str | Timedelta = "0s") -> None:
        _set(
            self, size=parse_duration(size, "size", least=1), every=parse_duration(every, "every", least=1),
            offset=parse_duration(offset, "offset"),
        )  # fmt: skip
        if self.every > self.size:
            raise UsageError(f"{self}: events between windows would be dropped: set every= to at most the size")

    def __repr__(self) -> str:
        more = f", offset={show_duration(self.offset)!r}" if self.offset else ""
        return f"Sliding({show_duration(self.size)!r}, every={show_duration(self.every)!r}{more})"


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Sessions:
    """Session windows: the events of a key, until none arrives for ``gap``.

    An event exactly ``gap`` after the last one still joins its session. A session ends ``gap`` after its last event.

    Raises:
        UsageError: the gap is not a duration.
    """

    gap: int

    def __init__(self, gap: str | Timedelta) -> None:
        _set(self, gap=parse_duration(gap, "gap", least=1))

    def __repr__(self) -> str:
        return f"Sessions(gap={show_duration(self.gap)!r})"


def _set(windows: Tumbling | Sliding | Sessions, **values: int | str | None) -> None:
    """Sets the fields of an object that nobody changes later."""
    for name, value in values.items():
        object.__setattr__(windows, name, value)
