"""A second set of books about the scheduler, kept from the events that it heard and the actions that it answered.

A :class:`Model` works out which worker runs which attempt, which tasks wait until when, and which failures count. It
reads one thing of the scheduler's own state: whether a worker's lease is over. After a crash it begins anew from the
durable records, as a new coordinator does.

A :class:`Promise` is a law about the scheduler that asks the model. The model tells it each step of an answer, in the
scheduler's order: the attempts that the event ended, then each action.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events as of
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
from mrcore.testing.stories.story import Witness, overridden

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

_ENDS_NOTHING = (of.JobSubmitted, of.JobCancelled, of.WorkerDrained, of.FetchFailed, of.OutputPublished)


class Worker:
    """A generation of a worker: what it said of itself, and the attempts that hold its slots.

    It is present while it has a connection. When it is not, its attempts go on until it is gone.
    """

    __slots__ = (
        "build", "cpu_milli", "generation", "heard_ns", "host", "is_gone", "is_present", "keeps_outputs",
        "memory_bytes", "name", "resumed", "runs", "slots",
    )  # fmt: skip

    def __init__(self, event: of.WorkerRegistered, now_ns: int) -> None:
        self.name = event.worker
        self.slots = event.slots
        self.build = event.build
        self.memory_bytes = event.memory_bytes
        self.cpu_milli = event.cpu_milli
        self.host = event.host
        self.keeps_outputs = event.keeps_outputs
        self.generation = 0  # until it is granted
        self.resumed = event.resumes
        self.heard_ns = now_ns
        self.is_present = True
        self.is_gone = False
        self.runs: dict[AttemptId, Run] = {}


class Run:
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

    def list(self, progress_bytes: int, now_ns: int) -> None:
        """Notes that its worker has named it."""
        self.listed_ns = now_ns
        if progress_bytes > self.progress_bytes:
            self.progress_bytes = progress_bytes
            self.progress_ns = now_ns


class Job:
    """A job that was admitted: what the records say of it, and how many attempts hold slots for it."""

    __slots__ = (
        "changed_ns", "charged", "committed", "failures", "holders", "is_over", "opened_ns", "options",
        "readers", "running", "skipped", "sources", "specs",
    )  # fmt: skip

    def __init__(self, specs: tuple[StageSpec, ...], options: JobOptions, known: Mapping[str, Job]) -> None:
        self.specs = specs
        self.options = options
        self.is_over = False
        self.running = 0
        self.readers: list[list[tuple[Job, int]]] = [[] for _ in specs]  # of each stage, those that read it
        self.sources: list[list[tuple[Job, int]]] = []  # of each stage, those that it reads
        for index, spec in enumerate(specs):
            sources = [(self, read) for read in spec.reads] + [(known[job], read) for job, read in spec.reads_steps]
            self.sources.append(sources)
            for job, source in sources:
                job.readers[source].append((self, index))
        self.committed: list[dict[int, int]] = [{} for _ in specs]  # of each stage, by task, the attempt
        self.holders: dict[Task, str] = {}  # of outputs that were committed, and where they are or were
        self.opened_ns = [0] * len(specs)  # when the last input of a stage came
        self.changed_ns = 0  # when it was given its options
        self.failures: dict[Task, int] = {}
        self.charged: dict[tuple[Task, bytes], int] = {}
        self.skipped: dict[Task, list[bytes]] = {}

    def has_inputs(self, stage: int) -> bool:
        """Whether all that a stage reads is committed."""
        return all(len(job.committed[source]) == job.specs[source].tasks for job, source in self.sources[stage])

    def misses_job(self) -> bool:
        """Whether it reads a job that has ended."""
        return any(job.is_over for sources in self.sources for job, _ in sources if job is not self)

    @property
    def skips(self) -> int:
        """Records that its tasks pass over."""
        return sum(map(len, self.skipped.values()))


class Promise(Law):
    """A law that is told of each step of an answer. The model is then as it was left by the step before."""

    model: Model

    def on_run_ended(self, run: Run, event: of.Event) -> None:
        """The event ended an attempt; it holds no slot any more."""

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """An attempt is to be started; it is not among the model's runs yet."""

    def on_resume(self, run: Run, action: ResumeAttempt) -> None:
        """An attempt goes on under a new generation; if it is adopted, it is not among the model's runs yet."""

    def on_cancel(self, run: Run | None, action: CancelAttempt) -> None:
        """An attempt is told to stop; None: one that holds no slot."""

    def on_decided(self, record: Record, event: of.Event) -> None:
        """A record goes to the journal; the model has taken it in."""

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """That was the answer."""


