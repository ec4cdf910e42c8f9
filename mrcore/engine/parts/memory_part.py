"""Keeps a part of a table in memory instead of writing its Arrow file, for a sink in the process of the task.

Like a file, the part appears under its path only when it is complete. An attempt that fails or is cancelled therefore
leaves nothing. The rows belong to the caller's result, which the memory budget does not cover.
"""

from __future__ import annotations

from typing import Any

from mrcore.engine.parts import RowPart
from mrcore.formats.arrow.arrow_ipc import ArrowWriter
from mrcore.formats.arrow.table_writer import cell_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.parts import MemoryParts
    from mrcore.engine.spec import PartWrite
    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns


class MemoryPart(RowPart):
    """Record batches with the columns of ``target.table``, which are added to ``parts`` at the end."""

    def __init__(self, path: bytes, target: PartWrite, parts: MemoryParts) -> None:
        super().__init__(path, target, sync=False, disk=None)
        self._parts = parts

    def _open(self) -> None:
        assert self.target.table is not None
        self._types = [cell_type(column) for column in self.target.table.columns]
        self._writer = _BatchCollector(self.target.table.columns)
        self._file = self._writer

    def _append(self, columns: Columns) -> None:
        self._writer.add(columns)

    def _finish(self) -> None:
        super()._finish()
        self._writer.close()
        self._parts[self.path] = self._writer.batches


class _BatchCollector(ArrowWriter):
    """Converts rows as for an Arrow file, but keeps the record batches."""

    check = ""  # there is no file to verify
    batch_bytes = 1 << 20  # so that a batch is still in the processor's cache when it is copied

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(lambda data: None, columns)
        self.batches: list[Batch] = []
        self.size = 0

    def _open(self, file: Any) -> Any:
        return file

    def _append(self, batch: Batch) -> None:
        # The copy has the exact size, and pyarrow owns it. The original may be a slice of a mapped input file, or have
        # Python's buffers, which the builder reuses and which other libraries cannot release without the GIL.
        message = batch.serialize()
        self.batches.append(self._arrow.ipc.read_record_batch(message, self._schema))
        self.size += message.size
