"""Invariant: a free slot goes to the job with the smallest share (slots per weight), and no slot stays idle.

Jobs with equal shares take turns. While job A waits, job B is served at most 1 + weight(B) / weight(A) times.

Only tasks that could start immediately on any worker with capacity are checked: their inputs are committed, and none of
their attempts has failed. A task with a preferred host may wait for that host. No other task may wait behind a job with
a larger share, or remain pending at a tick while a worker has capacity for it. No worker gets more work than its
capacity, or a task of a job that requires another build.
"""

from __future__ import annotations

from collections import Counter

from mrcore.scheduler import events
from mrcore.scheduler.records import OptionsChanged
from mrcore.scheduler.stage import OPEN
from mrcore.scheduler.task import PENDING
from mrcore.scheduler.worker import LIVE
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.scheduler.spec import StageSpec
    from mrcore.testing.checkers.model import ActiveAttempt, Worker


class FairShares(ModelLaw):
    """Records the jobs' shares whenever a slot is assigned, and compares them with the jobs left waiting."""

    def __init__(self) -> None:
        # For each slot assigned during this event: the job, the worker, its free capacity, and all jobs' shares.
        self._assignments: list[tuple[str, Worker, tuple[int, int, int], dict[str, float]]] = []
        self._weights: dict[str, int] = {}  # each job's weight when it was last served
        self._last_scheduler: Scheduler | None = None
        # By waiting job: how often each other job was served instead.
        self._overtaken_counts: dict[str, Counter[str]] = {}

    def on_decided(self, record: Record, event: events.Event) -> None:
        """Resets the count of a job's turns when its options, and so possibly its weight, change."""
        if isinstance(record, OptionsChanged):
            for counts in self._overtaken_counts.values():
                counts.pop(record.job, None)

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Checks that the worker has the capacity and the build for an attempt, and records every job's share."""
        spec = self._spec(run)
        capacity = self._free_capacity(run.worker)
        if not _fits(spec, capacity):
            self.report_violation(
                f"an attempt exceeds the free (slots, memory, CPU) {capacity} of {run.worker.name}: {action}"
            )
        if not self._has_required_build(run.id.job, run.worker):
            self.report_violation(
                f"{run.worker.name} runs {run.worker.build}, but the job requires another build: {action}"
            )
        if not action.is_speculative:
            running = [(name, job) for name, job in self.model.jobs.items() if not job.is_over]
            if len(running) > 1:
                shares = {name: job.running / job.options.weight for name, job in running}
                self._assignments.append((run.id.job, run.worker, capacity, shares))

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that each slot assigned during an event went to the job with the smallest share that could use it.

        A job's share is its running attempts divided by its weight. At a timer tick, also checks that no usable slot is
        idle.
        """
        is_tick = isinstance(event, events.TimePassed)
        if not self._assignments and not is_tick:
            return
        if self._last_scheduler is not self.model.scheduler:  # a restarted scheduler does not remember whose turn it is
            self._last_scheduler = self.model.scheduler
            self._overtaken_counts.clear()
            self._weights.clear()
        runnable = list(self._runnable_stages())
        for served_job, worker, capacity, shares in self._assignments:
            self._overtaken_counts.pop(served_job, None)
            self._weights[served_job] = self.model.jobs[served_job].options.weight
            waiting = {
                name for name, spec in runnable if _fits(spec, capacity) and self._has_required_build(name, worker)
            }
            for name in sorted(waiting & shares.keys() - {served_job}):
                if shares[name] < shares[served_job]:
                    self.report_violation(
                        f"{served_job} (share {shares[served_job]:g}) got a slot on {worker.name}, "
                        f"although {name} (share {shares[name]:g}) could have used it"
                    )
                if shares[name] == shares[served_job]:
                    self._check_turn(name, served_job)
        if is_tick:
            self._check_idle(runnable)
        self._assignments.clear()

    def _check_turn(self, waiting_job: str, served_job: str) -> None:
        """Checks that a job does not overtake a job with an equal share more often than their weights allow."""
        counts = self._overtaken_counts.setdefault(waiting_job, Counter())
        counts[served_job] += 1
        waiting_weight = self._weights.get(waiting_job, 1)
        served_weight = self._weights[served_job]
        if (counts[served_job] - 1) * waiting_weight > served_weight:
            self.report_violation(
                f"{served_job} was served {counts[served_job]} times while {waiting_job} waited with an equal share"
            )

    def _runnable_stages(self) -> Iterator[tuple[str, StageSpec]]:
        """Yields the job name and spec of each stage that has a pending task able to start on any worker."""
        model = self.model
        for name, job in model.scheduler._core.jobs.items():
            for stage in job.stages:
                if stage.pending and stage.state == OPEN and model.jobs[name].has_inputs(stage.index):
                    for task, state in enumerate(stage.tasks):
                        hosts = stage.spec.hosts and stage.spec.hosts[task]
                        if state == PENDING and not hosts and (name, stage.index, task) not in model.excluded_workers:
                            yield name, stage.spec
                            break

    def _check_idle(self, runnable: list[tuple[str, StageSpec]]) -> None:
        """Checks that no live worker has free capacity for a runnable task."""
        workers = self.model.scheduler._core.workers
        for name, worker in self.model.workers.items():
            if name in workers and workers[name].state == LIVE and workers[name].generation == worker.generation:
                capacity = self._free_capacity(worker)
                for job, spec in runnable:
                    if _fits(spec, capacity) and self._has_required_build(job, worker):
                        self.report_violation(
                            f"{name} has free (slots, memory, CPU) {capacity}, but a task of {job} that fits was not "
                            "started"
                        )

    def _has_required_build(self, job: str, worker: Worker) -> bool:
        return self.model.jobs[job].options.build in ("", worker.build)

    def _free_capacity(self, worker: Worker) -> tuple[int, int, int]:
        """Returns a worker's free slots, bytes of memory and milli-CPUs."""
        specs = [self._spec(run) for run in worker.runs.values()]
        return (
            worker.slots - len(specs),
            worker.memory_bytes - sum(spec.memory_bytes for spec in specs),
            worker.cpu_milli - sum(spec.cpu_milli for spec in specs),
        )

    def _spec(self, run: ActiveAttempt) -> StageSpec:
        return self.model.jobs[run.id.job].specs[run.id.stage]


def _fits(spec: StageSpec, capacity: tuple[int, int, int]) -> bool:
    """Returns whether a task of the stage fits in a worker's free capacity."""
    slots, memory_bytes, cpu_milli = capacity
    return slots > 0 and memory_bytes >= spec.memory_bytes and cpu_milli >= spec.cpu_milli
