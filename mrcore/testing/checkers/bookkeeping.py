"""Invariant: the scheduler's counts match its states, its slots match its attempts, and its queues match its tasks.

The scheduler keeps redundant counters and indexes so that a decision takes constant time at any scale. This checker
recomputes and compares them.
"""

from __future__ import annotations

from collections import Counter

from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import task as tasks_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import Event
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.scheduler.stage import Stage


CHECK_INTERVAL_EVENTS = 16
"""The number of events between checks, because a check costs more than handling an event."""


class Bookkeeping(Law):
    """Periodically checks that the scheduler's redundant data structures are consistent."""

    def __init__(self) -> None:
        self._events = 0

    def on_answered(self, event: Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks the scheduler's consistency after every ``CHECK_INTERVAL_EVENTS`` events."""
        self._events += 1
        coordinator = self.cluster.coordinator
        if self._events % CHECK_INTERVAL_EVENTS == 0 and coordinator is not None:
            for text in disagreements(coordinator.scheduler):
                self.report_violation(text)


def disagreements(scheduler: Scheduler) -> Iterator[str]:
    """Yields a message for each inconsistency in the scheduler's state. Between events there must be none."""
    core = scheduler._core
    if core.actions or core.has_new_pending or core.newly_free:
        yield "actions or scheduling work from the last event were left unprocessed"
    for job in core.jobs.values():
        yield from _job_inconsistencies(core, job)
        if job.ledger.name not in core.working and any(stage.state != stages_of.COMPLETE for stage in job.stages):
            yield f"{job.ledger.name}: the job is treated as complete, but has an incomplete stage"
    yield from _worker_inconsistencies(core)


def _job_inconsistencies(core: Core, job: Job) -> Iterator[str]:
    """Yields a message for each inconsistency in a job and its stages."""
    attempts = [
        attempt for worker in core.workers.values() for attempt in worker.attempts.values() if attempt.stage.job is job
    ]
    if job.running != len(attempts):
        yield f"{job.ledger.name}: the job counts {job.running} running attempts, but the workers have {len(attempts)}"
    if job.speculative != sum(attempt.is_speculative for attempt in attempts):
        yield f"{job.ledger.name}: the count of speculative attempts ({job.speculative}) does not match the workers"
    finals = [stage for stage in job.stages if not any(reader.job is job for reader in stage.readers)]
    if finals != [stage for stage in job.stages if stage.is_final]:
        yield f"{job.ledger.name}: the stages marked as final are not the stages without readers in the job"
    if job.finals != sum(stage.state != stages_of.COMPLETE for stage in finals):
        yield f"{job.ledger.name}: the count of incomplete final stages ({job.finals}) does not match the stages"
    if job.unpublished != sum(holder != SHARED for stage in finals for holder in stage.ledger.holders):
        yield f"{job.ledger.name}: the count of unpublished outputs ({job.unpublished}) does not match the ledger"
    if not (job.finals or job.unpublished or job.ledger.options.hold):
        yield f"{job.ledger.name}: the job has all its outputs, but has not ended"
    yield from _link_inconsistencies(core, job)
    for stage in job.stages:
        for text in _stage_inconsistencies(core, stage):
            yield f"{job.ledger.name}/{stage.index}: {text}"


def _link_inconsistencies(core: Core, job: Job) -> Iterator[str]:
    """Yields a message for each inconsistency in the dependencies between this job and other jobs."""
    links = 0
    for stage in job.stages:
        external_sources = [(source.job.ledger.name, source.index) for source in stage.sources if source.job is not job]
        if external_sources != [(name, index) for name, index in stage.spec.reads_steps if name in core.jobs]:
            yield f"{job.ledger.name}/{stage.index}: the stage reads {external_sources}, which differs from its spec"
        if len(external_sources) < len(stage.spec.reads_steps) and stage.state != stages_of.COMPLETE:
            yield f"{job.ledger.name}/{stage.index}: the stage is incomplete, but a job that it reads is gone"
        external_readers = [reader for reader in stage.readers if reader.job is not job]
        if any(stage not in reader.sources or not reader.job.is_running for reader in external_readers):
            yield f"{job.ledger.name}/{stage.index}: a registered reader has ended or does not read this stage"
        links += len(external_sources) + len(external_readers)
    if links != job.links:
        yield f"{job.ledger.name}: the job counts {job.links} links to other jobs, but there are {links}"


def _stage_inconsistencies(core: Core, stage: Stage) -> Iterator[str]:
    """Yields a message for each mismatch between a stage's task states and its counters, queues and ledger."""
    states = Counter(stage.tasks)
    counts = {tasks_of.PENDING: stage.pending, tasks_of.COMMITTED: stage.committed, tasks_of.VANISHED: stage.vanished}
    if any(states[state] != count for state, count in counts.items()):
        yield f"the task counters are {counts}, but the task states add up to {states}"
    committed = {task for task, attempt in enumerate(stage.ledger.attempts) if attempt != NO_ATTEMPT}
    if committed != {task for task, state in enumerate(stage.tasks) if state == tasks_of.COMMITTED}:
        yield "the tasks with an output in the ledger are not the tasks in state COMMITTED"
    if set(stage.running) != {task for task, state in enumerate(stage.tasks) if state == tasks_of.RUNNING}:
        yield "the tasks with running attempts are not the tasks in state RUNNING"
    if any(not 1 <= len(attempts) <= 2 for attempts in stage.running.values()):
        yield "a running task does not have exactly one or two attempts"
    queues = (*stage.local.values(), *stage.checks.values())
    queued = set(stage.requeued).union(range(stage.cursor, len(stage.tasks)), *queues)
    if lost := {task for task, state in enumerate(stage.tasks) if state == tasks_of.PENDING} - queued:
        yield f"tasks {sorted(lost)} are pending, but in no queue"
    paused = {task for _, number, index, task in core.paused if (number, index) == (stage.job.number, stage.index)}
    if lost := {task for task, state in enumerate(stage.tasks) if state == tasks_of.WAITING} - paused:
        yield f"tasks {sorted(lost)} are waiting, but no timer will resume them"
    done = all(state in (tasks_of.COMMITTED, tasks_of.VANISHED) for state in stage.tasks)
    if (stage.state == stages_of.COMPLETE) != (done and stage.state != stages_of.CLOSED):
        yield f"the stage is {stages_of.TABLE.states[stage.state]}, but its task states are {states}"
    for task, holder in enumerate(stage.ledger.holders):
        worker = core.workers.get(core.ledger.holders[holder]) if holder != SHARED else None
        if worker is not None and worker.state == workers_of.LOST:
            yield f"task {task} has an output, but the worker that holds it is lost"
    if states[tasks_of.VANISHED] and stage.readers and stage.is_needed():  # the reader of a final output may have ended
        yield "outputs that are still needed have vanished, and are not being recomputed"
    if stage.state == stages_of.OPEN and not stage.inputs_complete():
        yield "the stage is open, but some of its inputs are missing"
    if stage.state in (stages_of.CLOSED, stages_of.FETCHING) and stage.inputs_complete():
        yield "the stage is not open, although its inputs are complete"


def _worker_inconsistencies(core: Core) -> Iterator[str]:
    """Yields a message for each inconsistency in the workers' attempts, resources and leases."""
    for name, worker in core.workers.items():
        for attempt in worker.attempts.values():
            is_listed_as_running = attempt in attempt.stage.running.get(attempt.id.task, ())
            if attempt.worker is not worker or is_listed_as_running != (attempt.state == attempts_of.RUN):
                yield f"{name}: attempt {attempt.id} belongs to another worker, or its stage disagrees about its state"
        if worker.free_slots < 0 or worker.free_memory_bytes < 0 or worker.free_cpu_milli < 0:
            yield f"{name}: more slots, memory or CPU are allocated than the worker has"
        if (name in core.free) != (worker.state == workers_of.LIVE and worker.free_slots > 0):
            yield (
                f"{name}: the set of free workers disagrees with the worker's state and {worker.free_slots} free slots"
            )
        if (name in core.leases) == (worker.state == workers_of.LOST):
            yield f"{name}: the worker is lost but has a lease, or is not lost but has none"
        if (name in core.avoided) != (worker.state == workers_of.AVOIDED):
            yield f"{name}: the set of avoided workers disagrees with the worker's state"
        if worker.state == workers_of.AVOIDED and worker.avoided_until_ns <= core.now_ns == core.ticked_ns:
            yield f"{name}: the worker is still avoided, although its avoidance period has ended"
        if worker.attempts and worker.state in (workers_of.ABSENT, workers_of.LOST):
            yield f"{name}: the worker is gone, but still has attempts"
    if [worker.expires_ns for worker in core.leases.values()] != sorted(w.expires_ns for w in core.leases.values()):
        yield "the leases are not ordered by expiry time"
