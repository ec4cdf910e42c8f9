"""Failures: what the scheduler does when an attempt ends without an output.

===================  ==================  ================================================
failure              uses up an attempt  further effect
===================  ==================  ================================================
USER_CODE            yes                 a record that fails twice is skipped, or the job ends
LOST_WORKER          yes                 a record that fails twice is skipped, if allowed
OUT_OF_MEMORY        yes                 as for LOST_WORKER
TIMEOUT, DEFECT      yes
DISK_FULL            yes                 the task moves to a worker with another disk, or the job stops
BAD_INPUT            ends the job        a retry would read the same input, unless the fault is local
CORRUPT_INPUT        no                  the corrupt output is recomputed
CANCELLED            no                  none; the attempt stopped without being asked to
===================  ==================  ================================================

The death of a process counts against the task's attempt limit, because the task may have caused it. An expired lease
does not, because it reveals nothing about the task. After each counted failure, the task is retried with exponential
backoff, and avoids that worker for one further lease period. Bad records are skipped as in section 4.6 of the MapReduce
paper (Dean and Ghemawat, OSDI 2004). Where a job ends, a resumable job pauses instead, and keeps its outputs.

If consecutive attempts of different tasks fail on one worker, the scheduler temporarily excludes that worker, provided
that another worker is available. For local faults, see :mod:`mrcore.scheduler.local_faults`.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import job as jobs_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.lifecycle import give_up
from mrcore.scheduler.records import AttemptCharged, RecordSkipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.worker import Worker

UNCOUNTED = (FailureClass.CORRUPT_INPUT, FailureClass.CANCELLED)
_AVOIDANCES_MAX = 4  # the maximum number of times that a worker's exclusion time is doubled
_NEVER_NS = 1 << 63


def fail(core: Core, attempt: Attempt, failure: FailureClass, text: str, record: bytes) -> None:
    """Retries the task of a failed attempt, or fails its job, depending on the class of the failure.

    The attempt must not have been cancelled, and must already have released its slot.
    """
    if failure is FailureClass.BAD_INPUT:
        core.put_back(attempt)
        give_up(core, attempt.stage, text, attempt.id)
    elif failure in UNCOUNTED:
        core.put_back(attempt)
    else:
        _charge(core, attempt, failure, text, record)


def _charge(core: Core, attempt: Attempt, failure: FailureClass, text: str, record: bytes) -> None:
    """Counts a failure against the task's attempt limit, and schedules a retry with exponential backoff.

    Skips a record that has failed twice, if the job allows it. Fails the job if no retry can succeed or no attempts
    remain.
    """
    stage = attempt.stage
    (name, index, task, number) = attempt.id
    worker = attempt.worker
    job = stage.job
    ledger = stage.ledger
    core.journal(AttemptCharged(name, index, task, number, record))
    _record_worker_failure(core, worker, attempt, failure)
    failures = ledger.failures[task]
    options = job.ledger.options
    pause_ns = min(options.backoff_ns << min(failures - 1, 32), options.backoff_ns_max)
    core.pause(attempt, core.now_ns + pause_ns)
    until_ns = core.now_ns + pause_ns + core.config.lease_ns
    stage.failed_on.setdefault(task, {})[worker.name] = until_ns
    if failure is FailureClass.DISK_FULL:
        # Never retry the task on the worker whose disk is full.
        excluded_until = stage.failed_on.setdefault(task, {})
        excluded_until[worker.name] = _NEVER_NS
        if not _has_other_disk(core, worker, excluded_until):
            give_up(core, stage, text, attempt.id)
            return
    if record and ledger.charged[task, record] > 1:
        if job.ledger.skipped < options.skip_bad_max:
            core.journal(RecordSkipped(name, index, task, record))
            return
        if failure is FailureClass.USER_CODE:
            give_up(core, stage, f"failed twice on the same record: {text}", attempt.id)
            return
    if failures >= options.attempts_max:
        give_up(core, stage, f"{failures} attempts failed, and no more may: {text}", attempt.id)


def may_move(core: Core, attempt: Attempt) -> bool:
    """Returns whether a task that hit a full disk has attempts left, and another worker's disk to try."""
    stage = attempt.stage
    task = attempt.id.task
    excluded_until = stage.failed_on.get(task, {}) | {attempt.worker.name: _NEVER_NS}
    has_attempts = stage.ledger.failures[task] + 1 < stage.job.ledger.options.attempts_max
    return has_attempts and _has_other_disk(core, attempt.worker, excluded_until)


