"""A non-blocking TCP connection with optional TLS, which queues outgoing bytes and records how it ended.

It has the methods of :class:`mrcore.net.unix.LocalConnection`, and a poll(2) loop uses it in the same way. On POLLOUT,
the loop calls ``on_writable``. On any other event, it calls ``receive`` until that returns None, or empty bytes at the
end of the stream.

**How a connection ends** determines what a coordinator may conclude, so check ``end`` after ``receive`` has returned
empty bytes. ``ORDERLY`` means that the peer process closed the connection or exited, so its attempts are over. That
includes a killed process, whose kernel closes the connection cleanly. After any other end, the process may be alive and
reconnect until its lease expires. A killed process can also fall into this case: if it had unread data, its kernel
resets the connection. These conclusions hold only if

- a process that intends to reconnect calls ``abort``, which the peer sees as a reset, and never ``close``;
- no child process inherits the descriptor, as it would after a plain ``fork``;
- there is no proxy between the machines, because it may close cleanly when it has merely lost the other side.

**The loop must keep reading.** The kernel closes a connection when the other machine is silent for the length of the
lease, and also when its process reads nothing for that long.
"""

from __future__ import annotations

import contextlib
import enum
import select
import socket
import struct

from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.wire.greetings import UNBOUND

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.tls import TlsFilter

RECEIVE_BYTES = 1 << 18
QUEUE_BYTES_MAX = 512 << 20
"""The limit on bytes queued for a peer that is not reading, the same as for Unix sockets."""

LEASE_S = 10.0
_KEEPALIVE_S = 3
_RESET = struct.pack("ii", 1, 0)  # for SO_LINGER


class End(enum.Enum):
    """How a connection has ended."""

    ORDERLY = "closed by the other side"
    RESET = "reset"
    SILENT = "the other side neither responded nor read anything"
    GARBLED = "broken: the data was altered, or the peer uses another protocol"
    OURS = "closed by this side"


def set_options(link: socket.socket, lease_s: float) -> None:
    """Makes a socket non-blocking, disables Nagle's algorithm, and sets it to time out after ``lease_s`` of silence."""
    link.setblocking(False)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_S)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _KEEPALIVE_S)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(lease_s * 1000))


