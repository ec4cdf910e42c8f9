"""Reads files on other machines through their workers' data ports; see :mod:`mrcore.storage.inputs.remote_files`.

The reader reconnects after a broken connection, so it survives a restart of the worker.
"""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time

from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, shown, unreadable
from mrcore.net.port_tls import binding_of, dialler_context
from mrcore.storage.inputs.mapped import changed
from mrcore.wire.cluster_fields import PLAIN
from mrcore.wire.fetch_messages import ANSWER_BYTES, GREETING_BYTES, NONCE_BYTES, WHOLE, Answer, Kind, ReaderEnd
from mrcore.wire.greetings import UNBOUND

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.inputs.remote_files import RemoteFile

DIAL_S = 5.0
SILENCE_S = 20.0
"""The receive timeout. Counting the bytes of a split takes the server only a fraction of it."""
RETRY_TIMEOUT_S = 30.0
"""How long to retry a read. This covers a worker's restart, or a network outage as long as a lease."""
_PAUSE_S = 0.5
CONNECTION_ERRORS = (OSError, ProtocolError, AuthenticationError)  # errors after which a new connection may succeed


class PortReader:
    """A :class:`mrcore.storage.inputs.remote_files.RemoteReader` for a worker's file, with one connection at a time.

    Args:
        file: the file and its location.
        path: the path as the user wrote it, for error messages.
    """

    def __init__(self, file: RemoteFile, path: bytes) -> None:
        self.file = file
        self._path = path
        self._connection: DataConnection | None = None
        self._lock = threading.Lock()

    def read(self, view: memoryview, offset: int) -> int:
        """Fills ``view`` with the file's bytes from ``offset``, and returns their number, which is less at the end."""
        size = min(len(view), self.file.size - offset)
        if size <= 0:
            return 0

        def ask(connection: DataConnection) -> int:
            answer = _check(connection.ask(WHOLE, self.file.number, offset, size), Kind.FILE, self._path)
            connection.receive(view[: answer.behind])
            return answer.behind

        return self._try(ask)

    def count(self, byte: int, start: int, stop: int) -> int:
        """Returns how often a byte value occurs in the file between ``start`` and ``stop``."""
        if start >= stop:
            return 0
        return self._try(
            lambda connection: (
                _check(connection.ask(byte, self.file.number, start, stop - start), Kind.COUNT, self._path).value
            )
        )

    def check(self) -> None:
        """Raises InputError if the file has changed since it was listed. Does nothing if the worker is unreachable."""
        try:
            with contextlib.closing(_dial(self.file)) as connection:
                _check(connection.ask(0, self.file.number, 0, 1), Kind.COUNT, self._path)
        except CONNECTION_ERRORS:
            return

    def close(self) -> None:
        """Closes the connection, if there is one."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _try(self, ask: Callable[[DataConnection], int]) -> int:
        """Returns the result of ``ask``, reconnecting and retrying for up to ``RETRY_TIMEOUT_S``."""
        deadline = time.monotonic() + RETRY_TIMEOUT_S
        while True:
            with self._lock:
                is_new = self._connection is None
                try:
                    if self._connection is None:
                        self._connection = _dial(self.file)
                    return ask(self._connection)
                except CONNECTION_ERRORS as error:
                    self.close()
                    if is_new and time.monotonic() >= deadline:
                        raise unreadable(
                            f"cannot read: {shown(self._path)}: the worker on {self.file.host} does not answer: "
                            f"{error}: start it, and run the job again"
                        ) from error
                except MrcoreError:
                    self.close()
                    raise
            if is_new:  # no pause for a reused connection, which the server may have closed as idle
                time.sleep(_PAUSE_S)


def _check(answer: Answer, expected: Kind, path: bytes) -> Answer:
    """Returns the answer if it has the expected kind, and raises otherwise. After BUSY, it first waits as requested."""
    if answer.kind is Kind.BUSY:
        time.sleep(answer.value / 1000)
        raise ConnectionAbortedError("the worker is busy")
    if answer.kind is Kind.MISSING:
        raise changed(path)
    if answer.kind is not expected:
        raise ProtocolError(f"the worker answers with {answer.kind.name.lower()}, expected {expected.name.lower()}")
    return answer


def _dial(file: RemoteFile) -> DataConnection:
    """Returns a connection to the first reachable address of a file, or raises the last error."""
    last_error: Exception = ProtocolError("the worker has no address")
    for address in file.addresses:
        try:
            return DataConnection(address, file.list, file.key)
        except CONNECTION_ERRORS as error:
            last_error = error
    raise last_error


class DataConnection:
    """A blocking connection to a data port. Its methods raise the errors in :data:`CONNECTION_ERRORS`."""

    def __init__(self, address: str, job: str, key: bytes) -> None:
        host, _, port = address.removeprefix(PLAIN).rpartition(":")
        self._peer = socket.create_connection((host.strip("[]"), int(port)), DIAL_S)
        try:
            self._peer.settimeout(SILENCE_S)
            self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            binding = UNBOUND if address.startswith(PLAIN) else self._start_tls(host.strip("[]"))
            self._end = ReaderEnd(job, key, os.urandom(NONCE_BYTES), binding)
            self._peer.sendall(self._end.greeting)
            self._end.greet(self._receive(GREETING_BYTES))
        except BaseException:
            self._peer.close()
            raise

    def _start_tls(self, host: str) -> bytes:
        """Performs the TLS handshake, and returns the hash of the server's certificate."""
        peer = dialler_context().wrap_socket(self._peer, server_hostname=host)
        self._peer = peer
        return binding_of(peer)

    def ask(self, partition: int, number: int, offset: int, bytes_max: int) -> Answer:
        """Requests the file with index ``number`` in the list, and returns the header of the answer."""
        self._peer.sendall(self._end.ask(partition, [str(number)], offset, bytes_max))
        return self.answer()

    def give(self, part: int, upload: str, size: int, data: bytes, check: bytes = b"") -> None:
        """Sends a piece of a part (:class:`mrcore.wire.fetch_messages.Store`), and does not wait for the answer."""
        self._peer.sendall(self._end.give(part, upload, size, data, check))

    def answer(self) -> Answer:
        """Returns the header of the next answer."""
        return self._end.answer(self._receive(ANSWER_BYTES))

    def set_timeout(self, silence_s: float) -> None:
        """Sets the socket's timeout in seconds."""
        self._peer.settimeout(silence_s)

    def _receive(self, size: int) -> bytes:
        data = bytearray(size)
        with memoryview(data) as view:
            self.receive(view)
        return bytes(data)

    def receive(self, view: memoryview) -> None:
        """Receives exactly enough bytes to fill the buffer."""
        filled = 0
        while filled < len(view):
            filled += self.receive_some(view[filled:])

    def receive_some(self, view: memoryview) -> int:
        """Receives at least one byte into the buffer, and returns the number received."""
        count = self._peer.recv_into(view)
        if not count:
            raise ProtocolError("the worker closed the connection")
        return count

    def close(self) -> None:
        """Closes the connection."""
        self._peer.close()
