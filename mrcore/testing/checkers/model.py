"""An independent reference model of the scheduler, derived from its input events and output actions.

A :class:`Model` computes which worker runs which attempt, how long each failed task must wait, and which failures
count. The only scheduler state that it reads is whether a worker's lease has expired. After a crash it rebuilds itself
from the durable records, as a new coordinator does.

A :class:`ModelLaw` is an invariant checker that consults the model. For each event, the model calls it in the
scheduler's order: first for the attempts that the event ended, then for each action.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events
from mrcore.scheduler.actions import AppendJournal, CancelAttempt, GrantLease, ResumeAttempt, StartAttempt
from mrcore.scheduler.records import (
    AttemptCharged,
    AttemptCommitted,
    JobAdmitted,
    JobEnded,
    OptionsChanged,
    OutputLost,
    OutputShared,
    RecordSkipped,
)
from mrcore.scheduler.worker import LOST
from mrcore.testing.checkers.law import Law
from mrcore.testing.stories.story import SimulationObserver, overridden

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.scheduler.spec import JobOptions, StageSpec
    from mrcore.storage.journals.journal import Recovery

    Task = tuple[str, int, int]

_ENDS_NOTHING = (
    events.JobSubmitted,
    events.JobCancelled,
    events.WorkerDrained,
    events.FetchFailed,
    events.OutputPublished,
)


class Worker:
    """One generation of a worker: its registered resources, and the attempts that occupy its slots.

    ``is_present`` is true while it is connected. After a disconnect its attempts continue, until ``is_gone`` is set.
    """

    __slots__ = (
        "build",
        "cpu_milli",
        "generation",
        "host",
        "is_gone",
        "is_present",
        "keeps_outputs",
        "last_heartbeat_ns",
        "memory_bytes",
        "name",
        "resumed",
        "runs",
        "slots",
    )  # fmt: skip

    def __init__(self, event: events.WorkerRegistered, now_ns: int) -> None:
        self.name = event.worker
        self.slots = event.slots
        self.build = event.build
        self.memory_bytes = event.memory_bytes
        self.cpu_milli = event.cpu_milli
        self.host = event.host
        self.keeps_outputs = event.keeps_outputs
        self.generation = 0  # 0 until the lease is granted
        self.resumed = event.resumes
        self.last_heartbeat_ns = now_ns
        self.is_present = True
        self.is_gone = False
        self.runs: dict[AttemptId, ActiveAttempt] = {}


class ActiveAttempt:
    """An attempt that holds a slot."""

    __slots__ = (
        "id", "is_speculative", "is_stopping", "listed_ns", "progress_bytes", "progress_ns", "worker",
    )  # fmt: skip

    def __init__(self, name: AttemptId, worker: Worker, now_ns: int, is_speculative: bool = False) -> None:
        self.id = name
        self.worker = worker
        self.is_speculative = is_speculative
        self.is_stopping = False
        self.listed_ns = now_ns
        self.progress_ns = now_ns
        self.progress_bytes = 0

    def record_progress(self, progress_bytes: int, now_ns: int) -> None:
        """Records that the worker reported this attempt as running, with its progress."""
        self.listed_ns = now_ns
        if progress_bytes > self.progress_bytes:
            self.progress_bytes = progress_bytes
            self.progress_ns = now_ns


class Job:
    """An admitted job: its state according to the journal, and the number of its attempts that hold slots."""

    __slots__ = (
        "changed_ns", "charged", "committed", "failures", "holders", "is_over", "opened_ns", "options",
        "readers", "running", "skipped", "sources", "specs",
    )  # fmt: skip

    def __init__(self, specs: tuple[StageSpec, ...], options: JobOptions, known: Mapping[str, Job]) -> None:
        self.specs = specs
        self.options = options
        self.is_over = False
        self.running = 0
        self.readers: list[list[tuple[Job, int]]] = [[] for _ in specs]  # for each stage, the stages that read it
        self.sources: list[list[tuple[Job, int]]] = []  # for each stage, the stages that it reads
        for index, spec in enumerate(specs):
            sources = [(self, read) for read in spec.reads] + [(known[job], read) for job, read in spec.reads_steps]
            self.sources.append(sources)
            for job, source in sources:
                job.readers[source].append((self, index))
        self.committed: list[dict[int, int]] = [{} for _ in specs]  # for each stage: task -> committed attempt
        self.holders: dict[Task, str] = {}  # the last known location of each committed output
        self.opened_ns = [0] * len(specs)  # when each stage's last input was committed
        self.changed_ns = 0  # when the options last changed
        self.failures: dict[Task, int] = {}
        self.charged: dict[tuple[Task, bytes], int] = {}
        self.skipped: dict[Task, list[bytes]] = {}

    def has_inputs(self, stage: int) -> bool:
        """Returns whether all inputs of a stage are committed."""
        return all(len(job.committed[source]) == job.specs[source].tasks for job, source in self.sources[stage])

    def reads_ended_job(self) -> bool:
        """Returns whether this job reads from another job that has ended."""
        return any(job.is_over for sources in self.sources for job, _ in sources if job is not self)

    @property
    def skips(self) -> int:
        """The number of records that the job's tasks skip."""
        return sum(map(len, self.skipped.values()))


