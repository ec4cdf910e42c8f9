"""Reads columnar files with pyarrow, including the Parquet files that the native scan cannot read."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.errors import BadRecordError, InputError, did_you_mean, shown
from mrcore.formats.arrow import pandas_index
from mrcore.formats.arrow.arrow_arrays import addresses_of, decoded, is_as_stated, native_array, objects_of, typed_array
from mrcore.formats.arrow.arrow_leaves import changed_batch, changed_schema, leaf_types, value_types, values_at
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    STORED,
    field_types,
    interval_type,
    output_type,
    schema_of,
    type_of_array,
    without_views,
)
from mrcore.formats.parquet.parquet_footer import DEFAULT_FORM, RECORD_BATCH_ROWS, open_footer
from mrcore.formats.parquet.parquet_footer import RowGroup as RowGroup
from mrcore.formats.parquet.parquet_intervals import interval_bytes, interval_texts
from mrcore.formats.parquet.parquet_schema import BYTE_ARRAY, INT96
from mrcore.formats.parquet.spark_calendar import Calendar, without_marks
from mrcore.formats.parquet.time_corrections import CLIP, OUT_OF_RANGE, corrected_times, is_time
from mrcore.formats.row_form import NUMBERS, WIDE_DECIMALS, logical_column
from mrcore.formats.schemas.column_notes import report_missing, report_truncated
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.cell_types import is_cell
from mrcore.kernels.values.value import DECIMALS
from mrcore.storage.inputs.remote_files import object_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.arrow.arrow_leaves import ValuePath
    from mrcore.formats.arrow.arrow_types import FieldType
    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.row_form import Column, Parquet
    from mrcore.formats.schemas.column_ranges import Range

    Path = tuple[str, ...]

SIZE_BYTES = 4  # of the size before each string
BATCH_ROWS = RECORD_BATCH_ROWS
INT96_ROWS = 1 << 10  # of a row group, in which nanoseconds are looked for
_DECIMALS = (*DECIMALS, *WIDE_DECIMALS)
_BECOMES = {
    "int": ("float", "string", "uint64", *_DECIMALS),
    "binary": ("string",),
    "string": ("binary",),
    "date": ("timestamp",),
    "uuid": ("string", "binary"),
    **dict.fromkeys(_DECIMALS, ("float", *_DECIMALS)),
}
"""As which other types a column may be read."""
_WIDER = {"int": "uint64", **dict(zip(DECIMALS, WIDE_DECIMALS, strict=False))}
_last: tuple[Footer, Any, Any] | None = None
"""A footer, with pyarrow's metadata and schema for it. Consecutive tasks mostly read the same file."""


