"""Hybrid logical clocks: stamps that are about the time, and larger for each effect than for its cause.

Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks", OPODIS 2014, algorithm 1. A stamp is the largest
time in milliseconds that its event knows of (l in the paper), and how many events have had that time (c). Here it is
one number, l * 65536 + c, so the paper's three cases become one: the next stamp is the largest of the machine's time
with c = 0, the last stamp + 1, and the received one + 1. When c is full, adding 1 moves l ahead by a millisecond.

A machine whose clock is far ahead would pull all others with it. So a stamp that is more than ``ahead_max_ms`` ahead of
this machine is not taken over, as in CockroachDB. Whoever sent it has to be told; its work is not wrong.
"""

from __future__ import annotations

AHEAD_MAX_MS = 500
COUNTER_BITS = 16
"""The other 48 bits of a stamp have the time. They are enough until the year 10889."""


class HybridClock:
    """The clock of one node. It is told the time, and reads none.

    No stamp is given twice, and none is smaller than the last one, even if the time goes back. That also holds over a
    restart, if the new clock goes on from a ``last`` that no stamp of the old one has reached.

    Args:
        last: where to go on from.
        ahead_max_ms: how far other clocks may be ahead of this one.

    Attributes:
        last: the largest stamp that was given or taken over.
    """

    __slots__ = ("_ahead_max_ms", "last")

    def __init__(self, last: int = 0, ahead_max_ms: int = AHEAD_MAX_MS) -> None:
        self.last = last
        self._ahead_max_ms = ahead_max_ms

    def stamp(self, now_ms: int) -> int:
        """Returns the stamp of an event here, at a time in milliseconds since 1970."""
        time = now_ms << COUNTER_BITS
        after = self.last + 1
        self.last = time if time > after else after
        return self.last

    def receive(self, stamp: int, now_ms: int) -> bool:
        """Takes over a stamp that came with a message, so that all later ones are larger.

        Returns:
            False if it is too far ahead. This clock is as it was then.
        """
        if stamp > self.last:
            if stamp >> COUNTER_BITS > now_ms + self._ahead_max_ms:
                return False
            self.last = stamp
        return True


def time_of(stamp: int) -> int:
    """Returns the time of a stamp, in milliseconds since 1970."""
    return stamp >> COUNTER_BITS
