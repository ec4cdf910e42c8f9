"""Decides how long an epoch reads while input waits and commits are slow.

An epoch is due a fixed time after the last one was staged. A sink that takes longer than that would get epochs that
are cut as soon as they begin. So reading gets its own time, which doubles as long as that pays: a sink with a fixed
cost for each commit gets few large epochs. A sink whose time grows with its rows gains nothing from larger ones, and
keeps small ones.
"""

from __future__ import annotations

READ_US_MAX = 10_000_000
COMMIT_SHARE = 0.25
"""Epochs grow until a commit takes at most this part of the time of reading."""
_GAIN = 0.75  # the share must fall to this part for a doubling to have paid; a fixed cost gives 0.5


class Backlog:
    """See the module.

    Args:
        epoch_us: the usual length of an epoch.
        may_grow: whether epochs may read for longer than that.
    """

    def __init__(self, epoch_us: int, *, may_grow: bool) -> None:
        self._least_us = max(1, epoch_us)
        self._most_us = max(self._least_us, READ_US_MAX) if may_grow else self._least_us
        self._read_us = self._least_us
        self._cut_us: int | None = None  # when the commit that is under way began
        self._had_backlog = False  # at that cut
        self._share_before: float | None = None  # of the commit before the last doubling
        self._until_us = 0

    def note_cut(self, now_us: int, *, input_waits: bool) -> None:
        """Notes that a commit begins."""
        self._cut_us = now_us
        self._had_backlog = input_waits

    def note_reading(self, now_us: int) -> None:
        """Notes that workers read, so that the last commit is over."""
        if self._cut_us is None:
            return
        commit_us = now_us - self._cut_us
        self._cut_us = None
        if 2 * commit_us < self._least_us:  # the usual length leaves enough time for reading
            self._read_us = self._least_us
            self._share_before = None
            self._until_us = 0
            return
        self._adapt(commit_us / self._read_us)
        self._until_us = now_us + self._read_us

    def _adapt(self, share: float) -> None:
        has_paid = self._share_before is None or share <= _GAIN * self._share_before
        self._share_before = None
        if not self._had_backlog or not has_paid:
            self._read_us = max(self._least_us, self._read_us // 2)
        elif share > COMMIT_SHARE and self._read_us < self._most_us:
            self._read_us = min(self._most_us, 2 * self._read_us)
            self._share_before = share

    def rest_us(self, now_us: int) -> int:
        """Returns for how long the epoch should go on if input waits."""
        return max(0, self._until_us - now_us)
