"""Interval clocks: the current time as an interval that is guaranteed to contain the true time.

This is the contract of TrueTime (Corbett et al., "Spanner: Google's Globally-Distributed Database", OSDI 2012, section
3). A node timestamps an event with :attr:`Interval.latest_ns` and hides the event until :meth:`IntervalClock.is_over`
is true for that timestamp (*commit wait*, section 4.1.2). A client that sees the event and then reads any other
interval clock is guaranteed a later time, without any message between the two nodes.
"""

from __future__ import annotations

from typing import NamedTuple


class Interval(NamedTuple):
    """Inclusive bounds on the true time, in nanoseconds since 1970."""

    earliest_ns: int
    latest_ns: int


class IntervalClock:
    """The interval clock of one node. The caller passes in the current time.

    Args:
        uncertainty_ns: the maximum error of that time, in either direction.
        is_exact: whether to allow an uncertainty of 0, as for several processes on one machine.

    Raises:
        ValueError: the uncertainty is negative, or is 0 without ``is_exact``.

    Example:
        >>> from mrcore.cluster import IntervalClock
        >>> clock = IntervalClock(uncertainty_ns=5)
        >>> clock.now(now_ns=100)
        Interval(earliest_ns=95, latest_ns=105)
        >>> clock.is_over(98, now_ns=100), clock.is_to_come(98, now_ns=100)
        (False, False)
        >>> clock.is_over(98, now_ns=100 + clock.wait_ns(98, now_ns=100))
        True
    """

    __slots__ = ("uncertainty_ns",)

    def __init__(self, uncertainty_ns: int, *, is_exact: bool = False) -> None:
        if uncertainty_ns < 0 or not (uncertainty_ns or is_exact):
            raise ValueError(f"invalid clock uncertainty of {uncertainty_ns} ns: pass the system's error bound")
        self.uncertainty_ns = uncertainty_ns

    def now(self, now_ns: int) -> Interval:
        """Returns the interval that contains the true time when the local clock reads ``now_ns``."""
        return Interval(now_ns - self.uncertainty_ns, now_ns + self.uncertainty_ns)

    def is_over(self, time_ns: int, now_ns: int) -> bool:
        """Returns whether ``time_ns`` is definitely in the past."""
        return now_ns - self.uncertainty_ns > time_ns

    def is_to_come(self, time_ns: int, now_ns: int) -> bool:
        """Returns whether ``time_ns`` is definitely in the future."""
        return now_ns + self.uncertainty_ns < time_ns

    def wait_ns(self, time_ns: int, now_ns: int) -> int:
        """Returns the wait until ``time_ns`` has definitely passed: twice the uncertainty for a new timestamp."""
        return max(0, time_ns + self.uncertainty_ns + 1 - now_ns)
