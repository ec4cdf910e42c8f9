"""Reads the rows of a partition whose files are columnar, in batches of columns.

Such a file has no rows before it is complete, and is then read row group by row group. So a position has the size of
the file, behind which it must not have changed, and the number of rows that were read.
"""

from __future__ import annotations

import functools
import os

import msgspec

from mrcore.engine.scan.bad_values import BadValue
from mrcore.engine.skipped_rows import SkippedRow
from mrcore.errors import InputError, shown
from mrcore.formats.row_form import file_format, open_columnar
from mrcore.streaming.worker import bad_rows
from mrcore.streaming.worker.followed_file import FollowedFile, Halted, Opened

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.base import Growing
    from mrcore.connectors.files.identity import Position
    from mrcore.engine.scan.table_rows import TableReader
    from mrcore.engine.spec import RowSource
    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.parquet.pyarrow_reader import TableFile
    from mrcore.kernels.values.columns import Columns

    Batches = Iterator[tuple[TableFile, Batch, int]]


class FollowedTables(FollowedFile["Columns"]):
    """The rows of one partition; see :class:`mrcore.streaming.worker.followed_file.FollowedFile`. Its offsets are rows.

    Args:
        reader: of the record batches of all partitions.
    """

    def __init__(
        self, lineage: Growing, source: RowSource, reader: TableReader, position: Position | None, records: int = 0
    ) -> None:  # fmt: skip
        super().__init__(lineage, position, records)
        self._source, self._format, self._reader = source, file_format(source.form), reader
        self._size = self._offset  # bytes of the present file, if it is complete; 0: it is not
        self._is_read = self._size > 0 and (position is None or position.inner < 0)  # whether no rows are left in it
        self._offset = position.inner if self._size and position is not None and not self._is_read else 0
        self._batches: Batches | None = None  # of the row group that is being read
        self._last: tuple[bytes, Batch, int]  # the file and the record batch of the last rows, and its first row
        self._rows = 0  # of the last batch of columns

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """See :class:`mrcore.streaming.worker.followed_file.FollowedFile`, as for the other method."""
        index -= self._rows
        return self._row_at(self._offset + index), self.records + self.unreadable + index

    def go_back(self, index: int) -> None:
        self._offset, self.records = self._offset + index - self._rows, self.records + index - self._rows
        self._is_read = False

    def _row_at(self, number: int, column: str = "", reason: str = "") -> SkippedRow:
        """Returns the letter for a row of the file that is in the last record batch."""
        path, batch, first = self._last
        try:
            text = bad_rows.text_of(batch.slice(number - first, 1).to_pylist()[0])
        except (ValueError, OverflowError):  # Python has no such value either
            text = b""
        return SkippedRow(path, number, -1, number, "row", column, reason, text)

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether a row group is being read, of which much is in memory."""
        return self._batches is not None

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
        self._size, self._is_read, self._batches = 0, False, None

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
        while not self._is_read:
            self._batches = self._batches or self._row_group(file)
            for table, batch, first in self._batches:
                skipped = max(0, self._offset - first)
                wanted = batch.num_rows if stop < 0 else min(batch.num_rows, stop - first)
                if wanted > skipped:
                    self._last = file.path, batch, first
                    yield from self._read_rows(table, first + wanted)
                    if wanted < batch.num_rows:
                        self._batches = None
                    return
            self._batches = None

    def _read_rows(self, table: TableFile, stop: int) -> Iterator[Columns]:
        """Yields the rows of the last record batch before a row of the file, around those with a bad value."""
        (path, batch, first), failed, said = self._last, None, ""
        while self._offset < stop:
            if failed is not None and failed.row == self._offset:
                row = self._row_at(failed.row, failed.column, failed.reason)
                if not bad_rows.current().skip_unreadable(row, functools.partial(InputError, said)):
                    raise Halted
                self._offset, failed = self._offset + 1, None
                continue
            rows = batch.slice(self._offset - first, (stop if failed is None else failed.row) - self._offset)
            try:
                for columns in self._reader.take(table, rows, self._offset, path):
                    self._rows = columns.rows
                    self.records += columns.rows
                    self._offset += columns.rows
                    yield columns
            except InputError as error:
                if not isinstance(error.__cause__, BadValue):
                    raise
                failed, said = error.__cause__, str(error)

    def _row_group(self, file: Opened) -> Batches:
        """Yields the record batches of the row group that has the next row, each with the number of its first row."""
        table = open_columnar(self._source.form, file.fd, file.path)
        table.check(self._source.columns)
        groups = [group for group in table.row_groups if group.first_row <= self._offset]
        if groups:
            first = groups[-1].first_row
            for batch in table.batches(groups[-1], table.paths_of(self._source.columns), coded=True):
                yield table, batch, first
                first += batch.num_rows
        self._is_read = len(groups) == len(table.row_groups)
