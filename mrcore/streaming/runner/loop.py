"""Runs a stream: feeds the ledger with what happens, and does what the ledger wants.

One worker reads and groups rows in this process, or several do so in processes of their own. All else happens here: the
journal, the look for new files, and what readers see. Servers get their rows from a further thread
(:mod:`mrcore.streaming.sinks.publishing_thread`).
"""

from __future__ import annotations

import collections
import contextlib
import math
import os
import threading
import time
from concurrent.futures import Future
from typing import NamedTuple, Protocol

import msgspec

from mrcore.connectors.files.cut import Cut
from mrcore.connectors.outages import STOPPING_S
from mrcore.errors import UsageError
from mrcore.storage.epochs.dead_letters import with_refused
from mrcore.streaming.epochs.events import (
    AwaitPublished,
    BeginPublish,
    Close,
    Compact,
    Compacted,
    CutDone,
    CutWanted,
    End,
    Found,
    Keep,
    Lost,
    Mark,
    Publish,
    Published,
    Refreshed,
    Reported,
    Restart,
    Retract,
    Staged,
    StopWanted,
    TellCut,
    Ticked,
    WriteJournal,
)
from mrcore.streaming.epochs.ledger import Ledger
from mrcore.streaming.runner.reports import silent_among
from mrcore.streaming.sinks.catching_up import CatchingUp
from mrcore.streaming.worker.bad_rows import Retry
from mrcore.streaming.worker.stopwatch import IDLE, JOURNAL, SINK, SNAPSHOT, SOURCE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.outages import Outages
    from mrcore.errors import MrcoreError
    from mrcore.storage.epochs.dead_letters import DeadLetters
    from mrcore.storage.epochs.epoch_records import Output, PartitionCut, Snapshot
    from mrcore.streaming.epochs.events import Action, Event
    from mrcore.streaming.epochs.options import Options
    from mrcore.streaming.epochs.source_marks import SourceProgress
    from mrcore.streaming.runner.meter import Meter
    from mrcore.streaming.runner.reconciler import Reconciler
    from mrcore.streaming.runner.reports import Reports
    from mrcore.streaming.runner.state_folder import StateFolder
    from mrcore.streaming.runner.stream_sources import StreamSources
    from mrcore.streaming.runner.stream_tables import StreamTables
    from mrcore.streaming.sinks.epoch_sinks import EpochSinks
    from mrcore.streaming.worker.worker import Action as WorkerAction

LOOK_S = 1.0
"""How often new files are looked for."""
REPORT_S = 0.25
"""How often counters are looked at, to report those that have grown."""
_LOST = "files_lost"
_STAGES = {Retract: SINK, Publish: SINK, AwaitPublished: SINK, Mark: SNAPSHOT, Keep: SNAPSHOT, Compact: SNAPSHOT}
"""For which stage the time of an action counts. All else that the loop does counts for the journal."""


class StreamProgress(NamedTuple):
    """How far a stream was at its last epoch.

    Attributes:
        epoch: its number.
        watermark: windows that end up to this time have closed; microseconds since 1970.
        partitions: how far each file was read.
        counters: totals since the state began.
    """

    epoch: int
    watermark: int
    partitions: tuple[PartitionCut, ...]
    counters: dict[str, int]


class _Publication(NamedTuple):
    """The epoch in flight, and how far the stream was at its cut."""

    outcome: Future[None]
    outputs: tuple[Output, ...]
    progress: StreamProgress


class Workers(Protocol):
    """Those that read and group rows."""

    def perform(self, action: WorkerAction) -> Event | None:
        """Has a worker do something. Returns its answer, if that is there at once; else it is heard later."""

    def hear(self) -> list[Event]:
        """Returns what workers have to say. A worker of this process reads for that."""

    def wait(self, watched: Sequence[int], patience_s: float) -> None:
        """Waits until there may be something to hear, or a descriptor can be read."""

    def awaited(self) -> list[tuple[int, int, int]]:
        """Returns number, process ID and count of messages of each worker that owes one. Any thread may call this."""

    def close(self) -> None:
        """Ends all workers."""


