"""Placement: which task a free slot gets.

Jobs share the slots: the job that holds the fewest for its weight is served first (max-min fairness: Bertsekas and
Gallager, Data Networks, section 6.5.2). Jobs that hold equally many take turns, so that none waits for the end of
another (stride scheduling: Waldspurger and Weihl, MIT/LCS/TM-528, section 2). Tasks that wait for inputs only get slots
that nobody has a better use for.

Within a job, earlier stages come first, so that tasks that wait for inputs only get slots that no task before them can
use. Within a stage, tasks that were tried before come first, then those whose input is on the worker's host (Dean and
Ghemawat, MapReduce, OSDI 2004, section 3.4), then the others in their order. A task whose input is on the host of a
live worker is left to that host for a while, and then goes to whoever has had nothing else to do (delay scheduling:
Zaharia et al., EuroSys 2010). A task that failed on a worker is kept from it for a while if there is another worker.

The scheduler looks at a slot when it becomes free, and at all free slots when tasks become pending. So tasks that
cannot be placed cost nothing between two ticks.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import AddInputs, InputRange, StartAttempt
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE, Attempt
from mrcore.scheduler.checkers import may_run, take, take_over
from mrcore.scheduler.lifecycle import doom
from mrcore.scheduler.task import DOUBLED, PENDING, STARTED

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.scheduler.core import Core
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

STRIDE = 1 << 40
"""By how much the turn of a job of weight 1 grows with each attempt."""
LOOKS_MAX = 16
"""How many tasks that were tried before are considered for a free slot, before it gets a new one. The others are
considered next time."""


def place(core: Core) -> None:
    """Fills the slots that the present event has freed, or all free ones if it made tasks pending.

    Workers take turns: each gets one task at a time.
    """
    workers = list(core.free.values()) if core.has_new_pending else core.newly_free
    core.has_new_pending = False
    core.newly_free = []
    full: set[tuple[int, int, str]] = set()
    while workers and (jobs := [job for job in list(core.working.values()) if _has_work(core, job)]):
        workers = [
            worker for worker in workers if worker.state == workers_of.LIVE and _start_one(core, worker, jobs, full)
        ]


def _has_work(core: Core, job: Job) -> bool:
    """Whether a job has a task to start now. Complete jobs are no longer asked, until a task is pending again."""
    is_complete = True
    for stage in job.stages:
        if stage.pending and stage.is_active:
            return True
        is_complete &= stage.state == stages_of.COMPLETE
    if is_complete:
        del core.working[job.ledger.name]
    return False


def _start_one(core: Core, worker: Worker, jobs: list[Job], full: set[tuple[int, int, str]]) -> bool:
    """Starts a task of one of the jobs in a worker; returns whether it did and the worker may take another one.

    ``full`` collects builds with amounts of free memory and processors that are of no use to any of the tasks, because
    thousands of idle workers may have the same.
    """
    room = worker.free_memory_bytes, worker.free_cpu_milli, worker.build
    if not worker.free_slots or room in full:  # no slot: a worker is listed once for each slot that was freed
        return False
    if len(jobs) > 1:
        turn = core.turn
        jobs.sort(key=lambda job: (job.running / job.ledger.options.weight, max(job.turn, turn), job.turn))
    for waits in (False, True):
        for job in filter(_has_waiting, jobs) if waits else jobs:
            if _start_of(core, job, worker, waits=waits):
                core.turn = max(job.turn, core.turn)
                job.turn = core.turn + max(1, STRIDE // job.ledger.options.weight)
                if worker.free_slots:
                    return True
                del core.free[worker.name]
                return False
    if not any(stage.pending and stage.is_active and fits(stage, worker) for job in jobs for stage in job.stages):
        full.add(room)
    return False


def _has_waiting(job: Job) -> bool:
    """Whether a job has a task to start that would wait for inputs."""
    return any(stage.state == stages_of.FETCHING and stage.pending for stage in job.stages)


def _start_of(core: Core, job: Job, worker: Worker, *, waits: bool) -> bool:
    """Starts a task of a job in a worker, one that waits for inputs or one that does not.

    Returns whether there was one for it. Tasks that wait do not take the room that tasks before them need.
    """
    awaited: list[Stage] = []
    for stage in job.stages:
        if not (stage.pending and stage.is_active):
            continue
        may_wait = stage.state != stages_of.FETCHING or all(
            _leaves_room(worker, stage, other) for other in (*awaited, *_awaited_abroad(stage))
        )
        awaited.append(stage)
        if may_wait and (stage.state == stages_of.FETCHING) == waits and fits(stage, worker):
            task = _pick(core, stage, worker)
            if task >= 0 and stage.numbers[task] >= ATTEMPTS_PER_LIFE:
                doom(core, job, f"task {stage.index}/{task}: {ATTEMPTS_PER_LIFE} attempts, and none came to an end")
                return False
            if task >= 0:
                stage.pending -= 1
                start(core, stage, task, worker, False)
                return True
    return False


def _awaited_abroad(stage: Stage) -> list[Stage]:
    """Returns the stages of other jobs that a stage waits for, directly or not, and that have tasks to start."""
    return [
        source
        for source in _linked(stage, lambda one: one.sources)
        if source.job is not stage.job and source.pending and source.is_active
    ]


def _linked(stage: Stage, linked: Callable[[Stage], list[Stage]]) -> list[Stage]:
    """Returns the stages that are not complete among those that a stage reads, or that read it, directly or not."""
    if not stage.job.links:
        return []
    found = {stage: None}
    for one in (order := [stage]):
        for other in linked(one):
            if other not in found and other.state != stages_of.COMPLETE:
                found[other] = None
                order.append(other)
    return order[1:]


def _leaves_room(worker: Worker, stage: Stage, awaited: Stage) -> bool:
    """Whether a worker will have room for a task of ``awaited`` beside one of ``stage``.

    That is: once all its attempts have ended that do not wait for inputs.
    """
    waiting = [stage, *(attempt.stage for attempt in worker.attempts.values())]
    waiting = [one for one in waiting if one.state == stages_of.FETCHING]
    return (
        worker.slots > len(waiting)
        and worker.memory_bytes - sum(one.spec.memory_bytes for one in waiting) >= awaited.spec.memory_bytes
        and worker.cpu_milli - sum(one.spec.cpu_milli for one in waiting) >= awaited.spec.cpu_milli
    )


def fits(stage: Stage, worker: Worker) -> bool:
    """Whether a worker has room for a task of a stage, and the build that its job wants."""
    spec = stage.spec
    build = stage.job.ledger.options.build
    return (
        worker.free_slots > 0
        and worker.free_memory_bytes >= spec.memory_bytes
        and worker.free_cpu_milli >= spec.cpu_milli
        and (not build or build == worker.build)
    )


def is_large_enough(worker: Worker, stage: Stage) -> bool:
    """Whether a worker could take a task of a stage if it ran nothing else."""
    spec = stage.spec
    build = stage.job.ledger.options.build
    is_large = worker.memory_bytes >= spec.memory_bytes and worker.cpu_milli >= spec.cpu_milli
    return is_large and build in ("", worker.build)


def _pick(core: Core, stage: Stage, worker: Worker) -> int:
    """Takes a pending task for a worker from one of the queues; returns -1 if there is none.

    Other queues may still have an entry for the task, which is stale then.
    """
    tasks = stage.tasks
    requeued = stage.requeued
    if stage.excluded and _is_excluded(core, stage, worker.name):
        return -1
    if stage.checks and (task := take(stage, worker)) >= 0:
        return task
    for _ in range(min(len(requeued), LOOKS_MAX)):
        task = requeued.popleft()
        if tasks[task] == PENDING:
            if not is_barred(core, stage, task, worker):
                return task
            requeued.append(task)
    local = stage.local.get(worker.host)
    while local:
        task = local.popleft()
        if tasks[task] == PENDING and task not in stage.failed_on:
            return task
    hosts = stage.spec.hosts
    for task in range(stage.cursor, len(tasks)):
        if tasks[task] == PENDING and task not in stage.failed_on and not (hosts and hosts[task]):
            stage.cursor = task + 1  # those that failed are among the requeued
            return task
    stage.cursor = len(tasks)
    task = _pick_far(core, stage, worker) if stage.local else -1
    return take_over(core, stage, worker) if task < 0 and stage.checks else task


def _is_excluded(core: Core, stage: Stage, worker: str) -> bool:
    """Whether a worker has had a local fault in a stage not long ago; see :mod:`mrcore.scheduler.local_faults`."""
    return stage.excluded.get(worker, 0) > core.now_ns


def _hosts_for(core: Core, stage: Stage) -> set[str]:
    """Returns the hosts with live workers that could take a task of a stage."""
    live = [worker for worker in core.workers.values() if worker.state == workers_of.LIVE]
    able = [worker for worker in live if is_large_enough(worker, stage) and not _is_excluded(core, stage, worker.name)]
    return {worker.host for worker in able}


def _pick_far(core: Core, stage: Stage, worker: Worker) -> int:
    """Takes a task whose input is on another host, from the one that has most of them left; -1: there is none."""
    is_due = core.now_ns - max(worker.idle_ns, stage.opened_ns) >= core.config.locality_ns
    live = () if is_due else _hosts_for(core, stage)
    for host in sorted(stage.local, key=lambda host: (-len(stage.local[host]), host)):
        left = stage.local[host]
        while left and host not in live:
            task = left.pop()  # its own host begins at the other end
            if stage.tasks[task] == PENDING and task not in stage.failed_on:
                return task
    return -1


def is_barred(core: Core, stage: Stage, task: int, worker: Worker) -> bool:
    """Whether a task is kept from a worker.

    That is if it failed there not long ago, and another worker could take it, or if the worker has answered it already.
    """
    failed_on = stage.failed_on.get(task)
    if _is_excluded(core, stage, worker.name) or (task in stage.ledger.answers and not may_run(stage, task, worker)):
        return True
    if not failed_on or failed_on.get(worker.name, 0) <= core.now_ns:
        return False
    memory = stage.spec.memory_bytes
    build = stage.job.ledger.options.build
    return any(
        other.state == workers_of.LIVE
        and other.memory_bytes >= memory
        and failed_on.get(name, 0) <= core.now_ns
        and (not build or build == other.build)
        and not _is_excluded(core, stage, name)
        for name, other in core.workers.items()
    )


def start(core: Core, stage: Stage, task: int, worker: Worker, is_speculative: bool) -> None:
    """Has a worker run a task."""
    spec = stage.spec
    job = stage.job
    number = stage.numbers[task]
    stage.numbers[task] = number + 1
    # Numbers are unique over all lives of the coordinator, because files bear them.
    first_of_life = (core.ledger.life - 1) * ATTEMPTS_PER_LIFE
    attempt_id = AttemptId(job.ledger.name, stage.index, task, first_of_life + number)
    attempt = Attempt(attempt_id, stage, worker, core.now_ns, is_speculative)
    core.hold(attempt)
    job.running += 1
    stage.starved_ns = 0
    stage.tasks[task] = core.task.step(stage.tasks[task], DOUBLED if is_speculative else STARTED)
    if is_speculative:
        job.speculative += 1
        stage.running[task].append(attempt)
    else:
        stage.running[task] = [attempt]
    skip = stage.ledger.skipped.get(task)
    core.actions.append(
        StartAttempt(
            worker.name,
            worker.generation,
            attempt.id,
            spec.memory_bytes,
            is_speculative,
            inputs_of(attempt) if stage.sources else (),
            sum(source.spec.tasks for source in stage.sources) if stage.sources else 0,
            tuple(skip) if skip else (),
            task in stage.ledger.answers,
        )
    )


def inputs_of(attempt: Attempt) -> tuple[InputRange, ...]:
    """Returns what the attempt has not yet been told of each stage that it reads, and counts it as told."""
    sources = attempt.stage.sources
    told = attempt.cursors or [0] * len(sources)
    attempt.cursors = [len(source.log) for source in sources]
    return tuple(
        InputRange(source.job.ledger.name, source.index, start, stop)
        for source, start, stop in zip(sources, told, attempt.cursors, strict=True)
        if start < stop
    )


def tell_inputs(core: Core) -> None:
    """Tells running attempts of the inputs that were committed since they were told last."""
    for job in core.working.values():
        for stage in job.stages:
            known = sum([len(source.log) for source in stage.sources]) if stage.running else 0
            if known <= stage.inputs_sent:
                continue
            stage.inputs_sent = known
            for attempts in stage.running.values():
                for attempt in attempts:
                    if added := inputs_of(attempt):
                        worker = attempt.worker
                        core.actions.append(AddInputs(worker.name, worker.generation, attempt.id, added))


def yield_slots(core: Core) -> None:
    """Takes slots from attempts that wait for inputs, if the tasks that make those inputs have none, or other jobs.

    It does so at once if nothing else of these jobs runs, because then no slot will become free by itself; otherwise
    after the time of a lease.
    """
    waiting = [stage for job in core.working.values() for stage in job.stages if stage.state == stages_of.FETCHING]
    for job in core.jobs.values() if waiting else ():
        starved = next((stage for stage in job.stages if stage.pending and stage.is_active), None)
        if starved is None:
            continue
        readers = _linked(starved, lambda one: one.readers) if starved.state == stages_of.OPEN else []
        abroad = [stage for stage in readers if stage.job is not job]
        held = _waiting_attempts((*job.stages[starved.index + 1 :], *abroad), starved)
        if not held and starved.state == stages_of.OPEN:
            abroad = [stage for stage in waiting if stage.job is not job]
            held = _waiting_attempts(abroad, starved)
        if not held:
            continue
        starved.starved_ns = starved.starved_ns or core.now_ns
        running = sum(one.running for one in dict.fromkeys([job, *(stage.job for stage in abroad)]))
        if running > len(held) and core.now_ns - starved.starved_ns < core.config.lease_ns:
            continue
        held.sort(key=lambda attempt: (attempt.started_ns, attempt.id))
        for attempt in held[-starved.pending :]:  # the last to start have read the least
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
        starved.starved_ns = core.now_ns  # the slots become free when these attempts have stopped


def _waiting_attempts(stages: Iterable[Stage], starved: Stage) -> list[Attempt]:
    """Returns the attempts of stages that wait for inputs, in workers that could take a task of ``starved`` instead."""
    return [
        attempt
        for stage in stages
        if stage.state == stages_of.FETCHING
        for attempts in stage.running.values()
        for attempt in attempts
        if is_large_enough(attempt.worker, starved)
    ]
