"""Jobs: how they begin, how their stages open and close, and how they end.

A stage may read stages of other jobs. While both jobs run, these are sources and readers like those within a job. A job
that ends takes those with it that still have to read its outputs.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import job as jobs_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.actions import EndJob, PublishOutput
from mrcore.scheduler.job import Job
from mrcore.scheduler.records import JobAdmitted, JobEnded, OptionsChanged, OutputShared
from mrcore.scheduler.spec import check_job
from mrcore.scheduler.stage import Stage
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.scheduler.task import COMMITTED, VANISHED, WANTED
from mrcore.scheduler.worker import LOST

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import JobCancelled, JobSubmitted, OutputPublished
    from mrcore.scheduler.ledger import JobLedger
    from mrcore.scheduler.spec import JobOptions, StageSpec


def submit(core: Core, event: JobSubmitted) -> None:
    """Admits a new job; reports again how one ended that has; takes over changed options for one that runs."""
    known = core.ledger.jobs.get(event.job)
    if known is None:
        if error := check_job(event.stages, event.options) or _check_reads(core, event.stages):
            core.actions.append(EndJob(event.job, "failed", error))
            return
        core.journal(JobAdmitted(event.job, event.stages, event.options, event.payload))
        _commit_finished(core, event)
        begin(core, [core.ledger.jobs[event.job]])
    elif known.outcome:
        core.actions.append(EndJob(event.job, known.outcome, known.error))
    elif event.options != known.options and not check_job(known.specs, event.options):
        change_options(core, core.jobs[event.job], event.options)


def _commit_finished(core: Core, event: JobSubmitted) -> None:
    """Commits the first finished attempt of each task. A holder must have a lease, whose end would reveal its loss."""
    stages = core.ledger.jobs[event.job].stages
    for record in event.finished:
        holder = core.workers.get(record.holder)
        if record.holder and (holder is None or holder.state == LOST):
            continue
        attempts = stages[record.stage].attempts if 0 <= record.stage < len(stages) else ()
        if 0 <= record.task < len(attempts) and attempts[record.task] == NO_ATTEMPT:
            core.journal(record)


def change_options(core: Core, job: Job, options: JobOptions) -> None:
    """Gives a running job other options."""
    core.journal(OptionsChanged(job.ledger.name, options))
    core.has_new_pending = True
    _leave_builds(core, job)
    for stage in job.stages:
        if stage.vanished and stage.is_needed():  # the job is no longer held, so all its outputs are wanted
            _want_all(core, stage)
            reopen(core, stage)
    _finish(core, job)


def _leave_builds(core: Core, job: Job) -> None:
    """Stops the attempts of a job in workers of a build that it no longer wants."""
    build = job.ledger.options.build
    running = [attempt for stage in job.stages for attempts in stage.running.values() for attempt in attempts]
    for attempt in running:
        if build not in ("", attempt.worker.build):
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)


def _check_reads(core: Core, stages: tuple[StageSpec, ...]) -> str | None:
    """Returns what is wrong with the stages of other jobs that a new job reads, or None."""
    for name, index in [read for stage in stages for read in stage.reads_steps]:
        job = core.jobs.get(name)
        if job is None:
            return _gone(name) if name in core.ledger.jobs else f"it reads job {name}, and nobody has submitted that"
        if not 0 <= index < len(job.stages):
            return f"it reads stage {index} of job {name}, which has {len(job.stages)} stages"
    return None


def _gone(name: str) -> str:
    return f"it reads job {name}, which has ended: hold a job until no other one reads it"


def begin(core: Core, ledgers: list[JobLedger]) -> None:
    """Begins jobs that are new or that the journal knew: opens their stages as far as their inputs are there.

    A job comes behind those that it reads.
    """
    jobs = [_make(core, ledger) for ledger in ledgers]
    _mark_unread(jobs)
    for job in jobs:
        for stage in job.stages:
            _begin_stage(core, stage)
    core.has_new_pending = True


def _make(core: Core, ledger: JobLedger) -> Job:
    core.submitted += 1
    job = Job(ledger, core.submitted)
    core.jobs[ledger.name] = job
    core.working[ledger.name] = job
    for index, spec in enumerate(ledger.specs):
        stage = Stage(job, index, spec, ledger.stages[index])
        job.stages.append(stage)
        for name, read in spec.reads_steps:
            _link(core, stage, name, read)
    for stage in job.stages:
        if stage.is_final:
            job.finals += 1
            job.unpublished += stage.spec.tasks - stage.ledger.holders.count(SHARED)
    return job


def _link(core: Core, stage: Stage, name: str, index: int) -> None:
    """Makes a stage of another job a source."""
    job = core.jobs.get(name)
    if job is None:
        stage.gone = name
        return
    source = job.stages[index]
    stage.sources.append(source)
    source.readers.append(stage)
    job.links += 1
    stage.job.links += 1


def _begin_stage(core: Core, stage: Stage) -> None:
    if stage.state == stages_of.COMPLETE:
        return  # with the last one that it reads
    if stage.state == stages_of.CLOSED and not stage.pending and (stage.committed or stage.gone):
        complete(core, stage, stages_of.RESTORED)
        return
    for source in stage.sources.copy() if stage.spec.reads_steps else ():
        _want_all(core, source)  # what was lost when no present job had to read it
        if source.pending:
            reopen(core, source)
    check(core, stage)


def _mark_unread(jobs: list[Job]) -> None:
    """After a recovery, marks lost outputs that nobody has to read any more, so that they are not made again.

    A stage that reads a job which has ended was complete then; else its own job would have ended, too.
    """
    done: set[Stage] = set()
    for stage in [stage for job in reversed(jobs) for stage in reversed(job.stages)]:
        is_wanted = stage.is_final and not stage.job.ledger.options.hold
        is_unread = stage.readers and not is_wanted and done.issuperset(stage.readers)
        if stage.pending and (is_unread or stage.gone):
            for task, state in enumerate(stage.tasks):
                if state != COMMITTED:
                    stage.tasks[task] = VANISHED
            stage.vanished = stage.pending
            stage.pending = 0
        if stage.committed and not stage.pending:
            done.add(stage)


def check(core: Core, stage: Stage) -> None:
    """Opens a stage whose inputs are there and completes one whose tasks are all committed; then checks its readers."""
    changed = [stage]  # a loop, not a recursion: a job may be a chain of STAGES_MAX
    for stage in changed:
        if not stage.job.is_running:
            continue  # it ended with a job that it reads
        if stage.state == stages_of.CLOSED or stage.state == stages_of.FETCHING:
            if stage.inputs_complete():
                stage.state = core.stage.step(stage.state, stages_of.INPUTS_COMPLETE)
                stage.opened_ns = core.now_ns
                core.has_new_pending = True
            elif stage.state == stages_of.CLOSED and stage.inputs_near():
                stage.state = core.stage.step(stage.state, stages_of.INPUTS_NEAR)
                core.has_new_pending = True
        if stage.is_active and stage.is_done:
            changed += _close(core, stage, stages_of.ALL_COMMITTED)


def complete(core: Core, stage: Stage, event: int = stages_of.ALL_COMMITTED) -> None:
    """Completes a stage whose tasks are all committed, and checks its readers."""
    for reader in _close(core, stage, event):
        check(core, reader)


def _close(core: Core, stage: Stage, event: int) -> list[Stage]:
    """Makes a stage complete; returns its readers, which the caller has to check."""
    stage.state = core.stage.step(stage.state, event)
    core.completed = True
    if stage.is_final:
        stage.job.finals -= 1
        _finish(core, stage.job)
    return list(stage.readers)  # a copy, because jobs that end leave it


def _finish(core: Core, job: Job) -> None:
    """Ends a job that is not held, if its final outputs are all there and none is on a worker's disk alone."""
    if not (job.finals or job.unpublished or job.ledger.options.hold) and job.is_running:
        end(core, job, jobs_of.COMPLETED, "")


