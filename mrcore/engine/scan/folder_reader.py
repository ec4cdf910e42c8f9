"""Adds Hive-style partition columns to rows, from directory names such as ``country=DE/part-00000.parquet``."""

from __future__ import annotations

from typing import Any, cast

import msgspec

from mrcore.engine.expr.expressions import Call, Col, Expression, Lit, literal_of
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.errors import InputError, shown
from mrcore.formats.discovery.folders import columns_in, value_of
from mrcore.formats.row_form import POSITION_BITS, POSITION_PATH, Column, JsonLines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.pushdown import Pushdown
    from mrcore.engine.scan.text_rows import RowReader
    from mrcore.engine.spec import RowRange, RowSource, Span
    from mrcore.kernels.groupby.top_filter import TopFilter
    from mrcore.kernels.values.columns import Columns

_PLACEHOLDER_BY_TYPE = {"int": Lit(0), "float": Lit(0.0), "string": Lit(""), "bool": Lit(False)}
PROGRAMS_MAX = 64  # the maximum number of cached programs; each holds the buffers of a batch


class FolderColumns:
    """Builds the projections that add the values of partition directories to a file's batches.

    Attributes:
        values: the values of the partition columns for the most recent file.
        position: the row position column, if it is requested. It must be the last column of the input batches.
    """

    def __init__(self, source: RowSource) -> None:
        self._columns = source.columns
        self._read = tuple([column for column in source.columns if not column.in_path])
        self.position = next((column for column in source.columns if column.path == POSITION_PATH), None)
        if self.position is not None:
            self._read += (self.position,)
        self._partition_columns = [column for column in source.columns if column.in_path and column != self.position]
        # Whether an extra last column holds the lines that have keys outside the schema.
        self._has_rest = source.whole and isinstance(source.form, JsonLines)
        self._programs: dict[tuple[str, ...], RowProgram] = {}
        self.values: dict[str, Any] = {}

    def program_of(self, path: bytes) -> RowProgram:
        """Returns the program that adds the partition values in ``path`` to a batch, and sets :attr:`values`."""
        raw_values = columns_in(path.split(b"/")[:-1])
        self.values = {column.name: _value_of(column, raw_values, path) for column in self._partition_columns}
        key = tuple(map(repr, self.values.values()))
        if key not in self._programs:
            if len(self._programs) == PROGRAMS_MAX:
                self._programs.clear()
            projections = [(column.name, self._expression(column)) for column in self._columns]
            input_columns = self._read
            if self._has_rest:
                projections = [*projections, ("", Col(""))]
                input_columns = (*input_columns, Column("", "json"))
            self._programs[key] = RowProgram(input_columns, (Select(tuple(projections)),))
        return self._programs[key]

    def _expression(self, column: Column) -> Expression:
        """Returns a literal for a partition column, or a column reference for any other column."""
        if column.name not in self.values:
            return Col(column.name)
        literal = literal_of(self.values[column.name])
        # A null literal has no type, so it takes one from the other branch of a conditional.
        if literal is None or literal.value is None:
            return Call("choose", (Lit(False), _PLACEHOLDER_BY_TYPE.get(column.type, Lit(0, column.type)), Lit(None)))
        return literal


class FolderReader:
    """Wraps a row reader, and adds the partition columns to its rows. It has the same interface.

    Args:
        source: the rows to read, including the partition columns.
        reader: reads the columns that are stored in the files.
    """

    def __init__(self, source: RowSource, reader: RowReader | ParquetReader) -> None:
        self._reader = reader
        self._folders = FolderColumns(source)
        self._first_position = 0  # the position of the first row of the last batch

    @property
    def skipped(self) -> int:
        """The number of malformed rows skipped so far."""
        return self._reader.skipped

    @property
    def rows(self) -> int:
        """The number of rows read so far."""
        return self._reader.rows

    @property
    def pruned(self) -> int:
        """The number of row groups skipped because of their statistics."""
        return self._reader.pruned

    @property
    def filtered(self) -> int:
        """The number of rows that the Parquet reader has dropped by pushed-down filters."""
        return cast("ParquetReader", self._reader).filtered

    @property
    def batch(self) -> None:
        """Always None, because the wrapped reader's pyarrow batch lacks the partition columns."""

    @property
    def begin(self) -> int:
        """The byte offset or row number at which the last batch begins in its file."""
        return self._reader.begin

    @property
    def ranges(self) -> Sequence[RowRange]:
        """The byte range of the rows of each span that covers only part of its file."""
        return self._reader.ranges

    def push_down(self, pushdown: Pushdown, unused: Collection[str], top: TopFilter | None = None) -> None:
        """Passes pushed-down filters on to the Parquet reader.

        ``unused`` is ignored, because the predicates are evaluated again on the returned rows.
        """
        cast("ParquetReader", self._reader).push_down(pushdown, (), top)

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts with the partition values, and their positions in the file."""
        rows, places = self._reader.rows_at()
        for row in rows:
            row.update(self._folders.values)
        if self._folders.position is not None:
            for position, row in enumerate(rows, self._first_position):
                row[self._folders.position.name] = position
        return rows, places

    def places(self) -> Sequence[int]:
        """Returns the byte offset or row number of each row of the last batch."""
        return self._reader.places()

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields the batches of a span, with the partition columns added."""
        program = self._folders.program_of(span.path)
        for columns in self._with_positions(self._reader.batches(span), span.document):
            yield program.run(columns)

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """Yields sample batches from ``row_groups`` row groups of a file, with the partition columns added."""
        program = self._folders.program_of(path)
        for columns in self._with_positions(self._reader.sample(path, row_groups), 0):
            yield program.run(columns)

    def _with_positions(self, batches: Iterator[Columns], file_number: int) -> Iterator[Columns]:
        """Appends the row position column to each batch, if it is requested.

        Positions count up from the row number or byte offset of the span's first row, so those of different spans never
        overlap. The high bits hold the file number.
        """
        if self._folders.position is None:
            yield from batches
            return
        from mrcore.kernels.analytic.arrays import RowNumbers

        numbers = None
        for columns in batches:
            # When pyarrow reads whole rows, ``columns`` is empty, so ask the reader for the count.
            if row_count := columns.rows or len(self._reader.places()):
                if numbers is None:
                    self._first_position = (file_number << POSITION_BITS) + self._reader.begin
                    numbers = RowNumbers(columns.types, self._first_position)
                yield numbers.add(columns)
                self._first_position += row_count


def _value_of(column: Column, raw_values: dict[str, str | None], path: bytes) -> Any:
    """Returns the value of a partition column, parsed from its directory name.

    Raises:
        InputError: the path has no directory for the column, or the value is not of the column's type.
    """
    if column.name not in raw_values:
        raise InputError(f"no partition directory for column {column.name!r}: {shown(path)}: read the file separately")
    try:
        return value_of(raw_values[column.name], column.type)
    except ValueError:
        problem = f"partition value is not of type {column.type}: {shown(path)}, column {column.name}"
        raise InputError(f"{problem}: state its type as string") from None


def without_folders(source: RowSource) -> RowSource:
    """Returns the source with only the columns that are stored in the files, without the partition columns."""
    return msgspec.structs.replace(source, columns=tuple([column for column in source.columns if not column.in_path]))
