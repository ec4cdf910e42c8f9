"""Reads the rows that earlier stages wrote to column files (:mod:`mrcore.storage.intermediate.column_file`)."""

from __future__ import annotations

from typing import Any

from mrcore.formats.row_form import ROW_NUMBER, ColumnFiles
from mrcore.kernels.values.columns import Columns
from mrcore.storage.intermediate.column_file import read_batches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.spec import RowRange, RowSource, Span

# The number of batches between progress reports.
PROGRESS_BATCHES = 64


class ColumnReader:
    """Reads spans of column files, with the interface of :class:`mrcore.engine.scan.text_rows.RowReader`.

    A span owns the batches that begin in it. A row's position is its row number in the file.
    """

    def __init__(self, source: RowSource, progress: Callable[[int], None] = lambda count: None) -> None:
        assert isinstance(source.form, ColumnFiles)
        self._progress = progress
        self._names = tuple([column.name for column in source.columns])
        self.columns = Columns([column.type for column in source.columns])
        self.skipped = 0
        self.rows = 0
        self.pruned = 0
        self.begin = 0
        self.ranges: list[RowRange] = []
        self.batch = None

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields :attr:`columns` for each batch of a span's rows.

        Raises:
            CorruptionError: the file is corrupt.
        """
        columns = self.columns
        unreported_bytes = 0
        # The row number column comes last. It is not stored, but generated from the span's first row number.
        names, first_row = (self._names[:-1], span.rows) if ROW_NUMBER.name in self._names else (self._names, None)
        assert first_row is None or (first_row >= 0 and ROW_NUMBER.name not in names)
        if span.row_range is None and not span.backward:
            batches = read_batches(span.place, names, columns, span.start, span.stop, first_row)
        else:
            from mrcore.storage.intermediate.column_slices import read_slice

            rows = None if span.row_range is None else range(*span.row_range)
            offsets = range(span.start, span.stop)
            batches = read_slice(span.place, names, columns, rows, offsets, first_row, backward=span.backward)
        for number, (self.begin, size) in enumerate(batches, 1):
            self.rows += columns.rows
            self._count = columns.rows
            yield columns
            unreported_bytes += size
            if not number % PROGRESS_BATCHES:
                self._progress(unreported_bytes)
                unreported_bytes = 0
        self._progress(unreported_bytes)

    def places(self) -> list[int]:
        """Returns the number of each row of the last batch in its file."""
        return list(range(self.begin, self.begin + self._count))

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts, and their row numbers in the file."""
        return self.columns.dicts(self._names), self.places()

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """Yields nothing, because only the job's input is sampled."""
        yield from ()
