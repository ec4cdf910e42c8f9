"""Speculative execution: backup attempts of slow tasks (MapReduce paper, section 3.6).

The expected duration of an attempt is the median of its stage's recently finished attempts. Its finish time is
extrapolated from its progress in bytes, as in LATE (Zaharia et al., Improving MapReduce Performance in Heterogeneous
Environments, OSDI 2008, section 4). An attempt is slow if

- it has run for the expected duration, is projected to take ``speculation_slowness`` times as long in total, and needs
  at least as much time to finish as a new attempt would; or
- it has run for ``speculation_slowness`` times the expected duration, and its progress or input size is unknown; or
- it has run for twice ``speculation_slowness`` times the expected duration, regardless of its progress.

With a slowness of 3, tasks whose durations lie within a factor of 2.5 of each other are never speculated. A speculative
attempt only gets a slot that no other task can use.
"""

from __future__ import annotations

from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE
from mrcore.scheduler.placement import fits, is_barred, start

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


def speculate(core: Core) -> None:
    """Starts speculative attempts in free slots. Call this after all pending tasks have been placed."""
    if not core.free:
        return
    for job in core.jobs.values():
        if job.ledger.options.speculate:
            for stage in job.stages:
                if stage.state == stages_of.OPEN and stage.running and not stage.pending:
                    _speculate_stage(core, stage)


def _speculate_stage(core: Core, stage: Stage) -> None:
    """Starts speculative attempts of a stage's slow tasks, longest remaining time first, up to the job's quota."""
    config = core.config
    job = stage.job
    min_committed = max(config.speculation_done_min, stage.spec.tasks * config.speculation_done_percent // 100)
    # Durations are not journaled, so after recovery there may be fewer of them than committed tasks.
    min_samples = min(max(1, config.speculation_done_min), stages_of.DURATIONS_MAX)
    if stage.committed < min_committed or len(stage.durations) < min_samples:
        return
    median_ns = sorted(stage.durations)[len(stage.durations) // 2]
    slow: list[tuple[int, Attempt]] = []
    for attempts in stage.running.values():
        if len(attempts) == 1 and stage.numbers[attempts[0].id.task] < ATTEMPTS_PER_LIFE:
            remaining_ns = _remaining_ns_if_slow(core, stage, attempts[0], median_ns)
            if remaining_ns:
                slow.append((remaining_ns, attempts[0]))
    free_workers = [worker for worker in core.free.values() if fits(stage, worker)] if slow else []
    slow.sort(key=lambda entry: (-entry[0], entry[1].id))
    for _, attempt in slow:
        if not free_workers or job.speculative >= max(1, job.running * config.speculation_percent // 100):
            return
        worker = _other_worker(core, attempt, free_workers)
        if worker is not None:
            start(core, stage, attempt.id.task, worker, True)
            if not fits(stage, worker):
                free_workers.remove(worker)
            if not worker.free_slots:
                core.free.pop(worker.name)


def effective_start_ns(attempt: Attempt) -> int:
    """Returns when an attempt could begin its work: the later of its start and the commit of its last input."""
    return max(attempt.started_ns, attempt.stage.opened_ns)


def _remaining_ns_if_slow(core: Core, stage: Stage, attempt: Attempt, median_ns: int) -> int:
    """Returns the estimated remaining time of a slow attempt in nanoseconds, or 0 if the attempt is not slow.

    The estimate is extrapolated from the attempt's progress. If that is unknown, or the attempt is far overdue, the
    elapsed time serves as the estimate.
    """
    config = core.config
    start_ns = effective_start_ns(attempt)
    elapsed_ns = core.now_ns - start_ns
    limit_ns = int(median_ns * config.speculation_slowness)
    if elapsed_ns < max(config.speculation_started_ns, median_ns):
        return 0
    if elapsed_ns >= 2 * limit_ns:
        return elapsed_ns
    input_bytes = stage.task_bytes(attempt.id.task)
    processed_bytes = attempt.progress_bytes
    if not (input_bytes and processed_bytes):
        return elapsed_ns if elapsed_ns >= limit_ns else 0
    total_ns = (attempt.progress_ns - start_ns) * input_bytes // processed_bytes
    remaining_ns = total_ns - elapsed_ns
    return remaining_ns if total_ns >= limit_ns and remaining_ns >= median_ns else 0


def _other_worker(core: Core, attempt: Attempt, free: list[Worker]) -> Worker | None:
    """Returns a worker from ``free`` that may run a backup of ``attempt``, or None."""
    for worker in free:
        if worker is not attempt.worker and not is_barred(core, attempt.stage, attempt.id.task, worker):
            return worker
    return None
