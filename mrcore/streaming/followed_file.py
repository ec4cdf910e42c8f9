"""Reads a partition as it grows: a file, and all that it is rotated into.

What reads rows or text out of it knows where they end. A line that somebody is writing waits for its end.
"""

from __future__ import annotations

import math
import os
from typing import Generic, NamedTuple, TypeVar

from mrcore.errors import InputError, shown
from mrcore.streaming.sources.lineage import End

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.streaming.sources.base import Growing
    from mrcore.streaming.sources.identity import Position

B = TypeVar("B")


class Opened(NamedTuple):
    """The present file of a partition, for those who look back in it.

    Attributes:
        fd, path: of the file as it is.
        packing: the format in which it is compressed; empty: it is not.
    """

    fd: int
    path: bytes
    packing: str


class FollowedFile(Generic[B]):
    """A partition that is read in batches.

    Args:
        position: where to begin; None: at the beginning.
        records: number of records before the position.

    Attributes:
        records: number of records so far.
        lines: number of lines so far, if records are bytes of text; else None.
        is_finished: whether nothing will come any more.
        is_at_end: whether the last read is known to have taken all that was there.
        complete: returns a batch with what the file itself does not have.
    """

    def __init__(self, lineage: Growing, position: Position | None, records: int = 0) -> None:
        self._lineage, self.records = lineage, records
        self._offset = lineage.open(position)
        self._tail = b""  # what stands behind the last record, when the last read found no record
        self.is_finished = self.is_at_end = False
        self.complete: Callable[[B], B] = lambda batch: batch
        self._taken = 0
        self.lines: int | None = None

    def take_size(self) -> int:
        """Returns how many bytes were read since the last call; of a compressed file, those that it unpacks to."""
        taken, self._taken = self._taken, 0
        return taken

    @property
    def rows(self) -> int:
        """How many rows or lines were read so far."""
        return self.records if self.lines is None else self.lines

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to read on here, although others are behind."""
        return self._lineage.is_costly_to_leave

    @property
    def position(self) -> Position | None:
        """Behind the last record that was read; None: there is no file yet."""
        return self._lineage.position(self._offset)

    @property
    def beginning(self) -> Position | None:
        """Where the partition has begun; None: at its very beginning."""
        return self._lineage.beginning

    def read(self, now_s: float, until: Position | None = None) -> Iterator[B]:
        """Yields the batches of one read, each valid until the next one. If there is none, it is at its end for now.

        Args:
            now_s: seconds since 1970.
            until: a position behind which nothing is read. It must not be before the present one.
        """
        while not self.is_finished:
            before, stop = self._offset, -1 if until is None else self._offset_of(until)
            records = self.records
            if before != stop:
                yield from map(self.complete, self._take(stop))
                self._taken += self._size_since(before)
            if self._offset > before and self.records == records and not 0 <= stop <= self._offset:
                continue  # a window of empty lines or faulty rows is not the end
            if self._offset > before or before == stop:
                return
            lineage = self._lineage
            fd = os.dup(lineage.fd) if self._tail else -1  # because the lineage may close it
            file = Opened(fd, lineage.path, lineage.packing)
            try:
                end = self._lineage.end(self._end, now_s)
                if end is End.WAIT:
                    return
                if end is not End.TRUNCATED and self._tail:  # the file is complete: its last line needs no end
                    self._taken += len(self._tail)
                    yield from map(self.complete, self._take_tail(file))
            finally:
                if fd >= 0:
                    os.close(fd)
            self.is_finished = end is End.FINISHED
            self._offset, self._tail = 0, b""
            self._begin_file()

    def finish(self, position: Position | None) -> None:
        """Ends where an earlier run has found the end, whatever was written behind it since.

        Raises:
            InputError: there are rows before that which nobody has read.
        """
        if position is not None and self._offset_of(position) < 0:  # in a file behind the last one that had rows
            for _ in self.read(math.inf, position):
                raise InputError(
                    f"the input has more rows than it had: {shown(self._lineage.path)}: put the files back as they "
                    "were, or begin anew with another state and another output"
                )
        if not self.is_finished:
            self._lineage.end_at(position)
            self.is_finished, self._offset, self._tail = True, 0, b""
            self._begin_file()

    @property
    def _end(self) -> int:
        """The offset behind all that was there at the last read."""
        return self._offset + len(self._tail)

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
