"""Resumption: a worker continues its attempts after a broken connection or a coordinator restart.

When a worker registers, it lists its attempts. These include ended attempts whose outcome the coordinator may have
missed; the worker resends those outcomes. For each listed attempt, the scheduler decides:

- If the attempt belongs to the worker's previous generation, it continues under the new generation.
- If an earlier coordinator started the attempt and its task is still pending, this coordinator adopts it.
- If the attempt is already committed, there is nothing to do.
- Otherwise, the worker must stop the attempt and remove its output file.

Attempts that the worker does not list are treated as lost, since their start message never arrived. Other recent
messages may be lost too, so the coordinator resends the available inputs and any cancellations.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler.actions import CancelAttempt, ResumeAttempt
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE, Attempt
from mrcore.scheduler.placement import fits, take_unsent_inputs
from mrcore.scheduler.task import PENDING, STARTED
from mrcore.scheduler.worker import LIFE_SHIFT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import WorkerRegistered
    from mrcore.scheduler.worker import Worker


def move(core: Core, old: Worker, worker: Worker, event: WorkerRegistered) -> None:
    """Transfers the attempts that a reconnected worker lists from its old generation to the new one.

    A worker gets a new generation number each time it registers. It must name the old number, or the number before that
    if it never received the old one. Nothing is transferred if the worker has fewer resources than before.
    """
    is_smaller = worker.slots < old.slots or worker.memory_bytes < old.memory_bytes or worker.cpu_milli < old.cpu_milli
    if not event.resumes or event.resumes not in (old.generation, old.resumed) or is_smaller:
        return
    silent_ns = core.now_ns - (old.expires_ns - core.config.lease_ns)
    for attempt_id, progress_bytes in event.running:
        attempt = old.attempts.get(attempt_id)
        if attempt is not None:
            del old.attempts[attempt_id]
            # The worker could not report progress while disconnected, so that time does not count towards a timeout.
            attempt.progress_ns = min(attempt.progress_ns + silent_ns, core.now_ns)
            _resume_attempt(core, attempt, worker, progress_bytes)


def adopt_or_stop(core: Core, worker: Worker, event: WorkerRegistered) -> None:
    """Adopts a registering worker's attempts from an earlier coordinator where possible, and cancels unwanted ones."""
    is_from_earlier_coordinator = 0 < event.resumes >> LIFE_SHIFT < core.ledger.life
    for attempt_id, progress_bytes in event.running:
        if attempt_id in worker.attempts:
            continue
        adopted = _adopt(core, worker, attempt_id) if is_from_earlier_coordinator else None
        if adopted is not None:
            _resume_attempt(core, adopted, worker, progress_bytes)
        elif not core.ledger.may_have_output(attempt_id):
            core.actions.append(CancelAttempt(worker.name, worker.generation, attempt_id, CancelReason.UNKNOWN))


def _adopt(core: Core, worker: Worker, attempt_id: AttemptId) -> Attempt | None:
    """Registers an attempt that an earlier coordinator started, and returns it.

    Returns None if it cannot be adopted, for example because the task is not pending or the worker has no free
    capacity.
    """
    job = core.jobs.get(attempt_id.job)
    if (
        job is None
        or not 0 <= attempt_id.stage < len(job.stages)
        or not 0 <= attempt_id.task < job.stages[attempt_id.stage].spec.tasks
    ):
        return None
    stage = job.stages[attempt_id.stage]
    task = attempt_id.task
    is_from_this_coordinator = attempt_id.attempt >= (core.ledger.life - 1) * ATTEMPTS_PER_LIFE
    has_ended = attempt_id.attempt in stage.ledger.spent.get(task, ())
    if (
        stage.tasks[task] != PENDING
        or not stage.is_active
        or is_from_this_coordinator
        or has_ended
        or not fits(stage, worker)
    ):
        return None
    # The worker that was chosen to verify a task is not journaled, so a verification cannot be adopted.
    if task in stage.ledger.answers or worker.name in core.ledger.evicted:
        return None
    stage.tasks[task] = core.task.step(stage.tasks[task], STARTED)
    stage.pending -= 1
    stage.starved_ns = 0
    job.running += 1
    attempt = Attempt(attempt_id, stage, worker, core.now_ns, False)
    stage.running[task] = [attempt]
    return attempt


def _resume_attempt(core: Core, attempt: Attempt, worker: Worker, progress_bytes: int) -> None:
    """Gives an attempt a slot in its worker's new generation, and resends its inputs or its cancellation."""
    stage = attempt.stage
    attempt.worker = worker
    core.hold(attempt)
    attempt.listed_ns = core.now_ns
    if progress_bytes > attempt.progress_bytes:
        attempt.progress_bytes = progress_bytes
        attempt.progress_ns = core.now_ns
    attempt.cursors = None
    inputs = take_unsent_inputs(attempt) if stage.sources and attempt.state == attempts_of.RUN else ()
    total = sum(source.spec.tasks for source in stage.sources)
    core.actions.append(ResumeAttempt(worker.name, worker.generation, attempt.id, inputs, total))
    if attempt.stopped_for is not None:
        core.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, attempt.stopped_for))
