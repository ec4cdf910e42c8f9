"""The executor ``cluster``: workers on other machines run the tasks, and one coordinator has the jobs of all drivers.

A step of tasks and of others that merge what they write becomes two steps of the cluster: the second one reads the
first. Outputs stay with the workers that made them, unless the driver wants them. The driver's own files travel as
blobs, and input files by their path, which all machines must see, or as blobs if they are small.
"""

from __future__ import annotations

import contextlib
import functools
import os
import queue
import time

from msgspec.structs import replace

from mrcore.base.ids import AttemptId, parse_attempt
from mrcore.distributed.builds import own_build
from mrcore.distributed.driver.arriving_outputs import find_earlier
from mrcore.distributed.driver.checked_jobs import CHECKED_BYTES, check_targets, told_cost
from mrcore.distributed.driver.driver_job import Cluster, DriverJob
from mrcore.distributed.driver.job_runs import JobRuns, shown_attempt
from mrcore.distributed.driver.opening import LEAVE_S, await_workers, wait_until_open
from mrcore.distributed.driver.second_half import SecondHalf
from mrcore.distributed.driver.submissions import Payload, Submission
from mrcore.distributed.driver.task_packer import TaskPacker
from mrcore.errors import DiskFullError, JobCancelledError, JobDetached, MrcoreError, StoreUnavailableError
from mrcore.executors.base import NOBODY, Step, WatcherRelay
from mrcore.executors.job_events import Noted, StageBegan, Watcher
from mrcore.executors.local.executor import job_options
from mrcore.executors.local.pool import worker_pool
from mrcore.executors.local.step_tasks import StepTasks
from mrcore.executors.local.worker_slot import JobRecorder
from mrcore.net.event_loop import STOPPED
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.wire.driver_messages import JobOpened, Keeping

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.base import Merge
    from mrcore.executors.local.executor import JobFiles
    from mrcore.plan.options import RetryPolicy

_POLL_S = 0.25
PROOF_S = 10.0


