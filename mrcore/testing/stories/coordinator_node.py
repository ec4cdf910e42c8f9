"""The coordinator's node: the real coordinator on a simulated disk and network, which crashes and restarts.

The node also provides the jobs' task specifications and publishes their outputs
(:class:`mrcore.executors.coordinator.dispatch.Jobs`). For coverage, its events are counted as ``coordinator.KIND``, for
the kinds in :data:`KINDS`, and the scheduler's state transitions as ``row.TABLE.STATE.EVENT``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.base.ids import AttemptId
from mrcore.errors import MrcoreError
from mrcore.executors.coordinator.coordinator import Coordinator
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.coordinator.settings import Settings
from mrcore.scheduler.records import AttemptCommitted, OutputShared, decode_record, encode_record
from mrcore.testing.stories.computation import encode_spec
from mrcore.testing.stories.context import COORDINATOR, SECRET, TOKEN
from mrcore.testing.stories.outputs import published_name
from mrcore.testing.world.clock import NodeClock
from mrcore.testing.world.disk import PowerCutError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from mrcore.errors import AuthenticationError, ProtocolError
    from mrcore.executors.coordinator.session import Session
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.events import Event
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.storage.journals.journal import Recovery
    from mrcore.testing.stories.context import ClusterContext
    from mrcore.testing.stories.scenario import Scenario
    from mrcore.testing.world.connection import End
    from mrcore.testing.world.disk import SimulatedDirectory

S = 1_000_000_000

KINDS = (
    "start", "crash_process", "crash_machine", "crash_power", "crash_between", "failed", "peer_error", "recovered",
    "unheard_records", "compact", "submit", "submit_again", "submit_changed", "cancel", "release", "refuse_job",
    "collected", "missed",
)  # fmt: skip
"""The events that are counted for coverage, each as ``coordinator.KIND``."""


class LostRecordsError(AssertionError):
    """A restarted coordinator's journal lacks records that had been durable."""


class _StoppedError(BaseException):
    """Simulates a crash of the coordinator's process between two actions."""


