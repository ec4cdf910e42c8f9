"""The main loop of a stream: feeds events to the ledger and performs the actions that it returns.

Rows are read and grouped either by one worker in this process or by several worker processes. The loop does the rest:
it writes the journal, discovers new files and publishes epochs. Sinks that write to servers run in a separate thread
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
from mrcore.streaming.planner.legacy_behaviors import close_delay_of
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

DISCOVERY_INTERVAL_S = 1.0
"""The interval between scans for new files."""
REPORT_S = 0.25
"""The interval between checks for counters that have grown and should be reported."""
_LOST = "files_lost"
_STAGES = {Retract: SINK, Publish: SINK, AwaitPublished: SINK, Mark: SNAPSHOT, Keep: SNAPSHOT, Compact: SNAPSHOT}
"""The stopwatch stage to which each action's time is charged. The loop's other work is charged to the journal."""


class StreamProgress(NamedTuple):
    """The progress of a stream as of its last epoch.

    Attributes:
        epoch: the number of that epoch.
        watermark: in microseconds since 1970. Windows that end at or before it have closed.
        partitions: the source offsets of each partition.
        counters: totals since the state was created.
    """

    epoch: int
    watermark: int
    partitions: tuple[PartitionCut, ...]
    counters: dict[str, int]


class _Publication(NamedTuple):
    """An epoch that is being published in the background, with the stream's progress at its end."""

    outcome: Future[None]
    outputs: tuple[Output, ...]
    progress: StreamProgress


class Workers(Protocol):
    """The main loop's interface to the workers, which read and group rows."""

    def perform(self, action: WorkerAction) -> Event | None:
        """Passes an action to a worker, and returns the reply if it is immediate.

        A later reply is returned by :meth:`poll_events`.
        """

    def poll_events(self) -> list[Event]:
        """Returns the workers' pending events. An in-process worker reads its input during this call."""

    def wait(self, watched: Sequence[int], patience_s: float) -> None:
        """Waits up to ``patience_s`` seconds until a worker may have an event or a ``watched`` fd is readable."""

    def awaited(self) -> list[tuple[int, int, int]]:
        """Returns (worker number, process ID, messages received) for each worker whose reply is outstanding.

        Any thread may call this.
        """

    def close(self) -> None:
        """Stops all workers."""


