"""Placement: choosing the task for a free slot.

Jobs share the slots: the job with the fewest slots relative to its weight is served first (max-min fairness: Bertsekas
and Gallager, Data Networks, section 6.5.2). Jobs with equal shares take turns, so that no job has to wait for another
to end (stride scheduling: Waldspurger and Weihl, MIT/LCS/TM-528, section 2). Tasks that would wait for inputs only get
slots that no runnable task can use.

Within a job, earlier stages come first. Within a stage, retried tasks come first, then tasks whose input is on the
worker's host (Dean and Ghemawat, MapReduce, OSDI 2004, section 3.4), then the rest in index order. A task whose input
is on the host of a live worker is reserved for that host, until another worker has had nothing else to do for a while
(delay scheduling: Zaharia et al., EuroSys 2010). A task that failed on a worker temporarily avoids that worker if
another one is available.

The scheduler tries to fill a slot when it becomes free, and all free slots when tasks become pending. Tasks that cannot
be placed therefore cost nothing between ticks.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import AddInputs, InputRange, StartAttempt
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE, Attempt
from mrcore.scheduler.checkers import may_run, take, take_over
from mrcore.scheduler.lifecycle import fail_job
from mrcore.scheduler.task import PENDING, SPECULATED, STARTED

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.scheduler.core import Core
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

STRIDE = 1 << 40
"""The stride of a job of weight 1: each started attempt advances a job's ``turn`` by this divided by its weight."""
REQUEUED_SCAN_MAX = 16
"""How many requeued tasks are considered for a free slot before a new task is chosen. The rest come up next time."""


def place(core: Core) -> None:
    """Fills the slots that the current event has freed, or all free slots if the event made tasks pending.

    Tasks are assigned round-robin, one per worker in each round.
    """
    workers = list(core.free.values()) if core.has_new_pending else core.newly_free
    core.has_new_pending = False
    core.newly_free = []
    unusable_capacities: set[tuple[int, int, str]] = set()
    while workers:
        jobs = [job for job in list(core.working.values()) if _has_work(core, job)]
        if not jobs:
            break
        next_round: list[Worker] = []
        for worker in workers:
            if worker.state != workers_of.LIVE:
                continue
            can_take_more = _start_one(core, worker, jobs, unusable_capacities)
            if can_take_more:
                next_round.append(worker)
        workers = next_round


def _has_work(core: Core, job: Job) -> bool:
    """Whether a job has a task that can start now.

    As a side effect, removes a complete job from ``core.working``. Requeuing one of its tasks adds it back.
    """
    is_complete = True
    for stage in job.stages:
        if stage.pending and stage.is_active:
            return True
        is_complete &= stage.state == stages_of.COMPLETE
    if is_complete:
        del core.working[job.ledger.name]
    return False


