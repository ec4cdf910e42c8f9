"""Reads files on the disks of other machines, by the data ports of the workers there; see
:mod:`mrcore.storage.inputs.remote_files`.

If a connection breaks, the reader goes on with another one. So a worker that is started again is not missed.
"""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time

from mrcore.errors import AuthenticationError, InputError, MrcoreError, ProtocolError, shown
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
"""How long the other side may send nothing. It counts the bytes of a split in a fraction of that."""
PATIENCE_S = 30.0
"""How long a file is asked for again before that is an error. A worker that is started again is back by then, and so is
one whose network was cut for as long as a lease."""
_PAUSE_S = 0.5
CUT = (OSError, ProtocolError, AuthenticationError)  # of a connection: another one may do better


class PortReader:
    """A :class:`mrcore.storage.inputs.remote_files.RemoteReader`. It has one connection at a time.

    Args:
        file: where it is.
        path: as the user has it, for errors.
    """

    def __init__(self, file: RemoteFile, path: bytes) -> None:
        self.file = file
        self._path = path
        self._connection: DataConnection | None = None
        self._lock = threading.Lock()

    def read(self, view: memoryview, offset: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.read`."""
        size = min(len(view), self.file.size - offset)
        if size <= 0:
            return 0

        def ask(connection: DataConnection) -> int:
            answer = _check(connection.ask(WHOLE, self.file.number, offset, size), Kind.FILE, self._path)
            connection.receive(view[: answer.behind])
            return answer.behind

        return self._try(ask)

    def count(self, byte: int, start: int, stop: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.count`."""
        if start >= stop:
            return 0
        return self._try(
            lambda connection: (
                _check(connection.ask(byte, self.file.number, start, stop - start), Kind.COUNT, self._path).value
            )
        )

    def check(self) -> None:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.check`."""
        try:
            with contextlib.closing(_dial(self.file)) as connection:
                _check(connection.ask(0, self.file.number, 0, 1), Kind.COUNT, self._path)
        except CUT:
            return

    def close(self) -> None:
        """Ends the connection, if there is one."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _try(self, ask: Callable[[DataConnection], int]) -> int:
        """Asks on the connection that is there, or on a new one, until there is an answer."""
        give_up = time.monotonic() + PATIENCE_S
        while True:
            with self._lock:
                is_new = self._connection is None
                try:
                    if self._connection is None:
                        self._connection = _dial(self.file)
                    return ask(self._connection)
                except CUT as error:
                    self.close()
                    if is_new and time.monotonic() >= give_up:
                        raise InputError(
                            f"cannot read: {shown(self._path)}: the worker on {self.file.host} does not answer: "
                            f"{error}: start it, and run the job again"
                        ) from error
                except MrcoreError:
                    self.close()
                    raise
            if is_new:  # the other side ends a connection on which nothing was asked for a while
                time.sleep(_PAUSE_S)


def _check(answer: Answer, wanted: Kind, path: bytes) -> Answer:
    """Returns an answer of the wanted kind."""
    if answer.kind is Kind.BUSY:
        time.sleep(answer.value / 1000)
        raise ConnectionAbortedError("it is busy")
    if answer.kind is Kind.MISSING:
        raise changed(path)
    if answer.kind is not wanted:
        raise ProtocolError(f"it answers with {answer.kind.name.lower()}")
    return answer


def _dial(file: RemoteFile) -> DataConnection:
    last: Exception = ProtocolError("it has no address")
    for address in file.addresses:
        try:
            return DataConnection(address, file.list, file.key)
        except CUT as error:
            last = error
    raise last


class DataConnection:
    """A connection to a data port. Its errors are those of :data:`CUT`."""

    def __init__(self, address: str, job: str, key: bytes) -> None:
        host, _, port = address.removeprefix(PLAIN).rpartition(":")
        self._peer = socket.create_connection((host.strip("[]"), int(port)), DIAL_S)
        try:
            self._peer.settimeout(SILENCE_S)
            self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            binding = UNBOUND if address.startswith(PLAIN) else self._agree(host.strip("[]"))
            self._end = ReaderEnd(job, key, os.urandom(NONCE_BYTES), binding)
            self._peer.sendall(self._end.greeting)
            self._end.greet(self._receive(GREETING_BYTES))
        except BaseException:
            self._peer.close()
            raise

    def _agree(self, host: str) -> bytes:
        """Begins TLS, and returns the binding."""
        peer = dialler_context().wrap_socket(self._peer, server_hostname=host)
        self._peer = peer
        return binding_of(peer)

    def ask(self, partition: int, number: int, offset: int, bytes_max: int) -> Answer:
        """Sends a request, and returns the head of its answer."""
        self._peer.sendall(self._end.ask(partition, [str(number)], offset, bytes_max))
        return self.answer()

    def give(self, part: int, upload: str, size: int, data: bytes, check: bytes = b"") -> None:
        """Sends a piece of a part (:class:`mrcore.wire.fetch_messages.Store`), and does not wait for the answer."""
        self._peer.sendall(self._end.give(part, upload, size, data, check))

    def answer(self) -> Answer:
        """Returns the head of the next answer."""
        return self._end.answer(self._receive(ANSWER_BYTES))

    def wait_longer(self, silence_s: float) -> None:
        """Lets the other side be silent for so long from now on."""
        self._peer.settimeout(silence_s)

    def _receive(self, size: int) -> bytes:
        data = bytearray(size)
        with memoryview(data) as view:
            self.receive(view)
        return bytes(data)

    def receive(self, view: memoryview) -> None:
        """Fills a buffer with the bytes that follow."""
        at = 0
        while at < len(view):
            at += self.receive_some(view[at:])

    def receive_some(self, view: memoryview) -> int:
        """Fills the beginning of a buffer with the bytes that are there, and returns how many: at least one."""
        count = self._peer.recv_into(view)
        if not count:
            raise ProtocolError("it closed the connection")
        return count

    def close(self) -> None:
        """Ends the connection."""
        self._peer.close()