class StreamLoop:
    """The main loop of a running stream. Call :meth:`run` only once.

    Args:
        options, workers: see :class:`mrcore.streaming.epochs.ledger.Ledger`.
        open_source: opens the sources from the state in a checkpoint. It is called again whenever a worker dies.
        start_workers: starts workers for the sources. It may be given a failed batch, in which the new workers must
            locate the bad row.
        meter: measures the time spent in each stage.
        reports: prints warnings about the input.
        letters: the dead-letter file for rows that workers skip.
        tables: the lookup tables of the stream's joins.
        outages: retries calls to the servers of sources and sinks.
        reconciler: decides which rows of a replay the sinks receive.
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
        self._turn = meter.watch.switch_to
        self._open_source = open_source
        self._start_workers = start_workers
        self.state = state
        self._output = output
        self._letters = letters
        # The error of a bad row. It is raised once the preceding rows are published.
        self._error: MrcoreError | None = None
        self._retry: Retry | None = None
        self._tables = tables
        # Whether an empty partition holds back the watermark
        self._empty_holds_watermark = options.idle_us is None and options.exclude_idle_us is None
        self._has_several_sources = bool(options.sources)
        self.source_progress: Sequence[SourceProgress] = ()  # Other threads read this and silent_sources.
        self.silent_sources: Sequence[SourceProgress] = ()
        self.stalled: list[tuple[str, ...]] = [()] * workers  # the stalled partitions that each worker last reported
        self.waits: tuple[str, ...] = ()  # set by mrcore.streaming.runner.watchdog
        self._worker_silence_us = [0] * workers  # how long each worker has had no input
        self._snapshot = state.snapshot  # the last checkpoint
        # The state of the sources and the files of the sinks, saved for the next checkpoint
        self._source_states = dict[int, bytes]()
        self._sink_files = tuple[str, ...]()
        self._in_flight: _Publication | None = None
        self.source = open_source(self._snapshot)
        self.ledger = Ledger(options, state.records, workers, tables.versions, overlaps=output.has_thread)
        self._catching_up = CatchingUp(workers) if output.is_behind else None
        self._requests = collections.deque[StopWanted | CutWanted]()  # requests from other threads
        self._cuts = collections.deque[Future[Cut]]()  # pending cut() calls
        self._failure: str | None = None  # the error that ended the run, reported by later cut() calls
        self._drains = False
        self._last_discovery_s = -math.inf
        self._reported_s = -math.inf
        # A self-pipe through which other threads wake the loop
        self._woken, self._wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._lock = threading.Lock()
        self._reports = reports
        # The number of lost files as of the checkpoint
        self._lost_before = self.ledger.counters.get(_LOST, 0)
        self.rows_out = 0
        self.epochs = 0
        self.losses = 0
        self._published = 0

    def stop(self, *, drains: bool) -> None:
        """Asks the stream to stop or drain. Any thread may call this."""
        if not drains:
            self.outages.give_up_soon()
        self._request(StopWanted(drains))

    def stop_after_replay(self) -> None:
        """Asks the stream to stop once it has replayed the journal, however long servers are unavailable."""
        self._request(StopWanted(False))

    def cut(self) -> Future[Cut]:
        """Asks for the current epoch to end, and returns a future of its source offsets. Any thread may call this."""
        self.source.check_cuts()
        future = Future[Cut]()
        with self._lock:
            if self._wake < 0:
                raise _cut_after_end_error(self._failure)
            self._cuts.append(future)
        self._request(CutWanted())
        return future

    def _request(self, event: StopWanted | CutWanted) -> None:
        """Queues a request for the main loop, and wakes the loop."""
        self._requests.append(event)
        self._wake_up()

    def _wake_up(self) -> None:
        with self._lock:
            if self._wake >= 0:
                with contextlib.suppress(BlockingIOError):
                    os.write(self._wake, b"!")

    @property
    def progress(self) -> StreamProgress:
        """The stream's progress as of its last epoch."""
        if (in_flight := self._in_flight) is not None:  # the ledger may have ended an epoch that is not journaled yet
            return in_flight.progress._replace(counters=self.counters)
        ledger = self.ledger
        epoch = ledger.epoch if ledger.has_ended else ledger.epoch - 1
        return StreamProgress(epoch, ledger.watermark, tuple(ledger.cuts.values()), self.counters)

    @property
    def counters(self) -> dict[str, int]:
        """The totals in the journal, plus the sources' counters for this run."""
        totals = self.source.counters() | with_refused(self.ledger.totals, self._letters.refused)
        return totals | {_LOST: lost} if (lost := self._files_lost) else totals

    @property
    def _files_lost(self) -> int:
        """The number of input files lost since the state was created.

        Sources resume from the checkpoint, so they may count losses again that the journal already includes.
        """
        return max(self._lost_before + self.source.counters().get(_LOST, 0), self.ledger.totals.get(_LOST, 0))

    def awaited_workers(self) -> list[tuple[int, int, int]]:
        """Returns (worker number, process ID, messages received) for each worker whose reply is outstanding."""
        return self._workers.awaited() if hasattr(self, "_workers") else []

    def run(self) -> bool:
        """Runs the stream to its end. Returns whether it was drained."""
        try:
            self._workers = self._start_workers(self.source, None)
            try:
                self._perform_all(self.ledger.begin(_now_us()))  # replays the input of an earlier run
                while not self.ledger.has_ended:
                    self._run_iteration()
                if (error := self._error or (self._retry and self._retry.error)) is not None:
                    raise error
            finally:
                self._workers.close()
                # Let the epoch in flight finish: rows that precede a failure should reach their readers, and an open
                # transaction would block consumers.
                self._output.abandon(STOPPING_S)
                self._reconciler.report()
                self._reports.report_totals(self.counters)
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
                self._cuts.popleft().set_exception(_cut_after_end_error(self._failure))
        return self._is_drained

    def _run_iteration(self) -> None:
        """Runs one iteration of the loop: polls the sources, handles worker events, and waits for more work."""
        if self._in_flight is not None and self._in_flight.outcome.done():
            self._perform_all([AwaitPublished()])
            if self.ledger.has_ended:
                return
        if self.ledger.is_replaying:
            self.source.check_replay()
        else:
            self.source.check()
            self._run_periodic_tasks()
            if self.ledger.has_ended:
                return
        if self.state.poll_background_work(self._sync):
            self._tables.sweep(self.state.settled_snapshot.tables)
            self._perform_all(self._handle(Compacted()))
        for event in self._next_events():
            if isinstance(event, Reported) and event.error is not None and self._handle_bad_row(event, event.error):
                return  # the remaining events came from workers that were just stopped
            self.losses += isinstance(event, Lost)
            self._perform_all(self._handle(event))
            if isinstance(event, Reported) and any(partition.state == "finished" for partition in event.progress):
                self._last_discovery_s = -math.inf
            if self.ledger.has_ended:  # the workers are exiting too, so ignore their remaining events
                return
        if (catching_up := self._catching_up) is not None and catching_up.is_at_end and not catching_up.has_asked:
            catching_up.has_asked = True
            self._request(CutWanted())
        self._wait()

    def _handle_bad_row(self, report: Reported, error: MrcoreError) -> bool:
        """Arranges for the rows that precede a bad row to be published before the stream fails.

        Returns:
            Whether the workers were restarted. This is needed if an operator failed in the middle of a batch: the new
            workers reread that batch to locate the bad row.
        """
        if report.unclean is not None:
            self._retry = Retry(*report.unclean, error)
            self._perform_all(self._handle(Lost(report.worker)))
            return True
        if self._error is None:
            self._error = error
            self._perform_all(self._handle(CutWanted()))
        return False

    def _sync(self) -> None:
        """Syncs the dead letters and the published output to disk."""
        self._letters.sync()
        self._output.sync()

    def _handle(self, event: Event) -> list[Action]:
        """Updates the monitoring state from an event, passes the event to the ledger, and returns its actions."""
        if self._catching_up is not None:
            self._catching_up.note(event)
        if isinstance(event, Reported):
            self._worker_silence_us[event.worker] = event.silence_us
            self.stalled[event.worker] = event.stalled
            if event.operators:
                self.meter.add_operator_counts(event.worker, event.operators)
        if isinstance(event, CutDone | Staged) and not self.ledger.is_replaying:
            self._reports.report_findings(event.findings)
            if isinstance(event, CutDone) and not event.worker:
                lost = self._files_lost - self.ledger.counters.get(_LOST, 0)
                event = event._replace(counters=(*event.counters, (_LOST, lost))) if lost else event
        elif isinstance(event, CutDone | Staged):
            self._reconciler.record_reply(event)
        was_replaying = self.ledger.is_replaying
        actions = self.ledger.handle(event, _now_us())
        if was_replaying and isinstance(event, Staged) and not self.ledger.is_replaying:
            # A server can lack only this last epoch, so the dead letters are written before its commit.
            skips = self._letters.count - dict(self._snapshot.counters).get("records_skipped", 0)
            self._reconciler.end_replay(event.epoch, skips)
        if isinstance(event, CutDone) and self._has_several_sources:
            self.source_progress = self.ledger.sources  # so that no source appears to trail the stream's watermark
        return actions

    def _run_periodic_tasks(self) -> None:
        """Discovers new files, prints warnings, refreshes join tables, and handles requests from other threads."""
        now_s = time.monotonic()
        if self.source.clear() or now_s - self._last_discovery_s >= DISCOVERY_INTERVAL_S:
            self._discover_partitions()
            self._last_discovery_s = now_s
        if self._reconciler.report() or self.source.wants_snapshot():
            self.ledger.hasten_snapshot(_now_us())
        if now_s - self._reported_s >= REPORT_S:
            self._reported_s = now_s
            self._reports.report_increases(self.counters, now_s)
            self.source_progress = self.ledger.sources
            self.silent_sources = silent_among(self.source_progress, min(self._worker_silence_us))
            for source in self.silent_sources:
                self._reports.report_silent_source(source, self.state.identity.paths[source.number][0], now_s)
            if self._empty_holds_watermark:
                self._reports.report_empty_partitions(self.ledger.cuts.values(), self.source.lag, now_s)
            if self._tables.poll_refresh():
                self._perform_all(self._handle(Refreshed(self._tables.versions)))
        while self._requests:
            request = self._requests.popleft()
            if isinstance(request, StopWanted) and request.drains:  # a drain includes all files that exist now
                self._drains = True
                self.source.finish()
                self._discover_partitions()
            self._perform_all(self._handle(request))

    def _wait(self) -> None:
        """Waits for a worker event, new input, a request, or the next deadline."""
        watched = [self._woken]
        if not self.ledger.is_replaying:  # sources are not polled during a replay
            watched += self.source.descriptors()
        until_us = self.ledger.wait_us(_now_us())
        timeout_s = DISCOVERY_INTERVAL_S if until_us is None else min(DISCOVERY_INTERVAL_S, until_us / 1e6)
        if not self.ledger.is_replaying:
            timeout_s = max(0.0, min(timeout_s, self._last_discovery_s + DISCOVERY_INTERVAL_S - time.monotonic()))
        self._turn(IDLE)
        self._workers.wait(watched, timeout_s)
        self._turn(JOURNAL)
        with contextlib.suppress(BlockingIOError):
            os.read(self._woken, 64)

    def _next_events(self) -> list[Event]:
        """Returns the workers' pending events, or a single ``Ticked`` if there are none."""
        events = self._workers.poll_events()
        self._turn(JOURNAL)
        return events or [Ticked()]

    def _discover_partitions(self) -> None:
        """Scans the sources for new partitions, and passes them to the ledger."""
        self._turn(SOURCE)
        partitions = self.source.look(time.time())
        self._turn(JOURNAL)
        self._perform_all(self._handle(Found(tuple(partitions))))

    def _perform_all(self, actions: list[Action]) -> None:
        """Performs the actions of the ledger (the coordinator's state machine), and any that their replies trigger."""
        waiting = collections.deque(actions)
        while waiting:
            if type(waiting[0]) in _STAGES:
                self._turn(_STAGES[type(waiting[0])])
            answer = self._perform(waiting.popleft())
            self._turn(JOURNAL)
            if answer is not None:
                waiting.extend(self._handle(answer))

    def _perform(self, action: Action) -> Event | None:
        """Performs one action of the coordinator's state machine, and returns the reply event if it is immediate."""
        match action:
            case WriteJournal(record):
                self._letters.append(record.epoch, self.ledger.counters.get("records_skipped", 0))
                self.state.append(record)
                if self.state.program.source_functions and self.state.program.has_user_functions:
                    self._reports.report_unused_workers(self.ledger.cuts.values(), len(self._worker_silence_us))
            case Retract(epoch):
                self._output.retract(epoch)
            case Publish(epoch, outputs, journalled):
                to_publish = outputs
                if journalled is not None:
                    to_publish = self._reconciler.reconcile(epoch, journalled, outputs, self.ledger.watermark)
                self._output.publish(epoch, to_publish, self.ledger.watermark)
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
            case Compact() if self._error is not None:  # the source may have advanced past the bad row
                pass
            case TellCut(epoch, partitions):
                self._answer_cuts(epoch, partitions)
            case Mark():
                self._source_states = self.source.state()
            case Keep(epoch):
                self._sink_files = self._output.save_checkpoint(epoch)
                self.state.mark(self._sink_files)
            case Compact(snapshot):
                self._snapshot = msgspec.structs.replace(snapshot, kept=self._sink_files).with_found(
                    self._source_states
                )
                self.state.compact(self._snapshot, self._sync)
            case End(is_drained):
                self._is_drained = is_drained
                self.source.last_cuts = tuple(self.ledger.cuts.values())
            case Restart():
                self._restart_from_checkpoint()
            case _:
                if isinstance(action, Close):
                    self.meter.note_cut()
                return self._workers.perform(action)
        return None

    def _await_published(self) -> Published:
        """Waits until the epoch in flight is published, and raises the error if publishing failed."""
        assert self._in_flight is not None
        outcome, outputs, progress = self._in_flight
        outcome.result()
        self._in_flight = None
        self._note_published(progress.epoch, outputs)
        self.outages.extend_stop_deadline()
        if self.ledger.is_queued and self._requests and self._requests[0] == StopWanted(drains=False):
            self._perform_all(self._handle(self._requests.popleft()))  # so that the staged epoch is the last one
        return Published(progress.epoch)

    def _note_published(self, epoch: int, outputs: Sequence[Output]) -> None:
        """Adds a published epoch to this run's counts of epochs and rows. Only the first sink's rows count."""
        if epoch > self._published:  # otherwise it is a replay after a worker died
            self._published = epoch
            self.epochs = self.epochs + 1
            self.rows_out += sum(output.rows for output in outputs if not output.end)

    def _answer_cuts(self, epoch: int, partitions: Sequence[PartitionCut]) -> None:
        """Resolves pending :meth:`cut` calls with the source offsets, and activates views that have caught up."""
        if self._catching_up is not None:
            self._catching_up.has_asked = False
            if self._catching_up.is_at_end:
                self._output.take_over()
                self._catching_up = None
        if not self._cuts:
            return
        cut = self.source.cut(epoch, partitions, self.ledger.future)
        cut = msgspec.structs.replace(cut, watermark=self.ledger.watermark, time=int(1e6 * time.time()))
        cut = msgspec.structs.replace(cut, skipped=self._letters.count, close_delay=close_delay_of(self.state.identity))
        if views := self._output.views.values():
            self.state.sync(self._sync)  # otherwise a later run might end this epoch at other offsets
            folders = [view.cut(epoch, cut.watermark) for view in views]
            cut = msgspec.structs.replace(cut, stream=self.state.id, views=tuple(filter(None, folders)))
        while self._cuts:
            self._cuts.popleft().set_result(cut)

    def _restart_from_checkpoint(self) -> None:
        """Restarts the sources and all workers from the last checkpoint, removing the files written since."""
        self._workers.close()
        self.source.close()
        self._reconciler.report()
        self._output.clear()
        self.state.roll_back()
        self._last_discovery_s = -math.inf
        self._error = None
        self.source = self._open_source(self._snapshot)
        self._lost_before = self.ledger.counters.get(_LOST, 0)
        if self._drains:
            self.source.finish()
        self._workers = self._start_workers(self.source, self._retry)


def _cut_after_end_error(failure: str | None) -> UsageError:
    """Returns the error for a ``cut()`` call after the stream has ended."""
    if failure is not None:
        return UsageError(f"cannot cut() a stream that has ended with an error: {failure}")
    return UsageError("cannot cut() a stream that has ended: read all of its input instead")


def _now_us() -> int:
    return time.monotonic_ns() // 1000