class CoordinatorNode(Observer):
    """Runs the coordinator in the simulation, and restarts it after each crash.

    Args:
        context: the state that the cluster's nodes share.
        scenario: the coordinator's configuration and the jobs.

    Attributes:
        coordinator: the running coordinator, or None while it is down.
        history: all records that were ever durable.
        reported_outcomes: (job, outcome, error) for each time that the coordinator reported the end of a job.
        when_started: called after each start of the coordinator.
        when_held: called with the attempt when a final output is committed on a worker's disk.
        when_ended: called when the coordinator reports that a job has ended.
    """

    def __init__(self, context: ClusterContext, scenario: Scenario) -> None:
        self._context = context
        self._world = context.world
        self._scenario = scenario
        self._tasks = {plan.name: plan.tasks for plan in scenario.jobs}
        self.history: list[Record] = []
        self.reported_outcomes: list[tuple[str, str, str]] = []
        self.when_started: Callable[[], None] = lambda: None
        self.when_held: Callable[[AttemptId], None] = lambda attempt: None
        self.when_ended: Callable[[], None] = lambda: None
        self._held: set[AttemptId] = set()  # outputs that were committed on disks of workers, and not published yet
        self._refused: dict[str, str] = {}  # the jobs that were never admitted, with their reported outcome
        # No bit flips: the coordinator cannot start from a corrupt journal.
        self.disk = self._world.disk("journal", rots=lambda path: False)
        # The name is part of the seed, so changing it would change every simulation.
        self._rng = self._world.rng_of("office")
        self.coordinator: Coordinator | None = None
        self._directory: SimulatedDirectory | None = None
        self._incarnation = 0
        self._generation = 0  # the journal's last known generation
        self._compacted_count = 0  # the number of records in the history that the journal's snapshot covers
        self._actions_left = -1  # the actions left until an injected crash; negative if none is planned
        self._flushing = False  # whether a flush is scheduled
        self._broken_sessions: dict[str, Session] = {}  # each worker's last broken session with the current coordinator
        self._clock = NodeClock(self._world.clock)

    @property
    def now_ns(self) -> int:
        """The time on the current coordinator's clock."""
        return self._clock.now_ns

    def start(self) -> None:
        """Starts a coordinator unless one is running. A failed start is retried later."""
        if self.coordinator is not None:
            return
        self._incarnation += 1
        self._broken_sessions.clear()
        self.count("start")
        self._clock = self._world.node_clock(self._rng, self._rng.randrange(1000 * S))
        self._directory = self.disk.directory(b"/journal")
        self._world.network.listen(COORDINATOR, self._accept)
        self._run(self._open)
        self._tick(self._incarnation)

    def _open(self) -> None:
        """Creates the coordinator, which recovers from the journal, and notifies the observers and the client."""
        scenario = self._scenario
        settings = Settings(
            TOKEN,
            lambda: self._rng.randbytes(32),
            self._context.clock_of(COORDINATOR),
            scenario.config,
            compact_bytes=scenario.compact_bytes,
            secret=SECRET,
        )
        assert self._directory is not None
        log = FileLog(self._directory, self._rng.getrandbits(64))
        self.coordinator = Coordinator(log, settings, self, self.now_ns, self)
        self._context.notify_observers("on_started", self.coordinator)
        self.when_started()

    def crash(self, kind: str) -> None:
        """Kills the coordinator and schedules its restart.

        Args:
            kind: ``process``, ``machine``, ``power`` (a power failure during a disk operation) or ``between`` (a crash
                between two actions).
        """
        is_silent = kind in ("machine", "power")
        self.count(f"crash_{kind}")
        self._world.say(COORDINATOR, "crash", kind)
        self.count_transitions()
        self.coordinator = None
        self._flushing = False
        self._actions_left = -1
        self._incarnation += 1
        if self._directory is not None:
            self._directory.close()
        self._world.network.crash(COORDINATOR, silent=is_silent)
        if is_silent:
            self.disk.crash()
        pause_ns = self._rng.randint(0, 5 * S) if not self._world.is_calm else S // 10
        self._world.clock.after(pause_ns, self.start)

    def schedule_crash(self, kind: str) -> None:
        """Crashes the coordinator now, during an upcoming disk operation, or before an upcoming action."""
        if kind == "power":
            self.disk.cut_power_after(self._rng.randrange(8))
        elif kind == "between":
            self._actions_left = self._rng.randrange(1, 12)
        elif self.coordinator is not None:
            self.crash(kind)

    def calm(self) -> None:
        """Cancels a planned crash between two actions, which ``World.calm`` does not stop with the other faults."""
        self._actions_left = -1

    def count(self, kind: str) -> None:
        """Increments the coverage counter ``coordinator.KIND``."""
        self._world.coverage.add(f"coordinator.{kind}")

    def count_transitions(self) -> None:
        """Adds the running scheduler's state transitions, if any, to the coverage counters."""
        if self.coordinator is not None:
            for name, machine in self.coordinator.scheduler.machines.items():
                for row, count in zip(machine.table.rows, machine.fired, strict=True):
                    self._world.coverage.add(f"row.{name}.{row.source}.{row.event}", count)

    def outcome(self, job: str) -> str:
        """Returns a job's outcome from the ledger; empty while the job runs or the coordinator is down."""
        if job in self._refused:
            return self._refused[job]
        entry = self.coordinator.scheduler.ledger.jobs.get(job) if self.coordinator is not None else None
        return entry.outcome if entry is not None else ""

    def ask(self, call: Callable[[Coordinator], None]) -> bool:
        """Runs a call on the coordinator and flushes its journal. Returns False if it is down or crashes."""
        coordinator = self.coordinator
        if coordinator is None:
            return False
        self._run(self._call_and_flush, coordinator, call)
        return self.coordinator is coordinator

    def process_ended(self, worker: str, record: bytes) -> None:
        """Reports a worker's death and the record that it was reading, as its parent process would."""
        coordinator = self.coordinator
        sessions = list(coordinator._dispatcher.sessions.get(worker, ())) if coordinator is not None else []
        if worker in self._broken_sessions:
            sessions.append(self._broken_sessions.pop(worker))
        for session in sessions:
            if self.coordinator is coordinator is not None:
                self._run(coordinator.process_ended, session, "it died", record, self.now_ns)
        self._flush_soon()

    def _call_and_flush(self, coordinator: Coordinator, call: Callable[[Coordinator], None]) -> None:
        call(coordinator)
        coordinator.flush(self.now_ns)

    # How the coordinator is called

    def _run(self, call: Callable[..., object], *args: Any) -> None:
        """Calls the coordinator, turning an injected fault or an error into a simulated crash."""
        try:
            call(*args)
        except PowerCutError:
            self.crash("power")
        except _StoppedError:
            self.crash("between")
        except (MrcoreError, OSError) as error:
            self.count("failed")
            self._world.say(COORDINATOR, "failed", type(error).__name__)
            self.crash("process")

    def _tick(self, incarnation: int) -> None:
        """Runs the coordinator's periodic tick and schedules the next, until the coordinator crashes."""
        if incarnation != self._incarnation:
            return
        if self.coordinator is not None:
            self._run(self.coordinator.tick, self.now_ns)
            self._flush_soon()
        if incarnation == self._incarnation:
            self._clock.after(self._scenario.config.tick_ns, self._tick, incarnation)

    def _flush_soon(self) -> None:
        """Flushes the coordinator's pending work, immediately or after a random delay that batches events."""
        coordinator = self.coordinator
        if coordinator is None:
            return
        self._run(coordinator.start_early_attempts, self.now_ns)
        if self.coordinator is not coordinator or self._flushing or not coordinator.has_work:
            return
        batch_ns = self._scenario.batch_ns
        if batch_ns:
            self._flushing = True
            self._world.clock.after(self._rng.randrange(batch_ns), self._flush, self._incarnation)
        else:
            self._flush(self._incarnation)

    def _flush(self, incarnation: int) -> None:
        """Flushes the coordinator's pending work, unless it has crashed since the flush was scheduled."""
        if incarnation == self._incarnation and self.coordinator is not None:
            self._flushing = False
            self._run(self.coordinator.flush, self.now_ns)

    def _accept(self, end: End) -> _Receiver:
        return _Receiver(self, end)

    # Callbacks through which the coordinator gets tasks and publishes outputs (dispatch.Jobs)

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the encoded specification of a task, for the worker that runs it."""
        return encode_spec(self._tasks[job][stage][task])

    def publish_output(self, attempt: AttemptId) -> None:
        """Gives the output of a committed attempt its final name."""
        self._world.say(COORDINATOR, "publish", str(attempt))
        if attempt in self._held:
            self.when_held(attempt)
            return
        self._context.outputs.publish(str(attempt), published_name(attempt.job, attempt.stage, attempt.task))

    def discard_output(self, attempt: AttemptId) -> None:
        """Removes an unused attempt's output from the shared disk."""
        self._context.outputs.remove(str(attempt))

    def interrupt_job(self, job: str, error: str, attempt: AttemptId | None) -> None:
        """Raises AssertionError: simulated workers report no local faults, so no job may be interrupted."""
        raise AssertionError(f"job {job} was interrupted by {attempt}: {error}")

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Remembers how a job ended."""
        self._world.say(COORDINATOR, "end", job, outcome, error)
        self.reported_outcomes.append((job, outcome, error))
        if self.coordinator is not None and job not in self.coordinator.scheduler.ledger.jobs:
            self.count("refuse_job")
            self._refused[job] = outcome
        self.when_ended()

    # Callbacks through which the coordinator reports its activity (Observer)

    def on_recovered(self, recovery: Recovery, scheduler: Scheduler) -> None:
        """Checks that the recovered journal starts with all records that were durable; it may hold more."""
        # The journal was compacted, but a crash may have prevented the report.
        if recovery.generation > self._generation:
            self._compacted_count = len(self.history) if self._generation else 0
            self._generation = recovery.generation
        expected = self.history[self._compacted_count :]
        recovered = [decode_record(record) for record in recovery.records]
        if recovered[: len(expected)] != expected:
            raise LostRecordsError(
                f"the {len(recovered)} recovered journal records do not start with the {len(expected)} records that "
                "were durable"
            )
        if recovery.records or recovery.snapshot is not None:
            self.count("recovered")
        for record in recovered[len(expected) :]:
            self.count("unheard_records")
            self._add_to_history(record)
        self._context.notify_observers("on_recovered", recovery, scheduler)

    def on_event(self, event: Event, now_ns: int) -> None:
        """Forwards a scheduler event to the observers."""
        self._context.notify_observers("on_event", event, now_ns)

    def on_answered(self, event: Event, actions: Sequence[Action], now_ns: int) -> None:
        """Forwards an event and the scheduler's resulting actions to the observers."""
        self._context.notify_observers("on_answered", event, actions, now_ns)

    def on_record_durable(self, record: Record) -> None:
        """Adds the record to the history."""
        self._add_to_history(record)

    def on_action(self, action: Action, now_ns: int) -> None:
        """Forwards an action to the observers, unless an injected crash is due before it."""
        if self._actions_left >= 0:
            self._actions_left -= 1
            if self._actions_left < 0:
                raise _StoppedError
        self._context.notify_observers("on_action", action, now_ns)

    def on_compacted(self, snapshot: bytes) -> None:
        """Records that a snapshot now covers the whole history, and notifies the observers."""
        self.count("compact")
        self._compacted_count = len(self.history)
        self._generation += 1
        self._context.notify_observers("on_compacted", snapshot)

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Records a peer's protocol or authentication error, which an authenticated worker must never cause."""
        self.count("peer_error")
        self._world.say(COORDINATOR, "refuses", worker, str(error))
        assert not worker, f"authenticated worker {worker} violated the protocol: {error}"
        self._context.notify_observers("on_peer_error", worker, error)

    def _add_to_history(self, record: Record) -> None:
        """Appends a durable record to the history and the trace, and notifies the observers."""
        self.history.append(record)
        if isinstance(record, AttemptCommitted) and record.holder:
            self._held.add(record.id)
        elif isinstance(record, OutputShared):
            self._held.discard(AttemptId(record.job, record.stage, record.task, record.attempt))
        self._world.say(COORDINATOR, "durable", encode_record(record).hex())
        self._context.notify_observers("on_record_durable", record)


