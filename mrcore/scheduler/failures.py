"""Failures: what the scheduler does when an attempt ends without an output.

===================  ==================  ================================================
failure              counts              and
===================  ==================  ================================================
USER_CODE            yes                 a record that fails twice is skipped, or the job ends
LOST_WORKER          yes                 a record that fails twice is skipped, if it may be
OUT_OF_MEMORY        yes                 the same
TIMEOUT, DEFECT      yes
DISK_FULL            yes                 the task moves to a worker with another disk, or the job stops
BAD_INPUT            ends the job        another attempt would read the same, unless the fault is local
CORRUPT_INPUT        no                  the output that it names is made again
CANCELLED            no                  the attempt stopped though nobody had asked it to
===================  ==================  ================================================

The death of a process counts, because the task may have caused it. The end of a lease does not, because it says nothing
about the task. After each failure that counts, the task waits, twice as long each time, and is kept from that worker
for the time of a lease more. Skipping is that of section 4.6 of the MapReduce paper (Dean and Ghemawat, OSDI 2004).

If several attempts in a row fail on a worker, and they are of different tasks, the scheduler avoids that worker for a
time, provided that there is another one. For local faults, see :mod:`mrcore.scheduler.local_faults`.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import job as jobs_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.lifecycle import doom
from mrcore.scheduler.records import AttemptCharged, RecordSkipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.worker import Worker

UNCOUNTED = (FailureClass.CORRUPT_INPUT, FailureClass.CANCELLED)
_AVOIDANCES_MAX = 4  # how often the time is doubled at most
_NEVER_NS = 1 << 63


def fail(core: Core, attempt: Attempt, failure: FailureClass, text: str, record: bytes) -> None:
    """Handles the failure of an attempt that was not told to stop and that holds no slot any more."""
    if failure is FailureClass.BAD_INPUT:
        core.put_back(attempt)
        doom(core, attempt.stage.job, text, attempt.id)
    elif failure in UNCOUNTED:
        core.put_back(attempt)
    else:
        _charge(core, attempt, failure, text, record)


def _charge(core: Core, attempt: Attempt, failure: FailureClass, text: str, record: bytes) -> None:
    stage = attempt.stage
    (name, index, task, number) = attempt.id
    worker = attempt.worker
    job = stage.job
    ledger = stage.ledger
    core.journal(AttemptCharged(name, index, task, number, record))
    _note(core, worker, attempt, failure)
    failures = ledger.failures[task]
    options = job.ledger.options
    pause_ns = min(options.backoff_ns << min(failures - 1, 32), options.backoff_ns_max)
    core.pause(attempt, core.now_ns + pause_ns)
    until_ns = core.now_ns + pause_ns + core.config.lease_ns
    stage.failed_on.setdefault(task, {})[worker.name] = until_ns
    if failure is FailureClass.DISK_FULL:
        full = stage.failed_on.setdefault(task, {})
        full[worker.name] = _NEVER_NS
        if not _has_other_disk(core, worker, full):
            doom(core, job, text, attempt.id)
            return
    if record and ledger.charged[task, record] > 1:
        if job.ledger.skipped < options.skip_bad_max:
            core.journal(RecordSkipped(name, index, task, record))
            return
        if failure is FailureClass.USER_CODE:
            doom(core, job, f"failed twice on the same record: {text}", attempt.id)
            return
    if failures >= options.attempts_max:
        doom(core, job, f"{failures} attempts failed, and no more may: {text}", attempt.id)


def may_move(core: Core, attempt: Attempt) -> bool:
    """Whether a task that has found a full disk may have another attempt, on another disk."""
    stage = attempt.stage
    task = attempt.id.task
    full = stage.failed_on.get(task, {}) | {attempt.worker.name: _NEVER_NS}
    has_attempts = stage.ledger.failures[task] + 1 < stage.job.ledger.options.attempts_max
    return has_attempts and _has_other_disk(core, attempt.worker, full)


def _has_other_disk(core: Core, worker: Worker, failed_on: dict[str, int]) -> bool:
    """Whether a task may find room elsewhere. Workers that keep no outputs all write into the folder of the job."""
    return worker.keeps_outputs and any(
        other.state == workers_of.LIVE and other.build == worker.build and failed_on.get(name) != _NEVER_NS
        for name, other in core.workers.items()
    )


def _note(core: Core, worker: Worker, attempt: Attempt, failure: FailureClass) -> None:
    """Remembers that an attempt failed on a worker, and avoids the worker after too many failures."""
    if worker.state != workers_of.LIVE:
        return
    worker.failures.append(attempt.id[:3])
    enough = len(worker.failures) >= core.config.failures_to_avoid and len(set(worker.failures)) > 1
    if enough or failure is FailureClass.DISK_FULL:
        avoid(core, worker)


def avoid(core: Core, worker: Worker) -> None:
    """Gives a worker no work for a time, if another one can take it."""
    if worker.state == workers_of.LIVE and _has_live(core, worker.build, besides=worker):
        worker.state = core.worker.step(worker.state, workers_of.EXCLUDED)
        worker.avoided_until_ns = core.now_ns + (core.config.avoid_ns << min(worker.avoidances, _AVOIDANCES_MAX))
        worker.avoidances += 1
        worker.failures.clear()
        core.free.pop(worker.name, None)
        core.avoided[worker.name] = worker


def ban(core: Core, worker: Worker) -> None:
    """Gives a worker no work any more, also if there is no other one."""
    if worker.state == workers_of.LIVE:
        worker.state = core.worker.step(worker.state, workers_of.EXCLUDED)
        core.free.pop(worker.name, None)
        core.avoided[worker.name] = worker
    worker.avoided_until_ns = _NEVER_NS


def pardon(core: Core, worker: Worker) -> None:
    """Gives a worker work again that was banned."""
    worker.avoided_until_ns = core.now_ns
    if worker.state == workers_of.AVOIDED:
        _take_back(core, worker)


def readmit(core: Core) -> None:
    """Gives work again to workers whose time is over, and to the first avoided one if no live one has its build."""
    for worker in list(core.avoided.values()):
        if worker.avoided_until_ns <= core.now_ns:
            _take_back(core, worker)
    for worker in list(core.avoided.values()):
        if worker.name not in core.ledger.evicted and not _has_live(core, worker.build):
            _take_back(core, worker)


def _has_live(core: Core, build: str, besides: Worker | None = None) -> bool:
    """Whether there is a live worker of a build, beside one of them."""
    return any(
        worker.state == workers_of.LIVE and worker.build == build and worker is not besides
        for worker in core.workers.values()
    )


def _take_back(core: Core, worker: Worker) -> None:
    worker.state = core.worker.step(worker.state, workers_of.READMITTED)
    del core.avoided[worker.name]
    if worker.free_slots:
        core.free[worker.name] = worker
        core.has_new_pending = True


def time_out(core: Core) -> None:
    """Ends attempts that have read nothing for longer than their job allows, if it sets a limit.

    For an attempt that waits for inputs, the time begins when the last of them is there, because it has nothing to read
    before that. While its worker has no connection, nobody can say what an attempt has read.
    """
    for job in list(core.jobs.values()):
        timeout_ns = job.ledger.options.timeout_ns
        if not timeout_ns:
            continue
        late = [
            attempt
            for stage in job.stages
            if stage.state == stages_of.OPEN
            for attempts in stage.running.values()
            for attempt in attempts
            if core.now_ns - max(attempt.progress_ns, stage.opened_ns) > timeout_ns
            and attempt.worker.state != workers_of.SUSPENDED
        ]
        for attempt in late:
            if job.state == jobs_of.RUNNING and attempt.state == attempts_of.RUN:
                core.cancel(attempt, CancelReason.TIMED_OUT, attempts_of.TIMED_OUT)
                _charge(core, attempt, FailureClass.TIMEOUT, "it read nothing for too long", b"")
