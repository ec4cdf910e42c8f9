"""Losses: outputs that were committed and are gone.

An output on the disk that all workers share is lost when a reader finds it missing or damaged. An output on a worker's
own disk is also lost when that worker's lease is over; until then the scheduler waits for a worker that has ended. The
journal forgets a lost output. If somebody still has to read it, its task runs again, and only that one. Otherwise the
task counts as vanished, and runs again when a reader needs it.

A worker may live and yet serve no output, because its port for data is blocked. When several readers say so, or one
often enough, or one and the coordinator, everything that it holds counts as lost at once, and it gets no work for a
while.
"""

from __future__ import annotations

from mrcore.ids import AttemptId, LossReason
from mrcore.scheduler import failures
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.actions import DiscardOutput
from mrcore.scheduler.lifecycle import reopen, want
from mrcore.scheduler.records import OutputLost
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.scheduler.task import LOST, LOST_UNREAD
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import FetchFailed
    from mrcore.scheduler.stage import Stage


_ALONE = 3
"""One reader alone has to report an output so many times as often as several, because its own connection may be bad."""


class Report(NamedTuple):
    """A reader could not reach the holder of an output."""

    at_ns: int
    reader: str  # a worker; empty: whoever submitted the job
    host: str  # of the reader
    output: AttemptId


def report(core: Core, event: FetchFailed) -> None:
    """Handles a reader's report that it could not fetch an output.

    That the output's holder does not answer counts only after several reports. A final output that the coordinator
    itself reports is made again in any case, because whoever submitted the job wants it.
    """
    stage, task = core.stage_of(event.output), event.output.task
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
    if reports and holder and (event.is_sure or _is_dark(core, holder)):
        _give_up(core, holder)
    elif reports and not _is_enough(core, [each.reader for each in reports if each.output == event.output]):
        return
    else:
        if event.reason is LossReason.CORRUPT and task in stage.ledger.answers:  # the holder may have changed the file
            stage.failed_on.setdefault(task, {})[holder] = core.now_ns + core.config.report_age_ns
        lose(core, stage, task, is_wanted=is_wanted)
    core.actions.append(DiscardOutput(event.output, holder))


def _add_report(core: Core, event: FetchFailed, holder: str) -> list[Report]:
    """Adds a report to those about the same holder, and returns them all; old ones are forgotten."""
    reader, since_ns = core.workers.get(event.worker), core.now_ns - core.config.report_age_ns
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
    enough, reports = core.config.output_reports_max, core.reports[holder]
    if len({each.host for each in reports}) > 1:
        return len({each.output for each in reports}) >= enough
    if len({each.reader for each in reports}) > 1 or len(reports) < _ALONE * enough:
        return False
    reader, since_ns = reports[-1].reader, core.now_ns - core.config.report_age_ns
    others = [each for name, about in core.reports.items() if name != holder for each in about]
    return not any(each.reader == reader and each.at_ns > since_ns for each in others)


def _give_up(core: Core, holder: str) -> None:
    """Takes all outputs of a worker for lost, though it lives, and gives it no work for a while."""
    del core.reports[holder][:-1]  # the last one shows whom its reader did not reach
    lose_all_of(core, {holder})
    if (worker := core.workers.get(holder)) is not None:
        failures.avoid(core, worker)


def lose_all_of(core: Core, workers: set[str]) -> None:
    """Takes everything for lost that only these workers held. Cost: one pass over all tasks, however many workers."""
    numbers = {number for number, name in enumerate(core.ledger.holders) if name in workers}
    if not numbers:
        return
    for job in list(core.jobs.values()):
        for stage in job.stages:
            for task in [task for task, holder in enumerate(stage.ledger.holders) if holder in numbers]:
                if job.is_running:  # a loss may end jobs
                    lose(core, stage, task)


def lose(core: Core, stage: Stage, task: int, is_wanted: bool = False) -> None:
    """Takes an output for lost, and has its task run again if somebody still has to read the output."""
    job, ledger = stage.job, stage.ledger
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


def holders(core: Core) -> list[str]:
    """Returns the workers that alone hold outputs of running jobs."""
    numbers = {number for job in core.jobs.values() for stage in job.stages for number in stage.ledger.holders}
    return [name for number, name in enumerate(core.ledger.holders) if number in numbers]
