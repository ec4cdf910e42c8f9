"""The cluster's end of an ordered connection: a byte stream carried by PBFT requests instead of a socket."""

from __future__ import annotations

from mrcore.net.tcp import RECEIVE_BYTES, End

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class OrderedConnection:
    """An in-memory :class:`mrcore.net.greeting.PeerConnection` between the state machine and its server.

    Attributes:
        has_ended: whether the server has closed the connection.
    """

    binding = None
    waiting = 0

    def __init__(self, fd: int, watch: Callable[..., None]) -> None:
        self.fd = fd
        self._watch = watch
        self.end: End | None = None
        self.has_ended = False
        self._arrived = bytearray()
        self._unsent = bytearray()

    # ---- for the server, as with a socket --------------------------------------------------------

    def send(self, data: bytes) -> None:
        """Buffers bytes for the client.

        Raises:
            BrokenPipeError: the connection is closed.
        """
        if self.has_ended or self.end is not None:
            raise BrokenPipeError
        self._unsent += data

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns the received bytes, empty bytes at EOF, or None if nothing is available yet."""
        if self.has_ended:
            return b""
        data = bytes(self._arrived[:size_max])
        del self._arrived[:size_max]
        return data or (None if self.end is None else b"")

    def on_writable(self) -> None:
        """Does nothing, because sending never blocks."""

    def close(self) -> None:
        """Closes the connection. Buffered output is still delivered."""
        self.end = self.end or End.OURS
        self.has_ended = True
        self._watch(self.fd, 0)

    def abort(self) -> None:
        """Closes the connection like :meth:`close`, so buffered output is still delivered."""
        self.close()

    def move(self, watch: Callable[..., None]) -> None:
        """Moves the connection to another event loop."""
        self._watch = watch

    # ---- for the machine -------------------------------------------------------------------------

    def arrive(self, data: bytes) -> None:
        """Appends bytes from the client for the server to read."""
        self._arrived += data

    def take(self) -> bytes:
        """Returns and clears the server's buffered output."""
        data = bytes(self._unsent)
        self._unsent.clear()
        return data
