"""Starts, monitors and replaces the local worker processes of one job.

If a process dies, its attempts fail at the input record that it was processing, and a new process replaces it. A
process suspended with SIGSTOP loses its lease and is then killed. A running process that sends no heartbeats keeps its
lease, because a user's native code may be holding the GIL. A process that does not stop a cancelled attempt in time is
killed. A process that drains, because user functions have left state in it, is replaced without any failure.
"""

from __future__ import annotations

import os
import select
import time
from typing import Protocol

from mrcore.errors import InputError, MrcoreError, WorkerLostError, reason, shown
from mrcore.executors.attach import Attach
from mrcore.executors.coordinator.wire_adapter import record_name
from mrcore.executors.job_events import RecordAtWork
from mrcore.executors.job_modules import USER_CODE
from mrcore.executors.local.worker_slot import WorkerSlot
from mrcore.executors.worker_process import start_error
from mrcore.net.unix import LocalConnection
from mrcore.net.unix_socket import inodes_of, is_ours
from mrcore.wire.cluster_fields import RecordPosition

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.executors.coordinator.session import Connection, Session
    from mrcore.executors.local.pool import ProcessEnvironment, WorkerPool
    from mrcore.executors.local.worker_slot import WorkerSettings
    from mrcore.storage.intermediate.budget import DiskBudget

STARTS_MAX = 3
"""The job fails after this many consecutive new processes exit before registering."""
# A new process is killed if it has not connected within this many seconds.
REGISTER_S = 30.0
STOP_S = 2.0
"""Seconds within which a cancelled attempt must stop. After that, its process is killed."""
BREAK_S = 1.0
"""Seconds within which a process must exit once its connection has closed. After that, it is killed."""
SLOW_RECORD_S = 3.0
"""Seconds that a user function may spend on one record before the watcher is notified."""
# After this long without a message, the lease of a running process is renewed on its behalf.
_SILENT_NS = 2_000_000_000


class WorkerRegistry(Protocol):
    """The object with which workers register: a coordinator, or its local proxy on a cluster machine."""

    def accept(self, connection: Connection, now_ns: int) -> Session: ...
    def receive(self, session: Session, data: bytes, now_ns: int) -> None: ...
    def close(self, session: Session, now_ns: int) -> None: ...
    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None: ...
    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None: ...

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has expired and the worker has not registered again."""
        ...


class SupplyOwner(Protocol):
    """The job that owns a ``LocalSupply`` and is notified when its workers end."""

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker has ended, together with its attempts.

        Args:
            how: describes how the worker ended.
            record: the file and offset of the input record that it was processing, if any.
            wanted: whether the worker was ended on purpose, because the job no longer needs it.
        """
        ...


