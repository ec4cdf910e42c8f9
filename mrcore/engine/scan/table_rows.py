"""Reads rows with pyarrow, for Arrow files, streams, and Parquet that the native scan does not support."""

from __future__ import annotations

import itertools
from typing import Any

import msgspec

from mrcore.engine.scan.bad_times import bad_time
from mrcore.engine.scan.bad_values import bad_value
from mrcore.engine.spec import RowSource
from mrcore.errors import InputError, shown
from mrcore.formats.arrow.arrow_arrays import native_type
from mrcore.formats.arrow.arrow_library import import_pyarrow, size_of
from mrcore.formats.arrow.arrow_types import STORED, has_own_type, output_type, type_of_array
from mrcore.formats.row_form import PLAIN_TYPES, Column, columnar_form, file_format, logical_column
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.values.arrow import ArrowReader
from mrcore.kernels.values.cell_types import is_cell
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.kernels.values.value import dicts_of
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.parquet.pyarrow_reader import RowGroup, TableFile
    from mrcore.formats.row_form import TableForm

# The approximate limit on the bytes of a record batch whose nested or wide values are encoded at once.
CELL_BYTES = 2 << 20


class _TableColumns(Columns):
    """A batch whose Python rows take their non-primitive values directly from pyarrow.

    The native columns hold these values only as JSON text, which loses their types.

    Attributes:
        objects: returns the Python values of these columns for the current rows, by column index.
    """

    objects: Callable[[], dict[int, list[Any]]]

    def dicts(self, names: tuple[Any, ...], start: int = 0, stop: int | None = None) -> list[dict[Any, Any]]:
        """Returns rows ``start`` to ``stop`` as dicts with the keys ``names``."""
        objects = self.objects()
        values = [objects[index] if index in objects else self.values(index) for index in range(len(names))]
        return dicts_of(names, values)[start:stop]


