"""Calls user functions with Arrow record batches, and passes on the rows that they return.

Numeric Parquet columns are passed without a copy. Rows of other files are copied once, column by column. The results go
to the kernels if those can run all remaining steps, and otherwise become rows for Python functions.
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
from mrcore.formats.arrow.record_batches import batch_of_rows, result_to_table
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
    from mrcore.kernels.python.record_filter import RecordFilter

BYTES_MAX = 32 << 20  # buffered rows are passed to the function once they reach this size
NO_RECORD = -1  # the value in the shared slot for the current record's offset while no record is being processed


class RowBatches:
    """Collects a task's rows into batches for a user function.

    It is used like an :class:`mrcore.kernels.python.pairs.ElementFeed`. A batch is identified by the position of its
    first row, and can only be skipped as a whole.

    Args:
        code: the function, with its input and output columns.
        chain: receives the returned rows that the kernels do not handle.
        taker: runs the remaining steps natively, if that is possible.
        source: the source of the rows, or None if Python functions of an earlier stage produced them.
        cell: receives the position of the current batch. This and the attributes for skipping work as in
            :class:`mrcore.kernels.python.pairs.RecordFeed`.
        ctx: notified of the first JSON key that is dropped because it is not in the schema.
        progress: notified of the rows that the function has processed.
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
        self._end_place = 0  # approximate file position of the end of the buffered rows
        self._feed = ElementFeed(chain)
        self._schema = schema_of(code.given)
        self._builder = ArrowBuilder(len(self._schema), sys.maxsize, sys.maxsize)
        self._pipeline = RowPipeline(source.columns, source.steps) if source and source.steps else None
        self._names = tuple([column.name for column in code.made])
        self._columns = Columns([native_type(column.type) for column in code.made])
        # The nested columns that the function receives as JSON text.
        self._nested = [] if code.as_stored else [kept for kept in code.kept if kept.given.type == "json"]
        self._output_columns = tuple(map(logical_column, code.made))
        texts = [index for index, column in enumerate(code.made) if column.type == JSON_TEXT]
        self._normalizers = {index: json_normalizer() for index in texts}
        self._nulls = source.form.nulls if source and isinstance(source.form, JsonLines) else ()
        self._reader = ArrowReader(self._columns)
        self._waiting: list[Batch] = []
        self._rows = 0
        self._bytes = 0
        self.skip: Set[int] | None = None
        self.record_filter: RecordFilter | None = None
        self.offset = 0
        self.records = 0
        self.skipped = 0

    def take(self, reader: Reader, columns: Columns) -> None:
        """Buffers the rows that a reader has just read, and calls the function when a batch is ready."""
        if self._progress is not None and self._progress.has_places:
            self._end_place = self._end_place_of(reader, columns)
        if reader.batch is not None:
            input_columns = self._code.given
            arrays = [typed_array(reader.batch.column(column.name), column.type) for column in input_columns]
            if not self._code.as_stored:
                pairs = zip(input_columns, arrays, strict=True)
                arrays = [json_array(array) if column.type == "json" else array for column, array in pairs]
            batch = import_pyarrow().RecordBatch.from_arrays(arrays, [column.name for column in input_columns])
            self._add(batch, reader.begin)
            self.finish()  # call now, so that numeric columns need not be copied
            return
        if self._ctx is not None and not self._ctx.other_key and columns.text(columns.count - 1):
            # The last column holds the lines with extra keys.
            self._ctx.leave_out_key(self._other_key(reader, self._ctx))
        for output in (columns,) if self._pipeline is None else self._pipeline.run(columns):
            added = 0
            while added < output.rows:
                added = self._builder.add(output, added)
                self._add(built_batch(self._builder, self._schema), reader.begin)

    def _end_place_of(self, reader: Reader, columns: Columns) -> int:
        """Estimates the file position after the rows just read.

        Exact row positions are computed only if the rows fill more than one batch of the user function.
        """
        if reader.batch is not None:
            return int(reader.begin + reader.batch.num_rows)
        return reader.places()[-1] if columns.rows > self._code.rows else reader.begin + columns.rows

    def _other_key(self, reader: Reader, ctx: Context) -> str:
        """Describes the first JSON key outside the schema in the rows just read, with its location."""
        for row, offset in zip(*reader.rows_at(), strict=True):
            for key in row:
                if key not in self._schema.names:
                    return f"{key!r} in {shown(ctx.input.path or b'')}, byte {offset}"
        return ""

    def feed(self, rows: list[dict[str, Any]]) -> None:
        """Buffers rows that Python functions produced."""
        if rows:
            self._add(batch_of_rows(rows, self._code.given), self.records + self.skipped + self._rows)

    def _add(self, batch: Batch, offset: int) -> None:
        """Buffers a batch that starts at file position ``offset``. Calls the user function if the buffer is full."""
        if not self._waiting:
            self.offset = offset
        self._waiting.append(batch)
        self._rows += batch.num_rows
        self._bytes += size_of(batch)
        if self._rows >= self._code.rows or self._bytes >= BYTES_MAX:
            self.finish()

    def finish(self) -> None:
        """Calls the function on all buffered rows, in batches of at most the configured size."""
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
        """Calls the user function on one batch, unless the batch is to be skipped, and passes on the result."""
        if (self.skip and self.offset in self.skip) or (
            self.record_filter and not self.record_filter.admits(self.offset)
        ):
            self.skipped += batch.num_rows
            return
        self._cell[0] = self.offset
        self.records += batch.num_rows
        try:
            for result in result_to_table(self._code.function(batch), self._output_columns).to_batches():
                if self._taker is None:
                    self._feed.feed(self._rows_of(result, batch))
                else:
                    self._pass_on(result, batch, self._taker)
        except BaseException as error:
            if self.record_filter is None or not self.record_filter.on_failure(error):
                raise
        self._cell[0] = NO_RECORD

    def _kept_texts(self, result: Batch) -> list[KeptColumn]:
        """Returns the nested columns that the function has returned as text, and has not parsed itself."""
        types = import_pyarrow().types
        return [column for column in self._nested if type_of_array(types, result.column(column.name).type) == "string"]

    def _rows_of(self, result: Batch, input_batch: Batch) -> list[dict[str, Any]]:
        """Converts the function's result to dicts, restoring the nested columns that were passed as text."""
        rows: list[dict[str, Any]] = result.to_pylist()
        for column in self._kept_texts(result):
            values = restored_values(column, result.column(column.name), input_batch, self._nulls)
            for row, value in zip(rows, values, strict=True):
                row[column.name] = value
        return rows

    def _pass_on(self, result: Batch, input_batch: Batch, taker: RowTaker) -> None:
        """Passes the function's result to the kernels, falling back to Python for rows that they cannot handle."""
        texts = {
            nested.name: restored_texts(nested, result.column(nested.name), input_batch)
            for nested in self._kept_texts(result)
        }
        pairs = zip(self._code.made, result.columns, strict=True)
        arrays = [_as_native(array, column.type, texts.get(column.name)) for column, array in pairs]
        if any(array is None for array in arrays):
            self._feed.feed(self._rows_of(result, input_batch))
            return
        self._reader.begin(result.num_rows, addresses_of(arrays), arrays)
        while rows := self._reader.read():
            if any(normalizer.run(self._columns, index) for index, normalizer in self._normalizers.items()):
                self._feed.feed(self._rows_of(result.slice(self._reader.at - rows, rows), input_batch))
            elif not taker.take(self._columns):  # the Python steps give a better error message
                self._feed.feed(self._columns.dicts(self._names))


def _as_native(array: Any, kind: str, texts: Any) -> Any:
    """Converts a result column to the form that the kernels read, or returns None if only Python can handle it.

    Args:
        texts: the values as JSON, if the function received them as text and did not parse them; otherwise None.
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
