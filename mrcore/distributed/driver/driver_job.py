"""A driver's side of its job in a cluster: it submits steps, keeps their books, and fetches their outputs.

The coordinator tells it the records of the journal that are about its steps, so it has the same ledger of them. What it
waits for when a connection breaks, it asks for again on the next one.
"""

from __future__ import annotations

import contextlib
import functools
import threading
from types import MappingProxyType
from typing import NamedTuple

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.distributed.builds import own_build
from mrcore.distributed.contained import told
from mrcore.distributed.driver.arriving_outputs import ArrivingOutputs
from mrcore.distributed.driver.checked_jobs import hear_checks
from mrcore.distributed.driver.job_runs import shown_attempt
from mrcore.engine.spec import OTHER_VERSION
from mrcore.errors import InputUnavailableError, MrcoreError, ProtocolError
from mrcore.executors.base import error_of
from mrcore.executors.job_events import Noted, WorkerBegan
from mrcore.executors.local.attempt_reports import AttemptReports
from mrcore.scheduler.ledger import JobLedger, Ledger, decode_ledger
from mrcore.scheduler.records import AnswerGiven, AttemptCommitted, OutputLost, WorkerEvicted, decode_record
from mrcore.scheduler.spec import NO_BUILD
from mrcore.storage.inputs.blobs import name_of_bytes, read_piece
from mrcore.wire import cluster_messages as said
from mrcore.wire import driver_messages as wire
from mrcore.wire.blob_messages import PIECE_BYTES, AskPiece, BlobPiece
from mrcore.wire.cluster_messages import FROM_WORKER
from mrcore.wire.handshake import is_rejection

TYPE_CHECKING = False
if TYPE_CHECKING:
    import queue
    import ssl
    from collections.abc import Callable, Mapping

    from mrcore.distributed.driver.driver_link import DriverLink, LinkOwner
    from mrcore.distributed.driver.submissions import Submission
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.local.step_tasks import StepTasks
    from mrcore.net.event_loop import EventLoop
    from mrcore.scheduler.records import Record

WARNINGS_MAX = 100
FAULTS_TOLD_MAX = 5


class Cluster(NamedTuple):
    """How a driver reaches a cluster.

    Attributes:
        link: makes the connection of a job to the coordinator.
        tls: for connections to the workers' data ports.
        replicas: how many workers are to have each output that others read.
        hedge: whether readers ask others for outputs that are late.
        detours: by the address of a data port that the driver cannot reach, one that leads there.
        verify_tasks: how many further workers run each task, and have to agree.
        proves: whether the coordinators sign what a job has come to.
    """

    link: Callable[[EventLoop, wire.OpenJob, LinkOwner], DriverLink]
    tls: ssl.SSLContext | None
    replicas: int = 1
    hedge: bool = True
    detours: Mapping[str, str] = MappingProxyType({})
    verify_tasks: int = 0
    proves: bool = False

    def led(self, message: wire.OutputAt) -> wire.OutputAt:
        """Returns where an output is, by addresses that lead there from this machine."""
        first, *others = [
            tuple([self.detours.get(one, one) for one in places])
            for places in (message.file.addresses, *message.file.copies)
        ]
        file = msgspec.structs.replace(message.file, addresses=first, copies=tuple(others))
        return msgspec.structs.replace(message, file=file)


class _Step(NamedTuple):
    tasks: StepTasks
    submission: Submission
    stays: bool  # its outputs are fetched only when somebody asks for them