class ModelLaw(Law):
    """An invariant checker that the model calls for each step of the scheduler's response to an event.

    During a call, the model reflects all earlier steps.
    """

    model: Model

    def on_run_ended(self, run: ActiveAttempt, event: events.Event) -> None:
        """Called when the event has ended an attempt, which no longer holds a slot."""

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Called when an attempt is started, before it is added to the model."""

    def on_resume(self, run: ActiveAttempt, action: ResumeAttempt) -> None:
        """Called when a worker that has registered again resumes an attempt.

        An attempt that an earlier coordinator started is not in the model yet.
        """

    def on_cancel(self, run: ActiveAttempt | None, action: CancelAttempt) -> None:
        """Called when an attempt is cancelled. ``run`` is None if the attempt holds no slot."""

    def on_decided(self, record: Record, event: events.Event) -> None:
        """Called when a record is appended to the journal, after the model has applied it."""

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Called after all of the scheduler's actions for an event have been processed."""


# Three alternatives to a reference model were rejected:
# - Comparing the scheduler with a second implementation would mean making every change twice, possibly with the same
#   mistake.
# - Checking the scheduler's state against a replay of its own journal proves little, because a bug would produce the
#   same wrong state both times.
# - Writing one invariant for each known defect would miss similar defects.
class Model(SimulationObserver):
    """Tracks the state that the scheduler should have, independently of the scheduler's own data structures.

    Args:
        promises: the invariant checkers to call.

    Attributes:
        scheduler: the current coordinator's scheduler.
        now_ns: the time of the current event.
        jobs, workers: by name; the jobs are in admission order.
        runs: the attempts that hold a slot, by ID.
        attempts_by_task: each task's running attempts that have not been cancelled.
        waits: for each failed task, the end of its backoff.
        excluded_workers: for each failed task, the workers that it must avoid, and until when.
        spent: the attempts whose failure was charged, or whose output was lost.
    """

    def __init__(self, promises: Sequence[ModelLaw]) -> None:
        for checker in promises:
            checker.model = self
        self._on_run_ended = overridden(promises, ModelLaw, "on_run_ended")
        self._on_start = overridden(promises, ModelLaw, "on_start")
        self._on_resume = overridden(promises, ModelLaw, "on_resume")
        self._on_cancel = overridden(promises, ModelLaw, "on_cancel")
        self._on_decided = overridden(promises, ModelLaw, "on_decided")
        self._on_settled = overridden(promises, ModelLaw, "on_settled")

    def on_recovered(self, recovery: Recovery, scheduler: Scheduler) -> None:
        """Rebuilds the model from the durable records, as the new coordinator does."""
        self.scheduler = scheduler
        self.now_ns = 0
        self.jobs: dict[str, Job] = {}
        self.workers: dict[str, Worker] = {}
        self.runs: dict[AttemptId, ActiveAttempt] = {}
        self.attempts_by_task: dict[Task, list[ActiveAttempt]] = {}
        self.waits: dict[Task, int] = {}
        self.excluded_workers: dict[Task, dict[str, int]] = {}
        self.spent: set[tuple[str, int, int, int]] = set()
        self._ended: dict[AttemptId, ActiveAttempt] = {}  # the attempts that the current event ended
        for record in self.cluster.node.history:
            self._apply(record)

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Applies an event and the scheduler's actions to the model, calling the checkers at each step."""
        self.now_ns = max(self.now_ns, now_ns)
        self._ended = {run.id: run for run in self._ended_by(event, actions)}
        for run in self._ended.values():
            self._end(run)
            for callback in self._on_run_ended:
                callback(run, event)
        for action in actions:
            self._apply_action(action, event)
        if actions or isinstance(event, events.TimePassed | events.JobSubmitted):
            for callback in self._on_settled:
                callback(event, actions)

    # Attempts that end

    def _ended_by(self, event: events.Event, actions: Sequence[Action]) -> list[ActiveAttempt]:
        """Applies an event to the workers' state, and returns the attempts that the event ends."""
        if isinstance(event, events.TimePassed):
            actual_workers = self.scheduler._core.workers
            return [
                run
                for name, worker in self.workers.items()
                if worker.runs and (name not in actual_workers or actual_workers[name].state == LOST)
                for run in worker.runs.values()
            ]
        if isinstance(event, events.WorkerRegistered):
            old = self.workers.get(event.worker)
            self.workers[event.worker] = Worker(event, self.now_ns)
            resumed = {action.attempt for action in actions if isinstance(action, ResumeAttempt)}
            return [run for run in old.runs.values() if run.id not in resumed] if old is not None else []
        if isinstance(event, _ENDS_NOTHING):
            return []
        worker = self.workers.get(event.worker)  # type: ignore[attr-defined]
        if worker is None or worker.is_gone or worker.generation != event.generation:  # type: ignore[attr-defined]
            return []
        if isinstance(event, events.WorkerEnded):
            worker.is_present = False
            worker.is_gone = event.cause is not events.EndCause.BROKEN
            return list(worker.runs.values()) if worker.is_gone else []
        if not worker.is_present:
            return []
        if isinstance(event, events.HeartbeatReceived):
            return self._unlisted(worker, event)
        run = worker.runs.get(event.attempt)  # type: ignore[attr-defined]
        return [run] if run is not None else []

    def _unlisted(self, worker: Worker, event: events.HeartbeatReceived) -> list[ActiveAttempt]:
        """Applies a heartbeat, and returns the attempts that the worker has not listed for a whole lease period."""
        worker.last_heartbeat_ns = self.now_ns
        if not worker.runs:
            return []
        for name, progress_bytes in event.running:
            run = worker.runs.get(name)
            if run is not None:
                run.record_progress(progress_bytes, self.now_ns)
        cutoff_ns = self.now_ns - self.cluster.scenario.config.lease_ns
        return [run for run in worker.runs.values() if run.listed_ns <= cutoff_ns]

    def _end(self, run: ActiveAttempt) -> None:
        """Removes an ended attempt from the model, freeing its slot."""
        run.worker.runs.pop(run.id, None)
        self.runs.pop(run.id, None)
        self.jobs[run.id.job].running -= 1
        self._stop(run)

    def _stop(self, run: ActiveAttempt) -> None:
        """Detaches an attempt from its task. It may still hold its slot, but its result will not count."""
        twins = self.attempts_by_task.get(run.id[:3], [])
        if run in twins:
            twins.remove(run)
            if not twins:
                del self.attempts_by_task[run.id[:3]]

    # Actions

    def _apply_action(self, action: Action, event: events.Event) -> None:
        """Applies one scheduler action to the model, and calls the checkers for it."""
        if isinstance(action, AppendJournal):
            record = action.record
            self._apply(record)
            if isinstance(record, AttemptCharged):
                self._start_backoff(record)
            for callback in self._on_decided:
                callback(record, event)
        elif isinstance(action, StartAttempt):
            worker = self.workers[action.worker]
            run = ActiveAttempt(action.attempt, worker, self.now_ns, action.is_speculative)
            for callback in self._on_start:
                callback(run, action)
            self.runs[run.id] = run
            worker.runs[run.id] = run
            self.attempts_by_task.setdefault(run.id[:3], []).append(run)
            self.jobs[run.id.job].running += 1
            self.waits.pop(run.id[:3], None)
        elif isinstance(action, ResumeAttempt):
            assert isinstance(event, events.WorkerRegistered)
            self._resume(action, event)
        elif isinstance(action, CancelAttempt):
            cancelled = self.runs.get(action.attempt)
            for callback in self._on_cancel:
                callback(cancelled, action)
            if cancelled is not None and action.reason is not CancelReason.UNKNOWN:
                cancelled.is_stopping = True
                self._stop(cancelled)
        elif isinstance(action, GrantLease):
            self.workers[action.worker].generation = action.generation

    def _resume(self, action: ResumeAttempt, event: events.WorkerRegistered) -> None:
        """Moves an attempt to its worker's new registration, or adds one that an earlier coordinator started."""
        worker = self.workers[action.worker]
        existing = self.runs.get(action.attempt)
        run = existing or ActiveAttempt(action.attempt, worker, self.now_ns)
        for callback in self._on_resume:
            callback(run, action)
        if existing is None:
            self.runs[run.id] = run
            self.attempts_by_task.setdefault(run.id[:3], []).append(run)
            self.jobs[run.id.job].running += 1
        else:
            run.progress_ns = min(run.progress_ns + self.now_ns - run.worker.last_heartbeat_ns, self.now_ns)
        run.worker = worker
        worker.runs[run.id] = run
        run.record_progress(dict(event.running)[run.id], self.now_ns)

    def _apply(self, record: Record) -> None:
        """Applies a journal record to the model's jobs."""
        if isinstance(record, JobAdmitted):
            job = Job(record.stages, record.options, self.jobs)
            self.jobs[record.job] = job
            job.opened_ns = [self.now_ns] * len(record.stages)
        elif isinstance(record, AttemptCommitted):
            self._commit(self.jobs[record.job], record)
        elif isinstance(record, OutputLost):
            self.jobs[record.job].committed[record.stage].pop(record.task, None)
            self.spent.add((record.job, record.stage, record.task, record.attempt))
        elif isinstance(record, OutputShared):
            self.jobs[record.job].holders[record.job, record.stage, record.task] = ""
        elif isinstance(record, AttemptCharged):
            job = self.jobs[record.job]
            task = (record.job, record.stage, record.task)
            job.failures[task] = job.failures.get(task, 0) + 1
            self.spent.add((*task, record.attempt))
            if record.record:
                job.charged[task, record.record] = job.charged.get((task, record.record), 0) + 1
        elif isinstance(record, RecordSkipped):
            job = self.jobs[record.job]
            task = (record.job, record.stage, record.task)
            job.failures[task] = 0
            job.charged.pop((task, record.record), None)
            job.skipped.setdefault(task, []).append(record.record)
        elif isinstance(record, OptionsChanged):
            job = self.jobs[record.job]
            job.options = record.options
            job.changed_ns = self.now_ns
        elif isinstance(record, JobEnded):
            self.jobs[record.job].is_over = True

    def _commit(self, job: Job, record: AttemptCommitted) -> None:
        """Records a committed attempt, and the opening time of each stage whose inputs it completes."""
        job.committed[record.stage][record.task] = record.attempt
        task = (record.job, record.stage, record.task)
        job.holders[task] = record.holder
        self.waits.pop(task, None)
        self.excluded_workers.pop(task, None)
        if len(job.committed[record.stage]) == job.specs[record.stage].tasks:
            for reader, stage in job.readers[record.stage]:
                if reader.has_inputs(stage):
                    reader.opened_ns[stage] = self.now_ns

    def _start_backoff(self, record: AttemptCharged) -> None:
        """Starts a failed task's exponential backoff, and excludes its worker for one further lease period."""
        task = (record.job, record.stage, record.task)
        name = (*task, record.attempt)
        run = self._ended.get(name) or self.runs.get(name)  # type: ignore[call-overload]
        job = self.jobs[record.job]
        options = job.options
        until_ns = self.now_ns + min(options.backoff_ns * 2 ** min(job.failures[task] - 1, 32), options.backoff_ns_max)
        if task not in self.attempts_by_task:
            self.waits[task] = until_ns
        if run is not None:
            self.excluded_workers.setdefault(task, {})[run.worker.name] = (
                until_ns + self.cluster.scenario.config.lease_ns
            )
