"""Reads columnar files with pyarrow, including the Parquet files that the native scan cannot read."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.errors import BadRecordError, InputError, did_you_mean, shown
from mrcore.formats.arrow import pandas_index
from mrcore.formats.arrow.arrow_arrays import (
    addresses_of,
    decoded,
    is_readable_without_cast,
    native_array,
    objects_of,
    typed_array,
)
from mrcore.formats.arrow.arrow_leaves import (
    leaf_types,
    transform_batch_leaves,
    transform_schema_leaves,
    value_types,
    values_at,
)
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

SIZE_BYTES = 4  # the length prefix of each plain-encoded string
BATCH_ROWS = RECORD_BATCH_ROWS
INT96_ROWS = 1 << 10  # the rows of each row group that are checked for nanoseconds
_DECIMALS = (*DECIMALS, *WIDE_DECIMALS)
_READABLE_AS = {
    "int": ("float", "string", "uint64", *_DECIMALS),
    "binary": ("string",),
    "string": ("binary",),
    "date": ("timestamp",),
    "uuid": ("string", "binary"),
    **dict.fromkeys(_DECIMALS, ("float", *_DECIMALS)),
}
"""For each stored type, the other types that a column may be read as."""
_WIDER = {"int": "uint64", **dict(zip(DECIMALS, WIDE_DECIMALS, strict=False))}
_last: tuple[Footer, Any, Any] | None = None
"""Caches the last footer with pyarrow's metadata and schema, because consecutive tasks mostly read the same file."""


