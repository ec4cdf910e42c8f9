"""The backend of a coordinator: its log, the blobs that its successor needs, and the listener for its peers.

:class:`FileBackend` uses a directory on one machine. :class:`mrcore.distributed.raft.raft_backend.RaftBackend`
replicates the state across several coordinators, one of which is the leader.
"""

from __future__ import annotations

import os
import shutil
from typing import Protocol

from mrcore.distributed.coordinator.state_folder import (
    FILE,
    StateFolder,
    ensure_state_subdirectory,
    load_or_create_secret,
)
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.net.certificates import own_certificate
from mrcore.net.listener import Listener, coordinator_greeting
from mrcore.scheduler.records import DriverLeft, encode_record
from mrcore.storage.inputs.blobs import BlobStore
from mrcore.storage.journals.disk import RealDisk

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.executors.coordinator.replicated_log import ReplicatedLog
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.view_messages import SeenLog


class CoordinatorBackend(Protocol):
    """A coordinator's storage and listener. After construction, it is used only on the event loop thread.

    Attributes:
        blobs: the blobs that drivers have uploaded for their tasks.
        secret: the secret from which job keys are derived. All coordinators of a cluster share it.
        addresses: the addresses that peers connect to.
        durability: a human-readable condition under which completed work is not lost.
    """

    blobs: BlobStore
    secret: bytes
    addresses: tuple[str, ...]
    durability: str

    def open_log(self) -> ReplicatedLog:
        """Returns the coordinator's log.

        Raises:
            MrcoreError: the log cannot be opened.
        """
        ...

    def listen(self, loop: EventLoop, admit: Callable[[AuthenticatedConnection], None]) -> None:
        """Starts listening, and calls ``admit`` on the thread of ``loop`` with each authenticated connection.

        Raises:
            MrcoreError: an address cannot be bound.
        """
        ...

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Replicates a step's local blobs, and calls back once any successor is certain to find them."""
        ...

    def confirm_leadership(self, on_done: Callable[[SeenLog | None], None]) -> None:
        """Calls back once it is certain that no newer coordinator had taken over before this call.

        The callback receives the status of the replicated log, or None for a standalone coordinator.
        """
        ...

    def stop_listening(self) -> None:
        """Accepts no further connections."""
        ...

    def leave(self) -> None:
        """Releases the backend. Called after the coordinator's log is closed and its thread has ended."""
        ...


class LoopListener(Listener):
    """A coordinator's listener, which registers itself as a :class:`mrcore.net.event_loop.LoopClient`."""

    def __init__(
        self,
        folder: bytes,
        addresses: Sequence[Address],
        tokens: TokenSource,
        loop: EventLoop,
        admit: Callable[[AuthenticatedConnection], None],
        note: Callable[[str], None],
    ) -> None:
        greeting = coordinator_greeting("coordinator", tokens)
        super().__init__(addresses, own_certificate(folder), greeting, loop.watch, admit, note)
        for line in self.notes:
            note(line)
        loop.soon(lambda: loop.add(self))

    def work(self, now_ns: int) -> None:
        """Closes connections whose handshake has timed out."""
        self.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Stops listening when the loop thread ends, so that peers do not wait for a reply."""
        self.close()


class FileBackend:
    """The backend of a standalone coordinator, which keeps its state in a local directory.

    Args:
        folder: the state directory.
        addresses: where to listen.
        tokens: supplies the tokens that authenticate workers and drivers.
        note: writes a line to the log.

    Raises:
        UsageError: another coordinator is using the directory, or it contains another kind of log.
    """

    durability = "while the disk of the coordinator lasts"

    def __init__(
        self, folder: bytes, addresses: Sequence[Address], tokens: TokenSource, note: Callable[[str], None]
    ) -> None:
        self._folder = folder
        self._listen_addresses = addresses
        self._tokens = tokens
        self._note = note
        self._state = StateFolder(folder, FILE, note)
        self.blobs = self._state.blobs
        self.secret = load_or_create_secret(folder)
        self._listener: LoopListener | None = None
        self.addresses: tuple[str, ...] = ()

    def open_log(self) -> FileLog:
        """Returns the journal."""
        disk = RealDisk(ensure_state_subdirectory(self._folder, FILE))
        log = FileLog(disk, int.from_bytes(os.urandom(8)))
        self._migrate_detached_jobs(log)
        return log

    def _migrate_detached_jobs(self, log: FileLog) -> None:
        """Moves the list of detached jobs, which mrcore 0.7 kept in a directory, into the journal."""
        directory = os.path.join(self._folder, b"detached")
        if not os.path.isdir(directory):
            return
        records = [DriverLeft(os.fsdecode(name), waits=True) for name in sorted(os.listdir(directory))]
        log.append(map(encode_record, records))
        for record in records:
            log.ledger.apply(record)
        shutil.rmtree(directory)

    def listen(self, loop: EventLoop, admit: Callable[[AuthenticatedConnection], None]) -> None:
        """Starts listening, and calls ``admit`` with each authenticated connection."""
        self._listener = LoopListener(self._folder, self._listen_addresses, self._tokens, loop, admit, self._note)
        self.addresses = self._listener.addresses

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Calls back immediately, because a successor reads the blobs from the same disk."""
        on_done()

    def confirm_leadership(self, on_done: Callable[[SeenLog | None], None]) -> None:
        """Calls back immediately, because the directory lock excludes any other coordinator."""
        on_done(None)

    def stop_listening(self) -> None:
        """Stops accepting connections."""
        if self._listener is not None:
            self._listener.close()

    def leave(self) -> None:
        """Unlocks the state directory."""
        self._state.release()
