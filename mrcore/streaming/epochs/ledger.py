"""The coordinator's state machine: decides when an epoch ends, and orders the steps of its commit.

The runtime passes each event to the ledger and executes the returned actions in order. An epoch takes these steps::

    read ─▶ cut ─▶ close ─▶ stage ─▶ journal ─▶ publish ─▶ read ...
    periodically, after an epoch: checkpoint (seal) the state while workers keep reading ─▶ compact the journal

1. Workers pause and report their source offsets: the *cut*. Only then is it decided which windows have ended, so an
   epoch's output is a function of its cut and the earlier cuts.
2. The output is staged out of readers' sight, the cut is journaled, and only then is the output published. Whichever
   process dies in between, any published rows can be recomputed from the journal, byte for byte.
3. After one or all workers die, new workers restore the latest checkpoint and replay the input up to each journaled
   cut. These epochs are published again, because they may have been published only in part. That must be harmless even
   if their rows differ (:mod:`mrcore.streaming.runner.reconciler`).
4. A checkpoint is written while workers keep reading (:mod:`mrcore.streaming.epochs.sealing`).
5. If a sink is a server, epochs are published in the background. While one is *in flight*, its checkpoint cannot
   complete, and the next epoch is read, cut and staged, but not journaled. An epoch that serves a request for offsets,
   a stop, a drain or a replay is always published synchronously.

A stream that keeps up with its input holds the next epoch open until the current commit is expected to finish. Rows
that arrive during the commit can then go out with the very next commit. If the epoch closed earlier, they would have to
wait for the one after that.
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
from mrcore.streaming.epochs.sealing import PendingCheckpoint
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.storage.epochs.epoch_records import FutureRows, Output
    from mrcore.streaming.epochs.options import Options
    from mrcore.streaming.epochs.source_marks import SourceProgress

HASTE_US = 100_000
"""The delay of :meth:`Ledger.hasten_snapshot`, which lets logs that are rotated together share one checkpoint."""
LOSSES_MAX = 5
LOSSES_US = 600_000_000
"""The stream fails if ``LOSSES_MAX`` workers die within this time without a new epoch in between.

