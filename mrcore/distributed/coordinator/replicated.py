"""Start-up, failure and shutdown of a coordinator with a replicated log, shared by the Raft and PBFT backends."""

from __future__ import annotations

import abc
import threading
from typing import Generic, TypeVar

from mrcore.distributed.coordinator.backend import LoopListener
from mrcore.distributed.coordinator.state_folder import StateFolder
from mrcore.distributed.limited_log import LimitedLog
from mrcore.net.event_loop import EventLoop

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.coordinator.blob_copies import BlobCopies
    from mrcore.distributed.coordinator.server import ServerOptions
    from mrcore.net.greeting import AuthenticatedConnection

D = TypeVar("D")
CLOSE_S = 10.0


class ReplicatedCoordinator(abc.ABC, Generic[D]):
    """Owns the state directory, the threads and the listener. After the constructor, all work runs on ``loop``.

    Args:
        log_kind: the name of the log's subdirectory in the state directory.
        open_disk: opens the log, once the state directory is locked.
        assemble: creates the protocol's components from the opened log, while the event loop is paused.

    Attributes:
        addresses: where it listens.

    Raises:
        UsageError: the state directory belongs to another coordinator, or has lost its log.
        MrcoreError: the log cannot be opened, or an address cannot be bound.
    """

    _copies: BlobCopies

    def __init__(
        self, options: ServerOptions, log_kind: bytes, open_disk: Callable[[], D], assemble: Callable[[D], None]
    ) -> None:
        self._options = options
        self._note = LimitedLog(options.note)
        self._is_over = False
        folder = options.folder
        self._state = StateFolder(folder, log_kind, options.note)
        self.blobs = self._state.blobs
        try:
            disk = open_disk()
        except BaseException:
            self._state.release()
            raise
        self.loop = EventLoop()
        # Blob transfers have their own loop, because a large blob can block a thread for seconds.
        self._files = EventLoop()
        with self.loop.holding():  # peers may connect before all components exist
            assemble(disk)
            self._listener = LoopListener(
                folder, options.addresses, options.tokens, self.loop, self._admit, options.note
            )
            self.addresses = self._listener.addresses

    @abc.abstractmethod
    def _admit(self, known: AuthenticatedConnection) -> None:
        """Handles an authenticated incoming connection."""

    @abc.abstractmethod
    def _close_connections(self) -> None:
        """Closes the connections on the event loop thread, so that peers notice at once."""

    @abc.abstractmethod
    def _close_log(self) -> None:
        """Finishes pending writes and closes the log, on the thread that calls :meth:`close`."""

    @property
    def is_alive(self) -> bool:
        """Whether this coordinator takes part in the group."""
        return self.loop.is_alive and self._files.is_alive and not self._is_over

    def fail(self, error: Exception) -> None:
        """Leaves the group after a fatal error: a replica that cannot persist its votes must not send any."""
        self.leave(error)
        self._listener.close()
        self._close_connections()

    def leave(self, error: BaseException | None) -> None:
        """Marks the coordinator as stopped, and logs the error that stopped it or its event loop."""
        if error is not None:
            self._options.note(f"the coordinator is stopping: {type(error).__name__}: {error}")
        self._is_over = True

    def close(self) -> None:
        """Shuts this coordinator down gracefully. The rest of the group continues."""
        self.loop.soon(self._stop)
        self._await_loop()
        self._close_log()
        for loop in (self.loop, self._files):
            loop.close()
        self._copies.close()
        self._state.release()

    def _await_loop(self) -> None:
        """Waits until the event loop has run the calls that are queued, unless it has stopped."""
        done = threading.Event()
        self.loop.soon(done.set)
        if self.loop.is_alive:
            done.wait(CLOSE_S)

    def _stop(self) -> None:
        self._is_over = True
        self._listener.close()
        self._close_connections()
