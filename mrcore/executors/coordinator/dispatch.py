"""Executes the scheduler's actions: sends messages to workers, and publishes or discards outputs.

:mod:`mrcore.executors.coordinator.coordinator` decides when an action may run. The dispatcher drops any action for a
worker whose connection or generation has ended.

When a worker registers, it reports the addresses at which it serves its outputs. After recovery these may not be known
yet, so the dispatcher notifies the readers of an output when its worker registers, and again if the addresses change.
"""

from __future__ import annotations

from typing import Protocol

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.errors import ProtocolError
from mrcore.executors.coordinator.copies import COPY_BYTES_MAX, Partners
from mrcore.executors.coordinator.holdings import Holdings
from mrcore.executors.coordinator.wire_adapter import (
    cancel_message,
    encode_check,
    input_messages,
    parse_output_name,
    start_messages,
)
from mrcore.scheduler import actions, events
from mrcore.scheduler.spec import JobOptions
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import COPIES_MAX, TEXT_MAX, InputFile, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.executors.coordinator.session import Session
    from mrcore.scheduler.scheduler import Output, Scheduler
    from mrcore.wire.cluster_fields import HeldFile, JobKey

WORKERS_MAX = 1 << 16
"""The maximum number of workers whose addresses are kept. The least recently updated entry is dropped first."""


class Jobs(Protocol):
    """The callbacks through which a coordinator gets task specs and reports outputs and job outcomes."""

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the encoded spec of a task, which is the same for all its attempts.

        Raises:
            ProtocolError: no valid spec can be sent, so the attempt fails.
        """

    def publish_output(self, attempt: AttemptId) -> None:
        """Durably renames an attempt's file to its final name. Must be idempotent, since recovery repeats actions.

        If the file is on a worker's disk (:meth:`mrcore.executors.coordinator.coordinator.Coordinator.output` returns
        its address), its consumer fetches it and then calls
        :meth:`mrcore.executors.coordinator.coordinator.Coordinator.published`.
        """

    def discard_output(self, attempt: AttemptId) -> None:
        """Removes an attempt's file from shared storage, if it exists."""

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Reports that a job has ended. The outcome is durable, and a successful job's outputs are published.

        Args:
            job: the job's name.
            outcome: ``succeeded``, ``failed`` or ``cancelled``.
            error: the error message if the job failed.
            attempt: the attempt that caused the failure, if any.
        """

    def interrupt_job(self, job: str, error: str, attempt: AttemptId | None) -> None:
        """Reports that a job cannot go on at present. It pauses and keeps its outputs until resubmitted."""


class TellAddresses(actions.Action, frozen=True):
    """Send a worker's current addresses to the attempts that read its outputs."""

    worker: str


class AnswerHeartbeat(actions.Action, frozen=True):
    """Acknowledge a heartbeat. This confirms that the records caused by the worker's earlier messages are durable."""

    worker: str
    generation: int
    sequence: int


class AnswerFiles(actions.Action, frozen=True):
    """Reply to a worker's file list: send the access keys of ``running`` jobs, and have it delete ``others``."""

    worker: str
    running: tuple[str, ...]
    others: tuple[str, ...]


class TellCopies(actions.Action, frozen=True):
    """Notify the attempts that read the named outputs that a worker has replicas of them."""

    worker: str
    names: tuple[str, ...]


