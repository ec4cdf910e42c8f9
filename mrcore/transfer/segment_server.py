"""The data port of a worker, which serves a job's outputs to readers that hold the job's key.

Readers request whole files, or one partition of run files (``docs/reference/formats/fetch.md``). For a partition, only
the run file's footer is parsed; its blocks go unchanged from the page cache to the network.

Each connection has a thread, which spends most of its time in system calls that release the GIL. Up to ``STREAMS_MAX``
requests are served at a time, and further ones get BUSY with a retry delay.

Members of the cluster also send messages here (:mod:`mrcore.wire.member_messages`). The server passes them to a
callback, and answers only the first on each connection.

An unauthenticated peer can hold a connection for ``REQUEST_S`` seconds, and make the server buffer one frame of 60 KiB.
When there are too many such peers, the oldest connection of the host with the most is closed, so one host cannot lock
out readers. :mod:`mrcore.transfer.served_file` determines which files a reader can access.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import os
import socket
import struct
import threading
import time
from typing import NamedTuple

from mrcore.errors import AuthenticationError, InputError, MrcoreError
from mrcore.net.process_clock import process_clock
from mrcore.transfer.listed_inputs import answer_input
from mrcore.transfer.outgoing import BUFFER_BYTES, Outgoing
from mrcore.transfer.served_file import Proofs, ServedFile
from mrcore.transfer.transfer_counts import TransferCounts
from mrcore.wire.fetch_messages import (
    KEY_BYTES,
    NONCE_BYTES,
    WHOLE,
    Kind,
    MemberMessage,
    Prove,
    Request,
    ServerEnd,
    answer_body_size,
)
from mrcore.wire.greetings import UNBOUND

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.transfer.listed_inputs import ListedFile

    Answerer = Callable[[Outgoing, ServerEnd, Request], None]

STREAMS_MAX = 64  # requests that are answered at a time
CONNECTIONS_MAX = 1024  # further ones are closed at once
UNAUTHENTICATED_MAX = 256  # connections that have not yet sent an authenticated request
REQUEST_S = 10  # timeout for a complete request, from the last answer or the start of the connection
MEMBER_S = 60  # idle timeout of a membership connection
SEND_TIMEOUT_S = 10  # timeout for a reader that accepts no data
BUSY_MS = 200
RECEIVE_BYTES = 64 << 10


class ServedSource(NamedTuple):
    """A key and the data that it unlocks: a job's outputs in ``folder``, or a custom ``answer`` function."""

    key: bytes
    folder: bytes
    answer: Answerer | None = None