class StreamLoop:
    """A running stream; :meth:`run` is called once.

    Args:
        options, workers: as of :class:`mrcore.streaming.epochs.ledger.Ledger`.
        open_source: returns what the stream reads, from what it knew at the last snapshot. Each death of a worker takes
            a new one.
        start_workers: starts workers for a source. They may get a failure to find again.
        meter: counts where the time goes.
        reports: tells the operator about the input.
        letters: takes the rows that workers skip.
        tables: of its joins.
        outages: of the servers of its sources and sinks.
        reconciler: decides what the sinks get of a replay.
    """

    def __init__(
        self,
        options: Options,
        workers: int,
        open_source: Callable[[Snapshot], StreamSources],
        start_workers: Callable[[StreamSources, Retry | None], Workers],
        state: StateFolder,
        output: EpochSinks,
        meter: Meter,
        reports: Reports,
        letters: DeadLetters,
        tables: StreamTables,
        outages: Outages,
        reconciler: Reconciler,
    ) -> None:
        self.outages = outages
        self._reconciler = reconciler
        self.meter = meter
        self._turn = meter.watch.turn
        self._open_source = open_source
        self._start_workers = start_workers
        self.state = state
        self._output = output
        self._letters = letters
        self._error: MrcoreError | None = None  # of a bad row: it ends the stream when the rows before it are published
        self._retry: Retry | None = None
        self._tables = tables
        # Whether an empty partition holds the watermark
        self._may_hold = options.idle_us is None and options.exclude_idle_us is None
        self._has_several_sources = bool(options.sources)
        self.source_progress: Sequence[SourceProgress] = ()  # for other threads, as are the silent ones among them
        self.silent_sources: Sequence[SourceProgress] = ()
        self.stalled: list[tuple[str, ...]] = [()] * workers  # as each has reported last
        self.waits: tuple[str, ...] = ()  # set by mrcore.streaming.runner.watchdog
        self._rests_us = [0] * workers  # for how long each has found nothing to read
        self._snapshot = state.snapshot  # the last one
        # what sources and sinks know, for the next one
        self._marked = dict[int, bytes]()
        self._kept = tuple[str, ...]()
        self._in_flight: _Publication | None = None
        self.source = open_source(self._snapshot)
        self.ledger = Ledger(options, state.records, workers, tables.versions, overlaps=output.has_thread)
        self._catching_up = CatchingUp(workers) if output.is_behind else None
        self._wanted = collections.deque[StopWanted | CutWanted]()  # by other threads
        self._cuts = collections.deque[Future[Cut]]()  # who waits for one
        self._failure: str | None = None  # the error that has ended the run, for cuts that come too late
        self._drains = False
        self._looked_s = -math.inf
        self._reported_s = -math.inf
        self._woken, self._wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._lock = threading.Lock()
        # as of the snapshot
        self._reports = reports
        self._lost_before = self.ledger.counters.get(_LOST, 0)
        self.rows_out = 0
        self.epochs = 0
        self.losses = 0
        self._published = 0

    def stop(self, *, drains: bool) -> None:
        """Ends the stream soon; from any thread."""
        if not drains:
            self.outages.give_up_soon()
        self._want(StopWanted(drains))

    def stop_behind_journal(self) -> None:
        """Ends the stream when it has made the epochs of its journal again, however long servers are away."""
        self._want(StopWanted(False))

    def cut(self) -> Future[Cut]:
        """Ends an epoch soon, and returns what will say how far the stream has read by then; from any thread."""
        self.source.check_cuts()
        future = Future[Cut]()
        with self._lock:
            if self._wake < 0:
                raise _too_late(self._failure)
            self._cuts.append(future)
        self._want(CutWanted())
        return future

    def _want(self, event: StopWanted | CutWanted) -> None:
        self._wanted.append(event)
        self._wake_up()

    def _wake_up(self) -> None:
        with self._lock:
            if self._wake >= 0:
                with contextlib.suppress(BlockingIOError):
                    os.write(self._wake, b"!")

    @property
    def progress(self) -> StreamProgress:
        """How far the stream was at its last epoch."""
        if (in_flight := self._in_flight) is not None:  # the ledger may have cut an epoch that the journal lacks
            return in_flight.progress._replace(counters=self.counters)
        ledger = self.ledger
        epoch = ledger.epoch if ledger.has_ended else ledger.epoch - 1
        return StreamProgress(epoch, ledger.watermark, tuple(ledger.cuts.values()), self.counters)

    @property
    def counters(self) -> dict[str, int]:
        """The totals of the journal, and what the source has counted in this run."""
        totals = self.source.counters() | with_refused(self.ledger.totals, self._letters.refused)
        return totals | {_LOST: lost} if (lost := self._files_lost) else totals

    @property
    def _files_lost(self) -> int:
        """Since the state began. A source begins at the snapshot, so it may meet losses that the journal has."""
        return max(self._lost_before + self.source.counters().get(_LOST, 0), self.ledger.totals.get(_LOST, 0))

    def awaited_workers(self) -> list[tuple[int, int, int]]:
        """See :meth:`Workers.awaited`. There are none before the stream runs."""
        return self._workers.awaited() if hasattr(self, "_workers") else []

    def run(self) -> bool:
        """Runs the stream to its end. Returns whether it was drained."""
        try:
            self._workers = self._start_workers(self.source, None)
            try:
                self._do(self.ledger.begin(_now_us()))  # which reads again what an earlier run has read
                while not self.ledger.has_ended:
                    self._go_on()
                if (error := self._error or (self._retry and self._retry.error)) is not None:
                    raise error
            finally:
                self._workers.close()
                # Rows before a failure should reach their readers, and an open transaction would hold up consumers.
                self._output.abandon(STOPPING_S)
                self._reconciler.report()
                self._reports.tell_totals(self.counters)
        except Exception as failure:
            self._failure = str(failure)
            raise
        finally:
            with self._lock:
                os.close(self._wake)
                os.close(self._woken)
                self._wake = -1
                self._woken = -1
            while self._cuts:
                self._cuts.popleft().set_exception(_too_late(self._failure))
        return self._is_drained

    def _go_on(self) -> None:
        if self._in_flight is not None and self._in_flight.outcome.done():
            self._do([AwaitPublished()])
            if self.ledger.has_ended:
                return
        if self.ledger.is_replaying:
            self.source.check_replay()
        else:
            self.source.check()
            self._look()
            if self.ledger.has_ended:
                return
        if self.state.look_after(self._sync):
            self._tables.sweep(self.state.settled_snapshot.tables)
            self._do(self._handle(Compacted()))
        for event in self._hear():
            if isinstance(event, Reported) and event.error is not None and self._fail(event, event.error):
                return  # the other events are of workers that have ended
            self.losses += isinstance(event, Lost)
            self._do(self._handle(event))
            if isinstance(event, Reported) and any(one.state == "finished" for one in event.progress):
                self._looked_s = -math.inf
            if self.ledger.has_ended:  # and workers too, which may be heard already
                return
        if (behind := self._catching_up) is not None and behind.is_at_end and not behind.has_asked:
            behind.has_asked = True
            self._want(CutWanted())
        self._wait()

    def _fail(self, report: Reported, error: MrcoreError) -> bool:
        """Has the rows before a bad one published. Returns whether that takes new workers, which are careful."""
        if report.unclean is not None:
            self._retry = Retry(*report.unclean, error)
            self._do(self._handle(Lost(report.worker)))
            return True
        if self._error is None:
            self._error = error
            self._do(self._handle(CutWanted()))
        return False

    def _sync(self) -> None:
        """Makes durable what was published."""
        self._letters.sync()
        self._output.sync()

    def _handle(self, event: Event) -> list[Action]:
        if self._catching_up is not None:
            self._catching_up.note(event)
        if isinstance(event, Reported):
            self._rests_us[event.worker] = event.silence_us
            self.stalled[event.worker] = event.stalled
            if event.operators:
                self.meter.hear_operators(event.worker, event.operators)
        if isinstance(event, CutDone | Staged) and not self.ledger.is_replaying:
            self._reports.tell_findings(event.findings)
            if isinstance(event, CutDone) and not event.worker:
                lost = self._files_lost - self.ledger.counters.get(_LOST, 0)
                event = event._replace(counters=(*event.counters, (_LOST, lost))) if lost else event
        elif isinstance(event, CutDone | Staged):
            self._reconciler.hear(event)
        was_replaying = self.ledger.is_replaying
        actions = self.ledger.handle(event, _now_us())
        if was_replaying and isinstance(event, Staged) and not self.ledger.is_replaying:
            # Only this last epoch can be missing from a server, so the letters precede its commit.
            skips = self._letters.count - dict(self._snapshot.counters).get("records_skipped", 0)
            self._reconciler.end_replay(event.epoch, skips)
        if isinstance(event, CutDone) and self._has_several_sources:
            self.source_progress = self.ledger.sources  # so that none seems to be behind the watermark of all
        return actions

    def _look(self) -> None:
        """Looks for new files, and whether somebody wants the end of the stream."""
        now_s = time.monotonic()
        if self.source.clear() or now_s - self._looked_s >= LOOK_S:
            self._look_for_files()
            self._looked_s = now_s
        if self._reconciler.report() or self.source.wants_snapshot():
            self.ledger.hasten_snapshot(_now_us())
        if now_s - self._reported_s >= REPORT_S:
            self._reported_s = now_s
            self._reports.tell_new(self.counters, now_s)
            self.source_progress = self.ledger.sources
            self.silent_sources = silent_among(self.source_progress, min(self._rests_us))
            for source in self.silent_sources:
                self._reports.tell_silent(source, self.state.identity.paths[source.number][0], now_s)
            if self._may_hold:
                self._reports.tell_empty(self.ledger.cuts.values(), self.source.lag, now_s)
            if self._tables.look():
                self._do(self._handle(Refreshed(self._tables.versions)))
        while self._wanted:
            wanted = self._wanted.popleft()
            if isinstance(wanted, StopWanted) and wanted.drains:  # of all files that are there now
                self._drains = True
                self.source.finish()
                self._look_for_files()
            self._do(self._handle(wanted))

    def _wait(self) -> None:
        watched = [self._woken]
        if not self.ledger.is_replaying:  # until then, nobody looks at what has happened
            watched += self.source.descriptors()
        until_us = self.ledger.wait_us(_now_us())
        patience_s = LOOK_S if until_us is None else min(LOOK_S, until_us / 1e6)
        if not self.ledger.is_replaying:
            patience_s = max(0.0, min(patience_s, self._looked_s + LOOK_S - time.monotonic()))
        self._turn(IDLE)
        self._workers.wait(watched, patience_s)
        self._turn(JOURNAL)
        with contextlib.suppress(BlockingIOError):
            os.read(self._woken, 64)

    def _hear(self) -> list[Event]:
        events = self._workers.hear()
        self._turn(JOURNAL)
        return events or [Ticked()]

    def _look_for_files(self) -> None:
        self._turn(SOURCE)
        found = self.source.look(time.time())
        self._turn(JOURNAL)
        self._do(self._handle(Found(tuple(found))))

    def _do(self, actions: list[Action]) -> None:
        """Does what the ledger wants, and what it wants when it hears the answers."""
        waiting = collections.deque(actions)
        while waiting:
            if type(waiting[0]) in _STAGES:
                self._turn(_STAGES[type(waiting[0])])
            answer = self._perform(waiting.popleft())
            self._turn(JOURNAL)
            if answer is not None:
                waiting.extend(self._handle(answer))

    def _perform(self, action: Action) -> Event | None:
        """Does one thing. Returns the worker's answer, if it has one."""
        match action:
            case WriteJournal(record):
                self._letters.append(record.epoch, self.ledger.counters.get("records_skipped", 0))
                self.state.append(record)
                if self.state.program.source_functions and self.state.program.has_user_functions:
                    self._reports.tell_unused_workers(self.ledger.cuts.values(), len(self._rests_us))
            case Retract(epoch):
                self._output.retract(epoch)
            case Publish(epoch, outputs, journalled):
                due = outputs
                if journalled is not None:
                    due = self._reconciler.reconcile(epoch, journalled, outputs, self.ledger.watermark)
                self._output.publish(epoch, due, self.ledger.watermark)
                self._note_published(epoch, outputs)
            case BeginPublish(epoch, outputs):
                outcome = self._output.begin_publish(epoch, outputs, self.ledger.watermark)
                outcome.add_done_callback(lambda _: self._wake_up())
                self._in_flight = _Publication(outcome, outputs, self.progress._replace(epoch=epoch))
            case AwaitPublished(queued):
                self._output.prepare(queued)
                return self._await_published()
            case TellCut() if self._error is not None:
                raise self._error
            case Compact() if self._error is not None:  # the source may have gone on behind the bad row
                pass
            case TellCut(epoch, partitions):
                self._answer_cuts(epoch, partitions)
            case Mark():
                self._marked = self.source.state()
            case Keep(epoch):
                self._kept = self._output.keep(epoch)
                self.state.mark(self._kept)
            case Compact(snapshot):
                self._snapshot = msgspec.structs.replace(snapshot, kept=self._kept).with_found(self._marked)
                self.state.compact(self._snapshot, self._sync)
            case End(is_drained):
                self._is_drained = is_drained
                self.source.last_cuts = tuple(self.ledger.cuts.values())
            case Restart():
                self._begin_anew()
            case _:
                if isinstance(action, Close):
                    self.meter.note_cut()
                return self._workers.perform(action)
        return None

    def _await_published(self) -> Published:
        """Waits for the epoch in flight, and raises its error."""
        assert self._in_flight is not None
        outcome, outputs, progress = self._in_flight
        outcome.result()
        self._in_flight = None
        self._note_published(progress.epoch, outputs)
        self.outages.renew_patience()
        if self.ledger.is_queued and self._wanted and self._wanted[0] == StopWanted(drains=False):
            self._do(self._handle(self._wanted.popleft()))  # so that the staged epoch is the last one
        return Published(progress.epoch)

    def _note_published(self, epoch: int, outputs: Sequence[Output]) -> None:
        if epoch > self._published:  # else a worker has died, and it comes once more
            self._published = epoch
            self.epochs = self.epochs + 1
            self.rows_out += sum(one.rows for one in outputs if not one.end)

    def _answer_cuts(self, epoch: int, partitions: Sequence[PartitionCut]) -> None:
        """Tells those who wait for a cut how far the stream has read."""
        if self._catching_up is not None:
            self._catching_up.has_asked = False
            if self._catching_up.is_at_end:
                self._output.take_over()
                self._catching_up = None
        if not self._cuts:
            return
        cut = self.source.cut(epoch, partitions, self.ledger.future)
        cut = msgspec.structs.replace(cut, watermark=self.ledger.watermark, time=int(1e6 * time.time()))
        cut = msgspec.structs.replace(cut, skipped=self._letters.count, close_delay=self.state.identity.close_delay)
        if views := self._output.views.values():
            self.state.sync(self._sync)  # else a later run might cut this epoch elsewhere
            folders = [view.cut(epoch, cut.watermark) for view in views]
            cut = msgspec.structs.replace(cut, stream=self.state.id, views=tuple(filter(None, folders)))
        while self._cuts:
            self._cuts.popleft().set_result(cut)

    def _begin_anew(self) -> None:
        """Ends all workers, and removes what they have written since the last snapshot."""
        self._workers.close()
        self.source.close()
        self._reconciler.report()
        self._output.clear()
        self.state.go_back()
        self._looked_s = -math.inf
        self._error = None
        self.source = self._open_source(self._snapshot)
        self._lost_before = self.ledger.counters.get(_LOST, 0)
        if self._drains:
            self.source.finish()
        self._workers = self._start_workers(self.source, self._retry)


def _too_late(failure: str | None) -> UsageError:
    if failure is not None:
        return UsageError(f"cut() of a stream that has ended with an error: {failure}")
    return UsageError("cut() of a stream that has ended: read all of its input instead")


def _now_us() -> int:
    return time.monotonic_ns() // 1000
