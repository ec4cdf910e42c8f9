"""The job lifecycle: admitting a job, opening and completing its stages, and ending it.

A stage may read stages of other jobs. While both jobs run, such stages are linked as source and reader, just like
stages within one job. When a job ends, every job that still has to read its outputs fails.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler import job as jobs_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler.actions import EndJob, InterruptJob, PublishOutput
from mrcore.scheduler.job import Job
from mrcore.scheduler.records import JobAdmitted, JobEnded, OptionsChanged, OutputShared
from mrcore.scheduler.spec import NO_BUILD, check_job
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
    """Handles a job submission, which may be a duplicate.

    A new job is validated and admitted. For a job that has already ended, the outcome is reported again. A running job
    switches to the submitted options if they are valid, and a paused one also to the submitted tasks.
    """
    existing = core.ledger.jobs.get(event.job)
    if existing is None:
        if error := check_job(event.stages, event.options) or _check_reads(core, event.stages):
            core.actions.append(EndJob(event.job, "failed", error))
            return
        core.journal(JobAdmitted(event.job, event.stages, event.options, event.payload))
        _commit_finished(core, event)
        begin(core, [core.ledger.jobs[event.job]])
    elif existing.outcome:
        core.actions.append(EndJob(event.job, existing.outcome, existing.error))
    elif _resumes(event, existing):
        _resume(core, core.jobs[event.job], event)
    elif event.options != existing.options and not check_job(existing.specs, event.options):
        change_options(core, core.jobs[event.job], event.options)


def _resumes(event: JobSubmitted, job: JobLedger) -> bool:
    """Whether a submission continues a paused job, with valid stages that have the same tasks and inputs."""

    def shape(stages: tuple[StageSpec, ...]) -> list[object]:
        return [(stage.tasks, stage.reads, stage.reads_steps) for stage in stages]

    options = event.options
    is_unpaused = job.options.build == NO_BUILD != options.build
    is_same_job = options.is_resumable and is_unpaused and shape(event.stages) == shape(job.specs)
    return is_same_job and not check_job(event.stages, options)


def _resume(core: Core, job: Job, event: JobSubmitted) -> None:
    """Continues a paused job with the submitted tasks, which may have more memory or a higher limit on skips."""
    core.journal(OptionsChanged(event.job, event.options, event.stages, event.payload))
    for stage, spec in zip(job.stages, event.stages, strict=True):
        stage.spec = msgspec.structs.replace(spec, hosts=stage.spec.hosts)  # the tasks are queued by these hosts
        stage.failed_on.clear()
        stage.losses.clear()
    _follow_options(core, job)


def _commit_finished(core: Core, event: JobSubmitted) -> None:
    """Commits attempts that finished before the job was submitted, taking the first one for each task.

    An output stored on a worker without a lease is ignored, because no lease expiry would reveal its loss.
    """
    stages = core.ledger.jobs[event.job].stages
    for record in event.finished:
        holder = core.workers.get(record.holder)
        if record.holder and (holder is None or holder.state == LOST):
            continue
        attempts = stages[record.stage].attempts if 0 <= record.stage < len(stages) else ()
        if 0 <= record.task < len(attempts) and attempts[record.task] == NO_ATTEMPT:
            core.journal(record)


def change_options(core: Core, job: Job, options: JobOptions) -> None:
    """Replaces the options of a running job, and cancels attempts, reruns tasks or ends the job accordingly."""
    core.journal(OptionsChanged(job.ledger.name, options))
    _follow_options(core, job)


def _follow_options(core: Core, job: Job) -> None:
    core.has_new_pending = True
    _cancel_attempts_on_wrong_build(core, job)
    for stage in job.stages:
        if stage.vanished and stage.is_needed():  # without the hold option, all final outputs are needed
            _requeue_vanished_tasks(core, stage)
            reopen(core, stage)
    _end_if_complete(core, job)


def _cancel_attempts_on_wrong_build(core: Core, job: Job) -> None:
    """Cancels and requeues a job's attempts on workers that lack the software build it now requires."""
    build = job.ledger.options.build
    running = [attempt for stage in job.stages for attempts in stage.running.values() for attempt in attempts]
    for attempt in running:
        if build not in ("", attempt.worker.build):
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)


def _check_reads(core: Core, stages: tuple[StageSpec, ...]) -> str | None:
    """Validates a new job's references to stages of other jobs. Returns an error message, or None."""
    for name, index in [read for stage in stages for read in stage.reads_steps]:
        job = core.jobs.get(name)
        if job is None:
            return (
                _source_ended_message(name)
                if name in core.ledger.jobs
                else f"it reads job {name}, and nobody has submitted that"
            )
        if not 0 <= index < len(job.stages):
            return f"it reads stage {index} of job {name}, which has {len(job.stages)} stages"
    return None


def _source_ended_message(name: str) -> str:
    """Returns the error message for a job that depends on the ended job ``name``."""
    return f"it reads job {name}, which has ended: hold a job until no other one reads it"