class _Receiver:
    """Passes the events of one simulated connection to the coordinator that accepted it."""

    def __init__(self, node: CoordinatorNode, end: End) -> None:
        self._node = node
        self._incarnation = node._incarnation
        self._session: Session | None = None
        if node.coordinator is None:
            end.abort()
        else:
            self._session = node.coordinator.accept(end, node.now_ns)

    def on_connected(self, end: End) -> None:
        """Does nothing: only the side that initiates a connection gets this call."""

    def on_bytes(self, end: End, data: bytes) -> None:
        """Passes bytes from a worker to the coordinator."""
        node = self._node
        if self._incarnation == node._incarnation and node.coordinator is not None and self._session is not None:
            node._run(node.coordinator.receive, self._session, data, node.now_ns)
            node._flush_soon()

    def on_closed(self, end: End, why: str) -> None:
        """Notifies the coordinator that the connection has ended, and whether it was closed cleanly."""
        node = self._node
        session = self._session
        if self._incarnation == node._incarnation and node.coordinator is not None and session is not None:
            is_broken = why != "closed"
            if is_broken and session.worker:
                node._broken_sessions[session.worker] = session
            close = node.coordinator.close
            node._run(lambda: close(session, node.now_ns, is_broken=is_broken))
            node._flush_soon()
