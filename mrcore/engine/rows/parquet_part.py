"""Writes a part of a job's output as Parquet or Arrow: columns of native code, or rows of CSV that functions made."""

from __future__ import annotations

from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.formats.registry import FORMATS
from mrcore.formats.table_writer import FixedBatches, cell_type
from mrcore.kernels.arrow import buffers_of
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType

    from mrcore.formats.row_form import TableForm
    from mrcore.kernels.columns import Columns
    from mrcore.storage.budget import DiskBudget


class ParquetPart:
    """A part file of Parquet or Arrow, used like a :class:`mrcore.storage.partfile.PartWriter`.

    Args:
        rebatch: the file must not depend on where the given batches end.
    """

    def __init__(
        self, path: bytes, table: TableForm, *, sync: bool, disk: DiskBudget | None, rebatch: bool = False
    ) -> None:
        self._file = PartWriter(path, sync=sync, disk=disk)
        self._form, self._names, self._rebatch = table.form, table.columns, rebatch

    def __enter__(self) -> ParquetPart:
        self._file.__enter__()
        self._parquet = FORMATS[self._form].create(self._file.write, self._names)
        self._parquet.fixed = FixedBatches() if self._rebatch else None
        self._pieces = CsvPieces([cell_type(column) for column in self._names])
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        if kind is not None:
            self._parquet.abandon()
        self._file.__exit__(kind, error, tb)

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._file.size

    @property
    def check(self) -> str:
        """XXH3-64 of the file, as 16 hexadecimal digits."""
        return self._file.check

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows."""
        self._end_text()
        self._append(columns)

    def _append(self, columns: Columns) -> None:
        self._parquet.add(columns.rows, [buffers_of(columns, index) for index in range(len(self._names))])

    def write(self, data: bytes | memoryview) -> None:
        """Appends rows of CSV, as :func:`mrcore.formats.csv_header.encode_row` writes them."""
        for columns in self._pieces.read(data):
            self._append(columns)

    def _end_text(self) -> None:
        for columns in self._pieces.finish():
            self._append(columns)

    def finish(self) -> None:
        """Writes what is left, and the end of the file. No row may follow."""
        self._end_text()
        self._parquet.close()
