"""Reads rows with pyarrow: of Arrow files, of streams, and of Parquet that the native scan cannot read."""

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

CELL_BYTES = 2 << 20  # about the most of a record batch that becomes cells at once


class _TableColumns(Columns):
    """Columns whose rows have the objects that pyarrow makes. Native code has text of these, which lacks their types.

    Attributes:
        objects: returns the values of such columns in the present rows, by their indices.
    """

    objects: Callable[[], dict[int, list[Any]]]

    def dicts(self, names: tuple[Any, ...], start: int = 0, stop: int | None = None) -> list[dict[Any, Any]]:
        """See :meth:`mrcore.kernels.values.columns.Columns.dicts`."""
        objects = self.objects()
        values = [objects[index] if index in objects else self.values(index) for index in range(len(names))]
        return dicts_of(names, values)[start:stop]


class TableReader:
    """Turns record batches into columns, with members of :class:`mrcore.engine.scan.parquet_rows.ParquetReader`."""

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
        self._has_texts = not source.whole and "json" in types  # which Python makes, value by value
        self._has_cells = not source.whole and (is_stored or any(map(is_cell, types)))
        self._reader = ArrowReader(self.columns)
        self._file: TableFile
        self._arrays = list[Any]()  # of the columns, in the last record batch
        self._first_row = 0  # of the batch, in its file
        self._numbers: Sequence[int] = ()  # of the rows of the batch, in their file
        self.rows = 0

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch, and the number of each in the file."""
        if not self._is_whole:
            return self.columns.dicts(self._names), list(self.places())
        rows = dicts_of(self._names, list(map(self._file.objects_of, self._arrays, self._wanted)))
        return rows if self._names else [{} for _ in self._numbers], list(self._numbers)

    def _objects(self) -> dict[int, list[Any]]:
        found = {}
        rows = self.columns.rows
        for index, (array, column) in enumerate(zip(self._arrays, map(logical_column, self._wanted), strict=True)):
            if column.type not in PLAIN_TYPES:
                (stated,) = self._file.as_stated([array.slice(self._reader.at - rows, rows)], [column])
                found[index] = self._file.objects_of(stated, column)
        return found

    def places(self) -> Sequence[int]:
        """Returns the number of each row of the last batch in its file."""
        if self._is_whole:
            return self._numbers
        return self._numbers[self._reader.at - self.columns.rows : self._reader.at]

    @property
    def batch(self) -> Batch | None:
        """The last record batch, if whole rows are wanted."""
        return import_pyarrow().RecordBatch.from_arrays(self._arrays, self._names) if self._is_whole else None

    @property
    def begin(self) -> int:
        """The number of the first row of the last batch."""
        return self._first_row

    def read(self, file: TableFile, group: RowGroup, path: bytes, start: int = 0, stop: int = -1) -> Iterator[Columns]:
        """Yields :attr:`columns` for the rows ``[start, stop)`` of a row group; a stop of -1 is its end."""
        at = 0
        for batch in file.batches(group, file.paths_of(self._wanted), coded=not self._is_whole):
            first = max(0, start - at)
            last = batch.num_rows if stop < 0 else min(batch.num_rows, stop - at)
            if first < last:
                yield from self.take(file, batch.slice(first, last - first), group.first_row + at + first, path)
            at += batch.num_rows
            if 0 <= stop <= at:
                return
        if at < stop:  # pyarrow does not notice levels that join two rows
            raise InputError(f"row group {group.number} has too few rows: {shown(path)}: rewrite the damaged file")

    def take(self, file: TableFile, batch: Batch, first_row: int, path: bytes) -> Iterator[Columns]:
        """Yields :attr:`columns` for the rows of a record batch, of which the first has this number in its file."""
        step = self._rows_at_once(batch)
        for start in range(0, max(1, batch.num_rows), step):
            yield from self._take_slice(file, batch.slice(start, step), first_row + start, path)

    def _rows_at_once(self, batch: Batch) -> int:
        """Returns how many rows are converted at once: that makes copies, and an Arrow file may be one batch."""
        rows = BATCH if self._has_texts else max(1, batch.num_rows)
        if self._has_cells:
            fitting = max(1, CELL_BYTES * batch.num_rows // max(1, size_of(batch)))
            rows = min(rows, fitting if fitting < BATCH else fitting - fitting % BATCH)
        return rows

    def _take_slice(self, file: TableFile, batch: Batch, first_row: int, path: bytes) -> Iterator[Columns]:
        self._file = file
        self._first_row = first_row
        kept = None
        self._numbers = range(first_row, first_row + batch.num_rows)
        if self._sample is not None:
            kept = drawn(self._numbers, self._sample.salt(path), self._sample.fraction)
            self._numbers = [self._numbers[row] for row in kept]
        self._arrays = file.columns_of(batch, self._wanted, kept)
        if self._is_whole:
            self._arrays = file.as_stated(self._arrays, self._wanted)
            self.rows += len(self._numbers)
            yield self.columns
        else:
            named = dict(zip(self._names, self._arrays, strict=True))
            indices = self._pass_arrays(named if len(self._numbers) >= BATCH else {})  # each makes a record batch
            arrays = list(map(indices.get, self._names, self._arrays))
            wanted = [Column(column.name, "binary") if column.name in indices else column for column in self._wanted]
            self._reader.begin(len(self._numbers), *file.buffers_of(arrays, wanted))
            yield from self._columns(path)
            self._pass_arrays({})  # the native scan may read the next rows

    def _columns(self, path: bytes) -> Iterator[Columns]:
        try:
            while rows := self._reader.read():
                self.rows += rows
                yield self.columns
        except (ValueError, OverflowError) as error:
            column = self._wanted[error.args[0]]
            row = self._numbers[error.args[1]]
            is_time = column.type in ("date", "timestamp")
            found = bad_time(path, row, column.name) if is_time else bad_value(path, row, column)
            raise found from found.__cause__


def read_table_rows(path: bytes, table: TableForm) -> Iterator[dict[str, Any]]:
    """Yields the rows of a file that a job wrote."""
    types = import_pyarrow().types
    columns = tuple([Column(one.name, type_of_array(types, output_type(one))) for one in table.columns])
    form = columnar_form(table.form)
    reader = TableReader(RowSource((), form, columns, whole=True))
    objects = [one.name for one in table.columns if one.type == "json" and not has_own_type(one)]  # as text
    with open_input(path) as fd, reading(path):
        file = file_format(form).open(fd, path)
        file.check(columns)
        for _ in itertools.chain.from_iterable(reader.read(file, group, path) for group in file.row_groups):
            for row in reader.rows_at()[0]:
                row.update({name: _value_of(row[name]) for name in objects if row[name] is not None})
                yield row


def _value_of(text: str) -> Any:
    """Returns a value of type ``json``. Strings and times of day were written without quotes."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:
        return text
