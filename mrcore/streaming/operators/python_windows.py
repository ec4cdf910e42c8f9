"""Windows and their groups by Python functions; see :class:`mrcore.streaming.operators.base.Operator`.

It does what native code does not: functions of the user, in windows of any kind. Rows of open windows are in memory,
and a snapshot has all of them.
"""

from __future__ import annotations

import functools
import pickle
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from mrcore.engine.python.user_code import UserCode
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Sink
from mrcore.streaming.operators.base import ByEventTime
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.streaming.state.sorted_runs import runs_in
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.streaming.worker import bad_rows
from mrcore.windowing.seen_ids import SeenIds
from mrcore.windowing.sessions import Queued
from mrcore.windowing.watermarks import PartitionClock

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.row_windows import Due

_EPOCH = datetime(1970, 1, 1)


class RowFunctions(NamedTuple):
    """What becomes of rows.

    Attributes:
        reading: has the functions that make rows of what is read.
        time_of: returns the time of a row in microseconds since 1970; None: it has none.
        disorder, future: as of :class:`mrcore.windowing.watermarks.PartitionClock`.
        timed: the names under which a row has its time and the watermark before it.
        between: makes the rows that windows get.
        key_of: returns the key of a row.
        windows: makes empty windows.
        result: makes the rows that come out of the rows of a window and key.
        line: makes the text of one of them.
        id_of: returns by what a row is known that comes again; None: each row counts.
        within: as of :class:`mrcore.windowing.seen_ids.SeenIds`.
    """

    reading: Reading
    time_of: Callable[[Any], int | None]
    disorder: int | None
    future: int | None
    timed: tuple[str, str]
    between: Callable[[Any], Iterable[Any]]
    key_of: Callable[[Any], Any]
    windows: Callable[[], FixedWindows | SessionWindows]
    result: Callable[[Due], Iterable[Any]]
    line: Callable[[Any], bytes]
    id_of: Callable[[Any], Any] | None = None
    within: int = 0


def _named(due: Due) -> str:
    start, end = [(_EPOCH + timedelta(microseconds=time)).isoformat() for time in due.window]
    return f"the rows of a window from {start} to {end}"


class PythonWindows(ByEventTime):
    """The operator of any program.

    Args:
        memory: bytes, of which an element that is read may take a part.
    """

    def __init__(self, functions: RowFunctions, memory: int) -> None:
        self._functions = functions
        self._windows = functions.windows()
        self.clock: PartitionClock
        super().__init__(PartitionClock(functions.disorder, functions.future))
        self._untimed = self._repeated = 0
        self._seen: dict[str, SeenIds] = {}  # by the name of the partition
        self._input = ElementInput(functions.reading, Sink(), memory, (("filter", self._take),))  # which keeps none
        self._partition, self._number, self._made = "", 0, 0

    @property
    def due(self) -> int:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other methods."""
        return self._windows.due

    def take(self, batch: Any, partition: int, first: int) -> None:
        self._partition = f"{partition:012}"
        self._input.take(batch, self.source, first)

    def _take(self, row: Any) -> None:
        functions, clock = self._functions, self.clock
        time, watermark = functions.time_of(row), clock.watermark
        if time is None:
            self._untimed += 1
            return
        clock.take(time)
        if functions.id_of is not None and not self._is_new(row, functions.id_of(row), time, watermark):
            return
        if self._input.number != self._number:
            self._number, self._made = self._input.number, 0
        for made in functions.between({**row, functions.timed[0]: time, functions.timed[1]: watermark}):
            at, before = made.pop(functions.timed[0]), made.pop(functions.timed[1])
            place = self._number << 32 | self._made  # because functions may make several rows of one
            self._made += 1
            self._windows.take(Queued(before, self._partition, place, (functions.key_of(made), at, made)))

    def _is_new(self, row: Any, found: Any, time: int, watermark: int) -> bool:
        seen = self._seen.get(self.source) or self._seen.setdefault(self.source, SeenIds(self._functions.within))
        is_new = seen.take(found, time, watermark)
        if is_new is None:
            self._windows.late.append(row)
        self._repeated += is_new is False
        return bool(is_new)

    def counters(self) -> dict[str, int]:
        found = {
            "rows_untimed": self._untimed, "rows_late": len(self._windows.late), "rows_repeated": self._repeated,
        }  # fmt: skip
        self._untimed, self._windows.late, self._repeated = 0, [], 0
        return {name: count for name, count in found.items() if count}

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Due]]:
        return (self._close(watermark, is_early=is_early),)

    def _close(self, watermark: int, *, is_early: bool) -> Iterator[Due]:
        self._seen = {name: seen for name, seen in self._seen.items() if not seen.is_past(watermark)}
        yield from self._windows.advance(watermark)
        if is_early:
            yield from self._windows.look()

    def rows(self, closed: Sequence[Sequence[Iterable[Due]]]) -> Iterator[tuple[int, Buffer]]:
        bad = bad_rows.current()
        for one in closed[0][0]:
            bad.results += 1
            try:
                with UserCode(functools.partial(_named, one)):
                    lines = [self._functions.line(row) for row in self._functions.result(one)]
            except UserCodeError as error:
                bad.skip_result(one.rows, error, f"{bad_rows.reason_of(error, _named(one))}: {_named(one)}")
                continue
            if lines:
                yield len(lines), b"".join(lines)

    def write(self, path: bytes) -> Sequence[StateRun]:
        write_state(path, pickle.dumps((self._windows, self._seen), pickle.HIGHEST_PROTOCOL))
        return runs_in(path, 1)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        self._windows, self._seen = pickle.loads(read_state(path))  # the file is ours
