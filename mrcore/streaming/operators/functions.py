"""Runs :class:`mrcore.streaming.program.Functions`: Python functions that get one element at a time.

Their input is a source's elements or another operator's rows. Their output is either rows with known columns, which
continue through native code, or a sink's lines.
"""

from __future__ import annotations

import os
from typing import Any, NamedTuple, Protocol

import msgspec

from mrcore.engine.column_names import BOUNDS, HIDDEN
from mrcore.engine.functions.row_makers import Named
from mrcore.engine.python.literals import literal
from mrcore.engine.python.user_code import UserCode, shown_value
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.output import Output
from mrcore.kernels.python.rows import RowSink
from mrcore.kernels.values.columns import Columns
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.streaming.operators.base import ROW_BITS
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.streaming.operators.base import Take
    from mrcore.streaming.operators.sort_keys import PendingKeys

SURPLUS = b".surplus"
"""The suffix of a checkpoint file that holds a row count, from which later rows are numbered.

Row numbers need only increase within a partition, so every worker restores the highest count, regardless of its
partitions.
"""


def write_count(path: bytes, count: int) -> list[StateRun]:
    """Writes a non-zero row count to a checkpoint file next to ``path``, and returns the runs to list for it."""
    if not count:
        return []
    name = os.path.splitext(path)[0] + SURPLUS
    write_state(name, b"%d" % count)
    return [StateRun(os.path.basename(name).decode(), 0)]


class Encoder(Protocol):
    """Encodes rows of unknown types as the values of hidden columns.

    Attributes:
        columns: the hidden columns, in the order of the values.
    """

    columns: tuple[Column, ...]

    def encode(self, row: Any, number: int) -> tuple[Any, ...]:
        """Encodes a row, extracting its event time and id. ``number`` increases in input order."""

    def encode_timed(self, time: int | None, event: bytes | None, row: Any, number: int) -> tuple[Any, ...]:
        """Encodes a row with a given event time and id. ``row`` is None if it must not reach the windows."""


class SourceFunctions(NamedTuple):
    """The functions that run on a source's elements.

    Attributes:
        reading: the input and the functions.
        encoder: encodes the results as columns. None if they are lines, or rows with named columns.
        types: the column types of output lines. If empty, the first values of each epoch determine them.
    """

    reading: Reading
    encoder: Encoder | None = None
    types: tuple[str, ...] = ()


class ResultFunctions(NamedTuple):
    """The functions that run on another operator's rows.

    Attributes:
        run: returns the results for one row.
        line: formats one result as text. None if the results are rows with known columns.
        panes: the columns that are hidden from the functions and added back to each result.
    """

    run: Callable[[Any], Iterable[Any]]
    line: Callable[[Any], bytes] | None = None
    panes: tuple[str, ...] = ()


class _Changed(Named):
    """Converts values to their column types, with an error message that blames a filter for a mismatch."""

    remedy = "a filter must not change the type of a value: do that in map()"


class ColumnFeed:
    """Collects the rows that functions return into column batches.

    Args:
        keys: the key or index of each column's value in a row.
        flush: receives each batch. Its exceptions are deferred to :meth:`finish`, so that they are not blamed on a user
            function.
    """

    def __init__(self, columns: Sequence[Column], keys: Sequence[str | int], flush: Callable[[Columns], None]) -> None:
        self._columns = columns
        self._forward = flush
        self._error: Exception | None = None
        self.sink = RowSink(keys, [column.type for column in columns], self._converted, self._flush)

    def _converted(self, index: int, value: Any) -> Any:
        """Returns a value as the type of its column, such as an int as a float, or raises."""
        column = self._columns[index]
        if column.type == "json":
            return msgspec.json.encode(value)
        return _Changed((column,))({column.name: value})[column.name]

    def _flush(self, batch: Columns) -> None:
        if self._error is None:
            try:
                self._forward(batch)
            except Exception as error:  # raised again by finish()
                self._error = error

    def finish(self) -> None:
        """Flushes the buffered rows, and raises any deferred error."""
        self.sink.finish()
        error = self._error
        self._error = None
        if error is not None:
            raise error


