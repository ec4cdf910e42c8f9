"""The partitions of a stream: who reads each of them, how far it was read, and how far event time has come."""

from __future__ import annotations

import msgspec

from mrcore.storage.epochs.epoch_records import PartitionCut
from mrcore.streaming.epochs.events import Assign
from mrcore.streaming.epochs.pauses import Pauses
from mrcore.streaming.epochs.source_marks import SourceMarks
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
"""How many runs of future-dated rows are remembered. A file has one, until the wall clock reaches its rows."""


class Partitions:
    """All partitions that workers read, or have read since the last snapshot.

    Args:
        snapshot: where to begin.
        workers: how many there are.
        sources, exclude_idle_us: as of :class:`mrcore.streaming.epochs.options.Options`.
        now_us: the ledger's clock.

    Attributes:
        cuts: how far each was read at the last cut.
        next_number: of the next partition that is found.
        future: the future-dated rows up to the last cut, oldest first.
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
        self._marks = SourceMarks(sources) if sources else Watermarks(is_open=True)
        self.tick(now_us)
        self.cuts = dict[str, PartitionCut]()
        self._found = dict[str, None]()  # those that nobody reads yet
        self.future = list(snapshot.future)
        self._take(snapshot.partitions)
        self._marks.resume(snapshot.watermark)

    def tick(self, now_us: int) -> None:
        """Notes the time of what follows."""
        self._now_us = now_us
        if isinstance(self._marks, SourceMarks):
            self._marks.now_us = now_us

    def of_sources(self) -> list[SourceProgress]:
        """Returns how far each source is that has times, if the stream has several sources."""
        return self._marks.progress() if isinstance(self._marks, SourceMarks) else []

    @property
    def watermark(self) -> int:
        """The watermark of all, at the last cut."""
        return self._marks.combined

    def ahead(self, silence_us: int) -> int:
        """Returns what the watermark of all would be after a cut now."""
        return self.watermark if self._waits_for_idle else self._marks.ahead(silence_us)

    @property
    def _waits_for_idle(self) -> bool:
        """Whether a pause has just ended, and a partition or a source has not come back from it yet."""
        if self._pauses is None or not self._pauses.has_just_ended(self._now_us):
            return False
        has_idle_source = any(not source.is_holding for source in self.of_sources())
        return has_idle_source or any(self._marks.state(name) == "idle" for name in self.cuts)

    def _put(self, name: str, state: str, watermark: int, filtered: int) -> None:
        if self._pauses is not None and state != "idle":
            self._pauses.note_watermark(name, watermark, self._now_us)
        self._marks.put(name, state, watermark, filtered)

    def owner(self, cut: PartitionCut) -> int:
        """Returns the worker that reads a partition."""
        return cut.number % self._workers

    def assign_all(self) -> list[Assign]:
        """Returns who goes on with the partitions of the snapshot."""
        return [Assign(self.owner(cut), cut) for cut in self.cuts.values() if cut.state != "finished"]

    # ---- between two cuts ---------------------------------------------------------------------------

    def note(self, progress: Iterable[Progress]) -> None:
        """Takes note of how far workers have come since the last cut."""
        for one in progress:
            self._put(one.partition, one.state, one.watermark, one.filtered)

    def find(self, names: Iterable[str]) -> None:
        """Takes note of partitions that have something to read. Those that are being read need nobody else."""
        for name in names:
            if name not in self.cuts or self._marks.state(name) == "finished":
                self._found[name] = None

    @property
    def has_found(self) -> bool:
        """Whether there are partitions that nobody reads yet."""
        return bool(self._found)

    def assign_found(self) -> list[Assign]:
        """Returns who begins to read those that were found.

        One that has finished and is found again waits until an epoch has its end, where it cannot have two places.
        """
        if not self._found:
            return []
        ready = [name for name in self._found if name not in self.cuts or self.cuts[name].state == "finished"]
        for name in ready:
            del self._found[name]
        return [self._begin(name, self.next_number) for name in ready]

    def assign_again(self, record: Epoch) -> list[Assign]:
        """Returns who begins to read the partitions that were found before an epoch of the journal."""
        new = [cut for cut in record.partitions if cut.number >= self.next_number]
        new.sort(key=lambda cut: cut.number)
        return [self._begin(cut.name, cut.number)._replace(reached=cut.position) for cut in new]

    def _begin(self, name: str, number: int) -> Assign:
        self.next_number = number + 1
        watermark = self.watermark
        greatest = TIME_MIN
        ahead = TIME_MIN
        before = self.cuts.get(name)
        if before is not None and before.watermark > watermark:  # else it says nothing, and may be forgotten by now
            watermark = before.watermark
            (greatest, ahead, _) = before.times
        cut = PartitionCut(name, number, b"", (greatest, ahead, self.watermark), 0, "waiting", watermark)
        self._take([cut])
        return Assign(self.owner(cut), cut)

    # ---- at a cut -----------------------------------------------------------------------------------

    def advance(self, cuts: Sequence[PartitionCut], silence_us: int, *, holds_found: bool = False) -> None:
        """Takes how far workers have read, and moves the watermark of all on.

        Args:
            silence_us: for how long by the clock no row has come; time goes on with it if all partitions are idle.
            holds_found: partitions that were found again hold windows, although nobody reads them yet.
        """
        self._take(cuts)
        self._note_future(cuts)
        for name in self._found if holds_found else ():
            if name in self.cuts and self.cuts[name].watermark > self.watermark:  # else it might hold them for ever
                self._marks.put(name, "waiting", self.cuts[name].watermark)
        if not self._waits_for_idle:
            self._marks.combine(silence_us)

    def repeat(self, record: Epoch) -> None:
        """Takes how far workers have read an epoch of the journal again."""
        self._take(record.partitions)
        self._note_future(record.partitions)
        self._marks.resume(record.watermark)

    def _note_future(self, cuts: Iterable[PartitionCut]) -> None:
        """Adds future-dated rows to the last run of their file, if one horizon tells all of them from the others."""
        for new in [one for cut in cuts for one in cut.future]:
            at = next((at for at in reversed(range(len(self.future))) if self.future[at].file == new.file), None)
            if at is not None:
                last = self.future[at]
                least = min(last.least, new.least)
                horizon = max(last.horizon, new.horizon)
                if horizon < least:
                    del self.future[at]
                    new = msgspec.structs.replace(new, rows=last.rows + new.rows, least=least, horizon=horizon)
            self.future.append(new)
            del self.future[:-FUTURE_MAX]

    def close(self) -> None:
        """Moves the watermark of all to the end of time."""
        self._marks.resume(TIME_MAX)

    def idle(self, worker: int) -> tuple[str, ...]:
        """Returns the idle partitions of a worker."""
        return tuple([one.name for one in self.cuts.values() if one.state == "idle" and self.owner(one) == worker])

    def forget_finished(self) -> tuple[PartitionCut, ...]:
        """Forgets the partitions that have finished, and returns the others as a snapshot has them.

        One that is ahead of the others is kept, because it still says how far time goes when these have finished, too.
        """
        past = [cut.name for cut in self.cuts.values() if cut.state == "finished" and cut.watermark <= self.watermark]
        for name in past:
            del self.cuts[name]
            self._marks.forget(name)
            if self._pauses is not None:
                self._pauses.forget(name)
        return tuple([self._floored(cut) if cut.state == "idle" else cut for cut in self.cuts.values()])

    def _floored(self, cut: PartitionCut) -> PartitionCut:
        """Returns the cut of an idle partition with the floor that it has got since."""
        greatest, ahead, _ = cut.times
        watermark = max(cut.watermark, self.watermark)
        return msgspec.structs.replace(cut, times=(greatest, ahead, self.watermark), watermark=watermark)

    def _take(self, cuts: Iterable[PartitionCut]) -> None:
        for cut in cuts:
            self.cuts[cut.name] = cut
            self._put(cut.name, cut.state, cut.watermark, cut.filtered)
