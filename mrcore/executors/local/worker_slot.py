"""A job's bookkeeping for each of its worker processes, and the settings that it passes to them."""

from __future__ import annotations

import time

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId, Trace
    from mrcore.executors.coordinator.session import Session
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.worker_process import WorkerProcess
    from mrcore.net.unix import LocalConnection


class JobRecorder:
    """Writes a job's entry in the job history. This base class writes nothing.

    Attributes:
        trace: the trace context that is passed to workers, or None if the job is not traced.
    """

    trace: Trace | None = None

    def tick(self) -> None:
        """Does periodic work. Called several times a second."""

    def log_file(self, worker: str) -> bytes:
        """Returns the path of the log for a worker's printed output, or empty bytes if it has no log."""
        return b""

    def printed(self, worker: str, part: tuple[int, int] | None) -> str:
        """Returns an attempt's printed output if it must be sent to the history, and otherwise an empty string.

        Args:
            part: the attempt's byte range in the worker's log, or None for all of it if the process has died.
        """
        return ""

    def cancel_wanted(self) -> bool:
        """Whether a user has requested that the job be cancelled."""
        return False


class WorkerSettings(NamedTuple):
    """The settings that a job uses for all its worker processes.

    Attributes:
        folder: the directory for outputs.
        socket_folder: the directory of the job's Unix socket.
        token: the secret that authenticates the job's workers.
        memory_bytes, slots: the capacity with which each process registers.
        watcher: receives the job's events.
        record: writes the job's entry in the history.
        is_apart: whether ``folder`` is local to this machine rather than shared; see
            :class:`mrcore.engine.environment.TaskEnv`.
    """

    folder: bytes
    socket_folder: bytes
    token: bytes
    memory_bytes: int
    slots: int
    watcher: Watcher
    record: JobRecorder
    is_apart: bool = False


class WorkerSlot:
    """The state that a job keeps for one of its worker processes."""

    def __init__(self, name: str, process: WorkerProcess, disk_slot: int) -> None:
        self.name = name
        self.process = process
        self.disk_slot = disk_slot
        self.session: Session | None = None
        self.connection: LocalConnection | None = None
        self.started = time.monotonic()
        self.last_message_ns = 0
        self.attempts: dict[AttemptId, None] = {}  # running attempts
        self.stops: dict[AttemptId, float] = {}  # the deadline by which each cancelled attempt must stop
        self.is_draining = False  # whether it has announced that it exits after its attempt
        self.broken: float | None = None  # when its connection ended, if it did
        self.record: tuple[bytes, int] | None = None  # the input record being processed at the last check
        self.record_since = 0.0
        self.reported_record_s = 0  # seconds spent on that record, as last reported
