"""A coordinator's connection over a Unix socket: it queues bytes and never blocks."""

from __future__ import annotations

import contextlib
import os
import select
import socket

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

RECEIVE_BYTES = 1 << 18
QUEUE_BYTES_MAX = 512 << 20
"""The limit on bytes queued for a worker that is not reading. It exceeds the total of all messages to one worker."""


class LocalConnection:
    """An accepted Unix socket connection with a send queue.

    Args:
        peer: a non-blocking socket. This object takes ownership.
        watch: called with the descriptor and the poll(2) events to wait for, or with 0 before it is closed.
    """

    def __init__(self, peer: socket.socket, watch: Callable[[int, int], None]) -> None:
        self.fd = peer.fileno()
        self._peer = peer
        self._watch = watch
        self._pid = os.getpid()
        self._queue = bytearray()
        self._open = True
        self._ending = False
        watch(self.fd, select.POLLIN)

    def send(self, data: bytes) -> None:
        """Sends or queues bytes. Raises OSError if the connection has ended or the queue is full.

        Implements :class:`mrcore.executors.coordinator.session.Connection`.
        """
        if not self._open or self._ending:
            raise BrokenPipeError
        if not self._queue:
            with contextlib.suppress(BlockingIOError):
                data = data[self._peer.send(data) :]
        if data:
            if len(self._queue) + len(data) > QUEUE_BYTES_MAX:
                raise OSError("a worker does not read from its connection")
            self._queue += data
            self._watch(self.fd, select.POLLIN | select.POLLOUT)

    def receive(self) -> bytes | None:
        """Returns the received bytes: empty at the end of the stream, or None if nothing is available yet."""
        if not self._open:
            return b""
        try:
            return self._peer.recv(RECEIVE_BYTES)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    def on_writable(self) -> None:
        """Sends as many queued bytes as the socket accepts. Call it on POLLOUT."""
        try:
            while self._queue:
                del self._queue[: self._peer.send(bytes(self._queue[:RECEIVE_BYTES]))]
        except BlockingIOError:
            return
        except OSError:
            self._queue.clear()
        if self._open:
            self._watch(self.fd, select.POLLIN)
        if self._ending:
            self.abort()

    def close(self) -> None:
        """Closes the connection after the queued bytes have been sent."""
        self._ending = True
        if not self._queue:
            self.abort()

    def abort(self) -> None:
        """Closes the connection at once; bytes in the queue are lost."""
        if self._open:
            self._open = False
            self._watch(self.fd, 0)
            if os.getpid() == self._pid:  # without shutdown, a forked child would keep the connection open
                with contextlib.suppress(OSError):
                    self._peer.shutdown(socket.SHUT_RDWR)
            self._peer.close()
