"""Writes the rows that a task leaves for later stages: columns of native code, or lines of CSV that functions made."""

from __future__ import annotations

from mrcore.engine.spec import TaskResult
from mrcore.kernels.columns import Columns, LineWriter
from mrcore.storage.column_file import ColumnWriter, read_batches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.scan.csv_pieces import CsvPieces
    from mrcore.engine.spec import CopyText, TaskSpec
    from mrcore.formats.row_form import Column
    from mrcore.storage.budget import DiskBudget


class ColumnPart(ColumnWriter):
    """A column file that also takes text, like :class:`mrcore.engine.rows.parquet_part.ParquetPart`.

    Args:
        measures_text, partition_by: see :class:`mrcore.engine.spec.PartWrite`.

    Attributes:
        text_bytes: the size of the rows as CSV, of those that came as text or were measured.
    """

    def __init__(
        self, path: bytes, columns: tuple[Column, ...], *, sync: bool, disk: DiskBudget | None,
        measures_text: bool = False, partition_by: tuple[str, ...] = (),
    ) -> None:  # fmt: skip
        super().__init__(path, [(column.name, column.type) for column in columns], partition_by, sync=sync, disk=disk)
        self._types = [column.type for column in columns]
        self._pieces: CsvPieces | None = None
        self._lines = LineWriter() if measures_text else None
        self.text_bytes = 0

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows."""
        self._end_text()
        super().add(columns)
        if self._lines is not None:
            self.text_bytes += sum(map(len, self._lines.write(columns))) + sum(map(len, self._lines.finish()))

    def write(self, data: bytes | memoryview) -> None:
        """Appends rows of CSV, as :func:`mrcore.formats.csv_header.encode_row` writes them."""
        if self._pieces is None:
            from mrcore.engine.scan.csv_pieces import CsvPieces

            self._pieces = CsvPieces(self._types)
        self.text_bytes += len(data)
        for columns in self._pieces.read(data):
            super().add(columns)

    def finish(self) -> None:
        """Writes what is left, and the end of the file. No row may follow."""
        self._end_text()
        super().finish()

    def _end_text(self) -> None:
        if self._pieces is not None:
            for columns in self._pieces.finish():
                super().add(columns)


def join_columns(spec: TaskSpec, operator: CopyText, columns: tuple[Column, ...], env: TaskEnv) -> TaskResult:
    """Runs a task that joins whole column files into the file that a single task would have written."""
    names, batch = [column.name for column in columns], Columns([column.type for column in columns])
    with ColumnPart(env.output, columns, sync=spec.sync, disk=env.disk) as part:
        for span in spec.spans:
            for _ in read_batches(env.file(span.path), names, batch):
                part.add(batch)
                env.progress(0)
        part.finish()
    return TaskResult(
        spec.task, env.output, sum(span.size for span in spec.spans), part.size, 0, part.rows, part.check,
        payload=operator.payload, raw_bytes=part.raw_bytes,
    )  # fmt: skip
