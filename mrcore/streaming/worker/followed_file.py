"""Reads a partition as it grows: a file, and its successors after rotation.

Subclasses parse rows or text, and determine where records end. An unterminated last line (the *tail*) is held back
until the writer completes it.
"""

from __future__ import annotations

import math
import os
from typing import NamedTuple, TypeVar

import msgspec

from mrcore.connectors.files.identity import Position
from mrcore.connectors.files.lineage import End, Lineage
from mrcore.connectors.partitions import Halted, PartitionReader
from mrcore.errors import InputError, shown
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.connectors.files.growing import GrowingFiles
    from mrcore.errors import MrcoreError

B = TypeVar("B")
_TOO_LONG = "a row that is too long for the memory of the stream, or a quote that is never closed"


class Opened(NamedTuple):
    """The current file of a partition, for code that rereads earlier parts of it.

    Attributes:
        fd, path: the raw file on disk.
        packing: its compression format; empty if it is not compressed.
        padding: the number of NUL bytes at the start of its text.
    """

    fd: int
    path: bytes
    packing: str
    padding: int = 0


class FollowedFile(PartitionReader[B]):
    """The base class for readers of a growing, possibly rotated file.

    Args:
        position: where to start; None for the beginning.
        records: the number of records before that position.

    Attributes:
        complete: adds to a batch the columns that are not stored in the file; None if there are none.
    """

    def __init__(self, lineage: GrowingFiles, position: Position | None, records: int = 0) -> None:
        super().__init__(records)
        self._lineage = lineage
        self._offset = lineage.open(position)
        self._tail = b""  # the bytes after the last complete record, if the last read found no record
        self.complete: Callable[[B], B] | None = None
        self._until: Position | None = None  # where a replay stops
        # The lines that the replayed epoch skipped, as (position, end offset), the next one last.
        self._jumps_ahead: list[tuple[Position, int]] = []
        # Set if the tail is too long: its error, and the offset up to which no newline was found.
        self._long_line: tuple[MrcoreError, int] | None = None
        # While the tail is being parsed: the position and the row count before it.
        self._before_tail: tuple[Position | None, int] | None = None

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to keep reading this partition even if others lag in event time."""
        return self._lineage.is_costly_to_leave

    @property
    def position(self) -> Position | None:
        """The position after the last record read; None if there is no file yet."""
        return self._lineage.position(self._offset) if self._before_tail is None else self._before_tail[0]

    @property
    def has_moved(self) -> bool:
        """Whether the reader has moved to another file since the last :meth:`take_position`."""
        return isinstance(self._lineage, Lineage) and bool(self._lineage.passed)

    def take_position(self) -> Position | None:
        """Returns the position for the journal, including the ends of the files finished since the last call."""
        position = self.position
        lineage = self._lineage
        if position is None or not isinstance(lineage, Lineage):
            return position
        passed = tuple([end for end in lineage.passed if end.number < position.number])
        lineage.passed = []
        return msgspec.structs.replace(position, passed=passed)

    @property
    def can_halt(self) -> bool:
        """Whether :attr:`position` is exact after stopping before a bad row.

        It is inexact once some rows of the file's unterminated end have been consumed.
        """
        return self._before_tail is None or self._before_tail[1] == self.records + self.unreadable

    @property
    def file_key(self) -> tuple[int, int]:
        position = self.position
        return (0, 0) if position is None else (position.file.inode, position.file.born_ns)

    def cut(self, *, is_first: bool) -> bytes:
        """Returns the encoded position for the epoch's journal record, or empty bytes if there is no file yet."""
        position = self.take_position()
        if position is not None and is_first:
            position = msgspec.structs.replace(position, began=self._lineage.beginning)
        return b"" if position is None else msgspec.msgpack.encode(position)

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        """Limits reads to ``position``, and makes them skip the lines (``jumps``) that the first read skipped."""
        self._until = msgspec.msgpack.decode(position, type=Position) if position else None
        self._jumps_ahead = [
            (msgspec.msgpack.decode(jump_position, type=Position), end) for jump_position, end in jumps
        ][::-1]

    def end_replay(self, *, is_finished: bool) -> None:
        self.catch_up(self._until, is_finished=is_finished)
        self.is_modified = _has_other_bytes(self._until, self.position)
        self._until = None

    def read(self, now_s: float, until: Position | None = None) -> Iterator[B]:
        """Yields the batches of one read, each valid until the next. Yields none if there is no new input.

        Args:
            now_s: seconds since 1970.
            until: the position at which to stop. It must not precede the current position.
        """
        until = until or self._until
        if until is not None and until.passed is not None and isinstance(self._lineage, Lineage):
            yield from self._replay_files(self._lineage, (*until.passed, until))
            return
        while not self.is_finished:
            self._offset = self._offset or self._lineage.begin()
            before = self._offset
            stop = -1 if until is None else self._offset_of(until)
            records = self.records
            unreadable = self.unreadable
            if before != stop:
                yield from self._completed(self._take_or_jump(stop))
                self._bytes_read += self._size_since(before)
            is_done = 0 <= stop <= self._offset
            if self._offset > before and (records, unreadable) == (self.records, self.unreadable) and not is_done:
                continue  # a buffer of empty lines is not the end of the input
            if self._offset > before or before == stop:
                return
            # No complete record is left. The lineage decides whether to wait, retry or move to the next file.
            lineage = self._lineage
            fd = os.dup(lineage.fd) if self._tail else -1  # because the lineage may close it
            file = Opened(fd, lineage.path, lineage.packing)
            before_tail = (self.position, self.records + self.unreadable) if self._tail else None
            try:
                end = self._lineage.end(self._end, now_s, self._end - self._offset if self._tail else 0)
                if end is End.WAIT:
                    return
                if end is End.AGAIN:
                    continue
                # The file is complete, so its last line needs no newline.
                if end in (End.NEXT, End.FINISHED) and self._tail:
                    self._before_tail = before_tail
                    yield from self._take_last_line(file)
            finally:
                if fd >= 0:
                    os.close(fd)
            self.is_finished = end in (End.FINISHED, End.PAUSED)
            self._change_file()
            if end is End.LEFT:  # so that the old file's partition is found before newer rows move the watermark
                return

    def _replay_files(self, lineage: Lineage, ends: Sequence[Position]) -> Iterator[B]:
        """Yields all batches up to the last position in ``ends``, switching files at each earlier position."""
        for end, following in zip(ends, [*ends[1:], None], strict=True):
            if end.number < lineage.number:
                continue
            if lineage.go_to(end, is_at_start=not self._offset):
                self._change_file()
            if lineage.fd >= 0 and end.offset:
                yield from self._take_up_to(end)
            if following is not None:
                lineage.leave_file(end, is_followed=following.file.key != end.file.key)
                self._change_file()

    def _take_up_to(self, end: Position) -> Iterator[B]:
        """Yields the current file's batches up to ``end``, including an unterminated last line if it is complete."""
        self._offset = self._offset or self._lineage.begin(is_replay=True)
        stop = self._offset_of(end)
        before = -1
        while before < self._offset and not 0 <= stop <= self._offset:
            before = self._offset
            yield from self._completed(self._take_or_jump(stop))
            self._bytes_read += self._size_since(before)
        if self._tail and end.is_complete and not 0 <= stop <= self._offset:
            self._tail = self._tail[: stop - self._offset] if stop >= 0 else self._tail
            offset = self._offset
            yield from self._take_last_line(Opened(self._lineage.fd, self._lineage.path, self._lineage.packing))
            self._offset = max(offset, stop)
            self._tail = b""
            self._long_line = None

    def _take_last_line(self, file: Opened) -> Iterator[B]:
        """Yields the unterminated last line of a complete file, or skips it if it is too long."""
        self._bytes_read += len(self._tail)
        if self._long_line is None:
            yield from self._completed(self._take_tail(file))
        else:
            self._skip_line(file.path, self._tail, _TOO_LONG, self._long_line[0])

    def _completed(self, batches: Iterator[B]) -> Iterator[B]:
        """Adds to each batch the columns that are not stored in the file, if there are any."""
        return batches if self.complete is None else map(self.complete, batches)

    def _change_file(self) -> None:
        """Resets the per-file state for the next file."""
        self._offset = 0
        self._tail = b""
        self._long_line = None
        self._before_tail = None
        self._begin_file()

    def catch_up(self, position: Position | None, *, is_finished: bool) -> None:
        """Advances to a position from an earlier run. All rows before it must have been read already.

        Args:
            is_finished: whether the partition ended there in that run. It then ends now too, ignoring later writes.

        Raises:
            InputError: there are unread rows before the position.
        """
        if position is not None and (position.passed is not None or (is_finished and self._offset_of(position) < 0)):
            for _ in self.read(math.inf, position):
                raise InputError(
                    f"the input has more rows on replay: {shown(self._lineage.path)}: restore the files, or start over "
                    "with a new state and output"
                )
        if is_finished and not self.is_finished:
            self._lineage.end_at(position)
            self.is_finished = True
            self._change_file()

    @property
    def _end(self) -> int:
        """The end offset of the data seen by the last read."""
        return self._offset + len(self._tail) if self._long_line is None else self._long_line[1]

    def _take_or_jump(self, stop: int) -> Iterator[B]:
        """Returns the next batches, unless the next line must be skipped, in which case it returns none.

        A line is skipped if it is too long, or in a replay if the original read skipped it.
        """
        jump = self._offset_of(self._jumps_ahead[-1][0]) if self._jumps_ahead else -1
        if jump == self._offset:
            self._offset = self._jumps_ahead.pop()[1]
            self._tail = b""
            self.unreadable += 1
        elif self._long_line is not None:
            self._find_end_of_line(*self._long_line)
        else:
            return self._read_available(jump if jump > self._offset else stop)
        return iter(())

    def _note_unread(self) -> None:
        """Records that :attr:`bytes_max` ended a read before the last available line."""
        self.is_at_end = False
        if isinstance(self._lineage, Lineage):
            self._lineage.note_unread()

    def _skip_long_line(self, text: bytearray, error: MrcoreError) -> None:
        """Skips the current line, whose row overflows the buffer ``text``, as soon as its newline is found."""
        bad = bad_rows.current()
        end = text.find(b"\n") + 1
        self._tail = bytes(text[: min(end or len(text), bad_rows.TEXT_BYTES)])
        if end or not (bad.skips_unreadable or bad.is_replaying):
            self._jump(self._offset + end, self._tail, _TOO_LONG, error)
        else:
            self._find_end_of_line(error, self._offset + len(text))

    def _find_end_of_line(self, error: MrcoreError, offset: int) -> None:
        """Searches from ``offset`` for the end of an overlong line and skips it, or saves the search position."""
        buffer = bytearray(bad_rows.TEXT_BYTES)
        while bytes_read := self._lineage.read_into(buffer, offset):
            if end := buffer.find(b"\n", 0, bytes_read) + 1:
                self._jump(offset + end, self._tail, _TOO_LONG, error)
                return
            offset += bytes_read
        self._long_line = error, offset

    def _jump(self, end: int, text: bytes, reason: str, error: MrcoreError) -> None:
        """Skips to the offset ``end``, and records the skip so that a replay makes the same decision."""
        self._skip_line(self._lineage.path, text, reason, error)
        if not bad_rows.current().is_replaying:
            self.jumps.append((msgspec.msgpack.encode(self.position), end))
        self._offset = end
        self._tail = b""
        self._long_line = None

    def _skip_line(self, path: bytes, text: bytes, reason: str, error: MrcoreError) -> None:
        """Reports the current line as unparsable, and raises Halted if it may not be skipped."""
        if not bad_rows.current().skip_unreadable(bad_rows.row_at(path, self._offset, text, "", reason), lambda: error):
            raise Halted

    def _offset_of(self, position: Position) -> int:
        """Returns the offset of a position in the current file, or -1 if it is in another file."""
        return self._lineage.offset_of(position)

    def _size_since(self, offset: int) -> int:
        """Returns the number of bytes read since ``offset`` in the current file."""
        return self._offset - offset

    def _begin_file(self) -> None:
        """A hook that is called after the reader has moved to the partition's next file."""

    def _read_available(self, stop: int) -> Iterator[B]:
        """Yields up to one buffer of records, and advances the offset.

        If there is no complete record, it stores the remaining bytes in ``_tail``.

        Args:
            stop: only records that begin before this offset are read; -1 means no limit.
        """
        raise NotImplementedError

    def _take_tail(self, file: Opened) -> Iterator[B]:
        """Yields the unterminated last line of a complete file as a record."""
        raise NotImplementedError


def _has_other_bytes(before: Position | None, now: Position | None) -> bool:
    """Returns whether two positions have the same file and offset, but different bytes before them."""
    if before is None or now is None:
        return False
    is_same_place = (before.file.key, before.offset, before.checked) == (now.file.key, now.offset, now.checked)
    return is_same_place and before.check != now.check
