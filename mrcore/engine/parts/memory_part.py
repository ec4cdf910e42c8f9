"""Keeps a part of a table in memory instead of writing its Arrow file, for a sink in the process of the task.

Like a file, the part appears under its path only when it is complete. An attempt that fails or is cancelled therefore
leaves nothing. The rows belong to the caller's result, which the memory budget does not cover.

A task in a worker writes an Arrow file instead, which the calling process reads into memory once. Memory-mapping the
file would save that copy, but the deleted file would then occupy disk space for as long as the data frame exists.
"""

from __future__ import annotations

from typing import Any

from mrcore.engine.parts import MEMORY_OUTPUT, RowPart
from mrcore.formats.arrow.arrow_ipc import ArrowWriter
from mrcore.formats.arrow.arrow_types import STORED
from mrcore.formats.arrow.table_writer import cell_type
from mrcore.formats.row_form import PLAIN_TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns


class MemoryPart(RowPart):
    """Record batches with the columns of ``target.table``, which are added to ``MEMORY_OUTPUT`` at the end."""

    def _open(self) -> None:
        assert self.target.table is not None
        self._types = [cell_type(column) for column in self.target.table.columns]
        self._writer = _BatchCollector(self.target.table.columns)
        self._file = self._writer
        self.pass_arrays = self._writer.pass_arrays

    def _append(self, columns: Columns) -> None:
        self._writer.add(columns)

    def _finish(self) -> None:
        super()._finish()
        self._writer.close()
        _, parts = MEMORY_OUTPUT.get()
        assert parts is not None
        parts[self.path] = self._writer.batches


class _BatchCollector(ArrowWriter):
    """Converts rows as for an Arrow file, but keeps the record batches."""

    check = ""  # there is no file to verify

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(lambda data: None, columns)
        self.batches: list[Batch] = []
        self.size = 0
        if all(column.type in PLAIN_TYPES and not column.arrow.startswith(STORED) for column in columns):
            self._builder.allocate = self._arrow.allocate_buffer  # then the batches need no copy

    def _open(self, file: Any) -> Any:
        return file

    def _append(self, batch: Batch) -> None:
        # Copy the batch into exactly sized buffers that pyarrow owns. The original may be a slice of a mapped input
        # file, or use Python buffers, which the builder reuses and other libraries cannot release without the GIL.
        if self._builder.allocate is None:
            batch = self._arrow.ipc.read_record_batch(batch.serialize(), self._schema)
        self.batches.append(batch)
        self.size += batch.get_total_buffer_size()
