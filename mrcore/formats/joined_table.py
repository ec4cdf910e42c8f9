"""Makes one file of Parquet or Arrow of several files of Arrow, with bytes that depend on the rows alone.

pyarrow ends pages where batches end, and copies what lies behind nulls. So the rows are copied into new batches of a
fixed size, wherever the files and their own batches end.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.formats.arrow_library import import_pyarrow
from mrcore.formats.arrow_types import without_views
from mrcore.formats.registry import FORMATS
from mrcore.formats.table_writer import STEP_ROWS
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
        self._indices = self._arrow.array(range(STEP_ROWS), self._arrow.int32())
        self._held: list[Any] = []  # slices of batches, together fewer than STEP_ROWS rows
        self._rows = 0

    def add(self, path: bytes) -> None:
        """Appends the rows of a file of Arrow. It is mapped, so it takes no private memory."""
        with self._writing() as writer, open_input(path) as fd, self._arrow.memory_map(f"/proc/self/fd/{fd}") as source:
            file = self._arrow.ipc.open_file(source)
            plain = self._arrow.schema([field.with_type(without_views(field.type)) for field in file.schema])
            has_views = plain != file.schema  # which pyarrow cannot copy; the writer makes them again
            for batch in map(file.get_batch, range(file.num_record_batches)):
                start = 0
                while start < batch.num_rows:
                    some = batch.slice(start, STEP_ROWS - self._rows)
                    self._held.append(some.cast(plain) if has_views else some)
                    start, self._rows = start + some.num_rows, self._rows + some.num_rows
                    if self._rows == STEP_ROWS:
                        self._pass_on(writer)
                self._arrow.default_memory_pool().release_unused()

    def finish(self) -> None:
        """Writes the last rows and the footer."""
        with self._writing() as writer:
            if self._rows:
                self._pass_on(writer)
            writer.close()

    def _pass_on(self, writer: TableWriter) -> None:
        batch = self._held[0] if len(self._held) == 1 else self._arrow.concat_batches(self._held)
        writer.add_batch(batch.take(self._indices[: self._rows]))
        self._held, self._rows = [], 0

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
