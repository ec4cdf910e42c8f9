"""A worker process as its job sees it, and what the job gives it."""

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
    """Keeps the record of a job in the history. This base class keeps none.

    Attributes:
        trace: what workers are told of the job's trace; None: it has none.
    """

    trace: Trace | None = None

    def tick(self) -> None:
        """Called several times a second."""

    def log_file(self, worker: str) -> bytes:
        """Returns the file for what a worker's functions print; empty: the worker has none of its own."""
        return b""

    def printed(self, worker: str, part: tuple[int, int] | None) -> str:
        """Returns what an attempt printed, if that has to be sent to the history; empty: it need not be.

        Args:
            part: the bytes of the file that are the attempt's, from and to; None: its process has died, and all is.
        """
        return ""

    def cancel_wanted(self) -> bool:
        """Whether somebody has asked to cancel the job."""
        return False


class WorkerSettings(NamedTuple):
    """What a job gives its processes.

    Attributes:
        folder: the directory for outputs.
        socket_folder: the directory of the job's socket.
        token: the secret that proves a worker belongs to the job.
        memory_bytes, slots: with which each process registers.
        watcher: is told of the job's events.
        record: the job's record in the history.
        is_apart: whether ``folder`` is this machine's own; see :class:`mrcore.engine.environment.TaskEnv`.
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
    """A process that works for the job."""

    def __init__(self, name: str, process: WorkerProcess, disk_slot: int) -> None:
        self.name = name
        self.process = process
        self.disk_slot = disk_slot
        self.session: Session | None = None
        self.connection: LocalConnection | None = None
        self.started = time.monotonic()
        self.heard_ns = 0
        self.attempts: dict[AttemptId, None] = {}  # attempts that it runs
        self.stops: dict[AttemptId, float] = {}  # attempts that it must stop, and until when
        self.broken: float | None = None  # when its connection ended, if it did
        self.record: tuple[bytes, int] | None = None  # at which it was when we looked last
        self.record_since = 0.0
        self.told_s = 0  # seconds at that record that were reported
