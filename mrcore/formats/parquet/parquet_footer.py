"""Reads the footer of a Parquet file: its schema, its row groups, and the place and statistics of each column chunk.

::

    file := "PAR1" chunk* footer size:u32 "PAR1"

The footer is a ``FileMetaData`` of ``parquet.thrift``, in Thrift's compact protocol. It is kept as bytes, and a column
chunk is decoded when somebody asks for it, so a wide table costs little more than the columns that are read.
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
from mrcore.formats.parquet.parquet_statistics import DAY_UNITS, FIRST_DAY, LAST_DAY, Statistics, counts_of, range_of
from mrcore.formats.parquet.parquet_writers import Trust, ends_of, trust_in, writer_of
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
RECENT_MAX = 8  # footers that are cached besides the last one
RECENT_BYTES_MAX = 128 << 10  # of each of them
RANGES_KEPT = 2048  # ranges of column chunks that a footer caches
# functions on batches see these
RECORD_BATCH_ROWS = 1 << 16
RECORD_BATCH_BYTES = 32 << 20
_DICTIONARY_ENCODINGS = 1 << 2 | 1 << 8  # PLAIN_DICTIONARY and RLE_DICTIONARY
_OLD_HEADER_BYTES = 100  # parquet-mr before 1.2.9 left the dictionary's page header out of a chunk's size (PARQUET-816)

# The fields of structs, from id 1 on; None: not needed.
_FILE = (None, STRUCTS, None, STRUCTS, STRUCTS, BINARY, STRUCTS, ())
_PAIR = (BINARY, BINARY)
_ORDER = ((),)
_ROW_GROUP = (STRUCTS, INT, INT)
_PLACE = (INT, INT_SET, None, INT, INT, INT, INT, None, INT, None, INT)
_CHUNK = (BINARY, None, (*_PLACE, *[None] * 4, (INT,)))
_SIZE = (None, None, (*[None] * 5, INT))
_NO_PLACE: list[Any] = [None] * 16
_STATISTICS = (None, None, (*[None] * 4, INT, *[None] * 6, (BINARY, BINARY, INT, None, BINARY, BINARY)))


class RowGroup(NamedTuple):
    """A part of a file, whose rows can be read alone: of Parquet a row group, of Arrow a record batch.

    Attributes:
        number: its index in the file.
        start: offset of its first byte.
        first_row: number of rows before it.
        rows: its rows; 0 for an Arrow stream, which does not state them.
        size: its uncompressed bytes; only Parquet states them.
    """

    number: int
    start: int
    first_row: int
    rows: int = 0
    size: int = 0


class Chunk(NamedTuple):
    """The pages of one leaf in one row group. They lie inside the file.

    Attributes:
        decoded_size: also counts each use of a string in the dictionary, if the writer has recorded that.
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


class _Usable(NamedTuple):
    """Which statistics of a column are right.

    Attributes:
        ends: ``min_value`` and ``max_value``.
        signed_ends: the deprecated ``min`` and ``max``, which compare all types with a sign.
        unchanged: of dates and timestamps that are rebased or clipped, the values that are read as they are stored.
    """

    ends: bool = False
    signed_ends: bool = False
    no_nulls: bool = False
    null_counts: bool = False
    unchanged: range | None = None


