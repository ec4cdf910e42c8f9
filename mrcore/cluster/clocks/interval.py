"""Interval clocks: the time as an interval in which it surely lies, and how to wait until something is over everywhere.

This is the contract of TrueTime (Corbett et al., "Spanner: Google's Globally-Distributed Database", OSDI 2012, section
3). Whoever gives an event the time :attr:`Interval.latest_ns` as its stamp, and shows it to nobody before
:meth:`IntervalClock.is_over` is true of that stamp (*commit wait*, section 4.1.2), can be sure: who sees it and then
asks any other such clock gets a later time. No message has to go from one to the other for that.
"""

from __future__ import annotations

from typing import NamedTuple


class Interval(NamedTuple):
    """The time is neither before the one nor after the other; in nanoseconds since 1970."""

    earliest_ns: int
    latest_ns: int


class IntervalClock:
    """The clock of one node. It is told the time, and reads none.

    Args:
        uncertainty_ns: by how much the time that it is told may be wrong, either way.
        is_exact: whether that may be 0, as for several processes on one machine.

    Raises:
        ValueError: nobody knows the time exactly.
    """

    __slots__ = ("uncertainty_ns",)

    def __init__(self, uncertainty_ns: int, *, is_exact: bool = False) -> None:
        if uncertainty_ns < 0 or not (uncertainty_ns or is_exact):
            raise ValueError(f"invalid clock uncertainty of {uncertainty_ns} ns: pass the system's error bound")
        self.uncertainty_ns = uncertainty_ns

    def now(self, now_ns: int) -> Interval:
        """Returns where the time lies when the machine says ``now_ns``."""
        return Interval(now_ns - self.uncertainty_ns, now_ns + self.uncertainty_ns)

    def is_over(self, time_ns: int, now_ns: int) -> bool:
        """Whether a time has surely passed."""
        return now_ns - self.uncertainty_ns > time_ns

    def is_to_come(self, time_ns: int, now_ns: int) -> bool:
        """Whether a time has surely not come."""
        return now_ns + self.uncertainty_ns < time_ns

    def wait_ns(self, time_ns: int, now_ns: int) -> int:
        """Returns for how long to wait until a time is over; for a stamp of just now, twice the uncertainty."""
        return max(0, time_ns + self.uncertainty_ns + 1 - now_ns)
