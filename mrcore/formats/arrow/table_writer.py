"""Writes tables with pyarrow: batches of rows become a file of Parquet, or of another format of its."""

from __future__ import annotations

import array
import contextlib
from typing import Any

from mrcore.formats.arrow.arrow_arrays import built_batch
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    STORED,
    arrow_type,
    output_schema,
    output_type,
    type_of_array,
    without_views,
)
from mrcore.formats.arrow.stored_arrays import output_array
from mrcore.formats.parquet.parquet_intervals import parquet_writer
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.arrow_builder import ArrowBuilder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns

GROUP_ROWS = 1 << 17  # of a row group that is written
GROUP_BYTES = 32 << 20  # about, because a group is in memory until it is complete
BATCH_BYTES = 4 << 20  # about the most of a record batch; a group of narrow rows is a single one, and needs no copy
CONVERTED_BYTES = 1 << 20  # the same for rows whose conversion may make Python objects, which are many times larger
STEP_ROWS = 1 << 10  # a group of long rows has a multiple of so many


def cell_type(column: Column) -> str:
    """Returns the type in which a writer takes a column: bytes, if native code has no type for it."""
    return column.type if column.type in PLAIN_TYPES else "binary"


class _Target:
    """What pyarrow takes for a file that can only be written."""

    closed = False
    is_wanted = True

    def __init__(self, write: Callable[[memoryview], None]) -> None:
        self._write = write
        self._size = 0

    def write(self, data: Any) -> int:
        view = memoryview(data).cast("B")  # a whole column of a group, which is too large to be copied at once
        for start in range(0, len(view) if self.is_wanted else 0, 1 << 20):
            self._write(view[start : start + (1 << 20)])
        self._size += len(view)
        return len(view)

    def tell(self) -> int:
        return self._size

    def flush(self) -> None:
        pass

    def close(self) -> None:
        self.closed = True

    def readable(self) -> bool:
        return False

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return False


class FixedBatches:
    """Copies rows into batches of ``STEP_ROWS`` rows, so that a file does not depend on the batches that they came in.

    pyarrow ends pages where batches end, and copies what lies behind nulls.
    """

    def __init__(self) -> None:
        self._arrow = import_pyarrow()
        # From a buffer, because pyarrow imports pandas when it converts Python objects, which takes longer than a job.
        indices = self._arrow.py_buffer(array.array("i", range(STEP_ROWS)))
        self._indices = self._arrow.Array.from_buffers(self._arrow.int32(), STEP_ROWS, [None, indices])
        self._held: list[Batch] = []  # slices of batches, together fewer than STEP_ROWS rows
        self._rows = 0

    def add(self, batch: Batch, schema: Any = None) -> Iterator[Batch]:
        """Takes rows, cast to ``schema`` if there is one, and yields the batches that they complete."""
        start = 0
        while start < batch.num_rows:
            some = batch.slice(start, STEP_ROWS - self._rows)
            self._held.append(some if schema is None else some.cast(schema))
            start = start + some.num_rows
            self._rows = self._rows + some.num_rows
            if self._rows == STEP_ROWS:
                yield from self.flush()

    def add_arrow_file(self, fd: int) -> Iterator[Any]:
        """Does what :meth:`add` does for each batch of an Arrow file that a task has written."""
        arrow = import_pyarrow()
        with arrow.memory_map(f"/proc/self/fd/{fd}") as source:  # so that the file takes no private memory
            file = arrow.ipc.open_file(source)
            plain = arrow.schema([field.with_type(without_views(field.type)) for field in file.schema])
            has_views = plain != file.schema  # which pyarrow cannot copy; the writer makes them again
            for batch in map(file.get_batch, range(file.num_record_batches)):
                yield from self.add(batch, plain if has_views else None)
                arrow.default_memory_pool().release_unused()

    def flush(self) -> Iterator[Batch]:
        """Yields a batch of the rows that are held, if there are any."""
        held = self._held
        rows = self._rows
        self._held = []
        self._rows = 0
        if rows:
            yield (held[0] if len(held) == 1 else self._arrow.concat_batches(held)).take(self._indices[:rows])


