"""Reads the rows of a partition whose files are Parquet or Arrow, in batches of columns.

Such a file has no rows before it is complete, and is then read row group by row group. So a position has the size of
the file, behind which it must not have changed, and the number of rows that were read.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.errors import InputError, shown
from mrcore.formats.arrow_ipc import open_table
from mrcore.formats.row_form import Columnar
from mrcore.formats.table_ends import has_table_end
from mrcore.streaming.followed_file import FollowedFile, Opened

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.parquet_rows import ParquetReader
    from mrcore.engine.spec import RowSource
    from mrcore.formats.arrow_arrays import Batch
    from mrcore.formats.arrow_ipc import ArrowFile
    from mrcore.formats.parquet import ParquetFile
    from mrcore.kernels.columns import Columns
    from mrcore.streaming.sources.base import Growing
    from mrcore.streaming.sources.identity import Position

    Batches = Iterator[tuple[ParquetFile | ArrowFile, Batch, int]]

class FollowedTables(FollowedFile["Columns"]):
    """The rows of one partition; see :class:`mrcore.streaming.followed_file.FollowedFile`. Its offsets are rows.

    Args:
        reader: of the record batches of all partitions.
    """

    def __init__(
        self, lineage: Growing, source: RowSource, reader: ParquetReader, position: Position | None, records: int = 0
    ) -> None:  # fmt: skip
        super().__init__(lineage, position, records)
        assert isinstance(source.form, Columnar)
        self._source, self._form, self._reader = source, source.form, reader
        self._size = self._offset  # bytes of the present file, if it is complete; 0: it is not
        self._is_read = self._size > 0 and (position is None or position.inner < 0)  # whether no rows are left in it
        self._offset = position.inner if self._size and position is not None and not self._is_read else 0
        self._batches: Batches | None = None  # of the row group that is being read

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether a row group is being read, of which much is in memory."""
        return self._batches is not None

    @property
    def position(self) -> Position | None:
        """Behind the last row that was read; None: there is no file yet."""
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
            raise InputError(f"written to after it was complete: {shown(file.path)}: put new rows into a new file")
        if not self._size and has_table_end(file.fd):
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
                    rows = batch.slice(skipped, wanted - skipped)
                    for columns in self._reader.take(table, rows, first + skipped, file.path):
                        self.records += columns.rows
                        self._offset += columns.rows
                        yield columns
                    if wanted < batch.num_rows:
                        self._batches = None
                    return
            self._batches = None

    def _row_group(self, file: Opened) -> Batches:
        """Yields the record batches of the row group that has the next row, each with the number of its first row."""
        table = open_table(self._form, file.fd, file.path)
        table.check(self._source.columns)
        groups = [group for group in table.row_groups if group.first_row <= self._offset]
        if groups:
            first = groups[-1].first_row
            for batch in table.batches(groups[-1], table.paths_of(self._source.columns), coded=True):
                yield table, batch, first
                first += batch.num_rows
        self._is_read = len(groups) == len(table.row_groups)
