"""Finds out from the stamps of another machine by how much its clock is ahead.

A hybrid stamp may have the time of a third clock. But the first stamp of a millisecond, whose counter is 0, has the
time of the machine that made it. And a stamp that is too far ahead to be taken over can only be of the machine that
sent it. A message gets no younger on its way. So of several such stamps, the one that is most ahead is nearest to the
truth, and the others were late.
"""

from __future__ import annotations

from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS, COUNTER_BITS

ROUND_MS = 5_000
STAMPS_MIN = 3
"""A heartbeat comes every two seconds, so a round takes 5 seconds or a little more."""


class ClockOffset:
    """What is known of one other clock.

    Attributes:
        ahead_ms: by how many milliseconds it was ahead in the last round; below zero: behind; None: not known yet.
    """

    __slots__ = ("_best_ms", "_count", "_since_ms", "ahead_ms")

    def __init__(self) -> None:
        self.ahead_ms: int | None = None
        self._best_ms = 0
        self._count = 0
        self._since_ms = 0

    def hear(self, stamp: int, ahead_ms: int) -> None:
        """Takes a stamp that has just come, and by how much its time is ahead of the time here."""
        if stamp & ((1 << COUNTER_BITS) - 1) and ahead_ms <= AHEAD_MAX_MS:
            return
        now_ms = (stamp >> COUNTER_BITS) - ahead_ms
        if not self._count:
            self._best_ms = ahead_ms
            self._since_ms = now_ms
        self._count += 1
        self._best_ms = max(self._best_ms, ahead_ms)
        if self._count >= STAMPS_MIN and abs(now_ms - self._since_ms) >= ROUND_MS:
            self.ahead_ms = self._best_ms
            self._count = 0

    @property
    def wrong_ms(self) -> int | None:
        """By how much it is ahead, or below zero behind, if that is more than stamps can bear; 0: it is right."""
        return 0 if self.ahead_ms is not None and abs(self.ahead_ms) <= AHEAD_MAX_MS else self.ahead_ms
