"""Measures how long a file has been unchanged, by the caller's clock."""

from __future__ import annotations

import math

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.files.identity import FileStatus

LONG_AGO_S = 60.0
"""An mtime older than this many seconds counts as idle time, even if the file system's clock is skewed."""


class IdleTimer:
    """Measures how long the size and the mtime of a file have been unchanged."""

    def __init__(self) -> None:
        self._size_and_mtime = (-1, 0)
        self._since_s = 0.0

    def end(self, status: FileStatus) -> None:
        """Marks the file as complete, so that its idle time is infinite until it changes."""
        self._size_and_mtime = (status.size, status.written_ns)
        self._since_s = -math.inf

    def seconds(self, status: FileStatus, now_s: float, *, by_age: bool = True) -> float:
        """Returns how many seconds the file has been unchanged.

        Args:
            now_s: the Unix time in seconds. With any other clock, a file counts as changed when it is first seen.
            by_age: whether an old mtime also counts as idle time, in addition to the time observed.
        """
        size_and_mtime = status.size, status.written_ns
        if size_and_mtime != self._size_and_mtime or now_s < self._since_s:
            self._size_and_mtime = size_and_mtime
            self._since_s = now_s
        age_s = now_s - status.written_ns / 1e9
        return max(now_s - self._since_s, age_s if by_age and age_s > LONG_AGO_S else 0.0)