def begin(core: Core, ledgers: list[JobLedger]) -> None:
    """Starts new or recovered jobs, opening every stage whose inputs are available.

    In ``ledgers``, each job must come after the jobs that it reads.
    """
    jobs = [_register_job(core, ledger) for ledger in ledgers]
    _mark_unneeded_outputs(jobs)
    for job in jobs:
        for stage in job.stages:
            _begin_stage(core, stage)
    core.has_new_pending = True


def _register_job(core: Core, ledger: JobLedger) -> Job:
    """Builds a job's in-memory state from its ledger, adds the job to the scheduler and returns it."""
    core.submitted += 1
    job = Job(ledger, core.submitted)
    core.jobs[ledger.name] = job
    core.working[ledger.name] = job
    for index, spec in enumerate(ledger.specs):
        stage = Stage(job, index, spec, ledger.stages[index])
        job.stages.append(stage)
        for name, source_index in spec.reads_steps:
            _link_external_source(core, stage, name, source_index)
    for stage in job.stages:
        if stage.is_final:
            job.finals += 1
            job.unpublished += stage.spec.tasks - stage.ledger.holders.count(SHARED)
    return job


def _link_external_source(core: Core, stage: Stage, name: str, index: int) -> None:
    """Adds stage ``index`` of job ``name`` as a source of ``stage``, or records that this job has ended."""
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
    """Moves a stage of a new or recovered job to the state that its committed tasks and its inputs imply."""
    if stage.state == stages_of.COMPLETE:
        return  # it was completed together with its last source
    if stage.state == stages_of.CLOSED and not stage.pending and (stage.committed or stage.gone):
        complete(core, stage, stages_of.RESTORED)
        return
    if stage.spec.reads_steps:
        # Recompute inputs that were lost while no running job needed them.
        for source in stage.sources.copy():
            _requeue_vanished_tasks(core, source)
            if source.pending:
                reopen(core, source)
    check(core, stage)


def _mark_unneeded_outputs(jobs: list[Job]) -> None:
    """After recovery, keeps tasks from rerunning if their outputs are lost but no longer needed (``VANISHED``).

    This applies to a stage whose readers are all done, so readers are visited before their sources. It also applies to
    a stage whose input came from an upstream job that has ended (``stage.gone``). Such a stage must have completed
    earlier, because losing the input of an incomplete stage fails the downstream job.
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
    """Advances a stage as far as possible, and then the stages that depend on it.

    A stage opens once its inputs are available, and completes once all its tasks are committed.
    """
    worklist = [stage]  # iterate rather than recurse: a job may be a chain of STAGES_MAX stages
    for stage in worklist:
        if not stage.job.is_running:
            continue  # the job failed because a job that it reads has ended
        if stage.state == stages_of.CLOSED or stage.state == stages_of.FETCHING:
            if stage.inputs_complete():
                stage.state = core.stage.step(stage.state, stages_of.INPUTS_COMPLETE)
                stage.opened_ns = core.now_ns
                core.has_new_pending = True
            elif stage.state == stages_of.CLOSED and stage.inputs_near():
                stage.state = core.stage.step(stage.state, stages_of.INPUTS_NEAR)
                core.has_new_pending = True
        if stage.is_active and stage.is_done:
            worklist += _mark_stage_complete(core, stage, stages_of.ALL_COMMITTED)


def complete(core: Core, stage: Stage, event: int = stages_of.ALL_COMMITTED) -> None:
    """Completes a stage whose tasks are all committed, and advances the stages that read it."""
    for reader in _mark_stage_complete(core, stage, event):
        check(core, reader)


def _mark_stage_complete(core: Core, stage: Stage, event: int) -> list[Stage]:
    """Marks a stage complete. Returns the stages that read it, which the caller must pass to :func:`check`."""
    stage.state = core.stage.step(stage.state, event)
    core.completed = True
    if stage.is_final:
        stage.job.finals -= 1
        _end_if_complete(core, stage.job)
    return list(stage.readers)  # copied, because ending a job removes its stages from this list


def _end_if_complete(core: Core, job: Job) -> None:
    """Ends a job successfully if all its final outputs are committed and published.

    A job with the ``hold`` option keeps running, so that its outputs can be recomputed if they are lost.
    """
    if not (job.finals or job.unpublished or job.ledger.options.hold) and job.is_running:
        end(core, job, jobs_of.COMPLETED, "")


def share(core: Core, event: OutputPublished) -> None:
    """Records that an output has moved from its worker to shared storage, and queues a notification for readers."""
    stage = core.stage_of(event.attempt)
    (name, index, task, number) = event.attempt
    if stage is None or number == NO_ATTEMPT or stage.ledger.attempts[task] != number:
        return  # the output has since been lost and is being recomputed
    if stage.ledger.holders[task] == SHARED:
        return
    core.journal(OutputShared(name, index, task, number))
    if stage.readers:
        stage.log.append(task)
        core.completed = True
    if stage.is_final:
        stage.job.unpublished -= 1
        _end_if_complete(core, stage.job)


def reopen(core: Core, stage: Stage) -> None:
    """Reopens a complete stage that has tasks to rerun, and the earlier stages whose lost outputs these tasks need."""
    worklist = [stage]
    for stage in worklist:
        if stage.state != stages_of.COMPLETE or not stage.job.is_running:
            continue  # already reopened through another reader, or its job has ended
        if stage.gone:
            fail_job(
                core, stage.job, f"an output is lost, and cannot be made again: {_source_ended_message(stage.gone)}"
            )
            continue
        event = stages_of.OUTPUT_LOST if stage.inputs_complete() else stages_of.BOTH_LOST
        stage.state = core.stage.step(stage.state, event)
        stage.job.finals += stage.is_final
        for source in stage.sources:
            _requeue_vanished_tasks(core, source)
            if source.pending:
                worklist.append(source)


def _requeue_vanished_tasks(core: Core, stage: Stage) -> None:
    """Requeues a stage's vanished tasks, whose outputs were lost at a time when no reader needed them."""
    if not stage.vanished or not stage.job.is_running:
        return
    for task, state in enumerate(stage.tasks):
        if state == VANISHED:
            stage.tasks[task] = core.task.step(state, WANTED)
            stage.vanished -= 1
            core.requeue(stage, task)


