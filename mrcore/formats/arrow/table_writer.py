"""Writes batches of rows to Parquet files, or to other columnar formats, with pyarrow."""

from __future__ import annotations

import array
import contextlib
import sys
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
from mrcore.formats.arrow.group_limits import GROUP_BYTES, GROUP_ROWS, STEP_ROWS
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

# Approximate size limit of a record batch. A group of narrow rows fits in one batch and needs no copy.
BATCH_BYTES = 4 << 20
# The batch size limit if converting the rows may create Python objects, which are many times larger.
CONVERTED_BYTES = 1 << 20


def cell_type(column: Column) -> str:
    """Returns the type in which a writer receives a column: its own type if that is plain, otherwise ``binary``."""
    return column.type if column.type in PLAIN_TYPES else "binary"


class _WriteOnlyFile:
    """A write-only file object for pyarrow that forwards the bytes to a callback."""

    closed = False
    # False discards all further writes.
    is_wanted = True

    def __init__(self, write: Callable[[memoryview], None]) -> None:
        self._write = write
        self._size = 0

    def write(self, data: Any) -> int:
        """Forwards the data in 1 MiB pieces, or discards it if the file was abandoned. Returns its size."""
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
    """Copies rows into batches of ``STEP_ROWS`` rows, so that the output bytes do not depend on input batching.

    pyarrow ends pages at batch boundaries, and also copies the undefined bytes in null slots.
    """

    def __init__(self) -> None:
        self._arrow = import_pyarrow()
        # Build from a buffer: converting Python objects would import pandas, which takes longer than a job.
        indices = self._arrow.py_buffer(array.array("i", range(STEP_ROWS)))
        self._indices = self._arrow.Array.from_buffers(self._arrow.int32(), STEP_ROWS, [None, indices])
        self._dense_types = self._arrow.string(), self._arrow.int64(), self._arrow.float64(), self._arrow.binary()
        self._pending_slices: list[Batch] = []  # slices of batches, together fewer than STEP_ROWS rows
        self._rows = 0

    def add(self, batch: Batch, schema: Any = None) -> Iterator[Batch]:
        """Buffers rows, cast to ``schema`` if it is given, and yields each batch that becomes full."""
        start = 0
        while start < batch.num_rows:
            piece = batch.slice(start, STEP_ROWS - self._rows)
            self._pending_slices.append(piece if schema is None else piece.cast(schema))
            start = start + piece.num_rows
            self._rows = self._rows + piece.num_rows
            if self._rows == STEP_ROWS:
                yield from self.flush()

    def add_arrow_file(self, fd: int, rows: range = range(sys.maxsize)) -> Iterator[Any]:
        """Buffers these rows of an Arrow file that a task wrote, and yields each batch that becomes full."""
        arrow = import_pyarrow()
        with arrow.memory_map(f"/proc/self/fd/{fd}") as source:  # so that the file takes no private memory
            file = arrow.ipc.open_file(source)
            plain = arrow.schema([field.with_type(without_views(field.type)) for field in file.schema])
            has_views = plain != file.schema  # pyarrow cannot copy views; the writer restores them
            first_row = 0
            for batch in map(file.get_batch, range(file.num_record_batches)):
                start = max(0, rows.start - first_row)
                stop = min(batch.num_rows, rows.stop - first_row)
                if start < stop:
                    yield from self.add(batch.slice(start, stop - start), plain if has_views else None)
                    arrow.default_memory_pool().release_unused()
                first_row += batch.num_rows
                if first_row >= rows.stop:
                    break

    def flush(self) -> Iterator[Batch]:
        """Yields the buffered rows as one batch, if there are any."""
        slices = self._pending_slices
        rows = self._rows
        self._pending_slices = []
        self._rows = 0
        if not rows:
            return
        if all(map(self._is_dense, slices)):  # a copy suffices, and importing take() costs as much as 100 MB of them
            yield self._arrow.concat_batches([slices[0].slice(0, 1), slices[0].slice(1), *slices[1:]])
        else:
            yield (slices[0] if len(slices) == 1 else self._arrow.concat_batches(slices)).take(self._indices[:rows])

    def _is_dense(self, batch: Batch) -> bool:
        """Returns whether all columns are numbers or text without nulls, so that they have no undefined bytes."""
        return all(column.type in self._dense_types and not column.null_count for column in batch.columns)


