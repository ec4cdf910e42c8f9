"""Calls users' functions with record batches of rows, and passes on the rows that they return.

Numbers of Parquet files stay where pyarrow has put them. Rows of other files are copied once, column by column. What
the function returns goes to native code if that can do all that follows, and else becomes rows for other functions.
"""

from __future__ import annotations

import sys
from typing import Any

from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.errors import shown
from mrcore.formats.arrow.arrow_arrays import (
    addresses_of,
    built_batch,
    json_array,
    native_array,
    native_type,
    typed_array,
)
from mrcore.formats.arrow.arrow_library import import_pyarrow, size_of
from mrcore.formats.arrow.arrow_types import schema_of, type_of_array
from mrcore.formats.arrow.kept_columns import restored_texts, restored_values
from mrcore.formats.arrow.record_batches import batch_of_rows, table_made
from mrcore.formats.json.json_text import json_normalizer
from mrcore.formats.row_form import JsonLines, logical_column
from mrcore.kernels.python.pairs import ElementFeed
from mrcore.kernels.values.arrow import ArrowReader
from mrcore.kernels.values.arrow_builder import ArrowBuilder
from mrcore.kernels.values.cell_types import JSON_TEXT, is_cell
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Set

    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import BatchFunction
    from mrcore.engine.python.record_progress import RecordProgress
    from mrcore.engine.python.row_output import RowTaker
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.arrow.kept_columns import KeptColumn
    from mrcore.kernels.python.chain import Chain

BYTES_MAX = 32 << 20  # of rows that wait to become a batch
NO_RECORD = -1  # in the cell: no record is at work


