"""Measures for how long a file has not changed, by the clock of whoever asks."""

from __future__ import annotations

import math

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.files.identity import FileStatus

LONG_AGO_S = 60.0
"""A file that was written longer ago has not changed since, even if the clock of its file system is wrong."""


class IdleTimer:
    """Watches the size of a file and the time of its last write."""

    def __init__(self) -> None:
        self._seen = (-1, 0)
        self._since_s = 0.0

    def end(self, status: FileStatus) -> None:
        """Says that the file is complete as it is."""
        self._seen = (status.size, status.written_ns)
        self._since_s = -math.inf

    def seconds(self, status: FileStatus, now_s: float, *, by_age: bool = True) -> float:
        """Returns for how many seconds the file has been as it is now.

        Args:
            now_s: seconds since 1970. With another clock, a file counts as changed when it is seen first.
            by_age: whether the time of the last write counts, and not only what was seen.
        """
        seen = status.size, status.written_ns
        if seen != self._seen or now_s < self._since_s:
            self._seen = seen
            self._since_s = now_s
        age_s = now_s - status.written_ns / 1e9
        return max(now_s - self._since_s, age_s if by_age and age_s > LONG_AGO_S else 0.0)