class TableWriter:
    """Buffers batches of rows and writes them in row groups. The base class of :class:`ParquetWriter` and others.

    Args:
        write: called with the bytes of the file.

    Raises:
        UsageError: pyarrow is missing.
    """

    group_rows = GROUP_ROWS
    batch_bytes = BATCH_BYTES

    def __init__(self, write: Callable[[memoryview], None], columns: tuple[Column, ...]) -> None:
        self._arrow = import_pyarrow()
        self._target = _WriteOnlyFile(write)
        self._columns = columns
        self._schema = output_schema(columns)
        self._schema_without_views = self._arrow.schema(
            [field.with_type(without_views(field.type)) for field in self._schema]
        )
        self._input_schema = self._arrow.schema([(column.name, arrow_type(cell_type(column))) for column in columns])
        are_plain = all(column.type in PLAIN_TYPES for column in columns)
        self._needs_conversion = not are_plain or self._input_schema != self._schema
        has_objects = not are_plain or any(column.arrow.startswith(STORED) for column in columns)
        self._builder = ArrowBuilder(
            len(columns), self.group_rows, CONVERTED_BYTES if has_objects else self.batch_bytes
        )
        # The first row and the column types of each run of rows in the builder that have the same types.
        self._runs: list[tuple[int, tuple[str, ...]]] = []
        self._file = self._open(self._arrow.PythonFile(self._target, mode="w"))
        self._passthrough_arrays: dict[str, Any] = {}
        self._batches: list[Batch] = []
        # The row count and the approximate size in bytes of the buffered batches.
        self._rows = 0
        self._buffered_bytes = 0
        # The number of leading buffered rows that have been measured exactly, and their size in bytes.
        self._measured = 0
        self._size = 0

    def add(self, columns: Columns) -> None:
        """Appends a native batch of rows.

        The columns have the types from :func:`cell_type`, except that a ``binary`` column may instead hold JSON or
        cells (the kernels' encoding of nested and wide values). The output depends neither on batch boundaries nor on
        which of these representations a value has.
        """
        added = 0
        while added < columns.rows:
            if not self._runs or self._runs[-1][1] != columns.types:
                self._runs.append((self._builder.rows, columns.types))
            added = self._builder.add(columns, added)
            if self._builder.is_full:
                self._append_built()

    def _append_built(self) -> None:
        """Converts the rows in the builder to the output types, and appends them to the current row group."""
        if not self._builder.rows:
            return
        batch = built_batch(self._builder, self._input_schema)
        runs = self._runs
        self._runs = []
        if self._needs_conversion:
            ends = [*[start for start, _ in runs[1:]], batch.num_rows]
            parts = [self._converted(batch[start:end], types) for (start, types), end in zip(runs, ends, strict=True)]
            batch = parts[0] if len(parts) == 1 else self._arrow.concat_batches(parts)
        self._append(batch)

    def _converted(self, batch: Batch, types: tuple[str, ...]) -> Batch:
        """Converts a batch, whose columns had ``types`` in the kernels, to the output schema."""
        arrays = list(map(self._output_array, batch.columns, types, self._columns, self._schema.types))
        return self._arrow.RecordBatch.from_arrays(arrays, schema=self._schema)

    def _output_array(self, input_array: Any, kernel_type: str, column: Column, target_type: Any) -> Any:
        """Converts one column to its output type, or looks up its values in the array from :meth:`pass_arrays`."""
        if (values := self._passthrough_arrays.get(column.name)) is None:
            return output_array(input_array, kernel_type, column, target_type)
        rows = self._arrow.Array.from_buffers(
            self._arrow.int32(), len(input_array), input_array.buffers()[::2], 0, input_array.offset
        )
        return values if len(rows) == len(values) else values.take(rows)

    def pass_arrays(self, arrays: dict[str, Any]) -> None:
        """Sets the arrays from which the named columns take their values, until the next call.

        In the rows that are added, these columns hold ascending indices into their array instead of encoded values.
        """
        if arrays or self._passthrough_arrays:
            self._append_built()
        self._passthrough_arrays = arrays

    def add_batch(self, batch: Batch) -> None:
        """Appends a record batch that has the output columns. Casts it if, say, a Parquet round trip changed a type."""
        self._append_built()
        self._append(batch if batch.schema == self._schema else batch.cast(self._schema))

    def _append(self, batch: Batch) -> None:
        """Buffers a batch, and writes every row group that is now complete."""
        self._batches.append(batch)
        self._rows += batch.num_rows
        self._buffered_bytes += batch.get_total_buffer_size()
        while rows := self._group_end():
            self._write(rows)

    def _group_end(self) -> int:
        """Returns the row count of the next row group if it is complete, otherwise 0.

        The result must not depend on how the rows were batched. Buffer sizes do depend on that, so the rows are
        measured by their serialized size, in fixed steps.
        """
        rows_max = min(self._rows, self.group_rows)
        if self._buffered_bytes >= GROUP_BYTES // 2:
            table = self._arrow.Table.from_batches(self._batches, self._schema)
            while self._measured + STEP_ROWS <= rows_max:
                self._size += self._serialized_size(table.slice(self._measured, STEP_ROWS))
                self._measured += STEP_ROWS
                if self._size >= GROUP_BYTES:
                    return self._measured
        return rows_max if rows_max == self.group_rows else 0

    def size_of_step(self, batch: Batch) -> int:
        """Returns how many bytes a batch of :class:`FixedBatches` would add to the size that ends a row group."""
        batch = batch if batch.schema == self._schema else batch.cast(self._schema)
        return self._serialized_size(self._arrow.Table.from_batches([batch], self._schema))

    def _serialized_size(self, rows: Any) -> int:
        plain = self._schema_without_views
        rows = (rows if plain == self._schema else rows.cast(plain)).combine_chunks()
        return sum(map(self._arrow.ipc.get_record_batch_size, rows.to_batches()))

    def abandon(self) -> None:
        """Closes the writer without writing any more bytes."""
        self._target.is_wanted = False
        with contextlib.suppress(Exception):  # if left open, pyarrow would write the footer later and report an error
            self._file.close()

    def _write(self, rows: int) -> None:
        """Writes the first ``rows`` buffered rows as one row group, and keeps the rest."""
        table = self._arrow.Table.from_batches(self._batches, self._schema)
        self._write_group(table.slice(0, rows))
        self._batches = table.slice(rows).to_batches()
        self._rows = self._rows - rows
        self._buffered_bytes = sum([batch.get_total_buffer_size() for batch in self._batches])
        self._measured = 0
        self._size = 0

    def flush(self) -> int:
        """Writes the remaining rows as a row group, although it is not complete. Returns their number."""
        self._append_built()
        if rows := self._rows:
            self._write(rows)
        return rows

    def close(self) -> None:
        """Writes the remaining rows and the file's footer."""
        self.flush()
        self._file.close()

    def _open(self, file: Any) -> Any:
        """Returns the format's pyarrow writer for a pyarrow file object."""
        raise NotImplementedError

    def _write_group(self, table: Any) -> None:
        raise NotImplementedError


class ParquetWriter(TableWriter):
    """Writes Parquet, compressed by zstd."""

    def _open(self, file: Any) -> Any:
        # Dictionary-encode only text and bytes. For numbers it costs more time than it saves, and usually more space.
        arrow = self._arrow
        fields = [(column.name, output_type(column)) for column in self._columns]
        self._file_schema = arrow.schema(fields, self._schema.metadata)
        texts = [
            field.name for field in self._file_schema if type_of_array(arrow.types, field.type) in ("string", "binary")
        ]
        options = {
            "compression": "zstd",
            "compression_level": 1,
            "write_page_checksum": True,
            "use_dictionary": texts or False,
        }
        return parquet_writer(file, self._file_schema, options)

    def _write_group(self, table: Any) -> None:
        for index, field in enumerate(self._file_schema):
            if self._arrow.types.is_dictionary(field.type):
                encoded = table.column(index).combine_chunks().dictionary_encode()
                table = table.set_column(index, field, encoded.cast(field.type))
        self._file.write_table(table, row_group_size=GROUP_ROWS)