class TableReader:
    """Converts pyarrow record batches to native batches, for :class:`mrcore.engine.scan.parquet_rows.ParquetReader`."""

    def __init__(self, source: RowSource, pass_arrays: Callable[[Any], dict[str, Any]] | None = None) -> None:
        self._pass_arrays = pass_arrays or (lambda arrays: {})
        self._is_whole = source.whole
        self._sample = source.sample
        self._wanted = tuple(map(logical_column, source.columns)) if source.whole else source.columns
        self._names = tuple([column.name for column in source.columns])
        types = [native_type(column.type) for column in source.columns]
        self.columns = _TableColumns(types) if "json" in types else Columns(types)
        if isinstance(self.columns, _TableColumns):
            self.columns.objects = self._objects
        is_stored = any(column.type == "binary" and column.arrow.startswith(STORED) for column in source.columns)
        self._has_texts = not source.whole and "json" in types  # JSON text is encoded in Python, one value at a time
        self._has_cells = not source.whole and (is_stored or any(map(is_cell, types)))
        self._reader = ArrowReader(self.columns)
        self._file: TableFile
        self._arrays = list[Any]()  # the Arrow array of each column in the last record batch
        self._first_row = 0  # the row number in the file at which that batch starts
        self._row_numbers: Sequence[int] = ()  # the row number in the file of each of its rows
        self.rows = 0

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts, and their row numbers in the file."""
        if not self._is_whole:
            return self.columns.dicts(self._names), list(self.places())
        rows = dicts_of(self._names, list(map(self._file.objects_of, self._arrays, self._wanted)))
        return rows if self._names else [{} for _ in self._row_numbers], list(self._row_numbers)

    def _objects(self) -> dict[int, list[Any]]:
        """Returns the Python values of the non-primitive columns for the current batch, by column index."""
        values_by_index = {}
        rows = self.columns.rows
        for index, (array, column) in enumerate(zip(self._arrays, map(logical_column, self._wanted), strict=True)):
            if column.type not in PLAIN_TYPES:
                (cast_array,) = self._file.cast_to_column_types([array.slice(self._reader.at - rows, rows)], [column])
                values_by_index[index] = self._file.objects_of(cast_array, column)
        return values_by_index

    def places(self) -> Sequence[int]:
        """Returns the number of each row of the last batch in its file."""
        if self._is_whole:
            return self._row_numbers
        return self._row_numbers[self._reader.at - self.columns.rows : self._reader.at]

    @property
    def batch(self) -> Batch | None:
        """The last record batch if the source asks for whole rows, otherwise None."""
        return import_pyarrow().RecordBatch.from_arrays(self._arrays, self._names) if self._is_whole else None

    @property
    def begin(self) -> int:
        """The number of the first row of the last batch."""
        return self._first_row

    def read(self, file: TableFile, group: RowGroup, path: bytes, start: int = 0, stop: int = -1) -> Iterator[Columns]:
        """Yields :attr:`columns` for the rows ``[start, stop)`` of a row group. A ``stop`` of -1 means its end."""
        batch_start = 0
        for batch in file.batches(group, file.paths_of(self._wanted), coded=not self._is_whole):
            first = max(0, start - batch_start)
            last = batch.num_rows if stop < 0 else min(batch.num_rows, stop - batch_start)
            if first < last:
                yield from self.take(
                    file, batch.slice(first, last - first), group.first_row + batch_start + first, path
                )
            batch_start += batch.num_rows
            if 0 <= stop <= batch_start:
                return
        if batch_start < stop:  # pyarrow does not detect corrupt repetition levels that merge two rows
            raise InputError(f"row group {group.number} has too few rows: {shown(path)}: rewrite the damaged file")

    def take(self, file: TableFile, batch: Batch, first_row: int, path: bytes) -> Iterator[Columns]:
        """Yields :attr:`columns` for the rows of a record batch that starts at row ``first_row`` of its file."""
        step = self._rows_at_once(batch)
        for start in range(0, max(1, batch.num_rows), step):
            rows = batch.slice(start, step)
            if self._has_cells or self._has_texts:
                _check_row_sizes(rows, path)
            yield from self._take_slice(file, rows, first_row + start, path)

    def _rows_at_once(self, batch: Batch) -> int:
        """Returns how many rows to convert at once.

        Conversion copies the data, and a whole Arrow file may be a single batch.
        """
        rows = BATCH if self._has_texts else max(1, batch.num_rows)
        if self._has_cells:
            rows_max = max(1, CELL_BYTES * batch.num_rows // max(1, size_of(batch)))
            rows = min(rows, rows_max if rows_max < BATCH else rows_max - rows_max % BATCH)
        return rows

    def _take_slice(self, file: TableFile, batch: Batch, first_row: int, path: bytes) -> Iterator[Columns]:
        """Applies the source's sampling to a slice of a record batch, and yields :attr:`columns` for its rows."""
        self._file = file
        self._first_row = first_row
        sampled_rows = None
        self._row_numbers = range(first_row, first_row + batch.num_rows)
        if self._sample is not None:
            sampled_rows = drawn(self._row_numbers, self._sample.salt(path), self._sample.fraction)
            self._row_numbers = [self._row_numbers[row] for row in sampled_rows]
        self._arrays = file.columns_of(batch, self._wanted, sampled_rows)
        if self._is_whole:
            self._arrays = file.cast_to_column_types(self._arrays, self._wanted)
            self.rows += len(self._row_numbers)
            yield self.columns
        else:
            arrays_by_name = dict(zip(self._names, self._arrays, strict=True))
            # Arrays are passed through only for large slices, because each produces a separate record batch.
            indices = self._pass_arrays(arrays_by_name if len(self._row_numbers) >= BATCH else {})
            arrays = list(map(indices.get, self._names, self._arrays))
            native_columns = [
                Column(column.name, "binary") if column.name in indices else column for column in self._wanted
            ]
            self._reader.begin(len(self._row_numbers), *file.buffers_of(arrays, native_columns))
            yield from self._columns(path)
            self._pass_arrays({})  # the native scan may read the next rows

    def _columns(self, path: bytes) -> Iterator[Columns]:
        """Yields the native batches of the current slice, and raises a user-facing error for an invalid value."""
        try:
            while rows := self._reader.read():
                self.rows += rows
                yield self.columns
        except (ValueError, OverflowError) as error:
            column = self._wanted[error.args[0]]
            row = self._row_numbers[error.args[1]]
            is_time = column.type in ("date", "timestamp")
            user_error = bad_time(path, row, column.name) if is_time else bad_value(path, row, column)
            raise user_error from user_error.__cause__


def _check_row_sizes(rows: Batch, path: bytes) -> None:
    """Raises BudgetError if a nested value is too large to be converted within the task's memory."""
    from mrcore.kernels.formats.parquet_nested import row_bytes_max, row_too_large

    if size_of(rows) <= row_bytes_max():
        return
    for name, values in zip(rows.schema.names, rows.columns, strict=True):
        if values.type.num_fields and size_of(values) > row_bytes_max():
            size = max(size_of(values.slice(row, 1)) for row in range(len(values)))
            if size > row_bytes_max():
                raise row_too_large(shown(path), name, size)


def read_table_rows(path: bytes, table: TableForm) -> Iterator[dict[str, Any]]:
    """Yields the rows of a Parquet or Arrow file that a job wrote, as dicts."""
    types = import_pyarrow().types
    columns = tuple([Column(column.name, type_of_array(types, output_type(column))) for column in table.columns])
    form = columnar_form(table.form)
    reader = TableReader(RowSource((), form, columns, whole=True))
    # These columns are stored as text.
    json_names = [column.name for column in table.columns if column.type == "json" and not has_own_type(column)]
    with open_input(path) as fd, reading(path):
        file = file_format(form).open(fd, path)
        file.check(columns)
        for _ in itertools.chain.from_iterable(reader.read(file, group, path) for group in file.row_groups):
            for row in reader.rows_at()[0]:
                row.update({name: _value_of(row[name]) for name in json_names if row[name] is not None})
                yield row


def _value_of(text: str) -> Any:
    """Decodes the stored text of a ``json`` value. Strings and times of day were written without quotes."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:
        return text
