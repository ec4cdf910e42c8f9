"""The data port of a worker: gives outputs that are in its folders to those that hold the key of their job.

Readers ask for whole files, or for one partition of run files (``docs/reference/formats/fetch.md``). Of a run file,
only the footer is read for that; its blocks go from the page cache to the network as they are.

Each connection has a thread. It waits in system calls most of the time, and these release the interpreter's lock. Up to
``STREAMS_MAX`` requests are answered at a time, and to others the server says when to ask again.

Members of the cluster say things to each other here, too (:mod:`mrcore.wire.member_messages`). The server passes these
on, and answers only the first one.

What an unauthenticated peer can do: hold a connection for ``REQUEST_S`` seconds, and make the server keep one frame of
60 KiB. When there are too many unauthenticated peers, the oldest goes, of those from the host that has the most. So
however many connections one of them opens, readers get through. What a reader can have is in
:mod:`mrcore.transfer.served_file`.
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
    Prove,
    Request,
    ServerEnd,
    Told,
    bytes_behind,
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
UNAUTHENTICATED_MAX = 256  # of these, so many at most that have not asked for anything with a key
REQUEST_S = 10  # from the last answer, or the beginning, until a whole request is there
MEMBER_S = 60  # in which a member has to say something
TAKE_S = 10  # in which a reader has to take something
BUSY_MS = 200
RECEIVE_BYTES = 64 << 10


class Held(NamedTuple):
    """The outputs of one job: all that have the name of one, in a folder. Or what somebody else gives."""

    key: bytes
    folder: bytes
    answer: Answerer | None = None


class SegmentServer:
    """Listens in threads of its own until it is closed; a context manager that does.

    Args:
        listener: a listening TCP socket, which the server closes.
        tls: without it, whoever hears the network can read the files, but not ask for any.
        binding: SHA-256 of the certificate of ``tls``, in DER.

    Attributes:
        counts: has the bytes of outputs that it has sent; the fetchers of the same worker count there, too.
    """

    def __init__(self, listener: socket.socket, tls: ssl.SSLContext | None = None, binding: bytes = UNBOUND) -> None:
        self._listener = listener
        self._tls = tls
        self._binding = binding
        self.counts = TransferCounts()
        self._jobs: dict[str, Held] = {}
        self._members: dict[str, bytes] = {}  # keys by the names for which they stand
        self._hear: Callable[[bytes], None] = lambda body: None
        self._buffers: list[bytearray | None] = [None] * STREAMS_MAX  # each stream needs one; made when first needed
        self._lock = threading.Lock()
        self._proofs = Proofs()
        self._peers: dict[socket.socket, threading.Thread] = {}
        self._unauthenticated: dict[socket.socket, str] = {}  # and their hosts, the oldest first
        self._is_closing = threading.Event()
        self._accepting = threading.Thread(target=self._accept, name="data-port", daemon=True)
        self._accepting.start()

    def serve(self, job: str, key: bytes, folder: bytes) -> None:
        """Gives outputs in a folder to those that hold a key, which has ``KEY_BYTES`` bytes that nobody can guess."""
        assert len(key) == KEY_BYTES
        self._jobs[job] = Held(key, folder)

    def serve_inputs(self, name: str, key: bytes, inputs: Sequence[ListedFile]) -> None:
        """Gives the input files on a list to those that hold a key."""
        self.serve_by(name, key, functools.partial(answer_input, files=inputs))

    def serve_by(self, name: str, key: bytes, answer: Answerer) -> None:
        """Has requests of those that hold a key answered by a function, on the thread of their connection."""
        self._jobs[name] = Held(key, b"", answer)

    def hear_members(self, keys: Mapping[str, bytes], hear: Callable[[bytes], None]) -> None:
        """Passes on what members say that hold one of some keys. ``hear`` is called on any thread, and may not wait."""
        self._hear = hear
        self._members = dict(keys)

    def forget(self, job: str) -> None:
        """Gives nothing of a job any more. An answer that has begun goes on."""
        self._jobs.pop(job, None)

    def close(self) -> None:
        """Closes all connections, and returns when no thread is left."""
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
                peer, place = self._listener.accept()
            except OSError:  # it is closed, or there are too many open files
                self._is_closing.wait(0.05)
                continue
            self._begin(peer, place[0])

    def _begin(self, peer: socket.socket, host: str) -> None:
        if self._tls is not None:
            try:
                peer = self._tls.wrap_socket(peer, server_side=True, do_handshake_on_connect=False)
            except OSError:  # it is gone already
                return peer.close()
        thread = threading.Thread(target=self._look_after, args=(peer,), name="data-port-reader", daemon=True)
        with self._lock:
            is_welcome = len(self._peers) < CONNECTIONS_MAX
            if is_welcome:
                self._peers[peer] = thread
                self._unauthenticated[peer] = host
            if len(self._unauthenticated) > UNAUTHENTICATED_MAX:
                most = collections.Counter(self._unauthenticated.values()).most_common(1)[0][0]
                oldest = next(one for one, its in self._unauthenticated.items() if its == most)
                del self._unauthenticated[oldest]
                _interrupt(oldest)
        if not is_welcome:
            return peer.close()
        try:
            return thread.start()
        except RuntimeError:  # the system has no thread for it
            return self._end(peer)

    def _look_after(self, peer: socket.socket) -> None:
        try:
            # A reader that breaks the rules, stalls or is gone loses its connection. It knows what to do then.
            with contextlib.suppress(OSError, MrcoreError):
                self._converse(peer)
        finally:
            self._end(peer)

    def _end(self, peer: socket.socket) -> None:
        with self._lock:
            self._unauthenticated.pop(peer, None)
            del self._peers[peer]
            peer.close()

    def _converse(self, peer: socket.socket) -> None:
        end = ServerEnd(os.urandom(NONCE_BYTES), self._key_of, self._binding)
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", *divmod(int(TAKE_S * 1e6), 10**6)))
        peer.settimeout(REQUEST_S)
        deadline = time.monotonic() + REQUEST_S
        if self._tls is not None:
            peer.do_handshake()  # type: ignore[attr-defined]  # an SSLSocket
        peer.sendall(end.greeting)
        with contextlib.closing(ServedFile(self._proofs)) as file:
            while data := _receive(peer, deadline):
                for request in end.feed(data):
                    if peer in self._unauthenticated:  # it has proved that it holds a key
                        with self._lock:
                            self._unauthenticated.pop(peer, None)
                    # Without TLS, the kernel waits for the reader: one call sends a whole range.
                    peer.settimeout(None if self._tls is None else TAKE_S)
                    if isinstance(request, Told):
                        self._listen(peer, end, request)
                    else:
                        self._answer(peer, end, request, file)
                    deadline = time.monotonic() + (MEMBER_S if isinstance(request, Told) else REQUEST_S)

    def _key_of(self, job: str) -> bytes | None:
        held = self._jobs.get(job)
        return self._members.get(job) if held is None else held.key

    def _listen(self, peer: socket.socket, end: ServerEnd, told: Told) -> None:
        if told.key not in self._members.values():
            raise AuthenticationError("a peer with read-only access sent a membership message")
        if told.body:
            process_clock().receive(told.stamp)
            self._hear(told.body)
        else:
            peer.sendall(end.answer(told, 0, Kind.HEARD))

    def _answer(self, peer: socket.socket, end: ServerEnd, request: Request, file: ServedFile) -> None:
        held = self._jobs.get(request.asked.job)
        if held is None:  # it was forgotten just now
            raise InputError("the outputs of this job are gone")
        try:
            buffer = self._buffers.pop() or bytearray(BUFFER_BYTES)
        except IndexError:
            return peer.sendall(end.answer(request, 0, Kind.BUSY, BUSY_MS))
        try:
            if held.answer is not None:
                return held.answer(Outgoing(peer, buffer), end, request)
            return self.counts.add("bytes_out", _send_files(Outgoing(peer, buffer), end, request, held.folder, file))
        finally:
            self._buffers.append(buffer)


def _send_files(out: Outgoing, end: ServerEnd, request: Request, folder: bytes, file: ServedFile) -> int:
    """Answers a request for outputs; returns how many bytes of them it has sent."""
    offset = request.fetch.offset
    left = request.fetch.bytes_max
    for place, name in enumerate(request.fetch.names):
        found = file.open(folder, name, request.fetch.partition, request.fetch.keys)
        if isinstance(found, Kind):
            out.put(end.answer(request, place, found))
        else:
            size = bytes_behind(found.size, offset, left)
            has_proof = isinstance(request.fetch, Prove) and request.fetch.partition != WHOLE
            proof = file.prove(request.fetch.partition) if has_proof else b""
            out.put(end.answer(request, place, Kind.FILE, found.size) + proof)
            for piece in found.cut(offset, size):
                out.put(piece) if isinstance(piece, bytes) else out.copy(found.fd, *piece)
            left -= size
        offset = 0
        if not left:
            break
    else:
        file.close()  # the reader has all of it
    out.flush()
    return request.fetch.bytes_max - left


def _receive(peer: socket.socket, deadline: float) -> bytes:
    """Returns bytes of a reader; none if it has ended the connection or is too slow."""
    left = deadline - time.monotonic()
    if left <= 0:
        return b""
    peer.settimeout(left)
    return peer.recv(RECEIVE_BYTES)


def _interrupt(peer: socket.socket) -> None:
    """Ends what a thread waits for on a connection. The method of an SSLSocket would take its state away from there."""
    with contextlib.suppress(OSError):
        socket.socket.shutdown(peer, socket.SHUT_RDWR)