class ClusterExecutor:
    """Submits the steps of a job to a coordinator; implements :class:`mrcore.executors.base.Executor`.

    Args:
        cluster: where the coordinator is.
        place: where the job's files are on this machine.
        retries: what to do about failures.
        record: the job's record in the history.
        memory_bytes, cpu: what an attempt takes.
        detaches: leave the job when the cluster has a step that is not done; a later run goes on with it.
        opener: is told why the job waits for the coordinator.

    Attributes:
        slots: how many tasks of this job the cluster could run at a time when the job was opened.
        proofs: what coordinators have signed of steps whose outputs came here.
    """

    def __init__(
        self,
        cluster: Cluster,
        place: JobFiles,
        retries: RetryPolicy,
        record: JobRecorder | None = None,
        *,
        memory_bytes: int = 0,
        cpu: float = 1,
        detaches: bool = False,
        opener: Watcher = NOBODY,
    ) -> None:
        self._detaches = detaches
        self._opener = opener
        self.slots = 0
        self.proofs = list[object]()
        self.workers = 1
        self._record = record or JobRecorder()
        self._cluster = cluster
        self._place = place
        self._retries = retries
        self._watcher = WatcherRelay()
        self._loop = worker_pool().loop
        self._runs = JobRuns(place)
        if cluster.verify_tasks:  # with less memory, a task writes other files
            memory_bytes = memory_bytes or CHECKED_BYTES
        self._packer = TaskPacker(
            self._runs.job,
            place.folder,
            memory_bytes,
            int(cpu * 1000),
            hedge=cluster.hedge,
            trace=self._record.trace,
            attachments=place.attachments,
            urls=place.urls,
        )
        self._opened: queue.SimpleQueue[JobOpened | MrcoreError] = queue.SimpleQueue()
        self._steps = 0
        self._next_poll = 0.0
        self._left: dict[str, int] = {}  # by step, how many of its outputs were not removed
        self._reads: dict[str, list[str]] = {}  # by step whose outputs stay with workers, the steps that it reads
        self._removed: dict[str, None] = {}  # steps that such a step would need to make an output again
        self._job: DriverJob

    def __enter__(self) -> ClusterExecutor:
        self._job = DriverJob(
            self._runs.job,
            self._cluster,
            self._place.folder,
            self._loop,
            self._watcher,
            self._opened,
            sync=self._place.durable,
        )
        try:
            found = wait_until_open(self._opened, self._opener)
            if self._cluster.verify_tasks:
                workers = await_workers(self._cluster, found.workers)
                self._opener.say(Noted("log", told_cost(self._cluster.verify_tasks, workers)))
        except MrcoreError:
            self._leave(Keeping.WAITING, rests=True)
            raise
        self.slots = found.slots
        self.workers = max(1, found.slots)
        self._runs.learn(found)
        self._opener.say(Noted("safe", found.safe))
        return self

    def __exit__(self, *error: object) -> None:
        kind = error[0]
        is_outage = self._place.durable and isinstance(error[1], StoreUnavailableError)
        is_disk_full = isinstance(error[1], DiskFullError) and self._place.is_kept(DiskFullError)
        if isinstance(error[1], MrcoreError) and error[1]._is_fenced:  # the job may be another driver's now
            self._loop.call(self._job.close)
        elif is_outage or is_disk_full:  # either may last for hours
            self._leave(Keeping.DETACHED, rests=True)
        elif kind is None or isinstance(error[1], Exception) or not self._place.durable:  # no later run goes on with it
            self._leave(Keeping.ENDED, rests=False)
        elif kind is JobDetached:
            self._leave(Keeping.DETACHED, rests=False)
        else:
            self._leave(Keeping.WAITING, rests=True)

    def _leave(self, keeping: Keeping, *, rests: bool) -> None:
        self._loop.call(lambda: self._job.leave(keeping, rests=rests))
        self._job.left.wait(LEAVE_S)
        self._loop.call(self._job.close)
        if rests or keeping is Keeping.ENDED:  # else workers still look for the mark of the folder
            self._packer.clear()

    # ---- steps ----------------------------------------------------------------------------------

    def is_done(self, number: int) -> bool:
        """See :meth:`mrcore.executors.base.Executor.is_done`."""
        return self._runs.is_there(number)

    @property
    def network_bytes(self) -> dict[str, int]:
        """See :attr:`mrcore.distributed.driver.driver_job.DriverJob.network_bytes`."""
        return self._job.network_bytes

    @property
    def allows_driver_tasks(self) -> bool:
        """Whether a part of the result may be made by the driver. Verified ones have to come from workers."""
        return not (self._cluster.verify_tasks or self._cluster.proves)

    def grow(self, workers: int) -> None:
        """Does nothing: the workers are those of the cluster."""

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """See :meth:`mrcore.executors.base.Executor.run`."""
        self._watcher.to = watcher
        number = self._steps if step.number is None else step.number
        self._steps = self._steps + 1
        found = None if step.is_read else self._runs.results(number)
        if found is not None:
            yield from found
            return
        found = []
        count = len(step.tasks) + (step.merge.tasks if step.merge else 0)
        for half, result in self._run_halves(number, step, watcher):
            found.append((half, result))
            if len(found) == count:  # before the cluster forgets the first half, and its counters
                self._runs.keep(number, found, stays=step.stays)
            yield half, result
        if not found or len(found) != count:
            self._runs.keep(number, found, stays=step.stays)

    def _run_halves(self, number: int, step: Step, watcher: Watcher) -> Iterator[tuple[int, TaskResult]]:
        merge = step.merge
        name = self._runs.name(number, 0)
        if merge is None:
            yield from self._results(self._begin(name, step, watcher), 0, watcher)
            return
        if (behind := self._runs.complete_half(number)) is not None:
            before = None
            if self._runs.is_complete(name):  # nobody needs its outputs any more, but its counters are the job's
                before = self._take_over(name, step.name, len(step.tasks), watcher, stays=True)
            else:
                yield from [(half, result) for half, result in self._runs.results(number) or () if half == 0]
            outputs = []
            for half, result in self._results(before, 0, watcher):
                outputs.append(result.output)
                yield half, result
            last = self._take_over(behind, merge.name, merge.tasks, watcher, stays=step.stays)
            yield from self._results(last, 1, watcher)
            self.remove(outputs)
            return
        # Reduce tasks check every block of a run file, and one that a power failure has damaged is computed again.
        unsynced = [replace(spec, sync=False) for spec in step.tasks]
        first = self._begin(name, step._replace(tasks=unsynced, merge=None, stays=True), watcher)
        begin = functools.partial(self._begin_merge, watcher=watcher, stays=step.stays)
        then = SecondHalf(merge, number, self._runs, first.name if first else "", begin, self._give_up)
        found: list[TaskResult] = []
        for _, result in self._results(first, 0, watcher, then.tasks):
            found.append(result)
            yield 0, result
            then.guess(found)
        order = {spec.task: number for number, spec in enumerate(step.tasks)}
        yield from self._results(then.settle(sorted(found, key=lambda result: order[result.task])), 1, watcher)
        self.remove([result.output for result in found])

    def _give_up(self, tasks: StepTasks) -> None:
        """Ends half a step that was begun with wrong specs, and removes what has come of it."""
        del self._left[tasks.name]
        self._end(tasks.name)
        with contextlib.suppress(queue.Empty):
            while True:
                kind, what = tasks.inbox.get_nowait()
                if kind == "result" and os.path.lexists(what[1].output):
                    os.unlink(what[1].output)

    def _begin_merge(
        self, name: str, merge: Merge, specs: Sequence[TaskSpec], first: str, *, watcher: Watcher, stays: bool
    ) -> StepTasks | None:
        """Submits the second half of a step, which reads what ``first`` writes, unless that is empty."""
        return self._begin(name, Step(merge.name, specs, stays=stays), watcher, (first, 0) if first else None)

    def _begin(self, name: str, step: Step, watcher: Watcher, runs: tuple[str, int] | None = None) -> StepTasks | None:
        """Submits a step; returns what its results come to, or None if it has no tasks."""
        _tell_begin(watcher, step.name, name, len(step.tasks))
        if not step.tasks:
            return None
        run_count = 0 if runs is None else self._left[runs[0]]
        is_checked = self._cluster.verify_tasks > 0 or self._cluster.proves
        if self._cluster.verify_tasks:
            check_targets(step.tasks)
        stays = step.stays or is_checked  # unverified outputs must not reach the driver's folder
        stage, payload, files = self._packer.pack(step.tasks, runs, run_count, stays=stays)
        self._loop.call(lambda: self._job.offer(files, self._packer.unwritten))
        return self._submit(name, step, Submission((stage,), self._options(stays=step.stays), payload), watcher)

    def _take_over(self, name: str, label: str, tasks: int, watcher: Watcher, *, stays: bool) -> StepTasks | None:
        """Asks for a step that the cluster has done for an earlier run. It needs no specs for that."""
        _tell_begin(watcher, label, name, tasks)
        if not tasks:
            return None
        submission = Submission((StageSpec(tasks),), self._options(stays=stays), Payload(()))
        return self._submit(name, Step(label, (), stays=stays), submission, watcher)

    def _submit(self, name: str, step: Step, submission: Submission, watcher: Watcher) -> StepTasks:
        tasks = StepTasks(name, step, self._place.folder, self._place.disk, watcher)
        self._left[name] = submission.stages[0].tasks
        if step.stays:
            self._reads[name] = [read for read, _ in submission.stages[0].reads_steps]
        self._loop.call(lambda: self._job.submit(tasks, submission, stays=step.stays))
        return tasks

    def _results(
        self, tasks: StepTasks | None, half: int, watcher: Watcher, then: StepTasks | None = None
    ) -> Iterator[tuple[int, TaskResult]]:
        """Yields the results of half a step. ``then`` is the other half if the cluster is to know it, too."""
        for _ in range(0 if tasks is None else self._left[tasks.name]):
            assert tasks is not None
            result = self._receive(tasks, watcher, then)[1]
            if not tasks.step.stays:
                self._packer.here.add(os.path.basename(result.output).decode())
            yield half, result
        if tasks is not None and self._cluster.proves and not tasks.step.stays:
            self._prove(tasks.name)

    def _prove(self, step: str) -> None:
        """Gets signatures for a step whose outputs are here: it may be the last one of the job."""
        proofs: queue.SimpleQueue[object] = queue.SimpleQueue()
        self._loop.call(lambda: self._job.prove(step, proofs.put))
        if (proof := proofs.get(timeout=PROOF_S)) is not None:
            self.proofs.append(proof)

    def _receive(self, tasks: StepTasks, watcher: Watcher, then: StepTasks | None = None) -> tuple[int, TaskResult]:
        """Waits for the next result of a step. Raises the step's error, or JobDetached."""
        while True:
            self._check(watcher)
            try:
                kind, what = tasks.inbox.get(timeout=_POLL_S)
            except queue.Empty:
                continue
            if kind == "failed":
                raise what
            if kind == "result":
                return what  # type: ignore[no-any-return]
            if kind == "accepted":
                if self._detaches and not what:
                    if then is not None:
                        self._receive(then, watcher)
                    raise JobDetached(self._runs.job)
                continue
            output, size, check = what
            is_here = find_earlier(self._place, output, size, check)
            self._loop.call(functools.partial(self._job.settle, output, is_here=is_here))

    def _check(self, watcher: Watcher) -> None:
        """Raises an error if the job cannot or shall not go on. It may be called for each result."""
        watcher.check()
        if time.monotonic() < self._next_poll:
            return
        self._next_poll = time.monotonic() + _POLL_S
        self._record.tick()
        if self._record.cancel_wanted():
            raise JobCancelledError("cancelled: by mrcore jobs cancel")
        if not self._loop.is_alive:
            raise MrcoreError(STOPPED)

    def _options(self, *, stays: bool) -> JobOptions:
        """Returns how the cluster treats a step. If its outputs do not stay there, they need no copies."""
        return replace(
            job_options(self._retries),
            build=own_build(),
            replicas=self._cluster.replicas if stays else 1,
            verify_tasks=self._cluster.verify_tasks,
            proves=self._cluster.proves,
        )

    # ---- outputs ------------------------------------------------------------------------------------

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """See :meth:`mrcore.executors.base.Executor.fetch`."""
        wanted = [path for path in outputs if not os.path.lexists(path)]
        arrived: queue.SimpleQueue[None] = queue.SimpleQueue()

        def ask() -> None:
            for path in wanted:
                attempt = parse_attempt(os.path.basename(path).decode() + ".0")
                self._job.want(attempt.job, attempt.task, lambda: arrived.put(None))

        self._loop.call(ask)
        for path in wanted:
            self._await(arrived, os.path.basename(path).decode().partition(".")[0])
            self._packer.here.add(os.path.basename(path).decode())

    def _await(self, arrived: queue.SimpleQueue[None], step: str) -> None:
        """Waits for an output of a step. Raises the step's error."""
        while True:
            self._check(self._watcher.to)
            if (error := self._job.error_of(step)) is not None:
                raise error
            with contextlib.suppress(queue.Empty):
                return arrived.get(timeout=_POLL_S)

    def remove(self, outputs: Iterable[bytes]) -> None:
        """See :meth:`mrcore.executors.base.Executor.remove`. Workers forget a step when all its outputs are removed."""
        for path in outputs:
            if os.path.lexists(path):
                os.unlink(path)
            step = os.path.basename(path).decode().partition(".")[0]
            if step in self._left:
                self._left[step] -= 1
                if not self._left[step]:
                    del self._left[step]
                    self._end(step)

    def _end(self, step: str) -> None:
        """Ends a step without outputs, unless one that reads it has some: if they are lost, it must make them again."""
        if any(step in read for read in self._reads.values()):
            self._removed[step] = None
            return
        self._removed.pop(step, None)
        self._release(step)
        for read in self._reads.pop(step, ()):
            if read in self._removed:
                self._end(read)

    def _release(self, step: str) -> None:
        """Has the workers remove the outputs of a step."""
        self._loop.call(lambda: self._job.end(step))


def _tell_begin(watcher: Watcher, label: str, name: str, tasks: int) -> None:
    shown = shown_attempt(AttemptId(name, 0, 0, 0))
    watcher.say(StageBegan(label, shown.job, shown.stage, tasks))
