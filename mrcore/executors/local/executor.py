"""The executor ``process``: worker processes on this machine, driven by a coordinator with a journal.

A job has one coordinator and one journal for all of its steps. The journal is in the work directory if that survives a
crash, else in memory. After a crash the job's driver runs again and asks for the same steps in the same order: a task
does not run again if the journal knows its output and the disk still has it (docs/internals/design/scheduling.md).
"""

from __future__ import annotations

import contextlib
import math
import os
import queue
import threading
import time
from typing import Any, TypeVar

from msgspec.structs import replace

from mrcore.base.ids import JOURNAL, LossReason
from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError, InputError, MrcoreError, StoreUnavailableError, WorkerLostError
from mrcore.executors.base import NOBODY, WatcherRelay
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.executors.coordinator.settings import Settings
from mrcore.executors.job_events import StageBegan, Watcher
from mrcore.executors.local.job import LocalJob
from mrcore.executors.local.local_supply import STOP_S
from mrcore.executors.local.outputs import SharedFolder
from mrcore.executors.local.pool import ProcessEnvironment, worker_pool
from mrcore.executors.local.step_tasks import StepTasks
from mrcore.executors.local.worker_slot import JobRecorder, WorkerSettings
from mrcore.executors.worker_process import check_not_worker, environment
from mrcore.net.event_loop import STOPPED
from mrcore.net.process_clock import process_clock
from mrcore.net.unix_socket import listen
from mrcore.resources import cores
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.storage.filesystem.files import publish, writing
from mrcore.storage.intermediate.workdir import temporary
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.memory_disk import MemoryDisk
from mrcore.storage.outputs.part_list import is_as_written

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator, Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.base import Step
    from mrcore.plan.options import RetryPolicy
    from mrcore.storage.inputs.attachments import Attachments
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.storage.journals.disk import Disk

T = TypeVar("T")

_MS = 1_000_000
SCHEDULER = SchedulerConfig(
    lease_ns=10_000 * _MS,
    heartbeat_ns=500 * _MS,
    speculation_interval_ns=250 * _MS,
    speculation_started_ns=500 * _MS,
)
"""Settings for processes of one machine, whose messages arrive at once."""

REPAIRS_MAX = 3
"""How often a step is tried again because an output of an earlier step could not be read and was made again."""

_WORKERS_PER_CORE = 4  # with more, heartbeats get rarer
_HEARTBEAT_NS_MAX = 1800 * _MS  # less than the silence after which the supply checks on a process
_STOP_S = 5.0
_POLL_S = 0.25
"""Interval at which a waiting thread checks that the event loop is alive and that the job is not cancelled."""


class JobFiles(NamedTuple):
    """Where a job's files are.

    Attributes:
        folder: the directory of its outputs and, if ``durable``, of its journal; it exists.
        tmp: a directory for the socket, if ``folder`` cannot have one.
        disk: the budget of intermediate files.
        durable: whether the files survive a crash, so that a later run can resume the job.
        adopt: returns the path of a final output that an interrupted commit of the job had moved to its place, or
            None; called with the name of the step and the task.
        kept: numbers of the steps of an earlier run that this one resumes; None: all.
        attachments: the variables and data files of the job.
        urls: one for each store that the job uses.
        is_kept: whether the work is left for a later run, after an error of this class.
    """

    folder: bytes
    tmp: bytes
    disk: DiskBudget | None = None
    durable: bool = False
    adopt: Callable[[str, int], bytes | None] = lambda step, task: None
    kept: Container[int] | None = None
    attachments: Attachments | None = None
    urls: tuple[str, ...] = ()
    is_kept: Callable[[type[BaseException]], bool] = lambda kind: False


def job_options(retries: RetryPolicy) -> JobOptions:
    """Returns the scheduler's options for a step under a retry policy, on this machine or on a cluster."""
    return JobOptions(
        attempts_max=retries.attempts_max,
        backoff_ns=200 * _MS,
        backoff_ns_max=10_000 * _MS,
        skip_bad_max=retries.skip_bad,
        speculate=retries.speculate,
        timeout_ns=int(retries.timeout_s * 1e9),
        hold=True,
    )


