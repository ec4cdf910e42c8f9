"""A reader's connection to a data port: it connects, sends requests, and writes the received bytes into files.

One thread uses it, with blocking system calls. Other threads may only call :meth:`FetchConnection.interrupt`, which
aborts those calls at once. Timeouts are handled by :mod:`mrcore.transfer.fetching`.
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
"""An answer of this size gets a buffer of ``MOVE_BYTES``, because the fetcher's bookkeeping for each move is costly.

Answers are this large only while few connections are busy (:mod:`mrcore.transfer.fetch_sizes`).
"""
SPLICE_BYTES = 64 << 10  # the minimum size for splice(2)
PIPE_BYTES = 1 << 20
MOVE_BYTES = PIPE_BYTES
MOVE_TIME_S = 0.5  # the time limit of one move; far below the timeout for a silent holder


class FetchConnection:
    """A blocking client connection to a data port. As a context manager, it closes itself.

    Args:
        address: HOST:PORT, prefixed with ``PLAIN`` if the holder does not use TLS.
        job, key: the job whose files are fetched, and its key.
        tls: the client context. It may accept any certificate, since the MACs cover the certificate's hash.
        in_small_packets: whether to limit the TCP segments of both sides to a size that every network carries.
        proofs: whether to request proofs for slices.

    Attributes:
        proof: the proof of the most recent slice, or empty if there is none.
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
        self._socket_lock = threading.Lock()  # prevents shutting down a descriptor that was closed and reused
        self._is_over = False
        self._asks: dict[int, Ask] = {}  # pending requests by number
        self._request_count = 0
        self._end: ReaderEnd | None = None
        self._pipe: tuple[int, ...] = ()
        self._buffer = memoryview(b"")

    def __enter__(self) -> FetchConnection:
        return self

    def __exit__(self, *error: object) -> None:
        with self._socket_lock:
            self._peer.close()
        for fd in self._pipe:
            os.close(fd)

    def interrupt(self) -> None:
        """Aborts the current blocking call of the connection's thread, and makes all later calls fail."""
        self._is_over = True
        with self._socket_lock, contextlib.suppress(OSError):
            self._peer.shutdown(socket.SHUT_RDWR)

    def _raise_if_interrupted(self) -> None:
        if self._is_over:  # interrupt() may have run before there was a socket to shut down
            raise ConnectionAbortedError

    def dial(self) -> None:
        """Connects, and exchanges greetings.

        Raises:
            OSError: the connection failed.
            ProtocolError: the address is invalid, or the peer is not a data port.
        """
        host, _, port = self._address.rpartition(":")
        try:
            family, kind, protocol, _, address = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM)[0]
        except (UnicodeError, OverflowError) as error:
            raise ProtocolError(f"invalid worker address: {self._address!r}") from error
        self._replace(socket.socket(family, kind, protocol))
        if self._in_small_packets:
            self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        self._peer.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            self._peer.connect(address)
        self._raise_if_interrupted()
        poller = select.poll()
        poller.register(self._peer, select.POLLOUT)
        poller.poll()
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
        """Closes the current socket and uses ``peer`` instead. Raises if the connection was interrupted."""
        with self._socket_lock:
            self._peer.close()
            self._peer = peer
        self._raise_if_interrupted()

    def _greet(self, binding: bytes) -> None:
        """Exchanges protocol greetings with the server. ``binding`` is the hash of its TLS certificate."""
        self._end = ReaderEnd(self._job, self._key, os.urandom(NONCE_BYTES), binding)
        self._stream.sendall(self._end.greeting)
        self._buffer = memoryview(bytearray(BUFFER_BYTES))
        self._end.greet(self._receive_all(GREETING_BYTES))

    @property
    def is_waiting(self) -> bool:
        """Whether any request is still unanswered."""
        return self._end is not None and self._end.is_waiting

    def ask(self, ask: Ask) -> None:
        """Sends a request."""
        assert self._end is not None
        names = [file.name for file in ask.inputs]
        self._asks[self._request_count] = ask
        self._request_count += 1
        first = ask.inputs[0]
        request = self._end.ask(first.partition, names, ask.offset, ask.bytes_max, proofs=self._proofs, keys=first.keys)
        self._stream.sendall(request)

    def answer(self) -> tuple[Input, Answer]:
        """Reads the next answer header, and returns it with the input that it is about. The file's bytes follow.

        Raises:
            OSError: the connection has ended.
            ProtocolError, AuthenticationError: the answer is invalid.
        """
        assert self._end is not None
        answer = self._end.answer(self._receive_all(ANSWER_BYTES))
        for number in [number for number in self._asks if number < answer.request]:
            del self._asks[number]
        file = self._asks[answer.request].inputs[answer.place]
        if self._proofs and answer.kind is Kind.FILE and file.partition != WHOLE:
            self.proof = self._receive_all(DIGEST_BYTES * self._receive_all(1)[0])
        return file, answer

    def _receive_all(self, size: int) -> bytes:
        received = 0
        while received < size:
            received += _require_progress(self._stream.recv_into(self._buffer[received:size]))
        return bytes(self._buffer[:size])

    def move(self, size: int, piece: Piece, *, unseen: bool) -> tuple[int, memoryview]:
        """Receives up to ``size`` bytes into a file. Stops early when the buffer is full or after ``MOVE_TIME_S``.

        Args:
            unseen: the caller does not need the bytes, so they may be spliced through a pipe, which saves a copy.

        Returns:
            The number of bytes, and a view of them that is valid until the next call. The view is empty if they were
            spliced.
        """
        deadline = time.monotonic() + MOVE_TIME_S
        if unseen and size >= SPLICE_BYTES and self._tls is None:
            return self._splice(min(size, MOVE_BYTES), piece, deadline), self._buffer[:0]
        if size >= LARGE_ANSWER_BYTES and len(self._buffer) < MOVE_BYTES:
            self._buffer = memoryview(bytearray(MOVE_BYTES))
        received = 0
        size = min(size, len(self._buffer) - piece.offset % BUFFER_BYTES)  # aligned writes get large pages in the cache
        while received < size and (not received or time.monotonic() < deadline):
            count = self._stream.recv_into(self._buffer[received:size])
            if not count and received:
                break  # the next call reports the end of the stream
            received += _require_progress(count)
        piece.write(self._buffer[:received])
        return received, self._buffer[:received]

    def _splice(self, size: int, piece: Piece, deadline: float) -> int:
        """Moves up to ``size`` bytes from the socket to the file through a pipe, and returns their number."""
        if not self._pipe:
            self._pipe = os.pipe()
            with contextlib.suppress(OSError):  # the kernel limits each user's large pipes
                fcntl.fcntl(self._pipe[1], fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        moved = 0
        while moved < size and (not moved or time.monotonic() < deadline):
            count = os.splice(self._peer.fileno(), self._pipe[1], size - moved)
            if not count and moved:
                break
            piece.drain(self._pipe[0], _require_progress(count))
            moved += count
        return moved

    def skip(self, size: int) -> None:
        """Receives and discards the next ``size`` bytes."""
        while size:
            size -= _require_progress(self._stream.recv_into(self._buffer[:size]))


def _require_progress(count: int) -> int:
    """Returns the byte count of a receive, or raises ProtocolError if it is 0, which means end of stream."""
    if not count:
        raise ProtocolError("the serving worker closed the connection")
    return count
