"""Watches renamed logs after their readers have moved on, because a writer may still append to them.

A log's reader moves on as soon as a newer file has rows. A separate partition reads later writes to the old file. That
partition ends when the file is idle, so that it does not hold back the watermark, and restarts when the file grows.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position
from mrcore.connectors.files.idle_timer import LONG_AGO_S
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.open_file import OpenFile, open_file
from mrcore.connectors.files.writers import Writer, WriterDetector
from mrcore.errors import InputError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Sequence

    from mrcore.connectors.files.descriptors import DescriptorPool

WATCHED_FILES_MAX = {Writer.NONE: 1, Writer.UNKNOWN: 8}
"""How many renamed files of one log are watched, by writer status. Files open for writing are always watched."""
_NAME = re.compile(rb"(?s)(.*) \(rotated, inode \d+\)")


def log_of(origin: bytes) -> bytes | None:
    """Returns the log's path if ``origin`` names the partition of one of its renamed files, and otherwise None."""
    match = _NAME.fullmatch(origin)
    return match[1] if match else None


class Renamed(msgspec.Struct):
    """A renamed log.

    Attributes:
        origin: the name of its partition.
        position: how far it was read. It is marked complete if no process had the file open at that time.
        file: the open file, or None if it is gone.
        seen: its size, and whether it had no writer, when its partition last started; None if it never started.
    """

    origin: bytes
    position: Position
    file: OpenFile | None
    seen: tuple[int, bool] | None = None


class RenamedLogs:
    """Keeps renamed logs open, so that late writes can be read even after compression has deleted the files.

    Attributes:
        needs_scan: whether a file that still has a writer was added since the last scan.
    """

    def __init__(self, writers: WriterDetector, descriptors: DescriptorPool, olddirs: Sequence[bytes]) -> None:
        self._writers = writers
        self._descriptors = descriptors
        self._olddirs = olddirs
        self._logs: dict[Key, Renamed] = {}  # the oldest first
        self.needs_scan = False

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
            self.needs_scan |= not position.is_complete

    def advance(self, position: Position) -> Position:
        """Records how far a file was read, and returns its furthest position. A replay may report them out of order."""
        renamed = self._logs.get(position.file.key)
        if renamed is None:
            return position
        if position.offset >= renamed.position.offset:
            renamed.position = position
        return renamed.position

    def position_of(self, origin: bytes) -> Position | None:
        """Returns how far a partition's renamed file was read, or None if the partition has no watched file."""
        return next((renamed.position for renamed in self._logs.values() if renamed.origin == origin), None)

    def end(self, origin: bytes) -> None:
        """Records that a partition has ended. If its file is gone, stops watching it: any copy has now been read."""
        if log_of(origin) is not None:
            self._logs = {
                key: renamed
                for key, renamed in self._logs.items()
                if renamed.origin != origin or renamed.file is not None
            }

    def forget(self, key: Key) -> None:
        """Stops watching a file."""
        if (renamed := self._logs.pop(key, None)) is not None and renamed.file is not None:
            renamed.file.close()

    def poll(self, active_origins: Container[bytes], now_s: float, *, is_last: bool) -> list[Renamed]:
        """Returns the renamed files that need a new partition, and stops watching files that will not grow again."""
        to_read = list[Renamed]()
        count_by_log = dict[bytes | None, int]()
        self.needs_scan = False
        for key, renamed in reversed(list(self._logs.items())):
            rank = count_by_log.get(log_of(renamed.origin), 0) + 1
            count_by_log[log_of(renamed.origin)] = rank
            if renamed.origin in active_origins:
                continue
            if renamed.file is None:  # its partition searches for a compressed copy
                to_read.append(renamed)
                continue
            # Check for a writer before reading the size, because it may write and then close in between.
            writer = self._writers.of(renamed.file.fd, renamed.position.file.device)
            status = renamed.file.status()
            is_closed = writer is Writer.NONE or (writer is Writer.UNKNOWN and _is_old(status, now_s))
            file_state = status.size, is_closed or is_last
            has_more = status.size > renamed.position.offset
            if file_state != renamed.seen and (
                has_more or not (renamed.seen or file_state[1] or renamed.position.is_complete)
            ):
                to_read.append(renamed)
                renamed.seen = file_state
            elif status.size < renamed.position.offset or (
                is_closed and (not status.links or rank > WATCHED_FILES_MAX[writer])
            ):
                self.forget(key)
            elif is_closed and not has_more:
                renamed.position = msgspec.structs.replace(renamed.position, is_complete=True)
        return to_read[::-1]

    def state(self) -> list[tuple[bytes, Position]]:
        """Returns the log and the position of each file, for :meth:`restore`."""
        return [(log_of(renamed.origin) or b"", renamed.position) for renamed in self._logs.values()]

    def restore(self, state: Iterable[tuple[bytes, Position]]) -> None:
        """Resumes watching the files that :meth:`state` returned in the previous run."""
        for log, position in state:
            self.add(log, position)

    def close(self) -> None:
        """Closes all files."""
        for key in list(self._logs):
            self.forget(key)

    def _open(self, log: bytes, position: Position, handle: bytes) -> OpenFile | None:
        """Opens a renamed file through its ``/proc`` handle or by searching for it. Returns None if it is gone."""
        file = open_handle(handle, position) or LineageFinder(log, lambda status: True, self._olddirs).find(position)
        if file is not None:
            file.share(self._descriptors)
        return file


def open_handle(handle: bytes, position: Position) -> OpenFile | None:
    """Opens a position's file through a ``/proc/PID/fd`` path. Returns None if that descriptor has been closed."""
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
