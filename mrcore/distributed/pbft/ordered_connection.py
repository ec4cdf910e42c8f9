"""The cluster's end of an ordered connection: bytes go in and come out, and no socket is there."""

from __future__ import annotations

from mrcore.net.tcp import RECEIVE_BYTES, End

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class OrderedConnection:
    """See :class:`mrcore.net.greeting.PeerConnection`.

    Attributes:
        has_ended: whether the cluster has closed it.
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
        """Says something.

        Raises:
            BrokenPipeError: the connection is over.
        """
        if self.has_ended or self.end is not None:
            raise BrokenPipeError
        self._unsent += data

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns what has come; no bytes at the end, None if there is nothing now."""
        if self.has_ended:
            return b""
        data = bytes(self._arrived[:size_max])
        del self._arrived[:size_max]
        return data or (None if self.end is None else b"")

    def go_on(self) -> None:
        """Does nothing: there is always room."""

    def close(self) -> None:
        """Ends the connection behind what was said."""
        self.end = self.end or End.OURS
        self.has_ended = True
        self._watch(self.fd, 0)

    def abort(self) -> None:
        """Ends the connection. What was said is said all the same."""
        self.close()

    def move(self, watch: Callable[..., None]) -> None:
        """Has another loop watch it."""
        self._watch = watch

    # ---- for the machine -------------------------------------------------------------------------

    def arrive(self, data: bytes) -> None:
        """Takes what the client has said."""
        self._arrived += data

    def take(self) -> bytes:
        """Returns what the server has said, and forgets it."""
        data = bytes(self._unsent)
        self._unsent.clear()
        return data
