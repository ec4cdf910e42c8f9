"""Hybrid logical clocks: timestamps that stay close to wall-clock time and order each cause before its effects.

Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks", OPODIS 2014, algorithm 1. A timestamp consists
of the largest time seen so far in milliseconds (l in the paper) and a count of the events with that time (c). Here both
are packed into one number, l * 65536 + c, so the paper's three cases become one: the next timestamp is the maximum of
the local time with c = 0, the last timestamp + 1, and the received timestamp + 1. When c overflows, l advances by a
millisecond.

A machine whose clock is far ahead would advance all other clocks. So, as in CockroachDB, a timestamp more than
``ahead_max_ms`` ahead of the local time is rejected. The caller should notify the sender, whose work is still valid.
"""

from __future__ import annotations

AHEAD_MAX_MS = 500
COUNTER_BITS = 16
"""The width of the counter. The other 48 bits of a timestamp hold the time, which lasts until the year 10889."""


class HybridClock:
    """The hybrid logical clock of one node. The caller passes in the current time.

    Timestamps strictly increase, even if the wall clock goes back. This also holds across a restart, if the new clock
    starts from a ``last`` above all timestamps of the old clock.

    Args:
        last: the timestamp to resume from.
        ahead_max_ms: how far other clocks may be ahead of this one.

    Attributes:
        last: the largest timestamp issued or accepted so far.

    Example:
        >>> from mrcore.cluster import HybridClock
        >>> sent = HybridClock().stamp(now_ms=1_000)
        >>> behind = HybridClock()
        >>> behind.receive(sent, now_ms=900)
        True
        >>> sent < behind.stamp(now_ms=900)
        True
    """

    __slots__ = ("_ahead_max_ms", "last")

    def __init__(self, last: int = 0, ahead_max_ms: int = AHEAD_MAX_MS) -> None:
        self.last = last
        self._ahead_max_ms = ahead_max_ms

    def stamp(self, now_ms: int) -> int:
        """Returns the timestamp for a local event, given the current time in milliseconds since 1970."""
        physical = now_ms << COUNTER_BITS
        logical = self.last + 1
        self.last = physical if physical > logical else logical
        return self.last

    def receive(self, stamp: int, now_ms: int) -> bool:
        """Advances the clock to a received timestamp, so that all later timestamps are larger.

        Returns:
            False, leaving the clock unchanged, if the timestamp is too far ahead.
        """
        if stamp > self.last:
            if stamp >> COUNTER_BITS > now_ms + self._ahead_max_ms:
                return False
            self.last = stamp
        return True


def time_of(stamp: int) -> int:
    """Returns the physical time of a hybrid timestamp, in milliseconds since 1970."""
    return stamp >> COUNTER_BITS
