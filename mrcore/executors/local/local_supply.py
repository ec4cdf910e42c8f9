"""Starts and watches the processes of this machine that work for one job, and ends those that are of no more use.

If a process dies, its attempts have failed at the record that it was at, and a new process takes its place. A process
that somebody has stopped (SIGSTOP) loses its lease and is then killed. A process may be silent because a user's native
code holds the interpreter's lock: it keeps its lease, because the system says that it lives. A process that does not
stop an attempt in time is killed.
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
"""New processes in a row that may end before they register."""
REGISTER_S = 30.0
STOP_S = 2.0
"""Seconds within which an attempt must stop when it is told to; after that its process is killed."""
BREAK_S = 1.0
"""Seconds within which a process must end after its connection has ended; after that it is killed."""
LONG_S = 3.0
"""Seconds that a function may be at one record before the watcher is told."""
_SILENT_NS = 2_000_000_000


class WorkerRegistry(Protocol):
    """Where workers register: a coordinator, or what stands for it on a machine of a cluster."""

    def accept(self, connection: Connection, now_ns: int) -> Session: ...
    def receive(self, session: Session, data: bytes, now_ns: int) -> None: ...
    def close(self, session: Session, now_ns: int) -> None: ...
    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None: ...
    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None: ...

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has run out and the worker has not come back."""
        ...


