"""Reads the rows of a partition whose files are columnar, in batches of columns.

Such a file has no rows before it is complete, and is then read by the reader of batch jobs. So a position has the size
of the file, behind which it must not have changed, and the number of rows that were read.
"""

from __future__ import annotations

import functools
import os
from typing import cast

import msgspec

from mrcore.connectors.partitions import Halted
from mrcore.engine.python.letter_text import text_of
from mrcore.engine.scan.bad_values import BadValue
from mrcore.engine.scan.row_reader import reader_of
from mrcore.engine.skipped_rows import SkippedRow
from mrcore.errors import InputError, shown
from mrcore.formats.row_form import file_format
from mrcore.storage.filesystem.files import reading
from mrcore.streaming.worker import bad_rows
from mrcore.streaming.worker.followed_file import FollowedFile, Opened

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.files.growing import Growing
    from mrcore.connectors.files.identity import Position
    from mrcore.engine.scan.parquet_rows import ParquetReader, Segment
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.values.columns import Columns


class FollowedTables(FollowedFile["Columns"]):
    """The rows of one partition; see :class:`mrcore.streaming.worker.followed_file.FollowedFile`. Its offsets are rows.

    Args:
        memory: bytes of the worker, of which the pages of a file may take a part.
    """

    def __init__(
        self, lineage: Growing, source: RowSource, memory: int, position: Position | None, records: int = 0
    ) -> None:
        super().__init__(lineage, position, records)
        self._source = source
        self._format = file_format(source.form)
        self._memory = memory
        self._size = self._offset  # bytes of the present file, if it is complete; 0: it is not
        self._is_read = self._size > 0 and (position is None or position.inner < 0)  # whether no rows are left in it
        self._offset = position.inner if self._size and position is not None and not self._is_read else 0
        self._scan: Iterator[tuple[Columns, bool]] | None = None  # of the present file; see _scan_file()
        self._scan_stop = -1  # the row before which that ends
        self._last: tuple[bytes, Segment, Columns | None] | None = None  # the file, segment and columns last read
        self._rows = 0  # of the last batch of columns

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """See :class:`mrcore.streaming.worker.followed_file.FollowedFile`, as for the other method."""
        index -= self._rows
        return self._row_at(self._offset + index), self.records + self.unreadable + index

    def go_back(self, index: int) -> None:
        self._offset = self._offset + index - self._rows
        self.records = self.records + index - self._rows
        self._is_read = False

    def _row_at(self, number: int, column: str = "", reason: str = "") -> SkippedRow:
        """Returns the letter for a row of the file that is in the last batch, or that cannot be read."""
        assert self._last is not None
        path, segment, columns = self._last
        text = b""
        try:
            if segment.batch is not None:
                text = text_of(segment.batch.slice(number - segment.start, 1).to_pylist()[0])
            elif columns is not None:
                names = tuple([wanted.name for wanted in self._source.columns])
                index = number - (self._offset - self._rows)
                text = text_of(columns.dicts(names, index, index + 1)[0])
        except (ValueError, OverflowError):  # Python has no such value either
            text = b""
        return SkippedRow(path, number, -1, number, "row", column, reason, text)

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether a file is being read, of which much is in memory."""
        return self._scan is not None

    @property
    def position(self) -> Position | None:
        """Behind the last row that was read; None: there is no file yet."""
        if self._before_tail is not None:
            return self._before_tail[0]
        place = self._lineage.position(self._size)
        if place is None or self._lineage.fd < 0 or not self._size or self._is_read:
            return place
        return msgspec.structs.replace(place, inner=self._offset)

    @property
    def _end(self) -> int:
        return self._size or (os.fstat(self._lineage.fd).st_size if self._lineage.fd >= 0 else 0)

    def _size_since(self, offset: int) -> int:
        """Offsets are rows here, so a file counts with its first rows."""
        return self._size if self._offset and not offset else 0

    def _offset_of(self, position: Position) -> int:
        return -1 if position.inner < 0 else self._lineage.offset_of(position)

    def _begin_file(self) -> None:
        self._size = 0
        self._is_read = False
        self._scan = None

    def _take(self, stop: int) -> Iterator[Columns]:
        """Yields the rows of a record batch, if the file is complete."""
        file = Opened(self._lineage.fd, self._lineage.path, "")
        if file.fd < 0:
            return
        size = os.fstat(file.fd).st_size
        if self._size and size > self._size:
            raise InputError(f"modified after it was complete: {shown(file.path)}: put new rows into a new file")
        if not self._size and self._format.is_complete(file.fd):
            self._size = size
        self._tail = b"" if self._size else b"?"
        if self._size:
            yield from self._read_batch(file, stop)

    def _take_tail(self, file: Opened) -> Iterator[Columns]:
        """Yields all rows of a file without an end, to which nobody writes any more. Only a stream of Arrow may be."""
        while not self._is_read:
            yield from self._read_batch(file, -1)

    def _read_batch(self, file: Opened, stop: int) -> Iterator[Columns]:
        """Yields about as many rows as a record batch has, but none from ``stop`` on."""
        if self._is_read:
            return
        scan = self._scan if self._scan is not None and stop == self._scan_stop else self._scan_file(file, stop)
        self._scan = None  # a scan that raises cannot go on
        for columns, ends_read in scan:
            yield columns
            if ends_read:
                self._scan = None if self._offset == stop else scan
                self._scan_stop = stop
                return

    def _scan_file(self, file: Opened, stop: int) -> Iterator[tuple[Columns, bool]]:
        """Yields the batches from the offset on, each with whether a read ends with it."""
        # Partitions take turns amid a row group, so each needs cursors of its own.
        reader = cast("ParquetReader", reader_of(self._source, self._memory))
        fd = os.dup(file.fd)  # the lineage may close its own between two reads
        try:
            with reading(file.path):
                for segment in reader.segments(fd, file.path, self._offset):
                    end = segment.stop if stop < 0 else min(segment.stop, stop)
                    read_end = self._offset + min(segment.batch_rows, self.rows_max)
                    for columns in self._read_rows(file.path, segment, end):
                        ends_read = self._offset >= min(read_end, end)
                        if ends_read:
                            read_end = self._offset + min(segment.batch_rows, self.rows_max)
                        yield columns, ends_read
                    if 0 <= stop <= self._offset:
                        return
            self._is_read = True
        finally:
            os.close(fd)
            self._last = None  # which holds the reader's pages

    def _read_rows(self, path: bytes, segment: Segment, stop: int) -> Iterator[Columns]:
        """Yields the rows of a segment from the offset up to a row of the file, around those with a bad value."""
        failed: BadValue | None = None
        message = ""
        while self._offset < stop:
            if failed is not None and failed.row == self._offset:
                self._last = path, segment, None
                row = self._row_at(failed.row, failed.column, failed.reason)
                if not bad_rows.current().skip_unreadable(row, functools.partial(InputError, message)):
                    raise Halted
                self._offset += 1
                failed = None
                continue
            try:
                for columns in segment.read(self._offset, stop if failed is None else failed.row):
                    self._last = path, segment, columns
                    self._rows = columns.rows
                    self.records += columns.rows
                    self._offset += columns.rows
                    yield columns
            except InputError as error:
                if not isinstance(error.__cause__, BadValue):
                    raise
                failed = error.__cause__
                message = str(error)
