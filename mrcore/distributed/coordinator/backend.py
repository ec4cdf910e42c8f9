"""The backend of a coordinator: its log, the blobs that its successor needs, and the listener for its peers.

:class:`FileBackend` is a directory on one machine. :class:`mrcore.distributed.raft.raft_backend.RaftBackend` is for
several coordinators, of which one leads.
"""

from __future__ import annotations

import os
import shutil
from typing import Protocol

from mrcore.distributed.coordinator.state_folder import FILE, StateFolder, own_folder, own_secret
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
    from mrcore.net.greeting import Known
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.view_messages import SeenLog


class CoordinatorBackend(Protocol):
    """A coordinator's backend. All calls are made on the thread of the coordinator's loop, but the constructor's.

    Attributes:
        blobs: what drivers have sent for their tasks.
        secret: the same for all coordinators of a cluster; the keys of jobs are made from it.
        addresses: where others connect.
        safe: for people, what must hold so that nothing is lost that is done.
    """

    blobs: BlobStore
    secret: bytes
    addresses: tuple[str, ...]
    safe: str

    def open_log(self) -> ReplicatedLog:
        """Returns the coordinator's log.

        Raises:
            MrcoreError: it cannot be opened.
        """
        ...

    def listen(self, loop: EventLoop, admit: Callable[[Known], None]) -> None:
        """Has ``admit`` take the connections of all who prove that they may come, on the thread of ``loop``.

        Raises:
            MrcoreError: the system does not let it listen.
        """
        ...

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Calls ``told`` when the next coordinator will have these blobs, which are here."""
        ...

    def confirm(self, told: Callable[[SeenLog | None], None]) -> None:
        """Calls ``told`` when it is sure that no later coordinator had begun before this call.

        It gets what there is to say of the coordinators that have the log; None: this one is alone.
        """
        ...

    def stop_listening(self) -> None:
        """Accepts no further connections."""
        ...

    def leave(self) -> None:
        """Releases the backend, when the coordinator's log is closed and its thread has ended."""
        ...


class LoopListener(Listener):
    """The listener of a coordinator, which adds itself to a loop: :class:`mrcore.net.event_loop.LoopClient`."""

    def __init__(
        self,
        folder: bytes,
        addresses: Sequence[Address],
        tokens: TokenSource,
        loop: EventLoop,
        admit: Callable[[Known], None],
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
        """Stops listening when the thread ends, so that nobody waits for an answer."""
        self.close()


class FileBackend:
    """The directory of a coordinator that is alone.

    Args:
        folder: the directory.
        addresses: where to listen.
        tokens: has those of workers and of drivers.
        note: takes lines for the log.

    Raises:
        UsageError: another coordinator has the directory, or it has another log.
    """

    safe = "while the disk of the coordinator lasts"

    def __init__(
        self, folder: bytes, addresses: Sequence[Address], tokens: TokenSource, note: Callable[[str], None]
    ) -> None:
        self._folder = folder
        self._wanted = addresses
        self._tokens = tokens
        self._note = note
        self._state = StateFolder(folder, FILE, note)
        self.blobs = self._state.blobs
        self.secret = own_secret(folder)
        self._listener: LoopListener | None = None
        self.addresses: tuple[str, ...] = ()

    def open_log(self) -> FileLog:
        """Returns the journal."""
        disk = RealDisk(own_folder(self._folder, FILE))
        log = FileLog(disk, int.from_bytes(os.urandom(8)))
        self._take_marks(log)
        return log

    def _take_marks(self, log: FileLog) -> None:
        """Writes into the log what mrcore 0.7 had in folders: which jobs wait for a driver."""
        folder = os.path.join(self._folder, b"detached")
        if not os.path.isdir(folder):
            return
        left = [DriverLeft(os.fsdecode(name), waits=True) for name in sorted(os.listdir(folder))]
        log.append(map(encode_record, left))
        for record in left:
            log.ledger.apply(record)
        shutil.rmtree(folder)

    def listen(self, loop: EventLoop, admit: Callable[[Known], None]) -> None:
        """Listens."""
        self._listener = LoopListener(self._folder, self._wanted, self._tokens, loop, admit, self._note)
        self.addresses = self._listener.addresses

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """The next coordinator has this disk."""
        told()

    def confirm(self, told: Callable[[SeenLog | None], None]) -> None:
        """There is no other coordinator, because this one has the lock."""
        told(None)

    def stop_listening(self) -> None:
        """Listens no more."""
        if self._listener is not None:
            self._listener.close()

    def leave(self) -> None:
        """Lets another coordinator have the directory."""
        self._state.release()
