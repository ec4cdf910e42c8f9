"""Local faults: failures caused by a worker's machine rather than by the task.

A worker may have lost a mount, lack a library or credentials, or be cut off from an object store or from other workers.
Such a failure does not count against the task, and the worker is temporarily excluded from that stage. It still runs
other stages.

When every worker is excluded, the fault is not local after all: the input is gone, or the store is down. The job is
then *interrupted*: it pauses, keeps its committed outputs, and resumes when it is submitted again.
"""

from __future__ import annotations

from mrcore.base.ids import FailureClass
from mrcore.scheduler import failures
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.lifecycle import interrupt
from mrcore.scheduler.placement import is_large_enough

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

SLOW_FAULTS_MAX = 3
"""The job is interrupted once one task has failed slowly (after more than a lease period) on this many workers.

Each such attempt waits a minute for an object store, so the last task of a stage must not try a hundred workers in
turn.
"""


def fail(core: Core, attempt: Attempt, text: str) -> None:
    """Requeues a task after a local fault and excludes the worker, or interrupts the job if a retry is pointless.

    The attempt's slot must already have been released.
    """
    stage = attempt.stage
    core.put_back(attempt)
    must_interrupt = not attempt.worker.keeps_outputs  # all workers are processes of one machine
    if core.now_ns - attempt.started_ns > core.config.lease_ns:
        slow_workers = stage.slow_faults.setdefault(attempt.id.task, set())
        slow_workers.add(attempt.worker.name)
        must_interrupt |= len(slow_workers) >= SLOW_FAULTS_MAX
    if not exclude(core, stage, attempt.worker) or must_interrupt:
        interrupt(core, stage, text, attempt.id)


def fail_on_full_disk(core: Core, attempt: Attempt, text: str) -> None:
    """Retries a task on a worker with a different disk, or interrupts the job if that is not possible.

    Each retry counts against the task's attempt limit, which bounds the number of retries.
    """
    if failures.may_move(core, attempt):
        failures.fail(core, attempt, FailureClass.DISK_FULL, text, b"")
        return
    core.put_back(attempt)
    for stage in attempt.stage.job.stages:  # the user frees disk space before resuming the job
        stage.failed_on.clear()
    interrupt(core, attempt.stage, text, attempt.id)


def exclude(core: Core, stage: Stage, worker: Worker) -> bool:
    """Temporarily excludes a worker from a stage. Returns whether another worker may be able to run its tasks."""
    stage.excluded[worker.name] = core.now_ns + core.config.exclude_ns
    return any(
        other.state not in (workers_of.ABSENT, workers_of.LOST, workers_of.DRAINING)
        and name not in stage.excluded
        and name not in core.ledger.evicted
        and is_large_enough(other, stage)
        for name, other in core.workers.items()
    )
