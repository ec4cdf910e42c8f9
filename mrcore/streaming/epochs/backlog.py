"""Adapts the length of epochs when input is backlogged and commits are slow.

An epoch is normally due a fixed time after the previous one was staged. If the sink takes longer than that to commit,
every epoch would end as soon as it began. Reading therefore gets its own time allowance, which doubles for as long as
that reduces the share of time spent on commits. A sink with a fixed cost per commit gets a few large epochs. A sink
whose commit time grows with the row count gains nothing from larger epochs, and keeps small ones.
"""

from __future__ import annotations

READ_US_MAX = 10_000_000
COMMIT_SHARE = 0.25
"""Epochs grow until a commit takes at most this fraction of the read time."""
_GAIN = 0.75  # a doubling helped if the commit share fell to this fraction; a fixed commit cost gives 0.5


class Backlog:
    """Measures commit times and decides how long the current epoch should keep reading a backlog.

    Args:
        epoch_us: the usual length of an epoch.
        may_grow: whether epochs may read for longer than that.
    """

    def __init__(self, epoch_us: int, *, may_grow: bool) -> None:
        self._min_read_us = max(1, epoch_us)
        self._max_read_us = max(self._min_read_us, READ_US_MAX) if may_grow else self._min_read_us
        self._read_us = self._min_read_us
        self._cut_us: int | None = None  # the start of the commit in progress
        self._had_backlog = False  # whether input was waiting at that time
        self._share_before: float | None = None  # the commit share before the last doubling
        self._until_us = 0

    def note_cut(self, now_us: int, *, input_waits: bool) -> None:
        """Records the start of a commit, and whether input was waiting."""
        self._cut_us = now_us
        self._had_backlog = input_waits

    def note_reading(self, now_us: int) -> None:
        """Records that workers are reading again, which ends the last commit, and adapts the read time."""
        if self._cut_us is None:
            return
        commit_us = now_us - self._cut_us
        self._cut_us = None
        if 2 * commit_us < self._min_read_us:  # the usual length leaves enough time for reading
            self._read_us = self._min_read_us
            self._share_before = None
            self._until_us = 0
            return
        self._adapt(commit_us / self._read_us)
        self._until_us = now_us + self._read_us

    def _adapt(self, share: float) -> None:
        """Doubles, halves or keeps the read time, given the ratio of the last commit time to the read time."""
        doubling_helped = self._share_before is None or share <= _GAIN * self._share_before
        self._share_before = None
        if not self._had_backlog or not doubling_helped:
            self._read_us = max(self._min_read_us, self._read_us // 2)
        elif share > COMMIT_SHARE and self._read_us < self._max_read_us:
            self._read_us = min(self._max_read_us, 2 * self._read_us)
            self._share_before = share

    def remaining_us(self, now_us: int) -> int:
        """Returns the microseconds for which the epoch should keep reading if input is waiting."""
        return max(0, self._until_us - now_us)
