"""Checkers: who runs a task again whose result is to be checked (:mod:`mrcore.scheduler.verification`).

A worker must neither foresee nor influence who checks what it said: otherwise two that conspire would check each other.
So nobody is chosen before the answer is in the journal, and then a lot decides among all workers that may. The lot is
made of the times, in ns, at which the coordinator heard this answer and all earlier ones. The records of answers have
it, so a scheduler that replays the same events makes the same choice. With PBFT, the primary proposes these times, so
one that lies can steer the lot. That gains it nothing unless more workers conspire than the job is protected from.

A worker that has answered a task never gets it again. Workers on other hosts come first, if there are some. The task
waits for the worker that was chosen, which takes it before new tasks. If that worker goes away, the lot falls again
among the others. If another one has had nothing to do for as long as a task waits for the host of its input, it may
take the task over, so that one slow worker does not keep a job from its end.

A task whose output was lost after enough workers had agreed needs one more attempt, and any worker may run that. One
that gave readers other bytes comes last for a while.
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

LOOKS_MAX = 16
"""How many tasks of others an idle worker considers at a time."""


def draw_lot(last: int, more: int) -> int:
    """Returns a lot, a number of 64 bits, from the last one and another number, such as the time."""
    return int.from_bytes(hashlib.blake2b(b"%d %d" % (last, more), digest_size=8).digest(), "big")


def agreeing(answers: Sequence[AnswerGiven]) -> dict[bytes, dict[str, int]]:
    """Returns by answer who gave it, each worker once, with its attempt."""
    found: dict[bytes, dict[str, int]] = {}
    for one in answers:
        found.setdefault(one.digest, {}).setdefault(one.worker, one.attempt)
    return found


def may_run(stage: Stage, task: int, worker: Worker) -> bool:
    """Whether an attempt of a task by a worker could tell anything new."""
    answers = stage.ledger.answers.get(task, ())
    if all(one.worker != worker.name for one in answers):
        return True
    further = stage.job.ledger.options.verify_tasks
    return any(len(workers) > further for workers in agreeing(answers).values())


def able_workers(core: Core, stage: Stage, task: int) -> list[Worker]:
    """Returns the workers among which the lot decides: those on hosts that have not answered, if there are some."""
    spec = stage.spec
    build = stage.job.ledger.options.build
    able = [
        worker
        for worker in core.workers.values()
        if worker.state == workers_of.LIVE
        and worker.memory_bytes >= spec.memory_bytes
        and worker.cpu_milli >= spec.cpu_milli
        and build in ("", worker.build)
        and may_run(stage, task, worker)
    ]
    failed_on = stage.failed_on.get(task, {})
    able = [worker for worker in able if failed_on.get(worker.name, 0) <= core.now_ns] or able
    hosts = dict.fromkeys([one.host for one in stage.ledger.answers[task]])
    return [worker for worker in able if worker.host not in hosts] or able


def assign(core: Core, stage: Stage, task: int) -> None:
    """Puts a pending task that has answers into the queue of the worker that is to run it next."""
    stage.failed_on.setdefault(task, {})  # so that nobody takes it for a new one
    able = able_workers(core, stage, task)
    name = able[draw_lot(core.ledger.lot, task) % len(able)].name if able else ""
    stage.checks.setdefault(name, deque()).append(task)


def reassign(core: Core) -> None:
    """Chooses others for the tasks of workers that get no work any more, and for those that nobody could take."""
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
    """Takes a task that waits for this worker; returns -1 if there is none."""
    queue = stage.checks.get(worker.name)
    while queue:
        task = queue.popleft()
        if not queue:
            del stage.checks[worker.name]
        if stage.tasks[task] == PENDING:
            return task
    return -1


def take_over(core: Core, stage: Stage, worker: Worker) -> int:
    """Takes a task that waits for another worker, for one that has long been idle; returns -1 if there is none."""
    if core.now_ns - max(worker.idle_ns, stage.opened_ns) < core.config.locality_ns:
        return -1
    for name in sorted(stage.checks, key=lambda name: (-len(stage.checks[name]), name)):
        queue = stage.checks[name]
        for task in [queue[-1 - place] for place in range(min(len(queue), LOOKS_MAX))]:
            if stage.tasks[task] == PENDING and worker in able_workers(core, stage, task):
                queue.remove(task)
                if not queue:
                    del stage.checks[name]
                return task
    return -1
