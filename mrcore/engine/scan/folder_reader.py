"""Reads rows with the columns that the folders of their files stand for, as ``country=DE/part-00000.parquet``."""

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

_SOME = {"int": Lit(0), "float": Lit(0.0), "string": Lit(""), "bool": Lit(False)}
PROGRAMS_MAX = 64  # that are kept; each has the buffers of a batch


class FolderColumns:
    """Adds the columns that folders stand for to batches of the others.

    Attributes:
        values: of these columns, for the last file.
        position: the column of the rows' positions, if it is wanted. Batches must have it as their last one.
    """

    def __init__(self, source: RowSource) -> None:
        self._columns = source.columns
        self._read = tuple([column for column in source.columns if not column.in_path])
        self.position = next((column for column in source.columns if column.path == POSITION_PATH), None)
        if self.position is not None:
            self._read += (self.position,)
        self._of_folders = [column for column in source.columns if column.in_path and column != self.position]
        self._has_rest = source.whole and isinstance(source.form, JsonLines)  # lines with other keys are a last column
        self._programs: dict[tuple[str, ...], RowProgram] = {}
        self.values: dict[str, Any] = {}

    def program_of(self, path: bytes) -> RowProgram:
        """Returns what adds the values that the folders of a file stand for."""
        found = columns_in(path.split(b"/")[:-1])
        self.values = {one.name: _value_of(one, found, path) for one in self._of_folders}
        key = tuple(map(repr, self.values.values()))
        if key not in self._programs:
            if len(self._programs) == PROGRAMS_MAX:
                self._programs.clear()
            made = [(one.name, self._expression(one)) for one in self._columns]
            read = self._read
            if self._has_rest:
                made = [*made, ("", Col(""))]
                read = (*read, Column("", "json"))
            self._programs[key] = RowProgram(read, (Select(tuple(made)),))
        return self._programs[key]

    def _expression(self, column: Column) -> Expression:
        if column.name not in self.values:
            return Col(column.name)
        made = literal_of(self.values[column.name])
        if made is None or made.value is None:  # a null has the type of what it is beside
            return Call("choose", (Lit(False), _SOME.get(column.type, Lit(0, column.type)), Lit(None)))
        return made


class FolderReader:
    """Adds the columns to the rows of another reader, whose members it has.

    Args:
        source: what to read, with these columns.
        reader: reads the others.
    """

    def __init__(self, source: RowSource, reader: RowReader | ParquetReader) -> None:
        self._reader = reader
        self._folders = FolderColumns(source)
        self._first_position = 0  # of the last batch

    @property
    def skipped(self) -> int:
        """See :class:`mrcore.engine.scan.text_rows.RowReader`."""
        return self._reader.skipped

    @property
    def rows(self) -> int:
        """See :class:`mrcore.engine.scan.text_rows.RowReader`."""
        return self._reader.rows

    @property
    def pruned(self) -> int:
        """See :class:`mrcore.engine.scan.text_rows.RowReader`."""
        return self._reader.pruned

    @property
    def filtered(self) -> int:
        """See :class:`mrcore.engine.scan.parquet_rows.ParquetReader`."""
        return cast("ParquetReader", self._reader).filtered

    @property
    def batch(self) -> None:
        """See :class:`mrcore.engine.scan.parquet_rows.ParquetReader`: no batch of pyarrow's has all of the columns."""

    @property
    def begin(self) -> int:
        """See :attr:`mrcore.engine.scan.text_rows.RowReader.begin`."""
        return self._reader.begin

    @property
    def ranges(self) -> Sequence[RowRange]:
        """See :class:`mrcore.engine.scan.text_rows.RowReader`."""
        return self._reader.ranges

    def push_down(self, pushdown: Pushdown, unused: Collection[str], top: TopFilter | None = None) -> None:
        """See :meth:`mrcore.engine.scan.parquet_rows.ParquetReader.push_down`; the rows are tested again afterwards."""
        cast("ParquetReader", self._reader).push_down(pushdown, (), top)

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """See :meth:`mrcore.engine.scan.text_rows.RowReader.rows_at`."""
        rows, places = self._reader.rows_at()
        for row in rows:
            row.update(self._folders.values)
        if self._folders.position is not None:
            for position, row in enumerate(rows, self._first_position):
                row[self._folders.position.name] = position
        return rows, places

    def places(self) -> Sequence[int]:
        """See :meth:`mrcore.engine.scan.text_rows.RowReader.places`."""
        return self._reader.places()

    def batches(self, span: Span) -> Iterator[Columns]:
        """See :meth:`mrcore.engine.scan.text_rows.RowReader.batches`."""
        program = self._folders.program_of(span.path)
        for columns in self._with_positions(self._reader.batches(span), span.document):
            yield program.run(columns)

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """See :meth:`mrcore.engine.scan.parquet_rows.ParquetReader.sample`."""
        program = self._folders.program_of(path)
        for columns in self._with_positions(self._reader.sample(path, row_groups), 0):
            yield program.run(columns)

    def _with_positions(self, batches: Iterator[Columns], file_number: int) -> Iterator[Columns]:
        """Counts rows from the place of the first one, which is a row number or an offset, so spans never overlap."""
        if self._folders.position is None:
            yield from batches
            return
        from mrcore.kernels.analytic.arrays import RowNumbers

        numbers = None
        for columns in batches:
            # Whole rows that pyarrow has read are not in the columns.
            if row_count := columns.rows or len(self._reader.places()):
                if numbers is None:
                    self._first_position = (file_number << POSITION_BITS) + self._reader.begin
                    numbers = RowNumbers(columns.types, self._first_position)
                yield numbers.add(columns)
                self._first_position += row_count


def _value_of(column: Column, found: dict[str, str | None], path: bytes) -> Any:
    """Returns the value of a column.

    Raises:
        InputError: there is no such folder, or its name has a value of another type.
    """
    if column.name not in found:
        raise InputError(f"no partition directory for column {column.name!r}: {shown(path)}: read the file separately")
    try:
        return value_of(found[column.name], column.type)
    except ValueError:
        what = f"partition value is not of type {column.type}: {shown(path)}, column {column.name}"
        raise InputError(f"{what}: state its type as string") from None


def without_folders(source: RowSource) -> RowSource:
    """Returns what the files themselves have."""
    return msgspec.structs.replace(source, columns=tuple([one for one in source.columns if not one.in_path]))
