"""Detects the end of a pause of a whole stream, for ``with_time(exclude_idle=)``.

While a producer pauses, all partitions become idle. Its delayed rows then reach them one after the other. If the first
partition could advance the watermark alone, the rows of the others would be late. So the watermark waits for idle
partitions for one more timeout. A start of the stream counts as the end of a pause, too.
"""

from __future__ import annotations

from mrcore.windowing.times import TIME_MIN


class Pauses:
    """Detects pauses: periods of at least ``timeout_us`` in which no partition's watermark advances."""

    def __init__(self, timeout_us: int) -> None:
        self._timeout_us = timeout_us
        self._watermarks: dict[str, int] = {}
        self._advanced_us: int | None = None  # when a watermark last advanced
        self._ended_us: int | None = None  # when the last pause ended

    def note_watermark(self, partition: str, watermark: int, now_us: int) -> None:
        """Records a partition's watermark. An advance ends the current pause, if any."""
        if watermark <= self._watermarks.get(partition, TIME_MIN):
            return
        if self._advanced_us is None or now_us - self._advanced_us >= self._timeout_us:
            self._ended_us = now_us
        self._watermarks[partition] = watermark
        self._advanced_us = now_us

    def forget(self, partition: str) -> None:
        """Forgets a partition that has finished."""
        self._watermarks.pop(partition, None)

    def has_just_ended(self, now_us: int) -> bool:
        """Returns whether a pause ended less than the timeout ago."""
        return self._ended_us is not None and now_us - self._ended_us < self._timeout_us