def share(core: Core, event: OutputPublished) -> None:
    """Notes that an output does not need its holder any more, and tells its readers of the new place."""
    stage = core.stage_of(event.attempt)
    (name, index, task, number) = event.attempt
    if stage is None or number == NO_ATTEMPT or stage.ledger.attempts[task] != number:
        return  # it was lost meanwhile, and is made again
    if stage.ledger.holders[task] == SHARED:
        return
    core.journal(OutputShared(name, index, task, number))
    if stage.readers:
        stage.log.append(task)
        core.completed = True
    if stage.is_final:
        stage.job.unpublished -= 1
        _finish(core, stage.job)


def reopen(core: Core, stage: Stage) -> None:
    """Reopens a complete stage that has tasks to do again, and earlier stages whose lost outputs these tasks need."""
    opened = [stage]
    for stage in opened:
        if stage.state != stages_of.COMPLETE or not stage.job.is_running:
            continue  # it is open already: two stages read it
        if stage.gone:
            doom(core, stage.job, f"an output is lost, and cannot be made again: {_gone(stage.gone)}")
            continue
        event = stages_of.OUTPUT_LOST if stage.inputs_complete() else stages_of.BOTH_LOST
        stage.state = core.stage.step(stage.state, event)
        stage.job.finals += stage.is_final
        for source in stage.sources:
            _want_all(core, source)
            if source.pending:
                opened.append(source)