class Dispatcher:
    """Executes the scheduler's actions by sending messages to workers and calling ``jobs``.

    Args:
        scheduler: provides the committed outputs that each attempt reads.
        jobs: provides task specs, and is notified of outputs and ended jobs.
        secret: the secret from which job access keys are derived; empty if no keys are used.

    Attributes:
        sessions: the authenticated sessions of each worker, oldest first.
        granted: the session that most recently registered each (worker, generation).
        broken: sessions on which a send has failed. The caller closes them.
        failed: failure events for attempts that could not be started. The caller passes them to the scheduler.
        holdings: which workers store files of which jobs.
    """

    def __init__(self, scheduler: Scheduler, jobs: Jobs, secret: bytes = b"") -> None:
        self._scheduler = scheduler
        self._jobs = jobs
        self.sessions: dict[str, dict[Session, None]] = {}
        self.granted: dict[tuple[str, int], Session] = {}
        self.broken: list[Session] = []
        self.failed: list[events.AttemptFailed] = []
        self.holdings = Holdings(secret)
        self._addresses: dict[str, tuple[str, ...]] = {}  # by worker
        self._hosts: dict[str, str] = {}  # has the same keys as _addresses
        self._partners = Partners()

    def update_addresses(self, registration: wire.Register) -> bool:
        """Records a registering worker's host and data addresses. Returns whether the addresses have changed."""
        worker = registration.worker
        addresses = registration.addresses
        if self._addresses.get(worker, ()) == addresses:
            return False
        self._addresses.pop(worker, None)
        self._addresses[worker] = addresses
        self._hosts[worker] = registration.host
        if len(self._addresses) > WORKERS_MAX:
            oldest = next(iter(self._addresses))
            del self._addresses[oldest], self._hosts[oldest]
        return True

    def note_files(self, worker: str, files: Sequence[HeldFile]) -> list[actions.Action]:
        """Records the files that a worker reports. Returns actions to execute once all records so far are durable.

        The report is untrusted. The worker only gets the access keys of jobs for which the ledger lists it as storing
        an output, and only replicas of currently committed outputs are recorded.
        """
        names = [file.name for file in files]
        reported_jobs = self.holdings.add(worker, names)
        jobs = self._scheduler.ledger.jobs
        running_jobs = [job for job in reported_jobs if job in jobs and not jobs[job].outcome]
        stale_jobs = [job for job in reported_jobs if job not in running_jobs]
        authorized_jobs = [job for job in running_jobs if self._scheduler.ledger.is_holder(worker, job)]
        replies: list[actions.Action] = []
        if authorized_jobs or stale_jobs:
            replies.append(AnswerFiles(worker, tuple(authorized_jobs), tuple(stale_jobs)))
        replicated = tuple(
            [name for name in names if self._replicas(name.partition(".")[0]) > 1 and self._is_committed_output(name)]
        )
        if replicated:
            self.holdings.note_copies(worker, replicated)
            replies.append(TellCopies(worker, replicated))
        return replies

    def _is_committed_output(self, name: str) -> bool:
        """Whether this is the name of a committed output."""
        try:
            return self._scheduler.output(parse_output_name(name)) is not None
        except ProtocolError:  # a part file of an output, which attempts never read by name
            return False

    def _replicas(self, job: str) -> int:
        """Returns a job's replication factor, or 1 if the job is not running."""
        job_ledger = self._scheduler.ledger.jobs.get(job)
        return 1 if job_ledger is None or job_ledger.outcome else job_ledger.options.replicas

    def carry_out(self, action: actions.Action) -> None:
        """Executes one action. All journal records before it must be durable.

        Raises:
            Exception: whatever ``jobs`` raises.
        """
        match action:
            case actions.GrantLease():
                registered = wire.Registered(action.generation, action.lease_ns, action.heartbeat_ns)
                self._send_messages(self.granted.get((action.worker, action.generation)), [registered])
            case actions.RevokeLease():
                # A fenced worker may use any of its sessions.
                for session in list(self.sessions.get(action.worker, ())):
                    if action.generation in (session.generation, session.spoken):
                        self._send_messages(session, [wire.LeaseLost(action.generation)])
            case AnswerHeartbeat(worker, generation, sequence):
                self._send_messages(self.granted.get((worker, generation)), [wire.Heard(generation, sequence)])
            case actions.StartAttempt():
                self._start(action)
            case actions.ResumeAttempt():
                self._resume(action)
            case actions.AddInputs():
                self._add_inputs(action)
            case actions.CancelAttempt():
                self._cancel(action)
            case actions.PublishOutput():
                self._jobs.publish_output(action.attempt)
                self._replicate_output(action.attempt)
            case actions.DiscardOutput():
                self._discard(action)
            case actions.EndJob():
                self._jobs.end_job(action.job, action.outcome, action.error, action.attempt)
                for worker in self.holdings.end(action.job):
                    self._forget(worker, action.job)
            case actions.InterruptJob():
                self._jobs.interrupt_job(action.job, action.error, action.attempt)
            case AnswerFiles():
                self._answer_files(action)
            case TellAddresses():
                self._announce_addresses(action.worker)
            case TellCopies():
                self._announce_replicas(action)
            case _:
                raise AssertionError(f"the dispatcher has no handler for action {action}")

    def _start(self, action: actions.StartAttempt) -> None:
        """Sends a worker the spec and inputs of an attempt, or adds to ``failed`` if the message is invalid."""
        session = self.granted.get((action.worker, action.generation))
        if session is None:
            return
        attempt = action.attempt
        try:
            spec = self._jobs.spec(attempt.job, attempt.stage, attempt.task)
            job = self._scheduler.ledger.jobs.get(attempt.job)
            inputs = self._inputs(action.inputs)
            options = JobOptions() if job is None else job.options
            self._send_messages(
                session,
                start_messages(
                    action,
                    spec,
                    inputs,
                    self._keys(attempt),
                    is_checked=options.verify_tasks > 0,
                    has_digests=options.has_digests,
                ),
            )
        except ProtocolError as error:  # the coordinator's own message is invalid, so a retry would fail too
            text = clipped(f"attempt {attempt} cannot be started: {error}", TEXT_MAX)
            failure = FailureClass.DEFECT
            self.failed.append(events.AttemptFailed(action.worker, action.generation, attempt, failure, text))
        else:
            if action.inputs_total:
                session.inputs_sent[attempt] = action.inputs

    def _resume(self, action: actions.ResumeAttempt) -> None:
        """Resends the available inputs of an attempt that continues after its worker reconnected."""
        session = self.granted.get((action.worker, action.generation))
        if session is not None and action.inputs_total:
            session.inputs_sent[action.attempt] = action.inputs
            inputs = self._inputs(action.inputs)
            self._send_messages(session, input_messages(action.attempt, action.generation, inputs))

    def _add_inputs(self, action: actions.AddInputs) -> None:
        """Sends newly committed inputs to a running attempt."""
        session = self.granted.get((action.worker, action.generation))
        if session is not None and action.attempt in session.inputs_sent:
            session.inputs_sent[action.attempt] = _extend_ranges(session.inputs_sent[action.attempt], action.inputs)
            inputs = self._inputs(action.inputs)
            self._send_messages(session, input_messages(action.attempt, action.generation, inputs))

    def _cancel(self, action: actions.CancelAttempt) -> None:
        session = self.granted.get((action.worker, action.generation))
        if session is not None:
            session.inputs_sent.pop(action.attempt, None)
            self._send_messages(session, [cancel_message(action.attempt, action.generation, action.reason)])

    def _discard(self, action: actions.DiscardOutput) -> None:
        """Removes an output from shared storage, or asks the worker that stores it to remove it."""
        if not action.holder:
            self._jobs.discard_output(action.attempt)
            return
        if (session := self._registered_session(action.holder)) is not None:
            reason = CancelReason.TWIN_COMMITTED
            self._send_messages(session, [cancel_message(action.attempt, session.generation, reason)])

    def _replicate_output(self, attempt: AttemptId) -> None:
        """Asks other workers to copy a committed output, if its job requests replicas."""
        extra_replicas = self._replicas(attempt.job) - 1
        output = self._scheduler.output(attempt) if extra_replicas else None
        if output is None or not output.holder or output.size_bytes > COPY_BYTES_MAX:
            return
        file = self.file_of(output)
        keys = self.holdings.keys([attempt.job])
        if file is None or not keys:
            return
        for worker in self._partners.of(
            output.holder, extra_replicas, self._hosts, lambda name: bool(self._registered_session(name))
        ):
            session = self._registered_session(worker)
            assert session is not None
            self._send_messages(session, [wire.CopyOutput(session.generation, file, keys[0])])

    def _announce_replicas(self, action: TellCopies) -> None:
        """Sends the addresses of new replicas to the attempts that read those outputs."""
        files_by_stage: dict[tuple[str, int], list[InputFile]] = {}  # keyed by (job, stage)
        for name in action.names:
            output = self._scheduler.output(parse_output_name(name))  # it may have been lost meanwhile
            if output is not None and output.holder != action.worker and (file := self.file_of(output)) is not None:
                files_by_stage.setdefault(output.attempt[:2], []).append(file)
        if not files_by_stage:
            return
        for session in list(self.granted.values()):
            for attempt, ranges in session.inputs_sent.items():
                inputs = [
                    file
                    for input_range in ranges
                    for file in files_by_stage.get((input_range.job, input_range.stage), ())
                ]
                self._send_messages(session, input_messages(attempt, session.generation, inputs))

    def say(self, worker: str, message: wire.FromCoordinator) -> None:
        """Sends a message to a worker, if it is registered."""
        self._send_messages(self._registered_session(worker), [message])

    def _registered_session(self, worker: str) -> Session | None:
        """Returns a worker's newest session if the worker is registered on it, and otherwise None."""
        sessions = list(self.sessions.get(worker, ()))
        return sessions[-1] if sessions and sessions[-1].generation else None

    def _answer_files(self, action: AnswerFiles) -> None:
        """Sends a worker the access keys for its files of running jobs, and has it delete those of other jobs."""
        session = self._registered_session(action.worker)
        if session is not None and (keys := self.holdings.keys(action.running)):
            self._send_messages(session, [wire.HeldKeys(session.generation, keys)])
            # Some readers may have failed while the worker was away or lacked the keys. Let them retry.
            self._announce_addresses(action.worker)
        for job in action.others:
            self.holdings.end(job)
            self._forget(action.worker, job)

    def _forget(self, worker: str, job: str) -> None:
        """Asks a worker, if it is registered, to delete its files of a job."""
        if (session := self._registered_session(worker)) is not None:
            self._send_messages(session, [wire.ForgetJob(session.generation, job)])

    def _keys(self, attempt: AttemptId) -> tuple[JobKey, ...]:
        """Returns the access keys of an attempt's own job and of every job whose outputs it reads."""
        job = self._scheduler.ledger.jobs.get(attempt.job)
        source_jobs = [name for name, _ in job.specs[attempt.stage].reads_steps] if job is not None else []
        return self.holdings.keys([attempt.job, *source_jobs])

    def _announce_addresses(self, worker: str) -> None:
        """Sends a worker's current addresses to all attempts that read its outputs."""
        inputs_cache: dict[tuple[actions.InputRange, ...], list[InputFile]] = {}  # most attempts read the same ranges
        for session in list(self.granted.values()):
            for attempt, ranges in session.inputs_sent.items():
                if ranges not in inputs_cache:
                    inputs_cache[ranges] = self._inputs(ranges, worker)
                if inputs := inputs_cache[ranges]:
                    self._send_messages(session, input_messages(attempt, session.generation, inputs))

    def _inputs(self, ranges: Sequence[actions.InputRange], holder: str | None = None) -> list[InputFile]:
        """Returns the outputs in ``ranges`` whose location is known, optionally only those stored on ``holder``."""
        files: dict[AttemptId, InputFile] = {}  # deduplicates, since a recomputed output is in the commit log twice
        for input_range in ranges:
            for output in self._scheduler.outputs(input_range, holder):
                if (file := self.file_of(output)) is not None:
                    files[output.attempt] = file
        return list(files.values())

    def file_of(self, output: Output) -> InputFile | None:
        """Returns an output with the addresses to fetch it from, or None if its worker's address is not known yet."""
        addresses = self._addresses.get(output.holder, ()) if output.holder else ()
        if output.holder and not addresses:
            return None
        name = str(output.attempt)
        copies = [self._addresses.get(worker, ()) for worker in self.holdings.copies(name, output.holder)]
        replica_addresses = tuple([replica for replica in copies if replica][:COPIES_MAX])
        return InputFile(
            name, output.size_bytes, encode_check(output.check), addresses, replica_addresses, output.digest
        )

    def _send_messages(self, session: Session | None, messages: Iterable[wire.FromCoordinator]) -> None:
        """Sends messages on a session if it is open. Adds the session to ``broken`` if that fails."""
        if session is None or not session.open:
            return
        try:
            session.send(messages)
        except OSError:
            self.broken.append(session)


def _extend_ranges(
    sent: tuple[actions.InputRange, ...], added: tuple[actions.InputRange, ...]
) -> tuple[actions.InputRange, ...]:
    """Returns one input range per stage, extending each range in ``sent`` by the matching range in ``added``."""
    ranges = {(input_range.job, input_range.stage): input_range for input_range in sent}
    for input_range in added:
        earlier = ranges.get((input_range.job, input_range.stage), input_range)
        ranges[input_range.job, input_range.stage] = actions.InputRange(
            input_range.job, input_range.stage, earlier.start, input_range.stop
        )
    return tuple(ranges.values())