class SegmentServer:
    """A data port server that runs in background threads. As a context manager, it closes itself.

    Args:
        listener: a listening TCP socket, which the server closes.
        tls: the server context. Without TLS, an eavesdropper can read files in transit, but cannot request any.
        binding: SHA-256 of the certificate of ``tls``, in DER.

    Attributes:
        counts: counts the output bytes sent. The same worker's fetchers share these counters.
    """

    def __init__(self, listener: socket.socket, tls: ssl.SSLContext | None = None, binding: bytes = UNBOUND) -> None:
        self._listener = listener
        self._tls = tls
        self._binding = binding
        self.counts = TransferCounts()
        self._jobs: dict[str, ServedSource] = {}
        self._members: dict[str, bytes] = {}  # membership keys by name
        self._on_member_message: Callable[[bytes], None] = lambda body: None
        self._buffers: list[bytearray | None] = [None] * STREAMS_MAX  # one per concurrent request, allocated lazily
        self._lock = threading.Lock()
        self._proofs = Proofs()
        self._peers: dict[socket.socket, threading.Thread] = {}
        self._unauthenticated: dict[socket.socket, str] = {}  # socket -> host, the oldest first
        self._is_closing = threading.Event()
        self._accepting = threading.Thread(target=self._accept, name="data-port", daemon=True)
        self._accepting.start()

    def serve(self, job: str, key: bytes, folder: bytes) -> None:
        """Serves a job's outputs in a directory to holders of ``key``, which is ``KEY_BYTES`` unguessable bytes."""
        assert len(key) == KEY_BYTES
        self._jobs[job] = ServedSource(key, folder)

    def serve_inputs(self, name: str, key: bytes, inputs: Sequence[ListedFile]) -> None:
        """Serves a list of input files to holders of ``key``."""
        self.serve_by(name, key, functools.partial(answer_input, files=inputs))

    def serve_by(self, name: str, key: bytes, answer: Answerer) -> None:
        """Routes authenticated requests for ``name`` to ``answer``, which runs on the connection's thread."""
        self._jobs[name] = ServedSource(key, b"", answer)

    def accept_members(self, keys: Mapping[str, bytes], hear: Callable[[bytes], None]) -> None:
        """Passes membership messages under any of ``keys`` to ``hear``, which runs on any thread and must not block."""
        self._on_member_message = hear
        self._members = dict(keys)

    def forget(self, job: str) -> None:
        """Stops serving a job. Answers in progress continue."""
        self._jobs.pop(job, None)

    def close(self) -> None:
        """Closes all connections, and waits for all threads to end."""
        self._is_closing.set()
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._accepting.join()
        self._listener.close()
        with self._lock:
            threads = list(self._peers.values())
            for peer in self._peers:
                _interrupt(peer)
        for thread in threads:
            thread.join()

    def __enter__(self) -> SegmentServer:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _accept(self) -> None:
        while not self._is_closing.is_set():
            try:
                peer, sockaddr = self._listener.accept()
            except OSError:  # the listener is closed, or there are too many open files
                self._is_closing.wait(0.05)
                continue
            self._begin(peer, sockaddr[0])

    def _begin(self, peer: socket.socket, host: str) -> None:
        """Starts the thread of an accepted connection, enforcing the limits on total and unauthenticated peers."""
        if self._tls is not None:
            try:
                peer = self._tls.wrap_socket(peer, server_side=True, do_handshake_on_connect=False)
            except OSError:  # the peer has already disconnected
                return peer.close()
        thread = threading.Thread(target=self._run_connection, args=(peer,), name="data-port-reader", daemon=True)
        with self._lock:
            has_capacity = len(self._peers) < CONNECTIONS_MAX
            if has_capacity:
                self._peers[peer] = thread
                self._unauthenticated[peer] = host
            if len(self._unauthenticated) > UNAUTHENTICATED_MAX:
                busiest_host = collections.Counter(self._unauthenticated.values()).most_common(1)[0][0]
                oldest = next(sock for sock, sock_host in self._unauthenticated.items() if sock_host == busiest_host)
                del self._unauthenticated[oldest]
                _interrupt(oldest)
        if not has_capacity:
            return peer.close()
        try:
            return thread.start()
        except RuntimeError:  # the system cannot create another thread
            return self._end(peer)

    def _run_connection(self, peer: socket.socket) -> None:
        try:
            # Disconnect a reader that violates the protocol, stalls or is gone. Retrying is up to the reader.
            with contextlib.suppress(OSError, MrcoreError):
                self._serve_requests(peer)
        finally:
            self._end(peer)

    def _end(self, peer: socket.socket) -> None:
        with self._lock:
            self._unauthenticated.pop(peer, None)
            del self._peers[peer]
            peer.close()

    def _serve_requests(self, peer: socket.socket) -> None:
        """Performs the TLS handshake and greeting, then serves requests until the peer disconnects or times out."""
        protocol = ServerEnd(os.urandom(NONCE_BYTES), self._key_of, self._binding)
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        peer.setsockopt(
            socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", *divmod(int(SEND_TIMEOUT_S * 1e6), 10**6))
        )
        peer.settimeout(REQUEST_S)
        deadline = time.monotonic() + REQUEST_S
        if self._tls is not None:
            peer.do_handshake()  # type: ignore[attr-defined]  # an SSLSocket
        peer.sendall(protocol.greeting)
        with contextlib.closing(ServedFile(self._proofs)) as file:
            while data := _receive(peer, deadline):
                for request in protocol.feed(data):
                    if peer in self._unauthenticated:  # it has proved that it holds a key
                        with self._lock:
                            self._unauthenticated.pop(peer, None)
                    # Without TLS, use a blocking socket, so that one sendfile call sends a whole range.
                    peer.settimeout(None if self._tls is None else SEND_TIMEOUT_S)
                    if isinstance(request, MemberMessage):
                        self._handle_member_message(peer, protocol, request)
                    else:
                        self._answer(peer, protocol, request, file)
                    deadline = time.monotonic() + (MEMBER_S if isinstance(request, MemberMessage) else REQUEST_S)

    def _key_of(self, job: str) -> bytes | None:
        source = self._jobs.get(job)
        return self._members.get(job) if source is None else source.key

    def _handle_member_message(self, peer: socket.socket, protocol: ServerEnd, message: MemberMessage) -> None:
        """Delivers a membership message, or acknowledges the empty message that opens a connection."""
        if message.key not in self._members.values():
            raise AuthenticationError("a peer with read-only access sent a membership message")
        if message.body:
            process_clock().receive(message.stamp)
            self._on_member_message(message.body)
        else:
            peer.sendall(protocol.answer(message, 0, Kind.HEARD))

    def _answer(self, peer: socket.socket, protocol: ServerEnd, request: Request, file: ServedFile) -> None:
        """Serves one request with a pooled buffer, or answers BUSY if all buffers are in use."""
        source = self._jobs.get(request.asked.job)
        if source is None:  # forget() was called after the request was authenticated
            raise InputError("the outputs of this job are gone")
        try:
            buffer = self._buffers.pop() or bytearray(BUFFER_BYTES)
        except IndexError:
            return peer.sendall(protocol.answer(request, 0, Kind.BUSY, BUSY_MS))
        try:
            if source.answer is not None:
                return source.answer(Outgoing(peer, buffer), protocol, request)
            return self.counts.add(
                "bytes_out", _send_files(Outgoing(peer, buffer), protocol, request, source.folder, file)
            )
        finally:
            self._buffers.append(buffer)


