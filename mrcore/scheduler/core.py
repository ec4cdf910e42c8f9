"""The scheduler's shared state: the jobs, the workers, and the actions that the current event has produced.

The scheduling policies are functions in other modules, which take the :class:`Core` as an argument. Code outside this
package calls only the ``scheduler`` module.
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
        config: the settings.
        ledger: the journaled state, which survives a crash.
        jobs: the running jobs, by name.
        working: the running jobs that may have tasks to run. This excludes complete jobs that are being held.
        workers: the latest generation of each worker, by name. Lost workers are kept for a while.
        leases: the workers that have a lease or are absent, earliest expiry first.
        free: the live workers with free slots, longest waiting first.
        lost: the lost workers, oldest first.
        lost_count: the number of leases that have expired since this coordinator started.
        avoided: the workers that are temporarily excluded from new tasks.
        reports: the recent failed fetches, keyed by the worker that holds the outputs.
        paused: the tasks in retry backoff, as a heap of (end time, job number, stage, task).
        now_ns: the time of the current event. It never decreases.
        generation, submitted: the counters from which worker generations and job numbers are assigned.
        actions: the actions that the current event has produced.
        has_new_pending: whether any task has become pending or newly able to start.
        newly_free: the workers that have gained a free slot.
        turn: the virtual time (``Job.turn``) of the job that was served last. It is a lower bound for all jobs, so that
            an idle job cannot accumulate credit.
        completed: whether a stage has completed, so that its last outputs can be sent to its readers.
        ticked_ns, speculated_ns: the times of the last tick, and of the last check for slow attempts.
        task, attempt, stage, job, worker: the state machines that validate and apply the transitions of each entity.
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
        # Apply it first: if the journal held a record that the ledger rejects, no coordinator could recover from it.
        self.ledger.apply(record)
        self.actions.append(AppendJournal(record))

    def stage_of(self, attempt: AttemptId) -> Stage | None:
        """Returns the stage of an attempt ID from an event, or None if there is no such job, stage or task."""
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
        """Reserves a slot, memory and CPU for an attempt on its worker."""
        worker = attempt.worker
        spec = attempt.spec
        worker.attempts[attempt.id] = attempt
        worker.free_slots -= 1
        worker.free_memory_bytes -= spec.memory_bytes
        worker.free_cpu_milli -= spec.cpu_milli

    def release(self, attempt: Attempt) -> None:
        """Frees the slot, memory and CPU of an attempt that has ended."""
        worker = attempt.worker
        spec = attempt.spec
        del worker.attempts[attempt.id]
        worker.free_slots += 1
        worker.free_memory_bytes += spec.memory_bytes
        worker.free_cpu_milli += spec.cpu_milli
        job = attempt.stage.job
        job.running -= 1
        job.speculative -= attempt.is_speculative
        # Restart the worker's locality wait, unless the task was non-local or its inputs were still incomplete.
        hosts = attempt.stage.spec.hosts and attempt.stage.spec.hosts[attempt.id.task]
        if (not hosts or worker.host in hosts) and attempt.stage.state != stages_of.FETCHING:
            worker.idle_ns = self.now_ns
        if worker.state == workers_of.LIVE:
            self.free[worker.name] = worker
            self.newly_free.append(worker)

    def cancel(self, attempt: Attempt, reason: CancelReason, event: int = attempts_of.CANCELLED) -> None:
        """Asks the worker to stop an attempt, which keeps its slot until it has stopped.

        The caller must remove the attempt from its task's running attempts.
        """
        attempt.state = self.attempt.step(attempt.state, event)
        attempt.stopped_for = reason
        worker = attempt.worker
        self.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, reason))

    def forget(self, attempt: Attempt) -> bool:
        """Removes an attempt from its task's running attempts, and returns whether it was the last."""
        running = attempt.stage.running
        task_attempts = running[attempt.id.task]
        task_attempts.remove(attempt)
        if task_attempts:
            return False
        del running[attempt.id.task]
        return True

    def put_back(self, attempt: Attempt) -> None:
        """Requeues the task of an ended attempt without backoff, unless another attempt of it is running.

        This is for attempts that ended through no fault of the task.
        """
        stage = attempt.stage
        task = attempt.id.task
        if not self.forget(attempt):
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.LEFT)
        else:
            stage.tasks[task] = self.task.step(stage.tasks[task], tasks_of.PUT_BACK)
            self.requeue(stage, task)

    def pause(self, attempt: Attempt, until_ns: int) -> None:
        """Schedules a retry of a failed attempt's task for ``until_ns``, unless another attempt is running."""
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
        """Requests the removal of an attempt's output, which will not be used."""
        holder = attempt.worker.name if attempt.worker.keeps_outputs else ""
        self.actions.append(DiscardOutput(attempt.id, holder))
