"""Carries out what the scheduler wants: sends messages to workers, and publishes or discards outputs.

This is the second half of :mod:`mrcore.executors.coordinator.coordinator`, which decides when. The dispatcher drops an
action for a worker whose connection or generation has ended.

A worker says where it serves its outputs when it registers. After a recovery that address may not be known yet: the
dispatcher tells readers of an output when its holder registers, and again when the holder has moved.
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
"""Most workers whose addresses are kept. If there are more, those that moved longest ago are forgotten first."""


class Jobs(Protocol):
    """What a coordinator asks about jobs, and what it reports about them."""

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the spec of a task for a worker: the same bytes for all attempts.

        Raises:
            ProtocolError: there is none that could be sent, so the attempt fails.
        """

    def publish_output(self, attempt: AttemptId) -> None:
        """Gives an attempt's file its final name, durably. It may have that already: a recovery repeats actions.

        If a worker holds the file (:meth:`mrcore.executors.coordinator.coordinator.Coordinator.output` says where),
        whoever wants it fetches it, and then calls
        :meth:`mrcore.executors.coordinator.coordinator.Coordinator.published`.
        """

    def discard_output(self, attempt: AttemptId) -> None:
        """Removes an attempt's file from the disk that all share. A missing file is no error."""

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Reports that a job has ended. This is durable, and the outputs of a job that succeeded are published.

        Args:
            job: its name.
            outcome: a final state of jobs.
            error: why it failed, if it did.
            attempt: the attempt that ended the job, if one did.
        """

    def interrupt_job(self, job: str, error: str, attempt: AttemptId) -> None:
        """Reports that no worker can go on with a job now. It rests with its outputs until it is submitted again."""


class TellAddresses(actions.Action, frozen=True):
    """Tell attempts that read outputs of a worker where it is now."""

    worker: str


class AnswerHeartbeat(actions.Action, frozen=True):
    """Tell a worker that it was heard. The records that follow from what it said before are durable then."""

    worker: str
    generation: int
    sequence: int


class AnswerFiles(actions.Action, frozen=True):
    """Answer a worker that holds files: give it the keys of running jobs, and have it forget the others."""

    worker: str
    running: tuple[str, ...]
    others: tuple[str, ...]


class TellCopies(actions.Action, frozen=True):
    """Tell attempts that read some outputs that a worker has copies of them."""

    worker: str
    names: tuple[str, ...]


class Dispatcher:
    """Carries out actions.

    Args:
        scheduler: is asked which outputs an attempt reads.
        jobs: is asked for specs, and told of outputs and of jobs that have ended.
        secret: keys of jobs are made from it; empty: there are none.

    Attributes:
        sessions: by worker, the sessions that have proved who they are, in the order in which they came.
        granted: by worker and generation, the session that registered under it last.
        broken: sessions on which nothing can be sent any more; the caller closes them.
        failed: events of attempts that could not be started; the caller passes them to the scheduler.
        holdings: which workers hold files of which jobs.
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
        self._hosts: dict[str, str] = {}  # of the same workers
        self._partners = Partners()

    def move(self, said: wire.Register) -> bool:
        """Notes where a worker runs and serves its outputs; returns whether the address is new."""
        worker = said.worker
        addresses = said.addresses
        if self._addresses.get(worker, ()) == addresses:
            return False
        self._addresses.pop(worker, None)
        self._addresses[worker] = addresses
        self._hosts[worker] = said.host
        if len(self._addresses) > WORKERS_MAX:
            gone = next(iter(self._addresses))
            del self._addresses[gone], self._hosts[gone]
        return True

    def note_files(self, worker: str, files: Sequence[HeldFile]) -> list[actions.Action]:
        """Notes files that a worker holds; returns what has to be done when all records so far are durable.

        A worker may say anything. So it gets only the keys of jobs of which it holds an output as far as we know, and
        of copies, only those of present outputs are noted.
        """
        names = [file.name for file in files]
        named = self.holdings.add(worker, names)
        jobs = self._scheduler.ledger.jobs
        running = [job for job in named if job in jobs and not jobs[job].outcome]
        others = [job for job in named if job not in running]
        own = [job for job in running if self._scheduler.ledger.is_holder(worker, job)]
        found: list[actions.Action] = [AnswerFiles(worker, tuple(own), tuple(others))] if own or others else []
        copied = tuple([name for name in names if self._replicas(name.partition(".")[0]) > 1 and self._is_there(name)])
        if copied:
            self.holdings.note_copies(worker, copied)
            found.append(TellCopies(worker, copied))
        return found

    def _is_there(self, name: str) -> bool:
        """Whether this is the name of a committed output."""
        try:
            return self._scheduler.output(parse_output_name(name)) is not None
        except ProtocolError:  # a part of an output, which no attempt reads by its name
            return False

    def _replicas(self, job: str) -> int:
        known = self._scheduler.ledger.jobs.get(job)
        return 1 if known is None or known.outcome else known.options.replicas

    def carry_out(self, action: actions.Action) -> None:
        """Carries out an action. The records before it must be durable.

        Raises:
            Exception: whatever ``jobs`` raises.
        """
        match action:
            case actions.GrantLease():
                registered = wire.Registered(action.generation, action.lease_ns, action.heartbeat_ns)
                self._say(self.granted.get((action.worker, action.generation)), [registered])
            case actions.RevokeLease():
                for session in list(self.sessions.get(action.worker, ())):  # a zombie may speak on any of them
                    if action.generation in (session.generation, session.spoken):
                        self._say(session, [wire.LeaseLost(action.generation)])
            case AnswerHeartbeat(worker, generation, sequence):
                self._say(self.granted.get((worker, generation)), [wire.Heard(generation, sequence)])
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
                self._have_copied(action.attempt)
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
                self._tell_addresses(action.worker)
            case TellCopies():
                self._tell_copies(action)
            case _:
                raise AssertionError(f"nobody knows how to {action}")

    def _start(self, action: actions.StartAttempt) -> None:
        session = self.granted.get((action.worker, action.generation))
        if session is None:
            return
        attempt = action.attempt
        try:
            spec = self._jobs.spec(attempt.job, attempt.stage, attempt.task)
            job = self._scheduler.ledger.jobs.get(attempt.job)
            inputs = self._inputs(action.inputs)
            options = JobOptions() if job is None else job.options
            self._say(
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
        except ProtocolError as error:  # in our message, so another attempt would fail, too
            text = clipped(f"attempt {attempt} cannot be started: {error}", TEXT_MAX)
            failure = FailureClass.DEFECT
            self.failed.append(events.AttemptFailed(action.worker, action.generation, attempt, failure, text))
        else:
            if action.inputs_total:
                session.inputs_sent[attempt] = action.inputs

    def _resume(self, action: actions.ResumeAttempt) -> None:
        session = self.granted.get((action.worker, action.generation))
        if session is not None and action.inputs_total:
            session.inputs_sent[action.attempt] = action.inputs
            inputs = self._inputs(action.inputs)
            self._say(session, input_messages(action.attempt, action.generation, inputs))

    def _add_inputs(self, action: actions.AddInputs) -> None:
        session = self.granted.get((action.worker, action.generation))
        if session is not None and action.attempt in session.inputs_sent:
            session.inputs_sent[action.attempt] = _joined(session.inputs_sent[action.attempt], action.inputs)
            inputs = self._inputs(action.inputs)
            self._say(session, input_messages(action.attempt, action.generation, inputs))

    def _cancel(self, action: actions.CancelAttempt) -> None:
        session = self.granted.get((action.worker, action.generation))
        if session is not None:
            session.inputs_sent.pop(action.attempt, None)
            self._say(session, [cancel_message(action.attempt, action.generation, action.reason)])

    def _discard(self, action: actions.DiscardOutput) -> None:
        if not action.holder:
            self._jobs.discard_output(action.attempt)
            return
        if (session := self._registered(action.holder)) is not None:
            reason = CancelReason.TWIN_COMMITTED
            self._say(session, [cancel_message(action.attempt, session.generation, reason)])

    def _have_copied(self, attempt: AttemptId) -> None:
        """Has others copy an output, if its job wants that."""
        further = self._replicas(attempt.job) - 1
        output = self._scheduler.output(attempt) if further else None
        if output is None or not output.holder or output.size_bytes > COPY_BYTES_MAX:
            return
        file = self.file_of(output)
        keys = self.holdings.keys([attempt.job])
        if file is None or not keys:
            return
        for worker in self._partners.of(output.holder, further, self._hosts, lambda one: bool(self._registered(one))):
            session = self._registered(worker)
            assert session is not None
            self._say(session, [wire.CopyOutput(session.generation, file, keys[0])])

    def _tell_copies(self, action: TellCopies) -> None:
        """Tells attempts that wait for outputs of further places of them."""
        found: dict[tuple[str, int], list[InputFile]] = {}  # by job and stage
        for name in action.names:
            output = self._scheduler.output(parse_output_name(name))  # it may have been lost meanwhile
            if output is not None and output.holder != action.worker and (file := self.file_of(output)) is not None:
                found.setdefault(output.attempt[:2], []).append(file)
        for session in list(self.granted.values()) if found else ():
            for attempt, ranges in session.inputs_sent.items():
                inputs = [file for each in ranges for file in found.get((each.job, each.stage), ())]
                self._say(session, input_messages(attempt, session.generation, inputs))

    def say(self, worker: str, message: wire.FromCoordinator) -> None:
        """Sends a message to a worker, if it is registered."""
        self._say(self._registered(worker), [message])

    def _registered(self, worker: str) -> Session | None:
        """Returns the session on which a worker has a lease, if it has one."""
        sessions = list(self.sessions.get(worker, ()))
        return sessions[-1] if sessions and sessions[-1].generation else None

    def _answer_files(self, action: AnswerFiles) -> None:
        session = self._registered(action.worker)
        if session is not None and (keys := self.holdings.keys(action.running)):
            self._say(session, [wire.HeldKeys(session.generation, keys)])
            self._tell_addresses(action.worker)  # readers that it has refused without the keys, or while it was gone
        for job in action.others:
            self.holdings.end(job)
            self._forget(action.worker, job)

    def _forget(self, worker: str, job: str) -> None:
        if (session := self._registered(worker)) is not None:
            self._say(session, [wire.ForgetJob(session.generation, job)])

    def _keys(self, attempt: AttemptId) -> tuple[JobKey, ...]:
        """Returns the keys for the attempt's own output, and for all that it reads."""
        job = self._scheduler.ledger.jobs.get(attempt.job)
        read = [name for name, _ in job.specs[attempt.stage].reads_steps] if job is not None else []
        return self.holdings.keys([attempt.job, *read])

    def _tell_addresses(self, worker: str) -> None:
        """Tells attempts that read outputs of a worker its new address: they know an old one, or none."""
        found: dict[tuple[actions.InputRange, ...], list[InputFile]] = {}  # most read the same
        for session in list(self.granted.values()):
            for attempt, ranges in session.inputs_sent.items():
                if ranges not in found:
                    found[ranges] = self._inputs(ranges, worker)
                if inputs := found[ranges]:
                    self._say(session, input_messages(attempt, session.generation, inputs))

    def _inputs(self, ranges: Sequence[actions.InputRange], holder: str | None = None) -> list[InputFile]:
        """Returns outputs with their addresses, of one holder or of all; leaves out those of unknown address."""
        found: dict[AttemptId, InputFile] = {}  # an output that was made again is in the log twice
        for each in ranges:
            for output in self._scheduler.outputs(each, holder):
                if (file := self.file_of(output)) is not None:
                    found[output.attempt] = file
        return list(found.values())

    def file_of(self, output: Output) -> InputFile | None:
        """Returns an output with its addresses; None if its holder has not said yet where it is."""
        addresses = self._addresses.get(output.holder, ()) if output.holder else ()
        if output.holder and not addresses:
            return None
        name = str(output.attempt)
        copies = [self._addresses.get(worker, ()) for worker in self.holdings.copies(name, output.holder)]
        known = tuple([one for one in copies if one][:COPIES_MAX])
        return InputFile(name, output.size_bytes, encode_check(output.check), addresses, known, output.digest)

    def _say(self, session: Session | None, messages: Iterable[wire.FromCoordinator]) -> None:
        """Sends messages on a session, if it is still open."""
        if session is None or not session.open:
            return
        try:
            session.send(messages)
        except OSError:
            self.broken.append(session)


def _joined(
    told: tuple[actions.InputRange, ...], added: tuple[actions.InputRange, ...]
) -> tuple[actions.InputRange, ...]:
    """Returns one range for each stage: added outputs follow those that the attempt was told of before."""
    ranges = {(each.job, each.stage): each for each in told}
    for each in added:
        before = ranges.get((each.job, each.stage), each)
        ranges[each.job, each.stage] = actions.InputRange(each.job, each.stage, before.start, each.stop)
    return tuple(ranges.values())