class SupplyOwner(Protocol):
    """The job that workers work for."""

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker has ended, and its attempts with it.

        Args:
            record: the record that it was at.
            wanted: whether the job did not need the worker any more.
        """
        ...


class LocalSupply:
    """Keeps as many workers at work as a job wants. All calls are made on the pool's thread.

    Args:
        pool: gives and takes back processes.
        settings: what the job gives its processes.
        disk: the budget of intermediate files, or None.
        coordinator: with whom the processes register.
        listener: the socket to which processes connect; it belongs to the job.
        guarded: runs the handler of a descriptor, and makes its errors those of the job.
        owner: is told of each process that has ended.

    Attributes:
        workers: the processes, by name.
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
        self._silent_ends = 0  # new processes in a row that ended before they registered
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
        self._how_lost = ""
        self._by_session: dict[Session, WorkerSlot] = {}
        self._connections: dict[LocalConnection, None] = {}  # all of them, also those of unauthenticated peers
        self._numbers = 0
        self._closed = False
        self._inodes = inodes_of(settings.socket_folder)
        self._watch(listener.fileno(), self._accept)

    def _watch(self, fd: int, work: Callable[[], None]) -> None:
        self._pool.loop.watch(fd, select.POLLIN, lambda mask: self._guarded(work))

    # ---- processes ----------------------------------------------------------------------------

    def want(self, environment: ProcessEnvironment, processes: int, *, fresh: bool) -> None:
        """Sets what the next step needs of processes, and gives back those that are of no use to it.

        Args:
            environment: the one in which the processes must have been started.
            processes: how many there should be at least.
            fresh: whether they read a stream, which only a process that is started for it can do.
        """
        before = self._environment
        if before is not None:
            wanted = environment._replace(places=environment.places or before.places)  # native code runs in any of ours
            if (fresh and not self._is_fresh) or not before.matches(wanted):
                self._give_back(list(self.workers.values()))
        if environment.places is not None:
            self._give_back([slot for slot in self.workers.values() if slot.process.refuses_user_code])
        if before is None or environment.places is not None:
            self._environment = environment
        self._is_fresh |= fresh
        self._target = max(self._target, processes)

    def start_missing(self) -> None:
        """Starts processes until there are as many as there should be.

        Raises:
            WorkerLostError: new processes end before they register.
            MrcoreError: the system has no room for another process.
        """
        while len(self.workers) < self._target and not self._closed:
            if self._silent_ends >= STARTS_MAX:
                raise WorkerLostError(f"worker processes exit during start-up: {self._how_lost}")
            assert self._environment is not None
            try:
                process = self._pool.take(self._environment, fresh=self._is_fresh)
            except OSError as error:
                raise start_error(error) from error
            self._numbers += 1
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
        """Returns the budget of intermediate files as plain values."""
        if self._disk is None:
            return None
        path, limit, remedy, is_machines = self._disk.quota
        return path, limit, remedy, is_machines

    def _watch_process(self, slot: WorkerSlot) -> None:
        self._watch(slot.process.control.fileno(), lambda: self._hear(slot))
        if slot.process.pidfd >= 0:
            self._watch(slot.process.pidfd, lambda: self._notice_end(slot))

    def registered(self) -> None:
        """Notes that a process has registered."""
        self._silent_ends = 0

    def look_after(self, now_ns: int) -> None:
        """Handles processes that are dead, silent, stuck or stopped; called several times a second."""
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
            elif any(now > until for until in slot.stops.values()) or self._is_lost(slot):
                self.kill(slot)
            elif now_ns - slot.heard_ns > _SILENT_NS and not slot.process.is_stopped():
                slot.heard_ns = now_ns
                self._coordinator.keep_alive(slot.session, list(slot.attempts), now_ns)
        self.start_missing()

    def _check_socket(self) -> None:
        """Raises InputError if new processes cannot register, because the job's socket was removed."""
        if inodes_of(folder := self._settings.socket_folder) != self._inodes:
            raise InputError(f"the job's files were removed while it ran: {shown(folder)}: run the job again")

    def _watch_record(self, slot: WorkerSlot, now: float) -> None:
        """Reports a function that is at one record for long: once a second, and when it has gone on."""
        record = slot.process.record() if slot.attempts else None
        if record is None or record != slot.record:
            slot.record = record
            slot.record_since = now
            if slot.told_s:
                slot.told_s = 0
                self._settings.watcher.say(RecordAtWork(slot.name, b"", 0, 0.0))
        elif (seconds := now - slot.record_since) >= max(LONG_S, slot.told_s + 1):
            slot.told_s = int(seconds)
            self._settings.watcher.say(RecordAtWork(slot.name, *record, seconds))

    def _is_lost(self, slot: WorkerSlot) -> bool:
        return self._coordinator.is_lost(slot.name)

    def _hear(self, slot: WorkerSlot) -> None:
        """Reads the message that a process is free of its last job, or notices that its end of the socket is closed."""
        try:
            said = slot.process.control.recv(64)
        except BlockingIOError:
            return
        except OSError:
            said = b""
        if not said:
            self._pool.loop.watch(slot.process.control.fileno(), 0)
            self._notice_end(slot)

    def _notice_end(self, slot: WorkerSlot) -> None:
        if not slot.process.is_alive():
            self._reap(slot)
            self.start_missing()

    def _reap(self, slot: WorkerSlot) -> None:
        """Handles a process that has ended by itself."""
        if self.workers.get(slot.name) is not slot:
            return
        if slot.connection is not None:
            self._take_all(slot.connection, slot.session)  # its last messages
        process = slot.process
        self._how_lost = f"a worker process ended: pid {process.pid}, {process.how_it_ended()}"
        spoke = slot.session is not None and slot.session.generation
        if not spoke and process.jobs == 1:  # a warm one may end because a module was edited
            self._silent_ends += 1
        self._leave(slot, process.record())

    def refuse(self, worker: str) -> None:
        """Ends a process that breaks the protocol: a function in it has written to, or read from, our connection."""
        slot = self.workers.get(worker)
        if slot is not None:
            self._end_broken(slot)

    def _end_broken(self, slot: WorkerSlot) -> None:
        """Kills a process whose connection is broken.

        Only code that runs in the process can break a connection within one machine. So its attempts have failed, as if
        the process had died of them.
        """
        record = slot.process.record()
        self._how_lost = (
            f"a worker's connection broke: pid {slot.process.pid}: a function used or closed a descriptor not its own"
        )
        slot.process.kill()
        self._leave(slot, record)

    def kill(self, slot: WorkerSlot) -> None:
        """Kills a process that is of no more use."""
        self._how_lost = f"a worker process was killed: pid {slot.process.pid}, it did not respond"
        slot.process.kill()
        self._leave(slot, None)

    def _leave(self, slot: WorkerSlot, record: tuple[bytes, int] | None) -> None:
        del self.workers[slot.name]
        self._unwatch(slot)
        how = self._how_lost
        self._owner.worker_ended(slot.name, list(slot.attempts), how, record, wanted=self._closed)
        if slot.session is not None:
            self._by_session.pop(slot.session, None)
            if not self._closed:
                name = b"" if record is None else record_name(RecordPosition(*record))
                self._coordinator.process_ended(slot.session, how, name, time.monotonic_ns())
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

    def _give_back(self, slots: Sequence[WorkerSlot]) -> None:
        """Releases processes that the next step cannot use: idle ones go to the pool for other jobs."""
        for slot in slots:
            if slot.attempts or slot.session is None:
                self.kill(slot)
                continue
            del self.workers[slot.name]
            self._unwatch(slot)
            self._by_session.pop(slot.session, None)
            self._coordinator.close(slot.session, time.monotonic_ns())
            self._release(slot)

    def _release(self, slot: WorkerSlot) -> None:
        assert self._environment is not None
        self._pool.give(slot.process, self._environment, reusable=not self._is_fresh)

    def release(self, *, kill: bool, part: Callable[[], None]) -> None:
        """Releases all processes, because the job is over: idle ones go to the pool, the others are killed.

        Args:
            kill: kill idle processes, too.
            part: ends the coordinator, and so the connections; called when the others are dead.
        """
        self._closed = True
        self._pool.loop.watch(self._listener.fileno(), 0)
        unwanted = [
            slot
            for slot in self.workers.values()
            if kill or slot.attempts or slot.session is None or not slot.session.generation
        ]
        for slot in unwanted:  # all at once, because large processes take long to die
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
                self._release(slot)
            self.workers.clear()

    # ---- connections ----------------------------------------------------------------------------

    def _accept(self) -> None:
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
        self._connections[connection] = None
        session = self._coordinator.accept(connection, time.monotonic_ns())
        if not session.open:
            return
        self._pool.loop.watch(
            connection.fd,
            select.POLLIN,
            lambda mask: self._guarded(lambda: self._stir(mask, connection, session)),
        )

    def _stir(self, mask: int, connection: LocalConnection, session: Session) -> None:
        if mask & select.POLLOUT:
            connection.go_on()
        if mask & ~select.POLLOUT:
            self._take_all(connection, session)

    def _take_all(self, connection: LocalConnection, session: Session | None) -> None:
        while session is not None and session.open and not self._closed:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._end(connection, session)
                return
            self._coordinator.receive(session, data, time.monotonic_ns())
            if session not in self._by_session and (slot := self.workers.get(session.worker)) is not None:
                self._by_session[session] = slot
                slot.session = session
                slot.connection = connection
                slot.heard_ns = time.monotonic_ns()

    def _end(self, connection: LocalConnection, session: Session) -> None:
        """Notes that the other side has closed a connection. A process of ours must then end within :data:`BREAK_S`."""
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
