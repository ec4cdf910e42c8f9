"""Resumption: a worker whose connection broke, or whose coordinator was started anew, goes on with its attempts.

A worker that registers names the attempts that it has. This includes those that have ended, if the coordinator may not
have heard that; the worker will say their ends again. The scheduler decides on each:

- It still has the attempt among those of the worker's last generation: the attempt goes on under the new one.
- An earlier coordinator started the attempt, and nobody has the task now: this one adopts the attempt.
- The attempt's output is the task's: nothing has to be done.
- Otherwise, the worker has to stop the attempt and remove its file.

Attempts that the worker does not name are over: the message to start them was lost on its way. What the coordinator
said last may be lost, too, so it says again which inputs there are, and which attempts have to stop.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler.actions import CancelAttempt, ResumeAttempt
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE, Attempt
from mrcore.scheduler.placement import fits, inputs_of
from mrcore.scheduler.task import PENDING, STARTED
from mrcore.scheduler.worker import LIFE_SHIFT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import WorkerRegistered
    from mrcore.scheduler.worker import Worker


def move(core: Core, old: Worker, worker: Worker, event: WorkerRegistered) -> None:
    """Moves the attempts that a worker names from its old generation to the new one.

    It must go on from the old generation, or from the one before that if it never heard of the old one. If it has less
    room than before, it begins anew.
    """
    is_smaller = worker.slots < old.slots or worker.memory_bytes < old.memory_bytes or worker.cpu_milli < old.cpu_milli
    if not event.resumes or event.resumes not in (old.generation, old.resumed) or is_smaller:
        return
    silent_ns = core.now_ns - (old.expires_ns - core.config.lease_ns)
    for name, progress_bytes in event.running:
        attempt = old.attempts.get(name)
        if attempt is not None:
            del old.attempts[name]
            attempt.progress_ns = min(attempt.progress_ns + silent_ns, core.now_ns)  # nobody could say that it went on
            _continue(core, attempt, worker, progress_bytes)


def adopt_or_stop(core: Core, worker: Worker, event: WorkerRegistered) -> None:
    """Adopts attempts of an earlier coordinator whose tasks nobody has, and stops those that are no longer wanted."""
    is_of_earlier_life = 0 < event.resumes >> LIFE_SHIFT < core.ledger.life
    for name, progress_bytes in event.running:
        if name in worker.attempts:
            continue
        adopted = _adopt(core, worker, name) if is_of_earlier_life else None
        if adopted is not None:
            _continue(core, adopted, worker, progress_bytes)
        elif not core.ledger.may_have_output(name):
            core.actions.append(CancelAttempt(worker.name, worker.generation, name, CancelReason.UNKNOWN))


def _adopt(core: Core, worker: Worker, name: AttemptId) -> Attempt | None:
    """Returns an attempt of an earlier coordinator as one of ours, if its task is pending and the worker has room."""
    job = core.jobs.get(name.job)
    if job is None or not 0 <= name.stage < len(job.stages) or not 0 <= name.task < job.stages[name.stage].spec.tasks:
        return None
    stage = job.stages[name.stage]
    task = name.task
    is_ours = name.attempt >= (core.ledger.life - 1) * ATTEMPTS_PER_LIFE
    is_spent = name.attempt in stage.ledger.spent.get(task, ())
    if stage.tasks[task] != PENDING or not stage.is_active or is_ours or is_spent or not fits(stage, worker):
        return None
    if task in stage.ledger.answers or worker.name in core.ledger.evicted:  # nobody knows who was to check that task
        return None
    stage.tasks[task] = core.task.step(stage.tasks[task], STARTED)
    stage.pending -= 1
    stage.starved_ns = 0
    job.running += 1
    attempt = Attempt(name, stage, worker, core.now_ns, False)
    stage.running[task] = [attempt]
    return attempt


def _continue(core: Core, attempt: Attempt, worker: Worker, progress_bytes: int) -> None:
    """Gives an attempt a slot of the new generation, and has the worker told what it may have missed."""
    stage = attempt.stage
    attempt.worker = worker
    core.hold(attempt)
    attempt.listed_ns = core.now_ns
    if progress_bytes > attempt.progress_bytes:
        attempt.progress_bytes = progress_bytes
        attempt.progress_ns = core.now_ns
    attempt.cursors = None
    inputs = inputs_of(attempt) if stage.sources and attempt.state == attempts_of.RUN else ()
    total = sum(source.spec.tasks for source in stage.sources)
    core.actions.append(ResumeAttempt(worker.name, worker.generation, attempt.id, inputs, total))
    if attempt.stopped_for is not None:
        core.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, attempt.stopped_for))
