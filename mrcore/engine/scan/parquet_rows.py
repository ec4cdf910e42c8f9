"""Reads the rows of columnar files, with the interface of :class:`mrcore.engine.scan.text_rows.RowReader`.

Parquet is decoded natively wherever :mod:`mrcore.engine.scan.parquet_columns` allows it. All other row groups and
formats fall back to :mod:`mrcore.engine.scan.table_rows`, which imports pyarrow.

The native scan exists because importing pyarrow takes as long as a short query, and because pyarrow materializes every
value before a filter sees it. Nested columns are decoded by :mod:`mrcore.engine.scan.nested_columns`.

- The scan reads byte ranges, which object stores also support. If it mapped the file, every codec library would have to
  survive the SIGBUS caused by a truncated file.
- The writer chooses the page size (up to 100 MB in DuckDB's files), and the footer does not record it. Pages that
  exceed the scan's memory are therefore held in mapped temporary files, so that no page size makes a job fail.
- A task that starts inside a row group skips pages by reading their headers. The page index is not used, because
  pyarrow and DuckDB do not write it by default.
- pandas' ``RangeIndex`` is passed to the scan as a generated delta-encoded page, so filters, splits and pruning treat
  it like any other column.

A row group with lists is never divided among tasks, because its page headers do not give row counts. If the scan meets
an invalid value, pyarrow reads the rest of the row group and reports the error.

Work is divided among tasks by the number of bytes that will be decoded, and not by file offsets. Once unused columns
and row groups are skipped, offsets say little about the amount of work.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.scan.bad_values import bad_value
from mrcore.engine.scan.nested_columns import NestedColumn, check_row_sizes, nested_columns
from mrcore.engine.scan.parquet_columns import AS_BATCHES, leaves_of, why_unreadable
from mrcore.engine.scan.parquet_splits import Piece, Pruner, leaves_under, owned_groups, pieces_in, pieces_of
from mrcore.errors import BadRecordError, shown
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import DECIMAL_DIGITS
from mrcore.formats.arrow.pandas_index import report_omissions
from mrcore.formats.parquet.parquet_codecs import codec_of
from mrcore.formats.parquet.parquet_footer import Footer, read_footer
from mrcore.formats.parquet.parquet_schema import INT96
from mrcore.formats.parquet.spark_calendar import Calendar
from mrcore.formats.row_form import Columnar, Parquet, open_columnar
from mrcore.formats.schemas.column_notes import report_missing, report_truncated
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.formats.parquet_pages import BadValueError, ColumnCursor, PagePool
from mrcore.kernels.formats.parquet_scan import BATCH_BYTES, FilteredColumns, Scan
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.byte_ranges import ranges_of
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import object_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from mrcore.engine.scan.pushdown import Pushdown
    from mrcore.engine.scan.table_rows import TableReader
    from mrcore.engine.spec import RowRange, RowSource, Span
    from mrcore.errors import InputError
    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.parquet.parquet_footer import Chunk, RowGroup
    from mrcore.formats.parquet.parquet_schema import Leaf
    from mrcore.formats.parquet.pyarrow_reader import TableFile
    from mrcore.formats.parquet.spark_calendar import LegacyMarks
    from mrcore.formats.row_form import Column
    from mrcore.formats.schemas.column_ranges import Range
    from mrcore.kernels.groupby.top_filter import TopFilter
    from mrcore.storage.filesystem.mapped_out import FileBuffers
    from mrcore.storage.inputs.byte_ranges import ByteRanges

    Chunks = Sequence[Chunk | None]  # the column chunks of the requested columns in one row group

SAMPLE_BATCHES = 2  # the number of batches read at each sampled position of a file
SAMPLE_ROWS = 1 << 16  # the maximum rows scanned to fill these batches, if the source keeps only a fraction of its rows
SAMPLE_BYTES = 256 << 10  # the bytes prefetched from each sampled column chunk in an object store
_DAY_US = 86_400_000_000


class Segment(NamedTuple):
    """Consecutive rows of a file, any range of which can be read cheaply, even after an error.

    Attributes:
        start, stop: the range of row numbers in the file.
        batch_rows: the number of rows per record batch.
        read: yields the batches for a (start, stop) range of row numbers.
        batch: the record batch with the rows, if pyarrow has read them.
    """

    start: int
    stop: int
    batch_rows: int
    read: Callable[[int, int], Iterator[Columns]]
    batch: Batch | None = None


class ParquetReader:
    """Reads spans of Parquet and Arrow files, with the interface of :class:`mrcore.engine.scan.text_rows.RowReader`.

    Args:
        limit: the memory budget in bytes for pages and dictionaries. The excess is mapped from files in ``folder``.

    Attributes:
        pruned: the number of row groups skipped because their statistics show that no row can match.
        filtered: the number of rows that were read but not yielded; see :meth:`push_down`.
    """

    def __init__(
        self, source: RowSource, limit: int, progress: Callable[[int], None] = lambda count: None, folder: bytes = b""
    ) -> None:
        assert isinstance(source.form, Columnar)
        self._source = source
        self._wanted = source.columns
        self._progress = progress
        self._pruner = Pruner(source.where, source.columns)
        self._pool = PagePool(limit, _overflow_allocator(folder))
        self._leaves: list[Leaf | None] = []  # the leaf columns that the cursors read
        # The legacy calendar markers of the file for which the cursors were created.
        self._marks: LegacyMarks | None = None
        self._cursors: list[ColumnCursor | None] = []
        self._nested: dict[int, NestedColumn] = {}  # the nested columns of the current file that are read natively
        self.pass_arrays: Callable[[dict[str, Any]], dict[str, Any]] | None = None  # see engine.python.passed_arrays
        # Decides from a row group's statistics whether to read it.
        self.needs_row_group: Callable[[dict[str, Range]], bool] | None = None
        self._is_native = False  # whether the last batch was read natively
        self.skipped = 0
        self.rows = 0
        self.pruned = 0
        self.filtered = 0
        self._pushdown: Pushdown | None = None
        self._only_counts = False
        self._unused: Collection[str] = ()
        self._scan: Scan  # the scan that produced the last batch
        self.ranges: Sequence[RowRange] = ()  # always empty: row groups start at row boundaries, so none need verifying

    @functools.cached_property
    def _plain_scan(self) -> Scan:
        return Scan(Columns([column.type for column in self._wanted]))

    @functools.cached_property
    def _filtering_scan(self) -> Scan:
        unused = [index for index, column in enumerate(self._wanted) if column.name in self._unused]
        return Scan(FilteredColumns([column.type for column in self._wanted]), unused)

    @functools.cached_property
    def _table(self) -> TableReader:
        from mrcore.engine.scan.table_rows import TableReader

        return TableReader(self._source, self.pass_arrays)

    def push_down(self, pushdown: Pushdown, unused: Collection[str], top: TopFilter | None = None) -> None:
        """Makes the native scan apply pushed-down predicates.

        Batches that it has filtered are of class ``FilteredColumns``. Batches read by pyarrow are not filtered.

        Args:
            unused: the columns that need not be decoded in filtered batches. They hold zeros or empty strings.
            top: the task's top-k filter, if the pushdown has a sort key.
        """
        self._pushdown = pushdown
        self._unused = unused
        pushdown.begin(self._wanted, top)

    def count_from_footers(self) -> None:
        """Makes the native scan only count rows, in :attr:`filtered`, unless the source samples its rows."""
        self._only_counts = True

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts, and their row numbers in the file."""
        if not self._is_native:
            return self._table.rows_at()
        names = tuple([column.name for column in self._wanted])
        row_numbers = self._scan.places()
        return self._scan.columns.dicts(names) if names else [{} for _ in row_numbers], row_numbers

    def places(self) -> Sequence[int]:
        """Returns the number of each row of the last batch in its file."""
        return self._scan.places() if self._is_native else self._table.places()

    @property
    def batch(self) -> Batch | None:
        """The last record batch if pyarrow read it and the source asks for whole rows, otherwise None."""
        return None if self._is_native else self._table.batch

    @property
    def begin(self) -> int:
        """The number of the first row of the last batch."""
        return self._scan.first_row if self._is_native else self._table.begin

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields the batches of a span.

        If the source asks for whole rows, a batch may be empty and its rows only available from :meth:`rows_at`.

        Raises:
            InputError: the file is unreadable or corrupt, has changed, or contains text that is not UTF-8.
        """
        with open_input(span.original, span.state) as fd, reading(span.path):
            if isinstance(self._source.form, Parquet):
                source = ranges_of(fd)
                footer = read_footer(source, span.path, self._source.form)
                _check_names(footer, span)
                leaves = self._leaves_of(footer)
                # In an object store, two tasks that share a row group would both download its chunks.
                may_divide = not isinstance(leaves, str) and object_of(fd) is None
                pieces, pruned = pieces_of(footer, span, self._wanted, self._pruner, may_divide=may_divide)
                self.pruned += pruned
                # Read the last and the first row group first, because a sorted file has its extreme values there.
                if self.needs_row_group is not None and may_divide:
                    pieces = pieces[-1:] + pieces[:-1]
                # The pages of list columns do not record which rows they hold, so their row groups are never divided.
                self._nested = {} if self._source.as_batches or span.row_range else nested_columns(footer, self._wanted)
                leaves = leaves_of(footer, self._wanted, self._nested) if self._nested else leaves
                with self._prefetch_chunks(fd, footer, pieces):
                    yield from self._read_parquet(fd, source, footer, leaves, pieces)
            else:
                file = self._open_with_pyarrow(fd, span.path)
                _check_names(file, span)
                if span.row_range is not None:
                    pieces = pieces_in(file.row_groups, *span.row_range)
                else:
                    owned = owned_groups(file.row_groups, span)
                    pieces = [Piece(group, 0, -1) for group in self._pruner.wanted(file, owned)]
                    self.pruned += len(owned) - len(pieces)
                for piece in pieces:
                    yield from self._read_with_pyarrow(file, piece, span.path)
        self._progress(span.stop - span.start)

    def segments(self, fd: int, path: bytes, row: int) -> Iterator[Segment]:
        """Yields the segments of an open file, starting with the row group that contains ``row``.

        A segment is a row group for the native scan, and a record batch for pyarrow. Each is valid until the next is
        yielded.

        Raises:
            InputError: the file is unreadable or corrupt; see :meth:`batches`.
        """
        leaves: list[Leaf | None] | str = ""
        if isinstance(self._source.form, Parquet):
            source = ranges_of(fd)
            footer = read_footer(source, path, self._source.form)
            leaves = self._leaves_of(footer)
        if isinstance(leaves, str):
            table = self._open_with_pyarrow(fd, path, leaves)
            for group in _groups_from(table.row_groups, row):
                yield from self._table_segments(table, group, path)
            return
        self._begin_file(footer, leaves)
        file = None
        for group in _groups_from(footer.row_groups, row):
            chunks = [leaf and footer.chunk(group, leaf) for leaf in leaves]
            if reason := _why_unreadable(leaves, chunks):
                file = file or self._open_with_pyarrow(fd, path, reason)
                yield from self._table_segments(file, group, path)
            else:
                yield self._native_segment(source, footer, group, chunks)

    def native_segment(self, fd: int, path: bytes, group: RowGroup) -> Segment | None:
        """Returns the segment for one row group of an open Parquet file, or None if only pyarrow can read it."""
        assert isinstance(self._source.form, Parquet)
        source = ranges_of(fd)
        footer = read_footer(source, path, self._source.form)
        if isinstance(leaves := self._leaves_of(footer), str):
            return None
        chunks = [leaf and footer.chunk(group, leaf) for leaf in leaves]
        if _why_unreadable(leaves, chunks):
            return None
        self._make_cursors(footer, leaves)
        return self._native_segment(source, footer, group, chunks)

    def _native_segment(self, source: ByteRanges, footer: Footer, group: RowGroup, chunks: Chunks) -> Segment:
        """Returns a row group as a ``Segment``, which reads any range of its rows with the native scan."""
        first_row = group.first_row

        def read(start: int, stop: int) -> Iterator[Columns]:
            return self._read_piece(source, footer, Piece(group, start - first_row, stop - first_row), chunks)

        batch_rows = footer.record_batch_rows(group, [column.name for column in self._wanted])
        return Segment(first_row, first_row + group.rows, batch_rows, read)

    def _table_segments(self, file: TableFile, group: RowGroup, path: bytes) -> Iterator[Segment]:
        """Reads a row group with pyarrow, and yields a segment for each record batch."""

        def read(batch: Batch, first_row: int, start: int, stop: int) -> Iterator[Columns]:
            self._is_native = False
            return self._table.take(file, batch.slice(start - first_row, stop - start), start, path)

        row = group.first_row
        for batch in file.batches(group, file.paths_of(self._wanted), coded=not self._source.whole):
            yield Segment(row, row + batch.num_rows, batch.num_rows, functools.partial(read, batch, row), batch)
            row += batch.num_rows

    def sample(self, path: bytes, places: int) -> Iterator[Columns]:
        """Yields a few batches from each of at most ``places`` evenly spaced positions in a file."""
        with open_input(path) as fd, reading(path):
            if isinstance(self._source.form, Parquet):
                source = ranges_of(fd)
                footer = read_footer(source, path, self._source.form)
                if not isinstance(leaves := self._leaves_of(footer), str):
                    for piece in _sample_pieces(footer, places):
                        batches = self._read_parquet(fd, source, footer, leaves, (piece,))
                        yield from itertools.islice(batches, SAMPLE_BATCHES)
                    return
            file = open_columnar(self._source.form, fd, path)
            groups = file.row_groups
            for group in groups[:: -(-len(groups) // places) or 1]:
                yield from itertools.islice(self._read_with_pyarrow(file, Piece(group, 0, -1), path), SAMPLE_BATCHES)

    def _prefetch_chunks(
        self, fd: int, footer: Footer, pieces: Sequence[Piece]
    ) -> contextlib.AbstractContextManager[None]:
        """Returns a context that prefetches the column chunks of the row ranges, for a file in an object store."""
        if (remote_object := object_of(fd)) is None:
            return contextlib.nullcontext()
        from mrcore.engine.store_tasks import expect_chunks

        return expect_chunks(
            remote_object, footer, [piece.group for piece in pieces], leaves_under(footer, self._wanted)
        )

    def _leaves_of(self, footer: Footer) -> list[Leaf | None] | str:
        """Returns the Parquet leaf of each requested column, or a string with the reason to fall back to pyarrow."""
        return AS_BATCHES if self._source.whole and self._source.as_batches else leaves_of(footer, self._wanted)

    def _read_parquet(
        self, fd: int, source: ByteRanges, footer: Footer, leaves: list[Leaf | None] | str, pieces: Sequence[Piece]
    ) -> Iterator[Columns]:
        """Yields the batches of the given row ranges, natively where possible and otherwise with pyarrow.

        Args:
            leaves: the leaf of each requested column, or the reason why the whole file needs pyarrow.
        """

        def read_with_pyarrow(file: TableFile, piece: Piece) -> Iterator[Columns]:
            if object_of(fd) is None:  # the check would download the chunks of an object twice
                check_row_sizes(self._pool, source, footer, piece.group, leaves_under(footer, self._wanted))
            return self._read_with_pyarrow(file, piece, footer.path)

        file = None
        if isinstance(leaves, str):
            file = self._open_with_pyarrow(fd, footer.path, leaves)
            leaves = []
            for piece in pieces:
                yield from read_with_pyarrow(file, piece)
            return
        self._begin_file(footer, leaves)
        leaves = [*leaves, *[leaf for column in self._nested.values() for leaf in column.leaves]]
        for piece in pieces:
            chunks = [leaf and footer.chunk(piece.group, leaf) for leaf in leaves]
            if reason := _why_unreadable(leaves, chunks):
                file = file or self._open_with_pyarrow(fd, footer.path, reason)
                yield from read_with_pyarrow(file, piece)
                continue
            try:
                yield from self._read_piece(source, footer, piece, chunks)
            except BadValueError:  # fall back to pyarrow, which reads the remaining rows or reports the bad value
                rest = piece._replace(start=self._scan.first_row - piece.group.first_row)
                yield from self._read_with_pyarrow(self._open_with_pyarrow(fd, footer.path), rest, footer.path)

    def _read_piece(self, source: ByteRanges, footer: Footer, piece: Piece, chunks: Chunks) -> Iterator[Columns]:
        """Opens the cursors on a row group's column chunks, and returns the batches of the row range ``piece``."""
        # The extra chunks at the end belong to nested columns.
        for cursor, leaf, chunk in zip(self._cursors, self._leaves, chunks, strict=False):
            if cursor is not None and chunk is not None and (codec := codec_of(chunk.codec)) is not None:
                read_into = _index_reader(footer, piece.group) if leaf is footer.index_leaf else source.read_into
                cursor.open(read_into, shown(footer.path), chunk.start, chunk.size, codec, chunk.values)
        return self._read_native(source, piece, footer, _batch_rows(piece.group, chunks))

    def _make_cursors(self, footer: Footer, leaves: list[Leaf | None]) -> None:
        """Creates a cursor for each leaf, or keeps the cursors if the previous file had equal leaves."""
        if leaves != self._leaves or footer.marks != self._marks:
            self._marks = footer.marks
            self._cursors = [
                leaf and _cursor_of(self._pool, index, leaf, column, footer)
                for index, (leaf, column) in enumerate(zip(leaves, self._wanted, strict=True))
            ]
        self._leaves = leaves  # assign even if equal, because the leaf of the pandas index is recognized by identity

    def _begin_file(self, footer: Footer, leaves: list[Leaf | None]) -> None:
        """Prepares the cursors for a file, and warns about missing columns and omitted pandas metadata."""
        self._make_cursors(footer, leaves)
        for column in self._wanted:
            name = ".".join(column.path) or column.name
            if name not in footer.schema.columns:
                report_missing(name, footer.path)
        report_omissions(footer.pandas_metadata, footer.path)

    def _read_native(self, source: ByteRanges, piece: Piece, footer: Footer, batch_rows: int) -> Iterator[Columns]:
        """Yields the batches of a row range with the native scan, applying pushed-down filters and sampling.

        The cursors of the flat columns must already be open on the piece's row group.
        """
        path = footer.path
        sample = self._source.sample
        draw = None
        conditions = None
        pushdown = self._pushdown
        cursors = zip(self._wanted, self._cursors, strict=True)
        # Predicates are pushed down only if all their columns have a cursor in this file.
        if pushdown and pushdown.names.isdisjoint([column.name for column, cursor in cursors if cursor is None]):
            conditions = pushdown.filter_for(footer, piece.group)
            if conditions is None:
                # No row can match. A divided row group is counted only by the task that has its first row.
                self.pruned += not piece.start
                return
        is_needed = self.needs_row_group is None or self.needs_row_group(footer.ranges(piece.group, self._wanted))
        if not is_needed or (self._only_counts and sample is None):
            self.rows += piece.stop - piece.start
            self.filtered += piece.stop - piece.start
            return
        if sample is not None:
            salt = sample.salt(path)
            fraction = sample.fraction

            def draw(numbers: range) -> Sequence[int]:
                return drawn(numbers, salt, fraction)

        scan = self._plain_scan if conditions is None else self._filtering_scan
        self._scan = scan
        self._is_native = True
        columns = scan.columns
        group = piece.group
        period = 0
        if self._source.as_batches:  # the user function can observe the batch boundaries
            batch_rows = BATCH
            period = footer.record_batch_rows(group, [column.name for column in self._wanted])
        nested = self._nested
        nested_cursors = {
            column: column.open(self._pool, source, footer, group) for column in dict.fromkeys(nested.values())
        }
        all_cursors = [
            nested_cursors[nested[index]] if index in nested else cursor for index, cursor in enumerate(self._cursors)
        ]
        rejected = 0  # the rows filtered out before the batch that is being read
        try:
            scan.begin(all_cursors, group.first_row, piece.start, piece.stop, draw, batch_rows, conditions, period)
            while rows := scan.read():
                self.rows += rows
                rejected = scan.rejected
                yield columns
            self.rows = self.rows + scan.rejected
            self.filtered = self.filtered + scan.rejected
        except BadValueError as error:
            if nested:
                # The caller falls back to pyarrow, starting with the failed batch.
                self.rows += rejected
                self.filtered += rejected
                raise
            index, row = error.args
            error_for_user = self._bad_value(footer, piece.group.first_row + row, index)
            raise error_for_user from error_for_user.__cause__
        for cursor, leaf, column in zip(self._cursors, self._leaves, self._wanted, strict=True):
            if cursor is not None and leaf is not None and cursor.is_cut:
                report_truncated(column.name, path, is_int96=leaf.physical == INT96)

    def _bad_value(self, footer: Footer, row: int, index: int) -> InputError:
        """Returns the user-facing error for the value in ``row`` of column ``index`` that the scan has rejected."""
        from mrcore.engine.scan.bad_times import bad_time
        from mrcore.formats.parquet.time_corrections import legacy_timestamp

        path = footer.path
        leaf = self._leaves[index]
        column = self._wanted[index]
        assert leaf is not None and leaf.type is not None
        if footer.calendar_of(leaf) is Calendar.JULIAN_LOCAL:
            return legacy_timestamp(f"{shown(path)}, row {row + 1}, column {column.name}")
        if column.type in ("date", "timestamp"):
            return bad_time(path, row, column.name)
        if not leaf.type.is_uint64 and leaf.type.precision <= DECIMAL_DIGITS:
            return bad_value(path, row, column)
        wide_type = "uint64" if leaf.type.is_uint64 else column.type.replace("(", "(38,")
        problem = f"a value that does not fit type {column.type}: {shown(path)}, column {column.name}: row {row + 1}"
        return BadRecordError(f"{problem} needs more than 63 bits: state its type as {wide_type} or float, in a schema")

    def _open_with_pyarrow(self, fd: int, path: bytes, reason: str = "") -> TableFile:
        """Opens a file with pyarrow and checks its columns. ``reason`` goes into the error if pyarrow is missing."""
        if reason:
            import_pyarrow(f"{shown(path)} ({reason})")
        file = open_columnar(self._source.form, fd, path)
        file.check(self._wanted)
        return file

    def _read_with_pyarrow(self, file: TableFile, piece: Piece, path: bytes) -> Iterator[Columns]:
        """Yields the batches of a row range, read with pyarrow. A ``piece.stop`` of -1 means the row group's end."""
        self._is_native = False
        table = self._table
        for columns in table.read(file, piece.group, path, piece.start, piece.stop):
            self.rows = self.rows + table.rows
            table.rows = 0
            yield columns