def _want_all(core: Core, stage: Stage) -> None:
    """Has outputs made again that were lost when nobody had to read them."""
    is_due = stage.vanished and stage.job.is_running
    for task, state in enumerate(stage.tasks if is_due else ()):
        if state == VANISHED:
            stage.tasks[task] = core.task.step(state, WANTED)
            stage.vanished -= 1
            core.requeue(stage, task)


def want(core: Core, stage: Stage, task: int) -> None:
    """Has one output made again that was lost when nobody had to read it, because somebody asks for it now."""
    if stage.tasks[task] == VANISHED:
        stage.tasks[task] = core.task.step(VANISHED, WANTED)
        stage.vanished -= 1
        core.requeue(stage, task)
        reopen(core, stage)


def cancel(core: Core, event: JobCancelled) -> None:
    """Cancels a running job; of one that has ended, it reports the end again."""
    job = core.jobs.get(event.job)
    if job is not None:
        end(core, job, jobs_of.CANCEL, "")
    elif (known := core.ledger.jobs.get(event.job)) is not None:
        core.actions.append(EndJob(event.job, known.outcome, known.error))


def doom(core: Core, job: Job, error: str, by: AttemptId | None = None) -> None:
    """Fails a job that cannot succeed any more, perhaps because of the attempt ``by``. Only the first reason counts."""
    if job.is_running:
        end(core, job, jobs_of.DOOMED, error, by)


def end(core: Core, job: Job, event: int, error: str, by: AttemptId | None = None) -> None:
    """Ends a job, and those that still have to read its outputs.

    It writes that to the journal, tells attempts to stop, and tells those who wait how the job ended.

    Args:
        core: of the scheduler.
        job: a running one.
        event: of the job's table.
        error: why, if it failed.
        by: the attempt whose failure ends it.
    """
    _end_alone(core, job, event, error, by)
    bereft = _unlink(job)
    for reader in bereft:  # a loop, not a recursion: each job may read the one before it
        if reader.job.is_running:
            _end_alone(core, reader.job, jobs_of.DOOMED, _gone(reader.gone))
            bereft += _unlink(reader.job)


def _end_alone(core: Core, job: Job, event: int, error: str, by: AttemptId | None = None) -> None:
    job.state = core.job.step(job.state, event)
    name = job.ledger.name
    outcome = jobs_of.TABLE.states[job.state]
    core.journal(JobEnded(name, outcome, error if by is None else f"{by}: {error}"))
    for stage in job.stages:
        for attempts in stage.running.values():
            for attempt in attempts:
                core.cancel(attempt, CancelReason.JOB_ENDED)
        stage.running.clear()
        stage.pending = 0
    del core.jobs[name]
    core.working.pop(name, None)
    core.actions.append(EndJob(name, outcome, error, by))


def _unlink(job: Job) -> list[Stage]:
    """Parts a job that has ended from those that it reads and that read it.

    Returns the stages that have not read all that they need, and cannot any more.
    """
    bereft = []
    for stage in job.stages if job.links else ():
        for reader in [reader for reader in stage.readers if reader.job is not job]:
            reader.sources.remove(stage)
            reader.job.links -= 1
            reader.gone = reader.gone or job.ledger.name
            if reader.state != stages_of.COMPLETE:
                bereft.append(reader)
        for source in [source for source in stage.sources if source.job is not job]:
            source.readers.remove(stage)
            source.job.links -= 1
    return bereft


def publish_again(core: Core, ledger: JobLedger) -> None:
    """Publishes committed outputs again after a recovery: the last coordinator may have died before it did."""
    finals = ledger.published or {index: ledger.stages[index].attempts for index in ledger.finals() if ledger.stages}
    for index, attempts in finals.items():
        for task, attempt in enumerate(attempts):
            if attempt != NO_ATTEMPT:
                core.actions.append(PublishOutput(AttemptId(ledger.name, index, task, attempt)))
