"""The cluster coordinator: one process with a state directory, which serves the workers and drivers of many jobs.

It runs :class:`mrcore.executors.coordinator.coordinator.Coordinator`, as the driver of a single-machine job does for
its own processes. User code never runs here, and nothing is unpickled. The state directory belongs to one coordinator
at a time, and is all that a successor needs to resume::

    lock            locked as long as the coordinator runs
    journal/        the coordinator's decisions
    blobs/          the blobs that drivers have uploaded for their tasks
    secret          the secret from which job keys are derived
    clock           an upper bound on all timestamps issued so far
    certificate...  for TLS
"""

from __future__ import annotations

import contextlib
import functools
import os
import select
from typing import NamedTuple

from mrcore.base.ids import job_of_step
from mrcore.distributed.contained import contained
from mrcore.distributed.coordinator.backend import FileBackend
from mrcore.distributed.coordinator.cluster_members import ClusterMembers
from mrcore.distributed.coordinator.cluster_metrics import ClusterMetrics
from mrcore.distributed.coordinator.cluster_view import clocks_of
from mrcore.distributed.coordinator.driver_notifier import DriverNotifier
from mrcore.distributed.coordinator.driver_session import DriverSession
from mrcore.distributed.coordinator.input_questions import InputQuestions
from mrcore.distributed.coordinator.loopback_workers import public_host_of
from mrcore.distributed.coordinator.machine import Machine, own_machine
from mrcore.distributed.coordinator.server_ends import DriverEnd, WorkerEnd
from mrcore.distributed.coordinator.step_snapshots import StepSnapshots
from mrcore.distributed.coordinator.step_waits import StepWaits
from mrcore.distributed.datasets.dataset_catalog import DatasetCatalog
from mrcore.distributed.driver.submissions import check_tasks, names_of
from mrcore.distributed.limited_log import LimitedLog
from mrcore.errors import MrcoreError
from mrcore.executors.coordinator.clock_watch import ClockWatch
from mrcore.executors.coordinator.coordinator import Coordinator
from mrcore.executors.coordinator.replicated_log import DeposedError
from mrcore.executors.coordinator.settings import Settings
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.records import AttemptCommitted, DriverLeft
from mrcore.scheduler.worker import LOST
from mrcore.wire import driver_messages as driver_wire
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.greetings import Role

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.base.ids import AttemptId
    from mrcore.distributed.coordinator.backend import CoordinatorBackend
    from mrcore.distributed.driver.submissions import Submission
    from mrcore.executors.coordinator.coordinator import Batch
    from mrcore.net.addresses import Address
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.tokens import TokenSource
    from mrcore.scheduler.worker import Worker

TICK_S = 0.25
DRIVER_TIMEOUT_S = 600.0
"""How long a job keeps running after its driver has disconnected."""
REFUSAL_S = 90.0
"""How long a refusal is shown in the cluster status.

A refused worker that is still running retries twice in that time.
"""
SILENT_WORKER_S = 5.0
"""Drivers are told of a worker that has been silent for this long, which is half of its lease."""
SLOW_LOG_S = 3.0
"""Drivers are told of a write to the log that takes this long.

Two seconds later, a stalled disk may block all messages, because of their timestamps (:mod:`mrcore.net.process_clock`).
"""


class ServerOptions(NamedTuple):
    """The startup options of a coordinator.

    Attributes:
        folder: the state directory.
        addresses: where to listen.
        tokens: supplies the tokens that authenticate workers and drivers.
        note: writes a line to the log.
        scheduler: the scheduler's settings.
        has_members: whether the workers and the coordinator run gossip membership.
        advertised: where workers reach the coordinator's data port, if not next to the listening addresses.
    """

    folder: bytes
    addresses: tuple[Address, ...]
    tokens: TokenSource
    note: Callable[[str], None]
    scheduler: SchedulerConfig = SchedulerConfig()
    has_members: bool = False
    advertised: tuple[Address, ...] = ()


