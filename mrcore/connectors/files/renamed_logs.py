"""Watches renamed logs that their lineages have left, because a writer may still append to them.

A lineage goes on as soon as a newer file has rows. What comes to the old file after that is read by a partition of its
own. That partition ends when the file rests, so that it holds no windows, and is found again when the file grows.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position
from mrcore.connectors.files.idle_timer import LONG_AGO_S
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.open_file import OpenFile, open_file
from mrcore.connectors.files.writers import Writer, Writers
from mrcore.errors import InputError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Sequence

    from mrcore.connectors.files.descriptors import Descriptors

KEPT = {Writer.NONE: 1, Writer.UNKNOWN: 8}
"""How many renamed files of one log are watched, by what is known of their writers. Open ones always are."""
_NAME = re.compile(rb"(?s)(.*) \(rotated, inode \d+\)")


def log_of(origin: bytes) -> bytes | None:
    """Returns the log whose renamed file a partition reads; None: the partition is an ordinary one."""
    found = _NAME.fullmatch(origin)
    return found[1] if found else None


class Renamed(msgspec.Struct):
    """A renamed log.

    Attributes:
        origin: the name of its partition.
        position: how far it was read. It is complete if nobody had the file open then.
        file: None: it is gone.
        seen: its size, and whether it had no writer, when its partition was last begun; None: it never was.
    """

    origin: bytes
    position: Position
    file: OpenFile | None
    seen: tuple[int, bool] | None = None


class RenamedLogs:
    """Keeps the files open, so that they can be read even after compression has deleted them.

    Attributes:
        has_news: whether a file with a writer was added since the last look.
    """

    def __init__(self, writers: Writers, descriptors: Descriptors, olddirs: Sequence[bytes]) -> None:
        self._writers = writers
        self._descriptors = descriptors
        self._olddirs = olddirs
        self._logs: dict[Key, Renamed] = {}  # the oldest first
        self.has_news = False

    def __contains__(self, key: Key) -> bool:
        return key in self._logs

    def add(self, log: bytes, position: Position, handle: bytes = b"") -> None:
        """Begins to watch a file, unless it is watched already.

        Args:
            handle: see :attr:`mrcore.connectors.files.open_file.OpenFile.handle`.
        """
        if position.file.key not in self._logs:
            origin = b"%b (rotated, inode %d)" % (log, position.file.inode)
            self._logs[position.file.key] = Renamed(origin, position, self._open(log, position, handle))
            self.has_news |= not position.is_complete

    def advance(self, position: Position) -> Position:
        """Takes note of how far a file was read, and returns the furthest position: a replay has no order."""
        one = self._logs.get(position.file.key)
        if one is None:
            return position
        if position.offset >= one.position.offset:
            one.position = position
        return one.position

    def position_of(self, origin: bytes) -> Position | None:
        """Returns how far the file of a partition was read; None: it is no partition of a watched file."""
        return next((one.position for one in self._logs.values() if one.origin == origin), None)

    def end(self, origin: bytes) -> None:
        """Takes note that a partition has ended. If its file is gone, it has read what there was in a copy."""
        if log_of(origin) is not None:
            self._logs = {key: one for key, one in self._logs.items() if one.origin != origin or one.file is not None}

    def forget(self, key: Key) -> None:
        """Stops watching a file."""
        if (one := self._logs.pop(key, None)) is not None and one.file is not None:
            one.file.close()

    def look(self, at_work: Container[bytes], now_s: float, *, is_last: bool) -> list[Renamed]:
        """Returns the files for which a partition is to begin, and forgets those to which nothing comes any more."""
        due = list[Renamed]()
        newer = dict[bytes | None, int]()
        self.has_news = False
        for key, one in reversed(list(self._logs.items())):
            rank = newer.get(log_of(one.origin), 0) + 1
            newer[log_of(one.origin)] = rank
            if one.origin in at_work:
                continue
            if one.file is None:  # its partition looks for a compressed copy
                due.append(one)
                continue
            writer = self._writers.of(one.file.fd, one.position.file.device)  # first: it may write, and then close
            status = one.file.status()
            is_closed = writer is Writer.NONE or (writer is Writer.UNKNOWN and _is_old(status, now_s))
            seen = status.size, is_closed or is_last
            has_more = status.size > one.position.offset
            if seen != one.seen and (has_more or not (one.seen or seen[1] or one.position.is_complete)):
                due.append(one)
                one.seen = seen
            elif status.size < one.position.offset or (is_closed and (not status.links or rank > KEPT[writer])):
                self.forget(key)
            elif is_closed and not has_more:
                one.position = msgspec.structs.replace(one.position, is_complete=True)
        return due[::-1]

    def state(self) -> list[tuple[bytes, Position]]:
        """Returns the log and the position of each file, for :meth:`restore`."""
        return [(log_of(one.origin) or b"", one.position) for one in self._logs.values()]

    def restore(self, state: Iterable[tuple[bytes, Position]]) -> None:
        """Watches the files of the program's last life."""
        for log, position in state:
            self.add(log, position)

    def close(self) -> None:
        """Closes all files."""
        for key in list(self._logs):
            self.forget(key)

    def _open(self, log: bytes, position: Position, handle: bytes) -> OpenFile | None:
        file = open_handle(handle, position) or LineageFinder(log, lambda status: True, self._olddirs).find(position)
        if file is not None:
            file.share(self._descriptors)
        return file


def open_handle(handle: bytes, position: Position) -> OpenFile | None:
    """Opens the file of a position through a descriptor of some process; None: that has been closed."""
    try:
        file = open_file(handle) if handle else None
    except InputError:
        return None
    if file is not None and file.file.key != position.file.key:
        file.close()
        return None
    if file is not None:
        file.path = position.path
    return file


def _is_old(status: FileStatus, now_s: float) -> bool:
    return now_s - status.written_ns / 1e9 > LONG_AGO_S