The same row is then most likely killing all of them.
"""


class _InFlight(msgspec.Struct):
    """An epoch that is being published in the background, and the events deferred until it is published.

    Attributes:
        has_snapshot: whether workers are checkpointing the state after this epoch.
        sealed: the workers' reports for that checkpoint.
        staged: the workers' staged output of the next epoch.
        has_caught_up: whether the workers have reached the end of the input since publishing began.
    """

    epoch: int
    has_snapshot: bool = False
    sealed: list[Sealed] = []
    staged: list[Staged] = []
    has_caught_up: bool = False


def _outputs_of(answers: Iterable[Staged]) -> tuple[Output, ...]:
    """Returns the staged files of all workers, sorted by destination and name."""
    outputs = [output for answer in answers for output in answer.outputs]
    return tuple(sorted(outputs, key=lambda output: (output.end, output.name)))


class Ledger:
    """The state machine of a stream's coordinator. It takes events and returns actions.

    Args:
        records: the journal's records, oldest first: an optional checkpoint, followed by epochs.
        workers: the number of workers, which may differ from that of an earlier run.
        tables: the versions of the join tables for new epochs.
        overlaps: whether epochs may be published in the background.

    Attributes:
        epoch: the number of the current epoch, starting at 1.
        counters: the totals up to the last cut.
        machine: counts the state transitions of epochs.

    Raises:
        CorruptionError: the journal's epochs are not consecutive.
        WorkerLostError: workers die repeatedly.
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
        self._journal = [record for record in records if isinstance(record, Epoch)]  # the epochs after the checkpoint
        self._stop: StopWanted | None = None
        self._stop_epoch = 0  # the epoch in which the stop was requested
        self._wants_cut = False
        self._losses = deque[int](maxlen=LOSSES_MAX)  # when workers were lost since the last new epoch
        # When the last commit, early firing and checkpoint happened, and when the last epoch became due.
        self._cut_us = 0
        self._early_us = 0
        self._snapshot_us = 0
        self._due_us = 0
        # How long the last staging and the last background publication took.
        self._staging_us = 0
        self._flight_us = 0
        self._backlog = Backlog(options.epoch_us, may_grow=not options.is_paced)
        self._reset_to_checkpoint(0)

    def _reset_to_checkpoint(self, now_us: int) -> None:
        """Resets the ledger to the latest checkpoint, and queues the journal's epochs for replay."""
        self.epoch = 1 + self._snapshot.epoch
        self.counters = dict(self._snapshot.counters)
        self._partitions = Partitions(
            self._snapshot, self._workers, self._options.sources, now_us, self._options.exclude_idle_us
        )
        self._latest = dict(self._snapshot.latest)
        self._tables: tuple[int, ...] = ()  # the versions that the workers are using
        self._replayed = deque(self._journal)  # the epochs left to replay
        self._layout = Layout(self._journal[0].parts if self._journal else self._workers, self._workers)
        self._reports = dict[int, Reported]()  # each worker's latest report in this epoch
        self._answers = dict[int, CutDone | Staged]()
        self._sealing = PendingCheckpoint(self._workers)
        self._in_flight: _InFlight | None = None
        self._record: Epoch  # the current epoch's record, set at its cut
        # Properties of the cut in progress: early firing, end of a drain, offsets requested.
        self._is_early = False
        self._is_last = False
        self._is_wanted = False
        self._had_backlog = False  # whether input was waiting at that cut
        self._has_unfired_changes = True  # whether windows have changed since the last early firing
        self._has_polled_sources = False  # whether the sources have been polled since a partition last finished

    @property
    def cuts(self) -> dict[str, PartitionCut]:
        """How far each partition had been read at the end of the last epoch. Finished ones may be missing."""
        return self._partitions.cuts

    @property
    def totals(self) -> dict[str, int]:
        """The counters of the last journaled epoch. Unlike ``counters``, they are not rewound during a replay."""
        journal = self._journal
        return dict((journal[-1] if journal else self._snapshot).counters)

    @property
    def future(self) -> tuple[FutureRows, ...]:
        """The rows dated too far ahead of the wall clock to move the watermark, as of the last epoch's end."""
        return tuple(self._partitions.future)

    @property
    def watermark(self) -> int:
        """The combined watermark of all partitions at the end of the last epoch."""
        return self._partitions.watermark

    @property
    def sources(self) -> list[SourceProgress]:
        """The progress of each source that has event times; empty unless the stream has several sources."""
        return self._partitions.source_progress()

    @property
    def is_replaying(self) -> bool:
        """Whether journaled epochs are being replayed."""
        return bool(self._replayed)

    @property
    def is_queued(self) -> bool:
        """Whether an epoch's output is staged, and waits for the previous epoch to be published."""
        return self._in_flight is not None and bool(self._in_flight.staged)

    @property
    def has_ended(self) -> bool:
        """Whether the stream has stopped or been drained."""
        return self._state == ENDED

    def begin(self, now_us: int) -> list[Action]:
        """Returns the initial actions, which restore the latest checkpoint and start the replay."""
        self._reset_to_checkpoint(now_us)
        self._cut_us = now_us
        self._early_us = now_us
        self._snapshot_us = now_us
        if self._options.is_paced:  # the interval applies between epochs, so the first one need not wait
            self._cut_us -= self._options.epoch_us
        last = self._journal[-1] if self._journal else self._snapshot
        return [Retract(last.epoch), *self._restore(now_us)]

    def handle(self, event: Event, now_us: int) -> list[Action]:
        """Applies an event and returns the actions to execute, in order."""
        self._partitions.tick(now_us)
        if isinstance(event, CutDone | Staged):
            return self._collect(event, now_us)
        if isinstance(event, Sealed):
            return self._take_sealed(event, now_us)
        if isinstance(event, Published):
            return self._take_published(now_us)
        if isinstance(event, Lost):
            return self._handle_worker_loss(event, now_us)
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
            self._has_polled_sources = True
        elif isinstance(event, Reported):
            self._partitions.note(event.progress)
            self._reports[event.worker] = event
            self._has_unfired_changes |= event.has_rows
            # A finished partition may have grown again.
            self._has_polled_sources &= all(progress.state != "finished" for progress in event.progress)
            if self._in_flight is not None and self._silence_us:
                self._in_flight.has_caught_up = True
        return self._assign_and_cut_if_due(now_us)

    def hasten_snapshot(self, now_us: int) -> None:
        """Makes the next checkpoint due almost at once, because the input needed for a replay may be gone."""
        self._snapshot_us = min(self._snapshot_us, now_us - self._options.snapshot_us + HASTE_US)

    def wait_us(self, now_us: int) -> int | None:
        """Returns the microseconds until a :class:`Ticked` event can have an effect, or None if it never can."""
        if self._state == READING and (remaining_us := self._remaining_epoch_us(now_us)):
            return remaining_us
        deadlines = []
        if self._has_changed_since_checkpoint and not self._sealing.is_busy:
            deadlines.append(self._snapshot_us + self._options.snapshot_us)
        if self._options.early_us is not None and self._has_unfired_changes:
            deadlines.append(self._early_us + self._options.early_us)
        return max(0, min(deadlines) - now_us) if deadlines and self._state == READING else None

    # ---- beginning ----------------------------------------------------------------------------------

    def _restore(self, now_us: int) -> list[Action]:
        """Returns the actions that load the latest checkpoint into new workers and start the next epoch."""
        runs = self._snapshot.runs
        old_layout = self._snapshot.layout
        restores = [Restore(worker, runs, self.watermark, old_layout, self._layout) for worker in range(self._workers)]
        return [*restores, *self._partitions.assign_all(), *self._begin_epoch(now_us)]

    def _handle_worker_loss(self, event: Lost, now_us: int) -> list[Action]:
        """Restarts all workers from the checkpoint: the lost worker's state is gone, and the others are ahead."""
        self._losses.append(now_us)
        if len(self._losses) == LOSSES_MAX and now_us - self._losses[0] < LOSSES_US:
            raise WorkerLostError(
                f"{LOSSES_MAX} workers died in a row, all in epoch {self.epoch}: check their output, and whether the "
                "machine has enough memory"
            )
        awaited = [] if self._in_flight is None else [AwaitPublished()]  # a restart removes the staged files
        self._step(LOST)
        self._reset_to_checkpoint(now_us)
        return [*awaited, Restart(), *self._restore(now_us)]

    def _begin_epoch(self, now_us: int) -> list[Action]:
        """Returns the actions that start an epoch: a replay of the next journaled epoch, or reading new input."""
        if not self.is_replaying:
            reads = [Read(worker) for worker in range(self._workers)]
            # These actions delay the previous epoch's output, so leave time-based checks to the first report.
            is_urgent = (
                self._stop is not None or self._wants_cut or self._needs_rebalance or self._partitions.has_unassigned
            )
            return [
                *self._use_tables(self._newest_tables),
                *reads,
                *(self._assign_and_cut_if_due(now_us) if is_urgent else ()),
            ]
        record = self._replayed[0]
        if record.epoch != self.epoch:
            raise CorruptionError(f"the journal has epoch {record.epoch}, expected {self.epoch}")
        return [*self._use_tables(record.tables), *self._partitions.assign_again(record), *self._cut(record.partitions)]

    def _use_tables(self, tables: tuple[int, ...]) -> list[Action]:
        if tables == self._tables:
            return []
        self._tables = tables
        return [UseTables(worker, tables) for worker in range(self._workers)]

    # ---- reading ------------------------------------------------------------------------------------

    def _assign_and_cut_if_due(self, now_us: int) -> list[Action]:
        """Assigns newly discovered partitions, and ends the epoch if that is forced or output is due."""
        if self._state != READING or self.is_replaying:
            return []
        options = self._options
        assignments = self._partitions.assign_found()
        since_early_us = None if options.early_us is None or not self._has_unfired_changes else now_us - self._early_us
        is_early = since_early_us is not None and (self._wants_cut or since_early_us >= (options.early_us or 0))
        # A worker's report from before the drain request may be stale, so the drain ends one epoch later at the
        # earliest.
        is_last = self._drains and self.epoch > self._stop_epoch and self._silence_us > 0
        is_requested = (
            is_last or self._is_stopping or self._wants_cut or (self._drains and self.epoch == self._stop_epoch)
        )
        is_forced = (
            is_requested or self._needs_rebalance or (self._stop is not None and self._partitions.has_unassigned)
        )
        is_forced |= options.cuts_when_full and self._is_full
        is_forced |= any(report.needs_cut for report in self._reports.values())
        is_due = is_early or self._partitions.has_unassigned or self._is_snapshot_due(now_us) or self._can_close(now_us)
        is_due |= self._tables != self._newest_tables
        if not is_forced and (not is_due or self._remaining_epoch_us(now_us)):
            return [*assignments]
        self._is_early = is_early
        self._is_last = is_last
        self._is_wanted = self._wants_cut
        self._had_backlog = self._input_waits
        self._due_us = now_us
        return [*assignments, *self._cut(None)]

    def _remaining_epoch_us(self, now_us: int) -> int:
        """Returns the microseconds that must pass before the current epoch may end.

        Without a minimum length, each row that is due at once, such as an unaggregated row or a correction, would get
        its own epoch.
        """
        remaining_us = self._cut_us + self._options.epoch_us - now_us
        if remaining_us > 0 and (self._options.is_paced or self._options.rests or self._due <= self.watermark):
            return remaining_us
        if self._in_flight is not None and self._in_flight.has_caught_up:
            # Rows that arrive after the cut wait for another commit, so aim to finish staging just as this commit ends.
            return max(0, self._cut_us + min(self._flight_us, READ_US_MAX) - self._staging_us - now_us)
        remaining_us = self._backlog.remaining_us(now_us)
        return remaining_us if remaining_us and self._input_waits else 0

    @property
    def _due(self) -> int:
        """The lowest watermark at which any worker emits rows."""
        return min([report.due for report in self._reports.values()], default=TIME_MAX)

    @property
    def _silence_us(self) -> int:
        """How long all workers have found nothing to read."""
        reports = self._reports.values()
        return min([report.silence_us for report in reports]) if len(reports) == self._workers else 0

    @property
    def _input_waits(self) -> bool:
        """Whether any worker may have unread input."""
        reports = self._reports.values()
        for report in reports:
            if not report.silence_us and not report.is_at_end:
                return True
        return len(reports) < self._workers

    @property
    def _is_full(self) -> bool:
        """Whether a worker is about to spill buffered rows that ending the epoch would release."""
        return any(report.is_full for report in self._reports.values()) and self._partitions.ahead(0) >= self._due

    @property
    def _has_changed_since_checkpoint(self) -> bool:
        """Whether an epoch was committed or rows were read since the latest checkpoint."""
        return bool(self._journal) or any(report.has_rows for report in self._reports.values())

    def _is_snapshot_due(self, now_us: int) -> bool:
        is_old = self._has_changed_since_checkpoint and now_us - self._snapshot_us >= self._options.snapshot_us
        return self._needs_rebalance or (is_old and not self._sealing.is_busy)

    def _can_close(self, now_us: int) -> bool:
        """Whether windows would close if the epoch ended now."""
        due = self._due
        reports = self._reports.values()
        if due == TIME_MAX or (self._input_waits and now_us - self._cut_us < self._options.epoch_us):
            return False
        return self._partitions.ahead(self._clock_us(reports) if len(reports) == self._workers else 0) >= due

    def _clock_us(self, answers: Iterable[Reported | CutDone]) -> int:
        """Returns the wall-clock time by which event time advances if all partitions are idle or finished."""
        if (idle_us := self._options.idle_us) is None:
            return 0
        silence_us = min([max(answer.silence_us, answer.filtered_us) for answer in answers])
        return silence_us if silence_us >= idle_us else 0

    # ---- the end of an epoch ------------------------------------------------------------------------

    def _cut(self, until: tuple[PartitionCut, ...] | None) -> list[Action]:
        """Returns the actions that pause all workers: at the offsets ``until`` in a replay, or else immediately."""
        self._step(DUE)
        owner = self._partitions.owner
        return [
            Cut(worker, self.epoch, until and tuple([cut for cut in until if owner(cut) == worker]))
            for worker in range(self._workers)
        ]

    def _collect(self, event: CutDone | Staged, now_us: int) -> list[Action]:
        """Records a worker's answer, and moves to the epoch's next step once all workers have answered."""
        assert event.epoch == self.epoch, f"worker {event.worker} answered for epoch {event.epoch}, not {self.epoch}"
        self._answers[event.worker] = event
        if len(self._answers) < self._workers:
            return []
        answers: list[Any] = [self._answers[worker] for worker in range(self._workers)]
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
        """Handles the end of a background publication by processing the events that were deferred for it."""
        flight = self._in_flight
        if flight is None:  # a worker was lost, so the epoch is replayed
            return []
        self._in_flight = None
        self._flight_us = now_us - self._cut_us
        actions: list[Action] = [Keep(flight.epoch)] if flight.has_snapshot else []
        for sealed in flight.sealed:
            actions += self._take_sealed(sealed, now_us)
        return actions + (
            self._publish(flight.staged, now_us) if flight.staged else self._assign_and_cut_if_due(now_us)
        )

    def _close(self, answers: list[CutDone]) -> list[Action]:
        """Determines the epoch's watermark, and returns the actions that close the windows up to it."""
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
                worker,
                self.epoch,
                record.watermark,
                idle(worker),
                record.is_early,
                record.parts,
                record.latest,
                record.is_ordered,
            )
            for worker in range(self._workers)
        ]

    def _make_record(self, answers: list[CutDone]) -> Epoch:
        """Advances the watermark and returns the journal record of a new epoch, still without its outputs."""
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
        """Adds the workers' counters to the totals, and returns the totals."""
        for name, count in [counter for answer in answers for counter in answer.counters]:
            self.counters[name] = self.counters.get(name, 0) + count
        return tuple(sorted(self.counters.items()))

    def _publish(self, answers: list[Staged], now_us: int) -> list[Action]:
        """Returns the actions that journal and publish a staged epoch, and then checkpoint, stop or continue."""
        self._step(STAGED)
        outputs = _outputs_of(answers)
        record = msgspec.structs.replace(self._record, outputs=outputs)
        actions = list[Action]()
        is_awaited = (
            self.is_replaying or record.is_last or self._is_wanted or self._is_stopping or self._needs_rebalance
        )
        journalled = self._replayed.popleft().outputs if self.is_replaying else None
        if journalled is None:
            record = msgspec.structs.replace(record, counters=self._count(answers))
            self._journal.append(record)
            self._losses.clear()
            actions.append(WriteJournal(record))
            if record.is_early:
                self._early_us = now_us
                self._has_unfired_changes = False
        if outputs and self._overlaps and not is_awaited:
            self._in_flight = _InFlight(self.epoch)
            actions.append(BeginPublish(self.epoch, record.outputs))
        elif outputs or journalled:
            actions.append(Publish(self.epoch, record.outputs, journalled))
        self._cut_us = now_us
        # Commit timing starts after staging, because operator time grows with the rows.
        self._backlog.note_cut(now_us, input_waits=self._had_backlog)
        if record.is_last:
            self._step(STOPPED)
            return [*actions, End(is_drained=True)]
        if self._is_wanted:
            self._is_wanted = False
            self._wants_cut = False
            actions.append(TellCut(self.epoch, tuple(self.cuts.values())))
        if not self.is_replaying and (self._is_stopping or self._is_snapshot_due(now_us)):
            actions += self._begin_checkpoint()
        return actions if self._state == SEALING else actions + self._advance_epoch(PASSED, now_us)

    @property
    def _needs_rebalance(self) -> bool:
        """Whether keys must be rebalanced, because the journal was written with a different number of workers."""
        return self._layout.parts != self._workers

    @property
    def _is_stopping(self) -> bool:
        """Whether a resumable stop was requested, as opposed to a drain."""
        return self._stop is not None and not self._stop.drains

    @property
    def _drains(self) -> bool:
        """Whether a drain was requested and the list of discovered partitions is up to date."""
        return self._stop is not None and self._stop.drains and self._has_polled_sources

    def _begin_checkpoint(self) -> list[Action]:
        """Returns the actions that start a checkpoint of the current state."""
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
        is_urgent = self._is_stopping or self._needs_rebalance
        if is_urgent:
            self._step(HELD)
        seals = [Seal(worker, self.epoch, is_urgent) for worker in range(self._workers)]
        if self._in_flight is None:
            return [Mark(self.epoch), Keep(self.epoch), *seals]
        self._in_flight.has_snapshot = True
        return [Mark(self.epoch), *seals]

    def _take_sealed(self, event: Sealed, now_us: int) -> list[Action]:
        """Records a worker's part of a checkpoint, and compacts the journal once the checkpoint is complete."""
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
        if self._is_stopping:
            self._step(STOPPED)
            return [compact, End(is_drained=False)]
        self._step(SEALED)
        self._reset_to_checkpoint(now_us)  # restart to rebalance the keys
        return [compact, Restart(), *self._restore(now_us)]

    def _advance_epoch(self, event: int, now_us: int) -> list[Action]:
        self._step(event)
        self.epoch += 1
        return self._begin_epoch(now_us)

    def _step(self, event: int) -> None:
        self._state = self.machine.step(self._state, event)
