"""Runs one local job on the worker pool's event loop: its coordinator, its current step and its workers.

The coordinator, its journal and the worker connections last for the whole job. The scheduler sees each step as a
separate job, so a new step needs no new process, connection or journal. The driver's thread receives a step's results
through an inbox (:mod:`mrcore.executors.local.step_tasks`). All other events go to the job's watcher.
"""

from __future__ import annotations

import time

import msgspec

from mrcore.base.ids import CancelReason, FailureClass, parse_step, step_name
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


# The interval between scheduler ticks and worker health checks.
TICK_S = 0.25
UNSYNCED_S = 2.0
"""For this many seconds, a new job does not sync its shuffle files, so a power failure can lose that work.

A short job removes these files before the kernel writes them. A resumed job verifies every file against the journal.
"""


class LocalJob(Observer):
    """Connects a job's coordinator to its steps and to local worker processes.

    The driver's thread constructs it. All later calls are made on the pool's event loop.

    Args:
        pool: supplies the worker processes and the event loop.
        outputs: stores the outputs of attempts.
        settings: the settings for the job's workers.
        disk: the temporary disk budget, or None.
        log: the job's journal, which may contain steps of an earlier run.
        control: the settings for the job's coordinator.
        durable: whether the journal is on a real disk, where syncs take time.
        kept_steps: the numbers of the journaled steps to resume, or None for all. The other steps are cancelled.

    Raises:
        MrcoreError: writing the journal failed.
    """

    def __init__(
        self,
        pool: WorkerPool,
        outputs: SharedFolder,
        settings: WorkerSettings,
        disk: DiskBudget | None,
        log: ReplicatedLog,
        control: Settings,
        kept_steps: Container[int] | None,
        *,
        durable: bool,
    ) -> None:
        self._pool = pool
        self._settings = settings
        self._disk = disk
        self._outputs = outputs
        self._supply: LocalSupply | None = None
        self._steps: dict[str, StepTasks] = {}  # by name: the current step, and one being recomputed for it
        self._order: dict[int, int] = {}  # step number -> position in the order in which this run opened steps
        self._is_over = False
        self._is_stopped = False
        self._next_tick = 0.0
        self._reports = AttemptReports(settings.watcher, self._steps)
        now_ns = time.monotonic_ns()
        self.coordinator = Coordinator(log, control, self, now_ns, self)
        self._ledger = self.coordinator.scheduler.ledger
        # A resumed job syncs from the start, because its outputs replace inputs that may have been expensive to
        # compute.
        self._syncs_due_s = time.monotonic() + (0 if self._ledger.jobs else UNSYNCED_S)
        for name, job in list(self._ledger.jobs.items()):
            parsed_name = parse_step(name)
            if job.outcome:
                continue
            if kept_steps is not None and (parsed_name is None or parsed_name[0] not in kept_steps):
                self.coordinator.cancel(name, now_ns)
                continue
            first_stage = job.specs[0]  # workers must fit the journaled resource needs, which may exceed this run's
            settings = settings._replace(
                memory_bytes=max(settings.memory_bytes, first_stage.memory_bytes),
                slots=max(settings.slots, -(-first_stage.cpu_milli // 1000)),
            )
            self._settings = settings
        self.coordinator.flush(now_ns)
        self._journal = journal_writer(pool.loop, self.coordinator.write, self._on_batch_written) if durable else None

    # ---- steps --------------------------------------------------------------------------------

    def name_of(self, number: int) -> str:
        """Returns the current name of step ``number``. A failed or cancelled step restarts under a new name."""
        repeat = 0
        while (job := self._ledger.jobs.get(step_name(number, repeat))) is not None and job.outcome:
            repeat += 1
        return step_name(number, repeat)

    def open(self, tasks: StepTasks) -> list[tuple[AttemptId, bytes, int, int]]:
        """Registers a step and restores its journaled results. Returns the outputs that should exist."""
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
        """Reports an opened step's ``lost`` outputs, submits the step, and starts workers if it has tasks to run."""
        now_ns = time.monotonic_ns()
        for attempt, reason in lost:
            self.coordinator.report_lost(attempt, reason, now_ns)
        self.coordinator.submit(tasks.name, stages, options, b"", now_ns)
        tasks.deliver_committed(self._ledger)
        if tasks.is_done(self._ledger):
            return
        self._cancel_later(tasks.name, now_ns)
        if self._supply is None:
            self._supply = LocalSupply(
                self._pool, self._settings, self._disk, self.coordinator, listener, self._guarded, self
            )
            self._pool.loop.add(self)
        self._supply.set_requirements(environment, processes, fresh=tasks.is_stream)
        self._guarded(self._supply.start_missing)

    def _cancel_later(self, step: str, now_ns: int) -> None:
        """Cancels unfinished later steps of an earlier run. They restart once their inputs are available again."""
        for name, job in list(self._ledger.jobs.items()):
            position = self._order.get(_number_of(name), len(self._order))
            if job.outcome or name in self._steps or position <= self._order[_number_of(step)]:
                continue
            if any(attempt < 0 for attempt in job.stages[-1].attempts):  # it has tasks to run
                self.coordinator.cancel(name, now_ns)

    def stop_attempts(self) -> None:
        """Cancels all running attempts and prevents new ones, keeping committed work."""
        for name, job in list(self._ledger.jobs.items()):
            if not job.outcome and not self._is_over:
                paused_options = msgspec.structs.replace(job.options, build=NO_BUILD)
                self.coordinator.submit(name, job.specs, paused_options, b"", time.monotonic_ns())

    @property
    def runs_attempts(self) -> bool:
        """Whether any attempt is still running and this job is still processing worker messages."""
        return not self._is_over and self.coordinator.scheduler.runs(lambda step: True)

    def end(self, tasks: StepTasks, *, give_up: bool = False) -> None:
        """Releases a finished step. With ``give_up``, the step has failed and is cancelled first."""
        if give_up:
            self.coordinator.cancel(tasks.name, time.monotonic_ns())
        self._steps.pop(tasks.name, None)
        tasks.release_specs()

    # ---- coordinator callbacks: see mrcore.executors.coordinator.dispatch.Jobs ----------------

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the spec of a task for a worker."""
        sync_after_s = None if self._journal is None else max(0.0, self._syncs_due_s - time.monotonic())
        return self._steps[job].spec(job, stage, task, sync_after_s)

    def publish_output(self, attempt: AttemptId) -> None:
        """Renames an attempt's file to its final name, and delivers the result to the driver's thread.

        After recovery, the file may already be renamed. A missing file is detected when its step is opened.
        """
        tasks = self._steps.get(attempt.job)
        if tasks is None or tasks.has_file(attempt):
            self._outputs.publish(attempt, again=tasks is None)
        if tasks is not None:
            tasks.deliver_result(attempt.stage, attempt.task)

    def discard_output(self, attempt: AttemptId) -> None:
        """Removes an attempt's file."""
        self._outputs.discard(attempt)

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Records the error of a step that the scheduler has ended."""
        if (tasks := self._steps.get(job)) is not None:
            tasks.end_job(error, attempt)

    def interrupt_job(self, job: str, error: str, attempt: AttemptId | None) -> None:
        """Records the error of an interrupted step. Its committed work stays in the journal."""
        self.end_job(job, "", error, attempt)

    # ---- Observer callbacks -----------------------------------------------------------------

    def on_message(self, worker: str, message: wire.FromWorker, now_ns: int) -> None:
        """Reports a worker's registration, progress, log messages and ended attempts, and updates its slot."""
        supply = self._supply
        emit = self._settings.watcher.say
        slot = supply.workers.get(worker) if supply is not None else None
        if supply is None or slot is None:
            return
        slot.last_message_ns = now_ns
        match message:
            case wire.Register():
                supply.registered()
                emit(WorkerBegan(worker, slot.process.pid))
            case wire.Heartbeat():
                for running in message.running:
                    if running.attempt in slot.attempts:  # a late heartbeat may list an attempt that has ended
                        self._reports.count(running.attempt, running.progress_bytes)
            case wire.AttemptNoted():
                emit(Noted(message.kind.value, message.text, message.attempt))
            case wire.Drain():
                slot.is_draining = True
            case wire.AttemptFailed() | wire.AttemptFinished():
                slot.attempts.pop(message.attempt, None)
                was_stopped = slot.stops.pop(message.attempt, None) is not None
                # An attempt that needs a new worker cancels itself.
                was_stopped |= isinstance(message, wire.AttemptFailed) and message.failure is FailureClass.CANCELLED
                if self._disk is not None:
                    self._disk.settle(slot.disk_slot)
                self._reports.end(message, was_stopped=was_stopped)

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker process has ended, and removes the partial outputs of its attempts.

        Args:
            how: describes how the process ended.
            record: the file and offset of the input record that it was processing, if any.
            wanted: whether the process was ended on purpose, because the job no longer needs it.
        """
        self._reports.lose(worker, attempts, how, record, wanted=wanted)
        for attempt in attempts:
            self._outputs.discard(attempt)

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Kills a local worker that violates the protocol, which only a user function running in it can cause."""
        if self._supply is not None:
            self._supply.refuse(worker)

    def on_record_durable(self, record: Record) -> None:
        """Passes an attempt's result to its step once the commit is durable."""
        if isinstance(record, AttemptCommitted):
            self._reports.commit(record)

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """Records and reports each started attempt, and sets a deadline for each cancelled one."""
        if self._supply is None or not isinstance(action, actions.StartAttempt | actions.CancelAttempt):
            return
        slot = self._supply.workers.get(action.worker)
        if isinstance(action, actions.StartAttempt):
            if slot is not None:
                slot.attempts[action.attempt] = None
            self._reports.begin(action.attempt, action.worker, is_speculative=action.is_speculative)
        elif slot is not None and action.attempt in slot.attempts:
            slot.stops.setdefault(action.attempt, time.monotonic() + STOP_S)
            if action.reason is CancelReason.TIMED_OUT:  # the slot's record is from before the worker was interrupted
                self._reports.note_record(action.attempt, slot.record)

    # ---- event loop -------------------------------------------------------------------------

    def stop(self, *, kill: bool) -> None:
        """Stops the job and returns its idle workers to the pool. With ``kill``, kills all its workers instead.

        A second call does nothing.
        """
        if self._is_stopped:
            return
        if self._journal is not None and not kill:
            self._journal.close()
        self._is_over = True
        self._is_stopped = True
        self._pool.loop.remove(self)

        def stop_coordinator() -> None:
            if kill:  # the journal is closed after the workers are killed, because the disk may be slow
                if self._journal is not None:
                    self._journal.close()
                self.coordinator.abandon()
                return
            try:
                self.coordinator.stop(time.monotonic_ns())
            except MrcoreError:  # all results are durable and delivered; the next write will report the error
                self.coordinator.abandon()

        if self._supply is None:
            stop_coordinator()
        else:
            self._supply.release(kill=kill, part=stop_coordinator)
        self._settings.record.tick()

    @property
    def timeout_s(self) -> float:
        """Seconds until the next tick or the next task retry is due."""
        due_s = TICK_S if self._is_over else min(TICK_S, max(0.001, self._next_tick - time.monotonic()))
        return min(due_s, self.coordinator.scheduler.next_retry_delay_s(time.monotonic_ns(), TICK_S))

    def work(self, now_ns: int) -> None:
        """Runs this job's share of one event loop iteration, and delivers the errors of failed steps."""
        if self._is_over:
            return
        self._guarded(lambda: self._work(now_ns))
        for tasks in [tasks for tasks in self._steps.values() if tasks.error is not None]:
            tasks.inbox.put(("failed", tasks.error))
            del self._steps[tasks.name]

    def leave(self, error: BaseException | None) -> None:
        """Fails all active steps if the event loop is stopping because of an error."""
        if error is None:
            return
        for tasks in self._steps.values():
            tasks.inbox.put(("failed", _internal_error(error)))

    def _work(self, now_ns: int) -> None:
        """Runs the periodic checks or task retries that are due, then flushes the coordinator's actions."""
        assert self._supply is not None
        now = time.monotonic()
        if now >= self._next_tick:
            self._next_tick = now + TICK_S
            self._supply.check_workers(now_ns)
            self.coordinator.tick(now_ns)
            self._settings.record.tick()
            if self._settings.record.cancel_wanted():
                raise JobCancelledError("cancelled: by mrcore jobs cancel")
        elif not self.coordinator.scheduler.next_retry_delay_s(now_ns, TICK_S):
            self.coordinator.tick(now_ns)
        self._flush(now_ns)

    def _flush(self, now_ns: int) -> None:
        """Writes pending records and executes the actions that are ready.

        A durable journal is written on a separate thread, and :meth:`_on_batch_written` then executes the batch.
        """
        if self._journal is None:
            self.coordinator.flush(now_ns)
            return
        self.coordinator.start_early_attempts(now_ns)
        while not self._journal.is_writing and (batch := self.coordinator.take()) is not None:
            if batch.records:
                self._journal.write(batch)
            else:
                self.coordinator.carry_out(batch, now_ns)

    def _on_batch_written(self, batch: Batch, error: Exception | None) -> None:
        """Executes a batch that the journal thread has written, or fails the job if the write failed."""

        def work() -> None:
            if error is not None:
                raise error
            self.coordinator.carry_out(batch, time.monotonic_ns())

        self._guarded(work)

    def _guarded(self, work: Callable[[], None]) -> None:
        """Runs ``work`` unless the job is over. An exception fails this job but not the shared event loop."""
        if self._is_over:
            return
        error: MrcoreError
        try:
            work()
            return
        except MrcoreError as exception:
            error = exception
        except Exception as exception:  # a bug in mrcore
            error = _internal_error(exception)
        self._is_over = True
        for tasks in self._steps.values():
            tasks.error = tasks.error or error
            tasks.inbox.put(("failed", tasks.error))


def _number_of(step: str) -> int:
    """Returns the number in a step's name, or -1 if the name is not a step name."""
    parsed_name = parse_step(step)
    return -1 if parsed_name is None else parsed_name[0]


def _internal_error(error: BaseException) -> MrcoreError:
    """Wraps an unexpected exception and its traceback in an internal MrcoreError."""
    import traceback

    return error_of("", f"{type(error).__name__}: {error}", "".join(traceback.format_exception(error)))
