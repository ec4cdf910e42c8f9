"""Outgoing connections that carry framed messages and reconnect after a failure.

:class:`ReconnectingConnection` does the I/O. Its subclasses define the messages and the retry policy: drivers and
workers have one each, and :class:`ReplicaConnection` connects to one coordinator of a Raft or PBFT group. All calls but
the constructors' are made on the event loop thread.
"""

from __future__ import annotations

import abc
import functools
import select
import time
from typing import Protocol

from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError
from mrcore.net.process_clock import process_clock
from mrcore.net.redialler import Redialler
from mrcore.wire.frames import FRAME_MAX
from mrcore.wire.handshake import is_rejection
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection
    from mrcore.net.redialler import Dialling
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

    Dial = Callable[[Callable[[AuthenticatedConnection], None], Callable[[MrcoreError], None]], Dialling]

QUEUED_BYTES_MAX = 64 << 20
"""Messages to a replica are dropped while this much is queued for it."""
REFUSED_S = 1.0
"""A connection to a replica that ends this soon counts as refused, and the next attempt waits as long."""


class ReconnectingConnection(abc.ABC):
    """A sequence of connections to one peer. A subclass adds itself to the event loop when it is initialized.

    Args:
        dial: returns the source of connections, given the callbacks for a new connection and for a failed attempt.
        message_bytes_max: size limit of received messages.
        on_timestamp: receives the hybrid logical timestamp of each message, and its clock offset in milliseconds.

    Attributes:
        connection: the current connection, or None.
    """

    def __init__(
        self,
        loop: EventLoop,
        dial: Dial,
        message_bytes_max: int,
        on_timestamp: Callable[[int, int], None] = lambda stamp, ahead_ms: None,
    ) -> None:
        self._loop = loop
        self.connection: PeerConnection | None = None
        self._new_frames = functools.partial(StampedFrames, process_clock(), message_bytes_max, on_timestamp)
        self._frames = self._new_frames()
        self._redialler = dial(self._adopt, self._on_connect_failed)

    @abc.abstractmethod
    def _on_connected(self, known: AuthenticatedConnection) -> None:
        """Called before the first message of a connection. Messages sent on earlier connections may be lost."""

    @abc.abstractmethod
    def _on_message(self, payload: memoryview) -> None:
        """Handles a message. A ProtocolError ends the connection."""

    @abc.abstractmethod
    def _on_disconnected(self, reason: str, pause_s: float) -> None:
        """Called once for each broken connection. It schedules the next attempt, after at least ``pause_s``."""

    @abc.abstractmethod
    def _on_connect_failed(self, error: MrcoreError) -> None:
        """Called when an attempt to connect fails. It schedules the next attempt, if one can succeed."""

    def _on_protocol_error(self, error: ProtocolError) -> None:
        self._disconnect(str(error))

    def close(self) -> None:
        """Stops reconnecting, and closes the connection when its queue is empty."""
        self._loop.remove(self)
        self._redialler.close()
        if self.connection is not None:
            self.connection.close()

    def _send_frame(self, payload: bytes, stamp: int | None = None) -> bool:
        """Queues a message; returns False if the connection is broken. Raises ProtocolError if it is too large."""
        if self.connection is not None:
            try:
                self.connection.send(self._frames.encode(payload, stamp))
                return True
            except OSError as error:
                self._disconnect(str(error))
        return False

    def _disconnect(self, reason: str = "", pause_s: float = 0.0) -> None:
        if self.connection is not None:
            # Send a reset, because the peer would conclude from an orderly close that this process has exited.
            self.connection.abort()
            self.connection = None
            self._on_disconnected(reason, pause_s)

    def _adopt(self, authenticated: AuthenticatedConnection) -> None:
        """Starts using a newly authenticated connection, and handles the bytes that arrived with its handshake."""
        self.connection = authenticated.connection
        self._frames = self._new_frames()
        self._loop.watch(authenticated.connection.fd, select.POLLIN, self._on_ready)
        self._on_connected(authenticated)
        self._feed(authenticated.rest)

    def _on_ready(self, mask: int) -> None:
        connection = self.connection
        if connection is None:
            return
        if mask & select.POLLOUT:
            connection.on_writable()
        while mask & ~select.POLLOUT and self.connection is connection:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._disconnect("closed" if connection.end is None else connection.end.value)
                return
            self._feed(data)

    def _feed(self, data: bytes) -> None:
        try:
            for payload in self._frames.feed(data):
                self._on_message(payload)
        except ProtocolError as error:
            self._on_protocol_error(error)

    # ---- mrcore.net.event_loop.LoopClient ----

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next attempt to connect starts or times out."""
        return self._redialler.timeout_s

    def work(self, now_ns: int) -> None:
        """Starts or abandons an attempt to connect."""
        self._redialler.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:  # noqa: B027
        """Does nothing: the kernel closes the connection when the process exits."""


class ReplicaHandler(Protocol):
    """Receives the events of connections to replicas."""

    def on_connected(self, link: ReplicaConnection) -> None:
        """Called for each new connection. Messages sent on earlier connections may be lost."""
        ...

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Handles a message. A ProtocolError ends the connection."""
        ...

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Called when the handshake rejects a token."""
        ...


class ReplicaConnection(ReconnectingConnection):
    """A connection to one coordinator of a replicated group. It always retries, and drops what it cannot send.

    Args:
        me: the role and the name with which this process authenticates.
        tokens: has a token for that role.
    """

    def __init__(
        self, loop: EventLoop, address: Address, me: tuple[Role, str], tokens: TokenSource, handler: ReplicaHandler
    ) -> None:
        self.address = address
        self._handler = handler
        self._connected_at = 0.0
        super().__init__(loop, lambda *callbacks: Redialler(loop, (address,), me, tokens, *callbacks), FRAME_MAX)
        loop.soon(lambda: loop.add(self))

    def send(self, payload: bytes) -> bool:
        """Queues a message; returns False if there is no connection, or its queue is full."""
        return self.connection is not None and self.connection.waiting <= QUEUED_BYTES_MAX and self._send_frame(payload)

    def _on_connected(self, known: AuthenticatedConnection) -> None:
        self._connected_at = time.monotonic()
        self._handler.on_connected(self)

    def _on_message(self, payload: memoryview) -> None:
        self._handler.on_message(self, payload)

    def _on_disconnected(self, reason: str, pause_s: float) -> None:
        self._redialler.schedule_retry(REFUSED_S if time.monotonic() - self._connected_at < REFUSED_S else pause_s)

    def _on_connect_failed(self, error: MrcoreError) -> None:
        self._redialler.schedule_retry(REFUSED_S if is_rejection(error) else 0.0)
        if is_rejection(error):
            self._handler.on_auth_failed(self, error)
