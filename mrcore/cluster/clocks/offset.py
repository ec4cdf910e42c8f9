"""Estimates another machine's clock offset from the hybrid timestamps that it sends.

A hybrid timestamp may carry the time of a third clock, but two kinds must come from the sender's own clock: the first
timestamp of a millisecond, whose counter is 0, and a timestamp that is too far ahead for other clocks to accept.
Network delay only makes a timestamp look older, so the largest offset among these samples is the best estimate.
"""

from __future__ import annotations

from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS, COUNTER_BITS

ROUND_MS = 5_000
STAMPS_MIN = 3
"""The minimum number of samples per round. With a heartbeat every 2 seconds, a round takes just over 5 seconds."""


class ClockOffset:
    """The estimated offset of one remote clock.

    Attributes:
        ahead_ms: how far the clock was ahead in the last round; negative if it was behind, None if not yet known.
    """

    __slots__ = ("_best_ms", "_count", "_since_ms", "ahead_ms")

    def __init__(self) -> None:
        self.ahead_ms: int | None = None
        self._best_ms = 0
        self._count = 0
        self._since_ms = 0

    def hear(self, stamp: int, ahead_ms: int) -> None:
        """Updates the estimated clock offset from a timestamp that is ``ahead_ms`` ahead of the local time.

        A timestamp is ignored if its time may come from a third clock: its counter is not 0, and it is not too far
        ahead.
        """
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
        """The clock's offset if it is more than hybrid clocks tolerate, 0 if it is tolerable, or None if unknown."""
        return 0 if self.ahead_ms is not None and abs(self.ahead_ms) <= AHEAD_MAX_MS else self.ahead_ms
