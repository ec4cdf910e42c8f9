"""Local faults: failures that say something about a worker's machine, and nothing about the task.

A worker may have lost a mount, lack a library or credentials, or be cut off from a store or from other workers. Its
attempt is not charged, and the worker gets no tasks of that stage for a while. It still runs other stages.

When no worker is left, the fault is nobody's own: the input is gone, or the store is down. Then the job is
*interrupted*. It rests with all that is committed, and goes on when it is submitted again.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import FailureClass
from mrcore.scheduler import failures
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import InterruptJob
from mrcore.scheduler.lifecycle import change_options
from mrcore.scheduler.placement import is_large_enough
from mrcore.scheduler.spec import NO_BUILD

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

SLOW_FAULTS_MAX = 3
"""Workers on which one task may take longer than a lease to fail. Each of them waits a minute for a store, so the last
task of a stage must not try a hundred."""


def fail(core: Core, attempt: Attempt, text: str) -> None:
    """Handles an attempt that has ended with a local fault, and holds no slot any more."""
    stage = attempt.stage
    core.put_back(attempt)
    is_hopeless = not attempt.worker.keeps_outputs  # all workers are processes of one machine
    if core.now_ns - attempt.started_ns > core.config.lease_ns:
        slow_workers = stage.slow_faults.setdefault(attempt.id.task, set())
        slow_workers.add(attempt.worker.name)
        is_hopeless |= len(slow_workers) >= SLOW_FAULTS_MAX
    if not exclude(core, stage, attempt.worker) or is_hopeless:
        _interrupt(core, stage, text, attempt.id)


def fail_on_full_disk(core: Core, attempt: Attempt, text: str) -> None:
    """Moves the task to another disk, or else interrupts the job. A move is charged, so that the moves end."""
    if failures.may_move(core, attempt):
        failures.fail(core, attempt, FailureClass.DISK_FULL, text, b"")
        return
    core.put_back(attempt)
    for stage in attempt.stage.job.stages:  # the user makes room before the job goes on
        stage.failed_on.clear()
    _interrupt(core, attempt.stage, text, attempt.id)


def exclude(core: Core, stage: Stage, worker: Worker) -> bool:
    """Keeps the tasks of a stage from a worker for a while; returns whether another one may be able to run them."""
    stage.excluded[worker.name] = core.now_ns + core.config.exclude_ns
    return any(
        other.state not in (workers_of.ABSENT, workers_of.LOST, workers_of.DRAINING)
        and name not in stage.excluded
        and name not in core.ledger.evicted
        and is_large_enough(other, stage)
        for name, other in core.workers.items()
    )


def _interrupt(core: Core, stage: Stage, text: str, by: AttemptId) -> None:
    job = stage.job
    change_options(core, job, msgspec.structs.replace(job.ledger.options, build=NO_BUILD))
    stage.excluded.clear()
    stage.slow_faults.clear()
    core.actions.append(InterruptJob(job.ledger.name, text, by))
