"""The coordinator, without sockets, threads or a clock: it drives the scheduler, the journal and the connections.

The caller owns the transport and the time, and makes its calls from one thread:

1. ``Coordinator(...)`` goes on from what its log has. When it returns, it has carried out the first actions.
2. The caller passes a new connection to ``accept``, its bytes to ``receive`` and its end to ``close``. It calls
   ``tick`` every ``SchedulerConfig.tick_ns``, and ``submit`` and ``cancel`` for jobs.
3. These calls send and publish nothing, except the answers of a handshake. Soon after them the caller calls ``flush``:
   it appends all records, syncs them once, and only then carries out the other actions, in their order. A submitted job
   is safe when ``flush`` has returned. Before that, ``hasten`` may start attempts that need no record.
4. **Any error except UsageError ends this coordinator**, whether it comes from the journal, the disk or the outputs. An
   action is carried out only when the records before it are durable, so a new coordinator on the same disk can go on
   where this one ended. The caller need not close this one first, because it has promised nothing that is not synced.
5. An error of a peer ends only its connection; the observer is told.

A worker's name is the identity that its handshake proved. A connection has one registration at a time, the last, and a
registration belongs to one connection: when the connection ends, nothing more counts that is said under its generation.
If the connection broke, the worker may register on another one and go on with what it runs. The coordinator accepts
messages of any generation on any connection of the worker, because the scheduler ignores those of old generations.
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
    from mrcore.scheduler.records import Loose, Record
    from mrcore.scheduler.spec import StageSpec
    from mrcore.wire.cluster_fields import InputFile, JobKey
    from mrcore.wire.handshake import Peer


class Batch(NamedTuple):
    """The actions since the last batch, and the records among them, which must be durable before the rest is done."""

    actions: list[actions.Action]
    records: list[Record]


class Coordinator:
    """One life of a coordinator.

    Args:
        log: has what coordinators before it have decided. It belongs to this one from now on.
        settings: for this life; another life may have others.
        jobs: gives the specs of tasks and takes their outputs.
        now_ns: the time of a clock that never goes back while this coordinator lives.
        observer: hears everything that this coordinator does.

    Raises:
        MrcoreError: the log has failed.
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
        """Takes a new connection. If too many peers have not yet proved who they are, closes this one at once."""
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
        """Takes a connection of a worker that has proved elsewhere who it is."""
        session = Session(connection, self._settings.clock, peer=peer)
        self._dispatcher.sessions.setdefault(session.worker, {})[session] = None
        return session

    def receive(self, session: Session, data: bytes, now_ns: int) -> None:
        """Takes bytes that have come, and handles the messages that they complete."""
        try:
            for message in session.receive(data, now_ns) if session.open else ():
                self._take(session, message, now_ns)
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
        """Ends a connection, and the generation that was registered on it. A second call does nothing.

        Args:
            session: of the connection.
            now_ns: the time.
            is_broken: the connection broke, so the worker may live, and its attempts go on for as long as its lease.
                Otherwise its stream has ended in order, as that of a dead process does, and its attempts are over.
        """
        if not session.open:
            return
        session.open = False
        session.connection.close()
        self._unauthenticated.pop(session, None)
        out = self._dispatcher
        siblings = out.sessions.get(session.worker, {})
        siblings.pop(session, None)
        if not siblings:
            out.sessions.pop(session.worker, None)
        if session.generation:
            del out.granted[session.worker, session.generation]
            cause = events.EndCause.BROKEN if is_broken else events.EndCause.DISCONNECTED
            self._handle(events.WorkerEnded(session.worker, session.generation, cause), now_ns)

    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None:
        """Ends the connection of a dead process. Its attempts count as failed; :meth:`close` only counts them as lost.

        This also holds if the connection broke before.

        Args:
            session: the session of its connection.
            text: how the process ended.
            record: the record that it was reading, as named by
                :func:`mrcore.executors.coordinator.wire_adapter.record_name`; empty if that is not known.
        """
        if session.generation:
            cause = events.EndCause.PROCESS_ENDED
            self._handle(events.WorkerEnded(session.worker, session.generation, cause, record, text), now_ns)
        self.close(session, now_ns)

    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None:
        """Renews the lease of a worker that sends no heartbeats, because the system says that its process works."""
        if session.open and session.generation:
            said = tuple([(attempt, 0) for attempt in running])
            self._handle(events.HeartbeatReceived(session.worker, session.generation, said), now_ns)

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has run out and the worker has not come back."""
        return self.scheduler.is_lost(worker)

    def report_lost(self, output: AttemptId, reason: LossReason, now_ns: int, *, is_sure: bool = False) -> None:
        """Reports that a committed output cannot be read. Its task runs again if somebody needs the output."""
        self._handle(events.FetchFailed("", 0, output, reason, is_sure), now_ns)

    def output(self, attempt: AttemptId) -> InputFile | None:
        """Returns name, size, check and addresses of a committed output of a running job.

        None: it is lost, or its holder has not said yet where it is.
        """
        output = self.scheduler.output(attempt)
        return None if output is None else self._dispatcher.file_of(output)

    def copies_of(self, attempt: AttemptId, holder: str) -> list[str]:
        """Returns the workers that have a copy of an output, besides its holder."""
        return self._dispatcher.holdings.copies(str(attempt), holder)

    def key_of(self, job: str) -> JobKey | None:
        """Returns the key with which outputs of a job can be fetched; None: all workers share a disk."""
        return next(iter(self._dispatcher.holdings.keys([job])), None)

    def say(self, worker: str, message: wire.FromCoordinator) -> None:
        """Sends a worker a message that changes nothing here, if it is registered."""
        self._dispatcher.say(worker, message)

    def published(self, attempt: AttemptId, now_ns: int) -> None:
        """Notes that a committed output is where all who want it can have it, so that its holder may go away."""
        self._handle(events.OutputPublished(attempt), now_ns)

    def tick(self, now_ns: int) -> None:
        """Ends handshakes that take too long, and tells the scheduler the time."""
        for session in list(self._unauthenticated):
            try:
                session.check_patience(now_ns)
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
        """Submits a job. A job that already runs does not begin again, but takes the new options.

        Raises:
            UsageError: the job cannot be run.
        """
        check_submission(job, stages, options)
        self._handle(events.JobSubmitted(job, stages, options, payload, finished), now_ns)

    def keep(self, record: Loose) -> None:
        """Writes a record that the scheduler does not need; the observer hears when it is durable."""
        self._actions += self.scheduler.keep(record)

    def cancel(self, job: str, now_ns: int) -> None:
        """Cancels a job."""
        self._handle(events.JobCancelled(job), now_ns)

    def flush(self, now_ns: int) -> None:
        """Writes the records that wait, then carries out the actions: :meth:`take`, :meth:`write`, :meth:`carry_out`.

        Repeats this until no action is left, because carrying out one may lead to others.

        Raises:
            MrcoreError: the journal failed, which ends this coordinator.
        """
        while (batch := self.take()) is not None:
            self.write(batch)
            self.carry_out(batch, now_ns)

    @property
    def can_linger(self) -> bool:
        """Whether nothing waits but results of tasks beside which others still run. A worker can say them again."""
        return all(isinstance(one, actions.PublishOutput) or self._is_early(one) for one in self._actions)

    def _is_early(self, action: actions.Action) -> bool:
        record = action.record if isinstance(action, actions.AppendJournal) else None
        return isinstance(record, AttemptCommitted) and not self.scheduler.is_done(record.id)

    def hasten(self, now_ns: int) -> None:
        """Starts those of the attempts that wait for whose start no record has to be durable."""
        early, self._actions = self._early.pick(self._actions)
        for action in early:
            self._observer.on_action(action, now_ns)
            self._dispatcher.carry_out(action)
        self._take_back(now_ns)

    def take(self) -> Batch | None:
        """Returns the actions that wait, or None. Later actions belong to the next batch."""
        if not self._actions:
            return None
        batch = self._actions
        self._actions = []
        self._early.wait(batch)
        return Batch(batch, [action.record for action in batch if isinstance(action, actions.AppendJournal)])

    def write(self, batch: Batch) -> None:
        """Makes the records of a batch durable. Any thread may do this, one batch at a time, while all else goes on.

        Raises:
            MrcoreError: the journal failed, which ends this coordinator.
        """
        self._log.append(map(encode_record, batch.records))

    def carry_out(self, batch: Batch, now_ns: int) -> None:
        """Carries out the actions of a batch, whose records must be written. Errors are those of :meth:`write`."""
        self._early.go_on()
        for record in batch.records:
            self._observer.on_record_durable(record)
        for action in batch.actions:
            if not isinstance(action, actions.AppendJournal):
                self._observer.on_action(action, now_ns)
                self._dispatcher.carry_out(action)
        self._take_back(now_ns)
        if self._actions:
            return
        if self._log.size > max(self._settings.compact_bytes, 2 * self._snapshot_bytes):
            snapshot = self.scheduler.snapshot()  # covers the records in the journal, and no others
            self._snapshot_bytes = len(snapshot)
            if self._log.compact(snapshot):
                self._observer.on_compacted(snapshot)

    def stop(self, now_ns: int) -> None:
        """Ends this life in order: carries out the actions that wait, and closes all connections and the journal."""
        try:
            self.flush(now_ns)
        finally:
            for session in [
                *self._unauthenticated,
                *(one for some in self._dispatcher.sessions.values() for one in some),
            ]:
                session.open = False
                session.connection.close()
            self._log.close()

    def abandon(self) -> None:
        """Ends this life as a crash would, except that another coordinator may open the directory at once."""
        self._log.abandon()

    # Messages from workers

    def _take(self, session: Session, message: wire.FromWorker, now_ns: int) -> None:
        event = event_of(message, session.worker)
        self._observer.on_message(session.worker, message, now_ns)
        if isinstance(message, wire.Register):
            assert event is not None
            self._register(session, message, event, now_ns)
            return
        if isinstance(message, wire.Aside):
            return  # this is the observer's business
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
            made = self._handle(event, now_ns)
            if isinstance(message, wire.Heartbeat) and self._settings.answers_heartbeats and not _is_refused(made):
                self._actions.append(AnswerHeartbeat(session.worker, message.generation, message.sequence))

    def _register(self, session: Session, message: wire.Register, event: events.Event, now_ns: int) -> None:
        """Registers a worker. Its last generation on this connection is over, and its address may be new."""
        if self._is_late(session):
            self.close(session, now_ns, is_broken=True)
            return
        worker = session.worker
        out = self._dispatcher
        out.granted.pop((worker, session.generation), None)
        session.generation = 0
        session.inputs_sent.clear()
        out.holdings.begin_anew(worker)
        for action in self._handle(event, now_ns):
            if isinstance(action, actions.GrantLease) and action.worker == worker:
                session.generation = action.generation
                out.granted[worker, action.generation] = session
        if out.move(message):
            self._actions.append(TellAddresses(worker))

    def _is_late(self, session: Session) -> bool:
        """Whether a worker has registered on a newer connection than this one, and so has given this one up."""
        siblings = list(self._dispatcher.sessions.get(session.worker, ()))
        newer = siblings[siblings.index(session) + 1 :] if session in siblings else ()
        return any(one.generation for one in newer)

    def _take_back(self, now_ns: int) -> None:
        """Handles actions that failed: closes broken connections, and reports attempts that could not be started."""
        out = self._dispatcher
        broken = out.broken
        out.broken = []
        failed = out.failed
        out.failed = []
        for session in broken:
            self.close(session, now_ns, is_broken=True)
        for event in failed:
            self._handle(event, now_ns)

    def _handle(self, event: events.Event, now_ns: int) -> Sequence[actions.Action]:
        self._observer.on_event(event, now_ns)
        made = self.scheduler.handle(event, now_ns)
        self._actions += made
        self._observer.on_answered(event, made, now_ns)
        return made


def _is_refused(made: Sequence[actions.Action]) -> bool:
    """Whether the scheduler has answered that a generation is over."""
    return any(isinstance(action, actions.RevokeLease) for action in made)