class TableWriter:
    """Writes batches of rows, in groups of so many: the base of :class:`ParquetWriter` and of its like.

    Args:
        write: takes the bytes of the file.

    Raises:
        UsageError: pyarrow is missing.
    """

    group_rows = GROUP_ROWS
    batch_bytes = BATCH_BYTES

    def __init__(self, write: Callable[[memoryview], None], columns: tuple[Column, ...]) -> None:
        self._arrow = import_pyarrow()
        self._target = _Target(write)
        self._columns = columns
        self._schema = output_schema(columns)
        self._given = self._arrow.schema([(column.name, arrow_type(cell_type(column))) for column in columns])
        are_plain = all(column.type in PLAIN_TYPES for column in columns)
        self._needs_conversion = not are_plain or self._given != self._schema
        has_objects = not are_plain or any(column.arrow.startswith(STORED) for column in columns)
        self._builder = ArrowBuilder(
            len(columns), self.group_rows, CONVERTED_BYTES if has_objects else self.batch_bytes
        )
        self._runs: list[tuple[int, tuple[str, ...]]] = []  # of its rows with equal types: the first, and these types
        self._file = self._open(self._arrow.PythonFile(self._target, mode="w"))
        self._passed: dict[str, Any] = {}
        self._batches: list[Batch] = []
        # of these batches: their rows, and about their bytes
        self._rows = 0
        self._held = 0
        # their first rows whose exact size is known, and that size
        self._measured = 0
        self._size = 0

    def add(self, columns: Columns) -> None:
        """Appends rows, whose columns have the types of :func:`cell_type`, or cells or JSON in the place of bytes.

        The file does not show where batches end, or in which of these forms a value came.
        """
        added = 0
        while added < columns.rows:
            if not self._runs or self._runs[-1][1] != columns.types:
                self._runs.append((self._builder.rows, columns.types))
            added = self._builder.add(columns, added)
            if self._builder.is_full:
                self._append_built()

    def _append_built(self) -> None:
        """Appends the rows of the builder, with the types of the output."""
        if not self._builder.rows:
            return
        batch = built_batch(self._builder, self._given)
        runs = self._runs
        self._runs = []
        if self._needs_conversion:
            ends = [*[start for start, _ in runs[1:]], batch.num_rows]
            parts = [self._converted(batch[start:end], types) for (start, types), end in zip(runs, ends, strict=True)]
            batch = parts[0] if len(parts) == 1 else self._arrow.concat_batches(parts)
        self._append(batch)

    def _converted(self, batch: Batch, types: tuple[str, ...]) -> Batch:
        arrays = list(map(self._output_array, batch.columns, types, self._columns, self._schema.types))
        return self._arrow.RecordBatch.from_arrays(arrays, schema=self._schema)

    def _output_array(self, built: Any, given: str, column: Column, wanted: Any) -> Any:
        if (values := self._passed.get(column.name)) is None:
            return output_array(built, given, column, wanted)
        rows = self._arrow.Array.from_buffers(self._arrow.int32(), len(built), built.buffers()[::2], 0, built.offset)
        return values if len(rows) == len(values) else values.take(rows)

    def pass_arrays(self, arrays: dict[str, Any]) -> None:
        """Says that these columns have ascending indices of these arrays in place of cells, until the next call."""
        if arrays or self._passed:
            self._append_built()
        self._passed = arrays

    def add_batch(self, batch: Batch) -> None:
        """Appends rows that have the columns already, perhaps in the types with which Parquet gives them back."""
        self._append_built()
        self._append(batch if batch.schema == self._schema else batch.cast(self._schema))

    def _append(self, batch: Batch) -> None:
        self._batches.append(batch)
        self._rows += batch.num_rows
        self._held += batch.get_total_buffer_size()
        while rows := self._group_end():
            self._write(rows)

    def _group_end(self) -> int:
        """Returns how many rows the next group has, if it is complete; else 0.

        That must not depend on the batches in which the rows came, as the size of their buffers does.
        """
        arrow = self._arrow
        most = min(self._rows, self.group_rows)
        if self._held >= GROUP_BYTES // 2:
            table = arrow.Table.from_batches(self._batches, self._schema)
            plain = arrow.schema([field.with_type(without_views(field.type)) for field in self._schema])
            while self._measured + STEP_ROWS <= most:
                step = table.slice(self._measured, STEP_ROWS)
                step = (step if plain == self._schema else step.cast(plain)).combine_chunks()
                self._size += sum(map(arrow.ipc.get_record_batch_size, step.to_batches()))
                self._measured += STEP_ROWS
                if self._size >= GROUP_BYTES:
                    return self._measured
        return most if most == self.group_rows else 0

    def abandon(self) -> None:
        """Lets go of a file that is not wanted any more."""
        self._target.is_wanted = False
        with contextlib.suppress(Exception):  # pyarrow would write its end later, and complain
            self._file.close()

    def _write(self, rows: int) -> None:
        table = self._arrow.Table.from_batches(self._batches, self._schema)
        self._write_group(table.slice(0, rows))
        self._batches = table.slice(rows).to_batches()
        self._rows = self._rows - rows
        self._held = sum([one.get_total_buffer_size() for one in self._batches])
        self._measured = 0
        self._size = 0

    def close(self) -> None:
        """Writes what is left, and the end of the file."""
        self._append_built()
        if self._rows:
            self._write(self._rows)
        self._file.close()

    def _open(self, file: Any) -> Any:
        """Returns what writes into a file of pyarrow's."""
        raise NotImplementedError

    def _write_group(self, table: Any) -> None:
        raise NotImplementedError


class ParquetWriter(TableWriter):
    """Writes Parquet, compressed by zstd."""

    def _open(self, file: Any) -> Any:
        # A dictionary of numbers takes more time than it saves, and mostly more space, too.
        arrow = self._arrow
        fields = [(column.name, output_type(column)) for column in self._columns]
        self._written = arrow.schema(fields, self._schema.metadata)
        texts = [one.name for one in self._written if type_of_array(arrow.types, one.type) in ("string", "binary")]
        options = {
            "compression": "zstd",
            "compression_level": 1,
            "write_page_checksum": True,
            "use_dictionary": texts or False,
        }
        return parquet_writer(file, self._written, options)

    def _write_group(self, table: Any) -> None:
        for index, field in enumerate(self._written):
            if self._arrow.types.is_dictionary(field.type):
                coded = table.column(index).combine_chunks().dictionary_encode()
                table = table.set_column(index, field, coded.cast(field.type))
        self._file.write_table(table, row_group_size=GROUP_ROWS)
