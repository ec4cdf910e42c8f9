"""Recovery from the loss of committed outputs.

An output on shared storage is lost when a reader finds it missing or corrupt. An output on the local disk of a worker
(its *holder*) is also lost when that worker's lease expires; until then, the scheduler waits for an exited worker to
return. The loss is journaled. If the output is still needed, only the task that produced it runs again. Otherwise the
task is marked as *vanished*, and runs again when a reader needs it.

A live worker may be unable to serve any output because its data port is blocked. When several readers report this, or
one reader does so often enough, or the coordinator confirms a report, all the worker's outputs are declared lost at
once and it temporarily gets no tasks. An unreachable output is recomputed on another worker. If the same single reader
cannot reach it there either, the reader is at fault, and its attempts are moved to other workers. A job fails if the
same output is lost too often.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason, LossReason
from mrcore.base.tuples import NamedTuple
from mrcore.scheduler import failures, local_faults
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.actions import DiscardOutput
from mrcore.scheduler.lifecycle import give_up, reopen, requeue_if_vanished
from mrcore.scheduler.records import OutputLost
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.scheduler.task import LOST, LOST_UNREAD

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import FetchFailed
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


_SINGLE_READER_FACTOR = 3
"""Multiplies the number of fetch failures required if all come from one reader, whose own network may be at fault."""


class Report(NamedTuple):
    """A report that a reader could not reach the worker that stores an output."""

    at_ns: int
    reader: str  # worker name, or empty for the driver
    host: str  # the reader's host
    output: AttemptId


class Loss(NamedTuple):
    """How an output was lost."""

    holder: str  # the worker that stored the output, or empty for shared storage
    reason: LossReason | None  # None if the holder's lease expired
    readers: frozenset[str] = frozenset()  # the workers that reported it; an empty name is the driver


def report(core: Core, event: FetchFailed) -> None:
    """Handles a reader's report that it could not fetch an output.

    A missing or corrupt output is declared lost at once, an unreachable one only after several reports. A lost final
    output that the coordinator itself reports is always recomputed, because the driver needs it.
    """
    stage = core.stage_of(event.output)
    task = event.output.task
    if stage is None:
        return
    is_wanted = stage.is_final and not event.worker
    if event.output.attempt == NO_ATTEMPT or stage.ledger.attempts[task] != event.output.attempt:
        if is_wanted:
            requeue_if_vanished(core, stage, task)
        return  # already known to be lost; the reader will be notified of the replacement
    holder_number = stage.ledger.holders[task]
    holder = "" if holder_number == SHARED else core.ledger.holders[holder_number]
    # Only connection failures need corroboration. For other reasons, the list of reports stays empty.
    reports = _add_report(core, event, holder) if event.reason is LossReason.UNREACHABLE else []
    readers = [failure.reader for failure in reports if failure.output == event.output] or [event.worker]
    loss = Loss(holder, event.reason, frozenset(readers))
    is_holder_unreachable = bool(reports and holder) and (event.is_sure or _is_holder_unreachable(core, holder))
    if reports and not is_holder_unreachable and not _has_enough_reports(core, readers):
        return
    if reports and _is_readers_fault(stage, task, loss):
        _move_readers(core, stage, core.workers[event.worker], loss)
        return
    if is_holder_unreachable:
        _abandon_unreachable_holder(core, loss)
    else:
        # Recompute on another worker if the holder is unreachable, or may have tampered with a verified output.
        if (reports and holder) or (event.reason is LossReason.CORRUPT and task in stage.ledger.answers):
            stage.failed_on.setdefault(task, {})[holder] = core.now_ns + core.config.report_age_ns
        lose(core, stage, task, loss, is_wanted=is_wanted)
    core.actions.append(DiscardOutput(event.output, holder))


def _add_report(core: Core, event: FetchFailed, holder: str) -> list[Report]:
    """Records a failure to reach ``holder`` and drops expired reports. Returns all current reports about it."""
    reader = core.workers.get(event.worker)
    since_ns = core.now_ns - core.config.report_age_ns
    reports = [failure for failure in core.reports.get(holder, ()) if failure.at_ns > since_ns]
    host = event.worker if reader is None else reader.host or reader.name
    reports.append(Report(core.now_ns, event.worker, host, event.output))
    core.reports[holder] = reports
    return reports


def _has_enough_reports(core: Core, readers: list[str]) -> bool:
    """Whether there are enough reports to declare an output lost. ``readers`` has the sender of each report."""
    threshold = core.config.output_reports_max
    return len(readers) >= (threshold if len(set(readers)) > 1 else _SINGLE_READER_FACTOR * threshold)


def _is_holder_unreachable(core: Core, holder: str) -> bool:
    """Whether the fetch failure reports show that a worker cannot serve any of its outputs.

    That is the case if readers on at least two hosts failed to fetch several outputs, or if a single reader failed many
    times. A single reader that cannot reach other workers either is ignored: it may be cut off itself, and must not
    invalidate every worker's outputs.
    """
    threshold = core.config.output_reports_max
    reports = core.reports[holder]
    if len({failure.host for failure in reports}) > 1:
        return len({failure.output for failure in reports}) >= threshold
    if len({failure.reader for failure in reports}) > 1 or len(reports) < _SINGLE_READER_FACTOR * threshold:
        return False
    reader = reports[-1].reader
    since_ns = core.now_ns - core.config.report_age_ns
    other_reports = [
        failure for name, holder_reports in core.reports.items() if name != holder for failure in holder_reports
    ]
    return not any(failure.reader == reader and failure.at_ns > since_ns for failure in other_reports)


def _is_readers_fault(stage: Stage, task: int, loss: Loss) -> bool:
    """Whether an unreachable output points to a network fault of its reader, not of the worker that stores it.

    That is assumed if only one worker reported the loss, and the same worker was also the only one that could not reach
    this task's earlier output, which another worker stored.
    """
    if len(loss.readers) > 1 or "" in loss.readers:
        return False
    earlier_losses = [previous for previous in stage.losses.get(task, ()) if previous.reason is LossReason.UNREACHABLE]
    return any(previous.readers == loss.readers and previous.holder != loss.holder for previous in earlier_losses)


def _move_readers(core: Core, source: Stage, reader: Worker, loss: Loss) -> None:
    """Requeues the attempts on ``reader`` that read ``source``, and excludes that worker from their stages.

    Fails the job if no other worker can run them.
    """
    for attempt in list(reader.attempts.values()):
        if attempt.stage in source.readers and attempt.stopped_for is None:
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
            if not local_faults.exclude(core, attempt.stage, reader):
                give_up(core, attempt.stage, f"no worker can fetch the outputs of others: {_describe_loss(core, loss)}")


def _describe_loss(core: Core, loss: Loss) -> str:
    """Returns the cause of a lost output and a remedy, for use in an error message."""
    holder = _describe_worker(core, loss.holder)
    if loss.reason is None:
        return f"{holder} was lost: check why workers lose their connection, in their logs"
    if loss.reason is LossReason.UNREACHABLE:
        readers = ", ".join([_describe_worker(core, name) for name in sorted(loss.readers)])
        remedy = "open the data ports, or correct --advertise; mrcore doctor --cluster tries them"
        return f"{readers} cannot reach {holder}: {remedy}"
    location = f" on {holder}" if loss.holder else ""
    return f"it was {loss.reason.value}{location}: check the disk, and what else removes or changes files there"


def _describe_worker(core: Core, name: str) -> str:
    """Returns a worker's name and host for an error message. An empty name stands for the driver."""
    if not name:
        return "the driver"
    worker = core.workers.get(name)
    return f"worker {name} on {worker.host}" if worker is not None and worker.host else f"worker {name}"