class TableFile:
    """An open file whose rows pyarrow reads: the base of :class:`ParquetFile` and of its like.

    Raises:
        UsageError: pyarrow is missing.
    """

    kind: str  # the name of the format, for errors
    errors: tuple[type[Exception], ...] = ()  # that a damaged file causes, beside those of pyarrow
    schema: Any  # of its columns, as pyarrow has it

    def __init__(self, path: bytes) -> None:
        self._arrow = import_pyarrow()
        self._path = path
        self._paths: dict[Path | str, Path] = {}
        self._index: pandas_index.RangeIndex | None = None
        self._changes: dict[Path, Callable[[Any], Any]] = {}  # of the leaves that are not read as they are stored

    @property
    def metadata(self) -> Mapping[bytes, bytes]:
        """The keys and values that the writer has stored with the schema."""
        return self.schema.metadata or {}

    def _correct_times(self, leaf: Path, calendar: Calendar, *, is_clipped: bool) -> None:
        """Has the dates or timestamps of a leaf rebased or clipped, if either is asked for."""
        if is_clipped or calendar is not Calendar.GREGORIAN:
            place = f"{shown(self._path)}, column {leaf[0]}"
            self._changes[leaf] = functools.partial(
                corrected_times, calendar=calendar, is_clipped=is_clipped, place=place
            )

    def _schema_as_read(self, stored: Any) -> Any:
        """Returns the schema of the batches that :meth:`_as_read` yields."""
        schema = changed_schema(stored, self._changes) if self._changes else stored
        if self._index is None:
            return schema
        metadata = dict(schema.metadata or {})
        if pandas_index.KEY in metadata:
            metadata[pandas_index.KEY] = pandas_index.with_stored_index(metadata[pandas_index.KEY], self._index)
        return schema.append(self._arrow.field(self._index.name, self._arrow.int64())).with_metadata(metadata)

    def _stored_paths(self, paths: Sequence[Path]) -> Sequence[Path]:
        """Returns what is read from the file for some paths. For the index alone, the first column counts the rows."""
        if self._index is None:
            return paths
        return [path for path in paths if path != (self._index.name,)] or [(self.schema.names[0],)]

    def _as_read(self, batches: Iterable[Batch], first_row: int, paths: Sequence[Path]) -> Iterator[Batch]:
        """Yields stored batches with their leaves changed, and with the index if it is among the paths."""
        index = self._index if self._index is not None and (self._index.name,) in paths else None
        for batch in batches:
            if self._changes:
                batch = changed_batch(batch, self._changes)
            if index is not None:
                values = index.values[first_row : first_row + batch.num_rows]
                batch = batch.append_column(index.name, self._arrow.array(values, self._arrow.int64()))
            first_row += batch.num_rows
            yield batch

    def _source(self, fd: int) -> Any:
        """Returns what pyarrow opens for a descriptor: a path, or the file of an object."""
        if (one := object_of(fd)) is None:
            return f"/proc/self/fd/{fd}"
        from mrcore.storage.stores.object_reader import open_file

        return self._arrow.PythonFile(open_file(one), mode="r")

    def _try(self, do: Any) -> Any:
        try:
            return do()
        except (self._arrow.ArrowException, OSError, UnicodeDecodeError, *self.errors) as error:
            raise self._damaged(str(error).partition("\n")[0]) from error

    def _tried(self, batches: Iterator[Batch]) -> Iterator[Batch]:
        while (batch := self._try(lambda: next(batches, None))) is not None:
            yield batch

    def _damaged(self, reason: str) -> InputError:
        return InputError(f"not {self.kind}, or damaged: {shown(self._path)}: {reason}: rewrite the file")

    @property
    def row_groups(self) -> list[RowGroup]:
        """The row groups, in their order."""
        raise NotImplementedError

    def ranges(self, group: RowGroup, columns: Sequence[Column]) -> dict[str, Range]:
        """Returns what the file says of the values in a row group, by the names of the columns."""
        return {}

    def batches(self, group: RowGroup, paths: Sequence[Path], *, coded: bool = False) -> Iterator[Batch]:
        """Yields the rows of a row group in record batches, with at least these columns and fields of structs.

        Args:
            coded: columns of few different strings may be dictionaries, as they are in the file, which saves time.
        """
        raise NotImplementedError

    def all_batches(self) -> Iterator[Batch]:
        """Yields all rows of the file, with all columns."""
        for group in self.row_groups:
            yield from self.batches(group, [(name,) for name in self.types])

    @functools.cached_property
    def types(self) -> dict[str, str]:
        """The types of the columns, as of :class:`mrcore.formats.row_form.Column`.

        Raises:
            InputError: two columns have one name.
        """
        found: dict[str, str] = {}
        for field in self.schema:
            if field.name in found:
                raise InputError(f"duplicate column name: {shown(self._path)}: {field.name!r}: rename one")
            found[field.name] = type_of_array(self._arrow.types, field.type)
        return found

    @property
    def fields(self) -> dict[Path, FieldType]:
        """The types of the columns, and of the fields of structs."""
        return dict(field_types(map(self.schema.field, self.types)))

    def _type_at(self, path: Path) -> Any:
        """Returns the type of a column, or of a field of a struct; None if the file has none."""
        kind = self.schema.field(path[0]).type if path[0] in self.types else None
        for name in path[1:]:
            if kind is None or not self._arrow.types.is_struct(kind) or kind.get_field_index(name) < 0:
                return None
            kind = kind.field(name).type
        return kind

    def path_of(self, column: Column) -> Path:
        """Returns where the file has a column; an empty path if it lacks it. A name with a point comes first."""
        key = column.path or column.name
        if key not in self._paths:
            paths = (column.path,) if column.path else ((column.name,), tuple(column.name.split(".")))
            self._paths[key] = next((path for path in paths if self._type_at(path) is not None), ())
        return self._paths[key]

    def paths_of(self, columns: Sequence[Column]) -> list[Path]:
        """Returns what must be read for columns: at least one, by which rows are counted."""
        paths = dict.fromkeys(filter(None, map(self.path_of, columns))) or {(name,): None for name in [*self.types][:1]}
        return [path for path in paths if not any(path[:size] in paths for size in range(1, len(path)))]

    def _arrays(self, group: RowGroup, path: Path) -> Iterator[Any]:
        return (array_at(batch, path) for batch in self.batches(group, [path]))

    def is_null(self, path: Path) -> bool:
        """Whether a column has no value, so that it fits every type."""
        return all(one.null_count == len(one) for group in self.row_groups for one in self._arrays(group, path))

    def has_only_markers(self, path: Path) -> bool:
        """Whether a column has no values but texts such as ``NA``, so that it fits a column of numbers."""
        return all(_are_markers(array) for group in self.row_groups for array in self._arrays(group, path))

    def magnitudes(self, path: Path, inside: ValuePath = ()) -> Iterator[tuple[int, int]]:
        """Yields for parts of a column of ints or decimals how many units its values have at most, and their number."""
        for group in self.row_groups:
            yield from self._magnitudes(group, path, inside)

    def _magnitudes(self, group: RowGroup, path: Path, inside: ValuePath) -> Iterator[tuple[int, int]]:
        from pyarrow import compute  # which takes a while

        for whole in self._arrays(group, path):
            array = decoded(values_at(whole, inside))
            ends = [end.as_integer_ratio() for end in compute.min_max(array).as_py().values() if end is not None]
            unit = 10 ** getattr(array.type, "scale", 0)
            yield max([abs(above) * unit // below for above, below in ends], default=0), len(array)

    def schema_given(self, columns: Sequence[Column]) -> Any:
        """Returns the schema of columns as pyarrow has it; those of type ``json`` keep their types of this file."""
        fields = list(schema_of(columns))
        for index, column in enumerate(columns):
            if column.type == "json":
                stored = self._type_at(self.path_of(column) or (column.name,))
                is_typed = stored is not None and not self._arrow.types.is_null(stored)
                fields[index] = fields[index].with_type(stored if is_typed else output_type(column))
        return self._arrow.schema(fields)

    def check(self, columns: Sequence[Column]) -> None:
        """Checks that the file has these columns, as far as a type is known.

        Raises:
            InputError: it lacks one that is not optional, or has it with another type.
        """
        pandas_index.report_omissions((self.schema.metadata or {}).get(pandas_index.KEY), self._path)
        for column in map(logical_column, columns):
            path = self.path_of(column)
            name = ".".join(column.path) or column.name
            if not path and not column.optional:
                known = did_you_mean(name, self.types, f"its columns are {', '.join(self.types)}")
                raise InputError(f"no column {name!r}: {shown(self._path)}{known}")
            if not path:
                report_missing(name, self._path)
            if not path or column.type == "json" or column.arrow.startswith(STORED):
                continue
            known = type_of_array(self._arrow.types, self._type_at(path))
            if self._type_at(path) == interval_type() and column.type in ("string", "binary"):
                continue
            if known == "string" and column.type in NUMBERS and self.has_only_markers(path):
                continue
            if column.type not in (known, *_BECOMES.get(known, ())) and not self.is_null(path):
                what = f"{shown(self._path)}: {name!r} is {known}, not {column.type}"
                raise InputError(f"column type mismatch: {what}: state its actual type")

    def columns_of(self, batch: Batch, columns: Sequence[Column], rows: Sequence[int] | None = None) -> list[Any]:
        """Returns the arrays of columns as the file has them, or only some of their rows."""
        arrow = self._arrow
        paths = map(self.path_of, columns)
        arrays = [array_at(batch, path) if path else arrow.nulls(batch.num_rows) for path in paths]
        for index, column in enumerate(columns):
            if column.type in NUMBERS and type_of_array(arrow.types, arrays[index].type) == "string":
                arrays[index] = arrow.nulls(batch.num_rows)  # check() has found only markers
        if rows is None:
            return arrays
        taken = arrow.array(rows, arrow.int64())
        return [one.cast(without_views(one.type, is_coded=True)).take(taken) for one in arrays]

    def as_stated(self, arrays: Sequence[Any], columns: Sequence[Column]) -> list[Any]:
        """Returns arrays with the stated types, as functions get them.

        Timestamps are in UTC then, without a zone and without nanoseconds.

        Raises:
            BadRecordError: a value does not fit the column's type.
        """
        made = []
        for array, column in zip(arrays, columns, strict=True):
            is_same = column.type == type_of_array(self._arrow.types, array.type) != "timestamp"
            is_same = (is_same or column.type == "json") and not column.arrow.startswith(STORED)
            made.append(array if is_same else self._typed(array, column, columns))
        return made

    def _typed(self, array: Any, column: Column, columns: Sequence[Column]) -> Any:
        try:
            if column.arrow.startswith(STORED):
                from mrcore.formats.arrow.stored_arrays import stored_array

                return stored_array(decoded(array), output_type(column))
            if array.type == interval_type() and column.type in ("string", "binary"):
                array = array.storage if column.type == "string" else interval_bytes(array)
            made = typed_array(array, column.type)
        except self._arrow.ArrowException as error:
            kind = output_type(column) if column.arrow.startswith(STORED) else column.type
            place = f"{shown(self._path)}, column {'.'.join(column.path) or column.name}"
            if column.type == "timestamp" and is_time(array.type):  # its microseconds need more than 64 bits
                raise BadRecordError(f"{OUT_OF_RANGE}: {place}: {CLIP}") from error
            remedy = _WIDER.get(column.type, "")
            remedy = remedy and f": state its type as {remedy} or float, in a schema"
            raise BadRecordError(f"a value that does not fit type {kind}: {place}: {error}{remedy}") from error
        if getattr(array.type, "unit", "") == "ns" and column.type == "timestamp":
            path = column.path or (column.name,)
            is_kept = any(one.path == path and one.arrow.startswith(STORED) for one in columns)
            if not is_kept and not made.cast(array.type).equals(array):
                report_truncated(column.name, self._path)
        return made

    def objects_of(self, array: Any, column: Column) -> list[Any]:
        """Returns the values of an array of :meth:`as_stated` as Python objects.

        Raises:
            InputError: Python has no such value.
        """
        place = f"{shown(self._path)}, column {column.name}"
        try:
            values, is_cut = objects_of(array)
        except UnicodeDecodeError as error:
            what = f"text that is not UTF-8: {place}: {error.object[:60]!r}"
            raise InputError(f"{what}: state the type binary for the column, in a schema") from None
        except OverflowError:
            raise InputError(f"{OUT_OF_RANGE}: {place}: {CLIP}") from None
        except (ValueError, self._arrow.ArrowException) as error:
            raise InputError(f"{error}: {place}: drop the column with select(), or with a schema") from None
        if is_cut:
            report_truncated(column.name, self._path)
        return values

    def buffers_of(self, arrays: Sequence[Any], columns: Sequence[Column]) -> tuple[list[tuple[int, ...]], object]:
        """Returns where the values of arrays are, and what owns them, for
        :class:`mrcore.kernels.values.arrow.ArrowReader`.

        Raises:
            BadRecordError: a number does not fit the column's type.
        """
        arrow = self._arrow
        made = []
        for array, column in zip(arrays, columns, strict=True):
            if arrow.types.is_dictionary(array.type) and array.dictionary.null_count:
                array = decoded(array)
            if is_cell(column.type):
                made.append(self._cells(array, column))
                continue
            if column.arrow.startswith(STORED) or not is_as_stated(arrow, array.type, column.type):
                array = self._typed(array, column, columns)
            made.append(native_array(array, column.type))
        return addresses_of(made), made

    def _cells(self, array: Any, column: Column) -> Any:
        from mrcore.formats.arrow.arrow_cells import column_cells

        logical = logical_column(column)
        array = self._typed(array, logical, ())
        place = f"{shown(self._path)}, column {column.name}"
        try:
            cells = self._try(lambda: column_cells(array, column.type))
        except OverflowError as error:
            self.objects_of(array.slice(error.args[0], 1), logical)  # which says what is wrong with a text or a time
            raise InputError(f"a value of 2 GiB or more: {place}: drop the column with select()") from None
        if cells is None:
            what = f"column type mismatch: {place}: it is {array.type}, not {output_type(logical)}"
            raise InputError(f"{what}: the files have changed since their schema was read: read them again")
        return cells


def _are_markers(array: Any) -> bool:
    if array.null_count == len(array):
        return True
    if type_of_array(import_pyarrow().types, array.type) != "string":
        return False
    return all(text is None or is_missing(text.encode()) for text in decoded(array).unique().to_pylist())


def array_at(batch: Batch, path: Path) -> Any:
    """Returns a column of a batch, or a field of a struct."""
    return values_at(batch.column(batch.schema.get_field_index(path[0])), path[1:])


class ParquetFile(TableFile):
    """An open Parquet file.

    Args:
        fd: a descriptor of the file, which the caller closes.

    Raises:
        InputError: it is none, or a damaged one.
        UsageError: pyarrow is missing.
    """

    kind = "Parquet"

    def __init__(self, fd: int, path: bytes, form: Parquet = DEFAULT_FORM) -> None:
        global _last
        super().__init__(path)
        self._place = self._source(fd)
        self._footer = open_footer(fd, path, form)
        if (last := _last) is None or last[0] is not self._footer:  # another thread may replace it
            self._file = self._open()
            last = (self._footer, self._file.metadata, self._try(lambda: self._file.schema_arrow))
            _last = last
        else:
            self._file = self._open(metadata=last[1])
        self._coded: dict[tuple[str, ...], Any] = {}
        self._index = self._footer.index
        self._plan_changes(last[2])
        self.schema = self._schema_as_read(last[2])
        if self._footer.marks is not None:
            self.schema = self.schema.with_metadata(without_marks(self.schema.metadata or {}))

    def _plan_changes(self, stored_schema: Any) -> None:
        footer = self._footer
        has_intervals = any(leaf.annotation == ("interval",) for leaf in footer.schema.leaves)
        if not (has_intervals or footer.marks or footer.form.clip_dates):
            return
        for leaf, (path, kind) in zip(footer.schema.leaves, leaf_types(stored_schema), strict=False):
            if leaf.annotation == ("interval",) and kind == self._arrow.binary(12):
                self._changes[path] = interval_texts
            elif is_time(kind):
                self._correct_times(path, footer.calendar_of(leaf), is_clipped=footer.form.clip_dates)

    def _open(self, **options: Any) -> Any:
        # In nanoseconds, the timestamps of Spark, Hive and Impala would wrap around outside of the years 1677 to 2262.
        how = {"pre_buffer": False, "memory_map": False, "coerce_int96_timestamp_unit": "us", **options}
        return self._try(lambda: self._arrow.parquet.ParquetFile(self._place, page_checksum_verification=True, **how))

    @property
    def row_groups(self) -> list[RowGroup]:
        """The row groups, in their order."""
        return self._footer.row_groups

    def _magnitudes(self, group: RowGroup, path: Path, inside: ValuePath) -> Iterator[tuple[int, int]]:
        found = self._footer.magnitude(group, self._leaf_paths.get((*path, *inside), ()) if inside else path)
        return super()._magnitudes(group, path, inside) if found is None else iter((found,))

    @functools.cached_property
    def _leaf_paths(self) -> dict[ValuePath, Path]:
        """The paths in the footer, where each writer names the levels of lists in its own way."""
        paths = [path for path, _ in value_types(self._arrow.struct(self.schema))]
        return {path: leaf.path for path, leaf in zip(paths, self._footer.schema.leaves, strict=False)}

    def batches(self, group: RowGroup, paths: Sequence[Path], *, coded: bool = False) -> Iterator[Batch]:
        """See :meth:`TableFile.batches`."""
        columns = [".".join(path) for path in self._stored_paths(paths)]
        file = self._file
        names = self._repeated(group, columns) if coded else ()
        if names:
            if names not in self._coded:
                self._coded[names] = self._open(read_dictionary=list(names), metadata=file.metadata)
            file = self._coded[names]
        self._check_int96(group, columns)
        rows = min(BATCH_ROWS, self._footer.record_batch_rows(group, columns))
        batches = file.iter_batches(rows, row_groups=[group.number], columns=columns, use_threads=False)
        yield from self._as_read(self._tried(batches), group.first_row, paths)

    def all_batches(self) -> Iterator[Batch]:
        """See :meth:`TableFile.all_batches`."""
        batches = self._file.iter_batches(BATCH_ROWS, use_threads=False)
        yield from self._as_read(batches, 0, [(name,) for name in self.schema.names])

    def _check_int96(self, group: RowGroup, columns: Sequence[str]) -> None:
        """Reports if the first timestamps of type INT96 in a row group have nanoseconds, which are not read."""
        known = self._footer.schema.columns
        names = [name for name in columns if (leaf := known.get(name)) is not None and leaf.physical == INT96]
        if not names:
            return
        from pyarrow import compute  # which takes a while

        def first(file: Any) -> Any:
            return self._try(lambda: next(file.iter_batches(INT96_ROWS, [group.number], names, False), None))

        coarse = first(self._file)
        int64 = self._arrow.int64()
        fine = first(self._open(metadata=self._file.metadata, coerce_int96_timestamp_unit="ns"))
        for name in names if coarse is not None else ():
            if not compute.multiply(coarse[name].cast(int64), 1000).equals(fine[name].cast(int64)):  # both wrap around
                report_truncated(name, self._path, is_int96=True)

    def _repeated(self, group: RowGroup, columns: Sequence[str]) -> tuple[str, ...]:
        """Returns the columns whose strings a row group has once, with a number for each row."""
        found = []
        for name in columns:
            leaf = self._footer.schema.columns.get(name)
            if leaf is not None and leaf.physical == BYTE_ARRAY and self.types[name] in ("string", "binary"):
                chunk = self._footer.chunk(group, leaf)
                if chunk.has_dictionary and chunk.uncompressed_size < SIZE_BYTES * chunk.values:
                    found.append(name)
        return tuple(found)
