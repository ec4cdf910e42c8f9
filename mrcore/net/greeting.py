"""A connection to another machine, until both sides have proved who they are: first TLS, then the handshake.

:mod:`mrcore.net.listener` and :mod:`mrcore.net.dialler` each own some of these.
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
"""Most bytes that somebody may send before we know him. TLS takes the most, above all a long chain of certificates."""

_PIECE_BYTES = 1 << 12


class Exchange(Protocol):
    """What proves who the other side is: :class:`mrcore.wire.handshake.Handshake`, or what a data port has for it."""

    def handle_start(self, now_ns: int) -> Step: ...
    def handle_bytes(self, data: bytes, now_ns: int) -> Step: ...
    def handle_end(self) -> Step: ...
    def handle_time(self, now_ns: int) -> Step: ...


class PeerConnection(Protocol):
    """A connection whose other side is known: :class:`mrcore.net.tcp.TcpConnection`, or what is like it.

    Attributes:
        fd: a descriptor that wakes a loop when there is something to receive.
        end: how it has ended; None: it has not.
    """

    fd: int
    end: End | None

    @property
    def binding(self) -> bytes | None: ...
    @property
    def waiting(self) -> int: ...
    def send(self, data: bytes) -> None: ...
    def receive(self, size_max: int = ...) -> bytes | None: ...
    def go_on(self) -> None: ...
    def close(self) -> None: ...
    def abort(self) -> None: ...
    def move(self, watch: Callable[..., None]) -> None: ...


class Known(NamedTuple):
    """A connection whose other side has proved who it is.

    Attributes:
        rest: bytes that came behind the proof; they are the first of the messages.
    """

    connection: PeerConnection
    peer: Peer
    rest: bytes


class Greeting:
    """The beginning of one connection.

    Args:
        connection: new.
        who: the address of the other side, for messages.
        begin: returns our side of the handshake for the binding of the connection and a deadline.
        deadline_ns: when both sides must know each other.
    """

    def __init__(
        self, connection: TcpConnection, who: str, begin: Callable[[bytes, int], Exchange], deadline_ns: int
    ) -> None:
        self.connection = connection
        self.who = who
        self.deadline_ns = deadline_ns
        self._begin = begin
        self._exchange: Exchange | None = None  # as soon as TLS has agreed on keys

    @property
    def host(self) -> str:
        """The machine of the other side."""
        return self.who.rpartition(":")[0]

    def start(self, now_ns: int) -> Known | None:
        """Begins. A connection without TLS can say something at once. Errors are those of :meth:`handle`."""
        return self._take(b"", now_ns)

    def handle(self, mask: int, now_ns: int) -> Known | None:
        """Handles events of poll(2). Returns the connection when the other side is known; it is then the caller's.

        Raises:
            AuthenticationError, ProtocolError: the other side is not who it should be. The caller ends the connection.
        """
        if mask & select.POLLOUT:
            self.connection.go_on()
        if not mask & ~select.POLLOUT:
            return None
        data = self.connection.receive(_PIECE_BYTES)
        if data == b"":
            raise self._why_ended()
        if self.connection.received > BYTES_MAX:
            raise ProtocolError(f"the peer sent more than {BYTES_MAX} bytes without authenticating")
        return self._take(data or b"", now_ns)

    def check_patience(self, now_ns: int) -> None:
        """Raises AuthenticationError if the other side has had its time."""
        if now_ns >= self.deadline_ns:
            error = self._any_exchange().handle_time(now_ns).error
            assert error is not None
            raise error

    def _take(self, data: bytes, now_ns: int) -> Known | None:
        if self._exchange is None:
            binding = self.connection.binding
            if binding is None:
                return None
            self._exchange = self._begin(binding, self.deadline_ns)
            self._say(self._exchange.handle_start(now_ns))
        return self._say(self._exchange.handle_bytes(data, now_ns)) if data else None

    def _say(self, step: Step) -> Known | None:
        if step.send:
            try:
                self.connection.send(step.send)
            except OSError:
                raise (step.error or self._why_ended()) from None
        if step.error is not None:
            raise step.error
        return None if step.peer is None else Known(self.connection, step.peer, step.rest)

    def _why_ended(self) -> AuthenticationError | ProtocolError:
        end = self.connection.end
        error = self.connection.error
        if end in (End.RESET, End.SILENT):
            error = interrupted(f"the connection ended before the peer authenticated: {end.value}")
        error = error or self._any_exchange().handle_end().error
        assert error is not None
        return error

    def _any_exchange(self) -> Exchange:
        """Returns our side of the handshake for its words, even if it has not begun."""
        return self._exchange or self._begin(UNBOUND, self.deadline_ns)
