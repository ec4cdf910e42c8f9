"""Makes one file of Parquet or Arrow of several files of Arrow, with bytes that depend on the rows alone.

pyarrow ends pages where batches end, and copies what lies behind nulls. So the rows are copied into new batches of a
fixed size, wherever the files and their own batches end.
"""

from __future__ import annotations

from typing import Any

from mrcore.formats.arrow_ipc import writer_of
from mrcore.formats.arrow_library import import_pyarrow
from mrcore.formats.arrow_types import without_views
from mrcore.storage.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.formats.row_form import TableForm

BATCH_ROWS = 1024


class JoinedTable:
    """Yields the bytes of the file as its row groups become complete.

    Raises:
        UsageError: pyarrow is missing.
    """

    def __init__(self, table: TableForm) -> None:
        self._arrow, self._written = import_pyarrow(), list[bytes]()
        self._writer = writer_of(table.form)(self._written.append, table.columns)
        self._indices = self._arrow.array(range(BATCH_ROWS), self._arrow.int32())
        self._held: list[Any] = []  # slices of batches, together fewer than BATCH_ROWS rows
        self._rows = 0

    def add(self, path: bytes) -> Iterator[bytes]:
        """Appends the rows of a file of Arrow. It is mapped, so it takes no private memory."""
        with open_input(path) as fd, self._arrow.memory_map(f"/proc/self/fd/{fd}") as source:
            file = self._arrow.ipc.open_file(source)
            plain = self._arrow.schema([field.with_type(without_views(field.type)) for field in file.schema])
            has_views = plain != file.schema  # which pyarrow cannot copy; the writer makes them again
            for batch in map(file.get_batch, range(file.num_record_batches)):
                start = 0
                while start < batch.num_rows:
                    some = batch.slice(start, BATCH_ROWS - self._rows)
                    self._held.append(some.cast(plain) if has_views else some)
                    start, self._rows = start + some.num_rows, self._rows + some.num_rows
                    if self._rows == BATCH_ROWS:
                        self._pass_on()
                        yield from self._ready()

    def finish(self) -> Iterator[bytes]:
        """Yields the last rows and the footer."""
        if self._rows:
            self._pass_on()
        self._writer.close()
        yield from self._ready()

    def _pass_on(self) -> None:
        batch = self._held[0] if len(self._held) == 1 else self._arrow.concat_batches(self._held)
        self._writer.add_batch(batch.take(self._indices[: self._rows]))
        self._held, self._rows = [], 0

    def _ready(self) -> Iterator[bytes]:
        if self._written:
            yield b"".join(self._written)
            self._written.clear()
