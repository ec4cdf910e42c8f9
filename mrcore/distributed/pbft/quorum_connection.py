"""A client's end of an ordered connection. A loop watches it like a socket."""

from __future__ import annotations

import contextlib
import os

from mrcore.net.tcp import RECEIVE_BYTES, End

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class QuorumConnection:
    """See the module, and :class:`mrcore.net.greeting.PeerConnection`.

    Args:
        watch: of the loop.
        stir: is called when there is something to send, or the client has ended the connection.

    Attributes:
        is_closing: whether the client says nothing more.
    """

    binding = None

    def __init__(self, watch: Callable[..., None], stir: Callable[[], None]) -> None:
        self.fd = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self.end: End | None = None
        self.is_closing = False
        self._watch = watch
        self._stir = stir
        self._arrived = bytearray()
        self._unsent = bytearray()

    # ---- for the client, as with a socket ----------------------------------------------------------

    @property
    def waiting(self) -> int:
        """Bytes that have not been ordered yet."""
        return len(self._unsent)

    def send(self, data: bytes) -> None:
        """Says something.

        Raises:
            BrokenPipeError: the connection is over.
        """
        if self.end is not None or self.is_closing:
            raise BrokenPipeError
        self._unsent += data
        self._stir()

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns what has come; no bytes at the end, None if there is nothing now."""
        data = bytes(self._arrived[:size_max])
        del self._arrived[:size_max]
        if data or self.end is not None:
            return data
        with contextlib.suppress(BlockingIOError, OSError):
            os.eventfd_read(self.fd)
        return None

    def go_on(self) -> None:
        """Does nothing: what is said waits here."""

    def close(self) -> None:
        """Ends the connection behind what was said."""
        self.is_closing = True
        self._let_go()
        self._stir()

    def abort(self) -> None:
        """Leaves the connection. The next one ends it."""
        self._unsent.clear()
        self.end = self.end or End.OURS
        self._let_go()
        self._stir()

    def move(self, watch: Callable[..., None]) -> None:
        """Has another loop watch it."""
        self._watch(self.fd, 0)
        self._watch = watch

    def _let_go(self) -> None:
        if self.fd >= 0:
            self._watch(self.fd, 0)
            os.close(self.fd)
            self.fd = -1

    # ---- for the link ------------------------------------------------------------------------------

    def arrive(self, data: bytes, end: End | None = None) -> None:
        """Takes what the cluster has said; with an end, it says nothing more."""
        self._arrived += data
        self.end = self.end or end
        if self.fd >= 0:
            os.eventfd_write(self.fd, 1)

    def take(self, size_max: int) -> bytes:
        """Returns the next bytes to be ordered, and forgets them."""
        data = bytes(self._unsent[:size_max])
        del self._unsent[:size_max]
        return data
