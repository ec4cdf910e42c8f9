"""Tracks the partitions of a stream: the worker that reads each one, its offset, and its watermark."""

from __future__ import annotations

import msgspec

from mrcore.storage.epochs.epoch_records import PartitionCut
from mrcore.streaming.epochs.events import Assign
from mrcore.streaming.epochs.pauses import Pauses
from mrcore.streaming.epochs.source_marks import SourceWatermarks
from mrcore.windowing.times import TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import Watermarks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.storage.epochs.epoch_records import Epoch, Snapshot
    from mrcore.streaming.epochs.events import Progress
    from mrcore.streaming.epochs.options import TimedSource
    from mrcore.streaming.epochs.source_marks import SourceProgress

FUTURE_MAX = 1000
"""The maximum number of runs of future-dated rows to remember. A file has one run until the wall clock reaches it."""


class Partitions:
    """All partitions that workers are reading, or have read since the latest checkpoint.

    Args:
        snapshot: the checkpoint to start from.
        workers: the number of workers.
        sources, exclude_idle_us: as in :class:`mrcore.streaming.epochs.options.Options`.
        now_us: the ledger's clock.

    Attributes:
        cuts: each partition's offset at the end of the last epoch.
        next_number: the number for the next partition that is discovered.
        future: the future-dated rows up to the end of the last epoch, oldest first.
    """

    def __init__(
        self,
        snapshot: Snapshot,
        workers: int,
        sources: Sequence[TimedSource] = (),
        now_us: int = 0,
        exclude_idle_us: int | None = None,
    ) -> None:
        self._pauses = None if exclude_idle_us is None else Pauses(exclude_idle_us)
        self._workers = workers
        self.next_number = snapshot.next_number
        self._marks = SourceWatermarks(sources) if sources else Watermarks(is_open=True)
        self.tick(now_us)
        self.cuts = dict[str, PartitionCut]()
        self._unassigned = dict[str, None]()  # discovered, but not yet assigned to a worker
        self.future = list(snapshot.future)
        self._take(snapshot.partitions)
        self._marks.resume(snapshot.watermark)

    def tick(self, now_us: int) -> None:
        """Sets the current time for the calls that follow."""
        self._now_us = now_us
        if isinstance(self._marks, SourceWatermarks):
            self._marks.now_us = now_us

    def source_progress(self) -> list[SourceProgress]:
        """Returns the progress of each source that has event times; empty unless there are several sources."""
        return self._marks.progress() if isinstance(self._marks, SourceWatermarks) else []

    @property
    def watermark(self) -> int:
        """The combined watermark at the end of the last epoch."""
        return self._marks.combined

    def ahead(self, silence_us: int) -> int:
        """Returns the combined watermark that would result from ending the epoch now."""
        return self.watermark if self._waits_for_idle else self._marks.ahead(silence_us)

    @property
    def _waits_for_idle(self) -> bool:
        """Whether the whole input has just resumed after a pause, but some partition or source is still idle."""
        if self._pauses is None or not self._pauses.has_just_ended(self._now_us):
            return False
        has_idle_source = any(not source.is_holding for source in self.source_progress())
        return has_idle_source or any(self._marks.state(name) == "idle" for name in self.cuts)

    def _put(self, name: str, state: str, watermark: int, filtered: int) -> None:
        if self._pauses is not None and state != "idle":
            self._pauses.note_watermark(name, watermark, self._now_us)
        self._marks.put(name, state, watermark, filtered)

    def owner(self, cut: PartitionCut) -> int:
        """Returns the worker that reads a partition."""
        return cut.number % self._workers

    def assign_all(self) -> list[Assign]:
        """Returns the actions that assign the checkpoint's unfinished partitions to workers."""
        return [Assign(self.owner(cut), cut) for cut in self.cuts.values() if cut.state != "finished"]

    # ---- between two cuts ---------------------------------------------------------------------------

    def note(self, progress: Iterable[Progress]) -> None:
        """Records the partitions' progress during the current epoch."""
        for update in progress:
            self._put(update.partition, update.state, update.watermark, update.filtered)

    def find(self, names: Iterable[str]) -> None:
        """Queues discovered partitions for assignment, unless a worker is already reading them."""
        for name in names:
            if name not in self.cuts or self._marks.state(name) == "finished":
                self._unassigned[name] = None

    @property
    def has_unassigned(self) -> bool:
        """Whether any discovered partition has no worker yet."""
        return bool(self._unassigned)

    def assign_found(self) -> list[Assign]:
        """Returns the actions that assign newly discovered partitions to workers.

        A finished partition that is discovered again waits until an epoch has recorded its end, because an epoch can
        hold only one position per partition.
        """
        if not self._unassigned:
            return []
        ready = [name for name in self._unassigned if name not in self.cuts or self.cuts[name].state == "finished"]
        for name in ready:
            del self._unassigned[name]
        return [self._begin(name, self.next_number) for name in ready]

    def assign_again(self, record: Epoch) -> list[Assign]:
        """Returns the actions that assign the partitions which first appear in a replayed epoch."""
        new_cuts = [cut for cut in record.partitions if cut.number >= self.next_number]
        new_cuts.sort(key=lambda cut: cut.number)
        return [self._begin(cut.name, cut.number)._replace(reached=cut.position) for cut in new_cuts]

    def _begin(self, name: str, number: int) -> Assign:
        """Registers a new or rediscovered partition, and returns the action that assigns it."""
        self.next_number = number + 1
        watermark = self.watermark
        greatest = TIME_MIN
        ahead = TIME_MIN
        previous = self.cuts.get(name)
        # Keep a rediscovered partition's old watermark only if it is ahead of the stream's. A lower one adds no
        # information, and may already have been forgotten.
        if previous is not None and previous.watermark > watermark:
            watermark = previous.watermark
            (greatest, ahead, _) = previous.times
        cut = PartitionCut(name, number, b"", (greatest, ahead, self.watermark), 0, "waiting", watermark)
        self._take([cut])
        return Assign(self.owner(cut), cut)

    # ---- at a cut -----------------------------------------------------------------------------------

    def advance(self, cuts: Sequence[PartitionCut], silence_us: int, *, holds_found: bool = False) -> None:
        """Records the offsets at the end of an epoch, and advances the combined watermark.

        Args:
            silence_us: the wall-clock time without rows, by which event time advances if all partitions are idle.
            holds_found: rediscovered partitions hold back the watermark even before they are assigned.
        """
        self._take(cuts)
        self._note_future(cuts)
        for name in self._unassigned if holds_found else ():
            # A partition that is not ahead of the stream might block the watermark forever.
            if name in self.cuts and self.cuts[name].watermark > self.watermark:
                self._marks.put(name, "waiting", self.cuts[name].watermark)
        if not self._waits_for_idle:
            self._marks.combine(silence_us)

    def repeat(self, record: Epoch) -> None:
        """Applies the offsets and the watermark of a replayed epoch."""
        self._take(record.partitions)
        self._note_future(record.partitions)
        self._marks.resume(record.watermark)

    def _note_future(self, cuts: Iterable[PartitionCut]) -> None:
        """Records the runs of rows that were dated too far ahead of the wall clock to move the watermark.

        A run's ``horizon`` is a time that separates its rows from the normal rows read with them. A run is merged with
        its file's previous run if a single horizon works for both.
        """
        for run in [future_rows for cut in cuts for future_rows in cut.future]:
            index = next(
                (index for index in reversed(range(len(self.future))) if self.future[index].file == run.file), None
            )
            if index is not None:
                last = self.future[index]
                earliest = min(last.least, run.least)
                horizon = max(last.horizon, run.horizon)
                if horizon < earliest:
                    del self.future[index]
                    run = msgspec.structs.replace(run, rows=last.rows + run.rows, least=earliest, horizon=horizon)
            self.future.append(run)
            del self.future[:-FUTURE_MAX]

    def close(self) -> None:
        """Advances the combined watermark to ``TIME_MAX``, which closes all windows."""
        self._marks.resume(TIME_MAX)

    def idle(self, worker: int) -> tuple[str, ...]:
        """Returns the idle partitions of a worker."""
        return tuple([cut.name for cut in self.cuts.values() if cut.state == "idle" and self.owner(cut) == worker])

    def forget_finished(self) -> tuple[PartitionCut, ...]:
        """Drops finished partitions, and returns the remaining ones for a checkpoint.

        A finished partition whose watermark is ahead is kept, because it determines how far event time advances once
        the others have finished too.
        """
        past = [cut.name for cut in self.cuts.values() if cut.state == "finished" and cut.watermark <= self.watermark]
        for name in past:
            del self.cuts[name]
            self._marks.forget(name)
            if self._pauses is not None:
                self._pauses.forget(name)
        return tuple([self._floored(cut) if cut.state == "idle" else cut for cut in self.cuts.values()])

    def _floored(self, cut: PartitionCut) -> PartitionCut:
        """Returns an idle partition's record with its watermark raised to at least the stream's.

        The stream's watermark also becomes the lower bound (floor) of the partition's event-time clock.
        """
        greatest, ahead, _ = cut.times
        watermark = max(cut.watermark, self.watermark)
        return msgspec.structs.replace(cut, times=(greatest, ahead, self.watermark), watermark=watermark)

    def _take(self, cuts: Iterable[PartitionCut]) -> None:
        for cut in cuts:
            self.cuts[cut.name] = cut
            self._put(cut.name, cut.state, cut.watermark, cut.filtered)
