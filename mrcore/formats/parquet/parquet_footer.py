"""Reads the footer of a Parquet file: its schema, row groups, and the location and statistics of column chunks.

::

    file := "PAR1" chunk* footer size:u32 "PAR1"

The footer is a ``FileMetaData`` of ``parquet.thrift``, in Thrift's compact protocol. It is kept as bytes, and the
metadata of a column chunk is decoded on demand, so a wide table costs little more than the columns that are read.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, shown
from mrcore.formats.arrow import pandas_index
from mrcore.formats.arrow.arrow_library import NeedsArrow
from mrcore.formats.arrow.arrow_types import FieldType
from mrcore.formats.parquet.parquet_schema import BYTE_ARRAY, INT64, Leaf, parse_schema
from mrcore.formats.parquet.parquet_statistics import (
    DAY_UNITS,
    FIRST_DAY,
    LAST_DAY,
    Statistics,
    integer_bounds,
    range_of,
)
from mrcore.formats.parquet.parquet_writers import Trust, bounds_category, trust_in, writer_of
from mrcore.formats.parquet.spark_calendar import Calendar, first_unchanged_day, legacy_marks
from mrcore.formats.row_form import PLAIN_TYPES, Parquet
from mrcore.kernels.formats.thrift import BINARY, INT, INT_SET, STRUCTS, read_struct
from mrcore.storage.inputs.byte_ranges import ranges_of
from mrcore.storage.inputs.remote_files import expect_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
    from contextlib import AbstractContextManager

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column
    from mrcore.formats.schemas.column_ranges import Range
    from mrcore.storage.inputs.byte_ranges import ByteRanges

MAGIC = b"PAR1"
ENCRYPTED = b"PARE"
DEFAULT_FORM = Parquet()
TAIL_BYTES = 64 << 10  # the first read, which contains most footers
RECENT_MAX = 8  # footers cached in addition to the most recent
RECENT_BYTES_MAX = 128 << 10  # the size limit for each of those footers
RANGES_KEPT = 2048  # the most column chunk value ranges that a footer caches
# The size limits of a record batch. They are visible to user batch functions.
RECORD_BATCH_ROWS = 1 << 16
RECORD_BATCH_BYTES = 32 << 20
_DICTIONARY_ENCODINGS = 1 << 2 | 1 << 8  # PLAIN_DICTIONARY and RLE_DICTIONARY
_OLD_HEADER_BYTES = 100  # parquet-mr before 1.2.9 left the dictionary's page header out of a chunk's size (PARQUET-816)

# Shapes for read_struct(): the type of each Thrift field from id 1 on, with None for fields to skip.
_FILE = (None, STRUCTS, None, STRUCTS, STRUCTS, BINARY, STRUCTS, ())
_PAIR = (BINARY, BINARY)
_ORDER = ((),)
_ROW_GROUP = (STRUCTS, INT, INT)
_COLUMN_METADATA = (INT, INT_SET, None, INT, INT, INT, INT, None, INT, None, INT)
_CHUNK = (BINARY, None, (*_COLUMN_METADATA, *[None] * 4, (INT,)))
_SIZE = (None, None, (*[None] * 5, INT))
_NO_COLUMN_METADATA: list[Any] = [None] * 16
_STATISTICS = (None, None, (*[None] * 4, INT, *[None] * 6, (BINARY, BINARY, INT, None, BINARY, BINARY)))


class RowGroup(NamedTuple):
    """An independently readable part of a file: a Parquet row group or an Arrow record batch.

    Attributes:
        number: its index in the file.
        start: the offset of its first byte.
        first_row: the number of rows before it.
        rows: its row count, or 0 for an Arrow stream, which does not record it.
        size: its uncompressed size in bytes. Only Parquet records it.
    """

    number: int
    start: int
    first_row: int
    rows: int = 0
    size: int = 0


class Chunk(NamedTuple):
    """A column chunk: the pages of one leaf column in one row group. Its bounds were checked against the file.

    Attributes:
        decoded_size: the size with dictionary strings expanded, if the writer recorded it.
        codec: a ``CompressionCodec`` of the format.
        encodings: a bit for each ``Encoding`` of its pages.
        is_external: the pages are in another file.
    """

    start: int
    size: int
    uncompressed_size: int
    decoded_size: int
    values: int
    codec: int
    encodings: int
    has_dictionary: bool
    is_external: bool


class _UsableStatistics(NamedTuple):
    """Records which statistics of a column can be trusted.

    Attributes:
        ends: ``min_value`` and ``max_value``.
        signed_ends: the deprecated ``min`` and ``max``, which use signed comparison for all types.
        no_nulls: a null count of 0.
        null_counts: any other null count.
        unchanged: for dates and timestamps that are rebased or clipped, the range of values that this does not affect.
    """

    ends: bool = False
    signed_ends: bool = False
    no_nulls: bool = False
    null_counts: bool = False
    unchanged: range | None = None


class Footer:
    """The metadata of a Parquet file. Any method may raise an ``InputError`` that names the file if it is corrupt.

    Attributes:
        size: the size in bytes of the footer, which is held in memory.
        writer: the file's ``created_by`` string.
        is_encrypted: whether some columns are encrypted.
        marks: the indicators of Spark's legacy calendar, or None if no times are rebased.
        index: the pandas range index, if it is stored only in the metadata.
        index_leaf: a virtual leaf for that index. It is in ``schema.columns`` but not in ``schema.leaves``.
    """

    def __init__(self, source: ByteRanges, path: bytes, form: Parquet = DEFAULT_FORM) -> None:
        self.path = path
        self.form = form
        self._bytes = self._read_from(source)
        self.size = len(self._bytes)
        self._end = source.size - 8 - self.size
        elements, _, self._groups, pairs, writer, self._orders, encryption = self._struct(0, _FILE)[1:]
        if elements is None or self._groups is None:
            raise self.damaged("the footer lacks the schema or the row groups")
        self.writer = None if writer is None else writer.decode(errors="replace")
        self.is_encrypted = encryption is not None
        metadata = {key: value or b"" for key, value in [self._struct(offset, _PAIR) for offset in (pairs or ())[:-1]]}
        self.metadata: Mapping[bytes, bytes] = metadata
        arrow_schema = metadata.get(b"ARROW:schema")
        try:
            self.schema = parse_schema(self._bytes[elements[0] : elements[-1]], len(elements) - 1, arrow_schema)
        except ValueError as error:
            raise self.damaged(str(error)) from None
        self._chunks: list[Sequence[int]] = []  # for each row group, the offsets of its chunks in the footer
        program, version = writer_of(self.writer)
        self._padding = _OLD_HEADER_BYTES if program == "parquet-mr" and version < (1, 2, 9) else 0
        self._trust = trust_in(self.writer) if form.use_statistics else frozenset()
        self._has_arrow_schema = arrow_schema is not None
        self._usable: dict[int, _UsableStatistics] = {}  # by leaf number
        self._ranges: dict[tuple[int, int, str], Range] = {}
        self.marks = legacy_marks(metadata, program, form.rebase_dates)
        self.pandas_metadata = metadata.get(pandas_index.KEY) if form.pandas_index else None
        self.index = pandas_index.find_range_index(self.pandas_metadata, self.schema.columns, self._count_rows)
        self.index_leaf: Leaf | None = None
        if self.index is not None:
            self.index_leaf = Leaf(
                len(self.schema.leaves),
                (self.index.name,),
                INT64,
                width=0,
                is_flat=True,
                is_optional=False,
                bits=0,
                is_unsigned=False,
                unit="",
                type=FieldType("int", "int64"),
            )
            self.schema = self.schema._replace(columns={**self.schema.columns, self.index.name: self.index_leaf})

    def _count_rows(self) -> int:
        return sum([group.rows for group in self.row_groups])

    @property
    def all_leaves(self) -> Sequence[Leaf]:
        """The leaves of the schema, followed by the virtual leaf of the pandas index, if any."""
        return self.schema.leaves if self.index_leaf is None else (*self.schema.leaves, self.index_leaf)

    def calendar_of(self, leaf: Leaf) -> Calendar:
        """Returns the calendar in which a column's dates or timestamps are stored: Gregorian, or Spark's legacy one."""
        return Calendar.GREGORIAN if self.marks is None else self.marks.calendar_of(leaf)

    def _read_from(self, source: ByteRanges) -> bytes:
        """Checks the trailer of the file, and returns the raw bytes of its footer."""
        tail = source.read(max(0, source.size - TAIL_BYTES), min(source.size, TAIL_BYTES))
        if tail.endswith(ENCRYPTED):
            raise InputError(f"encrypted Parquet is not supported: {shown(self.path)}: decrypt the file first")
        if len(tail) < 12 or not tail.endswith(MAGIC):
            raise self.damaged("it does not end with the magic bytes PAR1")
        size = int.from_bytes(tail[-8:-4], "little")
        if size > source.size - 12:
            raise self.damaged(f"it declares a footer of {size:,} bytes in a file of {source.size:,} bytes")
        footer = tail[-8 - size : -8] if size + 8 <= len(tail) else source.read(source.size - 8 - size, size)
        if len(footer) != size:
            raise self.damaged("it was truncated")
        return footer

    def _struct(self, offset: int, shape: tuple[Any, ...]) -> list[Any]:
        """Decodes the Thrift struct at ``offset`` in the footer, and returns the fields that ``shape`` selects."""
        try:
            return read_struct(self._bytes, offset, shape)[0]
        except ValueError as error:
            raise self.damaged(f"{error} in the footer") from None

    def damaged(self, reason: str) -> InputError:
        """Returns the error that reports this file as corrupt for the given reason."""
        return InputError(f"not Parquet, or damaged: {shown(self.path)}: {reason}: rewrite the file")

    @functools.cached_property
    def row_groups(self) -> list[RowGroup]:
        """The validated row groups in file order. Empty if the file has no columns."""
        groups = list[RowGroup]()
        offsets = list[Any]()
        first_row = 0
        leaves = self.schema.leaves
        for number, offset in enumerate(self._groups[:-1] if leaves else ()):
            chunks, size, rows = self._struct(offset, _ROW_GROUP)
            if chunks is None or len(chunks) != len(leaves) + 1 or size is None or rows is None or rows < 0:
                raise self.damaged(f"row group {number} does not match the schema")
            offsets.append(chunks)
            values, _, _, _, first_page, _, dictionary = (self._struct(chunks[0], _CHUNK)[2] or _NO_COLUMN_METADATA)[
                4:11
            ]
            start = dictionary or first_page or 0
            if rows and not 0 < start < self._end:
                raise self.damaged(f"row group {number} is outside the file")
            if values is None or values < rows or (leaves[0].is_flat and values != rows):
                raise self.damaged(f"row group {number} has {rows:,} rows, but its first column has {values} values")
            groups.append(RowGroup(number, start, first_row, rows, size))
            first_row += rows
        self._chunks = offsets
        return groups

    def chunk(self, group: RowGroup, leaf: Leaf) -> Chunk:
        """Returns the validated metadata of a column chunk. For the pandas index, describes its generated page."""
        if self.index is not None and leaf is self.index_leaf:
            size = len(self.index.page(group.first_row, group.rows))
            return Chunk(0, size, size, size, group.rows, codec=0, encodings=0, has_dictionary=False, is_external=False)
        other_file, _, metadata = self._struct(self._chunks[group.number][leaf.number], _CHUNK)
        metadata = metadata or _NO_COLUMN_METADATA
        physical, encodings, _, codec, values, uncompressed, size, _, start, _, dictionary = metadata[:11]
        if None in (encodings, codec, values, uncompressed, size, start) or physical != leaf.physical:
            raise self._bad_chunk(group, leaf, "does not match the schema")
        if leaf.is_flat and values != group.rows:
            raise self._bad_chunk(group, leaf, f"has {values:,} values for {group.rows:,} rows")
        if dictionary and (0 < dictionary < start or not start):
            start = dictionary
        if size < 0 or uncompressed < 0 or (values and not other_file and not 0 < start <= self._end - size):
            raise self._bad_chunk(group, leaf, "is outside the file")
        size += max(0, min(self._padding, self._end - start - size))
        decoded_size = max(uncompressed, (metadata[15] and metadata[15][0]) or 0)
        return Chunk(
            start, size, uncompressed, decoded_size, values, codec, encodings, bool(dictionary), bool(other_file)
        )

    def size_of(self, group: RowGroup, leaves: Sequence[Leaf]) -> int:
        """Returns the total uncompressed size of these leaf columns in a row group, in bytes."""
        chunks = self._chunks[group.number]
        return sum(
            [max(0, (self._struct(chunks[leaf.number], _SIZE)[2] or _NO_COLUMN_METADATA)[5] or 0) for leaf in leaves]
        )

    def record_batch_rows(self, group: RowGroup, names: Sequence[str]) -> int:
        """Returns the rows per record batch for these columns, reduced for long values so that it fits in memory."""
        if group.size * RECORD_BATCH_ROWS <= RECORD_BATCH_BYTES * group.rows:
            return RECORD_BATCH_ROWS
        top_level_names = {name.partition(".")[0] for name in names}
        size = self.size_of(
            group, [leaf for leaf in self.schema.leaves if leaf.path[0].partition(".")[0] in top_level_names]
        )
        return max(1, min(RECORD_BATCH_ROWS, RECORD_BATCH_BYTES * group.rows // max(1, size)))

    def _bad_chunk(self, group: RowGroup, leaf: Leaf, problem: str) -> InputError:
        return self.damaged(f"column {'.'.join(leaf.path)!r} of row group {group.number} {problem}")

    def statistics(self, group: RowGroup, leaf: Leaf) -> Statistics:
        """Returns the statistics of a column chunk, omitting any that may be wrong for the values as they are read."""
        if self.index is not None and leaf is self.index_leaf:
            values = self.index.values[group.first_row : group.first_row + group.rows]
            bounds = [bound.to_bytes(8, "little", signed=True) for bound in sorted([*values[:1], *values[-1:]])]
            return Statistics(group.rows, 0, *bounds)
        if leaf.number not in self._usable:
            self._usable[leaf.number] = self._find_usable(leaf)
        return self._statistics(group, leaf, self._usable[leaf.number])

    def _statistics(self, group: RowGroup, leaf: Leaf, usable: _UsableStatistics) -> Statistics:
        """Decodes the statistics of a column chunk, keeping only the parts that ``usable`` allows."""
        metadata = self._struct(self._chunks[group.number][leaf.number], _STATISTICS)[2]
        if metadata is None or metadata[4] is None or metadata[-1] is None:
            return Statistics()
        signed_max, signed_min, nulls, _, max_value, min_value = metadata[-1]
        if not (usable.no_nulls if nulls == 0 else usable.null_counts):
            nulls = None
        if min_value is None or max_value is None or not usable.ends:
            min_value, max_value = (signed_min, signed_max) if usable.signed_ends else (None, None)
        statistics = Statistics(metadata[4], nulls, min_value, max_value)
        if usable.unchanged is not None:
            bounds = integer_bounds(statistics, leaf)
            if bounds is None or not all(bound in usable.unchanged for bound in bounds):
                return Statistics(metadata[4], nulls)
        return statistics

    def _find_usable(self, leaf: Leaf) -> _UsableStatistics:
        """Determines which statistics of a column can be trusted, from the writer, the type and the column order."""
        trust = self._trust
        if Trust.DICTIONARIES not in trust and self._may_be_dictionary(leaf):
            return _UsableStatistics()
        category = bounds_category(leaf)
        if self._orders is None:  # then the format leaves the meaning of min_value and max_value undefined
            is_type_order = Trust.IMPLIED_ORDER in trust
            is_other_order = False
        else:
            is_listed = len(self._orders) - 1 == len(self.schema.leaves)
            is_type_order = is_listed and self._struct(self._orders[leaf.number], _ORDER)[0] is not None
            is_other_order = not is_type_order
        return _UsableStatistics(
            ends=category in trust and is_type_order,
            signed_ends=category in trust and category in (Trust.SIGNED, Trust.FLOATS) and not is_other_order,
            no_nulls=Trust.NO_NULLS in trust,
            null_counts=Trust.NULL_COUNTS in trust,
            unchanged=self._unchanged_times(leaf),
        )

    def _may_be_dictionary(self, leaf: Leaf) -> bool:
        """Whether the writer may have received a column as a pandas categorical or an Arrow string dictionary."""
        if writer_of(self.writer)[0] == "fastparquet":
            return any(self.chunk(group, leaf).encodings & _DICTIONARY_ENCODINGS for group in self.row_groups)
        if leaf.physical != BYTE_ARRAY:
            return False
        name = leaf.type.arrow if self._has_arrow_schema and leaf.type is not None else None
        return name not in ("string", "binary", "large_string", "large_binary")

    def _unchanged_times(self, leaf: Leaf) -> range | None:
        """Returns the range of stored dates or timestamps that are read unchanged, or None if all of them are.

        Values outside it may be converted from Spark's legacy calendar, or clipped to the years 1 to 9999.
        """
        calendar = self.calendar_of(leaf)
        is_corrected = calendar is not Calendar.GREGORIAN or self.form.clip_dates
        if not is_corrected or leaf.annotation[0] not in ("date", "timestamp"):
            return None
        first_day = FIRST_DAY if calendar is Calendar.GREGORIAN else first_unchanged_day(calendar)
        return range(first_day * DAY_UNITS[leaf.unit], (LAST_DAY + 1) * DAY_UNITS[leaf.unit])

    def ranges(self, group: RowGroup, columns: Sequence[Column]) -> dict[str, Range]:
        """Returns the value range of each flat column in a row group, from its statistics, by column name."""
        by_name = {}
        for column in columns:
            leaf = self.schema.columns.get(column.name)
            if leaf is not None and column.type in PLAIN_TYPES and column.path in ((), leaf.path):
                by_name[column.name] = self._range(group, leaf, column.type)
        return by_name

    def _range(self, group: RowGroup, leaf: Leaf, kind: str) -> Range:
        """Returns the value range of a column chunk. Cached, because sizing, pruning and scan filters all need it."""
        key = group.number, leaf.number, kind
        value_range = self._ranges.get(key)
        if value_range is None:
            value_range = range_of(self.statistics(group, leaf), leaf, kind)
            if len(self._ranges) < RANGES_KEPT:
                self._ranges[key] = value_range
        return value_range

    def magnitude(self, group: RowGroup, path: tuple[str, ...]) -> tuple[int, int] | None:
        """Returns a chunk's largest absolute int or unscaled decimal and its value count, or None if unknown."""
        if (leaf := self._leaves.get(path)) is None:
            return None
        statistics = self.statistics(group, leaf)
        if statistics.nulls == statistics.values or not group.rows:
            return 0, statistics.values
        bounds = integer_bounds(statistics, leaf)
        return bounds and (max(map(abs, bounds)), statistics.values)

    @functools.cached_property
    def _leaves(self) -> dict[tuple[str, ...], Leaf | None]:
        """The leaves by path, with None for a path that several leaves share."""
        by_path: dict[tuple[str, ...], Leaf | None] = {}
        for leaf in self.all_leaves:
            by_path[leaf.path] = None if leaf.path in by_path else leaf
        return by_path

    # ---- the interface for mrcore.formats.schemas.table_columns; each may raise NeedsArrow ----------------

    @property
    def fields(self) -> dict[tuple[str, ...], FieldType]:
        """The column types by path. Raises ``NeedsArrow`` if the footer alone does not determine all of them."""
        types = {leaf.path: leaf.type for leaf in self.all_leaves if leaf.type and leaf.type.arrow}
        if self.schema.has_duplicates or self.is_encrypted or len(types) < len(self.schema.columns):
            raise NeedsArrow
        return types

    def is_null(self, path: tuple[str, ...]) -> bool:
        """Always raises ``NeedsArrow``: only the data pages show reliably whether a column is entirely null."""
        raise NeedsArrow

    def has_only_markers(self, path: tuple[str, ...]) -> bool:
        """Always raises ``NeedsArrow``: only the data pages show whether a column has only markers like ``NA``."""
        raise NeedsArrow

    def magnitudes(self, path: tuple[str, ...]) -> Iterator[tuple[int, int]]:
        """Yields a column's largest absolute value and value count in each row group, or raises ``NeedsArrow``."""
        for group in self.row_groups:
            if (magnitude := self.magnitude(group, path) or self._untrusted_magnitude(group, path)) is None:
                raise NeedsArrow
            yield magnitude

    def _untrusted_magnitude(self, group: RowGroup, path: tuple[str, ...]) -> tuple[int, int] | None:
        """Returns a chunk's largest absolute value and its row count, from statistics that may be wrong.

        Returns None if they are missing, or if pyarrow is installed and can read the values instead. Using them is safe
        because the result only selects a type, and a value that does not fit that type is an error.
        """
        import importlib.util

        leaf = self._leaves.get(path)
        if leaf is None or importlib.util.find_spec("pyarrow") is not None:
            return None
        bounds = integer_bounds(self._statistics(group, leaf, _UsableStatistics(ends=True)), leaf)
        return bounds and (max(map(abs, bounds)), group.rows)


