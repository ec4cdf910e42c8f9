"""The ``cluster`` executor: workers on other machines run the tasks, and one coordinator serves all drivers.

A step with a merge becomes two steps on the cluster, called its *halves*: the map tasks, and the reduce tasks that read
their outputs. Outputs stay on the workers that produced them unless the driver needs them. The driver's own files are
sent as blobs. Input files are passed by a path that all machines must see, or sent as blobs if they are small.
"""

from __future__ import annotations

import contextlib
import functools
import os
import queue
import time

from msgspec.structs import replace

from mrcore.base.ids import AttemptId, parse_attempt, parse_step
from mrcore.distributed.builds import own_build
from mrcore.distributed.driver.arriving_outputs import find_earlier
from mrcore.distributed.driver.checked_jobs import CHECKED_BYTES, check_targets, describe_verification_cost
from mrcore.distributed.driver.driver_job import Cluster, DriverJob
from mrcore.distributed.driver.job_runs import JobRuns, shown_attempt
from mrcore.distributed.driver.opening import LEAVE_S, await_workers, wait_until_open
from mrcore.distributed.driver.second_half import SecondHalf
from mrcore.distributed.driver.submissions import Payload, Submission
from mrcore.distributed.driver.task_packer import TaskPacker
from mrcore.errors import JobCancelledError, JobDetached, MrcoreError
from mrcore.executors.base import NOBODY, Step, WatcherRelay
from mrcore.executors.job_events import Noted, StageBegan, TasksKept, Watcher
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
        cluster: the settings for connecting to the coordinator.
        place: where the job's files are on this machine.
        retries: the policy for retrying failed tasks.
        record: the job's record in the history.
        memory_bytes, cpu: the resources that each attempt needs.
        detaches: leave the job as soon as the cluster has accepted an unfinished step. A later run resumes it.
        opener: receives notes while the job is being opened, such as why it waits for the coordinator.

    Attributes:
        slots: the number of slots available to this job when it was opened.
        proofs: the coordinators' signed proofs for the steps whose outputs the driver fetched.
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
        if cluster.verify_tasks:  # the output bytes depend on the memory budget, so fix it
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
        self._live_output_counts: dict[str, int] = {}  # the number of each step's outputs that are not removed yet
        self._reads: dict[str, list[str]] = {}  # the input steps of each step whose outputs stay on workers
        self._kept_for_recovery: dict[str, None] = {}  # removed steps that are kept to recompute their readers' outputs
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
            opened = wait_until_open(self._opened, self._opener)
            if self._cluster.verify_tasks:
                workers = await_workers(self._cluster, opened.workers)
                self._opener.say(Noted("log", describe_verification_cost(self._cluster.verify_tasks, workers)))
        except MrcoreError:
            self._leave(Keeping.WAITING, rests=True)
            raise
        self.slots = opened.slots
        self.workers = max(1, opened.slots)
        for outdated_step in self._runs.set_cluster_steps(opened):
            self._loop.call(functools.partial(self._job.end, outdated_step))
        self._opener.say(Noted("safe", opened.safe))
        return self

    def __exit__(self, *exit_info: object) -> None:
        error = exit_info[1]
        if isinstance(error, MrcoreError) and error._is_fenced:  # the job may be another driver's now
            self._loop.call(self._job.close)
        elif isinstance(error, Exception) and self._place.is_kept(error):  # its cause may take days to correct
            self._leave(Keeping.DETACHED, rests=True)
        elif error is None or isinstance(error, Exception) or not self._place.durable:  # no later run will resume it
            self._leave(Keeping.ENDED, rests=False)
        elif isinstance(error, JobDetached):
            self._leave(Keeping.DETACHED, rests=False)
        else:
            self._leave(Keeping.WAITING, rests=True)

    def _leave(self, keeping: Keeping, *, rests: bool) -> None:
        """Leaves the job, waits briefly for its attempts to stop, and disconnects. ``rests`` pauses its steps."""
        self._loop.call(lambda: self._job.leave(keeping, rests=rests))
        self._job.left.wait(LEAVE_S)
        self._loop.call(self._job.close)
        if rests or keeping is Keeping.ENDED:  # otherwise running tasks still need the directory's marker file
            self._packer.clear()

    # ---- steps ----------------------------------------------------------------------------------

    def is_done(self, number: int) -> bool:
        """Returns whether an earlier run finished the step with this number, and its outputs are still available."""
        return self._runs.has_outputs(number)

    @property
    def network_bytes(self) -> dict[str, int]:
        """The output bytes transferred between workers, and to the driver."""
        return self._job.network_bytes

    @property
    def allows_driver_tasks(self) -> bool:
        """Whether the driver may compute part of the result itself. Verified results must come from workers."""
        return not (self._cluster.verify_tasks or self._cluster.proves)

    def grow(self, workers: int) -> None:
        """Does nothing, because the cluster's size is not under the job's control."""

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step, or replays its saved results. Yields (0, result) for map tasks and (1, result) for merges."""
        self._watcher.to = watcher
        number = self._steps if step.number is None else step.number
        self._steps = self._steps + 1
        results = None if step.is_read else self._runs.results(number)
        if results is not None:
            for half in (0, 1):
                watcher.say(TasksKept(number, half, [entry[0] for entry in results].count(half), has_work_left=False))
            yield from results
            return
        results = []
        count = len(step.tasks) + (step.merge.tasks if step.merge else 0)
        for half, result in self._run_halves(number, step, watcher):
            results.append((half, result))
            if len(results) == count:  # save them before the cluster drops the map tasks and their counters
                self._runs.save_results(number, results, stays=step.stays)
            yield half, result
        if not results or len(results) != count:
            self._runs.save_results(number, results, stays=step.stays)

    def _run_halves(self, number: int, step: Step, watcher: Watcher) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step's map tasks and then its merge, reusing a merge that an earlier run has completed."""
        merge = step.merge
        name = self._runs.name(number, 0)
        if merge is None:
            yield from self._results(self._begin(name, step, watcher), 0, watcher)
            return
        if (finished_merge := self._runs.complete_half(number)) is not None:
            earlier_maps = None
            if self._runs.is_complete(name):  # its outputs are not needed, but the job needs its counters
                earlier_maps = self._adopt_finished_step(name, step.name, len(step.tasks), watcher, stays=True)
            else:
                yield from [(half, result) for half, result in self._runs.results(number) or () if half == 0]
            outputs = []
            for half, result in self._results(earlier_maps, 0, watcher):
                outputs.append(result.output)
                yield half, result
            earlier_merges = self._adopt_finished_step(
                finished_merge, merge.name, merge.tasks, watcher, stays=step.stays
            )
            yield from self._results(earlier_merges, 1, watcher)
            self.remove(outputs)
            return
        # Run files need no sync: reduce tasks verify every block, and a file corrupted by a power failure is
        # recomputed.
        unsynced = [replace(spec, sync=False) for spec in step.tasks]
        map_tasks = self._begin(name, step._replace(tasks=unsynced, merge=None, stays=True), watcher)
        begin = functools.partial(self._begin_merge, watcher=watcher, stays=step.stays)
        second_half = SecondHalf(
            merge, number, self._runs, map_tasks.name if map_tasks else "", begin, self._discard_wrong_guess
        )
        map_results: list[TaskResult] = []
        for _, result in self._results(map_tasks, 0, watcher, second_half.tasks):
            map_results.append(result)
            yield 0, result
            second_half.guess(map_results)
        order = {spec.task: number for number, spec in enumerate(step.tasks)}
        yield from self._results(
            second_half.finalize(sorted(map_results, key=lambda result: order[result.task])), 1, watcher
        )
        self.remove([result.output for result in map_results])

    def _discard_wrong_guess(self, tasks: StepTasks) -> None:
        """Ends a merge that was started early with task specs that proved wrong, and deletes its fetched outputs."""
        del self._live_output_counts[tasks.name]
        self._end(tasks.name)
        with contextlib.suppress(queue.Empty):
            while True:
                kind, payload = tasks.inbox.get_nowait()
                if kind == "result" and os.path.lexists(payload[1].output):
                    os.unlink(payload[1].output)

    def _begin_merge(
        self, name: str, merge: Merge, specs: Sequence[TaskSpec], first: str, *, watcher: Watcher, stays: bool
    ) -> StepTasks | None:
        """Submits the merge tasks of a step. ``first`` names the map step that they read, or is empty for none."""
        return self._begin(name, Step(merge.name, specs, stays=stays), watcher, (first, 0) if first else None)

    def _begin(self, name: str, step: Step, watcher: Watcher, runs: tuple[str, int] | None = None) -> StepTasks | None:
        """Packs and submits a step. Returns the object that receives its results, or None if it has no tasks."""
        _report_stage_began(watcher, step.name, name, len(step.tasks))
        if not step.tasks:
            return None
        run_count = 0 if runs is None else self._live_output_counts[runs[0]]
        is_checked = self._cluster.verify_tasks > 0 or self._cluster.proves
        if self._cluster.verify_tasks:
            check_targets(step.tasks)
        stays = step.stays or is_checked  # unverified outputs must not reach the driver's directory
        stage, payload, files = self._packer.pack(step.tasks, runs, run_count, stays=stays)
        self._loop.call(lambda: self._job.offer(files, self._packer.unwritten))
        options = self._options(stays=step.stays, skips_per_record=step.skips_per_record)
        return self._submit(name, step, Submission((stage,), options, payload), watcher)

    def _adopt_finished_step(
        self, name: str, label: str, tasks: int, watcher: Watcher, *, stays: bool
    ) -> StepTasks | None:
        """Resubmits a step that the cluster finished for an earlier run, to get its results. No specs are needed."""
        _report_stage_began(watcher, label, name, tasks)
        if not tasks:
            return None
        submission = Submission((StageSpec(tasks),), self._options(stays=stays), Payload(()))
        return self._submit(name, Step(label, (), stays=stays), submission, watcher)

    def _submit(self, name: str, step: Step, submission: Submission, watcher: Watcher) -> StepTasks:
        tasks = StepTasks(name, step, self._place.folder, self._place.disk, watcher)
        self._live_output_counts[name] = submission.stages[0].tasks
        if step.stays:
            self._reads[name] = [read for read, _ in submission.stages[0].reads_steps]
        self._loop.call(lambda: self._job.submit(tasks, submission, stays=step.stays))
        return tasks

    def _results(
        self, tasks: StepTasks | None, half: int, watcher: Watcher, merge_tasks: StepTasks | None = None
    ) -> Iterator[tuple[int, TaskResult]]:
        """Yields ``(half, result)`` for each task as its result arrives. ``half`` is 0 for map tasks and 1 for merges.

        ``merge_tasks`` is a merge that was started early. The cluster must accept it too before the driver detaches.
        """
        for _ in range(0 if tasks is None else self._live_output_counts[tasks.name]):
            assert tasks is not None
            result = self._receive(tasks, watcher, merge_tasks)[1]
            if not tasks.step.stays:
                self._packer.fetched_outputs.add(os.path.basename(result.output).decode())
            yield half, result
        if tasks is not None and self._cluster.proves and not tasks.step.stays:
            self._prove(tasks.name)

    def _prove(self, step: str) -> None:
        """Collects the signed proof for a step whose outputs were fetched, because it may be the job's last step."""
        proofs: queue.SimpleQueue[object] = queue.SimpleQueue()
        self._loop.call(lambda: self._job.prove(step, proofs.put))
        if (proof := proofs.get(timeout=PROOF_S)) is not None:
            self.proofs.append(proof)

    def _receive(
        self, tasks: StepTasks, watcher: Watcher, merge_tasks: StepTasks | None = None
    ) -> tuple[int, TaskResult]:
        """Waits for the next result of a step. Raises the step's error, or JobDetached."""
        while True:
            self._check(watcher)
            try:
                kind, payload = tasks.inbox.get(timeout=_POLL_S)
            except queue.Empty:
                continue
            if kind == "failed":
                raise payload
            if kind == "result":
                return payload  # type: ignore[no-any-return]
            if kind == "kept":
                kept_tasks, is_complete = payload
                shown = shown_attempt(AttemptId(tasks.name, 0, 0, 0))
                if self._place.kept is not None and (step := parse_step(shown.job)) is not None:
                    watcher.say(TasksKept(step[0], shown.stage, kept_tasks, has_work_left=not is_complete))
                continue
            # The payload of "accepted" is whether the step is already complete.
            if kind == "accepted":
                if self._detaches and not payload:
                    if merge_tasks is not None:
                        self._receive(merge_tasks, watcher)
                    raise JobDetached(self._runs.job)
                continue
            # An earlier run may have fetched this output. Check the file here, off the event loop.
            output, size, check = payload
            is_here = find_earlier(self._place, output, size, check)
            self._loop.call(functools.partial(self._job.resume_delivery, output, is_here=is_here))

    def _check(self, watcher: Watcher) -> None:
        """Raises an error if the job was cancelled or cannot continue. Cheap enough to call for each result."""
        watcher.check()
        if time.monotonic() < self._next_poll:
            return
        self._next_poll = time.monotonic() + _POLL_S
        self._record.tick()
        if self._record.cancel_wanted():
            raise JobCancelledError("cancelled: by mrcore jobs cancel")
        if not self._loop.is_alive:
            raise MrcoreError(STOPPED)

    def _options(self, *, stays: bool, skips_per_record: int = 1) -> JobOptions:
        """Returns the scheduler options for a step. Outputs that do not stay on the workers are not replicated."""
        return replace(
            job_options(self._retries, is_resumable=self._place.durable),
            skip_bad_max=self._retries.skip_bad * skips_per_record,
            build=own_build(),
            replicas=self._cluster.replicas if stays else 1,
            verify_tasks=self._cluster.verify_tasks,
            proves=self._cluster.proves,
        )

    # ---- outputs ------------------------------------------------------------------------------------

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Fetches the given outputs into the driver's directory, unless they are there, and waits for them."""
        missing = [path for path in outputs if not os.path.lexists(path)]
        arrived: queue.SimpleQueue[None] = queue.SimpleQueue()

        def ask() -> None:
            for path in missing:
                attempt = parse_attempt(os.path.basename(path).decode() + ".0")
                self._job.request_output(attempt.job, attempt.task, lambda: arrived.put(None))

        self._loop.call(ask)
        for path in missing:
            self._await(arrived, os.path.basename(path).decode().partition(".")[0])
            self._packer.fetched_outputs.add(os.path.basename(path).decode())

    def _await(self, arrived: queue.SimpleQueue[None], step: str) -> None:
        """Waits for an output of a step. Raises the step's error."""
        while True:
            self._check(self._watcher.to)
            if (error := self._job.error_of(step)) is not None:
                raise error
            with contextlib.suppress(queue.Empty):
                return arrived.get(timeout=_POLL_S)

    def remove(self, outputs: Iterable[bytes]) -> None:
        """Removes outputs that are no longer needed. Workers drop a step once all its outputs are removed."""
        for path in outputs:
            if os.path.lexists(path):
                os.unlink(path)
            step = os.path.basename(path).decode().partition(".")[0]
            if step in self._live_output_counts:
                self._live_output_counts[step] -= 1
                if not self._live_output_counts[step]:
                    del self._live_output_counts[step]
                    self._end(step)

    def _end(self, step: str) -> None:
        """Releases a step whose outputs were all removed, and then any input steps that were kept only for it.

        The release is deferred while a step that reads this one still has outputs, which may have to be recomputed.
        """
        if any(step in read for read in self._reads.values()):
            self._kept_for_recovery[step] = None
            return
        self._kept_for_recovery.pop(step, None)
        self._release(step)
        for read in self._reads.pop(step, ()):
            if read in self._kept_for_recovery:
                self._end(read)

    def _release(self, step: str) -> None:
        """Makes the workers delete the outputs of a step."""
        self._loop.call(lambda: self._job.end(step))


def _report_stage_began(watcher: Watcher, label: str, name: str, tasks: int) -> None:
    shown = shown_attempt(AttemptId(name, 0, 0, 0))
    watcher.say(StageBegan(label, shown.job, shown.stage, tasks))