class DriverJob:
    """See the module. The thread that wants the job makes it; all later calls are made on the thread of the loop.

    Args:
        name: of the job; those of its steps begin with it.
        cluster: where it runs.
        folder: outputs come here.
        sync: whether they have to be durable then.
        watcher: is told what happens.
        opened: gets the answer each time that the job is open, or the error that keeps it from that.

    Attributes:
        left: set when the job is over, and no worker runs anything of it.
    """

    def __init__(
        self,
        name: str,
        cluster: Cluster,
        folder: bytes,
        loop: EventLoop,
        watcher: Watcher,
        opened: queue.SimpleQueue[wire.JobOpened | MrcoreError],
        *,
        sync: bool = False,
    ) -> None:
        self.name = name
        self._cluster = cluster
        self._loop = loop
        self._watcher = watcher
        self._opened = opened
        self.left = threading.Event()
        self._steps: dict[str, _Step] = {}
        self._tasks: dict[str, StepTasks] = {}  # the same, for reports
        self._ledgers: dict[str, Ledger] = {}
        self._outdated: dict[str, None] = {}  # steps of whose records some may have come while there was no connection
        self._reports = AttemptReports(watcher, self._tasks, shown_attempt)
        self._warned: set[str] = set()  # workers' notes of libraries
        self._workers: dict[str, str] = {}  # their hosts
        self._fetched_by_workers = 0  # bytes
        self._faulty: set[str] = set()  # workers of whose local faults the user was told
        self._latest: dict[tuple[str, int, int], AttemptId] = {}  # by task, the attempt that began last
        self._blobs: dict[str, bytes] = {}  # by name, the path of the file
        self._unwritten = b""
        self._wanted: dict[AttemptId, list[Callable[[], None]]] = {}  # outputs, and who waits for them
        self._lost: dict[tuple[str, int], list[Callable[[], None]]] = {}  # by step and task, of outputs made again
        self._arriving = ArrivingOutputs(folder, loop, self, cluster.tls, sync=sync, hedge=cluster.hedge)
        self._waits: dict[str, str] = {}  # by step, why it waits; with an empty name, why there is no connection
        opening = wire.OpenJob(name, own_build())
        self._link: DriverLink
        loop.soon(lambda: self._begin(opening))

    def _begin(self, opening: wire.OpenJob) -> None:
        self._link = self._cluster.link(self._loop, opening, self)

    # ---- what the executor wants ----------------------------------------------------------------

    @property
    def network_bytes(self) -> dict[str, int]:
        """How many bytes of outputs have gone from workers to workers, and to this process. Any thread may ask."""
        return {"network_between_workers": self._fetched_by_workers, "network_to_driver": self._arriving.fetched_bytes}

    def offer(self, blobs: dict[str, bytes], unwritten: bytes = b"") -> None:
        """Names files that the coordinator may ask for, and sends it the job's unwritten blob, if there is one."""
        self._blobs.update(blobs)
        self._unwritten = unwritten
        self._send_unwritten()

    def _send_unwritten(self) -> None:
        if self._unwritten:
            self._link.say(BlobPiece(name_of_bytes(self._unwritten), 0, self._unwritten))

    def submit(self, tasks: StepTasks, submission: Submission, *, stays: bool) -> None:
        """Has the tasks of a step run. Their results come to the inbox of ``tasks``."""
        self._steps[tasks.name] = _Step(tasks, submission, stays)
        self._tasks[tasks.name] = tasks
        self._link.submit(tasks.name, submission)

    def want(self, step: str, task: int, then: Callable[[], None]) -> None:
        """Fetches the output of a task that was done, and calls ``then`` when it is here.

        If the output is lost, the task is done again.
        """
        output = self._committed(step, task)
        if output.attempt < 0:
            self._lost.setdefault((step, task), []).append(then)
            self._ask_again(step, task)
            return
        self._wanted.setdefault(output, []).append(then)
        self._link.say(wire.WantOutput(output))

    def error_of(self, step: str) -> MrcoreError | None:
        """Returns why a step has failed; None: it has not. Any thread may call this."""
        known = self._steps.get(step)
        return None if known is None else known.tasks.error

    def _committed(self, step: str, task: int) -> AttemptId:
        """Returns the attempt whose output is that of a task. Its number is below 0 if there is none."""
        return AttemptId(step, 0, task, self._ledgers[step].jobs[step].stages[0].attempts[task])

    def prove(self, step: str, told: Callable[[object], None]) -> None:
        """See :meth:`mrcore.distributed.driver.driver_link.DriverLink.prove`."""
        self._link.prove(step, self._ledgers[step].jobs[step].stages[0], told)

    def end(self, step: str) -> None:
        """Forgets a step, whose outputs nobody needs any more."""
        self._link.say(wire.EndStep(step))
        for known in (self._steps, self._tasks, self._ledgers):
            known.pop(step, None)
        self._latest = {task: attempt for task, attempt in self._latest.items() if task[0] != step}
        self._arriving.forget(step)

    def leave(self, keeping: wire.Keeping, *, rests: bool) -> None:
        """Leaves the job. ``left`` is set when the coordinator has taken note, and no worker runs a task of it.

        Args:
            rests: steps that are not complete run no tasks, until a later run submits them again.
        """
        if rests:
            for name, step in list(self._steps.items()):
                if name not in self._ledgers:
                    self.end(name)
                elif not _is_complete(self._ledgers[name].jobs[name]):
                    options = msgspec.structs.replace(step.submission.options, build=NO_BUILD)
                    resting = msgspec.structs.replace(step.submission, options=options)
                    self._link.submit(name, resting)
        self._steps.clear()
        self._tasks.clear()
        if not self._link.say(wire.LeaveJob(keeping)):
            self.left.set()

    def close(self) -> None:
        """Ends the connection."""
        self._link.close()
        self._arriving.close()

    # ---- what the coordinator says: see mrcore.distributed.driver.driver_link.LinkOwner ---------------------

    def link_failed(self, error: MrcoreError) -> None:
        """Tells the executor, which decides how long it waits."""
        self._opened.put(error)
        self._note_wait("", str(error))
        if is_rejection(error):
            self.stuck(error)

    def stuck(self, error: MrcoreError) -> None:
        """Fails all steps."""
        for step in self._steps.values():
            step.tasks.error = step.tasks.error or error
            step.tasks.inbox.put(("failed", error))

    def take(self, message: wire.ToDriver) -> None:
        """Takes a message. If that fails, this job has failed, and others in the program go on."""
        try:
            self._take(message)
        except ProtocolError:  # the connection is of no more use
            raise
        except Exception as error:  # workers may give anything for a result
            self.stuck(MrcoreError(f"invalid message from the cluster: {told(error)}: see the workers' logs"))

    def _take(self, message: wire.ToDriver) -> None:
        match message:
            case wire.JobOpened():
                self._opened.put(message)
                self._note_wait("", "")
                self._outdated = dict.fromkeys(self._steps)
                self._send_unwritten()
                for step in self._steps.values():
                    self._link.submit(step.tasks.name, step.submission)
                for output in self._wanted:
                    self._link.say(wire.WantOutput(output))
                for one in self._lost:
                    self._ask_again(*one)
            case AskPiece():
                data = b""
                with contextlib.suppress(KeyError, OSError):  # without it, the coordinator refuses the step
                    data = read_piece(self._blobs[message.blob], message.offset, PIECE_BYTES)
                self._link.say(BlobPiece(message.blob, message.offset, data))
            case wire.StepKnown():
                self._learn(message)
            case wire.RecordWritten():
                self._apply(decode_record(message.record))
            case wire.AttemptStarted():
                if message.worker not in self._workers:
                    self._workers[message.worker] = message.host
                    self._watcher.say(WorkerBegan(message.worker, 0, message.host))
                task = message.attempt[:3]
                if not message.is_speculative and task in self._latest:
                    self._reports.replace(self._latest[task], max(0, message.stamp - 1))
                self._latest[task] = message.attempt
                is_twin = message.is_speculative
                self._reports.begin(message.attempt, message.worker, message.stamp, is_speculative=is_twin)
            case wire.WorkerSaid():
                self._hear(FROM_WORKER.decode(message.message), message.worker, message.stamp)
            case wire.OutputAt():
                if message.output in self._wanted:
                    self._arriving.fetch(self._cluster.led(message), is_result=self._writes_result(message.output.job))
            case wire.JobLeft():
                self.left.set()
            case wire.StepEnded() | wire.Refused() | wire.JobWaits():
                self._take_end(message)

    def _writes_result(self, step: str) -> bool:
        specs = self._tasks[step].step.tasks if step in self._tasks else ()
        return bool(specs) and getattr(specs[0].target, "is_result", False)

    def _take_end(self, message: wire.StepEnded | wire.Refused | wire.JobWaits) -> None:
        step = self._steps.get(message.step)
        if isinstance(message, wire.StepEnded) and message.outcome == wire.INTERRUPTED:
            # Later steps would wait for it forever. It may be that of an earlier run, which has to repeat a task.
            if step is not None:
                step.tasks.end_job(message.error, message.attempt)
            self.stuck((step and step.tasks.error) or InputUnavailableError(message.error.partition("\n")[0]))
        elif step is None:
            return
        elif isinstance(message, wire.Refused):
            step.tasks.inbox.put(("failed", error_of(message.error, message.text, "")))
        elif isinstance(message, wire.JobWaits):
            self._note_wait(message.step, message.reason)
        else:
            step.tasks.end_job(message.error or f"it was {message.outcome}", message.attempt)
            step.tasks.inbox.put(("failed", step.tasks.error))

    def _note_wait(self, what: str, reason: str) -> None:
        """Tells the user why the job waits, once for each reason."""
        if reason and reason != self._waits.get(what):
            self._watcher.say(Noted("log", f"the job waits: {reason}"))
        self._waits[what] = reason
        self._watcher.say(Noted("waits", next(filter(None, self._waits.values()), "")))

    def _hear(self, message: object, worker: str, stamp: int) -> None:
        match message:
            case said.AttemptNoted() if message.text.startswith(OTHER_VERSION):
                self._warn_of_library(message, worker, stamp)
            case said.AttemptNoted():
                self._watcher.say(Noted(message.kind.value, message.text, shown_attempt(message.attempt), stamp))
            case said.AttemptFailed() | said.AttemptFinished():
                was_stopped = isinstance(message, said.AttemptFailed) and message.failure is FailureClass.CANCELLED
                self._reports.end(message, stamp, was_stopped=was_stopped)
                self._fetched_by_workers += message.fetched_bytes
                if isinstance(message, said.AttemptFailed) and message.is_local_fault:
                    self._warn_of_fault(message, worker)
            case said.Heartbeat():
                for one in message.running:
                    self._reports.count(one.attempt, one.progress_bytes)

    def _warn_of_fault(self, failure: said.AttemptFailed, worker: str) -> None:
        """Says once for each worker, and for a few of them, why the job does without it."""
        if worker not in self._faulty and len(self._faulty) < FAULTS_TOLD_MAX:
            self._faulty.add(worker)
            host = f" on {self._workers[worker]}" if self._workers.get(worker) else ""
            self._watcher.say(Noted("log", f"avoiding worker {worker}{host}: {failure.text}"))

    def _warn_of_library(self, note: said.AttemptNoted, worker: str, stamp: int) -> None:
        """Warns once for each other version of a library, and names the first worker that has it."""
        from mrcore.engine.python.libraries import warning

        if note.text in self._warned or len(self._warned) == WARNINGS_MAX:
            return
        self._warned.add(note.text)
        name, ours, theirs, *_ = (*note.text.removeprefix(OTHER_VERSION).split("\0"), "", "")
        text = warning(name, ours, theirs, f"worker {worker}")
        self._watcher.say(Noted("log", text, shown_attempt(note.attempt), stamp))

    # ---- books ------------------------------------------------------------------------------------

    def _learn(self, message: wire.StepKnown) -> None:
        """Takes over what the journal knows of a step."""
        step = self._steps.get(message.step)
        ledger = decode_ledger(message.image)
        if step is None or message.step not in ledger.jobs:
            return
        if ledger.jobs[message.step].outcome:
            return  # StepEnded says how
        self._ledgers[message.step] = ledger
        self._outdated.pop(message.step, None)
        step.tasks.restore(ledger)
        for output in list(self._wanted):
            if output.job == message.step and output != self._committed(message.step, output.task):
                self.missed(output, LossReason.MISSING)
        for task, attempt in enumerate(ledger.jobs[message.step].stages[0].attempts):
            if attempt >= 0:
                self._deliver(step, task, may_be_here=True)
        step.tasks.inbox.put(("accepted", _is_complete(ledger.jobs[message.step])))

    def _apply(self, record: Record) -> None:
        name = getattr(record, "job", "")
        ledger = self._ledgers.get(name)
        step = self._steps.get(name)
        if ledger is None or step is None or name in self._outdated:
            return  # StepKnown has it
        ledger.apply(record)
        if isinstance(record, AttemptCommitted):
            self._reports.commit(record)
            self._deliver(step, record.task)
        elif isinstance(record, OutputLost):
            output = AttemptId(name, record.stage, record.task, record.attempt)
            if output in self._wanted:
                self.missed(output, LossReason.MISSING)
        elif isinstance(record, AnswerGiven | WorkerEvicted):
            hear_checks(record, step.tasks, ledger.jobs[name], self._reports, self._watcher)

    def _deliver(self, step: _Step, task: int, *, may_be_here: bool = False) -> None:
        """Gives the executor the result of a task, with its output if that is to come here.

        An earlier run may have fetched the output. Then the executor looks at the file, because that can take long.
        """
        tasks = step.tasks
        output = self._committed(tasks.name, task)
        found = self._ledgers[tasks.name].jobs[tasks.name].stages[0]
        is_awaited = (tasks.name, task) in self._lost and not (may_be_here or self._cluster.verify_tasks)
        if is_awaited and self._arriving.find(output, found.sizes[task]):  # its worker has moved it, so cannot serve it
            self.arrived(output)
        for then in self._lost.pop((tasks.name, task), ()):
            if tasks.has_file(output):
                self.want(tasks.name, task, then)
            else:  # a resumed job has the receipt of this task, and so has made it idle
                then()
        if step.stays or not tasks.has_file(output):
            tasks.tell(0, task)
        elif tasks.is_told(0, task):  # the executor has had the file, and may have removed it
            self._link.say(wire.OutputPublished(output))
        elif output in self._wanted:  # its file belongs to the fetcher until it has arrived
            self._wanted[output].append(functools.partial(tasks.tell, 0, task))
        elif may_be_here:
            tasks.inbox.put(("known", (output, found.sizes[task], found.checks[task])))
        elif not self._cluster.verify_tasks and self._arriving.find(output, found.sizes[task]):
            self._link.say(wire.OutputPublished(output))
            tasks.tell(0, task)
        else:
            self.want(tasks.name, task, functools.partial(tasks.tell, 0, task))

    def settle(self, output: AttemptId, *, is_here: bool) -> None:
        """Goes on with an output of which the executor knows now whether its file is here."""
        tasks = self._tasks.get(output.job)
        if tasks is None:
            return
        if is_here:
            self._link.say(wire.OutputPublished(output))
            tasks.tell(0, output.task)
        elif output not in self._wanted:
            self.want(output.job, output.task, functools.partial(tasks.tell, 0, output.task))

    # ---- outputs: see mrcore.distributed.driver.arriving_outputs.OutputTaker -------------------------------

    def arrived(self, output: AttemptId) -> None:
        """Goes on with an output that is here."""
        self._link.say(wire.OutputPublished(output))
        for then in (*self._wanted.pop(output, ()), *self._lost.pop((output.job, output.task), ())):
            then()

    def missed(self, output: AttemptId, reason: LossReason) -> bool:
        """Has an output made again, by an attempt of another name. Returns whether somebody waits for that."""
        if (waiting := self._wanted.pop(output, None)) is not None:
            self._lost.setdefault((output.job, output.task), []).extend(waiting)
        self._link.say(wire.OutputMissed(output, reason))
        return (output.job, output.task) in self._lost

    def _ask_again(self, step: str, task: int) -> None:
        self._link.say(wire.OutputMissed(AttemptId(step, 0, task, 0), LossReason.MISSING))  # 0: whichever it was


def _is_complete(job: JobLedger) -> bool:
    return not job.outcome and all(attempt >= 0 for attempt in job.stages[-1].attempts)