class TcpConnection:
    """A non-blocking TCP connection, outgoing or accepted, with a send queue.

    Args:
        link: a connected socket, configured by :func:`set_options`. This object takes ownership.
        watch: called with the descriptor and the poll(2) events to wait for, or with 0 before it is closed.
        tls: our side of TLS, or None. Only data ports and connections within a machine may go without TLS.

    Attributes:
        fd: the descriptor.
        end: how the connection ended, or None while it is open.
        error: the peer's protocol violation, if the end is GARBLED.
        received: the number of bytes received from the network.
    """

    def __init__(self, link: socket.socket, watch: Callable[[int, int], None], tls: TlsFilter | None = None) -> None:
        self.fd = link.fileno()
        self.end: End | None = None
        self.error: AuthenticationError | ProtocolError | None = None
        self.received = 0
        self._link = link
        self._watch = watch
        self._tls = tls
        self._queue = bytearray()  # plaintext waiting to be sent
        self._wire_bytes: bytes | bytearray = b""  # the next bytes for the socket, already encrypted
        self._closing = False
        self._watched = select.POLLIN
        watch(self.fd, select.POLLIN)
        self.on_writable()  # a TLS client sends the first message

    def hosts(self) -> tuple[str, str] | None:
        """Returns the local and remote IP addresses, or None if the connection is not over IP or has ended."""
        if self._link.family not in (socket.AF_INET, socket.AF_INET6):
            return None
        try:
            local = self._link.getsockname()[0]
            remote = self._link.getpeername()[0]
        except OSError:
            return None
        return local.removeprefix("::ffff:"), remote.removeprefix("::ffff:")

    @property
    def binding(self) -> bytes | None:
        """The hash of the server's certificate, which ties token authentication to TLS. None until TLS is set up."""
        return UNBOUND if self._tls is None else self._tls.binding

    @property
    def waiting(self) -> int:
        """The number of queued bytes that have not been sent yet."""
        return len(self._queue) + len(self._wire_bytes)

    def send(self, data: bytes) -> None:
        """Queues bytes for sending. Raises OSError if the connection has ended or the queue is full.

        Implements :class:`mrcore.executors.coordinator.session.Connection`.
        """
        if self.end is not None or self._closing:
            raise BrokenPipeError
        if len(self._queue) + len(data) > QUEUE_BYTES_MAX:
            self._queue.clear()
            self.end = End.SILENT
            self.abort()  # do not wait for a timeout: the peer may read an occasional byte, and the queue is large
            raise OSError("a worker does not read from its connection")
        self._queue += data
        self._push()

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns the received bytes: empty at the end of the stream, or None if nothing is available yet."""
        if self._link.fileno() < 0:
            return b""
        try:
            data = self._link.recv(size_max)
        except BlockingIOError:
            return None
        except OSError as error:
            self._record_end(error)
            return b""
        if not data:
            self.end = self.end or End.ORDERLY
        self.received += len(data)
        return data if self._tls is None or not data else self._decrypted(self._tls, data)

    def on_writable(self) -> None:
        """Sends as many queued bytes as the socket accepts. Call it on POLLOUT."""
        with contextlib.suppress(OSError):  # `receive` reports the error
            self._push()

    def move(self, watch: Callable[..., None]) -> None:
        """Unregisters the connection from its event loop. The caller must register it with the new loop.

        Args:
            watch: the ``watch`` function of the new loop.
        """
        self._watch(self.fd, 0)
        self._watch = watch

    def close(self) -> None:
        """Closes the connection cleanly, after the queued bytes have been sent."""
        self._closing = True
        if self.end is not None:
            self._close_socket()
        else:
            self._update_poll_mask()

    def abort(self) -> None:
        """Closes the connection with a reset instead of a clean shutdown. Queued bytes are lost."""
        if self._link.fileno() >= 0:
            self._link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        self._close_socket()

    def _close_socket(self) -> None:
        self.end = self.end or End.OURS
        if self._link.fileno() >= 0:
            self._watch(self.fd, 0)
            self._link.close()

    def _decrypted(self, tls: TlsFilter, data: bytes) -> bytes | None:
        """Returns the plaintext: None if no TLS record is complete yet, or empty bytes after a TLS error."""
        try:
            plain = tls.decrypt(data)
        except (AuthenticationError, ProtocolError) as error:
            self.error = error
            self.end = End.GARBLED
            plain = b""
        self.on_writable()  # TLS may have to answer
        return plain or (None if self.error is None else b"")

    def _push(self) -> None:
        """Sends until the queue is empty or the socket would block, then updates the events to wait for.

        Raises:
            OSError: the connection has ended.
        """
        try:
            while self._wire_bytes or self._prepare_wire_bytes():
                self._wire_bytes = self._wire_bytes[self._link.send(self._wire_bytes) :]
        except BlockingIOError:
            pass
        except OSError as error:
            self._record_end(error)
            self._queue.clear()
            self._wire_bytes = b""
            raise
        finally:
            self._update_poll_mask()

    def _prepare_wire_bytes(self) -> bool:
        """Fills ``_wire_bytes`` with pending TLS output or the next encrypted chunk. Returns whether there is any."""
        tls = self._tls
        if tls is not None and (tls_output := tls.take()):
            self._wire_bytes = tls_output
            return True
        if not self._queue or self.binding is None:
            return False
        piece = self._queue[:RECEIVE_BYTES]
        del self._queue[:RECEIVE_BYTES]
        if tls is not None:
            tls.encrypt(piece)
        self._wire_bytes = piece if tls is None else tls.take()
        return True

    def _update_poll_mask(self) -> None:
        """Waits for POLLOUT only while bytes are pending, and completes a close once all are sent."""
        if self._closing and not (self._queue or self._wire_bytes):
            self._close_socket()
        mask = select.POLLIN | (select.POLLOUT if self._wire_bytes else 0)
        if self._closing and self._wire_bytes:  # no more reads, so incoming data must not wake the loop
            mask = select.POLLOUT
        if mask != self._watched and self._link.fileno() >= 0:
            self._watched = mask
            self._watch(self.fd, mask)

    def _record_end(self, error: OSError) -> None:
        """Sets ``end`` from a socket error. Only the first error counts, since the kernel reports the cause once.

        A broken pipe means that the peer had closed before we sent, which is an orderly end.
        """
        if self.end is None:
            if isinstance(error, BrokenPipeError):
                self.end = End.ORDERLY
            elif isinstance(error, (ConnectionResetError, ConnectionAbortedError, ConnectionRefusedError)):
                self.end = End.RESET
            else:
                self.end = End.SILENT
