"""Reads a partition as it grows: a file, and all that it is rotated into.

What reads rows or text out of it knows where they end. A line that somebody is writing waits for its end.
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

    from mrcore.connectors.files.growing import Growing
    from mrcore.errors import MrcoreError

B = TypeVar("B")
_TOO_LONG = "a row that is too long for the memory of the stream, or a quote that is never closed"


class Opened(NamedTuple):
    """The present file of a partition, for those who look back in it.

    Attributes:
        fd, path: of the file as it is.
        packing: the format in which it is compressed; empty: it is not.
        padding: how many NUL bytes its text begins with.
    """

    fd: int
    path: bytes
    packing: str
    padding: int = 0


class FollowedFile(PartitionReader[B]):
    """A partition of files.

    Args:
        position: where to begin; None: at the beginning.
        records: number of records before the position.

    Attributes:
        complete: returns a batch with what the file itself does not have; None: it has all.
    """

    def __init__(self, lineage: Growing, position: Position | None, records: int = 0) -> None:
        super().__init__(records)
        self._lineage = lineage
        self._offset = lineage.open(position)
        self._tail = b""  # what stands behind the last record, when the last read found no record
        self.complete: Callable[[B], B] | None = None
        self._until: Position | None = None  # where a replay stops
        self._jumps_ahead: list[tuple[Position, int]] = []  # of the epoch that is read again; the next one is the last
        self._long: tuple[MrcoreError, int] | None = None  # the tail is too long: its error, and how far it has no end
        self._before_tail: tuple[Position | None, int] | None = None  # while it is taken: position and rows before it

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to read on here, although others are behind."""
        return self._lineage.is_costly_to_leave

    @property
    def position(self) -> Position | None:
        """Behind the last record that was read; None: there is no file yet."""
        return self._lineage.position(self._offset) if self._before_tail is None else self._before_tail[0]

    @property
    def has_moved(self) -> bool:
        """Whether a file was left since the last call of :meth:`take_position`."""
        return isinstance(self._lineage, Lineage) and bool(self._lineage.passed)

    def take_position(self) -> Position | None:
        """Returns the position for the journal: with the ends of the files that were left since the last call."""
        position = self.position
        lineage = self._lineage
        if position is None or not isinstance(lineage, Lineage):
            return position
        passed = tuple([end for end in lineage.passed if end.number < position.number])
        lineage.passed = []
        return msgspec.structs.replace(position, passed=passed)

    @property
    def can_halt(self) -> bool:
        """Whether :attr:`position` is right after a read has stopped before a row. Amid a tail, nobody knows it."""
        return self._before_tail is None or self._before_tail[1] == self.records + self.unreadable

    @property
    def file_key(self) -> tuple[int, int]:
        place = self.position
        return (0, 0) if place is None else (place.file.inode, place.file.born_ns)

    def cut(self, *, is_first: bool) -> bytes:
        place = self.take_position()
        if place is not None and is_first:
            place = msgspec.structs.replace(place, began=self._lineage.beginning)
        return b"" if place is None else msgspec.msgpack.encode(place)

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        """Also has the next reads skip the lines that were skipped when the same epoch was read first."""
        self._until = msgspec.msgpack.decode(position, type=Position) if position else None
        self._jumps_ahead = [(msgspec.msgpack.decode(place, type=Position), end) for place, end in jumps][::-1]

    def end_replay(self, *, is_finished: bool) -> None:
        self.catch_up(self._until, is_finished=is_finished)
        self.is_modified = _has_other_bytes(self._until, self.position)
        self._until = None

    def read(self, now_s: float, until: Position | None = None) -> Iterator[B]:
        """Yields the batches of one read, each valid until the next one. If there is none, it is at its end for now.

        Args:
            now_s: seconds since 1970.
            until: a position behind which nothing is read. It must not be before the present one.
        """
        until = until or self._until
        if until is not None and until.passed is not None and isinstance(self._lineage, Lineage):
            yield from self._read_again(self._lineage, (*until.passed, until))
            return
        while not self.is_finished:
            self._offset = self._offset or self._lineage.begin()
            before = self._offset
            stop = -1 if until is None else self._offset_of(until)
            records = self.records
            unreadable = self.unreadable
            if before != stop:
                yield from self._completed(self._take_or_jump(stop))
                self._taken += self._size_since(before)
            is_done = 0 <= stop <= self._offset
            if self._offset > before and (records, unreadable) == (self.records, self.unreadable) and not is_done:
                continue  # a window of empty lines is not the end
            if self._offset > before or before == stop:
                return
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
                if end in (End.NEXT, End.FINISHED) and self._tail:  # the file is complete: its last line needs no end
                    self._before_tail = before_tail
                    yield from self._take_last_line(file)
            finally:
                if fd >= 0:
                    os.close(fd)
            self.is_finished = end in (End.FINISHED, End.PAUSED)
            self._change_file()
            if end is End.LEFT:  # so that the old file's partition is found before newer rows move the watermark
                return

    def _read_again(self, lineage: Lineage, ends: Sequence[Position]) -> Iterator[B]:
        """Yields all batches up to the last of some positions, and leaves a file at each of the others."""
        for end, following in zip(ends, [*ends[1:], None], strict=True):
            if end.number < lineage.number:
                continue
            if lineage.go_to(end, is_at_start=not self._offset):
                self._change_file()
            if lineage.fd >= 0 and end.offset:
                yield from self._take_up_to(end)
            if following is not None:
                lineage.pass_by(end, is_followed=following.file.key != end.file.key)
                self._change_file()

    def _take_up_to(self, end: Position) -> Iterator[B]:
        self._offset = self._offset or self._lineage.begin(is_replay=True)
        stop = self._offset_of(end)
        before = -1
        while before < self._offset and not 0 <= stop <= self._offset:
            before = self._offset
            yield from self._completed(self._take_or_jump(stop))
            self._taken += self._size_since(before)
        if self._tail and end.is_complete and not 0 <= stop <= self._offset:
            self._tail = self._tail[: stop - self._offset] if stop >= 0 else self._tail
            offset = self._offset
            yield from self._take_last_line(Opened(self._lineage.fd, self._lineage.path, self._lineage.packing))
            self._offset = max(offset, stop)
            self._tail = b""
            self._long = None

    def _take_last_line(self, file: Opened) -> Iterator[B]:
        self._taken += len(self._tail)
        if self._long is None:
            yield from self._completed(self._take_tail(file))
        else:
            self._skip_line(file.path, self._tail, _TOO_LONG, self._long[0])

    def _completed(self, batches: Iterator[B]) -> Iterator[B]:
        return batches if self.complete is None else map(self.complete, batches)

    def _change_file(self) -> None:
        self._offset = 0
        self._tail = b""
        self._long = None
        self._before_tail = None
        self._begin_file()

    def catch_up(self, position: Position | None, *, is_finished: bool) -> None:
        """Goes on to a position of an earlier run, before which all rows were read.

        Args:
            is_finished: that run has found the end there, so this one ends whatever was written behind it since.

        Raises:
            InputError: there are rows before that which nobody has read.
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
        """The offset behind all that was there at the last read."""
        return self._offset + len(self._tail) if self._long is None else self._long[1]

    def _take_or_jump(self, stop: int) -> Iterator[B]:
        """Does what :meth:`_take` does, unless a line has to be skipped first."""
        jump = self._offset_of(self._jumps_ahead[-1][0]) if self._jumps_ahead else -1
        if jump == self._offset:
            self._offset = self._jumps_ahead.pop()[1]
            self._tail = b""
            self.unreadable += 1
        elif self._long is not None:
            self._find_end_of_line(*self._long)
        else:
            return self._take(jump if jump > self._offset else stop)
        return iter(())

    def _note_unread(self) -> None:
        """Notes that :attr:`bytes_max` has ended a read before the last line that is there."""
        self.is_at_end = False
        if isinstance(self._lineage, Lineage):
            self._lineage.note_unread()

    def _skip_long_line(self, text: bytearray, error: MrcoreError) -> None:
        """Skips the line at the offset, of whose row a full buffer has the beginning, as soon as it has an end."""
        bad = bad_rows.current()
        end = text.find(b"\n") + 1
        self._tail = bytes(text[: min(end or len(text), bad_rows.TEXT_BYTES)])
        if end or not (bad.skips_unreadable or bad.is_replaying):
            self._jump(self._offset + end, self._tail, _TOO_LONG, error)
        else:
            self._find_end_of_line(error, self._offset + len(text))

    def _find_end_of_line(self, error: MrcoreError, at: int) -> None:
        buffer = bytearray(bad_rows.TEXT_BYTES)
        while held := self._lineage.read_into(buffer, at):
            if end := buffer.find(b"\n", 0, held) + 1:
                self._jump(at + end, self._tail, _TOO_LONG, error)
                return
            at += held
        self._long = error, at

    def _jump(self, end: int, text: bytes, reason: str, error: MrcoreError) -> None:
        """Skips the text up to an offset, and notes that for a replay, which might decide otherwise."""
        self._skip_line(self._lineage.path, text, reason, error)
        if not bad_rows.current().is_replaying:
            self.jumps.append((msgspec.msgpack.encode(self.position), end))
        self._offset = end
        self._tail = b""
        self._long = None

    def _skip_line(self, path: bytes, text: bytes, reason: str, error: MrcoreError) -> None:
        if not bad_rows.current().skip_unreadable(bad_rows.row_at(path, self._offset, text, "", reason), lambda: error):
            raise Halted

    def _offset_of(self, position: Position) -> int:
        """Returns the offset of a position in the present file; -1: it is in another one."""
        return self._lineage.offset_of(position)

    def _size_since(self, offset: int) -> int:
        """Returns the bytes between an offset of the present file and the present one."""
        return self._offset - offset

    def _begin_file(self) -> None:
        """Called when the lineage has gone on to another file."""

    def _take(self, stop: int) -> Iterator[B]:
        """Yields what is there, up to a window, and moves the offset. If there is no record, keeps the tail.

        Args:
            stop: only records that begin before this offset are wanted; -1: all.
        """
        raise NotImplementedError

    def _take_tail(self, file: Opened) -> Iterator[B]:
        """Yields the tail as the last record of a complete file."""
        raise NotImplementedError


def _has_other_bytes(before: Position | None, now: Position | None) -> bool:
    """Whether two positions are the same place of one file, and different bytes precede it."""
    if before is None or now is None:
        return False
    is_same_place = (before.file.key, before.offset, before.checked) == (now.file.key, now.offset, now.checked)
    return is_same_place and before.check != now.check
