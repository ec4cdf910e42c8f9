"""Decides when an epoch of a stream is cut, and what happens to its rows.

The runtime tells the ledger what has happened, and does what the ledger answers, one action after the other. An epoch
goes this way::

    read ─▶ cut ─▶ close ─▶ stage ─▶ journal ─▶ publish ─▶ read ...
    every now and then behind an epoch: seal the state, while workers read on ─▶ begin the journal anew with it

1. Workers stop where they are and say how far they have read: that is the *cut*. Only then is it known which windows
   have ended, so the rows of an epoch are a function of its cut and of those before it.
2. Their rows are staged where nobody reads them, the journal gets the cut, and then readers see the rows. So whoever
   dies in between, the rows that were seen are made again from the journal, as the same bytes.
3. When a worker has died, or all have, new ones begin with the last snapshot and read again up to each cut of the
   journal. These epochs are published once more, because nobody knows whether readers have all of them: it must do no
   harm, even if their rows differ (:mod:`mrcore.streaming.runner.reconciler`).
4. A snapshot is written while workers read on (:mod:`mrcore.streaming.epochs.sealing`).
5. An epoch for a server is published in the background. While it is *in flight*, the next one is read, cut and staged,
   but not journaled, and its own snapshot does not count. An epoch that somebody waits for is never in flight: that of
   a cut, a stop, a drain or a replay.
"""

from __future__ import annotations

from collections import deque
from typing import Any

import msgspec

from mrcore.base.states import Machine
from mrcore.errors import CorruptionError, WorkerLostError
from mrcore.storage.epochs.epoch_records import Epoch, Layout, PartitionCut, Record, Snapshot
from mrcore.streaming.epochs.backlog import READ_US_MAX, Backlog
from mrcore.streaming.epochs.epoch import (
    BLOCKED,
    CUT,
    DUE,
    ENDED,
    HELD,
    LOST,
    PASSED,
    READING,
    SEALED,
    SEALING,
    STAGED,
    STOPPED,
    TABLE,
)
from mrcore.streaming.epochs.events import (
    Action,
    AwaitPublished,
    BeginPublish,
    Close,
    Compact,
    Compacted,
    Cut,
    CutDone,
    CutWanted,
    End,
    Event,
    Found,
    Keep,
    Lost,
    Mark,
    Publish,
    Published,
    Read,
    Refreshed,
    Reported,
    Restart,
    Restore,
    Retract,
    Seal,
    Sealed,
    Staged,
    StopWanted,
    TellCut,
    UseTables,
    WriteJournal,
)
from mrcore.streaming.epochs.partitions import Partitions
from mrcore.streaming.epochs.sealing import Sealing
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.storage.epochs.epoch_records import FutureRows, Output
    from mrcore.streaming.epochs.options import Options
    from mrcore.streaming.epochs.source_marks import SourceProgress

HASTE_US = 100_000
"""Of :meth:`Ledger.hasten_snapshot`. Logs that are rotated together share one snapshot."""
LOSSES_MAX = 5
LOSSES_US = 600_000_000
"""If so many workers die within ten minutes, and no new epoch lies in between, it is no accident: most likely they die
of the same row."""


class _InFlight(msgspec.Struct):
    """What waits for the epoch that is being published.

    Attributes:
        has_snapshot: whether workers write the state behind it.
        sealed: their answers to that.
        staged: their answers for the next epoch.
        has_caught_up: whether they have reached the end of the input since it began.
    """

    epoch: int
    has_snapshot: bool = False
    sealed: list[Sealed] = []
    staged: list[Staged] = []
    has_caught_up: bool = False


def _outputs_of(answers: Iterable[Staged]) -> tuple[Output, ...]:
    outputs = [output for answer in answers for output in answer.outputs]
    return tuple(sorted(outputs, key=lambda one: (one.end, one.name)))


