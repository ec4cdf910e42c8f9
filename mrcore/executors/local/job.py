"""One job on this machine: its coordinator, the step at work and its workers, on the pool's thread.

The coordinator, its journal and the connections of the worker processes live as long as the job. The scheduler sees
each step as a job of its own, so a further step costs no new process, connection or journal. The thread that wants a
step gets its results through the inbox of its tasks (:mod:`mrcore.executors.local.step_tasks`); the job's watcher gets
all other events.
"""

from __future__ import annotations

import time

import msgspec

from mrcore.base.ids import parse_step, step_name
from mrcore.errors import JobCancelledError, MrcoreError
from mrcore.executors.base import error_of
from mrcore.executors.coordinator.coordinator import Coordinator
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.job_events import Noted, WorkerBegan
from mrcore.executors.local.attempt_reports import AttemptReports
from mrcore.executors.local.local_supply import STOP_S, LocalSupply
from mrcore.executors.local.step_tasks import StepTasks
from mrcore.net.write_thread import journal_writer
from mrcore.scheduler import actions
from mrcore.scheduler.records import AttemptCommitted
from mrcore.scheduler.spec import NO_BUILD
from mrcore.wire import cluster_messages as wire

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Container, Sequence

    from mrcore.base.ids import AttemptId, LossReason
    from mrcore.errors import AuthenticationError, ProtocolError
    from mrcore.executors.coordinator.coordinator import Batch
    from mrcore.executors.coordinator.replicated_log import ReplicatedLog
    from mrcore.executors.coordinator.settings import Settings
    from mrcore.executors.local.outputs import SharedFolder
    from mrcore.executors.local.pool import ProcessEnvironment, WorkerPool
    from mrcore.executors.local.worker_slot import WorkerSettings
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.spec import JobOptions, StageSpec
    from mrcore.storage.intermediate.budget import DiskBudget


TICK_S = 0.25
UNSYNCED_S = 2.0
"""A new job does not sync the shuffle files of its first seconds, so a power failure can cost this much more work.

A short job removes them before the kernel writes them. A resumed job verifies every file against the journal.
"""