class SourceFunctionRows:
    """Runs Python functions on a source's elements and forwards the results as column batches.

    Args:
        columns: the columns of the output batches.
        forward: receives the output batches.
        memory: the memory budget in bytes, which limits the size of an element.
        numbers_rows: give each row a unique number, as aggregates require. When a function expands one row into
            several, all later numbers shift up. If False, every output batch gets the number of the input batch's first
            record.

    Attributes:
        source: the name of the partition that is being read.
        surplus: the total shift of the row numbers.
        base: added to the feed's row count, gives the packed partition and number of the next row.
    """

    def __init__(
        self, functions: SourceFunctions, columns: tuple[Column, ...], forward: Take, memory: int, *, numbers_rows: bool
    ) -> None:
        encoder = functions.encoder
        self.encoder = encoder
        self.source = ""
        self.surplus = 0
        self.base = 0
        self._forward = forward
        self._numbers_rows = numbers_rows
        self._place = (0, 0)
        names = [column.name for column in columns]
        order = [] if encoder is None else [column.name for column in encoder.columns]
        self.feed = ColumnFeed(columns, names if encoder is None else [*map(order.index, names)], self._flush)
        sink = self.feed.sink
        last = () if encoder is None else (("map", lambda row: encoder.encode(row, self.base + sink.rows)),)
        self._input = ElementInput(functions.reading, sink, memory, last)

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Runs the functions on a batch of a partition and forwards the resulting rows."""
        rows_before = self.feed.sink.rows
        self._place = (partition, first)
        self.base = (partition << ROW_BITS) + first + self.surplus - rows_before
        self._input.take(batch, self.source, first)
        self.feed.finish()
        if self._numbers_rows:
            input_rows = batch.rows if isinstance(batch, Columns) else bytes(batch).count(b"\n")
            self.surplus += max(0, self.feed.sink.rows - rows_before - input_rows)

    def _flush(self, batch: Columns) -> None:
        number = self.base + self.feed.sink.rows - batch.rows
        self._forward(batch, *(divmod(number, 1 << ROW_BITS) if self._numbers_rows else self._place))

    def write(self, path: bytes) -> list[StateRun]:
        """Writes the shift of the row numbers to a checkpoint."""
        return write_count(path, self.surplus)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        self.surplus = max(self.surplus, int(read_state(path)))


class SourceFunctionLines:
    """Runs Python functions on a source's elements and forwards the results as a sink's lines.

    The arguments and ``source`` are as in :class:`SourceFunctionRows`.
    """

    def __init__(self, functions: SourceFunctions, forward: Take, memory: int) -> None:
        self.source = ""
        self._functions = functions
        self._forward = forward
        self._memory = memory
        self._partitions: dict[int, _PartitionLines] = {}

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Runs the functions on a batch of a partition and forwards the resulting lines."""
        lines = self._partitions.get(partition)
        if lines is None:
            lines = _PartitionLines(self._functions, self._memory)
            self._partitions[partition] = lines
        before = lines.output.records
        lines.input.take(batch, self.source, first)
        lines.output.finish()
        if lines.output.records > before:
            self._forward((lines.output.records - before, b"".join(lines.text)), partition, first)
            lines.text.clear()

    def end_epoch(self) -> None:
        """Resets the formatters, because the first values of each output file may determine its formatting."""
        self._partitions = {}


class _PartitionLines:
    """The function chain and the output buffer of one partition during one epoch."""

    def __init__(self, functions: SourceFunctions, memory: int) -> None:
        self.text = list[bytes]()
        self.output = Output(
            lambda text: self.text.append(bytes(text)),
            ValueCodec(dumps, loads),
            columns=functions.reading.program.columns,
            literal=literal,
            types=functions.types,
        )
        self.input = ElementInput(functions.reading, self.output, memory)


class MappedResults:
    """Runs functions on the rows of another operator.

    Args:
        input_columns: the columns of the operator's rows.
        output_columns: the columns of the results, or None if the results are lines.
        forward: receives the results.

    Attributes:
        keys: the sort keys of the rows, or None if no sink needs them.
    """

    def __init__(
        self,
        functions: ResultFunctions,
        input_columns: tuple[Column, ...],
        output_columns: tuple[Column, ...] | None,
        forward: Take,
    ) -> None:
        self._functions = functions
        self.keys: PendingKeys | None = None
        self._names = tuple([column.name for column in input_columns])
        self._forward = forward
        self._place = (0, 0)
        self._feed = (
            None
            if output_columns is None
            else ColumnFeed(output_columns, [column.name for column in output_columns], self._flush)
        )

    def take(self, batch: Columns, partition: int, first: int) -> None:
        """Runs the functions on a batch, and forwards the results and their sort keys."""
        if self.keys is None:
            results = self._results_of(batch, None)
        else:
            origins: list[int] = []
            results = self._results_of(batch, origins)
            self.keys.pass_on(origins)
            self.keys.end_batch(batch.rows)
        if self._feed is None:
            if results:
                self._forward((len(results), b"".join(results)), partition, first)
            return
        self._place = (partition, first)
        with UserCode(lambda: "a row that a function has returned"):
            Chain((), self._feed.sink).push_all(results, "flat_map")
        self._feed.finish()

    def _flush(self, batch: Columns) -> None:
        self._forward(batch, *self._place)

    def _results_of(self, batch: Columns, origins: list[int] | None) -> list[Any]:
        """Returns the results of a batch, without those of rows that fail and may be skipped.

        Args:
            origins: if given, receives the index of each result's input row.
        """
        bad = bad_rows.current()
        results_before = bad.results
        rows = enumerate(batch.dicts(self._names))
        results: list[Any] = []
        index = 0

        def failed() -> dict[str, Any]:
            return batch.dicts(self._names, index, index + 1)[0]  # as it was before the functions

        while True:
            try:
                with UserCode(lambda: _where(failed())):
                    for index, row in rows:
                        results += self._results_of_row(row)
                        if origins is not None:
                            origins += [index] * (len(results) - len(origins))
            except UserCodeError as error:
                bad.results = results_before + index + 1
                bad.skip_result(failed(), error, bad_rows.reason_of(error, _where(failed())))
            else:
                bad.results = results_before + batch.rows
                return results

    def _results_of_row(self, row: dict[str, Any]) -> Iterable[Any]:
        """Runs the functions on a row, and returns the resulting rows, or their lines if the output is text."""
        run, line, pane_names = self._functions
        if line is None:
            return run(row)
        panes = {name: row.pop(name) for name in pane_names}
        return [line({**result, **panes} if panes else result) for result in run(row)]


def _where(row: dict[str, Any]) -> str:
    """Describes an operator's result row for an error message, by its window if it has one."""
    bounds = [row[name].isoformat() for name in BOUNDS if hasattr(row.get(name), "isoformat")]
    if len(bounds) == len(BOUNDS):
        return "the row of a window from {} to {}".format(*bounds)
    visible = {name: value for name, value in row.items() if not name.startswith(HIDDEN)}
    return f"the row {shown_value(visible)}" if visible else "a row that process() has yielded"
