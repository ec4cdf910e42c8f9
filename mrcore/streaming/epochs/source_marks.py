"""The watermark of a stream with several sources, each of which holds it back.

Within one source, a finished file does not hold back the watermark. Across sources that rule would be wrong: if the
next file on one side of a join were slightly delayed, the other side would make all of its rows late. Each source
therefore has its own watermark, even while it has no partition, and the stream's watermark is their minimum. Only
``idle=`` lets the stream advance past a silent source.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.windowing.times import TIME_MIN
from mrcore.windowing.watermarks import Watermarks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.streaming.epochs.options import TimedSource


class SourceProgress(NamedTuple):
    """A source's watermark, and the microseconds since a row last advanced it.

    Attributes:
        is_holding: the source can hold back the stream's watermark.
    """

    number: int
    watermark: int
    silence_us: int
    is_holding: bool


class SourceWatermarks:
    """Combines per-source watermarks, with the same methods as :class:`mrcore.windowing.watermarks.Watermarks`.

    Attributes:
        now_us: the current time, set by the ledger.
    """

    def __init__(self, sources: Sequence[TimedSource]) -> None:
        self.combined = TIME_MIN
        self.now_us = 0
        self._sources = sources
        self._marks = {source.number: Watermarks(is_open=True) for source in sources}
        self._untimed = Watermarks(is_open=True)  # only tracks the partition states of sources without event times
        self._moved_us: dict[int, int] = {}  # when each source's event time last advanced

    def _marks_of(self, partition: str) -> Watermarks:
        return self._marks.get(split_partition_name(partition)[0], self._untimed)

    def state(self, partition: str) -> str:
        return self._marks_of(partition).state(partition)

    def put(self, partition: str, state: str, watermark: int, filtered: int = TIME_MIN) -> None:
        """Records a partition's state and watermark, and notes the time if its source has advanced."""
        marks = self._marks_of(partition)
        before = marks.latest
        marks.put(partition, state, watermark, filtered)
        if marks.latest > before:
            self._moved_us[split_partition_name(partition)[0]] = self.now_us

    def forget(self, partition: str) -> None:
        self._marks_of(partition).forget(partition)

    def resume(self, combined: int) -> None:
        self.combined = max(self.combined, combined)
        for marks in self._marks.values():
            marks.resume(combined)

    def combine(self, silence: int = 0) -> None:
        self.combined = self.ahead(silence)

    def ahead(self, silence: int = 0) -> int:
        """Returns the watermark that :meth:`combine` would set: the minimum over all sources that are not idle.

        If all sources are idle, it is their maximum, taking ``silence`` microseconds without rows into account.
        """
        holding = [self._marks[source.number].ahead() for source in self._sources if self._is_holding(source)]
        if holding:
            return max(self.combined, min(holding))
        return max([self.combined, *[marks.ahead(silence) for marks in self._marks.values()]])

    def progress(self) -> list[SourceProgress]:
        """Returns the event-time progress of each source."""
        return [
            SourceProgress(
                source.number,
                self._marks[source.number].ahead(),
                self._silence_us(source.number),
                self._is_holding(source),
            )
            for source in self._sources
        ]

    def _is_holding(self, source: TimedSource) -> bool:
        """Returns whether a source holds back the watermark: it has an active partition or has not timed out."""
        is_silent = source.idle_us is not None and self._silence_us(source.number) >= source.idle_us
        return not is_silent or self._marks[source.number].is_awake

    def _silence_us(self, number: int) -> int:
        return self.now_us - self._moved_us.setdefault(number, self.now_us)