def _start_one(core: Core, worker: Worker, jobs: list[Job], unusable_capacities: set[tuple[int, int, str]]) -> bool:
    """Starts at most one task on a worker. Returns True if a task was started and the worker has another free slot.

    ``unusable_capacities`` caches the (free memory, free CPU, build) combinations that fit no pending task, because
    thousands of idle workers may have the same one.
    """
    capacity = worker.free_memory_bytes, worker.free_cpu_milli, worker.build
    # A worker is listed once per freed slot, so its slots may all be taken by now.
    if not worker.free_slots or capacity in unusable_capacities:
        return False
    # Order jobs by weighted share of slots, then by turn. The max() stops an idle job from saving up turns.
    if len(jobs) > 1:
        turn = core.turn
        jobs.sort(key=lambda job: (job.running / job.ledger.options.weight, max(job.turn, turn), job.turn))
    # Try the runnable tasks of all jobs before any task that would wait for inputs.
    for waits in (False, True):
        candidates = filter(_has_waiting, jobs) if waits else jobs
        for job in candidates:
            if _start_task_of_job(core, job, worker, waits=waits):
                core.turn = max(job.turn, core.turn)
                job.turn = core.turn + max(1, STRIDE // job.ledger.options.weight)
                if worker.free_slots:
                    return True
                del core.free[worker.name]
                return False
    if not any(stage.pending and stage.is_active and fits(stage, worker) for job in jobs for stage in job.stages):
        unusable_capacities.add(capacity)
    return False


def _has_waiting(job: Job) -> bool:
    """Whether a job has a pending task that could start but would then wait for inputs."""
    return any(stage.state == stages_of.FETCHING and stage.pending for stage in job.stages)


def _start_task_of_job(core: Core, job: Job, worker: Worker, *, waits: bool) -> bool:
    """Starts one of a job's tasks on a worker. Returns whether a task was started.

    ``waits`` selects either the stages whose inputs are still incomplete, or the stages that can run at once. A task
    that would wait for inputs only starts if it leaves the worker enough capacity for pending upstream tasks.
    """
    earlier_stages: list[Stage] = []
    for stage in job.stages:
        if not (stage.pending and stage.is_active):
            continue
        leaves_capacity = stage.state != stages_of.FETCHING or all(
            _leaves_capacity(worker, stage, upstream)
            for upstream in (*earlier_stages, *_pending_external_sources(stage))
        )
        earlier_stages.append(stage)
        if leaves_capacity and (stage.state == stages_of.FETCHING) == waits and fits(stage, worker):
            task = _pick(core, stage, worker)
            if task >= 0 and stage.numbers[task] >= ATTEMPTS_PER_LIFE:
                fail_job(core, job, f"task {stage.index}/{task}: {ATTEMPTS_PER_LIFE} attempts, and none came to an end")
                return False
            if task >= 0:
                stage.pending -= 1
                start(core, stage, task, worker, False)
                return True
    return False


def _pending_external_sources(stage: Stage) -> list[Stage]:
    """Returns the stages of other jobs that a stage transitively depends on and that have tasks to start."""
    return [
        source
        for source in _reachable_incomplete_stages(stage, lambda current: current.sources)
        if source.job is not stage.job and source.pending and source.is_active
    ]


def _reachable_incomplete_stages(stage: Stage, neighbors: Callable[[Stage], list[Stage]]) -> list[Stage]:
    """Returns the incomplete stages reachable from ``stage`` through ``neighbors``, in breadth-first order.

    Returns an empty list if the stage's job has no links to other jobs.
    """
    if not stage.job.links:
        return []
    visited = {stage: None}
    queue = [stage]
    for current in queue:
        for neighbor in neighbors(current):
            if neighbor not in visited and neighbor.state != stages_of.COMPLETE:
                visited[neighbor] = None
                queue.append(neighbor)
    return queue[1:]


def _leaves_capacity(worker: Worker, stage: Stage, upstream: Stage) -> bool:
    """Whether a worker could still fit a task of ``upstream`` after starting a task of ``stage``.

    Only attempts that wait for inputs are counted, because all others eventually free their resources.
    """
    stages = [stage, *(attempt.stage for attempt in worker.attempts.values())]
    waiting_specs = [candidate.spec for candidate in stages if candidate.state == stages_of.FETCHING]
    return (
        worker.slots > len(waiting_specs)
        and worker.memory_bytes - sum(spec.memory_bytes for spec in waiting_specs) >= upstream.spec.memory_bytes
        and worker.cpu_milli - sum(spec.cpu_milli for spec in waiting_specs) >= upstream.spec.cpu_milli
    )


def fits(stage: Stage, worker: Worker) -> bool:
    """Whether a worker has enough free resources for a task of a stage, and the build that the job requires."""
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
    """Dequeues and returns the stage's best pending task for a worker, or -1 if there is none.

    A task may be in several queues. Its other entries become stale, and are skipped when they are reached.
    """
    tasks = stage.tasks
    requeued = stage.requeued
    if stage.excluded and _is_excluded(core, stage, worker.name):
        return -1
    # 1. A task whose result this worker was chosen to verify.
    if stage.checks and (task := take(stage, worker)) >= 0:
        return task
    # 2. A requeued task.
    for _ in range(min(len(requeued), REQUEUED_SCAN_MAX)):
        task = requeued.popleft()
        if tasks[task] == PENDING:
            if not is_barred(core, stage, task, worker):
                return task
            requeued.append(task)
    # 3. A new task whose input is on this worker's host.
    local = stage.local.get(worker.host)
    while local:
        task = local.popleft()
        if tasks[task] == PENDING and task not in stage.failed_on:
            return task
    # 4. A new task with no preferred host.
    hosts = stage.spec.hosts
    for task in range(stage.cursor, len(tasks)):
        if tasks[task] == PENDING and task not in stage.failed_on and not (hosts and hosts[task]):
            stage.cursor = task + 1  # failed tasks that the cursor passes are retried through the requeued queue
            return task
    stage.cursor = len(tasks)
    # 5. A task whose input is on another host, or else a verification assigned to another worker.
    task = _pick_remote_task(core, stage, worker) if stage.local else -1
    return take_over(core, stage, worker) if task < 0 and stage.checks else task


def _is_excluded(core: Core, stage: Stage, worker: str) -> bool:
    """Whether a worker is excluded from a stage after a recent fault (see :mod:`mrcore.scheduler.local_faults`)."""
    return stage.excluded.get(worker, 0) > core.now_ns


def _hosts_for(core: Core, stage: Stage) -> set[str]:
    """Returns the hosts with live workers that could take a task of a stage."""
    live = [worker for worker in core.workers.values() if worker.state == workers_of.LIVE]
    eligible = [
        worker for worker in live if is_large_enough(worker, stage) and not _is_excluded(core, stage, worker.name)
    ]
    return {worker.host for worker in eligible}


def _pick_remote_task(core: Core, stage: Stage, worker: Worker) -> int:
    """Dequeues and returns a task whose input is on another host, or -1 if there is none.

    The host with the longest queue is tried first. Hosts that can run their own tasks are skipped until this worker has
    waited for ``locality_ns``.
    """
    has_waited = core.now_ns - max(worker.idle_ns, stage.opened_ns) >= core.config.locality_ns
    reserved_hosts = () if has_waited else _hosts_for(core, stage)
    for host in sorted(stage.local, key=lambda host: (-len(stage.local[host]), host)):
        queue = stage.local[host]
        while queue and host not in reserved_hosts:
            task = queue.pop()  # steal from the back, since the host's own workers take from the front
            if stage.tasks[task] == PENDING and task not in stage.failed_on:
                return task
    return -1


def is_barred(core: Core, stage: Stage, task: int, worker: Worker) -> bool:
    """Whether a task must not run on a worker at present.

    That is the case if the worker is excluded from the stage, if it would verify its own result, or if the task
    recently failed on it and another worker could take the task.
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
    """Creates an attempt of a task, reserves a slot on the worker and emits a ``StartAttempt`` action."""
    spec = stage.spec
    job = stage.job
    number = stage.numbers[task]
    stage.numbers[task] = number + 1
    # Attempt numbers appear in file names, so they must be unique across coordinator restarts.
    base_number = (core.ledger.life - 1) * ATTEMPTS_PER_LIFE
    attempt_id = AttemptId(job.ledger.name, stage.index, task, base_number + number)
    attempt = Attempt(attempt_id, stage, worker, core.now_ns, is_speculative)
    core.hold(attempt)
    job.running += 1
    stage.starved_ns = 0
    stage.tasks[task] = core.task.step(stage.tasks[task], SPECULATED if is_speculative else STARTED)
    if is_speculative:
        job.speculative += 1
        stage.running[task].append(attempt)
    else:
        stage.running[task] = [attempt]
    skipped_records = stage.ledger.skipped.get(task)
    core.actions.append(
        StartAttempt(
            worker.name,
            worker.generation,
            attempt.id,
            spec.memory_bytes,
            is_speculative,
            take_unsent_inputs(attempt) if stage.sources else (),
            sum(source.spec.tasks for source in stage.sources) if stage.sources else 0,
            tuple(skipped_records) if skipped_records else (),
            task in stage.ledger.answers,
        )
    )


def take_unsent_inputs(attempt: Attempt) -> tuple[InputRange, ...]:
    """Returns the ranges of committed inputs that have not been sent to an attempt yet, and marks them as sent."""
    sources = attempt.stage.sources
    old_cursors = attempt.cursors or [0] * len(sources)
    attempt.cursors = [len(source.log) for source in sources]
    return tuple(
        InputRange(source.job.ledger.name, source.index, start, stop)
        for source, start, stop in zip(sources, old_cursors, attempt.cursors, strict=True)
        if start < stop
    )


def send_new_inputs(core: Core) -> None:
    """Notifies running attempts of the inputs that were committed since their last notification."""
    for job in core.working.values():
        for stage in job.stages:
            input_count = sum([len(source.log) for source in stage.sources]) if stage.running else 0
            if input_count <= stage.inputs_sent:
                continue
            stage.inputs_sent = input_count
            for attempts in stage.running.values():
                for attempt in attempts:
                    if new_inputs := take_unsent_inputs(attempt):
                        worker = attempt.worker
                        core.actions.append(AddInputs(worker.name, worker.generation, attempt.id, new_inputs))


def preempt_waiting_attempts(core: Core) -> None:
    """Preempts attempts that wait for inputs, if upstream tasks or tasks of other jobs cannot get a slot.

    Preemption is immediate if the jobs involved run nothing else, because no slot would ever become free. Otherwise it
    happens after the pending tasks have been starved for one lease period.
    """
    fetching_stages = [
        stage for job in core.working.values() for stage in job.stages if stage.state == stages_of.FETCHING
    ]
    if not fetching_stages:
        return
    for job in core.jobs.values():
        starved = next((stage for stage in job.stages if stage.pending and stage.is_active), None)
        if starved is None:
            continue
        # Prefer attempts downstream of the starved stage. Failing that, use waiting attempts of any other job.
        readers = (
            _reachable_incomplete_stages(starved, lambda current: current.readers)
            if starved.state == stages_of.OPEN
            else []
        )
        external_stages = [stage for stage in readers if stage.job is not job]
        victims = _waiting_attempts((*job.stages[starved.index + 1 :], *external_stages), starved)
        if not victims and starved.state == stages_of.OPEN:
            external_stages = [stage for stage in fetching_stages if stage.job is not job]
            victims = _waiting_attempts(external_stages, starved)
        if not victims:
            continue
        starved.starved_ns = starved.starved_ns or core.now_ns
        involved_jobs = dict.fromkeys([job, *(stage.job for stage in external_stages)])
        running = sum(involved_job.running for involved_job in involved_jobs)
        if running > len(victims) and core.now_ns - starved.starved_ns < core.config.lease_ns:
            continue
        victims.sort(key=lambda attempt: (attempt.started_ns, attempt.id))
        for attempt in victims[-starved.pending :]:  # the newest attempts have fetched the least
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
        starved.starved_ns = core.now_ns  # restart the timer: the slots are free only once these attempts stop


def _waiting_attempts(stages: Iterable[Stage], starved: Stage) -> list[Attempt]:
    """Returns the attempts of ``stages`` that wait for inputs on a worker that could run a task of ``starved``."""
    return [
        attempt
        for stage in stages
        if stage.state == stages_of.FETCHING
        for attempts in stage.running.values()
        for attempt in attempts
        if is_large_enough(attempt.worker, starved)
    ]
