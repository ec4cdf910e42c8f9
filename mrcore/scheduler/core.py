"""What the scheduler's decisions share: the jobs, the workers, and the actions that the present event has led to.

A decision is a function in another module that takes the core. Only the functions of ``scheduler`` are called from
outside.
"""

from __future__ import annotations

import heapq
from collections import OrderedDict

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.base.states import Machine
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import job as jobs_of
from mrcore.scheduler import stage as stages_of
from mrcore.scheduler import task as tasks_of
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import AppendJournal, CancelAttempt, DiscardOutput
from mrcore.scheduler.checkers import assign

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.config import SchedulerConfig
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.ledger import Ledger
    from mrcore.scheduler.losses import Report
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


class Core:
    """The state of a scheduler.

    Attributes:
        config, ledger: settings, and what survives a crash.
        jobs: the running ones, by name.
        working: those of them that may have tasks to run; a complete job that is held is not among them.
        workers: by name, the last generation of each; lost ones are remembered for a while.
        leases: workers that have a lease or are absent; the lease that ends first is in front.
        free: live workers with free slots; the one that has waited longest is in front.
        lost: lost workers, the oldest in front.
        lost_count: how many leases have run out in this life.
        avoided: workers that get no work for a time.
        reports: by holder of outputs, the readers that it did not answer not long ago.
        paused: tasks in their back-off, as a heap of (when it ends, job number, stage, task).
        now_ns: time of the present event; never goes back.
        actions: those that the present event has led to.
        has_new_pending: whether tasks have become pending, or can be started now that could not before.
        newly_free: workers that have got a free slot.
        turn: that of the job which was served last; a job that had no task to start cannot save up turns.
        completed: whether a stage has become complete, so that its readers can be told of its last outputs.
        ticked_ns, speculated_ns: when time last passed, and when slow attempts were last looked for.
        task, attempt, stage, job, worker: the machines that step through their tables.
    """

    __slots__ = (
        "actions",
        "attempt",
        "avoided",
        "completed",
        "config",
        "free",
        "generation",
        "has_new_pending",
        "job",
        "jobs",
        "leases",
        "ledger",
        "lost",
        "lost_count",
        "newly_free",
        "now_ns",
        "paused",
        "reports",
        "speculated_ns",
        "stage",
        "submitted",
        "task",
        "ticked_ns",
        "turn",
        "worker",
        "workers",
        "working",
    )  # fmt: skip

    def __init__(self, config: SchedulerConfig, ledger: Ledger) -> None:
        self.config = config
        self.ledger = ledger
        self.jobs: dict[str, Job] = {}
        self.working: dict[str, Job] = {}
        self.workers: dict[str, Worker] = {}
        self.leases: OrderedDict[str, Worker] = OrderedDict()
        self.free: OrderedDict[str, Worker] = OrderedDict()
        self.lost: OrderedDict[str, Worker] = OrderedDict()
        self.lost_count = 0
        self.avoided: dict[str, Worker] = {}
        self.reports: dict[str, list[Report]] = {}
        self.paused: list[tuple[int, int, int, int]] = []
        self.now_ns = 0
        self.ticked_ns = 0
        self.speculated_ns = 0
        self.generation = 0
        self.submitted = 0
        self.turn = 0
        self.actions: list[Action] = []
        self.has_new_pending = False
        self.completed = False
        self.newly_free: list[Worker] = []
        self.task = Machine(tasks_of.TABLE)
        self.attempt = Machine(attempts_of.TABLE)
        self.stage = Machine(stages_of.TABLE)
        self.job = Machine(jobs_of.TABLE)
        self.worker = Machine(workers_of.TABLE)

    def journal(self, record: Record) -> None:
        """Adds a record to the journal and the ledger. Actions that follow it wait until the record is durable."""
        self.ledger.apply(record)  # first: with a record that it refuses, no coordinator could begin again
        self.actions.append(AppendJournal(record))

    def stage_of(self, attempt: AttemptId) -> Stage | None:
        """Returns the stage of an attempt of which somebody has told us; None if there is no such task in it."""
        job = self.jobs.get(attempt.job)
        if job is None or not 0 <= attempt.stage < len(job.stages):
            return None
        stage = job.stages[attempt.stage]
        return stage if 0 <= attempt.task < stage.spec.tasks else None

    def renew(self, worker: Worker) -> None:
        """Gives the worker a new lease, which begins now."""
        worker.expires_ns = self.now_ns + self.config.lease_ns
        self.leases[worker.name] = worker
        self.leases.move_to_end(worker.name)

    def hold(self, attempt: Attempt) -> None:
        """Gives an attempt a slot of its worker."""
        worker = attempt.worker
        spec = attempt.stage.spec
        worker.attempts[attempt.id] = attempt
        worker.free_slots -= 1
        worker.free_memory_bytes -= spec.memory_bytes
        worker.free_cpu_milli -= spec.cpu_milli

    def release(self, attempt: Attempt) -> None:
        """Frees the slot of an attempt that has ended."""
        worker = attempt.worker
        spec = attempt.stage.spec
        del worker.attempts[attempt.id]
        worker.free_slots += 1
        worker.free_memory_bytes += spec.memory_bytes
        worker.free_cpu_milli += spec.cpu_milli
        job = attempt.stage.job
        job.running -= 1
        job.speculative -= attempt.is_speculative
        hosts = attempt.stage.spec.hosts and attempt.stage.spec.hosts[attempt.id.task]
        if (not hosts or worker.host in hosts) and attempt.stage.state != stages_of.FETCHING:
            worker.idle_ns = self.now_ns
        if worker.state == workers_of.LIVE:
            self.free[worker.name] = worker
            self.newly_free.append(worker)

    def cancel(self, attempt: Attempt, reason: CancelReason, event: int = attempts_of.CANCELLED) -> None:
        """Tells an attempt to stop; its slot is free once it has. The caller takes it from the attempts of its task."""
        attempt.state = self.attempt.step(attempt.state, event)
        attempt.stopped_for = reason
        worker = attempt.worker
        self.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, reason))

    def forget(self, attempt: Attempt) -> bool:
        """Takes an attempt from those that run its task; returns whether it was the last."""
        running = attempt.stage.running
        twins = running[attempt.id.task]
        twins.remove(attempt)
        if twins:
            return False
        del running[attempt.id.task]
        return True

    def put_back(self, attempt: Attempt) -> None:
        """Has a task tried again whose attempt ended by no fault of the task, unless a twin still runs."""
        stage = attempt.stage
        task = attempt.id.task
        if not self.forget(attempt):
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.LEFT)
        else:
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.PUT_BACK)
            self.requeue(stage, task)

    def pause(self, attempt: Attempt, until_ns: int) -> None:
        """Has a task tried again from ``until_ns`` on, after a failed attempt, unless a twin still runs."""
        stage = attempt.stage
        task = attempt.id.task
        if not self.forget(attempt):
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.LEFT)
        else:
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.PAUSED)
            heapq.heappush(self.paused, (until_ns, stage.job.number, stage.index, task))

    def requeue(self, stage: Stage, task: int) -> None:
        """Queues a task that has become pending."""
        stage.pending += 1
        if task in stage.ledger.answers:
            assign(self, stage, task)
        else:
            stage.requeued.append(task)
        self.working[stage.job.ledger.name] = stage.job
        self.has_new_pending = True

    def discard(self, attempt: Attempt) -> None:
        """Has the output of an attempt removed that does not count."""
        holder = attempt.worker.name if attempt.worker.keeps_outputs else ""
        self.actions.append(DiscardOutput(attempt.id, holder))
