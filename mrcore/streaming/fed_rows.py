"""Feeds the rows that Python functions make to a native operator, which groups them and spills what does not fit."""

from __future__ import annotations

import os
from typing import Any, NamedTuple

from mrcore.epochs.records import StateRun
from mrcore.kernels.columns import Columns
from mrcore.kernels.rows import RowSink
from mrcore.streaming.element_input import ElementInput, Reading
from mrcore.streaming.state_file import read_state, write_state

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.row_form import Column
    from mrcore.streaming.group_functions import FunctionsBehind
    from mrcore.streaming.operators import Operator
    from mrcore.streaming.program import FedProgram
    from mrcore.streaming.python_windows import RowFunctions

SURPLUS = b".surplus"
"""Ends the name of the file in a snapshot that says how many more rows the functions have made than they got."""
ROW_BITS = 40  # as of mrcore.kernels.windows.Numbers


class Feeding(NamedTuple):
    """How rows get into native code, and out of it.

    Attributes:
        reading: has the functions that make the rows.
        convert: returns a value as the type of a column, or raises.
        behind: gets the rows of groups; None: native code writes them.
        encode: returns the values of the columns, given a row and its number in the order of the input. None: the
            row has them by name.
        order: the names of these values.
    """

    reading: Reading
    convert: Callable[[Column, Any], Any]
    behind: FunctionsBehind | None = None
    encode: Callable[[Any, int], tuple[Any, ...]] | None = None
    order: tuple[str, ...] = ()


class FedFunctions(NamedTuple):
    """The functions of a stream whose windows are native.

    Attributes:
        feeding_of: returns the feeding of the native program with which the stream began.
        python: for a stream that began without one.
        untyped: the native program that can take over the state of such a stream.
    """

    feeding_of: Callable[[FedProgram], Feeding]
    python: RowFunctions
    untyped: FedProgram | None


class FedRows:
    """An operator around a native one, to which all else is delegated; see :mod:`mrcore.streaming.operators`.

    Args:
        columns: that the native operator takes.
        memory: bytes, of which an element that is read may take a part.
    """

    def __init__(self, operator: Operator, feeding: Feeding, columns: tuple[Column, ...], memory: int) -> None:
        self._operator, self._feeding = operator, feeding
        self._sink = sink = RowSink(
            [feeding.order.index(one.name) if feeding.order else one.name for one in columns],
            [column.type for column in columns],
            lambda index, value: feeding.convert(columns[index], value), self._flush,
        )  # fmt: skip
        encode = feeding.encode
        last = () if encode is None else (("map", lambda row: encode(row, self._base + sink.rows)),)
        self._input = ElementInput(feeding.reading, sink, memory, last)
        # Rows are ordered by their numbers. Where a function makes several of one, all later numbers move up.
        self._surplus = 0
        self._base = 0  # plus the rows that the sink has taken: the partition and the number of the next row
        self._error: Exception | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._operator, name)

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`mrcore.streaming.operators.Operator`, as for the other methods."""
        return self._operator.times

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self._operator.times = times

    @property
    def source(self) -> str:
        return self._operator.source

    @source.setter
    def source(self, source: str) -> None:
        self._operator.source = source

    def take(self, batch: Any, partition: int, first: int) -> None:
        before = self._sink.rows
        self._base = (partition << ROW_BITS) + first + self._surplus - before
        self._input.take(batch, self.source, first)
        self._finish()
        given = batch.rows if isinstance(batch, Columns) else bytes(batch).count(b"\n")
        self._surplus += max(0, self._sink.rows - before - given)

    def _flush(self, columns: Columns) -> None:
        if self._error is None:
            try:
                self._operator.take(columns, *divmod(self._base + self._sink.rows - columns.rows, 1 << ROW_BITS))
            except Exception as error:  # raised when the functions have returned, or it would count as theirs
                self._error = error

    def _finish(self) -> None:
        self._sink.finish()
        error, self._error = self._error, None
        if error is not None:
            raise error

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        if self._surplus:
            name = os.path.splitext(path)[0] + SURPLUS
            write_state(name, b"%d" % self._surplus)
            yield StateRun(os.path.basename(name).decode(), 0)
        yield from self._operator.write(path)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        if path.endswith(SURPLUS):
            self._surplus = int(read_state(path))
        else:
            self._operator.restore(path, segment, watermark)
