"""The coordinator, which drives the scheduler, the journal and worker sessions without sockets, threads or a clock.

The caller supplies the transport and the time, and makes all calls from one thread:

1. ``Coordinator(...)`` recovers from its log and executes the first actions before it returns.
2. The caller reports a new connection with ``accept``, its bytes with ``receive`` and its end with ``close``. It calls
   ``tick`` every ``SchedulerConfig.tick_ns``, and ``submit`` and ``cancel`` for jobs.
3. These calls only queue actions: they send nothing except handshake replies. Soon afterwards the caller calls
   ``flush``, which appends all records, syncs once, and only then executes the other actions in order. A submitted job
   is durable when ``flush`` returns. Before that, ``start_early_attempts`` may start attempts that depend on no pending
   record.
4. **Any error except UsageError is fatal to this coordinator**, whether it comes from the journal, the disk or the
   outputs. An action runs only after the preceding records are durable, so a new coordinator on the same disk can
   resume where this one stopped. The failed coordinator need not be closed first, because it has acknowledged nothing
   that is not synced.
5. A peer's error only closes that peer's connection, and is reported to the observer.

A worker's name is the identity that its handshake authenticated. Only the latest registration on a connection is valid,
and it belongs to that connection: once the connection ends, messages of that generation are ignored. After a broken
connection, the worker may register on a new one and continue its attempts. The coordinator accepts messages of any
generation on any of a worker's connections, because the scheduler ignores stale generations.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.executors.coordinator.dispatch import AnswerHeartbeat, Dispatcher, TellAddresses
from mrcore.executors.coordinator.early_starts import EarlyStarts
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.coordinator.session import Session
from mrcore.executors.coordinator.wire_adapter import check_submission, event_of
from mrcore.scheduler import actions, events
from mrcore.scheduler.records import AttemptCommitted, encode_record
from mrcore.scheduler.scheduler import Scheduler
from mrcore.scheduler.spec import JobOptions
from mrcore.wire import cluster_messages as wire
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId, LossReason
    from mrcore.executors.coordinator.dispatch import Jobs
    from mrcore.executors.coordinator.replicated_log import ReplicatedLog
    from mrcore.executors.coordinator.session import Connection
    from mrcore.executors.coordinator.settings import Settings
    from mrcore.scheduler.records import ExternalRecord, Record
    from mrcore.scheduler.spec import StageSpec
    from mrcore.wire.cluster_fields import InputFile, JobKey
    from mrcore.wire.handshake import Peer


class Batch(NamedTuple):
    """A group of actions with their journal records, which must be durable before the other actions run."""

    actions: list[actions.Action]
    records: list[Record]


class Coordinator:
    """One incarnation of a coordinator, from recovery until it stops or crashes.

    Args:
        log: the journal, with the decisions of earlier incarnations. The coordinator takes ownership of it.
        settings: the settings, which may differ between incarnations.
        jobs: supplies task specs and receives their outputs.
        now_ns: the current time, on a clock that is monotonic during this incarnation.
        observer: is notified of everything that the coordinator does.

    Raises:
        MrcoreError: writing the log failed.
    """

    def __init__(
        self, log: ReplicatedLog, settings: Settings, jobs: Jobs, now_ns: int, observer: Observer | None = None
    ) -> None:
        self._settings = settings
        self._observer = observer or Observer()
        self._log = log
        self._snapshot_bytes = len(log.recovery.snapshot or b"")
        self.scheduler, self._actions = Scheduler.recover(settings.scheduler, log.ledger, now_ns)
        self._unauthenticated: dict[Session, None] = {}
        self._early = EarlyStarts()
        self._dispatcher = Dispatcher(self.scheduler, jobs, settings.secret)
        self._observer.on_recovered(log.recovery, self.scheduler)
        self.flush(now_ns)

    @property
    def has_work(self) -> bool:
        """Whether ``flush`` has something to do."""
        return bool(self._actions)

    def accept(self, connection: Connection, now_ns: int) -> Session:
        """Returns a session for a new connection. The session is closed at once if too many are unauthenticated."""
        settings = self._settings
        deadline_ns = now_ns + TIMEOUT_NS
        handshake = Handshake(Role.COORDINATOR, settings.identity, settings.token, settings.nonce(), deadline_ns)
        session = Session(connection, settings.clock, handshake)
        handshake.handle_start(now_ns)
        self._unauthenticated[session] = None
        if len(self._unauthenticated) > settings.unauthenticated_max:
            self.close(session, now_ns)
        return session

    def admit(self, connection: Connection, peer: Peer) -> Session:
        """Returns a session for the connection of a worker that has already been authenticated."""
        session = Session(connection, self._settings.clock, peer=peer)
        self._dispatcher.sessions.setdefault(session.worker, {})[session] = None
        return session

    def receive(self, session: Session, data: bytes, now_ns: int) -> None:
        """Feeds received bytes to a session and handles the complete messages. A peer error closes the session."""
        try:
            messages = session.receive(data, now_ns) if session.open else ()
            for message in messages:
                self._handle_message(session, message, now_ns)
                if not session.open:
                    return
        except (AuthenticationError, ProtocolError) as error:
            self._observer.on_peer_error(session.worker, error)
            self.close(session, now_ns)
        except OSError:
            self.close(session, now_ns)
        if session.worker and session in self._unauthenticated:
            del self._unauthenticated[session]
            self._dispatcher.sessions.setdefault(session.worker, {})[session] = None

    def close(self, session: Session, now_ns: int, *, is_broken: bool = False) -> None:
        """Closes a connection and ends the worker generation registered on it. A second call does nothing.

        Args:
            session: the connection's session.
            now_ns: the current time.
            is_broken: True if the connection failed: the worker may be alive, so its attempts continue until its lease
                expires. False if it was closed normally, as when a process exits: the attempts end now.
        """
        if not session.open:
            return
        session.open = False
        session.connection.close()
        self._unauthenticated.pop(session, None)
        dispatcher = self._dispatcher
        siblings = dispatcher.sessions.get(session.worker, {})
        siblings.pop(session, None)
        if not siblings:
            dispatcher.sessions.pop(session.worker, None)
        if session.generation:
            del dispatcher.granted[session.worker, session.generation]
            cause = events.EndCause.BROKEN if is_broken else events.EndCause.DISCONNECTED
            self._handle(events.WorkerEnded(session.worker, session.generation, cause), now_ns)

    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None:
        """Closes the connection of a dead worker process, and counts its attempts as failed.

        In contrast, :meth:`close` counts attempts only as lost. This method also works if the connection broke earlier.

        Args:
            session: the session of the process.
            text: describes how the process ended.
            record: the input record that it was processing, encoded by
                :func:`mrcore.executors.coordinator.wire_adapter.record_name`; empty if unknown.
        """
        if session.generation:
            cause = events.EndCause.PROCESS_ENDED
            self._handle(events.WorkerEnded(session.worker, session.generation, cause, record, text), now_ns)
        self.close(session, now_ns)

    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None:
        """Renews the lease of a worker that sends no heartbeats but whose process is known to be running."""
        if session.open and session.generation:
            progress = tuple([(attempt, 0) for attempt in running])
            self._handle(events.HeartbeatReceived(session.worker, session.generation, progress), now_ns)

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has expired and the worker has not registered again."""
        return self.scheduler.is_lost(worker)

    def report_lost(self, output: AttemptId, reason: LossReason, now_ns: int, *, is_sure: bool = False) -> None:
        """Reports that a committed output cannot be read. Its task runs again if the output is still needed."""
        self._handle(events.FetchFailed("", 0, output, reason, is_sure), now_ns)

    def output(self, attempt: AttemptId) -> InputFile | None:
        """Returns the name, size, checksum and addresses of a running job's committed output.

        Returns None if the output is lost, or if the worker that stores it has not registered its address yet.
        """
        output = self.scheduler.output(attempt)
        return None if output is None else self._dispatcher.file_of(output)

    def copies_of(self, attempt: AttemptId, holder: str) -> list[str]:
        """Returns the workers other than ``holder`` that have a replica of an attempt's output."""
        return self._dispatcher.holdings.copies(str(attempt), holder)

    def key_of(self, job: str) -> JobKey | None:
        """Returns the access key for fetching a job's outputs, or None if all workers share a disk and need no key."""
        return next(iter(self._dispatcher.holdings.keys([job])), None)

    def say(self, worker: str, message: wire.FromCoordinator) -> None:
        """Sends a message that does not affect scheduling to a worker, if the worker is registered."""
        self._dispatcher.say(worker, message)

    def published(self, attempt: AttemptId, now_ns: int) -> None:
        """Records that a committed output has reached shared storage, and no longer depends on its worker."""
        self._handle(events.OutputPublished(attempt), now_ns)

    def tick(self, now_ns: int) -> None:
        """Closes connections whose handshake has timed out, and runs the scheduler's periodic work."""
        for session in list(self._unauthenticated):
            try:
                session.check_handshake_timeout(now_ns)
            except AuthenticationError as error:
                self._observer.on_peer_error("", error)
                self.close(session, now_ns)
        self._handle(events.TimePassed(), now_ns)

    def submit(
        self,
        job: str,
        stages: tuple[StageSpec, ...],
        options: JobOptions,
        payload: bytes,
        now_ns: int,
        finished: tuple[AttemptCommitted, ...] = (),
    ) -> None:
        """Submits a job. Resubmitting a running job only updates its options.

        Raises:
            UsageError: the job cannot be run.
        """
        check_submission(job, stages, options)
        self._handle(events.JobSubmitted(job, stages, options, payload, finished), now_ns)

    def keep(self, record: ExternalRecord) -> None:
        """Queues a journal record that does not affect scheduling. The observer is notified once it is durable."""
        self._actions += self.scheduler.keep(record)

    def cancel(self, job: str, now_ns: int) -> None:
        """Cancels a job."""
        self._handle(events.JobCancelled(job), now_ns)

    def flush(self, now_ns: int) -> None:
        """Makes the pending records durable, then executes the pending actions.

        Repeats :meth:`take`, :meth:`write` and :meth:`carry_out` until no action is left, since one action may lead to
        others.

        Raises:
            MrcoreError: the journal failed, which is fatal to this coordinator.
        """
        while (batch := self.take()) is not None:
            self.write(batch)
            self.carry_out(batch, now_ns)

    @property
    def can_linger(self) -> bool:
        """Whether the next flush may be delayed in order to batch more records.

        That is the case if only task results of unfinished stages are pending. Workers can resend those after a crash.
        """
        return all(
            isinstance(action, actions.PublishOutput) or self._is_mid_stage_commit(action) for action in self._actions
        )

    def _is_mid_stage_commit(self, action: actions.Action) -> bool:
        """Whether an action journals a commit in a stage that still has unfinished tasks."""
        record = action.record if isinstance(action, actions.AppendJournal) else None
        return isinstance(record, AttemptCommitted) and not self.scheduler.is_done(record.id)

    def start_early_attempts(self, now_ns: int) -> None:
        """Starts the queued attempts that do not have to wait for the journal."""
        early, self._actions = self._early.pick(self._actions)
        for action in early:
            self._observer.on_action(action, now_ns)
            self._dispatcher.carry_out(action)
        self._handle_dispatch_failures(now_ns)

    def take(self) -> Batch | None:
        """Removes and returns the pending actions as a batch, or returns None if there are none."""
        if not self._actions:
            return None
        batch = self._actions
        self._actions = []
        self._early.wait(batch)
        return Batch(batch, [action.record for action in batch if isinstance(action, actions.AppendJournal)])

    def write(self, batch: Batch) -> None:
        """Makes a batch's records durable.

        May run on any thread, concurrently with the other methods, but only for one batch at a time.

        Raises:
            MrcoreError: the journal failed, which is fatal to this coordinator.
        """
        self._log.append(map(encode_record, batch.records))

    def carry_out(self, batch: Batch, now_ns: int) -> None:
        """Executes the actions of a batch whose records are durable, and compacts the journal if it has grown large.

        Raises the same errors as :meth:`write`.
        """
        self._early.mark_durable()
        for record in batch.records:
            self._observer.on_record_durable(record)
        for action in batch.actions:
            if not isinstance(action, actions.AppendJournal):
                self._observer.on_action(action, now_ns)
                self._dispatcher.carry_out(action)
        self._handle_dispatch_failures(now_ns)
        if self._actions:
            return
        if self._log.size > max(self._settings.compact_bytes, 2 * self._snapshot_bytes):
            snapshot = self.scheduler.snapshot()  # no actions are pending, so this matches the journal exactly
            self._snapshot_bytes = len(snapshot)
            if self._log.compact(snapshot):
                self._observer.on_compacted(snapshot)

    def stop(self, now_ns: int) -> None:
        """Shuts down cleanly: flushes the pending actions, then closes all connections and the journal."""
        try:
            self.flush(now_ns)
        finally:
            sessions = list(self._unauthenticated)
            for worker_sessions in self._dispatcher.sessions.values():
                sessions.extend(worker_sessions)
            for session in sessions:
                session.open = False
                session.connection.close()
            self._log.close()

    def abandon(self) -> None:
        """Stops as if it had crashed, except that another coordinator may open the journal directory at once."""
        self._log.abandon()

    # Messages from workers

    def _handle_message(self, session: Session, message: wire.FromWorker, now_ns: int) -> None:
        """Handles a worker's message: notifies the observer, updates the session and passes the scheduler its event."""
        event = event_of(message, session.worker)
        self._observer.on_message(session.worker, message, now_ns)
        if isinstance(message, wire.Register):
            assert event is not None
            self._register(session, message, event, now_ns)
            return
        if isinstance(message, wire.NonSchedulerMessage):
            return  # only the observer handles these messages
        session.spoken = message.generation
        if isinstance(message, wire.Heartbeat) and message.files_added:
            self._actions += self._dispatcher.note_files(session.worker, message.files_added)
        if isinstance(event, events.AttemptFinished | events.AttemptFailed):
            session.inputs_sent.pop(event.attempt, None)
        if isinstance(event, events.WorkerEnded):
            if message.generation:
                self._handle(event, now_ns)
            self.close(session, now_ns)
        elif event is not None:
            new_actions = self._handle(event, now_ns)
            if (
                isinstance(message, wire.Heartbeat)
                and self._settings.answers_heartbeats
                and not _revokes_lease(new_actions)
            ):
                self._actions.append(AnswerHeartbeat(session.worker, message.generation, message.sequence))

    def _register(self, session: Session, message: wire.Register, event: events.Event, now_ns: int) -> None:
        """Registers a worker, replacing its previous generation on this connection and updating its address."""
        if self._is_superseded(session):
            self.close(session, now_ns, is_broken=True)
            return
        worker = session.worker
        dispatcher = self._dispatcher
        dispatcher.granted.pop((worker, session.generation), None)
        session.generation = 0
        session.inputs_sent.clear()
        dispatcher.holdings.reset_worker(worker)
        for action in self._handle(event, now_ns):
            if isinstance(action, actions.GrantLease) and action.worker == worker:
                session.generation = action.generation
                dispatcher.granted[worker, action.generation] = session
        if dispatcher.update_addresses(message):
            self._actions.append(TellAddresses(worker))

    def _is_superseded(self, session: Session) -> bool:
        """Whether the session's worker has abandoned it by registering on a newer connection."""
        siblings = list(self._dispatcher.sessions.get(session.worker, ()))
        newer = siblings[siblings.index(session) + 1 :] if session in siblings else ()
        return any(sibling.generation for sibling in newer)

    def _handle_dispatch_failures(self, now_ns: int) -> None:
        """Handles actions that failed: closes broken connections, and reports attempts that could not be started."""
        dispatcher = self._dispatcher
        broken_sessions = dispatcher.broken
        dispatcher.broken = []
        failed_starts = dispatcher.failed
        dispatcher.failed = []
        for session in broken_sessions:
            self.close(session, now_ns, is_broken=True)
        for event in failed_starts:
            self._handle(event, now_ns)

    def _handle(self, event: events.Event, now_ns: int) -> Sequence[actions.Action]:
        """Passes an event to the scheduler, queues the resulting actions and returns them."""
        self._observer.on_event(event, now_ns)
        new_actions = self.scheduler.handle(event, now_ns)
        self._actions += new_actions
        self._observer.on_answered(event, new_actions, now_ns)
        return new_actions


def _revokes_lease(new_actions: Sequence[actions.Action]) -> bool:
    """Whether any of the actions revokes a worker's lease."""
    return any(isinstance(action, actions.RevokeLease) for action in new_actions)