_recent: tuple[tuple[Hashable, Footer], ...] = ()  # most recent first


def read_footer(source: ByteRanges, path: bytes, form: Parquet = DEFAULT_FORM) -> Footer:
    """Returns the footer of a file. The last one is cached, because consecutive tasks mostly read the same file.

    A few small earlier footers are also cached, because the planner returns to each table of a join several times.

    Raises:
        InputError: the file is not Parquet, or is damaged.
    """
    global _recent
    recent = _recent  # another thread may replace it
    key = (source.version, path, form)
    footer = next((footer for cached_key, footer in recent if cached_key == key), None) or Footer(source, path, form)
    earlier = [entry for entry in recent if entry[1] is not footer and entry[1].size <= RECENT_BYTES_MAX]
    _recent = ((key, footer), *earlier[:RECENT_MAX])
    return footer


def open_footer(fd: int, path: bytes, form: Parquet = DEFAULT_FORM) -> Footer:
    """Returns the footer of an open input."""
    return read_footer(ranges_of(fd), path, form)


def expect_footers(inputs: Iterable[Input]) -> AbstractContextManager[None]:
    """Returns a context that prefetches the footers of remote inputs in parallel, to be read in this order."""
    return expect_samples((source.path, (source.size or 0) - TAIL_BYTES, source.size or 0) for source in inputs)