class Model(Witness):
    """The books.

    Args:
        promises: that are told.

    Attributes:
        scheduler: of this life.
        now_ns: time of the present event.
        jobs, workers: by name, jobs in the order in which they were admitted.
        runs: attempts that hold a slot, by name.
        of_task: of these, those that were not told to stop.
        waits: tasks that failed, and until when they wait.
        kept: tasks that failed, and the workers that they are kept from, and until when.
        spent: attempts whose failure counts, or whose output was lost.
    """

    def __init__(self, promises: Sequence[Promise]) -> None:
        for promise in promises:
            promise.model = self
        self._on_run_ended = overridden(promises, Promise, "on_run_ended")
        self._on_start = overridden(promises, Promise, "on_start")
        self._on_resume = overridden(promises, Promise, "on_resume")
        self._on_cancel = overridden(promises, Promise, "on_cancel")
        self._on_decided = overridden(promises, Promise, "on_decided")
        self._on_settled = overridden(promises, Promise, "on_settled")

    def on_recovered(self, recovery: Recovery, scheduler: Scheduler) -> None:
        """Begins anew from the durable records, as the new coordinator does."""
        self.scheduler = scheduler
        self.now_ns = 0
        self.jobs: dict[str, Job] = {}
        self.workers: dict[str, Worker] = {}
        self.runs: dict[AttemptId, Run] = {}
        self.of_task: dict[Task, list[Run]] = {}
        self.waits: dict[Task, int] = {}
        self.kept: dict[Task, dict[str, int]] = {}
        self.spent: set[tuple[str, int, int, int]] = set()
        self._ended: dict[AttemptId, Run] = {}  # by the present event
        for record in self.cluster.node.history:
            self._apply(record)

    def on_answered(self, event: of.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Takes in an answer, and tells the promises each step of it."""
        self.now_ns = max(self.now_ns, now_ns)
        self._ended = {run.id: run for run in self._ended_by(event, actions)}
        for run in self._ended.values():
            self._end(run)
            for tell in self._on_run_ended:
                tell(run, event)
        for action in actions:
            self._hear(action, event)
        if actions or isinstance(event, of.TimePassed | of.JobSubmitted):
            for tell in self._on_settled:
                tell(event, actions)

    # Attempts that end

    def _ended_by(self, event: of.Event, actions: Sequence[Action]) -> list[Run]:
        if isinstance(event, of.TimePassed):
            known = self.scheduler._core.workers
            return [
                run
                for name, worker in self.workers.items()
                if worker.runs and (name not in known or known[name].state == LOST)
                for run in worker.runs.values()
            ]
        if isinstance(event, of.WorkerRegistered):
            old = self.workers.get(event.worker)
            self.workers[event.worker] = Worker(event, self.now_ns)
            resumed = {action.attempt for action in actions if isinstance(action, ResumeAttempt)}
            return [run for run in old.runs.values() if run.id not in resumed] if old is not None else []
        if isinstance(event, _ENDS_NOTHING):
            return []
        worker = self.workers.get(event.worker)  # type: ignore[attr-defined]
        if worker is None or worker.is_gone or worker.generation != event.generation:  # type: ignore[attr-defined]
            return []
        if isinstance(event, of.WorkerEnded):
            worker.is_present = False
            worker.is_gone = event.cause is not of.EndCause.BROKEN
            return list(worker.runs.values()) if worker.is_gone else []
        if not worker.is_present:
            return []
        if isinstance(event, of.HeartbeatReceived):
            return self._unlisted(worker, event)
        run = worker.runs.get(event.attempt)  # type: ignore[attr-defined]
        return [run] if run is not None else []

    def _unlisted(self, worker: Worker, event: of.HeartbeatReceived) -> list[Run]:
        """The attempts that their worker has not listed for the time of a lease."""
        worker.heard_ns = self.now_ns
        if not worker.runs:
            return []
        for name, progress_bytes in event.running:
            run = worker.runs.get(name)
            if run is not None:
                run.list(progress_bytes, self.now_ns)
        long_ago_ns = self.now_ns - self.cluster.scenario.config.lease_ns
        return [run for run in worker.runs.values() if run.listed_ns <= long_ago_ns]

    def _end(self, run: Run) -> None:
        run.worker.runs.pop(run.id, None)
        self.runs.pop(run.id, None)
        self.jobs[run.id.job].running -= 1
        self._stop(run)

    def _stop(self, run: Run) -> None:
        """Takes an attempt from its task: it holds its slot, but its result will not count."""
        twins = self.of_task.get(run.id[:3], [])
        if run in twins:
            twins.remove(run)
            if not twins:
                del self.of_task[run.id[:3]]

    # Actions

    def _hear(self, action: Action, event: of.Event) -> None:
        if isinstance(action, AppendJournal):
            record = action.record
            self._apply(record)
            if isinstance(record, AttemptCharged):
                self._wait(record)
            for tell in self._on_decided:
                tell(record, event)
        elif isinstance(action, StartAttempt):
            worker = self.workers[action.worker]
            run = Run(action.attempt, worker, self.now_ns, action.is_speculative)
            for tell in self._on_start:
                tell(run, action)
            self.runs[run.id] = run
            worker.runs[run.id] = run
            self.of_task.setdefault(run.id[:3], []).append(run)
            self.jobs[run.id.job].running += 1
            self.waits.pop(run.id[:3], None)
        elif isinstance(action, ResumeAttempt):
            assert isinstance(event, of.WorkerRegistered)
            self._resume(action, event)
        elif isinstance(action, CancelAttempt):
            cancelled = self.runs.get(action.attempt)
            for tell in self._on_cancel:
                tell(cancelled, action)
            if cancelled is not None and action.reason is not CancelReason.UNKNOWN:
                cancelled.is_stopping = True
                self._stop(cancelled)
        elif isinstance(action, GrantLease):
            self.workers[action.worker].generation = action.generation

    def _resume(self, action: ResumeAttempt, event: of.WorkerRegistered) -> None:
        """Moves an attempt to the worker's new generation, or takes in one that an earlier coordinator started."""
        worker = self.workers[action.worker]
        known = self.runs.get(action.attempt)
        run = known or Run(action.attempt, worker, self.now_ns)
        for tell in self._on_resume:
            tell(run, action)
        if known is None:
            self.runs[run.id] = run
            self.of_task.setdefault(run.id[:3], []).append(run)
            self.jobs[run.id.job].running += 1
        else:
            run.progress_ns = min(run.progress_ns + self.now_ns - run.worker.heard_ns, self.now_ns)
        run.worker = worker
        worker.runs[run.id] = run
        run.list(dict(event.running)[run.id], self.now_ns)

    def _apply(self, record: Record) -> None:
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
        job.committed[record.stage][record.task] = record.attempt
        task = (record.job, record.stage, record.task)
        job.holders[task] = record.holder
        self.waits.pop(task, None)
        self.kept.pop(task, None)
        if len(job.committed[record.stage]) == job.specs[record.stage].tasks:
            for reader, stage in job.readers[record.stage]:
                if reader.has_inputs(stage):
                    reader.opened_ns[stage] = self.now_ns

    def _wait(self, record: AttemptCharged) -> None:
        """Lets a charged task wait, twice as long each time, and keeps it from that worker for longer still."""
        task = (record.job, record.stage, record.task)
        name = (*task, record.attempt)
        run = self._ended.get(name) or self.runs.get(name)  # type: ignore[call-overload]
        job = self.jobs[record.job]
        options = job.options
        until_ns = self.now_ns + min(options.backoff_ns * 2 ** min(job.failures[task] - 1, 32), options.backoff_ns_max)
        if task not in self.of_task:
            self.waits[task] = until_ns
        if run is not None:
            self.kept.setdefault(task, {})[run.worker.name] = until_ns + self.cluster.scenario.config.lease_ns
