"""A reader's connection to a data port: dials, asks, and moves what comes into files.

One thread uses it, and blocks in system calls. Others may only :meth:`FetchConnection.interrupt` it, which ends these
calls at once. There are no time limits here: :mod:`mrcore.transfer.fetching` has them.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import socket
import ssl
import threading
import time

from mrcore.errors import ProtocolError
from mrcore.net.port_tls import SEGMENT_BYTES
from mrcore.storage.outputs.output_digests import DIGEST_BYTES
from mrcore.transfer.buffered_tls import BufferedTls
from mrcore.wire.cluster_fields import PLAIN
from mrcore.wire.fetch_messages import (
    ANSWER_BYTES,
    GREETING_BYTES,
    NONCE_BYTES,
    WHOLE,
    Answer,
    Kind,
    ReaderEnd,
)
from mrcore.wire.greetings import UNBOUND

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.arriving_file import Piece
    from mrcore.transfer.fetch_events import Ask, Input

BUFFER_BYTES = 256 << 10
LARGE_ANSWER_BYTES = 4 << 20
"""Such an answer gets a buffer of ``MOVE_BYTES``, because the fetcher's bookkeeping for each move is costly. Answers
are this large only while few connections are busy (:mod:`mrcore.transfer.fetch_sizes`)."""
SPLICE_BYTES = 64 << 10  # fewer are received like any others
PIPE_BYTES = 1 << 20
MOVE_BYTES = PIPE_BYTES
SOON_S = 0.5  # much less than the silence after which a holder counts as one that gives nothing


class FetchConnection:
    """See the module; a context manager that closes it.

    Args:
        address: HOST:PORT, behind ``PLAIN`` if the holder speaks without TLS.
        job, key: the files are of this job.
        tls: of the reader's side. It may take any certificate: the key's proofs cover it.
        in_small_packets: have both sides send packets that go through every network.
        proofs: ask for slices with proofs.

    Attributes:
        proof: of the file that came last; empty if it has none.
    """

    def __init__(
        self,
        address: str,
        job: str,
        key: bytes,
        tls: ssl.SSLContext | None,
        *,
        in_small_packets: bool = False,
        proofs: bool = False,
    ) -> None:
        self._address = address.removeprefix(PLAIN)
        self._job = job
        self._key = key
        self._tls = None if address.startswith(PLAIN) else tls
        self._in_small_packets = in_small_packets
        self._peer = socket.socket()
        self._stream: socket.socket | BufferedTls = self._peer  # carries the bytes of the protocol
        self._proofs = proofs
        self.proof = b""
        self._changing = threading.Lock()  # so that nobody shuts a descriptor down that is somebody else's by now
        self._is_over = False
        self._asks: dict[int, Ask] = {}  # by their number
        self._asked = 0
        self._end: ReaderEnd | None = None
        self._pipe: tuple[int, ...] = ()
        self._buffer = memoryview(b"")

    def __enter__(self) -> FetchConnection:
        return self

    def __exit__(self, *error: object) -> None:
        with self._changing:
            self._peer.close()
        for fd in self._pipe:
            os.close(fd)

    def interrupt(self) -> None:
        """Ends what the connection's thread waits for, and all that it would wait for later."""
        self._is_over = True
        with self._changing, contextlib.suppress(OSError):
            self._peer.shutdown(socket.SHUT_RDWR)

    def _go_on(self) -> None:
        if self._is_over:  # it may have been interrupted when there was nothing to end yet
            raise ConnectionAbortedError

    def dial(self) -> None:
        """Connects, and exchanges greetings.

        Raises:
            OSError: nobody answers there.
            ProtocolError: somebody else does, or it is no address.
        """
        host, _, port = self._address.rpartition(":")
        try:
            family, kind, number, _, address = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM)[0]
        except (UnicodeError, OverflowError) as error:
            raise ProtocolError(f"not an address: {self._address!r}") from error
        self._replace(socket.socket(family, kind, number))
        if self._in_small_packets:
            self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        self._peer.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            self._peer.connect(address)
        self._go_on()
        waiting = select.poll()
        waiting.register(self._peer, select.POLLOUT)
        waiting.poll()
        if code := self._peer.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        self._peer.setblocking(True)
        self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls is None:
            self._stream = self._peer
            self._greet(UNBOUND)
        else:
            self._stream = BufferedTls(self._peer, self._tls, host.strip("[]"))
            self._greet(self._stream.handshake())

    def _replace(self, peer: socket.socket) -> None:
        with self._changing:
            self._peer.close()
            self._peer = peer
        self._go_on()

    def _greet(self, binding: bytes) -> None:
        self._end = ReaderEnd(self._job, self._key, os.urandom(NONCE_BYTES), binding)
        self._stream.sendall(self._end.greeting)
        self._buffer = memoryview(bytearray(BUFFER_BYTES))
        self._end.greet(self._receive_all(GREETING_BYTES))

    @property
    def is_waiting(self) -> bool:
        """Whether an answer is due."""
        return self._end is not None and self._end.is_waiting

    def ask(self, ask: Ask) -> None:
        """Sends a request."""
        assert self._end is not None
        names = [one.name for one in ask.inputs]
        self._asks[self._asked] = ask
        self._asked += 1
        first = ask.inputs[0]
        request = self._end.ask(first.partition, names, ask.offset, ask.bytes_max, proofs=self._proofs, keys=first.keys)
        self._stream.sendall(request)

    def answer(self) -> tuple[Input, Answer]:
        """Returns what the holder says about the file that is due; its bytes follow.

        Raises:
            OSError: the connection is over.
            ProtocolError, AuthenticationError: no holder says this.
        """
        assert self._end is not None
        answer = self._end.answer(self._receive_all(ANSWER_BYTES))
        for number in [number for number in self._asks if number < answer.request]:
            del self._asks[number]
        wanted = self._asks[answer.request].inputs[answer.place]
        if self._proofs and answer.kind is Kind.FILE and wanted.partition != WHOLE:
            self.proof = self._receive_all(DIGEST_BYTES * self._receive_all(1)[0])
        return wanted, answer

    def _receive_all(self, size: int) -> bytes:
        at = 0
        while at < size:
            at += _some(self._stream.recv_into(self._buffer[at:size]))
        return bytes(self._buffer[:size])

    def move(self, size: int, piece: Piece, *, unseen: bool) -> tuple[int, memoryview]:
        """Writes some of the next ``size`` bytes into a file: as many as come soon, and not too many.

        Args:
            unseen: nobody needs to see the bytes. Then they go by a pipe, which saves a copy.

        Returns:
            Their number, and the bytes, until the next call; none if they went by a pipe.
        """
        end = time.monotonic() + SOON_S
        if unseen and size >= SPLICE_BYTES and self._tls is None:
            return self._splice(min(size, MOVE_BYTES), piece, end), self._buffer[:0]
        if size >= LARGE_ANSWER_BYTES and len(self._buffer) < MOVE_BYTES:
            self._buffer = memoryview(bytearray(MOVE_BYTES))
        at = 0
        size = min(size, len(self._buffer) - piece.offset % BUFFER_BYTES)  # aligned writes get large pages in the cache
        while at < size and (not at or time.monotonic() < end):
            count = self._stream.recv_into(self._buffer[at:size])
            if not count and at:
                break  # the next call says so again
            at += _some(count)
        piece.write(self._buffer[:at])
        return at, self._buffer[:at]

    def _splice(self, size: int, piece: Piece, end: float) -> int:
        if not self._pipe:
            self._pipe = os.pipe()
            with contextlib.suppress(OSError):  # a user may have few large pipes
                fcntl.fcntl(self._pipe[1], fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        at = 0
        while at < size and (not at or time.monotonic() < end):
            count = os.splice(self._peer.fileno(), self._pipe[1], size - at)
            if not count and at:
                break
            piece.drain(self._pipe[0], _some(count))
            at += count
        return at

    def skip(self, size: int) -> None:
        """Throws the next ``size`` bytes away."""
        while size:
            size -= _some(self._stream.recv_into(self._buffer[:size]))


def _some(count: int) -> int:
    if not count:
        raise ProtocolError("the serving worker closed the connection")
    return count
