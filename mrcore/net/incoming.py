"""Accepted connections that carry framed messages: those of peers and clients at a Raft or PBFT coordinator.

:mod:`mrcore.net.reconnecting` has the other end. All calls are made on the event loop thread.
"""

from __future__ import annotations

import contextlib
import select

from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError
from mrcore.net.process_clock import process_clock
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection


class IncomingConnection:
    """Splits what an authenticated peer sends into messages.

    Args:
        message_bytes_max: size limit of messages.
        on_message: handles a message. An AuthenticationError or a ProtocolError ends the connection.
        on_end: called with that error, or with None at the end of the stream. It must close or abort ``connection``.

    Attributes:
        peer: the role and the identity that the handshake has proved.
        name: set by the owner to the name that the peer gives in its first messages; empty until then.
    """

    def __init__(
        self,
        authenticated: AuthenticatedConnection,
        message_bytes_max: int,
        on_message: Callable[[IncomingConnection, memoryview], None],
        on_end: Callable[[IncomingConnection, MrcoreError | None], None],
    ) -> None:
        self.connection = authenticated.connection
        self.peer = authenticated.peer
        self.name = ""
        self._first_bytes = authenticated.rest
        self._frames = StampedFrames(process_clock(), message_bytes_max)
        self._on_message = on_message
        self._on_end = on_end

    def start(self, loop: EventLoop) -> None:
        """Starts reading. The callbacks may run before this returns, for bytes that came with the handshake."""
        loop.watch(self.connection.fd, select.POLLIN, self._on_ready)
        self._feed(self._first_bytes)

    def send(self, payload: bytes) -> None:
        """Queues a message, or drops it if the connection is broken."""
        with contextlib.suppress(OSError):  # the next read detects the broken connection
            self.connection.send(self._frames.encode(payload))

    def _on_ready(self, mask: int) -> None:
        """Handles poll(2) events: sends queued bytes, then reads messages or reports the end of the stream."""
        if mask & select.POLLOUT:
            self.connection.on_writable()
        data = self.connection.receive() if mask & ~select.POLLOUT else None
        if data:
            self._feed(data)
        elif data is not None:
            self._on_end(self, None)

    def _feed(self, data: bytes) -> None:
        try:
            for payload in self._frames.feed(data):
                self._on_message(self, payload)
        except (AuthenticationError, ProtocolError) as error:
            self._on_end(self, error)
