"""Runs :class:`mrcore.streaming.program.Functions`: Python functions that get one element at a time.

They get what a source reads, or the rows of another operator. They make rows of known columns, which go on through
native code, or the lines of a sink.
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
"""Ends the name of a file in a snapshot that has a count of rows, from which the numbers of later rows follow.

Numbers need only rise within a partition. So each worker restores the greatest count, whichever partitions it gets."""


def write_count(path: bytes, count: int) -> list[StateRun]:
    """Writes such a count, unless it is 0, beside the run of a path."""
    if not count:
        return []
    name = os.path.splitext(path)[0] + SURPLUS
    write_state(name, b"%d" % count)
    return [StateRun(os.path.basename(name).decode(), 0)]


class Encoder(Protocol):
    """Makes the values of hidden columns of rows whose types are not known.

    Attributes:
        columns: in the order of the values.
    """

    columns: tuple[Column, ...]

    def encode(self, row: Any, number: int) -> tuple[Any, ...]:
        """Returns the values of a row that is to meet the clock. Its number rises in the order of the input."""

    def encode_timed(self, time: int | None, event: bytes | None, row: Any, number: int) -> tuple[Any, ...]:
        """The same of a time, an id, and the row that windows get; None: they get none."""


class SourceFunctions(NamedTuple):
    """The functions that get what a source reads.

    Attributes:
        reading: has them.
        encoder: makes columns of their results; None: these are rows that have the columns by name, or lines.
        types: of the columns of lines, if the first values of an epoch are not to decide.
    """

    reading: Reading
    encoder: Encoder | None = None
    types: tuple[str, ...] = ()


class ResultFunctions(NamedTuple):
    """The functions that get the rows of another operator.

    Attributes:
        run: returns what becomes of a row.
        line: makes the text of one of these results; None: they are rows of known columns.
        panes: names of columns that the functions do not get, and that each result gets back.
    """

    run: Callable[[Any], Iterable[Any]]
    line: Callable[[Any], bytes] | None = None
    panes: tuple[str, ...] = ()


class _Changed(Named):
    remedy = "a filter must not change the type of a value: do that in map()"


class ColumnFeed:
    """Makes batches of the rows that functions return.

    Args:
        keys: under which a row has the value of each column.
        flush: gets each batch. What it raises comes out of :meth:`finish`, or it would count as a function's error.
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
        """Flushes the rows that it holds."""
        self.sink.finish()
        error = self._error
        self._error = None
        if error is not None:
            raise error


class FedRows:
    """Makes batches of columns of what a source reads.

    Args:
        columns: of these batches.
        forward: takes them.
        memory: bytes, of which an element that is read may take a part.
        numbers_rows: each row gets a number of its own, as aggregates need it. Where a function makes several rows of
            one, all later numbers move up. Otherwise all batches get the number of the record that was read first.

    Attributes:
        source: the name of the partition that is being read.
        surplus: by how much the numbers have moved up.
        base: plus the rows that the feed has taken: the partition and the number of the next row.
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
        """Takes a batch of a partition."""
        before = self.feed.sink.rows
        self._place = (partition, first)
        self.base = (partition << ROW_BITS) + first + self.surplus - before
        self._input.take(batch, self.source, first)
        self.feed.finish()
        if self._numbers_rows:
            given = batch.rows if isinstance(batch, Columns) else bytes(batch).count(b"\n")
            self.surplus += max(0, self.feed.sink.rows - before - given)

    def _flush(self, batch: Columns) -> None:
        number = self.base + self.feed.sink.rows - batch.rows
        self._forward(batch, *(divmod(number, 1 << ROW_BITS) if self._numbers_rows else self._place))

    def write(self, path: bytes) -> list[StateRun]:
        """See :class:`mrcore.streaming.operators.base.StatefulOperator`, as for the next method."""
        return write_count(path, self.surplus)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        self.surplus = max(self.surplus, int(read_state(path)))


class PassedLines:
    """Makes the lines of a sink of what a source reads. Arguments and ``source`` are as of :class:`FedRows`."""

    def __init__(self, functions: SourceFunctions, forward: Take, memory: int) -> None:
        self.source = ""
        self._functions = functions
        self._forward = forward
        self._memory = memory
        self._partitions: dict[int, _PartitionLines] = {}

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of a partition."""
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
        """Begins anew, because the first values of each file may decide what its text is."""
        self._partitions = {}


class _PartitionLines:
    """What makes the text of a partition in an epoch."""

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
        given, made: the columns of these rows, and those of the results; None: the results are lines.
        forward: takes the results.

    Attributes:
        keys: the sort keys of the rows; None: no sink needs them.
    """

    def __init__(
        self, functions: ResultFunctions, given: tuple[Column, ...], made: tuple[Column, ...] | None, forward: Take
    ) -> None:
        self._functions = functions
        self.keys: PendingKeys | None = None
        self._names = tuple([column.name for column in given])
        self._forward = forward
        self._place = (0, 0)
        self._feed = None if made is None else ColumnFeed(made, [column.name for column in made], self._flush)

    def take(self, batch: Columns, partition: int, first: int) -> None:
        """Takes a batch."""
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
            origins: gets for each result the index of its row.
        """
        bad = bad_rows.current()
        before = bad.results
        rows = enumerate(batch.dicts(self._names))
        results: list[Any] = []
        at = 0

        def failed() -> dict[str, Any]:
            return batch.dicts(self._names, at, at + 1)[0]  # as it was before the functions

        while True:
            try:
                with UserCode(lambda: _where(failed())):
                    for at, row in rows:
                        results += self._results_of_row(row)
                        if origins is not None:
                            origins += [at] * (len(results) - len(origins))
            except UserCodeError as error:
                bad.results = before + at + 1
                bad.skip_result(failed(), error, bad_rows.reason_of(error, _where(failed())))
            else:
                bad.results = before + batch.rows
                return results

    def _results_of_row(self, row: dict[str, Any]) -> Iterable[Any]:
        run, line, pane_names = self._functions
        if line is None:
            return run(row)
        panes = {name: row.pop(name) for name in pane_names}
        return [line({**made, **panes} if panes else made) for made in run(row)]


def _where(row: dict[str, Any]) -> str:
    bounds = [row[name].isoformat() for name in BOUNDS if hasattr(row.get(name), "isoformat")]
    if len(bounds) == len(BOUNDS):
        return "the row of a window from {} to {}".format(*bounds)
    visible = {name: value for name, value in row.items() if not name.startswith(HIDDEN)}
    return f"the row {shown_value(visible)}" if visible else "a row that process() has yielded"