class LocalExecutor:
    """Runs the steps of a job in local worker processes; implements :class:`mrcore.executors.base.Executor`.

    Args:
        workers: most processes at a time.
        place: where the job's files are.
        retries: what to do about failures.
        memory_bytes: memory that an attempt may hold, by which the scheduler places attempts; 0: not known.
        cpu: processors that an attempt takes.
        record: the job's record in the history.
    """

    shares_folder = True  # a task can read all partitions of a run file

    def __init__(
        self,
        workers: int,
        place: JobFiles,
        retries: RetryPolicy,
        record: JobRecorder | None = None,
        *,
        memory_bytes: int = 0,
        cpu: float = 1,
    ) -> None:
        check_not_worker()
        self.workers = workers
        self._place = place
        self._retries = retries
        self._record = record or JobRecorder()
        self._memory_bytes = memory_bytes
        self._cpu = cpu
        self._variables = environment() | ({} if place.attachments is None else place.attachments.place(place.folder))
        self._pool = worker_pool()
        # Loading the modules of tasks here takes as long as ten steps save, so it would slow a program of one job.
        self._may_run_inline = self._pool.has_served_job and not place.durable and place.attachments is None
        self._outputs = SharedFolder(place.folder, place.disk)
        self._token = os.urandom(32)
        self._stack = contextlib.ExitStack()
        self._steps: dict[int, Step] = {}  # steps that are done, by number
        self._inline_outputs: dict[int, TaskResult] = {}  # of the steps that ran in this process, by number
        self._skipped: dict[int, int] = {}  # number of skipped records, by step
        self._watcher = WatcherRelay()
        self._job: LocalJob | None = None
        self._socket_folder = b""
        self._listener: Any = None

    def __enter__(self) -> LocalExecutor:
        with contextlib.ExitStack() as undo:
            try:
                self._listener = listen(self._place.folder)
                self._socket_folder = self._place.folder
            except OSError:  # a file system without sockets
                work = undo.enter_context(temporary(self._place.tmp))
                with writing(work.path):
                    self._listener = listen(work.path)
                self._socket_folder = work.path
            undo.callback(self._listener.close)
            self._stack = undo.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        try:
            try:
                if error[0] is not None and self._place.urls:
                    self._stop_attempts()
            finally:
                self._leave(kill=error[0] is not None)
        except Exception:
            if error[0] is None:  # else the first error says more
                raise
        finally:
            self._pool.has_served_job = True
            self._steps.clear()
            self._stack.close()
            with contextlib.suppress(OSError):
                os.unlink(os.path.join(self._socket_folder, b"socket"))

    def is_done(self, number: int) -> bool:
        """See :meth:`mrcore.executors.base.Executor.is_done`."""
        if not self._place.durable:
            return False
        job = self._open()
        known = job.coordinator.scheduler.ledger.jobs.get(job.name_of(number))
        return known is not None and all(attempt >= 0 for attempt in known.stages[-1].attempts)

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Does nothing, because workers on this machine write into the job's folder."""

    def remove(self, outputs: Iterable[bytes]) -> None:
        """See :meth:`mrcore.executors.base.Executor.remove`."""
        self._outputs.remove(outputs)

    def grow(self, workers: int) -> None:
        """See :meth:`mrcore.executors.base.Executor.grow`."""
        self.workers = max(self.workers, workers)

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """See :meth:`mrcore.executors.base.Executor.run`."""
        number = len(self._steps) if step.number is None else step.number
        told: set[tuple[int, int]] = set()
        for stage, result in self._run_with_repairs(number, step, watcher):
            if (stage, result.task) not in told:
                told.add((stage, result.task))
                yield stage, result
        self._steps[number] = step

    def _run_with_repairs(self, number: int, step: Step, watcher: Watcher) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step, and runs it again whenever its inputs had to be repaired. So a result may come several times."""
        for repair in range(REPAIRS_MAX + 1):
            try:
                yield from self._run(number, step, watcher)
                return
            except StoreUnavailableError:
                raise
            except (CorruptionError, InputError):  # perhaps an output of an earlier step is damaged or gone
                if repair == REPAIRS_MAX or not self._repair(step, watcher):
                    raise

    def _repair(self, reader: Step, watcher: Watcher) -> bool:
        """Makes outputs again that a step reads and that cannot be read any more; returns whether there were any."""
        found = False
        for number in filter(self._steps.__contains__, reader.reads):  # the driver skips steps that are all uploaded
            if self._has_lost_outputs(number, watcher):
                found = True
                self._recompute(number, watcher)
        return found

    def _has_lost_outputs(self, number: int, watcher: Watcher) -> bool:
        if (result := self._inline_outputs.get(number)) is not None:
            return bool(result.check) and not is_as_written(result.output, result.bytes_out, int(result.check, 16))
        tasks, outputs = self._open_step(number, self._steps[number], watcher)
        self._end(tasks)
        return bool(self._lost(outputs))

    def _recompute(self, number: int, watcher: Watcher) -> None:
        """Runs the lost tasks of a step again, under the same name. Their own inputs may be lost, too."""
        step = self._steps[number]._replace(is_read=True)
        for _ in self._run_with_repairs(number, step, watcher):
            pass

    # ---- one step ---------------------------------------------------------------------------

    def _run(self, number: int, step: Step, watcher: Watcher) -> Iterator[tuple[int, TaskResult]]:
        if step.is_small and self._may_run_inline:
            yield from self._run_inline(number, step, watcher)
            return
        self._cancel_if_replanned(number, step)
        tasks, outputs = self._open_step(number, step, watcher)
        ledger = self._open().coordinator.scheduler.ledger
        is_done = tasks.is_done(ledger)
        lost = self._lost(outputs) if step.is_read or not is_done else []
        watcher.say(StageBegan(step.name, tasks.name, 0, len(step.tasks), tasks.done(ledger, 0)))
        if step.merge is not None:
            watcher.say(StageBegan(step.merge.name, tasks.name, 1, step.merge.tasks, tasks.done(ledger, 1)))
        stages = self._stages(step)
        options = self._options(tasks)
        processes = self._processes(step)
        wanted = ProcessEnvironment(self._variables, _places(step))
        self._call(lambda job: job.begin(tasks, lost, stages, options, self._listener, processes, wanted))
        left = len(step.tasks) + (step.merge.tasks if step.merge is not None else 0)
        if is_done and not lost:  # nothing runs again, and the journal may know only some of the first half
            left = len(tasks.results)
        try:
            while left:
                kind, what = self._receive(tasks, watcher)
                if kind == "failed":
                    raise what
                left -= 1
                yield what
        except StoreUnavailableError:  # a later run goes on with the step
            raise
        except (CorruptionError, InputError):
            self._call(lambda job: job.end(tasks, give_up=True))  # so that it can begin anew
            raise
        self._skipped[number] = ledger.jobs[tasks.name].skipped  # later steps may skip only what is left of the limit
        self._end(tasks)
        self._outputs.remove(tasks.inputs_left())

    def _run_inline(self, number: int, step: Step, watcher: Watcher) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step with one task in each half in this process, without the journal."""
        from mrcore.executors.inline import Inline

        if number in self._inline_outputs:  # a repair
            self.remove([self._inline_outputs[number].output])
        for half, result in Inline(self._place.folder, self._place.disk).run(step, watcher):
            self._inline_outputs[number] = result
            yield half, result

    def _cancel_if_replanned(self, number: int, step: Step) -> None:
        """Cancels an earlier run's step with other numbers of tasks, whose outputs mean something else."""
        job = self._open()
        name = job.name_of(number)
        known = job.coordinator.scheduler.ledger.jobs.get(name)
        if known is not None and [one.tasks for one in known.specs] != [one.tasks for one in self._stages(step)]:
            self._call(lambda job: job.coordinator.cancel(name, time.monotonic_ns()))

    def _end(self, tasks: StepTasks) -> None:
        """Ends a step on the other thread without waiting, because the next call there comes after it."""
        job = self._open()
        self._pool.loop.soon(lambda: job.end(tasks))

    def _open_step(
        self, number: int, step: Step, watcher: Watcher
    ) -> tuple[StepTasks, list[tuple[AttemptId, bytes, int, int]]]:
        """Returns the tasks of a step, with the results that the journal has, and the outputs that should be there."""
        self._watcher.to = watcher
        tasks = StepTasks(self._open().name_of(number), step, self._place.folder, self._place.disk, watcher)
        outputs = self._call(lambda job: job.open(tasks))
        self._outputs.sweep(tasks.name, {result.output for result in tasks.results.values()})
        return tasks, outputs

    def _open(self) -> LocalJob:
        """Returns the job; the first call makes it and opens its journal."""
        if self._job is not None:
            return self._job
        place = self._place
        cpu = math.ceil(self._cpu)
        workers = WorkerSettings(
            place.folder, self._socket_folder, self._token, self._memory_bytes, cpu, self._watcher, self._record
        )
        # Workers that share a core have little progress to report, and their heartbeats would take that core's time.
        heartbeat_ns = SCHEDULER.heartbeat_ns * max(1, self.workers // (_WORKERS_PER_CORE * cores()))
        scheduler = replace(SCHEDULER, heartbeat_ns=min(heartbeat_ns, _HEARTBEAT_NS_MAX))
        settings = Settings(
            self._token,
            lambda: os.urandom(32),
            process_clock(),
            scheduler,
            unauthenticated_max=1024,
            answers_heartbeats=False,
        )
        disk: Disk = MemoryDisk()
        if place.durable:
            folder = os.path.join(place.folder, JOURNAL.encode())
            with writing(folder):
                with contextlib.suppress(FileExistsError):
                    os.mkdir(folder, 0o700)
                disk = RealDisk(folder)
        log = FileLog(disk, int.from_bytes(os.urandom(8)))
        self._job = LocalJob(
            self._pool, self._outputs, workers, place.disk, log, settings, place.kept, durable=place.durable
        )
        return self._job

    def _call(self, work: Callable[[LocalJob], T]) -> T:
        job = self._open()
        return self._pool.loop.call(lambda: work(job))

    def _processes(self, step: Step) -> int:
        most = max(len(step.tasks), step.merge.tasks if step.merge is not None else 0)
        return max(1, min(self.workers, most))

    def _stages(self, step: Step) -> tuple[StageSpec, ...]:
        memory = self._memory_bytes
        cpu = int(self._cpu * 1000)
        sizes = tuple([_bytes_of(spec) for spec in step.tasks])
        stages = [StageSpec(len(step.tasks), (), memory, cpu, sizes)]
        if step.merge is not None:
            stages.append(StageSpec(step.merge.tasks, (0,), memory, cpu))
        return tuple(stages)

    def _options(self, tasks: StepTasks) -> JobOptions:
        retries = self._retries
        return replace(
            job_options(retries),
            skip_bad_max=max(0, retries.skip_bad - sum(self._skipped.values())),
            speculate=retries.speculate and not tasks.is_stream,  # a second attempt would have nothing to read
        )

    def _lost(self, outputs: Sequence[tuple[AttemptId, bytes, int, int]]) -> list[tuple[AttemptId, LossReason]]:
        """Returns the outputs that are missing or damaged. Reads all of them."""
        lost = []
        for attempt, path, size, check in outputs:
            if not check and not size:
                continue  # no file: the output is a number in the result
            if not os.path.lexists(path):
                moved = self._place.adopt(attempt.job, attempt.task)
                if moved is not None and is_as_written(moved, size, check):
                    publish(moved, path)
            if not os.path.lexists(path):
                lost.append((attempt, LossReason.MISSING))
            elif not is_as_written(path, size, check):
                lost.append((attempt, LossReason.CORRUPT))
        return lost

    def _stop_attempts(self) -> None:
        """Lets attempts abort their uploads before their processes are killed. The store would bill the parts."""
        if self._job is None or not self._pool.loop.is_alive:
            return
        until = time.monotonic() + STOP_S
        self._call(lambda job: job.stop_attempts())
        while time.monotonic() < until and self._call(lambda job: job.runs_attempts):
            time.sleep(0.01)

    def _leave(self, *, kill: bool) -> None:
        """Ends the job's processes or gives them back to the pool, and waits for that."""
        job = self._job
        if job is None:
            return
        done = threading.Event()
        wrong: list[Exception] = []

        def stop() -> None:
            try:
                job.stop(kill=kill)
            except Exception as error:  # a defect, but of this job and not of others on the thread
                wrong.append(error)
            finally:
                done.set()

        self._pool.loop.soon(stop)
        until = time.monotonic() + _STOP_S
        while not done.wait(_POLL_S) and self._pool.loop.is_alive:  # a slow disk may take long, if nothing failed
            if kill and time.monotonic() > until:
                self._job = None
                raise WorkerLostError("worker processes cannot be killed: check them with ps")
        self._job = None  # only now: if a signal interrupts the wait, the next call has to wait again
        if wrong:
            raise wrong[0]

    def _receive(self, tasks: StepTasks, watcher: Watcher) -> tuple[str, Any]:
        """Waits for the next message from the tasks' inbox, and returns it.

        Raises:
            MrcoreError: the thread of the event loop has ended, or the watcher ends the job.
        """
        while True:
            watcher.check()
            is_alive = self._pool.loop.is_alive
            try:
                return tasks.inbox.get(timeout=_POLL_S)
            except queue.Empty:
                if not is_alive:
                    raise MrcoreError(STOPPED) from None


def _bytes_of(spec: TaskSpec) -> int:
    return sum(max(0, span.stop - span.start) for span in spec.spans)


def _places(step: Step) -> tuple[bytes, ...] | None:
    """Returns where users' modules come from; None if the step calls no user function."""
    return next((spec.code.places for spec in step.tasks if spec.code is not None), None) or None