class LocalJob(Observer):
    """See the module. The thread that wants the job makes it; all later calls are made on the pool's thread.

    Args:
        pool: gives worker processes, and has the thread.
        outputs: keeps the outputs of attempts.
        settings: for the job's workers.
        disk: the budget of intermediate files, or None.
        log: of the job, which may know steps of an earlier run.
        control: settings of the job's coordinator.
        durable: whether the journal is on a real disk, whose syncs take time.
        kept: numbers of the steps in the journal that the job resumes; it cancels the others. None: all.

    Raises:
        MrcoreError: the log has failed.
    """

    def __init__(
        self,
        pool: WorkerPool,
        outputs: SharedFolder,
        settings: WorkerSettings,
        disk: DiskBudget | None,
        log: ReplicatedLog,
        control: Settings,
        kept: Container[int] | None,
        *,
        durable: bool,
    ) -> None:
        self._pool = pool
        self._settings = settings
        self._disk = disk
        self._outputs = outputs
        self._supply: LocalSupply | None = None
        self._steps: dict[str, StepTasks] = {}  # by name: the one at work, and one that is repaired for it
        self._order: dict[int, int] = {}  # by number, the position of each step that this run has opened
        self._is_over = False
        self._is_stopped = False
        self._next_tick = 0.0
        self._reports = AttemptReports(settings.watcher, self._steps)
        now_ns = time.monotonic_ns()
        self.coordinator = Coordinator(log, control, self, now_ns, self)
        self._ledger = self.coordinator.scheduler.ledger
        # The outputs of a resumed job replace inputs that may have taken any time to compute.
        self._syncs_due_s = time.monotonic() + (0 if self._ledger.jobs else UNSYNCED_S)
        for name, job in list(self._ledger.jobs.items()):
            found = parse_step(name)
            if job.outcome:
                continue
            if kept is not None and (found is None or found[0] not in kept):
                self.coordinator.cancel(name, now_ns)
                continue
            first = job.specs[0]  # its tasks need what the journal says, not what this run asks for
            settings = settings._replace(
                memory_bytes=max(settings.memory_bytes, first.memory_bytes),
                slots=max(settings.slots, -(-first.cpu_milli // 1000)),
            )
            self._settings = settings
        self.coordinator.flush(now_ns)
        self._journal = journal_writer(pool.loop, self.coordinator.write, self._go_on) if durable else None

    # ---- steps --------------------------------------------------------------------------------

    def name_of(self, number: int) -> str:
        """Returns the present name of a step: one that has failed or was given up begins anew under another name."""
        repeat = 0
        while (job := self._ledger.jobs.get(step_name(number, repeat))) is not None and job.outcome:
            repeat += 1
        return step_name(number, repeat)

    def open(self, tasks: StepTasks) -> list[tuple[AttemptId, bytes, int, int]]:
        """Opens a step, which the journal may know; returns the outputs that should be there."""
        tasks.restore(self._ledger)
        self._steps[tasks.name] = tasks
        self._order.setdefault(_number_of(tasks.name), len(self._order))
        return tasks.outputs(self._ledger)

    def begin(
        self,
        tasks: StepTasks,
        lost: Sequence[tuple[AttemptId, LossReason]],
        stages: tuple[StageSpec, ...],
        options: JobOptions,
        listener: socket.socket,
        processes: int,
        environment: ProcessEnvironment,
    ) -> None:
        """Has the coordinator run the tasks of an opened step that are not done."""
        now_ns = time.monotonic_ns()
        for attempt, why in lost:
            self.coordinator.report_lost(attempt, why, now_ns)
        self.coordinator.submit(tasks.name, stages, options, b"", now_ns)
        tasks.tell_known(self._ledger)
        if tasks.is_done(self._ledger):
            return
        self._cancel_later(tasks.name, now_ns)
        if self._supply is None:
            self._supply = LocalSupply(
                self._pool, self._settings, self._disk, self.coordinator, listener, self._guarded, self
            )
            self._pool.loop.add(self)
        self._supply.want(environment, processes, fresh=tasks.is_stream)
        self._guarded(self._supply.start_missing)

    def _cancel_later(self, step: str, now_ns: int) -> None:
        """Cancels later steps that an earlier run has begun. They begin anew when their inputs are there again."""
        for name, job in list(self._ledger.jobs.items()):
            position = self._order.get(_number_of(name), len(self._order))
            if job.outcome or name in self._steps or position <= self._order[_number_of(step)]:
                continue
            if any(attempt < 0 for attempt in job.stages[-1].attempts):  # it has tasks to run
                self.coordinator.cancel(name, now_ns)

    def stop_attempts(self) -> None:
        """Tells all attempts to stop, and starts no others. What is done stays done."""
        for name, job in list(self._ledger.jobs.items()):
            if not job.outcome and not self._is_over:
                resting = msgspec.structs.replace(job.options, build=NO_BUILD)
                self.coordinator.submit(name, job.specs, resting, b"", time.monotonic_ns())

    @property
    def runs_attempts(self) -> bool:
        """Whether a process is still at an attempt, and this job would hear of its end."""
        return not self._is_over and self.coordinator.scheduler.runs(lambda step: True)

    def end(self, tasks: StepTasks, *, give_up: bool = False) -> None:
        """Forgets a step that is done; with ``give_up`` it has failed, and is cancelled."""
        if give_up:
            self.coordinator.cancel(tasks.name, time.monotonic_ns())
        self._steps.pop(tasks.name, None)
        tasks.let_go()

    # ---- what the coordinator asks for: see mrcore.executors.coordinator.dispatch.Jobs ------------------------

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the spec of a task for a worker."""
        sync_after_s = None if self._journal is None else max(0.0, self._syncs_due_s - time.monotonic())
        return self._steps[job].spec(job, stage, task, sync_after_s)

    def publish_output(self, attempt: AttemptId) -> None:
        """Gives an attempt's file its final name.

        After a recovery the file may have that already. If it is missing, that is found when the step is opened.
        """
        tasks = self._steps.get(attempt.job)
        if tasks is None or tasks.has_file(attempt):
            self._outputs.publish(attempt, again=tasks is None)
        if tasks is not None:
            tasks.tell(attempt.stage, attempt.task)

    def discard_output(self, attempt: AttemptId) -> None:
        """Removes an attempt's file."""
        self._outputs.discard(attempt)

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Ends a step that the scheduler has given up."""
        if (tasks := self._steps.get(job)) is not None:
            tasks.end_job(error, attempt)

    def interrupt_job(self, job: str, error: str, attempt: AttemptId) -> None:
        """Gives the step its error. The journal keeps what is done."""
        self.end_job(job, "", error, attempt)

    # ---- observer: what the coordinator does ------------------------------------------------

    def on_message(self, worker: str, message: wire.FromWorker, now_ns: int) -> None:
        """Passes on progress and notes, which the scheduler does not need, and keeps the texts of failures."""
        supply = self._supply
        say = self._settings.watcher.say
        slot = supply.workers.get(worker) if supply is not None else None
        if supply is None or slot is None:
            return
        slot.heard_ns = now_ns
        match message:
            case wire.Register():
                supply.registered()
                say(WorkerBegan(worker, slot.process.pid))
            case wire.Heartbeat():
                for running in message.running:
                    if running.attempt in slot.attempts:  # a late heartbeat can name one that has ended since
                        self._reports.count(running.attempt, running.progress_bytes)
            case wire.AttemptNoted():
                say(Noted(message.kind.value, message.text, message.attempt))
            case wire.AttemptFailed() | wire.AttemptFinished():
                slot.attempts.pop(message.attempt, None)
                was_stopped = slot.stops.pop(message.attempt, None) is not None
                if self._disk is not None:
                    self._disk.settle(slot.disk_slot)
                self._reports.end(message, was_stopped=was_stopped)

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a process has ended, and its attempts with it.

        Args:
            record: the record that it was at.
            wanted: whether the job did not need the process any more.
        """
        self._reports.lose(worker, attempts, how, record, wanted=wanted)
        for attempt in attempts:
            self._outputs.discard(attempt)

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Ends a worker of ours that breaks the protocol, because only a function of its attempt can cause that."""
        if self._supply is not None:
            self._supply.refuse(worker)

    def on_record_durable(self, record: Record) -> None:
        """Takes the result of an attempt, once its commit is durable."""
        if isinstance(record, AttemptCommitted):
            self._reports.commit(record)

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """Notes which attempts workers are told to start and to stop."""
        if self._supply is None or not isinstance(action, actions.StartAttempt | actions.CancelAttempt):
            return
        slot = self._supply.workers.get(action.worker)
        if isinstance(action, actions.StartAttempt):
            if slot is not None:
                slot.attempts[action.attempt] = None
            self._reports.begin(action.attempt, action.worker, is_speculative=action.is_speculative)
        elif slot is not None and action.attempt in slot.attempts:
            slot.stops.setdefault(action.attempt, time.monotonic() + STOP_S)

    # ---- the thread -------------------------------------------------------------------------

    def stop(self, *, kill: bool) -> None:
        """Leaves the thread. Idle processes are kept for the next job; with ``kill`` all processes are killed.

        A second call does nothing.
        """
        if self._is_stopped:
            return
        if self._journal is not None and not kill:
            self._journal.close()
        self._is_over = True
        self._is_stopped = True
        self._pool.loop.remove(self)

        def part() -> None:
            if kill:  # after the processes, because the disk may take long
                if self._journal is not None:
                    self._journal.close()
                self.coordinator.abandon()
                return
            try:
                self.coordinator.stop(time.monotonic_ns())
            except MrcoreError:  # all results are durable and delivered; the next write will report the error
                self.coordinator.abandon()

        if self._supply is None:
            part()
        else:
            self._supply.release(kill=kill, part=part)
        self._settings.record.tick()

    @property
    def timeout_s(self) -> float:
        """Seconds until its workers, a task or its record need a look."""
        due_s = TICK_S if self._is_over else min(TICK_S, max(0.001, self._next_tick - time.monotonic()))
        return min(due_s, self.coordinator.scheduler.quiet_s(time.monotonic_ns(), TICK_S))

    def work(self, now_ns: int) -> None:
        """See :class:`mrcore.net.event_loop.LoopClient`."""
        if self._is_over:
            return
        self._guarded(lambda: self._work(now_ns))
        for tasks in [tasks for tasks in self._steps.values() if tasks.error is not None]:
            tasks.inbox.put(("failed", tasks.error))
            del self._steps[tasks.name]

    def leave(self, error: BaseException | None) -> None:
        """See :class:`mrcore.net.event_loop.LoopClient`."""
        if error is None:
            return
        for tasks in self._steps.values():
            tasks.inbox.put(("failed", _defect(error)))

    def _work(self, now_ns: int) -> None:
        assert self._supply is not None
        now = time.monotonic()
        if now >= self._next_tick:
            self._next_tick = now + TICK_S
            self._supply.look_after(now_ns)
            self.coordinator.tick(now_ns)
            self._settings.record.tick()
            if self._settings.record.cancel_wanted():
                raise JobCancelledError("cancelled: by mrcore jobs cancel")
        elif not self.coordinator.scheduler.quiet_s(now_ns, TICK_S):
            self.coordinator.tick(now_ns)
        self._flush(now_ns)

    def _flush(self, now_ns: int) -> None:
        """Has waiting records made durable, and carries out the actions that depend on them."""
        if self._journal is None:
            self.coordinator.flush(now_ns)
            return
        self.coordinator.hasten(now_ns)
        while not self._journal.is_writing and (batch := self.coordinator.take()) is not None:
            if batch.records:
                self._journal.write(batch)
            else:
                self.coordinator.carry_out(batch, now_ns)

    def _go_on(self, batch: Batch, error: Exception | None) -> None:
        """Carries out a batch that the journal thread has written."""

        def work() -> None:
            if error is not None:
                raise error
            self.coordinator.carry_out(batch, time.monotonic_ns())

        self._guarded(work)

    def _guarded(self, work: Callable[[], None]) -> None:
        """Runs ``work``. An error ends this job, but not the thread."""
        if self._is_over:
            return
        error: MrcoreError
        try:
            work()
            return
        except MrcoreError as wrong:
            error = wrong
        except Exception as wrong:  # a defect of ours
            error = _defect(wrong)
        self._is_over = True
        for tasks in self._steps.values():
            tasks.error = tasks.error or error
            tasks.inbox.put(("failed", tasks.error))


def _number_of(step: str) -> int:
    found = parse_step(step)
    return -1 if found is None else found[0]


def _defect(error: BaseException) -> MrcoreError:
    import traceback

    return error_of("", f"{type(error).__name__}: {error}", "".join(traceback.format_exception(error)))
