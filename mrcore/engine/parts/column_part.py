"""Writes a part as a column file (:mod:`mrcore.storage.intermediate.column_file`), for later stages to read."""

from __future__ import annotations

from mrcore.engine.parts import RowPart
from mrcore.kernels.values.columns import Columns, LineWriter
from mrcore.storage.intermediate.column_file import ColumnWriter, read_batches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.parts import Progress


class ColumnPart(RowPart):
    """Writes a column file. Its payload is the rows' size as CSV if known, and otherwise the raw size of the values."""

    _file: ColumnWriter

    def _open(self) -> None:
        assert self.target.columns is not None
        schema = [(column.name, column.type) for column in self.target.columns]
        self._names = [name for name, _ in schema]
        self._types = [kind for _, kind in schema]
        self._text_bytes = 0
        self._formatter = LineWriter() if self.target.measures_text else None
        if self.target.last_rows:
            from mrcore.storage.intermediate.column_slices import LastRowsWriter

            writer: ColumnWriter = LastRowsWriter(
                self.path, schema, self.target.last_rows, sync=self._sync, disk=self._disk
            )
        else:
            writer = ColumnWriter(self.path, schema, self.target.partition_by, sync=self._sync, disk=self._disk)
        self._file = self._opened.enter_context(writer)

    def write(self, data: bytes | memoryview) -> None:
        """Appends rows of CSV."""
        self._text_bytes += len(data)
        super().write(data)

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows."""
        super().add(columns)
        if self._formatter is not None:
            self._text_bytes += sum(map(len, self._formatter.write(columns))) + sum(map(len, self._formatter.finish()))

    def append_file(self, path: bytes, progress: Progress, start: int = 0, stop: int = 0) -> None:
        """Appends the rows of a whole column file."""
        for batch in self._batches_of(path):
            self._append(batch)
            progress(0)

    def _batches_of(self, path: bytes) -> Iterator[Columns]:
        """Yields the batches of a column file, reusing one ``Columns`` object."""
        batch = Columns(self._types)
        return (batch for _ in read_batches(path, self._names, batch))

    def _append(self, columns: Columns) -> None:
        self._file.add(columns)

    def _finish(self) -> None:
        super()._finish()
        self._file.finish()
        self.rows = self._file.rows
        self.raw_bytes = self._file.raw_bytes
        self.payload = self._text_bytes or self.raw_bytes
        if self.target.partition_by:
            self.sizes = tuple(self._file.sizes)