class RowBatches:
    """Takes the rows of a task; used like an :class:`mrcore.kernels.python.pairs.ElementFeed`.

    A batch is named after its first row, and is skipped as a whole or not at all.

    Args:
        code: what to call.
        chain: takes the rows that the function returns, if native code does not.
        taker: the native code.
        source: of the rows; None: functions of an earlier stage made them.
        cell: see :class:`mrcore.kernels.python.pairs.RecordFeed`; ``skip`` and ``skipped`` are also as there.
        ctx: is told the first key of JSON that is left out, because no column has it.
        progress: is told which rows the function has processed.
    """

    def __init__(
        self,
        code: BatchFunction,
        chain: Chain,
        taker: RowTaker | None,
        source: RowSource | None,
        cell: memoryview,
        ctx: Context | None = None,
        progress: RecordProgress | None = None,
    ) -> None:
        self._code = code
        self._taker = taker
        self._cell = cell
        self._ctx = ctx if source and source.whole and isinstance(source.form, JsonLines) else None
        self._progress = progress
        self._end_place = 0  # about where the rows that wait end in their file
        self._feed = ElementFeed(chain)
        self._schema = schema_of(code.given)
        self._builder = ArrowBuilder(len(self._schema), sys.maxsize, sys.maxsize)
        self._pipeline = RowPipeline(source.columns, source.steps) if source and source.steps else None
        self._names = tuple([column.name for column in code.made])
        self._columns = Columns([native_type(column.type) for column in code.made])
        self._nested = [] if code.as_stored else [kept for kept in code.kept if kept.given.type == "json"]  # as text
        self._made = tuple(map(logical_column, code.made))
        texts = [index for index, column in enumerate(code.made) if column.type == JSON_TEXT]
        self._normalizers = {index: json_normalizer() for index in texts}
        self._nulls = source.form.nulls if source and isinstance(source.form, JsonLines) else ()
        self._reader = ArrowReader(self._columns)
        self._waiting: list[Batch] = []
        self._rows = 0
        self._bytes = 0
        self.skip: Set[int] | None = None
        self.offset = 0
        self.records = 0
        self.skipped = 0

    def take(self, reader: Reader, columns: Columns) -> None:
        """Takes the rows that a reader has read last."""
        if self._progress is not None and self._progress.has_places:
            self._end_place = self._end_place_of(reader, columns)
        if reader.batch is not None:
            given = self._code.given
            arrays = [typed_array(reader.batch.column(column.name), column.type) for column in given]
            if not self._code.as_stored:
                pairs = zip(given, arrays, strict=True)
                arrays = [json_array(array) if column.type == "json" else array for column, array in pairs]
            batch = import_pyarrow().RecordBatch.from_arrays(arrays, [column.name for column in given])
            self._add(batch, reader.begin)
            self.finish()  # so that its numbers need not be copied
            return
        if self._ctx is not None and not self._ctx.other_key and columns.text(columns.count - 1):
            self._ctx.leave_out_key(self._other_key(reader, self._ctx))  # the last column has lines with other keys
        for made in (columns,) if self._pipeline is None else self._pipeline.run(columns):
            added = 0
            while added < made.rows:
                added = self._builder.add(made, added)
                self._add(built_batch(self._builder, self._schema), reader.begin)

    def _end_place_of(self, reader: Reader, columns: Columns) -> int:
        """Returns about where the last rows end. Listing their places pays only if they make several batches."""
        if reader.batch is not None:
            return int(reader.begin + reader.batch.num_rows)
        return reader.places()[-1] if columns.rows > self._code.rows else reader.begin + columns.rows

    def _other_key(self, reader: Reader, ctx: Context) -> str:
        """Returns the first key in the last rows that no column has, and where it is."""
        for row, at in zip(*reader.rows_at(), strict=True):
            for key in row:
                if key not in self._schema.names:
                    return f"{key!r} in {shown(ctx.input.path or b'')}, byte {at}"
        return ""

    def feed(self, rows: list[dict[str, Any]]) -> None:
        """Takes rows that functions made."""
        if rows:
            self._add(batch_of_rows(rows, self._code.given), self.records + self.skipped + self._rows)

    def _add(self, batch: Batch, offset: int) -> None:
        if not self._waiting:
            self.offset = offset
        self._waiting.append(batch)
        self._rows += batch.num_rows
        self._bytes += size_of(batch)
        if self._rows >= self._code.rows or self._bytes >= BYTES_MAX:
            self.finish()

    def finish(self) -> None:
        """Calls the function with what waits."""
        rows = self._rows
        done_rows = 0
        waiting = self._waiting
        self._waiting = []
        self._rows = 0
        self._bytes = 0
        if len(waiting) > 1:
            waiting = import_pyarrow().Table.from_batches(waiting).combine_chunks().to_batches()
        for batch in waiting:
            for start in range(0, batch.num_rows, self._code.rows):
                self._call(batch.slice(start, self._code.rows))
                done_rows += min(self._code.rows, batch.num_rows - start)
                if self._progress is not None:
                    self._progress.reach(self.offset + (self._end_place - self.offset) * done_rows // rows)

    def _call(self, batch: Batch) -> None:
        if self.skip is not None and self.offset in self.skip:
            self.skipped += batch.num_rows
            return
        self._cell[0] = self.offset
        self.records += batch.num_rows
        for made in table_made(self._code.function(batch), self._made).to_batches():
            if self._taker is None:
                self._feed.feed(self._rows_of(made, batch))
            else:
                self._pass_on(made, batch, self._taker)
        self._cell[0] = NO_RECORD

    def _kept_texts(self, made: Batch) -> list[KeptColumn]:
        """Returns the nested columns that the function has returned as text, and has not parsed itself."""
        types = import_pyarrow().types
        return [kept for kept in self._nested if type_of_array(types, made.column(kept.name).type) == "string"]

    def _rows_of(self, made: Batch, given: Batch) -> list[dict[str, Any]]:
        """Returns what the function has made of a batch as rows."""
        rows: list[dict[str, Any]] = made.to_pylist()
        for kept in self._kept_texts(made):
            values = restored_values(kept, made.column(kept.name), given, self._nulls)
            for row, value in zip(rows, values, strict=True):
                row[kept.name] = value
        return rows

    def _pass_on(self, made: Batch, given: Batch, taker: RowTaker) -> None:
        """Gives what the function has made of a batch to native code."""
        texts = {kept.name: restored_texts(kept, made.column(kept.name), given) for kept in self._kept_texts(made)}
        pairs = zip(self._code.made, made.columns, strict=True)
        arrays = [_as_native(array, column.type, texts.get(column.name)) for column, array in pairs]
        if any(array is None for array in arrays):
            self._feed.feed(self._rows_of(made, given))
            return
        self._reader.begin(made.num_rows, addresses_of(arrays), arrays)
        while rows := self._reader.read():
            if any(normalizer.run(self._columns, index) for index, normalizer in self._normalizers.items()):
                self._feed.feed(self._rows_of(made.slice(self._reader.at - rows, rows), given))
            elif not taker.take(self._columns):  # a function has the better error
                self._feed.feed(self._columns.dicts(self._names))


def _as_native(array: Any, kind: str, texts: Any) -> Any:
    """Returns a column that a function has made as native code takes it; None if only Python can take its values.

    Args:
        texts: its values as JSON, if the function has got them so and left them alone; else None.
    """
    if kind == JSON_TEXT:
        return texts
    if not is_cell(kind):
        return native_array(array if texts is None else texts, kind)
    from mrcore.formats.arrow.arrow_cells import column_cells

    try:
        return column_cells(array, kind)
    except OverflowError:
        return None
