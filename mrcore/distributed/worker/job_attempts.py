"""Runs one job's attempts in child processes, and reports their outcomes to the coordinator."""

from __future__ import annotations

import os
import time

from msgspec.structs import replace

from mrcore.base.ids import AttemptId, CancelReason, FailureClass
from mrcore.distributed.contained import describe_exception
from mrcore.distributed.worker.coordinator_proxy import GENERATION, CoordinatorProxy
from mrcore.executors.local.local_supply import STOP_S, LocalSupply
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import PATH_BYTES_MAX, TEXT_MAX, NoteKind, RecordPosition, RunningAttempt, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Sequence

    from mrcore.executors.local.pool import ProcessEnvironment, WorkerPool
    from mrcore.executors.local.worker_slot import WorkerSettings, WorkerSlot
    from mrcore.storage.intermediate.budget import DiskBudget

TICK_S = 0.25


class JobAttempts:
    """The attempts of one job on this machine. All calls are made on the thread of the pool's event loop.

    Args:
        pool: lends the processes.
        settings: the configuration of the processes.
        disk: the budget for intermediate files.
        listener: the socket that the processes connect to. This object takes ownership of it.
        send: sends a message to the coordinator, filling in the connection's current generation.
    """

    def __init__(
        self,
        pool: WorkerPool,
        settings: WorkerSettings,
        disk: DiskBudget | None,
        listener: socket.socket,
        send: Callable[[wire.FromWorker], None],
    ) -> None:
        self._pool = pool
        self._disk = disk
        self._listener = listener
        self._send_to_coordinator = send
        self._folder = settings.folder
        self._record = settings.record
        self._proxy = CoordinatorProxy(settings.token, self)
        self._supply = LocalSupply(pool, settings, disk, self._proxy, listener, self._guarded, self)
        self._progress: dict[AttemptId, int] = {}  # the bytes processed by each unfinished attempt
        self._starts: dict[AttemptId, wire.StartAttempt] = {}  # of the same attempts
        self._stopping: set[AttemptId] = set()
        self._timeout_records: dict[AttemptId, RecordPosition | None] = {}  # where stopping attempts have timed out
        self._next_tick = 0.0
        pool.loop.add(self)

    # ---- orders from the coordinator -----------------------------------------------------------

    def start(self, start: wire.StartAttempt, environment: ProcessEnvironment) -> None:
        """Runs an attempt as soon as a process is free or newly started. All its inputs must already be local."""
        self._progress[start.attempt] = 0
        self._starts[start.attempt] = start
        self._proxy.start(start)
        self._supply.set_requirements(environment, len(self._progress), fresh=False)
        self._guarded(self._supply.start_missing)

    def cancel(self, message: wire.CancelAttempt) -> None:
        """Stops an attempt. If it has ended, or never began, this does nothing."""
        attempt = message.attempt
        if attempt not in self._progress:
            return
        self._stopping.add(attempt)
        if not self._proxy.cancel(message):
            self._fail(attempt, FailureClass.CANCELLED, "the attempt was cancelled")
            return
        for slot in self._supply.workers.values():
            if attempt in slot.attempts:
                slot.stops.setdefault(attempt, time.monotonic() + STOP_S)
                if message.reason is CancelReason.TIMED_OUT:
                    self._timeout_records[attempt] = _position_of(slot.record)

    def release_processes(self) -> None:
        """Gives up the job's processes, because they hold the code of an earlier run of the job."""
        self._supply.release_all()

    def running(self) -> list[RunningAttempt]:
        """Returns the attempts that have not ended, with their progress."""
        return [RunningAttempt(attempt, progress) for attempt, progress in self._progress.items()]

    def close(self) -> None:
        """Stops the busy processes and returns the idle ones to the pool. No further attempts are reported."""
        self._progress.clear()
        self._starts.clear()
        self._pool.loop.remove(self)
        self._supply.release(kill=False, part=lambda: None)
        self._listener.close()

    # ---- process events: see mrcore.distributed.worker.coordinator_proxy.ProxyOwner ---------------------------

    def on_attempt_assigned(self, worker: str, attempt: AttemptId) -> None:
        """Records which process runs an attempt."""
        self._supply.workers[worker].attempts[attempt] = None

    def on_process_message(self, worker: str, message: wire.FromWorker) -> None:
        """Handles a message from a process: records its progress, and forwards its reports to the coordinator."""
        slot = self._supply.workers.get(worker)
        if slot is None:
            return
        slot.last_message_ns = time.monotonic_ns()
        match message:
            case wire.Register():
                self._supply.registered()
            case wire.Heartbeat():
                for running in message.running:
                    if running.attempt in self._progress:
                        self._progress[running.attempt] = running.progress_bytes
            case wire.Drain():
                slot.is_draining = True
            case wire.AttemptNoted() | wire.OutputLost():
                self._send_to_coordinator(message)
            case wire.AttemptFailed() | wire.AttemptFinished():
                self._end(slot, message)

    def _end(self, slot: WorkerSlot, message: wire.AttemptFailed | wire.AttemptFinished) -> None:
        """Settles the disk budget of an attempt that has ended, and reports its printed text and its outcome."""
        slot.attempts.pop(message.attempt, None)
        slot.stops.pop(message.attempt, None)
        if self._disk is not None:
            reserved_bytes = self._disk.settle(slot.disk_slot)
            self._disk.give(reserved_bytes - self._local_output_bytes(message))  # only the output file stays charged
        self._send_printed(slot.name, message.attempt, message.printed)
        is_cancelled = isinstance(message, wire.AttemptFailed) and message.failure is FailureClass.CANCELLED
        if is_cancelled and message.attempt in self._starts and message.attempt not in self._stopping:
            # It needs a new process. It stays on this machine, which has the list of its bad records.
            self._proxy.start(self._starts[message.attempt])
        else:
            self._report(message)

    def _local_output_bytes(self, message: wire.AttemptFailed | wire.AttemptFinished) -> int:
        """Returns the size of an attempt's output, or 0 if it failed or moved the output to the driver's directory."""
        if isinstance(message, wire.AttemptFailed):
            return 0
        is_here = os.path.lexists(os.path.join(self._folder, message.output.encode()))
        return message.output_bytes if is_here else 0

    def on_protocol_violation(self, worker: str) -> None:
        """Stops a process that has violated the protocol."""
        self._supply.refuse(worker)

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports the attempts of a process that has ended as lost, or as cancelled if they were being stopped."""
        for attempt in attempts:
            self._send_printed(worker, attempt, None)
            if attempt in self._stopping:
                self._fail(attempt, FailureClass.CANCELLED, "the attempt was cancelled")
            else:
                self._fail(attempt, FailureClass.LOST_WORKER, how, record)

    # ---- reports --------------------------------------------------------------------------------

    def _send_printed(self, worker: str, attempt: AttemptId, part: tuple[int, int] | None) -> None:
        """Sends the text that an attempt printed to the coordinator, for the job's history."""
        if attempt in self._progress and (text := self._record.printed(worker, part)):
            self._send_to_coordinator(wire.AttemptNoted(attempt, GENERATION, NoteKind.PRINTED, text))

    def _fail(
        self, attempt: AttemptId, failure: FailureClass, text: str, record: tuple[bytes, int] | None = None
    ) -> None:
        position = _position_of(record)
        text = clipped(text, TEXT_MAX)
        self._report(wire.AttemptFailed(attempt, GENERATION, failure, "WorkerLostError", text, record=position))

    def _report(self, message: wire.AttemptFailed | wire.AttemptFinished) -> None:
        """Sends an attempt's outcome to the coordinator, unless one was already sent."""
        if self._progress.pop(message.attempt, None) is not None:
            del self._starts[message.attempt]
            self._stopping.discard(message.attempt)
            position = self._timeout_records.pop(message.attempt, None)
            if position is not None and isinstance(message, wire.AttemptFailed):
                message = replace(message, record=position)
            self._send_to_coordinator(message)

    def _guarded(self, work: Callable[[], None]) -> None:
        """Runs ``work``. An error means that no attempt can run here now, so all of this job's attempts fail."""
        try:
            work()
        except Exception as error:  # including bugs, so that other jobs on this thread continue
            for attempt in list(self._progress):
                self._fail(attempt, FailureClass.LOST_WORKER, describe_exception(error))

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float:
        """The number of seconds between checks of the processes."""
        return TICK_S

    def work(self, now_ns: int) -> None:
        """Checks on the processes several times a second."""
        now = time.monotonic()
        if now >= self._next_tick:
            self._next_tick = now + TICK_S
            self._guarded(lambda: self._supply.check_workers(now_ns))

    def leave(self, error: BaseException | None) -> None:
        """Does nothing, because this process is exiting, and its children with it."""


def _position_of(record: tuple[bytes, int] | None) -> RecordPosition | None:
    return None if record is None else RecordPosition(record[0][:PATH_BYTES_MAX], record[1])