class Footer:
    """The metadata of a file. Every method raises an ``InputError`` that names the file if it finds damage.

    Attributes:
        size: its bytes, which it holds in memory.
        writer: what the file says of the program that wrote it.
        is_encrypted: some columns are.
        marks: of Spark's legacy calendar, if any times are rebased.
        index: of pandas, if only the metadata has it.
        index_leaf: stands for that index among the columns of the schema. It is none of the schema's leaves.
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
        metadata = {key: value or b"" for key, value in [self._struct(at, _PAIR) for at in (pairs or ())[:-1]]}
        self.metadata: Mapping[bytes, bytes] = metadata
        stored = metadata.get(b"ARROW:schema")
        try:
            self.schema = parse_schema(self._bytes[elements[0] : elements[-1]], len(elements) - 1, stored)
        except ValueError as error:
            raise self.damaged(str(error)) from None
        self._chunks: list[Sequence[int]] = []  # for each row group, the offsets of its chunks in the footer
        program, version = writer_of(self.writer)
        self._padding = _OLD_HEADER_BYTES if program == "parquet-mr" and version < (1, 2, 9) else 0
        self._trust = trust_in(self.writer) if form.use_statistics else frozenset()
        self._has_arrow_schema = stored is not None
        self._usable: dict[int, _Usable] = {}  # by the numbers of leaves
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
        """The leaves of the schema, and that of the index."""
        return self.schema.leaves if self.index_leaf is None else (*self.schema.leaves, self.index_leaf)

    def calendar_of(self, leaf: Leaf) -> Calendar:
        """Returns the calendar from which the values of a leaf are rebased."""
        return Calendar.GREGORIAN if self.marks is None else self.marks.calendar_of(leaf)

    def _read_from(self, source: ByteRanges) -> bytes:
        tail = source.read(max(0, source.size - TAIL_BYTES), min(source.size, TAIL_BYTES))
        if tail.endswith(ENCRYPTED):
            raise InputError(f"encrypted Parquet is not supported: {shown(self.path)}: decrypt the file first")
        if len(tail) < 12 or not tail.endswith(MAGIC):
            raise self.damaged("it does not end with the magic bytes PAR1")
        size = int.from_bytes(tail[-8:-4], "little")
        if size > source.size - 12:
            raise self.damaged(f"a footer of {size:,} bytes in a file of {source.size:,}")
        found = tail[-8 - size : -8] if size + 8 <= len(tail) else source.read(source.size - 8 - size, size)
        if len(found) != size:
            raise self.damaged("it was truncated")
        return found

    def _struct(self, at: int, shape: tuple[Any, ...]) -> list[Any]:
        try:
            return read_struct(self._bytes, at, shape)[0]
        except ValueError as error:
            raise self.damaged(f"{error} in the footer") from None

    def damaged(self, reason: str) -> InputError:
        """Returns the error for damage."""
        return InputError(f"not Parquet, or damaged: {shown(self.path)}: {reason}: rewrite the file")

    @functools.cached_property
    def row_groups(self) -> list[RowGroup]:
        """The row groups, in their order; none if the file has no columns."""
        found = list[RowGroup]()
        offsets = list[Any]()
        first_row = 0
        leaves = self.schema.leaves
        for number, at in enumerate(self._groups[:-1] if leaves else ()):
            chunks, size, rows = self._struct(at, _ROW_GROUP)
            if chunks is None or len(chunks) != len(leaves) + 1 or size is None or rows is None or rows < 0:
                raise self.damaged(f"row group {number} does not match the schema")
            offsets.append(chunks)
            values, _, _, _, first_page, _, dictionary = (self._struct(chunks[0], _CHUNK)[2] or _NO_PLACE)[4:11]
            start = dictionary or first_page or 0
            if rows and not 0 < start < self._end:
                raise self.damaged(f"row group {number} is outside the file")
            if values is None or values < rows or (leaves[0].is_flat and values != rows):
                raise self.damaged(f"row group {number} has {rows:,} rows, but its first column has {values} values")
            found.append(RowGroup(number, start, first_row, rows, size))
            first_row += rows
        self._chunks = offsets
        return found

    def chunk(self, group: RowGroup, leaf: Leaf) -> Chunk:
        """Returns a column chunk. That of the index is the page that it makes, at offset 0 of that page."""
        if self.index is not None and leaf is self.index_leaf:
            size = len(self.index.page(group.first_row, group.rows))
            return Chunk(0, size, size, size, group.rows, codec=0, encodings=0, has_dictionary=False, is_external=False)
        other_file, _, place = self._struct(self._chunks[group.number][leaf.number], _CHUNK)
        place = place or _NO_PLACE
        physical, encodings, _, codec, values, uncompressed, size, _, start, _, dictionary = place[:11]
        if None in (encodings, codec, values, uncompressed, size, start) or physical != leaf.physical:
            raise self._bad_chunk(group, leaf, "does not match the schema")
        if leaf.is_flat and values != group.rows:
            raise self._bad_chunk(group, leaf, f"has {values:,} values for {group.rows:,} rows")
        if dictionary and (0 < dictionary < start or not start):
            start = dictionary
        if size < 0 or uncompressed < 0 or (values and not other_file and not 0 < start <= self._end - size):
            raise self._bad_chunk(group, leaf, "is outside the file")
        size += max(0, min(self._padding, self._end - start - size))
        decoded = max(uncompressed, (place[15] and place[15][0]) or 0)
        return Chunk(start, size, uncompressed, decoded, values, codec, encodings, bool(dictionary), bool(other_file))

    def size_of(self, group: RowGroup, leaves: Sequence[Leaf]) -> int:
        """Returns the uncompressed bytes of some chunks."""
        chunks = self._chunks[group.number]
        return sum([max(0, (self._struct(chunks[leaf.number], _SIZE)[2] or _NO_PLACE)[5] or 0) for leaf in leaves])

    def record_batch_rows(self, group: RowGroup, names: Sequence[str]) -> int:
        """Returns how many rows of some columns make a record batch, so that long texts fit the memory."""
        if group.size * RECORD_BATCH_ROWS <= RECORD_BATCH_BYTES * group.rows:
            return RECORD_BATCH_ROWS
        wanted = {name.partition(".")[0] for name in names}
        size = self.size_of(group, [leaf for leaf in self.schema.leaves if leaf.path[0].partition(".")[0] in wanted])
        return max(1, min(RECORD_BATCH_ROWS, RECORD_BATCH_BYTES * group.rows // max(1, size)))

    def _bad_chunk(self, group: RowGroup, leaf: Leaf, what: str) -> InputError:
        return self.damaged(f"column {'.'.join(leaf.path)!r} of row group {group.number} {what}")

    def statistics(self, group: RowGroup, leaf: Leaf) -> Statistics:
        """Returns the statistics of a column chunk, as far as they are right for the values that are read."""
        if self.index is not None and leaf is self.index_leaf:
            values = self.index.values[group.first_row : group.first_row + group.rows]
            ends = [end.to_bytes(8, "little", signed=True) for end in sorted([*values[:1], *values[-1:]])]
            return Statistics(group.rows, 0, *ends)
        if leaf.number not in self._usable:
            self._usable[leaf.number] = self._find_usable(leaf)
        return self._statistics(group, leaf, self._usable[leaf.number])

    def _statistics(self, group: RowGroup, leaf: Leaf, usable: _Usable) -> Statistics:
        place = self._struct(self._chunks[group.number][leaf.number], _STATISTICS)[2]
        if place is None or place[4] is None or place[-1] is None:
            return Statistics()
        signed_most, signed_least, nulls, _, most, least = place[-1]
        if not (usable.no_nulls if nulls == 0 else usable.null_counts):
            nulls = None
        if least is None or most is None or not usable.ends:
            least, most = (signed_least, signed_most) if usable.signed_ends else (None, None)
        statistics = Statistics(place[4], nulls, least, most)
        if usable.unchanged is not None:
            counts = counts_of(statistics, leaf)
            if counts is None or not all(count in usable.unchanged for count in counts):
                return Statistics(place[4], nulls)
        return statistics

    def _find_usable(self, leaf: Leaf) -> _Usable:
        trust = self._trust
        if Trust.DICTIONARIES not in trust and self._may_be_dictionary(leaf):
            return _Usable()
        part = ends_of(leaf)
        if self._orders is None:  # then the format leaves the meaning of min_value and max_value undefined
            is_type_order = Trust.IMPLIED_ORDER in trust
            is_other_order = False
        else:
            is_listed = len(self._orders) - 1 == len(self.schema.leaves)
            is_type_order = is_listed and self._struct(self._orders[leaf.number], _ORDER)[0] is not None
            is_other_order = not is_type_order
        return _Usable(
            ends=part in trust and is_type_order,
            signed_ends=part in trust and part in (Trust.SIGNED, Trust.FLOATS) and not is_other_order,
            no_nulls=Trust.NO_NULLS in trust,
            null_counts=Trust.NULL_COUNTS in trust,
            unchanged=self._unchanged_times(leaf),
        )

    def _may_be_dictionary(self, leaf: Leaf) -> bool:
        """Whether the writer may have got a column as a categorical of pandas, or as an Arrow dictionary of strings."""
        if writer_of(self.writer)[0] == "fastparquet":
            return any(self.chunk(group, leaf).encodings & _DICTIONARY_ENCODINGS for group in self.row_groups)
        if leaf.physical != BYTE_ARRAY:
            return False
        name = leaf.type.arrow if self._has_arrow_schema and leaf.type is not None else None
        return name not in ("string", "binary", "large_string", "large_binary")

    def _unchanged_times(self, leaf: Leaf) -> range | None:
        calendar = self.calendar_of(leaf)
        is_corrected = calendar is not Calendar.GREGORIAN or self.form.clip_dates
        if not is_corrected or leaf.annotation[0] not in ("date", "timestamp"):
            return None
        first_day = FIRST_DAY if calendar is Calendar.GREGORIAN else first_unchanged_day(calendar)
        return range(first_day * DAY_UNITS[leaf.unit], (LAST_DAY + 1) * DAY_UNITS[leaf.unit])

    def ranges(self, group: RowGroup, columns: Sequence[Column]) -> dict[str, Range]:
        """Returns what the statistics of a row group say of the values of flat columns, by name."""
        found = {}
        for column in columns:
            leaf = self.schema.columns.get(column.name)
            if leaf is not None and column.type in PLAIN_TYPES and column.path in ((), leaf.path):
                found[column.name] = self._range(group, leaf, column.type)
        return found

    def _range(self, group: RowGroup, leaf: Leaf, kind: str) -> Range:
        """Sizing, pruning and the scan's filters all ask for the same ranges, so a limited number of them is kept."""
        key = group.number, leaf.number, kind
        known = self._ranges.get(key)
        if known is None:
            known = range_of(self.statistics(group, leaf), leaf, kind)
            if len(self._ranges) < RANGES_KEPT:
                self._ranges[key] = known
        return known

    def magnitude(self, group: RowGroup, path: tuple[str, ...]) -> tuple[int, int] | None:
        """Returns the largest absolute int or unscaled decimal of a chunk, and its number of values; None: unknown."""
        if (leaf := self._leaves.get(path)) is None:
            return None
        statistics = self.statistics(group, leaf)
        if statistics.nulls == statistics.values or not group.rows:
            return 0, statistics.values
        ends = counts_of(statistics, leaf)
        return ends and (max(map(abs, ends)), statistics.values)

    @functools.cached_property
    def _leaves(self) -> dict[tuple[str, ...], Leaf | None]:
        """By path; None where several have the same."""
        found: dict[tuple[str, ...], Leaf | None] = {}
        for leaf in self.all_leaves:
            found[leaf.path] = None if leaf.path in found else leaf
        return found

    # ---- what mrcore.formats.schemas.table_columns asks of a file; each may raise NeedsArrow ----------------

    @property
    def fields(self) -> dict[tuple[str, ...], FieldType]:
        """The types of the columns."""
        found = {leaf.path: leaf.type for leaf in self.all_leaves if leaf.type and leaf.type.arrow}
        if self.schema.has_duplicates or self.is_encrypted or len(found) < len(self.schema.columns):
            raise NeedsArrow
        return found

    def is_null(self, path: tuple[str, ...]) -> bool:
        """Whether a column has no value, which only its pages tell reliably."""
        raise NeedsArrow

    def has_only_markers(self, path: tuple[str, ...]) -> bool:
        """Whether a column has no values but texts such as ``NA``, which only its pages tell."""
        raise NeedsArrow

    def magnitudes(self, path: tuple[str, ...]) -> Iterator[tuple[int, int]]:
        """Yields the :meth:`magnitude` of each row group."""
        for group in self.row_groups:
            if (found := self.magnitude(group, path) or self._doubtful_magnitude(group, path)) is None:
                raise NeedsArrow
            yield found

    def _doubtful_magnitude(self, group: RowGroup, path: tuple[str, ...]) -> tuple[int, int] | None:
        """Returns the magnitude by statistics that may be wrong, if there is no pyarrow to look at the values.

        It only chooses a type, and a value that this type cannot hold is an error.
        """
        import importlib.util

        leaf = self._leaves.get(path)
        if leaf is None or importlib.util.find_spec("pyarrow") is not None:
            return None
        ends = counts_of(self._statistics(group, leaf, _Usable(ends=True)), leaf)
        return ends and (max(map(abs, ends)), group.rows)


