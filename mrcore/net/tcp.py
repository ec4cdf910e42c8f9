"""A connection to another machine, inside TLS: it queues bytes, never blocks, and knows how it ended.

It has the methods of :class:`mrcore.net.unix.LocalConnection`, and a poll(2) loop uses it in the same
way. A loop that is told of POLLOUT calls ``go_on``; when it is told of anything else, it calls ``receive`` until that
returns None, or no bytes at the end.

**How a connection ends** decides what a coordinator may conclude, so look at ``end`` when ``receive`` has returned no
bytes. ``ORDERLY``: the process at the other end has closed it, or has ended, even if it was killed, because then its
kernel closes the connection in order. What it ran is over. After any other end, the process may live and come back
until its lease is over. That may also be said of a process that was killed: if it had not read all that had come, its
kernel resets the connection. This holds if

- a process that will come back calls ``abort``, which the other side sees as a reset, and never ``close``;
- no child process inherits the descriptor, as a plain ``fork`` would have it;
- no proxy stands between the machines, because it may close in order when it has only lost the other side.

**A loop must read what comes.** The kernel ends a connection when the other machine does not answer for as long as the
lease, and also when its process takes nothing for so long.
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
"""Most bytes that wait for a peer that reads none, as on a Unix socket."""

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
    """Makes a TCP connection quick, and has the kernel give it up when the other machine is silent for ``lease_s``."""
    link.setblocking(False)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_S)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _KEEPALIVE_S)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(lease_s * 1000))


class TcpConnection:
    """One connection, dialled or accepted.

    Args:
        link: a connected socket with :func:`set_options`, which belongs to this object from now on.
        watch: called with the descriptor and the poll(2) events to wait for from now on; 0: none, because the
            descriptor is about to be closed.
        tls: our side of TLS; None: none, which only data ports and connections within a machine may have.

    Attributes:
        fd: the descriptor.
        end: how the connection has ended; None: it has not.
        error: what the peer did wrong, if the end is GARBLED.
        received: bytes that have come from the network.
    """

    def __init__(self, link: socket.socket, watch: Callable[[int, int], None], tls: TlsFilter | None = None) -> None:
        self.fd = link.fileno()
        self.end: End | None = None
        self.error: AuthenticationError | ProtocolError | None = None
        self.received = 0
        self._link = link
        self._watch = watch
        self._tls = tls
        self._queue = bytearray()  # bytes of the protocol
        self._sealed: bytes | bytearray = b""  # the next ones as they go over the network
        self._closing = False
        self._watched = select.POLLIN
        watch(self.fd, select.POLLIN)
        self.go_on()  # TLS may have something to say

    def hosts(self) -> tuple[str, str] | None:
        """Returns the IP addresses of this end and of the other one; None if the connection has none, or has ended."""
        if self._link.family not in (socket.AF_INET, socket.AF_INET6):
            return None
        try:
            here = self._link.getsockname()[0]
            there = self._link.getpeername()[0]
        except OSError:
            return None
        return here.removeprefix("::ffff:"), there.removeprefix("::ffff:")

    @property
    def binding(self) -> bytes | None:
        """What both sides put into their proofs, the listener's certificate; None: TLS has not agreed on keys yet."""
        return UNBOUND if self._tls is None else self._tls.binding

    @property
    def waiting(self) -> int:
        """Bytes that the other side has still to take."""
        return len(self._queue) + len(self._sealed)

    def send(self, data: bytes) -> None:
        """See :class:`mrcore.executors.coordinator.session.Connection`."""
        if self.end is not None or self._closing:
            raise BrokenPipeError
        if len(self._queue) + len(data) > QUEUE_BYTES_MAX:
            self._queue.clear()
            self.end = End.SILENT
            self.abort()  # at once: it may go on to take a byte now and then, and the queue is large
            raise OSError("a worker does not read from its connection")
        self._queue += data
        self._push()

    def receive(self, size_max: int = RECEIVE_BYTES) -> bytes | None:
        """Returns the bytes that have come; empty at the end of the stream, None if there are none now."""
        if self._link.fileno() < 0:
            return b""
        try:
            data = self._link.recv(size_max)
        except BlockingIOError:
            return None
        except OSError as error:
            self._note(error)
            return b""
        if not data:
            self.end = self.end or End.ORDERLY
        self.received += len(data)
        return data if self._tls is None or not data else self._decrypted(self._tls, data)

    def go_on(self) -> None:
        """Sends queued bytes, because the other side takes some again."""
        with contextlib.suppress(OSError):  # `receive` will tell
            self._push()

    def move(self, watch: Callable[..., None]) -> None:
        """Leaves the loop that has watched the connection. Another one watches it when somebody says so there.

        Args:
            watch: of the other loop.
        """
        self._watch(self.fd, 0)
        self._watch = watch

    def close(self) -> None:
        """See :class:`mrcore.executors.coordinator.session.Connection`."""
        self._closing = True
        if self.end is not None:
            self._let_go()
        else:
            self._await_room()

    def abort(self) -> None:
        """Breaks the connection off. The other side sees a reset, not an end; bytes in the queue are lost."""
        if self._link.fileno() >= 0:
            self._link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        self._let_go()

    def _let_go(self) -> None:
        self.end = self.end or End.OURS
        if self._link.fileno() >= 0:
            self._watch(self.fd, 0)
            self._link.close()

    def _decrypted(self, tls: TlsFilter, data: bytes) -> bytes | None:
        try:
            plain = tls.decrypt(data)
        except (AuthenticationError, ProtocolError) as error:
            self.error = error
            self.end = End.GARBLED
            plain = b""
        self.go_on()  # TLS may have to answer
        return plain or (None if self.error is None else b"")

    def _push(self) -> None:
        """Sends until the system takes no more, and then waits until it does.

        Raises:
            OSError: the connection has ended.
        """
        try:
            while self._sealed or self._seal():
                self._sealed = self._sealed[self._link.send(self._sealed) :]
        except BlockingIOError:
            pass
        except OSError as error:
            self._note(error)
            self._queue.clear()
            self._sealed = b""
            raise
        finally:
            self._await_room()

    def _seal(self) -> bool:
        """Takes the next bytes to send out of the queue. Returns whether there are any."""
        tls = self._tls
        if tls is not None and (waiting := tls.take()):
            self._sealed = waiting
            return True
        if not self._queue or self.binding is None:
            return False
        piece = self._queue[:RECEIVE_BYTES]
        del self._queue[:RECEIVE_BYTES]
        if tls is not None:
            tls.encrypt(piece)
        self._sealed = piece if tls is None else tls.take()
        return True

    def _await_room(self) -> None:
        if self._closing and not (self._queue or self._sealed):
            self._let_go()
        wanted = select.POLLIN | (select.POLLOUT if self._sealed else 0)
        if self._closing and self._sealed:  # nobody reads from it any more, so what comes must not wake the loop
            wanted = select.POLLOUT
        if wanted != self._watched and self._link.fileno() >= 0:
            self._watched = wanted
            self._watch(self.fd, wanted)

    def _note(self, error: OSError) -> None:
        """Notes how the connection has ended. Only the first error tells, because the kernel reports it only once.

        A broken pipe means that the other side had closed before we sent: an orderly end.
        """
        if self.end is None:
            broken = (ConnectionResetError, ConnectionAbortedError, ConnectionRefusedError)
            orderly = isinstance(error, BrokenPipeError)
            self.end = End.ORDERLY if orderly else End.RESET if isinstance(error, broken) else End.SILENT