def _has_other_disk(core: Core, worker: Worker, failed_on: dict[str, int]) -> bool:
    """Returns whether another live worker has a disk that the task has not yet found full.

    Always False if ``worker`` has no disk of its own, because all such workers write to the job's directory.
    """
    return worker.keeps_outputs and any(
        other.state == workers_of.LIVE and other.build == worker.build and failed_on.get(name) != _NEVER_NS
        for name, other in core.workers.items()
    )


def _record_worker_failure(core: Core, worker: Worker, attempt: Attempt, failure: FailureClass) -> None:
    """Records that an attempt failed on a worker, and excludes the worker after repeated failures or a full disk."""
    if worker.state != workers_of.LIVE:
        return
    worker.failures.append(attempt.id[:3])
    fails_repeatedly = len(worker.failures) >= core.config.failures_to_avoid and len(set(worker.failures)) > 1
    if fails_repeatedly or failure is FailureClass.DISK_FULL:
        avoid(core, worker)


def avoid(core: Core, worker: Worker) -> None:
    """Temporarily excludes a worker from new tasks, provided that another live worker has the same build."""
    if worker.state == workers_of.LIVE and _has_live(core, worker.build, besides=worker):
        worker.state = core.worker.step(worker.state, workers_of.EXCLUDED)
        worker.avoided_until_ns = core.now_ns + (core.config.avoid_ns << min(worker.avoidances, _AVOIDANCES_MAX))
        worker.avoidances += 1
        worker.failures.clear()
        core.free.pop(worker.name, None)
        core.avoided[worker.name] = worker


def ban(core: Core, worker: Worker) -> None:
    """Excludes a worker from new tasks indefinitely, even if there is no other worker."""
    if worker.state == workers_of.LIVE:
        worker.state = core.worker.step(worker.state, workers_of.EXCLUDED)
        core.free.pop(worker.name, None)
        core.avoided[worker.name] = worker
    worker.avoided_until_ns = _NEVER_NS


def pardon(core: Core, worker: Worker) -> None:
    """Lifts the ban on a worker, so that it gets tasks again."""
    worker.avoided_until_ns = core.now_ns
    if worker.state == workers_of.AVOIDED:
        _readmit_worker(core, worker)


def readmit(core: Core) -> None:
    """Readmits the excluded workers whose exclusion has expired.

    If no live worker is left with some software build, one excluded worker with that build is readmitted early. A
    worker that was evicted for a wrong result is not.
    """
    for worker in list(core.avoided.values()):
        if worker.avoided_until_ns <= core.now_ns:
            _readmit_worker(core, worker)
    for worker in list(core.avoided.values()):
        if worker.name not in core.ledger.evicted and not _has_live(core, worker.build):
            _readmit_worker(core, worker)


def _has_live(core: Core, build: str, besides: Worker | None = None) -> bool:
    """Returns whether any live worker other than ``besides`` runs ``build``."""
    return any(
        worker.state == workers_of.LIVE and worker.build == build and worker is not besides
        for worker in core.workers.values()
    )


def _readmit_worker(core: Core, worker: Worker) -> None:
    """Returns an excluded worker to the live state, and makes its free slots available."""
    worker.state = core.worker.step(worker.state, workers_of.READMITTED)
    del core.avoided[worker.name]
    if worker.free_slots:
        core.free[worker.name] = worker
        core.has_new_pending = True


def time_out(core: Core) -> None:
    """Cancels and counts as failed the attempts that have read no input for longer than their job's timeout.

    The clock starts only when all of an attempt's inputs are available, because it may have nothing to read before
    then. Attempts on a disconnected worker are exempt, because their progress is unknown.
    """
    for job in list(core.jobs.values()):
        timeout_ns = job.ledger.options.timeout_ns
        if not timeout_ns:
            continue
        stalled_attempts = [
            attempt
            for stage in job.stages
            if stage.state == stages_of.OPEN
            for attempts in stage.running.values()
            for attempt in attempts
            if core.now_ns - max(attempt.progress_ns, stage.opened_ns) > timeout_ns
            and attempt.worker.state != workers_of.SUSPENDED
        ]
        for attempt in stalled_attempts:
            if job.state == jobs_of.RUNNING and attempt.state == attempts_of.RUN:
                core.cancel(attempt, CancelReason.TIMED_OUT, attempts_of.TIMED_OUT)
                _charge(core, attempt, FailureClass.TIMEOUT, "it read nothing for too long", b"")
