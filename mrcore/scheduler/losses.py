"""Losses: outputs that were committed and are gone.

An output on the disk that all workers share is lost when a reader finds it missing or damaged. An output on a worker's
own disk is also lost when that worker's lease is over; until then the scheduler waits for a worker that has ended. The
journal forgets a lost output. If somebody still has to read it, its task runs again, and only that one. Otherwise the
task counts as vanished, and runs again when a reader needs it.

A worker may live and yet serve no output, because its port for data is blocked. When several readers say so, or one
often enough, or one and the coordinator, everything that it holds counts as lost at once, and it gets no work for a
while. An output that a reader cannot reach is made again on another worker. If the same reader alone cannot reach it
there either, the fault is the reader's, and its attempts move. An output that is lost again and again ends its job.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason, LossReason
from mrcore.base.tuples import NamedTuple
from mrcore.scheduler import failures, local_faults
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.actions import DiscardOutput
from mrcore.scheduler.lifecycle import doom, reopen, want
from mrcore.scheduler.records import OutputLost
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.scheduler.task import LOST, LOST_UNREAD

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import FetchFailed
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


_ALONE = 3
"""One reader alone has to report an output so many times as often as several, because its own connection may be bad."""


class Report(NamedTuple):
    """A reader could not reach the holder of an output."""

    at_ns: int
    reader: str  # a worker; empty: whoever submitted the job
    host: str  # of the reader
    output: AttemptId


class Loss(NamedTuple):
    """How an output was lost."""

    holder: str  # empty: the disk that all share
    reason: LossReason | None  # None: the holder's lease has ended
    readers: frozenset[str] = frozenset()  # who has reported it; an empty name: whoever submitted the job


def report(core: Core, event: FetchFailed) -> None:
    """Handles a reader's report that it could not fetch an output.

    That the output's holder does not answer counts only after several reports. A final output that the coordinator
    itself reports is made again in any case, because whoever submitted the job wants it.
    """
    stage = core.stage_of(event.output)
    task = event.output.task
    if stage is None:
        return
    is_wanted = stage.is_final and not event.worker
    if event.output.attempt == NO_ATTEMPT or stage.ledger.attempts[task] != event.output.attempt:
        if is_wanted:
            want(core, stage, task)
        return  # this output is known to be lost; the reader is told of its successor
    number = stage.ledger.holders[task]
    holder = "" if number == SHARED else core.ledger.holders[number]
    reports = _add_report(core, event, holder) if event.reason is LossReason.UNREACHABLE else []
    readers = [each.reader for each in reports if each.output == event.output] or [event.worker]
    loss = Loss(holder, event.reason, frozenset(readers))
    is_dark = bool(reports and holder) and (event.is_sure or _is_dark(core, holder))
    if reports and not is_dark and not _is_enough(core, readers):
        return
    if reports and _is_readers_fault(stage, task, loss):
        _move_readers(core, stage, core.workers[event.worker], loss)
        return
    if is_dark:
        _give_up(core, loss)
    else:
        # A holder of a corrupt output may have changed the file.
        if (reports and holder) or (event.reason is LossReason.CORRUPT and task in stage.ledger.answers):
            stage.failed_on.setdefault(task, {})[holder] = core.now_ns + core.config.report_age_ns
        lose(core, stage, task, loss, is_wanted=is_wanted)
    core.actions.append(DiscardOutput(event.output, holder))


def _add_report(core: Core, event: FetchFailed, holder: str) -> list[Report]:
    """Adds a report to those about the same holder, and returns them all; old ones are forgotten."""
    reader = core.workers.get(event.worker)
    since_ns = core.now_ns - core.config.report_age_ns
    reports = [each for each in core.reports.get(holder, ()) if each.at_ns > since_ns]
    host = event.worker if reader is None else reader.host or reader.name
    reports.append(Report(core.now_ns, event.worker, host, event.output))
    core.reports[holder] = reports
    return reports


def _is_enough(core: Core, readers: list[str]) -> bool:
    """Whether so many readers, some of them perhaps the same, are enough to take an output for lost."""
    enough = core.config.output_reports_max
    return len(readers) >= (enough if len(set(readers)) > 1 else _ALONE * enough)


def _is_dark(core: Core, holder: str) -> bool:
    """Whether a holder serves nobody: readers on two hosts could not get several outputs, or one reader tried often.

    A reader alone that does not reach other holders either may be cut off itself, and must not take all of them away.
    """
    enough = core.config.output_reports_max
    reports = core.reports[holder]
    if len({each.host for each in reports}) > 1:
        return len({each.output for each in reports}) >= enough
    if len({each.reader for each in reports}) > 1 or len(reports) < _ALONE * enough:
        return False
    reader = reports[-1].reader
    since_ns = core.now_ns - core.config.report_age_ns
    others = [each for name, about in core.reports.items() if name != holder for each in about]
    return not any(each.reader == reader and each.at_ns > since_ns for each in others)


def _is_readers_fault(stage: Stage, task: int, loss: Loss) -> bool:
    """Whether one worker alone has failed to reach an output, as it has before when another worker held it."""
    if len(loss.readers) > 1 or "" in loss.readers:
        return False
    earlier = [one for one in stage.losses.get(task, ()) if one.reason is LossReason.UNREACHABLE]
    return any(one.readers == loss.readers and one.holder != loss.holder for one in earlier)


def _move_readers(core: Core, source: Stage, reader: Worker, loss: Loss) -> None:
    """Has others run the attempts that wait on a worker for the outputs of a stage."""
    for attempt in list(reader.attempts.values()):
        if attempt.stage in source.readers and attempt.stopped_for is None:
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
            if not local_faults.exclude(core, attempt.stage, reader):
                doom(core, attempt.stage.job, f"no worker can fetch the outputs of others: {_explained(core, loss)}")


def _explained(core: Core, loss: Loss) -> str:
    """Returns the cause of a loss with a remedy."""
    holder = _shown_worker(core, loss.holder)
    if loss.reason is None:
        return f"{holder} was lost: check why workers lose their connection, in their logs"
    if loss.reason is LossReason.UNREACHABLE:
        readers = ", ".join([_shown_worker(core, name) for name in sorted(loss.readers)])
        how = "open the data ports, or correct --advertise; mrcore doctor --cluster tries them"
        return f"{readers} cannot reach {holder}: {how}"
    where = f" on {holder}" if loss.holder else ""
    return f"it was {loss.reason.value}{where}: check the disk, and what else removes or changes files there"


def _shown_worker(core: Core, name: str) -> str:
    if not name:
        return "the driver"
    worker = core.workers.get(name)
    return f"worker {name} on {worker.host}" if worker is not None and worker.host else f"worker {name}"


def _give_up(core: Core, loss: Loss) -> None:
    """Takes all outputs of a worker for lost, though it lives, and gives it no work for a while."""
    del core.reports[loss.holder][:-1]  # the last one shows whom its reader did not reach
    lose_all_of(core, {loss.holder}, loss)
    if (worker := core.workers.get(loss.holder)) is not None:
        failures.avoid(core, worker)


def lose_all_of(core: Core, workers: set[str], loss: Loss | None = None) -> None:
    """Takes everything for lost that only these workers held. Cost: one pass over all tasks, however many workers.

    Args:
        loss: why, unless their leases have ended.
    """
    losses = {number: loss or Loss(name, None) for number, name in enumerate(core.ledger.holders) if name in workers}
    if not losses:
        return
    for job in list(core.jobs.values()):
        for stage in job.stages:
            for task in [task for task, holder in enumerate(stage.ledger.holders) if holder in losses]:
                if job.is_running:  # a loss may end jobs
                    lose(core, stage, task, losses[stage.ledger.holders[task]])


def lose(core: Core, stage: Stage, task: int, loss: Loss, is_wanted: bool = False) -> None:
    """Takes an output for lost, and has its task run again if somebody still has to read the output."""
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
        what = f"the output of task {stage.index}/{task} was lost {len(history)} times"
        doom(core, job, f"{what}; the last time, {_explained(core, loss)}")


def holders(core: Core) -> list[str]:
    """Returns the workers that alone hold outputs of running jobs."""
    numbers = {number for job in core.jobs.values() for stage in job.stages for number in stage.ledger.holders}
    return [name for number, name in enumerate(core.ledger.holders) if number in numbers]
