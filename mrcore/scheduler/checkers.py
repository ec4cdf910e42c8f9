"""Chooses the worker that reruns a task to verify its result, or *answer* (:mod:`mrcore.scheduler.verification`).

A worker must be unable to predict or influence which worker checks its answer. Otherwise two colluding workers could
check each other. So the checker is chosen only after the answer is journaled, pseudorandomly among all eligible
workers. The random seed (the ``lot``) is a hash of the times, in ns, at which the coordinator received this answer and
all earlier answers. The answer records store it, so a scheduler that replays the same events makes the same choice.
With PBFT, the primary proposes these times, so a dishonest primary can bias the choice. That gains it nothing unless
more workers collude than the job is configured to tolerate.

A worker that has answered a task never checks it. Workers on other hosts are preferred. The task waits in the chosen
worker's queue, which has priority over new tasks. If that worker leaves, another is drawn. A worker that has been idle
for ``locality_ns`` may steal the task, so that one slow worker cannot keep a job from finishing.

If an output is lost after a quorum has agreed on it, its task needs one more attempt, which any worker may run. A
worker that served readers different bytes is temporarily chosen last.

If the choice depended on free slots or on a hash of the task's name, colluding workers could arrange to check each
other.

When two workers disagree, the scheduler asks other workers, and never the same worker twice. A malicious worker that
was asked again could give a different result each time. The task would then look nondeterministic, which would let that
worker fail any job.

Preventing a primary's bias would require threshold signatures. If the coordinator restarts during a check, that check
is discarded, because the coordinator would have only the worker's word that it had been chosen.
"""

from __future__ import annotations

import hashlib
from collections import deque

from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.task import PENDING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.core import Core
    from mrcore.scheduler.records import AnswerGiven
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

STEAL_CANDIDATES_MAX = 16
"""The maximum number of tasks that an idle worker examines in each other worker's queue."""


def draw_lot(previous: int, entropy: int) -> int:
    """Returns the next 64-bit pseudorandom value, by hashing the previous value with a number such as the time."""
    return int.from_bytes(hashlib.blake2b(b"%d %d" % (previous, entropy), digest_size=8).digest(), "big")


def agreeing(answers: Sequence[AnswerGiven]) -> dict[bytes, dict[str, int]]:
    """Groups a task's reported results by digest. Returns ``{digest: {worker: its first such attempt}}``."""
    workers_by_digest: dict[bytes, dict[str, int]] = {}
    for answer in answers:
        workers_by_digest.setdefault(answer.digest, {}).setdefault(answer.worker, answer.attempt)
    return workers_by_digest


def may_run(stage: Stage, task: int, worker: Worker) -> bool:
    """Returns whether ``worker`` may run a task whose result several workers must confirm.

    It may if it has not yet reported a result for the task, or if a quorum of workers already agrees on one.
    """
    answers = stage.ledger.answers.get(task, ())
    if all(answer.worker != worker.name for answer in answers):
        return True
    extra_answers = stage.job.ledger.options.verify_tasks
    return any(len(workers) > extra_answers for workers in agreeing(answers).values())


def eligible_checkers(core: Core, stage: Stage, task: int) -> list[Worker]:
    """Returns the live workers that are eligible to verify a task.

    Where possible, this excludes workers on which the task recently failed, and hosts that have already reported a
    result for it.
    """
    spec = stage.spec
    build = stage.job.ledger.options.build
    eligible = [
        worker
        for worker in core.workers.values()
        if worker.state == workers_of.LIVE
        and worker.memory_bytes >= spec.memory_bytes
        and worker.cpu_milli >= spec.cpu_milli
        and build in ("", worker.build)
        and may_run(stage, task, worker)
    ]
    failed_on = stage.failed_on.get(task, {})
    eligible = [worker for worker in eligible if failed_on.get(worker.name, 0) <= core.now_ns] or eligible
    answered_hosts = dict.fromkeys([answer.host for answer in stage.ledger.answers[task]])
    return [worker for worker in eligible if worker.host not in answered_hosts] or eligible


def assign(core: Core, stage: Stage, task: int) -> None:
    """Queues a pending task for verification on a pseudorandomly chosen eligible worker.

    If no worker is eligible, the task is queued under the empty name.
    """
    stage.failed_on.setdefault(task, {})  # so that placement does not treat it as a task that has never run
    eligible = eligible_checkers(core, stage, task)
    name = eligible[draw_lot(core.ledger.lot, task) % len(eligible)].name if eligible else ""
    stage.checks.setdefault(name, deque()).append(task)


def reassign(core: Core) -> None:
    """Reassigns the verification tasks whose worker is no longer live, or for which no worker was eligible."""
    for job in core.working.values():
        for stage in job.stages:
            for name in [name for name in stage.checks if not _is_live(core, name)]:
                for task in stage.checks.pop(name):
                    if stage.tasks[task] == PENDING:
                        assign(core, stage, task)


def _is_live(core: Core, name: str) -> bool:
    worker = core.workers.get(name)
    return worker is not None and worker.state == workers_of.LIVE


def take(stage: Stage, worker: Worker) -> int:
    """Dequeues and returns the next pending verification task of ``worker``, or -1 if there is none."""
    queue = stage.checks.get(worker.name)
    while queue:
        task = queue.popleft()
        if not queue:
            del stage.checks[worker.name]
        if stage.tasks[task] == PENDING:
            return task
    return -1


def take_over(core: Core, stage: Stage, worker: Worker) -> int:
    """Steals a verification task from another worker's queue, if ``worker`` has been idle for ``locality_ns``.

    Searches the longest queues first, from their ends. Returns the task, or -1 if there is none.
    """
    if core.now_ns - max(worker.idle_ns, stage.opened_ns) < core.config.locality_ns:
        return -1
    for name in sorted(stage.checks, key=lambda name: (-len(stage.checks[name]), name)):
        queue = stage.checks[name]
        for task in [queue[-1 - offset] for offset in range(min(len(queue), STEAL_CANDIDATES_MAX))]:
            if stage.tasks[task] == PENDING and worker in eligible_checkers(core, stage, task):
                queue.remove(task)
                if not queue:
                    del stage.checks[name]
                return task
    return -1