class Ledger:
    """The state of a stream's coordinator.

    Args:
        records: what the journal has, oldest first: a snapshot and the epochs behind it, or only epochs.
        workers: how many there are. An earlier run may have had more or fewer.
        tables: the versions of the tables of joins for new epochs.
        overlaps: whether epochs may be published in the background.

    Attributes:
        epoch: number of the epoch at work, from 1 on.
        counters: totals up to the last cut.
        machine: counts the transitions of epochs.

    Raises:
        CorruptionError: the records do not follow each other.
        WorkerLostError: workers die again and again.
    """

    def __init__(
        self,
        options: Options,
        records: Sequence[Record] = (),
        workers: int = 1,
        tables: tuple[int, ...] = (),
        *,
        overlaps: bool = False,
    ) -> None:
        self._overlaps = overlaps
        self._newest_tables = tables
        self._options = options
        self._workers = workers
        self.machine = Machine(TABLE)
        self._state = READING
        first = records[0] if records else None
        self._snapshot = first if isinstance(first, Snapshot) else Snapshot(0, (), 0, TIME_MIN, ())
        self._journal = [record for record in records if isinstance(record, Epoch)]  # behind the snapshot
        self._stop: StopWanted | None = None
        self._stop_epoch = 0  # in which that was said
        self._wants_cut = False
        self._losses = deque[int](maxlen=LOSSES_MAX)  # when workers were lost since the last new epoch
        # when these happened last
        self._cut_us = 0
        self._early_us = 0
        self._snapshot_us = 0
        self._due_us = 0
        # how long these took last
        self._staging_us = 0
        self._flight_us = 0
        self._backlog = Backlog(options.epoch_us, may_grow=not options.is_paced)
        self._go_back(0)

    def _go_back(self, now_us: int) -> None:
        """Forgets all that came after the last snapshot."""
        self.epoch = 1 + self._snapshot.epoch
        self.counters = dict(self._snapshot.counters)
        self._partitions = Partitions(
            self._snapshot, self._workers, self._options.sources, now_us, self._options.exclude_idle_us
        )
        self._latest = dict(self._snapshot.latest)
        self._tables: tuple[int, ...] = ()  # that the workers use
        self._replayed = deque(self._journal)  # epochs that are read again
        self._layout = Layout(self._journal[0].parts if self._journal else self._workers, self._workers)
        self._reports = dict[int, Reported]()  # the last one of each worker since the last cut
        self._answers = dict[int, CutDone | Staged]()
        self._sealing = Sealing(self._workers)
        self._in_flight: _InFlight | None = None
        self._record: Epoch  # of the epoch at work, when it was cut
        # what is special about the cut that is under way
        self._is_early = False
        self._is_last = False
        self._is_wanted = False
        self._had_backlog = False  # whether input was waiting at that cut
        self._owes_early = True  # whether windows have changed since their last early rows
        self._has_looked = False  # whether the sources have said what there is, since a partition has finished

    @property
    def cuts(self) -> dict[str, PartitionCut]:
        """How far each partition had been read at the last cut; those that have finished may be missing."""
        return self._partitions.cuts

    @property
    def totals(self) -> dict[str, int]:
        """The counters of the last epoch in the journal. Unlike ``counters``, they do not go back for a replay."""
        journal = self._journal
        return dict((journal[-1] if journal else self._snapshot).counters)

    @property
    def future(self) -> tuple[FutureRows, ...]:
        """The future-dated rows up to the last cut."""
        return tuple(self._partitions.future)

    @property
    def watermark(self) -> int:
        """The watermark of all partitions, at the last cut."""
        return self._partitions.watermark

    @property
    def sources(self) -> list[SourceProgress]:
        """How far each source is that has times, if the stream has several sources."""
        return self._partitions.of_sources()

    @property
    def is_replaying(self) -> bool:
        """Whether input is read again that was read before."""
        return bool(self._replayed)

    @property
    def is_queued(self) -> bool:
        """Whether an epoch is staged, and waits for the one in flight."""
        return self._in_flight is not None and bool(self._in_flight.staged)

    @property
    def has_ended(self) -> bool:
        """Whether nothing will follow."""
        return self._state == ENDED

    def begin(self, now_us: int) -> list[Action]:
        """Returns what to do first: restore the state, and read again what was read since then."""
        self._go_back(now_us)
        self._cut_us = now_us
        self._early_us = now_us
        self._snapshot_us = now_us
        if self._options.is_paced:  # the time lies between epochs, so the first one need not wait
            self._cut_us -= self._options.epoch_us
        last = self._journal[-1] if self._journal else self._snapshot
        return [Retract(last.epoch), *self._restore(now_us)]

    def handle(self, event: Event, now_us: int) -> list[Action]:
        """Returns what to do about an event."""
        self._partitions.tick(now_us)
        if isinstance(event, CutDone | Staged):
            return self._collect(event, now_us)
        if isinstance(event, Sealed):
            return self._take_sealed(event, now_us)
        if isinstance(event, Published):
            return self._take_published(now_us)
        if isinstance(event, Lost):
            return self._lose(event, now_us)
        if self._state == READING:
            self._backlog.note_reading(now_us)
        if isinstance(event, StopWanted):
            self._stop = event
            self._stop_epoch = self.epoch
        elif isinstance(event, CutWanted):
            self._wants_cut = True
        elif isinstance(event, Refreshed):
            self._newest_tables = event.tables
        elif isinstance(event, Compacted):
            self._sealing.is_compacting = False
        elif isinstance(event, Found):
            assert not self.is_replaying, "a partition may have finished in an epoch that was not read again yet"
            self._partitions.find(event.partitions)
            self._has_looked = True
        elif isinstance(event, Reported):
            self._partitions.note(event.progress)
            self._reports[event.worker] = event
            self._owes_early |= event.has_rows
            self._has_looked &= all(one.state != "finished" for one in event.progress)  # it may have grown again
            if self._in_flight is not None and self._silence_us:
                self._in_flight.has_caught_up = True
        return self._look(now_us)

    def hasten_snapshot(self, now_us: int) -> None:
        """Makes the next snapshot due within a moment, because the input of the journal's epochs may be gone."""
        self._snapshot_us = min(self._snapshot_us, now_us - self._options.snapshot_us + HASTE_US)

    def wait_us(self, now_us: int) -> int | None:
        """Returns after how many microseconds an event :class:`Ticked` may change something; None: never."""
        if self._state == READING and (rest_us := self._rest_us(now_us)):
            return rest_us
        until = []
        if self._has_news and not self._sealing.is_busy:
            until.append(self._snapshot_us + self._options.snapshot_us)
        if self._options.early_us is not None and self._owes_early:
            until.append(self._early_us + self._options.early_us)
        return max(0, min(until) - now_us) if until and self._state == READING else None

    # ---- beginning ----------------------------------------------------------------------------------

    def _restore(self, now_us: int) -> list[Action]:
        """Gives the last snapshot to new workers."""
        runs = self._snapshot.runs
        before = self._snapshot.layout
        restored = [Restore(one, runs, self.watermark, before, self._layout) for one in range(self._workers)]
        return [*restored, *self._partitions.assign_all(), *self._begin_epoch(now_us)]

    def _lose(self, event: Lost, now_us: int) -> list[Action]:
        """Begins anew with other workers: the state of one is gone, and the others are ahead of the snapshot."""
        self._losses.append(now_us)
        if len(self._losses) == LOSSES_MAX and now_us - self._losses[0] < LOSSES_US:
            raise WorkerLostError(
                f"{LOSSES_MAX} workers died in a row, all in epoch {self.epoch}: check their output, and whether the "
                "machine has enough memory"
            )
        awaited = [] if self._in_flight is None else [AwaitPublished()]  # a restart removes its files
        self._step(LOST)
        self._go_back(now_us)
        return [*awaited, Restart(), *self._restore(now_us)]

    def _begin_epoch(self, now_us: int) -> list[Action]:
        """Has workers read: an epoch of the journal once more, or what there is."""
        if not self.is_replaying:
            reads = [Read(one) for one in range(self._workers)]
            # The last epoch's rows wait for these actions. What depends on time can wait for the first report.
            is_urgent = self._stop is not None or self._wants_cut or self._moves_keys or self._partitions.has_found
            return [*self._use_tables(self._newest_tables), *reads, *(self._look(now_us) if is_urgent else ())]
        record = self._replayed[0]
        if record.epoch != self.epoch:
            raise CorruptionError(f"the journal has epoch {record.epoch}, expected {self.epoch}")
        return [*self._use_tables(record.tables), *self._partitions.assign_again(record), *self._cut(record.partitions)]

    def _use_tables(self, tables: tuple[int, ...]) -> list[Action]:
        if tables == self._tables:
            return []
        self._tables = tables
        return [UseTables(one, tables) for one in range(self._workers)]

    # ---- reading ------------------------------------------------------------------------------------

    def _look(self, now_us: int) -> list[Action]:
        """Has somebody read what was found, and cuts the epoch if something is due."""
        if self._state != READING or self.is_replaying:
            return []
        options = self._options
        assigned = self._partitions.assign_found()
        since_us = None if options.early_us is None or not self._owes_early else now_us - self._early_us
        is_early = since_us is not None and (self._wants_cut or since_us >= (options.early_us or 0))
        # What a worker has said before it could know of the wish may be out of date. So an epoch has to lie in between.
        is_last = self._drains and self.epoch > self._stop_epoch and self._silence_us > 0
        ends = is_last or self._pauses or self._wants_cut or (self._drains and self.epoch == self._stop_epoch)
        is_forced = ends or self._moves_keys or (self._stop is not None and self._partitions.has_found)
        is_forced |= options.cuts_when_full and self._is_full
        is_forced |= any(one.needs_cut for one in self._reports.values())
        is_due = is_early or self._partitions.has_found or self._is_snapshot_due(now_us) or self._can_close(now_us)
        is_due |= self._tables != self._newest_tables
        if not is_forced and (not is_due or self._rest_us(now_us)):
            return [*assigned]
        self._is_early = is_early
        self._is_last = is_last
        self._is_wanted = self._wants_cut
        self._had_backlog = self._input_waits
        self._due_us = now_us
        return [*assigned, *self._cut(None)]

    def _rest_us(self, now_us: int) -> int:
        """Returns for how long the epoch must still go on.

        Rows that are due without a later watermark, such as single rows and corrections, would else make one each.
        """
        rest_us = self._cut_us + self._options.epoch_us - now_us
        if rest_us > 0 and (self._options.is_paced or self._options.rests or self._due <= self.watermark):
            return rest_us
        if self._in_flight is not None and self._in_flight.has_caught_up:
            # Rows that arrive after the cut wait for one more commit. So staging should end only when this one does.
            return max(0, self._cut_us + min(self._flight_us, READ_US_MAX) - self._staging_us - now_us)
        rest_us = self._backlog.rest_us(now_us)
        return rest_us if rest_us and self._input_waits else 0

    @property
    def _due(self) -> int:
        """The least watermark at which rows come out."""
        return min([one.due for one in self._reports.values()], default=TIME_MAX)

    @property
    def _silence_us(self) -> int:
        """For how long no worker has found anything to read."""
        reports = self._reports.values()
        return min([one.silence_us for one in reports]) if len(reports) == self._workers else 0

    @property
    def _input_waits(self) -> bool:
        """Whether a worker may have more to read at once."""
        reports = self._reports.values()
        for report in reports:
            if not report.silence_us and not report.is_at_end:
                return True
        return len(reports) < self._workers

    @property
    def _is_full(self) -> bool:
        """Whether a worker is about to spill rows that a cut would release."""
        return any(one.is_full for one in self._reports.values()) and self._partitions.ahead(0) >= self._due

    @property
    def _has_news(self) -> bool:
        """Whether something has happened since the last snapshot."""
        return bool(self._journal) or any(one.has_rows for one in self._reports.values())

    def _is_snapshot_due(self, now_us: int) -> bool:
        is_old = self._has_news and now_us - self._snapshot_us >= self._options.snapshot_us
        return self._moves_keys or (is_old and not self._sealing.is_busy)

    def _can_close(self, now_us: int) -> bool:
        """Whether windows would close if the epoch were cut now."""
        due = self._due
        reports = self._reports.values()
        if due == TIME_MAX or (self._input_waits and now_us - self._cut_us < self._options.epoch_us):
            return False
        return self._partitions.ahead(self._clock_us(reports) if len(reports) == self._workers else 0) >= due

    def _clock_us(self, answers: Iterable[Reported | CutDone]) -> int:
        """Returns by how much time goes on without rows, if all partitions are idle or have finished."""
        if (idle_us := self._options.idle_us) is None:
            return 0
        silence_us = min([max(one.silence_us, one.filtered_us) for one in answers])
        return silence_us if silence_us >= idle_us else 0

    # ---- the end of an epoch ------------------------------------------------------------------------

    def _cut(self, until: tuple[PartitionCut, ...] | None) -> list[Action]:
        self._step(DUE)
        owner = self._partitions.owner
        return [
            Cut(one, self.epoch, until and tuple([cut for cut in until if owner(cut) == one]))
            for one in range(self._workers)
        ]

    def _collect(self, event: CutDone | Staged, now_us: int) -> list[Action]:
        """Goes on when all workers have answered."""
        assert event.epoch == self.epoch, f"worker {event.worker} answered for epoch {event.epoch}, not {self.epoch}"
        self._answers[event.worker] = event
        if len(self._answers) < self._workers:
            return []
        answers: list[Any] = [self._answers[one] for one in range(self._workers)]
        self._answers = {}
        if isinstance(event, CutDone):
            return self._close(answers)
        self._staging_us = now_us - self._due_us
        if self._in_flight is None:
            return self._publish(answers, now_us)
        self._step(BLOCKED)
        self._in_flight.staged = answers
        return [AwaitPublished(_outputs_of(answers))]

    def _take_published(self, now_us: int) -> list[Action]:
        """Goes on with what has waited for the epoch in flight."""
        flight = self._in_flight
        if flight is None:  # a worker was lost, so the epoch is replayed
            return []
        self._in_flight = None
        self._flight_us = now_us - self._cut_us
        actions: list[Action] = [Keep(flight.epoch)] if flight.has_snapshot else []
        for sealed in flight.sealed:
            actions += self._take_sealed(sealed, now_us)
        return actions + (self._publish(flight.staged, now_us) if flight.staged else self._look(now_us))

    def _close(self, answers: list[CutDone]) -> list[Action]:
        """Has workers close the windows that have ended."""
        self._step(CUT)
        self._reports = {}
        if self.is_replaying:
            self._record = self._replayed[0]
            self._partitions.repeat(self._record)
            self.counters = dict(self._record.counters)
            self._latest = dict(self._record.latest)
        else:
            self._record = self._make_record(answers)
        record = self._record
        idle = self._partitions.idle
        return [
            Close(
                one,
                self.epoch,
                record.watermark,
                idle(one),
                record.is_early,
                record.parts,
                record.latest,
                record.is_ordered,
            )
            for one in range(self._workers)
        ]

    def _make_record(self, answers: list[CutDone]) -> Epoch:
        """Returns what the journal gets of a new epoch, but for its rows."""
        cuts = tuple([cut for answer in answers for cut in answer.cuts])
        silence_us = min([answer.silence_us for answer in answers])
        self._partitions.advance(cuts, self._clock_us(answers), holds_found=self._options.is_paced)
        is_last = self._is_last and self._drains and silence_us > 0
        if is_last:
            self._partitions.close()
        counters = self._count(answers)
        for source, time in [pair for answer in answers for pair in answer.latest]:
            self._latest[source] = max(time, self._latest.get(source, TIME_MIN))
        return Epoch(
            self.epoch,
            cuts,
            self.watermark,
            (),
            self._is_early,
            is_last,
            counters,
            self._workers,
            self._tables,
            tuple(sorted(self._latest.items())),
            is_ordered=True,
        )

    def _count(self, answers: Sequence[CutDone | Staged]) -> tuple[tuple[str, int], ...]:
        """Adds what workers have counted to the totals, and returns these."""
        for name, count in [one for answer in answers for one in answer.counters]:
            self.counters[name] = self.counters.get(name, 0) + count
        return tuple(sorted(self.counters.items()))

    def _publish(self, answers: list[Staged], now_us: int) -> list[Action]:
        """Journals an epoch whose rows are staged, and shows them."""
        self._step(STAGED)
        outputs = _outputs_of(answers)
        record = msgspec.structs.replace(self._record, outputs=outputs)
        made = list[Action]()
        is_awaited = self.is_replaying or record.is_last or self._is_wanted or self._pauses or self._moves_keys
        journalled = self._replayed.popleft().outputs if self.is_replaying else None
        if journalled is None:
            record = msgspec.structs.replace(record, counters=self._count(answers))
            self._journal.append(record)
            self._losses.clear()
            made.append(WriteJournal(record))
            if record.is_early:
                self._early_us = now_us
                self._owes_early = False
        if outputs and self._overlaps and not is_awaited:
            self._in_flight = _InFlight(self.epoch)
            made.append(BeginPublish(self.epoch, record.outputs))
        elif outputs or journalled:
            made.append(Publish(self.epoch, record.outputs, journalled))
        self._cut_us = now_us
        self._backlog.note_cut(now_us, input_waits=self._had_backlog)  # the time of operators grows with their rows
        if record.is_last:
            self._step(STOPPED)
            return [*made, End(is_drained=True)]
        if self._is_wanted:
            self._is_wanted = False
            self._wants_cut = False
            made.append(TellCut(self.epoch, tuple(self.cuts.values())))
        if not self.is_replaying and (self._pauses or self._is_snapshot_due(now_us)):
            made += self._seal()
        return made if self._state == SEALING else made + self._pass(PASSED, now_us)

    @property
    def _moves_keys(self) -> bool:
        """Whether keys will belong to other workers, because there were more or fewer when the journal was written."""
        return self._layout.parts != self._workers

    @property
    def _pauses(self) -> bool:
        """Whether the stream is to end so that it can go on later."""
        return self._stop is not None and not self._stop.drains

    @property
    def _drains(self) -> bool:
        """Whether the stream is to end when all was read, as far as the sources have said what there is."""
        return self._stop is not None and self._stop.drains and self._has_looked

    def _seal(self) -> list[Action]:
        """Has workers write down the state of this moment."""
        self._sealing.begin(
            Snapshot(
                self.epoch,
                self._partitions.forget_finished(),
                self._partitions.next_number,
                self.watermark,
                (),
                tuple(sorted(self.counters.items())),
                layout=self._layout,
                future=self.future,
                tables=self._tables,
                latest=self._record.latest,
            )
        )
        is_urgent = self._pauses or self._moves_keys
        if is_urgent:
            self._step(HELD)
        seals = [Seal(one, self.epoch, is_urgent) for one in range(self._workers)]
        if self._in_flight is None:
            return [Mark(self.epoch), Keep(self.epoch), *seals]
        self._in_flight.has_snapshot = True
        return [Mark(self.epoch), *seals]

    def _take_sealed(self, event: Sealed, now_us: int) -> list[Action]:
        """Begins the journal anew when all workers have written their state."""
        if self._in_flight is not None and self._in_flight.has_snapshot:
            self._in_flight.sealed.append(event)
            return []
        if (snapshot := self._sealing.take(event)) is None:
            return []
        self._snapshot = snapshot
        self._snapshot_us = now_us
        self._journal = [record for record in self._journal if record.epoch > snapshot.epoch]
        compact = Compact(snapshot)
        if self._state != SEALING:
            return [compact]
        if self._pauses:
            self._step(STOPPED)
            return [compact, End(is_drained=False)]
        self._step(SEALED)
        self._go_back(now_us)  # because keys move
        return [compact, Restart(), *self._restore(now_us)]

    def _pass(self, event: int, now_us: int) -> list[Action]:
        self._step(event)
        self.epoch += 1
        return self._begin_epoch(now_us)

    def _step(self, event: int) -> None:
        self._state = self.machine.step(self._state, event)