def _send_files(out: Outgoing, protocol: ServerEnd, request: Request, folder: bytes, file: ServedFile) -> int:
    """Answers a request for outputs, and returns the number of file bytes sent."""
    offset = request.fetch.offset
    remaining = request.fetch.bytes_max
    for index, name in enumerate(request.fetch.names):
        content = file.open(folder, name, request.fetch.partition, request.fetch.keys)
        if isinstance(content, Kind):
            out.put(protocol.answer(request, index, content))
        else:
            size = answer_body_size(content.size, offset, remaining)
            has_proof = isinstance(request.fetch, Prove) and request.fetch.partition != WHOLE
            proof = file.prove(request.fetch.partition) if has_proof else b""
            out.put(protocol.answer(request, index, Kind.FILE, content.size) + proof)
            for piece in content.cut(offset, size):
                out.put(piece) if isinstance(piece, bytes) else out.copy(content.fd, *piece)
            remaining -= size
        offset = 0
        if not remaining:
            break
    else:
        file.close()  # fully sent, so it need not stay open
    out.flush()
    return request.fetch.bytes_max - remaining


def _receive(peer: socket.socket, deadline: float) -> bytes:
    """Returns received bytes, or empty bytes if the peer has disconnected or the deadline has already passed."""
    remaining_s = deadline - time.monotonic()
    if remaining_s <= 0:
        return b""
    peer.settimeout(remaining_s)
    return peer.recv(RECEIVE_BYTES)


def _interrupt(peer: socket.socket) -> None:
    """Unblocks a connection's thread. Bypasses ``SSLSocket.shutdown``, which would drop TLS state that is in use."""
    with contextlib.suppress(OSError):
        socket.socket.shutdown(peer, socket.SHUT_RDWR)