def requeue_if_vanished(core: Core, stage: Stage, task: int) -> None:
    """Requeues a task whose output is needed now, if that output was lost at a time when no reader needed it."""
    if stage.tasks[task] == VANISHED:
        stage.tasks[task] = core.task.step(VANISHED, WANTED)
        stage.vanished -= 1
        core.requeue(stage, task)
        reopen(core, stage)


def cancel(core: Core, event: JobCancelled) -> None:
    """Cancels a running job. If the job has already ended, reports its outcome again."""
    job = core.jobs.get(event.job)
    if job is not None:
        end(core, job, jobs_of.CANCEL, "")
    elif (ended_job := core.ledger.jobs.get(event.job)) is not None:
        core.actions.append(EndJob(event.job, ended_job.outcome, ended_job.error))


def interrupt(core: Core, stage: Stage, error: str, by: AttemptId | None) -> None:
    """Pauses the stage's job by requiring a software build that no worker has, and reports the error."""
    job = stage.job
    change_options(core, job, msgspec.structs.replace(job.ledger.options, build=NO_BUILD))
    stage.excluded.clear()
    stage.slow_faults.clear()
    core.actions.append(InterruptJob(job.ledger.name, error, by))


def give_up(core: Core, stage: Stage, error: str, by: AttemptId | None = None) -> None:
    """Stops the job of a task that cannot succeed. A resumable job pauses with its outputs, and any other fails."""
    if stage.job.is_running and stage.job.ledger.options.is_resumable:
        interrupt(core, stage, error, by)
    else:
        fail_job(core, stage.job, error, by)


def fail_job(core: Core, job: Job, error: str, by: AttemptId | None = None) -> None:
    """Fails a job unless it has already ended. ``by`` is the attempt that caused the failure, if any."""
    if job.is_running:
        end(core, job, jobs_of.DOOMED, error, by)


def end(core: Core, job: Job, event: int, error: str, by: AttemptId | None = None) -> None:
    """Ends a job, and fails every job that still has to read its outputs.

    Args:
        core: the scheduler's state.
        job: a running job.
        event: the event of the job state machine that determines the outcome.
        error: the error message if the job failed.
        by: the attempt whose failure ends the job, if any.
    """
    _end_single_job(core, job, event, error, by)
    blocked_readers = _unlink(job)
    for reader in blocked_readers:  # iterate rather than recurse: the chain of dependent jobs may be long
        if reader.job.is_running:
            _end_single_job(core, reader.job, jobs_of.DOOMED, _source_ended_message(reader.gone))
            blocked_readers += _unlink(reader.job)


def _end_single_job(core: Core, job: Job, event: int, error: str, by: AttemptId | None = None) -> None:
    """Journals the end of a job, cancels its attempts and reports its outcome. Dependent jobs are not touched."""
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
    """Removes the links between an ended job's stages and the stages of other jobs.

    Returns the incomplete stages of other jobs that have thereby lost an input.
    """
    if not job.links:
        return []
    blocked_readers = []
    for stage in job.stages:
        for reader in [reader for reader in stage.readers if reader.job is not job]:
            reader.sources.remove(stage)
            reader.job.links -= 1
            reader.gone = reader.gone or job.ledger.name
            if reader.state != stages_of.COMPLETE:
                blocked_readers.append(reader)
        for source in [source for source in stage.sources if source.job is not job]:
            source.readers.remove(stage)
            source.job.links -= 1
    return blocked_readers


def publish_again(core: Core, ledger: JobLedger) -> None:
    """Republishes a job's final outputs after recovery, in case the previous coordinator died before publishing."""
    finals = ledger.published
    if not finals and ledger.stages:
        finals = {index: ledger.stages[index].attempts for index in ledger.finals()}
    for index, attempts in finals.items():
        for task, attempt in enumerate(attempts):
            if attempt != NO_ATTEMPT:
                core.actions.append(PublishOutput(AttemptId(ledger.name, index, task, attempt)))
