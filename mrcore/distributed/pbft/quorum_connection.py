"""A client's end of an ordered (PBFT) connection. An eventfd lets an event loop watch it like a socket."""

from __future__ import annotations

import contextlib
import os

from mrcore.net.tcp import RECEIVE_BYTES, End

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class QuorumConnection:
    """A :class:`mrcore.net.greeting.PeerConnection` whose bytes travel as PBFT requests and agreed replies.

    Args:
        watch: the event loop's function for watching a file descriptor.
        stir: called when there is data to send, or when the client closes the connection.

    Attributes:
        is_closing: whether the client has closed its end.
    """

    binding = None

    def __init__(self, watch: Callable[..., None], stir: Callable[[], None]) -> None:
        self.fd = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self.end: End | None = None
        self.is_closing = False
        self._watch = watch
        self._wake_link = stir
        self._arrived = bytearray()
        self._unsent = bytearray()

    # ---- for the client, as with a socket ----------------------------------------------------------

    @property
    def waiting(self) -> int:
        """The number of queued bytes that have not been submitted to the coordinators yet."""
        return len(self._unsent)

    def send(self, data: bytes) -> None:
        """Queues bytes to be submitted to the coordinators as a PBFT request.

        Raises:
            BrokenPipeError: the connection is closed.
        """
        if self.end is not None or self.is_closing:
            raise BrokenPipeError
        self._unsent += data
        self._wake_link()

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns the received bytes, empty bytes at EOF, or None if nothing is available yet."""
        data = bytes(self._arrived[:size_max])
        del self._arrived[:size_max]
        if data or self.end is not None:
            return data
        with contextlib.suppress(BlockingIOError, OSError):
            os.eventfd_read(self.fd)
        return None

    def on_writable(self) -> None:
        """Does nothing, because queued bytes stay here until the link takes them."""

    def close(self) -> None:
        """Closes the connection once the queued bytes have been sent."""
        self.is_closing = True
        self._close_eventfd()
        self._wake_link()

    def abort(self) -> None:
        """Discards the queued bytes and abandons the connection. The cluster closes it when the next one opens."""
        self._unsent.clear()
        self.end = self.end or End.OURS
        self._close_eventfd()
        self._wake_link()

    def move(self, watch: Callable[..., None]) -> None:
        """Moves the connection to another event loop."""
        self._watch(self.fd, 0)
        self._watch = watch

    def _close_eventfd(self) -> None:
        if self.fd >= 0:
            self._watch(self.fd, 0)
            os.close(self.fd)
            self.fd = -1

    # ---- for the link ------------------------------------------------------------------------------

    def arrive(self, data: bytes, end: End | None = None) -> None:
        """Appends agreed output for the client to read, and wakes the loop. ``end`` marks the end of the stream."""
        self._arrived += data
        self.end = self.end or end
        if self.fd >= 0:
            os.eventfd_write(self.fd, 1)

    def take(self, size_max: int) -> bytes:
        """Removes and returns up to ``size_max`` queued bytes for the next PBFT request."""
        data = bytes(self._unsent[:size_max])
        del self._unsent[:size_max]
        return data