class ClusterServer:
    """The coordinator's server, which connects workers and drivers to the scheduler and the journal.

    The constructor starts listening. After that, all work runs on the thread of ``loop``.

    Args:
        options: the startup options.
        backend: provides the log and the listener. Defaults to the state directory named in the options.
        machine: provides the clocks and the event loop. Defaults to the real environment of this process.

    Attributes:
        addresses: the listening addresses.
        backend: the backend in use.
        blobs: the blob store for all jobs.
        worker_connections: the latest connection of each worker, by worker name.
        public_host: the address at which other machines reach this one, or empty until one has connected.
        refusals: the time and reason of each worker's latest refusal.
        last_heard_s: when bytes last arrived from any worker, and from any driver. Any thread may read it.
        finished: for each step not yet submitted, the attempts that count as committed when it starts.

    Raises:
        UsageError: another coordinator is using the state directory.
        MrcoreError: the journal cannot be opened, or an address cannot be bound.
    """

    def __init__(
        self, options: ServerOptions, backend: CoordinatorBackend | None = None, machine: Machine | None = None
    ) -> None:
        self._note = LimitedLog(options.note)
        backend = backend or FileBackend(options.folder, options.addresses, options.tokens, options.note)
        self.backend = backend
        self.blobs = backend.blobs
        secret = backend.secret
        machine = machine or own_machine(self.blobs)
        self.time = machine.time
        self.clock = machine.clock
        self._task_source = machine.tasks
        self.driver_sessions: dict[str, DriverSession] = {}
        self.snapshots = StepSnapshots(self.notify_driver)
        self.metrics = ClusterMetrics(self)
        self._leaving: dict[str, None] = {}  # jobs whose change of detached state is not durable yet
        self._next_tick = 0.0
        self._note_end = options.note
        self._has_members = options.has_members
        self._is_over = False
        self.loop = machine.loop
        self.loop.on_round = self.metrics.times.on_round
        self.ports = machine.ports
        self.worker_connections = dict[str, WorkerEnd]()
        self.public_host = ""
        self.last_heard_s = {Role.WORKER: 0.0, Role.DRIVER: 0.0}
        self.refusals: dict[str, tuple[float, str]] = {}
        self.finished: dict[str, list[AttemptCommitted]] = {}
        self._clocks = ClockWatch(self.note)
        settings = Settings(os.urandom(32), lambda: os.urandom(32), self.clock, options.scheduler, secret=secret)
        try:
            log = backend.open_log()
            self._linger_ns = int(log.linger_s * 1e9)
            self._written_ns = 0
            self.coordinator = Coordinator(log, settings, self, self.time.monotonic_ns(), DriverNotifier(self))
        except BaseException:
            self.loop.close()
            backend.leave()
            raise
        self._ledger = self.coordinator.scheduler.ledger
        self.questions = InputQuestions(self.coordinator)
        self.datasets = DatasetCatalog(self.coordinator, self.worker_connections, secret, self._note, self.time)
        self._waits = StepWaits(
            self._why_waiting,
            lambda step, reason: self.notify_driver(step, driver_wire.JobWaits(step, clipped(reason, TEXT_MAX))),
            self._fault_behind,
        )
        self._silent_workers: list[Worker] = []
        for job in self._ledger.jobs.values():
            if not job.outcome:
                self._pin_blobs(job.name, job.payload)
                # The job's driver may have died together with the previous coordinator.
                driver_session = self.driver_session(job_of_step(job.name))
                driver_session.is_detached = driver_session.job in self._ledger.waiting
        self._journal = machine.open_journal(self.loop, self.coordinator.write, self._on_batch_written)
        self.addresses: tuple[str, ...] = ()
        with self.loop.holding():  # a peer may connect before the constructor is done
            self.members = ClusterMembers(self, options.folder, options.tokens, secret, options.advertised)
            backend.listen(self.loop, self.admit)
            self.addresses = backend.addresses
        self.loop.soon(lambda: self.loop.add(self))

    def _pin_blobs(self, step: str, payload: bytes) -> None:
        self.blobs.pin(step, names_of(payload))

    @property
    def is_alive(self) -> bool:
        """Whether the coordinator is running."""
        return self.loop.is_alive and not self._is_over

    def request_metrics(self, on_done: Callable[[str], None]) -> None:
        """Passes the metrics in Prometheus text format to the callback. Safe to call from any thread."""
        self.loop.soon(lambda: on_done(self.metrics.text()))

    # ---- connections ----------------------------------------------------------------------------

    def admit(self, known: AuthenticatedConnection) -> None:
        """Starts handling an authenticated connection from a worker or driver."""
        if not self.public_host and (public_host := public_host_of(known.connection)):
            self.public_host = public_host
            for worker in list(self.worker_connections.values()):
                worker.refuse_loopback()
        handler = WorkerEnd(self, known) if known.peer.role is Role.WORKER else DriverEnd(self, known)
        self.loop.watch(known.connection.fd, select.POLLIN, handler.handle_poll_events)
        if known.rest:
            handler.take(known.rest)

    def driver_session(self, job: str) -> DriverSession:
        """Returns the driver session of a job, creating it if necessary."""
        if job not in self.driver_sessions:
            self.driver_sessions[job] = DriverSession(job, self)
        return self.driver_sessions[job]

    def detach(self, job: str, *, is_detached: bool) -> None:
        """Records in the journal whether a job is detached, and so waits for a driver indefinitely."""
        if is_detached != (job in self._ledger.waiting):
            self.coordinator.keep(DriverLeft(job, is_detached))
            self._leaving[job] = None

    def on_detach_durable(self, job: str) -> None:
        """Records that a change to a job's detached state has become durable."""
        self._leaving.pop(job, None)

    def note(self, text: str) -> None:
        """Writes a line into the log."""
        self._note(text)

    def note_refusal(self, worker: str, reason: str) -> None:
        """Logs why a worker was refused, and saves the reason for the cluster status."""
        self._note(f"refused worker {worker}: {reason}")
        self.refusals = {**self.recent_refusals(), worker: (self.time.monotonic(), reason)}

    def recent_refusals(self) -> dict[str, tuple[float, str]]:
        """Returns the refusals of workers that may still be trying."""
        oldest = self.time.monotonic() - REFUSAL_S
        return {worker: refusal for worker, refusal in self.refusals.items() if refusal[0] > oldest}

    # ---- calls from driver sessions -----------------------------------------------------------

    def submit(self, step: str, submission: Submission, payload: bytes) -> None:
        """Submits a step. If it already exists, it is not restarted, and its driver receives a snapshot of it."""
        known = self._ledger.jobs.get(step)
        stages = submission.stages
        if known is None:
            check_tasks(submission, self.blobs.size)
        elif submission.payload.tasks:
            self._task_source.forget(step)  # a paused step takes the new tasks
        else:  # the driver only wants the results
            stages = known.specs
            payload = known.payload
        finished = tuple(self.finished.pop(step, ()))
        now_ns = self.time.monotonic_ns()
        self.coordinator.submit(step, stages, submission.options, payload, now_ns, finished)
        if known is not None:
            self.snapshots.request_snapshot(step)
            self._waits.forget(step)

    def steps_of(self, job: str) -> dict[str, bool]:
        """Returns a map from each active step of a job to whether all its tasks are committed."""
        return {
            name: all(attempt >= 0 for attempt in step.stages[-1].attempts)
            for name, step in self._ledger.jobs.items()
            if job_of_step(name) == job and not step.outcome
        }

    def slots_for(self, build: str) -> int:
        """Returns the total number of slots on the workers that have the given build."""
        return self.coordinator.scheduler.slots(build)

    def end_step(self, step: str) -> None:
        """Ends a step, which makes the workers discard its outputs."""
        self.coordinator.cancel(step, self.time.monotonic_ns())

    def end_steps(self, job: str) -> None:
        """Ends all steps of a job."""
        for step in self.steps_of(job):
            self.end_step(step)

    def can_driver_leave(self, job: str) -> bool:
        """Returns whether a driver may leave its job now.

        Any change to whether the job is detached must be durable first. After that, a detached job may be left at once,
        and any other job once none of its attempts is running.
        """
        if job in self._leaving:
            return False
        return job in self._ledger.waiting or not self.coordinator.scheduler.runs(lambda step: job_of_step(step) == job)

    # ---- callbacks: see mrcore.executors.coordinator.dispatch.Jobs ----------------------------

    def spec(self, job: str, stage: int, task: int) -> bytes:
        """Returns the encoded task to send to a worker, as the driver uploaded it.

        Raises:
            ProtocolError: the driver's upload is malformed, or is missing from the disk.
        """
        return self._task_source.task(job, self._ledger.jobs[job].payload, stage, task)

    def publish_output(self, attempt: AttemptId) -> None:
        """Does nothing: a driver that wants the output asks where it is."""

    def discard_output(self, attempt: AttemptId) -> None:
        """Does nothing: each output is on the disk of a worker."""

    def end_job(self, job: str, outcome: str, error: str, attempt: AttemptId | None) -> None:
        """Unpins the blobs of a step that has ended, and reports the outcome to its driver."""
        self.blobs.unpin(job)
        self._task_source.forget(job)
        self.notify_driver(job, driver_wire.StepEnded(job, outcome, clipped(error, TEXT_MAX), attempt))

    def interrupt_job(self, job: str, error: str, attempt: AttemptId | None) -> None:
        """Notifies the driver that its step is paused, because it cannot go on."""
        self.notify_driver(job, driver_wire.StepEnded(job, driver_wire.INTERRUPTED, clipped(error, TEXT_MAX), attempt))

    def notify_driver(self, step: str, message: driver_wire.ToDriver) -> None:
        """Queues a message for the driver of a step, if its job has a session."""
        if (driver_session := self.driver_sessions.get(job_of_step(step))) is not None:
            driver_session.queue_message(message)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float:
        """The number of seconds until :meth:`work` must run again."""
        now_ns = self.time.monotonic_ns()
        quiet_s = self.coordinator.scheduler.next_retry_delay_s(now_ns, TICK_S)
        if self.coordinator.has_work and not self._journal.is_writing:  # results are held back for a group commit
            return max(0.0, min(quiet_s, (self._written_ns + self._linger_ns - now_ns) / 1e9))
        return quiet_s

    def work(self, now_ns: int) -> None:
        """Runs the periodic checks, writes pending decisions to the journal, and flushes messages to drivers."""
        if self._is_over:
            return
        if (now := self.time.monotonic()) >= self._next_tick:
            self._next_tick = now + TICK_S
            self.coordinator.tick(now_ns)
            if self._has_members:
                with contained(self, "the periodic membership check", lambda: None):
                    self.members.sync_workers()
            with contained(self, "the periodic dataset check", lambda: None):
                self.datasets.run_maintenance()
            self._clocks.check_clocks(clocks_of(self), now_ns)
            for driver_session in list(self.driver_sessions.values()):
                with contained(self, f"job {driver_session.job}", functools.partial(self._remove_job, driver_session)):
                    self._tick_driver_session(driver_session, now)
            self._report_waits(now)
        elif not self.coordinator.scheduler.next_retry_delay_s(now_ns, TICK_S):
            self.coordinator.tick(now_ns)
        self._flush(now_ns)
        for driver_session in list(self.driver_sessions.values()):
            if driver_session.is_leaving:
                with contained(self, f"job {driver_session.job}", functools.partial(self._remove_job, driver_session)):
                    driver_session.send_deferred_replies()
            driver_session.flush()

    def _report_waits(self, now: float) -> None:
        """Tells drivers why their steps make no progress."""
        silent = {name for name, end in self.worker_connections.items() if end.silent_s >= SILENT_WORKER_S}
        workers = self.coordinator.scheduler.workers() if silent else ()
        self._silent_workers = [worker for worker in workers if worker.name in silent and worker.state != LOST]
        steps = [name for name, step in self._ledger.jobs.items() if not step.outcome]
        steps += [step for driver_session in self.driver_sessions.values() for step in driver_session.pending_steps]
        self._waits.check_steps(dict.fromkeys(steps), now)

    def _fault_behind(self, step: str) -> str:
        """Describes a stalled log, or a silent worker that has tasks or outputs of a step's job. Else returns ""."""
        if self._journal.is_writing and self.time.monotonic_ns() - self._written_ns >= SLOW_LOG_S * 1e9:
            return "a write to the coordinator's log has not finished: check the disk of each coordinator"
        job = job_of_step(step)
        driver_session = self.driver_sessions.get(job)
        # PBFT replicas replay the requests of earlier releases' drivers, and must give them the same replies.
        if driver_session is None or not driver_session.sends_heartbeats:
            return ""
        for worker in self._silent_workers:
            has_tasks = any(job_of_step(attempt.job) == job for attempt in worker.attempts)
            if has_tasks or any(self._ledger.is_holder(worker.name, name) for name in self.steps_of(job)):
                return (
                    f"worker {worker.name} has not answered for {SILENT_WORKER_S:g} s: if its lease expires, other "
                    "workers repeat its work"
                )
        return ""

    def _why_waiting(self, step: str) -> str:
        driver_session = self.driver_sessions.get(job_of_step(step))
        if driver_session is not None and step in driver_session.pending_steps:
            return "its files are still being copied to the coordinators' disks"
        return self.coordinator.scheduler.why_waiting(step)

    def _tick_driver_session(self, driver_session: DriverSession, now: float) -> None:
        """Sends a session's deferred replies, and removes its job if the driver has ended it or timed out."""
        driver_session.send_deferred_replies()
        if driver_session.is_connected or driver_session.is_detached:
            return
        if driver_session.is_over or now - driver_session.last_seen > DRIVER_TIMEOUT_S:
            if not driver_session.is_over:
                self._note(f"stopping job {driver_session.job}: its driver has been gone for {DRIVER_TIMEOUT_S:g} s")
            self._remove_job(driver_session)

    def _remove_job(self, driver_session: DriverSession) -> None:
        """Ends a job's steps and closes its session. A driver that was connected finds out when it reconnects."""
        self.end_steps(driver_session.job)
        self.driver_sessions.pop(driver_session.job, None)
        with contextlib.suppress(OSError, MrcoreError):
            driver_session.close()

    def _flush(self, now_ns: int) -> None:
        """Starts writing the scheduler's next batch of decisions to the journal, unless a write is in progress.

        A batch that has actions but no journal records is executed immediately.
        """
        self.coordinator.start_early_attempts(now_ns)
        while not self._journal.is_writing and (batch := self._take_batch(now_ns)) is not None:
            self.snapshots.capture(self._ledger)
            if batch.records:
                self._written_ns = now_ns
                self._journal.write(batch)
            else:
                self._execute_batch(batch)
        if not (self._journal.is_writing or self.coordinator.has_work):
            self.snapshots.capture(self._ledger)
            self.snapshots.send_captured()

    def _execute_batch(self, batch: Batch) -> None:
        """Executes the actions of a durable batch, and sends the step snapshots that waited for it."""
        self.coordinator.carry_out(batch, self.time.monotonic_ns())
        self.snapshots.send_captured()

    def _take_batch(self, now_ns: int) -> Batch | None:
        """Returns the next batch, or None if there is none or it can wait for a group commit."""
        may_linger = now_ns < self._written_ns + self._linger_ns and not self.snapshots.are_wanted
        return None if may_linger and self.coordinator.can_linger else self.coordinator.take()

    def _on_batch_written(self, batch: Batch, error: Exception | None) -> None:
        """Executes a batch once it is durable, or stops the coordinator if the write failed."""
        if isinstance(error, DeposedError) or self._is_over:
            self._is_over = True  # another coordinator leads, and this server's owner will close it
            return
        if error is not None:
            raise error
        self.metrics.times.on_sync(self._journal.took_ns)
        self._execute_batch(batch)

    def leave(self, error: BaseException | None) -> None:
        """Marks the coordinator as stopped when its loop ends, and logs the error, if any."""
        self._is_over = True
        if error is not None:
            self._note_end(f"the coordinator is stopping: {type(error).__name__}: {error}")

    def close(self) -> None:
        """Shuts the coordinator down gracefully. A successor can resume from its state directory."""

        def stop() -> None:
            self._is_over = True
            self.backend.stop_listening()
            self.members.close()
            for driver_session in self.driver_sessions.values():
                driver_session.close()
            self._journal.close()
            with contextlib.suppress(MrcoreError):
                self.coordinator.stop(self.time.monotonic_ns())

        self.loop.soon(stop)
        self.loop.close()
        self.backend.leave()
