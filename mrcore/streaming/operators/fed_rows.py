"""Feeds the rows that Python functions make to a native operator, which groups them and spills what does not fit."""

from __future__ import annotations

import collections
import os
import pickle
from typing import Any, NamedTuple, Protocol

from mrcore.engine.python.user_code import UserCode
from mrcore.errors import CorruptionError
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.rows import RowSink
from mrcore.kernels.values.columns import Columns
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.streaming.operators import python_snapshots
from mrcore.streaming.operators.base import Wrapper
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.formats.row_form import Column
    from mrcore.streaming.operators.base import Operator
    from mrcore.streaming.operators.group_functions import FunctionsBehind
    from mrcore.streaming.operators.python_windows import RowFunctions
    from mrcore.streaming.program import FedProgram

SURPLUS = b".surplus"
"""Ends the name of the file in a snapshot that says how many more rows the functions have made than they got."""
ROW_BITS = 40  # as of mrcore.kernels.streaming.windows.Numbers


class Encoder(Protocol):
    """Makes the values of hidden columns of rows whose types are not known.

    Attributes:
        columns: in the order of the values.
        is_muted: groups give no rows, and no function of the user hears of them.
    """

    columns: tuple[Column, ...]
    is_muted: bool

    def encode(self, row: Any, number: int) -> tuple[Any, ...]:
        """Returns the values of a row that is to meet the clock. Its number rises in the order of the input."""

    def encode_timed(self, time: int | None, event: bytes | None, row: Any, number: int) -> tuple[Any, ...]:
        """The same of a time, an id, and the row that windows get; None: they get none."""


class Feeding(NamedTuple):
    """How rows get into native code, and out of it.

    Attributes:
        reading: has the functions that make the rows.
        convert: returns a value as the type of a column, or raises.
        behind: gets the rows of groups; None: native code writes them.
        encoder: None: rows have the columns by name.
    """

    reading: Reading
    convert: Callable[[Column, Any], Any]
    behind: FunctionsBehind | None = None
    encoder: Encoder | None = None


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


class FedRows(Wrapper):
    """An operator around a native one; see :mod:`mrcore.streaming.operators.base`.

    Args:
        columns: that the native operator takes.
        memory: bytes, of which an element that is read may take a part.
    """

    def __init__(self, operator: Operator, feeding: Feeding, columns: tuple[Column, ...], memory: int) -> None:
        super().__init__(operator)
        self._encoder = feeding.encoder
        order = [] if feeding.encoder is None else [column.name for column in feeding.encoder.columns]
        self._sink = sink = RowSink(
            [order.index(one.name) if order else one.name for one in columns], [column.type for column in columns],
            lambda index, value: feeding.convert(columns[index], value), self._flush,
        )  # fmt: skip
        encode = None if feeding.encoder is None else feeding.encoder.encode
        last = () if encode is None else (("map", lambda row: encode(row, self._base + sink.rows)),)
        self._input = ElementInput(feeding.reading, sink, memory, last)
        # Rows are ordered by their numbers. Where a function makes several of one, all later numbers move up.
        self._surplus = 0
        self._base: int = 0  # plus the rows that the sink has taken: the partition and the number of the next row
        self._error: Exception | None = None

    def take(self, batch: Any, partition: int, first: int) -> None:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other methods."""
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
        elif self._encoder is None or path.endswith(b".ids") or _is_run(path):
            self._operator.restore(path, segment, watermark)
        else:
            self._migrate(self._encoder, *pickle.loads(read_state(path)), watermark=watermark)  # the file is ours

    def _migrate(self, encoder: Encoder, windows: Any, seen: dict[str, Any], *, watermark: int) -> None:
        """Takes over the snapshot of a Python operator; see :mod:`mrcore.streaming.operators.python_snapshots`."""
        rows, encoder.is_muted = python_snapshots.rows_of(windows), True
        for self.source, ids in seen.items():
            known = python_snapshots.ids_of(ids)
            self._feed((at, TIME_MIN, encoder.encode_timed(*one, None, 0), one[0]) for at, one in enumerate(known))
        for phase in (python_snapshots.SEEN, python_snapshots.UNSEEN, python_snapshots.WAITING):
            numbered = [((one.partition << ROW_BITS) + one.number, one) for one in rows if one.phase == phase]
            self._feed(
                (number, one.watermark, encoder.encode_timed(one.time, None, one.row, number), one.time)
                for number, one in numbered
            )
            if phase == python_snapshots.UNSEEN or (phase == python_snapshots.SEEN and numbered):
                is_early = phase == python_snapshots.SEEN
                closed = self._operator.close(TIME_MIN if is_early else watermark, is_early=is_early)
                collections.deque(self._operator.rows([[strand] for strand in closed]), maxlen=0)
        self._operator.counters()
        self._surplus, encoder.is_muted = len(rows), False

    def _feed(self, rows: Iterable[tuple[int, int, tuple[Any, ...], int]]) -> None:
        """Takes the number, the watermark, the values and the time of each row.

        Rows share a batch while their times ascend, because then none of them makes the next one late.
        """
        sink, chain, last = self._sink, Chain((), self._sink), (-2, TIME_MIN, TIME_MIN)
        with UserCode(lambda: "a row in the checkpoint of an earlier release"):
            for number, watermark, values, time in rows:
                if (number - 1, watermark) != last[:2] or time < last[2]:
                    self._finish()
                    self.times, self._base = (TIME_MIN, TIME_MIN, watermark), number - sink.rows
                chain.push(values)
                last = number, watermark, time
        self._finish()


def _is_run(path: bytes) -> bool:
    try:
        RunReader(path).close()
    except CorruptionError:
        return False
    return True
