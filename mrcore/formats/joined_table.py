"""Makes one file of Parquet or Arrow of several files of Arrow, with bytes that depend on the rows alone."""

from __future__ import annotations

import contextlib

from mrcore.formats.arrow_library import import_pyarrow
from mrcore.formats.arrow_types import without_views
from mrcore.formats.registry import FORMATS
from mrcore.formats.table_writer import FixedBatches
from mrcore.storage.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.row_form import TableForm
    from mrcore.formats.table_writer import TableWriter


class JoinedTable:
    """Writes the file as its row groups become complete.

    Args:
        write: takes its bytes, during calls of :meth:`add` and :meth:`finish` only.

    Raises:
        UsageError: pyarrow is missing.
    """

    def __init__(self, table: TableForm, write: Callable[[bytes], None]) -> None:
        self._arrow, self._table, self._write = import_pyarrow(), table, write
        self._writer: TableWriter | None = None
        self._is_at_work = False
        self._batches = FixedBatches()

    def add(self, path: bytes) -> None:
        """Appends the rows of a file of Arrow. It is mapped, so it takes no private memory."""
        with self._writing() as writer, open_input(path) as fd, self._arrow.memory_map(f"/proc/self/fd/{fd}") as source:
            file = self._arrow.ipc.open_file(source)
            plain = self._arrow.schema([field.with_type(without_views(field.type)) for field in file.schema])
            has_views = plain != file.schema  # which pyarrow cannot copy; the writer makes them again
            for batch in map(file.get_batch, range(file.num_record_batches)):
                for fixed in self._batches.add(batch, plain if has_views else None):
                    writer.add_batch(fixed)
                self._arrow.default_memory_pool().release_unused()

    def finish(self) -> None:
        """Writes the last rows and the footer."""
        with self._writing() as writer:
            for fixed in self._batches.flush():
                writer.add_batch(fixed)
            writer.close()

    @contextlib.contextmanager
    def _writing(self) -> Iterator[TableWriter]:
        self._is_at_work = True
        try:
            self._writer = self._writer or FORMATS[self._table.form].create(self._put, self._table.columns)
            yield self._writer
        finally:
            self._is_at_work = False

    def _put(self, data: bytes) -> None:
        if self._is_at_work:  # else the job has failed, and pyarrow ends the file as its writer is collected
            self._write(data)
