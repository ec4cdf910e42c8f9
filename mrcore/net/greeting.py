"""Sets up a connection until both sides are authenticated: first TLS, then the token handshake.

Both :mod:`mrcore.net.listener` and :mod:`mrcore.net.dialler` use it.
"""

from __future__ import annotations

import select
from typing import Protocol

from mrcore.base.tuples import NamedTuple
from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.net.tcp import End, TcpConnection
from mrcore.wire.greetings import UNBOUND
from mrcore.wire.handshake import interrupted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.wire.handshake import Peer, Step

BYTES_MAX = 1 << 14
"""The most bytes that an unauthenticated peer may send.

TLS needs most of them, especially for long certificate chains.
"""

_PIECE_BYTES = 1 << 12


class Exchange(Protocol):
    """An authentication state machine: :class:`mrcore.wire.handshake.Handshake`, or the data port's equivalent."""

    def handle_start(self, now_ns: int) -> Step: ...
    def handle_bytes(self, data: bytes, now_ns: int) -> Step: ...
    def handle_end(self) -> Step: ...
    def handle_time(self, now_ns: int) -> Step: ...


class PeerConnection(Protocol):
    """The interface of an authenticated connection, such as :class:`mrcore.net.tcp.TcpConnection`.

    Attributes:
        fd: a descriptor that becomes readable when there is data to receive.
        end: how the connection ended, or None while it is open.
    """

    fd: int
    end: End | None

    @property
    def binding(self) -> bytes | None: ...
    @property
    def waiting(self) -> int: ...
    def send(self, data: bytes) -> None: ...
    def receive(self, size_max: int = ...) -> bytes | None: ...
    def on_writable(self) -> None: ...
    def close(self) -> None: ...
    def abort(self) -> None: ...
    def move(self, watch: Callable[..., None]) -> None: ...


class AuthenticatedConnection(NamedTuple):
    """A connection with the verified identity of its peer.

    Attributes:
        rest: bytes received after the handshake, which are the start of the message stream.
        address: the peer's endpoint, if the connection has a single one.
    """

    connection: PeerConnection
    peer: Peer
    rest: bytes
    address: str = ""


class Greeting:
    """Drives TLS and the handshake on a new connection.

    Args:
        connection: a newly established connection.
        who: the peer's address, for messages.
        begin: creates our side of the handshake, given the connection's TLS binding and a deadline.
        deadline_ns: when authentication must be complete.
    """

    def __init__(
        self, connection: TcpConnection, who: str, begin: Callable[[bytes, int], Exchange], deadline_ns: int
    ) -> None:
        self.connection = connection
        self.peer_address = who
        self.deadline_ns = deadline_ns
        self._begin = begin
        self._exchange: Exchange | None = None  # as soon as TLS has agreed on keys

    @property
    def host(self) -> str:
        """The peer's host, without the port."""
        return self.peer_address.rpartition(":")[0]

    def start(self, now_ns: int) -> AuthenticatedConnection | None:
        """Starts the token handshake at once if the connection has no TLS; with TLS, it starts later.

        Returns the connection if the peer is already authenticated, and otherwise None.

        Raises:
            AuthenticationError, ProtocolError: authentication failed. The caller must close the connection.
        """
        return self._feed(b"", now_ns)

    def handle(self, mask: int, now_ns: int) -> AuthenticatedConnection | None:
        """Handles poll(2) events. Returns the connection once the peer is authenticated; the caller then owns it.

        Raises:
            AuthenticationError, ProtocolError: authentication failed. The caller must close the connection.
        """
        if mask & select.POLLOUT:
            self.connection.on_writable()
        if not mask & ~select.POLLOUT:
            return None
        data = self.connection.receive(_PIECE_BYTES)
        if data == b"":
            raise self._why_ended()
        if self.connection.received > BYTES_MAX:
            raise ProtocolError(f"the peer sent more than {BYTES_MAX} bytes without authenticating")
        return self._feed(data or b"", now_ns)

    def check_deadline(self, now_ns: int) -> None:
        """Raises AuthenticationError if the handshake has timed out."""
        if now_ns >= self.deadline_ns:
            error = self._any_exchange().handle_time(now_ns).error
            assert error is not None
            raise error

    def _feed(self, data: bytes, now_ns: int) -> AuthenticatedConnection | None:
        """Feeds received bytes to the handshake, starting it as soon as TLS is established."""
        if self._exchange is None:
            binding = self.connection.binding
            if binding is None:
                return None
            self._exchange = self._begin(binding, self.deadline_ns)
            self._apply_step(self._exchange.handle_start(now_ns))
        return self._apply_step(self._exchange.handle_bytes(data, now_ns)) if data else None

    def _apply_step(self, step: Step) -> AuthenticatedConnection | None:
        """Sends a handshake step's bytes, then raises its error or returns the connection if authenticated."""
        if step.send:
            try:
                self.connection.send(step.send)
            except OSError:
                raise (step.error or self._why_ended()) from None
        if step.error is not None:
            raise step.error
        if step.peer is None:
            return None
        return AuthenticatedConnection(self.connection, step.peer, step.rest, self.peer_address)

    def _why_ended(self) -> AuthenticationError | ProtocolError:
        """Returns the error for a connection that ended during the handshake."""
        end = self.connection.end
        error = self.connection.error
        if end in (End.RESET, End.SILENT):
            error = interrupted(f"the connection ended before the peer authenticated: {end.value}")
        error = error or self._any_exchange().handle_end().error
        assert error is not None
        return error

    def _any_exchange(self) -> Exchange:
        """Returns our side of the handshake, from which the caller gets the error for a timeout or a disconnect.

        If the handshake has not started, creates a temporary one.
        """
        return self._exchange or self._begin(UNBOUND, self.deadline_ns)