class TableFile:
    """An open columnar file that pyarrow reads. The base class of :class:`ParquetFile` and other readers.

    Raises:
        UsageError: pyarrow is missing.
    """

    kind: str  # the name of the format, for errors
    errors: tuple[type[Exception], ...] = ()  # exceptions that indicate corruption, in addition to pyarrow's
    schema: Any  # a pyarrow.Schema

    def __init__(self, path: bytes) -> None:
        self._arrow = import_pyarrow()
        self._path = path
        self._paths: dict[Path | str, Path] = {}
        self._index: pandas_index.RangeIndex | None = None
        self._changes: dict[Path, Callable[[Any], Any]] = {}  # conversions to apply to leaf arrays after reading

    @property
    def metadata(self) -> Mapping[bytes, bytes]:
        """The keys and values that the writer has stored with the schema."""
        return self.schema.metadata or {}

    def _correct_times(self, leaf: Path, calendar: Calendar, *, is_clipped: bool) -> None:
        """Registers the correction to apply to a column's dates or timestamps after reading, if it needs one.

        The values are converted from ``calendar`` to the Gregorian calendar and, with ``is_clipped``, clipped to the
        years 1 to 9999.
        """
        if is_clipped or calendar is not Calendar.GREGORIAN:
            place = f"{shown(self._path)}, column {leaf[0]}"
            self._changes[leaf] = functools.partial(
                corrected_times, calendar=calendar, is_clipped=is_clipped, place=place
            )

    def _schema_as_read(self, stored: Any) -> Any:
        """Returns the schema after the read-time conversions of intervals and times, with any pandas index column."""
        schema = transform_schema_leaves(stored, self._changes) if self._changes else stored
        if self._index is None:
            return schema
        metadata = dict(schema.metadata or {})
        if pandas_index.KEY in metadata:
            metadata[pandas_index.KEY] = pandas_index.with_stored_index(metadata[pandas_index.KEY], self._index)
        return schema.append(self._arrow.field(self._index.name, self._arrow.int64())).with_metadata(metadata)

    def _stored_paths(self, paths: Sequence[Path]) -> Sequence[Path]:
        """Returns the column paths to read, without the pandas range index, which is stored only as metadata.

        Keeps at least one column, to count rows.
        """
        if self._index is None:
            return paths
        return [path for path in paths if path != (self._index.name,)] or [(self.schema.names[0],)]

    def _as_read(self, batches: Iterable[Batch], first_row: int, paths: Sequence[Path]) -> Iterator[Batch]:
        """Yields the batches with intervals and times converted, and with the pandas index if ``paths`` includes it."""
        index = self._index if self._index is not None and (self._index.name,) in paths else None
        for batch in batches:
            if self._changes:
                batch = transform_batch_leaves(batch, self._changes)
            if index is not None:
                values = index.values[first_row : first_row + batch.num_rows]
                batch = batch.append_column(index.name, self._arrow.array(values, self._arrow.int64()))
            first_row += batch.num_rows
            yield batch

    def _source(self, fd: int) -> Any:
        """Returns a source that pyarrow can open for a descriptor: a ``/proc`` path, or a remote object's file."""
        if (remote := object_of(fd)) is None:
            return f"/proc/self/fd/{fd}"
        from mrcore.storage.stores.object_reader import open_file

        return self._arrow.PythonFile(open_file(remote), mode="r")

    def _call_checked(self, action: Any) -> Any:
        """Calls ``action`` and returns its result, reporting pyarrow and I/O errors as a corrupt file."""
        try:
            return action()
        except (self._arrow.ArrowException, OSError, UnicodeDecodeError, *self.errors) as error:
            raise self._damaged(str(error).partition("\n")[0]) from error

    def _iterate_checked(self, batches: Iterator[Batch]) -> Iterator[Batch]:
        """Yields the batches, reporting pyarrow and I/O errors as a corrupt file."""
        while (batch := self._call_checked(lambda: next(batches, None))) is not None:
            yield batch

    def _damaged(self, reason: str) -> InputError:
        return InputError(f"not {self.kind}, or damaged: {shown(self._path)}: {reason}: rewrite the file")

    @property
    def row_groups(self) -> list[RowGroup]:
        """The row groups, in their order."""
        raise NotImplementedError

    def ranges(self, group: RowGroup, columns: Sequence[Column]) -> dict[str, Range]:
        """Returns the known value range of each column in a row group, by name. By default none is known."""
        return {}

    def batches(self, group: RowGroup, paths: Sequence[Path], *, coded: bool = False) -> Iterator[Batch]:
        """Yields the rows of a row group in record batches, with at least these columns and fields of structs.

        Args:
            coded: allow string columns with few distinct values to stay dictionary-encoded, which is faster.
        """
        raise NotImplementedError

    def all_batches(self) -> Iterator[Batch]:
        """Yields all rows of the file, with all columns."""
        for group in self.row_groups:
            yield from self.batches(group, [(name,) for name in self.types])

    @functools.cached_property
    def types(self) -> dict[str, str]:
        """The column types by name, as in :class:`mrcore.formats.row_form.Column`.

        Raises:
            InputError: two columns have the same name.
        """
        by_name: dict[str, str] = {}
        for field in self.schema:
            if field.name in by_name:
                raise InputError(f"duplicate column name: {shown(self._path)}: {field.name!r}: rename one")
            by_name[field.name] = type_of_array(self._arrow.types, field.type)
        return by_name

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
        """Returns a column's path in the file, or ``()`` if it is missing. A dotted name wins over a nested field."""
        key = column.path or column.name
        if key not in self._paths:
            paths = (column.path,) if column.path else ((column.name,), tuple(column.name.split(".")))
            self._paths[key] = next((path for path in paths if self._type_at(path) is not None), ())
        return self._paths[key]

    def paths_of(self, columns: Sequence[Column]) -> list[Path]:
        """Returns the minimal list of paths to read for these columns, but at least one, to count the rows."""
        paths = dict.fromkeys(filter(None, map(self.path_of, columns))) or {(name,): None for name in [*self.types][:1]}
        return [path for path in paths if not any(path[:size] in paths for size in range(1, len(path)))]

    def _arrays(self, group: RowGroup, path: Path) -> Iterator[Any]:
        return (array_at(batch, path) for batch in self.batches(group, [path]))

    def is_null(self, path: Path) -> bool:
        """Whether a column is entirely null, so that it is compatible with every type."""
        return all(array.null_count == len(array) for group in self.row_groups for array in self._arrays(group, path))

    def has_only_markers(self, path: Path) -> bool:
        """Whether a column has only nulls and markers such as ``NA``, so that it can be read as numbers."""
        return all(_are_markers(array) for group in self.row_groups for array in self._arrays(group, path))

    def magnitudes(self, path: Path, inside: ValuePath = ()) -> Iterator[tuple[int, int]]:
        """Yields the largest absolute unscaled value and the value count for each part of an int or decimal column."""
        for group in self.row_groups:
            yield from self._magnitudes(group, path, inside)

    def _magnitudes(self, group: RowGroup, path: Path, inside: ValuePath) -> Iterator[tuple[int, int]]:
        """Reads a row group, and yields the largest absolute unscaled value and the value count of each batch."""
        from pyarrow import compute  # slow to import

        for column_array in self._arrays(group, path):
            array = decoded(values_at(column_array, inside))
            bounds = [
                bound.as_integer_ratio() for bound in compute.min_max(array).as_py().values() if bound is not None
            ]
            unit = 10 ** getattr(array.type, "scale", 0)
            yield (
                max([abs(numerator) * unit // denominator for numerator, denominator in bounds], default=0),
                len(array),
            )

    def schema_given(self, columns: Sequence[Column]) -> Any:
        """Returns the pyarrow schema for these columns. ``json`` columns keep the type that they have in this file."""
        fields = list(schema_of(columns))
        for index, column in enumerate(columns):
            if column.type == "json":
                stored = self._type_at(self.path_of(column) or (column.name,))
                is_typed = stored is not None and not self._arrow.types.is_null(stored)
                fields[index] = fields[index].with_type(stored if is_typed else output_type(column))
        return self._arrow.schema(fields)

    def check(self, columns: Sequence[Column]) -> None:
        """Checks that the file has these columns, with compatible types where a type is known.

        Raises:
            InputError: a required column is missing, or has an incompatible type.
        """
        pandas_index.report_omissions((self.schema.metadata or {}).get(pandas_index.KEY), self._path)
        for column in map(logical_column, columns):
            path = self.path_of(column)
            name = ".".join(column.path) or column.name
            if not path and not column.optional:
                hint = did_you_mean(name, self.types, f"its columns are {', '.join(self.types)}")
                raise InputError(f"no column {name!r}: {shown(self._path)}{hint}")
            if not path:
                report_missing(name, self._path)
            if not path or column.type == "json" or column.arrow.startswith(STORED):
                continue
            stored_type = type_of_array(self._arrow.types, self._type_at(path))
            if self._type_at(path) == interval_type() and column.type in ("string", "binary"):
                continue
            if stored_type == "string" and column.type in NUMBERS and self.has_only_markers(path):
                continue
            if column.type not in (stored_type, *_READABLE_AS.get(stored_type, ())) and not self.is_null(path):
                mismatch = f"{shown(self._path)}: {name!r} is {stored_type}, not {column.type}"
                raise InputError(f"column type mismatch: {mismatch}: state its actual type")

    def columns_of(self, batch: Batch, columns: Sequence[Column], rows: Sequence[int] | None = None) -> list[Any]:
        """Returns the arrays of these columns in their stored types, limited to the indices ``rows`` if given."""
        arrow = self._arrow
        paths = map(self.path_of, columns)
        arrays = [array_at(batch, path) if path else arrow.nulls(batch.num_rows) for path in paths]
        for index, column in enumerate(columns):
            if column.type in NUMBERS and type_of_array(arrow.types, arrays[index].type) == "string":
                arrays[index] = arrow.nulls(batch.num_rows)  # check() has found only markers
        if rows is None:
            return arrays
        indices = arrow.array(rows, arrow.int64())
        return [array.cast(without_views(array.type, is_coded=True)).take(indices) for array in arrays]

    def cast_to_column_types(self, arrays: Sequence[Any], columns: Sequence[Column]) -> list[Any]:
        """Casts arrays to the types of their columns, as user functions receive them.

        Timestamps become UTC, without a time zone and without nanoseconds.

        Raises:
            BadRecordError: a value does not fit the column's type.
        """
        converted = []
        for array, column in zip(arrays, columns, strict=True):
            is_same = column.type == type_of_array(self._arrow.types, array.type) != "timestamp"
            is_same = (is_same or column.type == "json") and not column.arrow.startswith(STORED)
            converted.append(array if is_same else self._typed(array, column, columns))
        return converted

    def _typed(self, array: Any, column: Column, columns: Sequence[Column]) -> Any:
        """Casts an array to its column's type, or encodes it for lossless pass-through to the output.

        Reports truncated nanoseconds, unless another of ``columns`` carries the same values losslessly.

        Raises:
            BadRecordError: a value does not fit the type.
        """
        try:
            if column.arrow.startswith(STORED):
                from mrcore.formats.arrow.stored_arrays import stored_array

                return stored_array(decoded(array), output_type(column))
            if array.type == interval_type() and column.type in ("string", "binary"):
                array = array.storage if column.type == "string" else interval_bytes(array)
            converted = typed_array(array, column.type)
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
            has_lossless_copy = any(
                other_column.path == path and other_column.arrow.startswith(STORED) for other_column in columns
            )
            if not has_lossless_copy and not converted.cast(array.type).equals(array):
                report_truncated(column.name, self._path)
        return converted

    def objects_of(self, array: Any, column: Column) -> list[Any]:
        """Converts an array from :meth:`cast_to_column_types` to Python objects, and reports truncated nanoseconds.

        Raises:
            InputError: a value cannot be represented in Python.
        """
        place = f"{shown(self._path)}, column {column.name}"
        try:
            values, is_truncated = objects_of(array)
        except UnicodeDecodeError as error:
            problem = f"text that is not UTF-8: {place}: {error.object[:60]!r}"
            raise InputError(f"{problem}: state the type binary for the column, in a schema") from None
        except OverflowError:
            raise InputError(f"{OUT_OF_RANGE}: {place}: {CLIP}") from None
        except (ValueError, self._arrow.ArrowException) as error:
            raise InputError(f"{error}: {place}: drop the column with select(), or with a schema") from None
        if is_truncated:
            report_truncated(column.name, self._path)
        return values

    def buffers_of(self, arrays: Sequence[Any], columns: Sequence[Column]) -> tuple[list[tuple[int, ...]], object]:
        """Converts arrays for native code, and returns their buffer addresses and an object that keeps them alive.

        The result is the input of :class:`mrcore.kernels.values.arrow.ArrowReader`.

        Raises:
            BadRecordError: a number does not fit the column's type.
        """
        arrow = self._arrow
        native_arrays = []
        for array, column in zip(arrays, columns, strict=True):
            if arrow.types.is_dictionary(array.type) and array.dictionary.null_count:
                array = decoded(array)
            if is_cell(column.type):
                native_arrays.append(self._cells(array, column))
                continue
            if column.arrow.startswith(STORED) or not is_readable_without_cast(arrow, array.type, column.type):
                array = self._typed(array, column, columns)
            native_arrays.append(native_array(array, column.type))
        return addresses_of(native_arrays), native_arrays

    def _cells(self, array: Any, column: Column) -> Any:
        """Encodes a nested or wide column in the kernels' binary format. Raises ``InputError`` if that fails."""
        from mrcore.formats.arrow.arrow_cells import column_cells

        logical = logical_column(column)
        array = self._typed(array, logical, ())
        place = f"{shown(self._path)}, column {column.name}"
        try:
            cells = self._call_checked(lambda: column_cells(array, column.type))
        except OverflowError as error:
            self.objects_of(array.slice(error.args[0], 1), logical)  # raises a specific error for invalid text or times
            raise InputError(
                f"a value of 2 GiB or more is not supported: {place}: drop the column with select()"
            ) from None
        if cells is None:
            problem = f"column type mismatch: {place}: it is {array.type}, not {output_type(logical)}"
            raise InputError(f"{problem}: the files have changed since their schema was read: read them again")
        return cells


def _are_markers(array: Any) -> bool:
    """Whether an array has only nulls and missing-value markers such as ``NA``."""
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
        InputError: the file is not Parquet, or is corrupt.
        UsageError: pyarrow is missing.
    """

    kind = "Parquet"

    def __init__(self, fd: int, path: bytes, form: Parquet = DEFAULT_FORM) -> None:
        global _last
        super().__init__(path)
        self._arrow_source = self._source(fd)
        self._footer = open_footer(fd, path, form)
        if (last := _last) is None or last[0] is not self._footer:  # another thread may replace it
            self._file = self._open()
            last = (self._footer, self._file.metadata, self._call_checked(lambda: self._file.schema_arrow))
            _last = last
        else:
            self._file = self._open(metadata=last[1])
        self._dictionary_readers: dict[tuple[str, ...], Any] = {}
        self._index = self._footer.index
        self._plan_changes(last[2])
        self.schema = self._schema_as_read(last[2])
        if self._footer.marks is not None:
            self.schema = self.schema.with_metadata(without_marks(self.schema.metadata or {}))

    def _plan_changes(self, stored_schema: Any) -> None:
        """Registers the conversions that leaves need after reading: intervals to text, and corrections of times."""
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
        """Opens a pyarrow reader on the file, with page checksum verification and the given extra options."""
        # In nanoseconds, the timestamps of Spark, Hive and Impala would wrap around outside of the years 1677 to 2262.
        settings = {"pre_buffer": False, "memory_map": False, "coerce_int96_timestamp_unit": "us", **options}
        return self._call_checked(
            lambda: self._arrow.parquet.ParquetFile(self._arrow_source, page_checksum_verification=True, **settings)
        )

    @property
    def row_groups(self) -> list[RowGroup]:
        """The row groups, in their order."""
        return self._footer.row_groups

    def _magnitudes(self, group: RowGroup, path: Path, inside: ValuePath) -> Iterator[tuple[int, int]]:
        """Takes a column's largest absolute value and value count from statistics, or else reads the row group."""
        magnitude = self._footer.magnitude(group, self._leaf_paths.get((*path, *inside), ()) if inside else path)
        return super()._magnitudes(group, path, inside) if magnitude is None else iter((magnitude,))

    @functools.cached_property
    def _leaf_paths(self) -> dict[ValuePath, Path]:
        """Maps writer-independent value paths to footer paths, in which each writer names list levels differently."""
        paths = [path for path, _ in value_types(self._arrow.struct(self.schema))]
        return {path: leaf.path for path, leaf in zip(paths, self._footer.schema.leaves, strict=False)}

    def batches(self, group: RowGroup, paths: Sequence[Path], *, coded: bool = False) -> Iterator[Batch]:
        """Yields these columns of a row group in record batches. ``coded`` allows dictionary-encoded strings."""
        columns = [".".join(path) for path in self._stored_paths(paths)]
        file = self._file
        names = self._dictionary_columns(group, columns) if coded else ()
        if names:
            if names not in self._dictionary_readers:
                self._dictionary_readers[names] = self._open(read_dictionary=list(names), metadata=file.metadata)
            file = self._dictionary_readers[names]
        self._check_int96(group, columns)
        rows = min(BATCH_ROWS, self._footer.record_batch_rows(group, columns))
        batches = file.iter_batches(rows, row_groups=[group.number], columns=columns, use_threads=False)
        yield from self._as_read(self._iterate_checked(batches), group.first_row, paths)

    def all_batches(self) -> Iterator[Batch]:
        """Yields all rows of the file, with all columns."""
        batches = self._file.iter_batches(BATCH_ROWS, use_threads=False)
        yield from self._as_read(batches, 0, [(name,) for name in self.schema.names])

    def _check_int96(self, group: RowGroup, columns: Sequence[str]) -> None:
        """Reports if the first timestamps of type INT96 in a row group have nanoseconds, which are not read."""
        leaves = self._footer.schema.columns
        names = [name for name in columns if (leaf := leaves.get(name)) is not None and leaf.physical == INT96]
        if not names:
            return
        from pyarrow import compute  # slow to import

        def first(file: Any) -> Any:
            return self._call_checked(lambda: next(file.iter_batches(INT96_ROWS, [group.number], names, False), None))

        coarse = first(self._file)
        int64 = self._arrow.int64()
        fine = first(self._open(metadata=self._file.metadata, coerce_int96_timestamp_unit="ns"))
        for name in names if coarse is not None else ():
            if not compute.multiply(coarse[name].cast(int64), 1000).equals(fine[name].cast(int64)):  # both wrap around
                report_truncated(name, self._path, is_int96=True)

    def _dictionary_columns(self, group: RowGroup, columns: Sequence[str]) -> tuple[str, ...]:
        """Returns the string columns of a row group that are compactly dictionary-encoded, and best read that way."""
        names = []
        for name in columns:
            leaf = self._footer.schema.columns.get(name)
            if leaf is not None and leaf.physical == BYTE_ARRAY and self.types[name] in ("string", "binary"):
                chunk = self._footer.chunk(group, leaf)
                if chunk.has_dictionary and chunk.uncompressed_size < SIZE_BYTES * chunk.values:
                    names.append(name)
        return tuple(names)