class LocalSupply:
    """Keeps the number of worker processes that a job needs running. All calls are made on the pool's event loop.

    Args:
        pool: supplies processes and takes idle ones back.
        settings: the settings passed to each process.
        disk: the temporary disk budget, or None.
        coordinator: the coordinator with which the processes register.
        listener: the socket to which processes connect. The job owns it.
        guarded: runs an I/O callback, and fails the job if the callback raises an exception.
        owner: is notified of each process that ends.

    Attributes:
        workers: the processes, by worker name.
    """

    def __init__(
        self,
        pool: WorkerPool,
        settings: WorkerSettings,
        disk: DiskBudget | None,
        coordinator: WorkerRegistry,
        listener: socket.socket,
        guarded: Callable[[Callable[[], None]], None],
        owner: SupplyOwner,
    ) -> None:
        self.workers: dict[str, WorkerSlot] = {}
        self._failed_starts = 0  # consecutive new processes that exited before registering
        self._pool = pool
        self._settings = settings
        self._disk = disk
        self._coordinator = coordinator
        self._listener = listener
        self._guarded = guarded
        self._owner = owner
        self._environment: ProcessEnvironment | None = None
        self._target = 0
        self._is_fresh = False
        self._last_exit_reason = ""
        self._by_session: dict[Session, WorkerSlot] = {}
        self._connections: dict[LocalConnection, None] = {}  # includes unauthenticated connections
        self._numbers = 0
        self._closed = False
        self._inodes = inodes_of(settings.socket_folder)
        self._watch(listener.fileno(), self._accept)

    def _watch(self, fd: int, work: Callable[[], None]) -> None:
        """Calls ``work`` whenever ``fd`` is readable. An exception in it fails the job."""
        self._pool.loop.watch(fd, select.POLLIN, lambda mask: self._guarded(work))

    # ---- processes ----------------------------------------------------------------------------

    def set_requirements(self, environment: ProcessEnvironment, processes: int, *, fresh: bool) -> None:
        """Sets the next step's requirements for processes, and releases the processes that do not meet them.

        Args:
            environment: the environment in which the processes must have been started.
            processes: the minimum number of processes.
            fresh: whether the step reads a stream such as a pipe, which requires a newly spawned process.
        """
        previous = self._environment
        if previous is not None:
            # A step without user functions can run in any of the job's processes.
            required = environment._replace(places=environment.places or previous.places)
            if (fresh and not self._is_fresh) or not previous.matches(required):
                self.release_all()
        if environment.places is not None:
            self._release_workers([slot for slot in self.workers.values() if slot.process.refuses_user_code])
        if previous is None or environment.places is not None:
            self._environment = environment
        self._is_fresh |= fresh
        self._target = max(self._target, processes)

    def release_all(self) -> None:
        """Releases all processes. :meth:`start_missing` replaces them."""
        self._release_workers(list(self.workers.values()))

    def start_missing(self) -> None:
        """Starts processes and attaches them to the job until the target number is reached.

        Raises:
            WorkerLostError: new processes keep exiting before they register.
            MrcoreError: the system cannot create another process.
        """
        while len(self.workers) < self._target and not self._closed:
            if self._failed_starts >= STARTS_MAX:
                raise WorkerLostError(f"worker processes exit during start-up: {self._last_exit_reason}")
            assert self._environment is not None
            try:
                process = self._pool.take(self._environment, fresh=self._is_fresh)
            except OSError as error:
                raise start_error(error) from error
            self._numbers += 1
            # Assign the lowest free slot of the disk budget.
            used = {slot.disk_slot for slot in self.workers.values()}
            disk_slot = next(number for number in range(1, len(used) + 2) if number not in used)
            slot = WorkerSlot(f"w{self._numbers}", process, disk_slot)
            self.workers[slot.name] = slot
            settings = self._settings
            process.attach(
                Attach(
                    settings.socket_folder,
                    settings.folder,
                    settings.token,
                    slot.name,
                    settings.slots,
                    settings.memory_bytes,
                    self._quota(),
                    disk_slot,
                    settings.record.log_file(slot.name),
                    _directory(),
                    self._environment.places is not None,
                    settings.is_apart,
                    settings.record.trace,
                )
            )
            self._watch_process(slot)

    def _quota(self) -> tuple[bytes, int | None, str, bool] | None:
        """Returns the temporary disk budget as a plain tuple for ``Attach``, or None if there is no budget."""
        if self._disk is None:
            return None
        path, limit, remedy, is_machines = self._disk.quota
        return path, limit, remedy, is_machines

    def _watch_process(self, slot: WorkerSlot) -> None:
        """Watches a process's control socket and pidfd in order to detect its exit."""
        self._watch(slot.process.control.fileno(), lambda: self._on_control_readable(slot))
        if slot.process.pidfd >= 0:
            self._watch(slot.process.pidfd, lambda: self._replace_if_exited(slot))

    def registered(self) -> None:
        """Resets the count of failed starts, because a process has registered."""
        self._failed_starts = 0

    def check_workers(self, now_ns: int) -> None:
        """Replaces dead, stuck and suspended processes, and renews the leases of silent ones that are running.

        Call this several times a second.
        """
        now = time.monotonic()
        for slot in list(self.workers.values()):
            self._watch_record(slot, now)
            if not slot.process.is_alive():
                self._reap(slot)
            elif slot.session is None:
                if now - slot.started > REGISTER_S:
                    self.kill(slot)
                elif now - slot.started > BREAK_S:
                    self._check_socket()
            elif slot.broken is not None and now - slot.broken > BREAK_S:
                self._end_broken(slot)
            elif any(now > deadline for deadline in slot.stops.values()) or self._is_lost(slot):
                self.kill(slot)
            elif now_ns - slot.last_message_ns > _SILENT_NS and not slot.process.is_stopped():
                slot.last_message_ns = now_ns
                self._coordinator.keep_alive(slot.session, list(slot.attempts), now_ns)
        self.start_missing()

    def _check_socket(self) -> None:
        """Raises InputError if new processes cannot register, because the job's socket was removed."""
        if inodes_of(folder := self._settings.socket_folder) != self._inodes:
            raise InputError(f"the job's files were removed while it ran: {shown(folder)}: run the job again")

    def _watch_record(self, slot: WorkerSlot, now: float) -> None:
        """Reports a user function that is slow on one record: once per second, and once more when it moves on."""
        record = slot.process.record() if slot.attempts else None
        if record is None or record != slot.record:
            slot.record = record
            slot.record_since = now
            if slot.reported_record_s:
                slot.reported_record_s = 0
                self._settings.watcher.say(RecordAtWork(slot.name, b"", 0, 0.0))
        elif (seconds := now - slot.record_since) >= max(SLOW_RECORD_S, slot.reported_record_s + 1):
            slot.reported_record_s = int(seconds)
            self._settings.watcher.say(RecordAtWork(slot.name, *record, seconds))

    def _is_lost(self, slot: WorkerSlot) -> bool:
        return self._coordinator.is_lost(slot.name)

    def _on_control_readable(self, slot: WorkerSlot) -> None:
        """Drains a worker's control socket of idle notifications. At end of file, checks whether it has exited."""
        try:
            data = slot.process.control.recv(64)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._pool.loop.watch(slot.process.control.fileno(), 0)
            self._replace_if_exited(slot)

    def _replace_if_exited(self, slot: WorkerSlot) -> None:
        """Reaps and replaces a worker if its process has exited."""
        if not slot.process.is_alive():
            self._reap(slot)
            self.start_missing()

    def _reap(self, slot: WorkerSlot) -> None:
        """Handles a process that exited by itself: reads its remaining messages and removes it from the job."""
        if self.workers.get(slot.name) is not slot:
            return
        if slot.connection is not None:
            self._drain_connection(slot.connection, slot.session)
        process = slot.process
        self._last_exit_reason = f"a worker process ended: pid {process.pid}, {process.describe_exit()}"
        if slot.is_draining and self._environment is not None:
            self._last_exit_reason = "it was replaced, so that the next task starts with fresh globals"
            if not self._is_fresh:
                self._pool.start_template(self._environment, USER_CODE)
        has_registered = slot.session is not None and slot.session.generation
        if not has_registered and process.jobs == 1:  # a reused process may exit because of its last job
            self._failed_starts += 1
        self._remove_worker(slot, process.record())

    def refuse(self, worker: str) -> None:
        """Kills a worker that violated the protocol, because a user function read or wrote its socket."""
        slot = self.workers.get(worker)
        if slot is not None:
            self._end_broken(slot)

    def _end_broken(self, slot: WorkerSlot) -> None:
        """Kills a process whose connection is broken.

        Only code that runs in the process can break a local connection, so its attempts count as failed, just as if
        they had crashed the process.
        """
        record = slot.process.record()
        self._last_exit_reason = (
            f"a worker's connection broke: pid {slot.process.pid}: a user function used or closed a file descriptor "
            "that belongs to mrcore"
        )
        slot.process.kill()
        self._remove_worker(slot, record)

    def kill(self, slot: WorkerSlot) -> None:
        """Kills an unresponsive or unneeded process and removes it from the job."""
        self._last_exit_reason = f"a worker process was killed: pid {slot.process.pid}, it did not respond"
        slot.process.kill()
        self._remove_worker(slot, None)

    def _remove_worker(self, slot: WorkerSlot, record: tuple[bytes, int] | None) -> None:
        """Reports a dead worker to the owner and the coordinator, and frees its connection and disk budget slot.

        ``record`` is the file and offset of the input record that it was processing, if any.
        """
        del self.workers[slot.name]
        self._unwatch(slot)
        exit_reason = self._last_exit_reason
        self._owner.worker_ended(slot.name, list(slot.attempts), exit_reason, record, wanted=self._closed)
        if slot.session is not None:
            self._by_session.pop(slot.session, None)
            if slot.is_draining and not self._closed:
                self._coordinator.close(slot.session, time.monotonic_ns())
            elif not self._closed:
                record_id = b"" if record is None else record_name(RecordPosition(*record))
                self._coordinator.process_ended(slot.session, exit_reason, record_id, time.monotonic_ns())
        if slot.connection is not None:
            slot.connection.abort()
            self._connections.pop(slot.connection, None)
        slot.process.close()
        if self._disk is not None:
            self._disk.reclaim(slot.disk_slot)

    def _unwatch(self, slot: WorkerSlot) -> None:
        self._pool.loop.watch(slot.process.control.fileno(), 0)
        if slot.process.pidfd >= 0:
            self._pool.loop.watch(slot.process.pidfd, 0)

    def _release_workers(self, slots: Sequence[WorkerSlot]) -> None:
        """Removes workers from the job. Idle ones return to the pool, and the others are killed."""
        for slot in slots:
            if slot.attempts or slot.session is None:
                self.kill(slot)
                continue
            del self.workers[slot.name]
            self._unwatch(slot)
            self._by_session.pop(slot.session, None)
            self._coordinator.close(slot.session, time.monotonic_ns())
            self._return_to_pool(slot)

    def _return_to_pool(self, slot: WorkerSlot) -> None:
        assert self._environment is not None
        self._pool.give(slot.process, self._environment, reusable=not (self._is_fresh or slot.is_draining))

    def release(self, *, kill: bool, part: Callable[[], None]) -> None:
        """Releases all processes at the end of the job. Idle ones return to the pool, and the others are killed.

        Args:
            kill: whether to kill idle processes too.
            part: stops the coordinator, which closes the connections. It is called after the killed processes have
                exited.
        """
        self._closed = True
        self._pool.loop.watch(self._listener.fileno(), 0)
        unwanted = [
            slot
            for slot in self.workers.values()
            if kill or slot.attempts or slot.session is None or not slot.session.generation
        ]
        for slot in unwanted:  # signal them all before waiting, because large processes exit slowly
            slot.process.begin_kill()
        for slot in unwanted:
            self.kill(slot)
        try:
            part()
        finally:
            for connection in self._connections:
                connection.abort()
            self._connections.clear()
            for slot in list(self.workers.values()):
                self._unwatch(slot)
                self._return_to_pool(slot)
            self.workers.clear()

    # ---- connections ----------------------------------------------------------------------------

    def _accept(self) -> None:
        """Accepts all pending connections, closing any whose peer fails the credentials check."""
        while True:
            try:
                peer, _ = self._listener.accept()
            except BlockingIOError:
                return
            except OSError as error:
                raise MrcoreError(f"cannot accept a worker's connection: {reason(error)}: raise ulimit -n") from error
            if not is_ours(peer):
                peer.close()
                continue
            peer.setblocking(False)
            self._admit(LocalConnection(peer, self._pool.loop.watch))

    def _admit(self, connection: LocalConnection) -> None:
        """Opens a coordinator session for a new connection and starts watching its socket."""
        self._connections[connection] = None
        session = self._coordinator.accept(connection, time.monotonic_ns())
        if not session.open:
            return
        self._pool.loop.watch(
            connection.fd,
            select.POLLIN,
            lambda mask: self._guarded(lambda: self._on_connection_ready(mask, connection, session)),
        )

    def _on_connection_ready(self, mask: int, connection: LocalConnection, session: Session) -> None:
        """Sends queued bytes and receives new ones, according to the poll events in ``mask``."""
        if mask & select.POLLOUT:
            connection.on_writable()
        if mask & ~select.POLLOUT:
            self._drain_connection(connection, session)

    def _drain_connection(self, connection: LocalConnection, session: Session | None) -> None:
        """Passes all readable bytes to the coordinator, and links a newly authenticated session to its worker."""
        while session is not None and session.open and not self._closed:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._on_connection_closed(connection, session)
                return
            self._coordinator.receive(session, data, time.monotonic_ns())
            if session not in self._by_session and (slot := self.workers.get(session.worker)) is not None:
                self._by_session[session] = slot
                slot.session = session
                slot.connection = connection
                slot.last_message_ns = time.monotonic_ns()

    def _on_connection_closed(self, connection: LocalConnection, session: Session) -> None:
        """Handles end of file on a connection. Its worker, if any, must then exit within :data:`BREAK_S`."""
        self._pool.loop.watch(connection.fd, 0)
        slot = self._by_session.get(session)
        if slot is None:
            self._coordinator.close(session, time.monotonic_ns())
        elif slot.broken is None:
            slot.broken = time.monotonic()


def _directory() -> bytes:
    """Returns the current directory; empty if it was removed."""
    try:
        return os.getcwdb()
    except OSError:
        return b""