def _check_names(file: Footer | TableFile, span: Span) -> None:
    """Checks that a file's column names match one of the schemas that the span allows, if it lists any."""
    if span.schemas:
        from mrcore.formats.schemas.schema_check import arrow_names, check_names, parquet_names

        check_names(parquet_names(file) if isinstance(file, Footer) else arrow_names(file), span.schemas, span.path)


def _why_unreadable(leaves: Sequence[Leaf | None], chunks: Chunks) -> str:
    """Returns the reason why a row group needs pyarrow, or an empty string if the native scan can read it."""
    reasons = [why_unreadable(leaf, chunk) for leaf, chunk in zip(leaves, chunks, strict=True) if leaf and chunk]
    return max(reasons, default="")


def _groups_from(groups: Sequence[RowGroup], row: int) -> Sequence[RowGroup]:
    """Returns the last row group that starts at or before ``row``, and all later row groups."""
    started_count = sum([group.first_row <= row for group in groups])
    return groups[max(0, started_count - 1) :]


def _batch_rows(group: RowGroup, chunks: Chunks) -> int:
    """Returns the rows per batch, at most ``BATCH``, for which a decoded batch takes about ``BATCH_BYTES``."""
    size = sum([chunk.decoded_size for chunk in chunks if chunk is not None])
    return min(BATCH, BATCH_BYTES * group.rows // max(1, size))


def sampled_chunks(path: bytes, columns: Sequence[Column], places: int) -> list[tuple[bytes, int, int]]:
    """Returns the approximate (path, start, stop) byte ranges that :meth:`ParquetReader.sample` will read."""
    with open_input(path) as fd, reading(path):
        footer = read_footer(ranges_of(fd), path)
    leaves = leaves_under(footer, columns)
    groups = (piece.group for piece in _sample_pieces(footer, places) if not piece.start)
    chunks = [footer.chunk(group, leaf) for group in groups for leaf in leaves]
    return [(path, chunk.start, chunk.start + min(chunk.size, SAMPLE_BYTES)) for chunk in chunks]


def _sample_pieces(footer: Footer, places: int) -> Iterator[Piece]:
    """Yields at most ``places`` disjoint row ranges whose starts are spread evenly over a file."""
    groups = [group for group in footer.row_groups if group.rows]
    for group in groups[:: -(-len(groups) // places) or 1]:
        step = max(SAMPLE_BATCHES * BATCH, -(-group.rows // max(1, places // len(groups))))
        rows = min(step, SAMPLE_ROWS)
        yield from [Piece(group, start, min(group.rows, start + rows)) for start in range(0, group.rows, step)]


def _overflow_allocator(folder: bytes) -> Callable[[int], memoryview]:
    """Returns an allocator of buffers that are mapped from temporary files in ``folder``."""

    @functools.cache
    def buffers() -> FileBuffers:
        from mrcore.storage.filesystem.mapped_out import FileBuffers  # imported late, because it imports tempfile

        return FileBuffers(folder)

    return lambda size: buffers().allocate(size)


def _index_reader(footer: Footer, group: RowGroup) -> Callable[[memoryview, int], int]:
    """Returns a read function for the generated page of pandas' ``RangeIndex``, which the file does not store."""
    assert footer.index is not None
    page = footer.index.page(group.first_row, group.rows)

    def read_into(buffer: memoryview, offset: int) -> int:
        part = page[offset : offset + len(buffer)]
        buffer[: len(part)] = part
        return len(part)

    return read_into


def _cursor_of(pool: PagePool, index: int, leaf: Leaf, column: Column, footer: Footer) -> ColumnCursor:
    """Returns a cursor that decodes a Parquet leaf column as the type of ``column``."""
    assert leaf.type is not None
    # Timestamps are held in microseconds.
    if leaf.type.kind == "date" and column.type != "date":
        multiplier = _DAY_US
    elif leaf.unit == "ms":
        multiplier = 1000
    else:
        multiplier = 1
    return ColumnCursor(
        pool,
        index,
        column.name,
        leaf.physical,
        column.type,
        leaf.width,
        int(leaf.is_optional),
        leaf.bits,
        leaf.is_unsigned,
        multiplier,
        leaf.unit == "ns",
        footer.calendar_of(leaf),
        footer.form.clip_dates,
    )