_recent: tuple[tuple[Hashable, Footer], ...] = ()  # the last one first


def read_footer(source: ByteRanges, path: bytes, form: Parquet = DEFAULT_FORM) -> Footer:
    """Returns the footer of a file. The last one is cached, because consecutive tasks mostly read the same file.

    So are a few small ones before it, because the planner returns to each table of a join several times.

    Raises:
        InputError: the file is not Parquet, or is damaged.
    """
    global _recent
    recent = _recent  # another thread may replace it
    key = (source.version, path, form)
    footer = next((footer for known, footer in recent if known == key), None) or Footer(source, path, form)
    earlier = [entry for entry in recent if entry[1] is not footer and entry[1].size <= RECENT_BYTES_MAX]
    _recent = ((key, footer), *earlier[:RECENT_MAX])
    return footer


def open_footer(fd: int, path: bytes, form: Parquet = DEFAULT_FORM) -> Footer:
    """Returns the footer of an open input."""
    return read_footer(ranges_of(fd), path, form)


def expect_footers(inputs: Iterable[Input]) -> AbstractContextManager[None]:
    """Fetches the ends of objects in parallel, for a body that reads their footers in this order."""
    return expect_samples((one.path, (one.size or 0) - TAIL_BYTES, one.size or 0) for one in inputs)
