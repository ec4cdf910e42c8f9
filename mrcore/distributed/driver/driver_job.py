"""The driver's side of a cluster job: submits steps, tracks their state, and fetches their outputs.

The coordinator forwards the journal records of the job's steps, so the driver keeps an identical ledger of them.
Requests that are outstanding when the connection breaks are repeated on the next one.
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
from mrcore.distributed.contained import describe_exception
from mrcore.distributed.driver.arriving_outputs import ArrivingOutputs
from mrcore.distributed.driver.checked_jobs import handle_verification_record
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
from mrcore.wire import cluster_messages as worker_wire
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
FAULT_WARNINGS_MAX = 5


class Cluster(NamedTuple):
    """The settings with which a driver connects to a cluster and runs jobs on it.

    Attributes:
        link: creates a job's connection to the coordinator.
        tls: the context for connections to the workers' data ports.
        replicas: the number of workers that should hold each intermediate output.
        hedge: whether readers send a hedged request to another replica when a fetch is slow.
        detours: maps the address of a data port that the driver cannot reach to the address of a tunnel to it.
        verify_tasks: the number of additional workers that run each task and must agree on its result.
        proves: whether the coordinators sign the job's results, as PBFT coordinators do.
    """

    link: Callable[[EventLoop, wire.OpenJob, LinkOwner], DriverLink]
    tls: ssl.SSLContext | None
    replicas: int = 1
    hedge: bool = True
    detours: Mapping[str, str] = MappingProxyType({})
    verify_tasks: int = 0
    proves: bool = False

    def apply_detours(self, message: wire.OutputAt) -> wire.OutputAt:
        """Returns an output's location with unreachable addresses replaced by the addresses of their tunnels."""
        primary, *copies = [
            tuple([self.detours.get(address, address) for address in addresses])
            for addresses in (message.file.addresses, *message.file.copies)
        ]
        file = msgspec.structs.replace(message.file, addresses=primary, copies=tuple(copies))
        return msgspec.structs.replace(message, file=file)


class _Step(NamedTuple):
    tasks: StepTasks
    submission: Submission
    stays: bool  # outputs stay on the workers, and are fetched only on request


