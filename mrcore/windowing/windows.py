"""The window definitions that users write: tumbling, sliding and session windows.

A window contains the events with times in [start, end). These objects only describe windows.
:mod:`mrcore.windowing.lattice` and :mod:`mrcore.windowing.calendar_days` assign events to fixed windows, and
:mod:`mrcore.windowing.sessions` to sessions.
"""

from __future__ import annotations

from dataclasses import dataclass

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError
from mrcore.windowing.times import DAY, Period, Timedelta, parse_duration, parse_period, show_duration, show_period


class Window(NamedTuple):
    """The times in [start, end), in microseconds since 1970."""

    start: int
    end: int


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Tumbling:
    """Tumbling windows: fixed-size, non-overlapping windows. Each event is in exactly one.

    Args:
        size: the window length, such as ``"10s"``, ``"1w"``, ``"1mo"``, ``"1q"`` or ``"1y"``.
            - Windows are aligned to 1970-01-01T00:00, so ``"7d"`` windows start on Thursdays. Windows given in weeks,
              such as ``"1w"``, start on Mondays.
            - Months have no fixed length, so they cannot be mixed with other units. For the same reason, the durations
              ``gap``, ``grace`` and ``disorder`` cannot be given in months.
        offset: shifts the start of every window, for example by ``"6h"``, or by ``"-1d"`` for weeks that start on
            Sunday. If the size is in months, the offset may be too.
        zone: a time zone such as ``"Europe/Berlin"``. Windows then span calendar days there, which have 23 or 25
            hours where clocks change.

    Raises:
        UsageError: an argument is not a duration, or a zone is given and the size is not a whole number of days.

    Example:
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.window(mr.Tumbling("1m")).len().show()
        window_start         window_end           len
        timestamp            timestamp            int
        2026-03-02 10:00:00  2026-03-02 10:01:00  3
        2026-03-02 10:01:00  2026-03-02 10:02:00  1
        2026-03-02 10:02:00  2026-03-02 10:03:00  1
        >>> clicks.window(mr.Tumbling("1d", zone="Europe/Berlin")).len().show()
        window_start         window_end           len
        timestamp            timestamp            int
        2026-03-01 23:00:00  2026-03-02 23:00:00  5
    """

    size: int | Period  # microseconds, unless it has weeks or months
    offset: int | Period
    zone: str | None

    def __init__(self, size: str | Timedelta, offset: str | Timedelta = "0s", zone: str | None = None) -> None:
        _set(self, size=_length(size, "size"), zone=zone)
        _set(self, offset=_offset(offset, self.size))
        if zone is not None and period_of(self.size).length % DAY:
            raise UsageError(f"Tumbling({_show(self.size)}, zone={zone!r}): a zone requires whole days")

    def __repr__(self) -> str:
        more = f", offset={_show(self.offset)}" if self.offset else ""
        more += f", zone={self.zone!r}" if self.zone is not None else ""
        return f"Tumbling({_show(self.size)}{more})"


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Sliding:
    """Sliding (hopping) windows: fixed-size windows that start at a regular interval and overlap.

    Args:
        size: the window length, such as ``"60s"`` or ``"3mo"``.
        every: the slide, which is the interval between the starts of consecutive windows. With ``"10s"``, the windows
            start at the same times as 10-second :class:`Tumbling` windows.
        offset: as for :class:`Tumbling`.

    Raises:
        UsageError: an argument is not a duration; ``every`` exceeds the size, which would drop events; or only one of
            ``size`` and ``every`` is given in months.

    Example:
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.window(mr.Sliding("2m", every="1m")).len().show()
        window_start         window_end           len
        timestamp            timestamp            int
        2026-03-02 09:59:00  2026-03-02 10:01:00  3
        2026-03-02 10:00:00  2026-03-02 10:02:00  4
        2026-03-02 10:01:00  2026-03-02 10:03:00  2
        2026-03-02 10:02:00  2026-03-02 10:04:00  1
    """

    size: int | Period
    every: int | Period
    offset: int | Period

    def __init__(self, size: str | Timedelta, every: str | Timedelta, offset: str | Timedelta = "0s") -> None:
        _set(self, size=_length(size, "size"), every=_length(every, "every"))
        _set(self, offset=_offset(offset, self.every))
        size_period = period_of(self.size)
        slide_period = period_of(self.every)
        if bool(size_period.months) != bool(slide_period.months):
            raise UsageError(
                f"{self}: months have no fixed length: write both the size and every= in months, or both in days, as "
                "in '30d'"
            )
        if slide_period.months > size_period.months or slide_period.length > size_period.length:
            raise UsageError(f"{self}: events between windows would be dropped: set every= to at most the size")

    def __repr__(self) -> str:
        more = f", offset={_show(self.offset)}" if self.offset else ""
        return f"Sliding({_show(self.size)}, every={_show(self.every)}{more})"


@dataclass(frozen=True, slots=True, init=False, repr=False)
class Sessions:
    """Session windows: the events of a key, until none arrives for ``gap``.

    An event exactly ``gap`` after the last one still joins its session. A session ends ``gap`` after its last event.

    A session closes only when the watermark has passed its end, not when the two are equal. This way, another key's
    event cannot close a session that an on-time event could still extend.

    Raises:
        UsageError: the gap is not a duration.

    Example:
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.window(mr.Sessions("1m")).group_by("user").len().show()
        window_start         window_end           user    len
        timestamp            timestamp            string  int
        2026-03-02 10:00:20  2026-03-02 10:01:20  bob     1
        2026-03-02 10:00:01  2026-03-02 10:02:10  ann     3
        2026-03-02 10:02:30  2026-03-02 10:03:30  bob     1
    """

    gap: int

    def __init__(self, gap: str | Timedelta) -> None:
        _set(self, gap=parse_duration(gap, "gap", least=1))

    def __repr__(self) -> str:
        return f"Sessions(gap={show_duration(self.gap)!r})"


def period_of(duration: int | Period) -> Period:
    """Returns a size or an offset of windows as a period."""
    return Period(0, duration).with_whole_days() if isinstance(duration, int) else duration


def _show(duration: int | Period) -> str:
    return repr(show_period(period_of(duration)))


def _length(duration: str | Timedelta, name: str) -> int | Period:
    """Parses a window size or slide: a period if it is in weeks or months, and otherwise microseconds."""
    period = parse_period(duration, name)
    if not period.months:
        size = parse_duration(duration, name, least=1)
        return period if period.are_weeks else size
    if period.months < 0 or period.length:
        raise UsageError(
            f"{name}={duration!r}: it must be more than 0, and cannot mix months or years with other units"
        )
    return period


def _offset(offset: str | Timedelta, every: int | Period) -> int | Period:
    """Parses a window offset: a period if it has months, and otherwise microseconds."""
    period = parse_period(offset, "offset")
    if period.months and not period_of(every).months:
        raise UsageError(
            f"offset={offset!r}: an offset in months needs windows that are measured in months: write days, such as "
            "'30d'"
        )
    return period.with_whole_days() if period.months else period.length


def _set(windows: Tumbling | Sliding | Sessions, **values: int | Period | str | None) -> None:
    """Sets fields of a frozen dataclass during its construction."""
    for name, value in values.items():
        object.__setattr__(windows, name, value)