def _abandon_unreachable_holder(core: Core, loss: Loss) -> None:
    """Declares all outputs of a live but unreachable worker lost, and temporarily gives that worker no tasks."""
    del core.reports[loss.holder][:-1]  # keep the last report as evidence that its reader may be cut off
    lose_all_of(core, {loss.holder}, loss)
    if (worker := core.workers.get(loss.holder)) is not None:
        failures.avoid(core, worker)


def lose_all_of(core: Core, workers: set[str], loss: Loss | None = None) -> None:
    """Declares lost every output that is stored only on the given workers.

    Takes one pass over all tasks, regardless of the number of workers.

    Args:
        loss: the cause, or None if the workers' leases expired.
    """
    losses = {number: loss or Loss(name, None) for number, name in enumerate(core.ledger.holders) if name in workers}
    if not losses:
        return
    for job in list(core.jobs.values()):
        for stage in job.stages:
            for task in [task for task, holder in enumerate(stage.ledger.holders) if holder in losses]:
                if job.is_running:  # an earlier loss may have failed the job
                    lose(core, stage, task, losses[stage.ledger.holders[task]])


def lose(core: Core, stage: Stage, task: int, loss: Loss, is_wanted: bool = False) -> None:
    """Declares a task's output lost, and requeues the task if the output is still needed or ``is_wanted`` is set.

    Fails the job if the output has been lost more than ``recomputations_max`` times.
    """
    job = stage.job
    ledger = stage.ledger
    job.unpublished -= stage.is_final and ledger.holders[task] != SHARED
    core.journal(OutputLost(job.ledger.name, stage.index, task, ledger.attempts[task]))
    stage.committed -= 1
    if not (is_wanted or stage.is_needed()):
        stage.tasks[task] = core.task.step(stage.tasks[task], LOST_UNREAD)
        stage.vanished += 1
        return
    stage.tasks[task] = core.task.step(stage.tasks[task], LOST)
    core.requeue(stage, task)
    if stage.state == stages_of.COMPLETE:
        reopen(core, stage)
    for reader in stage.readers:
        if reader.is_active:
            reader.state = core.stage.step(reader.state, stages_of.INPUT_LOST)
    history = stage.losses.setdefault(task, [])
    history.append(loss)
    if len(history) > core.config.recomputations_max:
        problem = f"the output of task {stage.index}/{task} was lost {len(history)} times"
        give_up(core, stage, f"{problem}; the last time, {_describe_loss(core, loss)}")


def holders(core: Core) -> list[str]:
    """Returns the workers that store outputs of running jobs that are not on shared storage."""
    numbers = {number for job in core.jobs.values() for stage in job.stages for number in stage.ledger.holders}
    return [name for number, name in enumerate(core.ledger.holders) if number in numbers]