class DriverJob:
    """Tracks one job's steps and outputs on a cluster.

    It is created on the thread that runs the job. All later calls must come from the event loop thread.

    Args:
        name: the job's name, which is the prefix of its step names.
        cluster: the cluster that runs the job.
        folder: the directory that receives outputs.
        sync: whether fetched outputs must be durable.
        watcher: receives the job's events.
        opened: receives the coordinator's reply each time the job is opened, and any connection errors.

    Attributes:
        left: set when the driver has left the job and no worker is running its tasks.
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
        self._tasks: dict[str, StepTasks] = {}  # the same steps, for AttemptReports
        self._ledgers: dict[str, Ledger] = {}
        self._outdated: dict[str, None] = {}  # steps that may have missed records while disconnected
        self._reports = AttemptReports(watcher, self._tasks, shown_attempt)
        self._warned: set[str] = set()  # library version notes already shown
        self._workers: dict[str, str] = {}  # each worker's host
        self._fetched_by_workers = 0  # bytes
        self._faulty: set[str] = set()  # workers whose local faults were reported to the user
        self._latest: dict[tuple[str, int, int], AttemptId] = {}  # the most recently started attempt of each task
        self._blobs: dict[str, bytes] = {}  # each blob's local path, by blob name
        self._unwritten = b""
        # Callbacks that wait for each requested output.
        self._requested_outputs: dict[AttemptId, list[Callable[[], None]]] = {}
        # Callbacks that wait for a lost output to be recomputed, by step and task.
        self._lost: dict[tuple[str, int], list[Callable[[], None]]] = {}
        self._arriving = ArrivingOutputs(folder, loop, self, cluster.tls, sync=sync, hedge=cluster.hedge)
        self._waits: dict[str, str] = {}  # why each step is waiting; the key "" has the connection error
        opening = wire.OpenJob(name, own_build())
        self._link: DriverLink
        loop.soon(lambda: self._begin(opening))

    def _begin(self, opening: wire.OpenJob) -> None:
        self._link = self._cluster.link(self._loop, opening, self)

    # ---- calls from the executor ----------------------------------------------------------------

    @property
    def network_bytes(self) -> dict[str, int]:
        """The output bytes transferred between workers, and to the driver. Safe to read from any thread."""
        return {"network_between_workers": self._fetched_by_workers, "network_to_driver": self._arriving.fetched_bytes}

    def offer(self, blobs: dict[str, bytes], unwritten: bytes = b"") -> None:
        """Registers the files that the coordinator may request, and sends the job's memory-only blob, if any."""
        self._blobs.update(blobs)
        self._unwritten = unwritten
        self._send_unwritten()

    def _send_unwritten(self) -> None:
        """Pushes the job's memory-only blob, which holds its message sources, to the coordinator, if there is one."""
        if self._unwritten:
            self._link.say(BlobPiece(name_of_bytes(self._unwritten), 0, self._unwritten))

    def submit(self, tasks: StepTasks, submission: Submission, *, stays: bool) -> None:
        """Submits the tasks of a step. Their results are delivered to ``tasks.inbox``."""
        self._steps[tasks.name] = _Step(tasks, submission, stays)
        self._tasks[tasks.name] = tasks
        self._link.submit(tasks.name, submission)

    def request_output(self, step: str, task: int, then: Callable[[], None]) -> None:
        """Fetches the output of a finished task, and calls ``then`` once it has arrived.

        If the output is lost, the task is run again.
        """
        output = self._committed(step, task)
        if output.attempt < 0:
            self._lost.setdefault((step, task), []).append(then)
            self._request_recomputation(step, task)
            return
        self._requested_outputs.setdefault(output, []).append(then)
        self._link.say(wire.WantOutput(output))

    def error_of(self, step: str) -> MrcoreError | None:
        """Returns the error that a step failed with, or None. Safe to call from any thread."""
        state = self._steps.get(step)
        return None if state is None else state.tasks.error

    def _committed(self, step: str, task: int) -> AttemptId:
        """Returns a task's committed attempt. The attempt number is negative if there is none."""
        return AttemptId(step, 0, task, self._ledgers[step].jobs[step].stages[0].attempts[task])

    def prove(self, step: str, on_done: Callable[[object], None]) -> None:
        """Requests the coordinators' signed proof of a finished step, and passes it, or None, to the callback."""
        self._link.prove(step, self._ledgers[step].jobs[step].stages[0], on_done)

    def end(self, step: str) -> None:
        """Ends a step whose outputs are no longer needed, and drops its state."""
        self._link.say(wire.EndStep(step))
        for table in (self._steps, self._tasks, self._ledgers):
            table.pop(step, None)
        self._latest = {task: attempt for task, attempt in self._latest.items() if task[0] != step}
        self._arriving.forget(step)

    def leave(self, keeping: wire.Keeping, *, rests: bool) -> None:
        """Leaves the job. ``left`` is set once the coordinator has recorded that and no worker runs the job's tasks.

        Args:
            rests: pause the incomplete steps, so that they run no tasks until a later run resubmits them.
        """
        if rests:
            for name, step in list(self._steps.items()):
                if name not in self._ledgers:
                    self.end(name)
                elif not _is_complete(self._ledgers[name].jobs[name]):
                    options = msgspec.structs.replace(step.submission.options, build=NO_BUILD)
                    paused = msgspec.structs.replace(step.submission, options=options)
                    self._link.submit(name, paused)
        self._steps.clear()
        self._tasks.clear()
        if not self._link.say(wire.LeaveJob(keeping)):
            self.left.set()

    def close(self) -> None:
        """Closes the connection and cancels all fetches."""
        self._link.close()
        self._arriving.close()

    # ---- incoming messages: see mrcore.distributed.driver.driver_link.LinkOwner ---------------------

    def link_failed(self, error: MrcoreError) -> None:
        """Reports a connection error to the executor, which decides how long to wait. A rejection fails the job."""
        self._opened.put(error)
        self._note_wait("", str(error))
        if is_rejection(error):
            self.on_fetch_error(error)

    def link_waits(self, reason: str) -> None:
        """Reports that the coordinator is silent, or with "" that it answers again."""
        if reason:
            self._opened.put(MrcoreError(reason))
        self._note_wait("", reason)

    def on_fetch_error(self, error: MrcoreError) -> None:
        """Fails all steps with the given error."""
        for step in self._steps.values():
            step.tasks.error = step.tasks.error or error
            step.tasks.inbox.put(("failed", error))

    def take(self, message: wire.ToDriver) -> None:
        """Handles a message from the coordinator. An error fails only this job, not the others in the process."""
        try:
            self._dispatch_message(message)
        except ProtocolError:  # the connection is unusable
            raise
        except Exception as error:  # a worker's result may be arbitrary bytes
            self.on_fetch_error(
                MrcoreError(f"invalid message from the cluster: {describe_exception(error)}: see the workers' logs")
            )

    def _dispatch_message(self, message: wire.ToDriver) -> None:
        match message:
            case wire.JobOpened():
                self._opened.put(message)
                self._note_wait("", "")
                # This may be a reconnection, so repeat everything that is outstanding.
                self._outdated = dict.fromkeys(self._steps)
                self._send_unwritten()
                for step in self._steps.values():
                    self._link.submit(step.tasks.name, step.submission)
                for output in self._requested_outputs:
                    self._link.say(wire.WantOutput(output))
                for lost_task in self._lost:
                    self._request_recomputation(*lost_task)
            case AskPiece():
                data = b""
                with contextlib.suppress(KeyError, OSError):  # an empty piece makes the coordinator refuse the step
                    data = read_piece(self._blobs[message.blob], message.offset, PIECE_BYTES)
                self._link.say(BlobPiece(message.blob, message.offset, data))
            case wire.StepKnown():
                self._load_snapshot(message)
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
                is_speculative = message.is_speculative
                self._reports.begin(message.attempt, message.worker, message.stamp, is_speculative=is_speculative)
            case wire.WorkerSaid():
                self._handle_worker_report(FROM_WORKER.decode(message.message), message.worker, message.stamp)
            case wire.OutputAt():
                if message.output in self._requested_outputs:
                    self._arriving.fetch(
                        self._cluster.apply_detours(message), is_result=self._writes_result(message.output.job)
                    )
            case wire.JobLeft():
                self.left.set()
            case wire.StepEnded() | wire.Refused() | wire.JobWaits():
                self._handle_step_status(message)

    def _writes_result(self, step: str) -> bool:
        """Returns whether a step's tasks write the job's final part files."""
        specs = self._tasks[step].step.tasks if step in self._tasks else ()
        return bool(specs) and getattr(specs[0].target, "is_result", False)

    def _handle_step_status(self, message: wire.StepEnded | wire.Refused | wire.JobWaits) -> None:
        """Handles the notice that a step has ended, was refused, or is waiting for workers."""
        step = self._steps.get(message.step)
        if isinstance(message, wire.StepEnded) and message.outcome == wire.INTERRUPTED:
            # Fail the whole job, because later steps would wait for this one forever. The step may be unknown here: it
            # can belong to an earlier run and have a task to repeat.
            if step is not None:
                step.tasks.end_job(message.error, message.attempt)
            self.on_fetch_error((step and step.tasks.error) or InputUnavailableError(message.error.partition("\n")[0]))
        elif step is None:
            return
        elif isinstance(message, wire.Refused):
            step.tasks.inbox.put(("failed", error_of(message.error, message.text, "")))
        elif isinstance(message, wire.JobWaits):
            self._note_wait(message.step, message.reason)
        else:
            step.tasks.end_job(message.error or f"it was {message.outcome}", message.attempt)
            assert step.tasks.error is not None
            step.tasks.error._is_cancelled = message.outcome == "cancelled"
            step.tasks.inbox.put(("failed", step.tasks.error))

    def _note_wait(self, step: str, reason: str) -> None:
        """Reports why a step is waiting, and logs each new reason once. The step "" stands for the connection."""
        if reason and reason != self._waits.get(step):
            self._watcher.say(Noted("log", f"the job waits: {reason}"))
        self._waits[step] = reason
        self._watcher.say(Noted("waits", next(filter(None, self._waits.values()), "")))

    def _handle_worker_report(self, message: object, worker: str, stamp: int) -> None:
        """Turns a worker's note, attempt outcome or heartbeat into job events."""
        match message:
            case worker_wire.AttemptNoted() if message.text.startswith(OTHER_VERSION):
                self._warn_of_library(message, worker, stamp)
            case worker_wire.AttemptNoted():
                self._watcher.say(Noted(message.kind.value, message.text, shown_attempt(message.attempt), stamp))
            case worker_wire.AttemptFailed() | worker_wire.AttemptFinished():
                was_stopped = (
                    isinstance(message, worker_wire.AttemptFailed) and message.failure is FailureClass.CANCELLED
                )
                self._reports.end(message, stamp, was_stopped=was_stopped)
                self._fetched_by_workers += message.fetched_bytes
                if isinstance(message, worker_wire.AttemptFailed) and message.is_local_fault:
                    self._warn_of_fault(message, worker)
            case worker_wire.Heartbeat():
                for running in message.running:
                    self._reports.count(running.attempt, running.progress_bytes)

    def _warn_of_fault(self, failure: worker_wire.AttemptFailed, worker: str) -> None:
        """Logs why the job avoids a faulty worker, once per worker and only for the first few workers."""
        if worker not in self._faulty and len(self._faulty) < FAULT_WARNINGS_MAX:
            self._faulty.add(worker)
            host = f" on {self._workers[worker]}" if self._workers.get(worker) else ""
            self._watcher.say(Noted("log", f"avoiding worker {worker}{host}: {failure.text}"))

    def _warn_of_library(self, note: worker_wire.AttemptNoted, worker: str, stamp: int) -> None:
        """Warns once for each mismatched library version, naming the first worker that has it."""
        from mrcore.engine.python.libraries import warning

        if note.text in self._warned or len(self._warned) == WARNINGS_MAX:
            return
        self._warned.add(note.text)
        name, driver_version, worker_version, *_ = (*note.text.removeprefix(OTHER_VERSION).split("\0"), "", "")
        text = warning(name, driver_version, worker_version, f"worker {worker}")
        self._watcher.say(Noted("log", text, shown_attempt(note.attempt), stamp))

    # ---- ledgers----------------------------------------------------------------------------------

    def _load_snapshot(self, message: wire.StepKnown) -> None:
        """Replaces the driver's copy of a step's state with the coordinator's snapshot, and delivers its results."""
        step = self._steps.get(message.step)
        ledger = decode_ledger(message.image)
        if step is None or message.step not in ledger.jobs:
            return
        if ledger.jobs[message.step].outcome:
            return  # StepEnded will report the outcome
        self._ledgers[message.step] = ledger
        self._outdated.pop(message.step, None)
        step.tasks.restore(ledger)
        for output in list(self._requested_outputs):
            if output.job == message.step and output != self._committed(message.step, output.task):
                self.missed(output, LossReason.MISSING)
        attempts = ledger.jobs[message.step].stages[0].attempts
        finished = [AttemptId(message.step, 0, task, number) for task, number in enumerate(attempts) if number >= 0]
        is_complete = _is_complete(ledger.jobs[message.step])
        kept = [attempt for attempt in finished if attempt[:3] not in self._latest]  # this run has not started them
        step.tasks.inbox.put(("kept", (len(kept), is_complete)))
        for attempt in kept:
            step.tasks.count_done(attempt, step.tasks.results[0, attempt.task], is_kept=True)
        for attempt in finished:
            self._deliver(step, attempt.task, may_be_here=True)
        step.tasks.inbox.put(("accepted", is_complete))

    def _apply(self, record: Record) -> None:
        """Applies a journal record to the driver's copy of its step's state.

        A commit delivers the task's result, the loss of a requested output triggers its recomputation, and a
        verification record updates the job's history or reports an eviction.
        """
        name = getattr(record, "job", "")
        ledger = self._ledgers.get(name)
        step = self._steps.get(name)
        if ledger is None or step is None or name in self._outdated:
            return  # the coming snapshot includes this record
        ledger.apply(record)
        if isinstance(record, AttemptCommitted):
            self._reports.commit(record)
            self._deliver(step, record.task)
        elif isinstance(record, OutputLost):
            output = AttemptId(name, record.stage, record.task, record.attempt)
            if output in self._requested_outputs:
                self.missed(output, LossReason.MISSING)
        elif isinstance(record, AnswerGiven | WorkerEvicted):
            handle_verification_record(record, step.tasks, ledger.jobs[name], self._reports, self._watcher)

    def _deliver(self, step: _Step, task: int, *, may_be_here: bool = False) -> None:
        """Delivers a committed task's result to the executor, first fetching its output if the driver needs it.

        With ``may_be_here``, an earlier run may already have fetched the output. The executor's thread then checks the
        file, because that can be slow.
        """
        tasks = step.tasks
        output = self._committed(tasks.name, task)
        stage = self._ledgers[tasks.name].jobs[tasks.name].stages[0]
        is_awaited = (tasks.name, task) in self._lost and not (may_be_here or self._cluster.verify_tasks)
        # The worker has moved the output into the driver's directory, so it can no longer serve it.
        if is_awaited and self._arriving.find(output, stage.sizes[task]):
            self.arrived(output)
        for callback in self._lost.pop((tasks.name, task), ()):
            if tasks.has_file(output):
                self.request_output(tasks.name, task, callback)
            else:  # a resumed job has this task's upload receipt, so the task ran as a no-op
                callback()
        if step.stays or not tasks.has_file(output):
            tasks.deliver_result(0, task)
        elif tasks.is_result_delivered(0, task):  # the executor already received the file, and may have removed it
            self._link.say(wire.OutputPublished(output))
        elif output in self._requested_outputs:  # its file belongs to the fetcher until it has arrived
            self._requested_outputs[output].append(functools.partial(tasks.deliver_result, 0, task))
        elif may_be_here:
            tasks.inbox.put(("known", (output, stage.sizes[task], stage.checks[task])))
        elif not self._cluster.verify_tasks and self._arriving.find(output, stage.sizes[task]):
            self._link.say(wire.OutputPublished(output))
            tasks.deliver_result(0, task)
        else:
            self.request_output(tasks.name, task, functools.partial(tasks.deliver_result, 0, task))

    def resume_delivery(self, output: AttemptId, *, is_here: bool) -> None:
        """Continues delivering an output, after the executor has checked whether an earlier run fetched it."""
        tasks = self._tasks.get(output.job)
        if tasks is None:
            return
        if is_here:
            self._link.say(wire.OutputPublished(output))
            tasks.deliver_result(0, output.task)
        elif output not in self._requested_outputs:
            self.request_output(output.job, output.task, functools.partial(tasks.deliver_result, 0, output.task))

    # ---- outputs: see mrcore.distributed.driver.arriving_outputs.OutputListener -------------------------------

    def arrived(self, output: AttemptId) -> None:
        """Reports a fetched output to the coordinator, and runs the callbacks that wait for it."""
        self._link.say(wire.OutputPublished(output))
        for callback in (*self._requested_outputs.pop(output, ()), *self._lost.pop((output.job, output.task), ())):
            callback()

    def missed(self, output: AttemptId, reason: LossReason) -> bool:
        """Reports a lost output, so that a new attempt recomputes it. Returns whether the driver still needs it."""
        if (waiting := self._requested_outputs.pop(output, None)) is not None:
            self._lost.setdefault((output.job, output.task), []).extend(waiting)
        self._link.say(wire.OutputMissed(output, reason))
        return (output.job, output.task) in self._lost

    def _request_recomputation(self, step: str, task: int) -> None:
        self._link.say(wire.OutputMissed(AttemptId(step, 0, task, 0), LossReason.MISSING))  # 0 stands for any attempt


def _is_complete(job: JobLedger) -> bool:
    """Returns whether a step has not ended, and all tasks of its last stage are committed."""
    return not job.outcome and all(attempt >= 0 for attempt in job.stages[-1].attempts)
