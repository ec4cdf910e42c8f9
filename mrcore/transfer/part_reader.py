"""Reads parts of datasets: from the disk of this machine if it has them, else from any worker that does.

The bytes of a part are the same everywhere, so a reader goes on at the next byte with another holder when one dies, or
finds its copy damaged. So copies that are damaged at different places still give all of the part.
"""

from __future__ import annotations

import collections
import contextlib
import threading
import time

from mrcore.errors import CorruptionError, InputError, MrcoreError, ProtocolError, shown
from mrcore.storage.outputs.checked_parts import CheckedFile
from mrcore.transfer.connection_pool import keep_connection, take_connection
from mrcore.transfer.remote_reader import CUT, PATIENCE_S, DataConnection, PortReader
from mrcore.wire.fetch_messages import WHOLE, Answer, Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.inputs.remote_files import RemoteFile, RemoteReader

PAUSE_S = 0.5
"""Between two rounds in which no holder has given anything."""


class _LacksError(ProtocolError):
    """A holder does not have the part, or not as it was."""


class PartReader:
    """A :class:`mrcore.storage.inputs.remote_files.RemoteReader`. It has one connection at a time.

    Args:
        file: the part. Each of its addresses is one way to a holder.
        path: as the user has it, for errors.
    """

    def __init__(self, file: RemoteFile, path: bytes) -> None:
        self.file = file
        self._path = path
        self._addresses = collections.deque(file.addresses)  # the next to ask first
        self._connection: DataConnection | None = None
        self._lock = threading.Lock()
        self._stored: CheckedFile | None = None
        if file.stored:
            with contextlib.suppress(InputError, CorruptionError):
                self._stored = CheckedFile(file.stored)

    def read(self, view: memoryview, offset: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.read`."""
        size = min(len(view), self.file.size - offset)
        if size <= 0:
            return 0

        done = 0
        while done < size:
            done += self._read_some(view[done:size], offset + done)
        return done

    def _read_some(self, view: memoryview, offset: int) -> int:
        """Reads as many bytes as one holder gives."""

        def ask(connection: DataConnection) -> int:
            answer = _check(connection.ask(WHOLE, self.file.number, offset, len(view)), Kind.FILE)
            done = 0
            try:
                while done < answer.behind:
                    done += connection.receive_some(view[done : answer.behind])
            except CUT:
                if not done:
                    raise
                self._hang_up()
            return done

        return self._try(lambda stored: stored.read_into(view, offset), ask)

    def count(self, byte: int, start: int, stop: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.count`."""
        if start >= stop:
            return 0
        return self._try(
            lambda stored: stored.count(byte, start, stop),
            lambda connection: _check(connection.ask(byte, self.file.number, start, stop - start), Kind.COUNT).value,
        )

    def check(self) -> None:
        """Does nothing: a part never changes. If somebody has removed its dataset, the next read says so."""

    def close(self) -> None:
        """Leaves the connection to the next reader, and closes the file."""
        if self._connection is not None:
            keep_connection(self._addresses[0], self.file.list, self._connection)
            self._connection = None
        if self._stored is not None:
            self._stored.close()
            self._stored = None

    def _hang_up(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _try(self, look: Callable[[CheckedFile], int], ask: Callable[[DataConnection], int]) -> int:
        """Looks on this disk, and then asks one holder after the other until there is an answer."""
        with self._lock:
            if self._stored is not None:
                try:
                    return look(self._stored)
                except (InputError, CorruptionError):  # its worker comes first among the holders, and notices, too
                    self._stored.close()
                    self._stored = None
            return self._ask_all(ask)

    def _ask_all(self, ask: Callable[[DataConnection], int]) -> int:
        give_up = time.monotonic() + PATIENCE_S
        lacking = dict[str, None]()
        failures = 0
        while True:
            address = self._addresses[0]
            self._connection = self._connection or take_connection(address, self.file.list)
            is_new = self._connection is None
            try:
                if self._connection is None:
                    self._connection = DataConnection(address, self.file.list, self.file.key)
                return ask(self._connection)
            except CUT as error:
                self._hang_up()
                if isinstance(error, _LacksError):
                    lacking[address] = None
                elif not is_new:
                    continue  # the other side ends a connection on which nothing was asked for a while
                self._addresses.rotate(-1)
                failures += 1
                is_round = failures % len(self._addresses) == 0
                if len(lacking) == len(self._addresses) or (is_round and time.monotonic() >= give_up):
                    raise InputError(
                        f"cannot read: {shown(self._path)}: no worker serves it: {error}: check that 'mrcore cluster "
                        "ls' still lists it, and start the workers that hold its parts"
                    ) from error
            except MrcoreError:
                self._hang_up()
                raise
            if is_round:
                time.sleep(PAUSE_S)


def _check(answer: Answer, wanted: Kind) -> Answer:
    if answer.kind in (Kind.MISSING, Kind.DAMAGED):
        raise _LacksError(f"its copy is {answer.kind.name.lower()}")
    if answer.kind is not wanted:
        raise ProtocolError(f"it answers with {answer.kind.name.lower()}")
    return answer


def open_reader(file: RemoteFile, path: bytes) -> RemoteReader:
    """Returns what reads a remote file, or a part of a dataset."""
    return PartReader(file, path) if file.hosts else PortReader(file, path)
