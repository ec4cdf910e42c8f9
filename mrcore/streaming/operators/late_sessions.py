"""Finds the rows that arrive too late for their key's sessions, within a memory budget.

It follows the rules of :mod:`mrcore.windowing.sessions`. Pending rows are kept in sorted runs, ordered by their
partition's watermark at arrival. Each key keeps the bounds of its sessions until no row can join them.
"""

from __future__ import annotations

import array
import os
import struct
from typing import Any, NamedTuple

from mrcore.engine.column_names import TIMES
from mrcore.engine.functions.row_functions import value_of_column
from mrcore.engine.functions.window_functions import time_of, visible
from mrcore.engine.python.user_code import UserCode
from mrcore.engine.value_pickles import dumps_by_name, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Sink
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.operators.base import StatefulOperator
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.state.changes import Changes
from mrcore.streaming.state.running_values import VALUES, RunningValues, record_of
from mrcore.streaming.state.sorted_runs import run_of, runs_in, write_run
from mrcore.streaming.state.state_file import read_state
from mrcore.streaming.worker import bad_rows
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import PartitionClock
from mrcore.windowing.windows import Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.operators.row_spec import Clock
    from mrcore.storage.epochs.epoch_records import StateRun

WAITING = b"-waiting.run"
"""The suffix of the checkpoint run that holds the pending rows."""
CHUNK_BYTES = 256 << 10  # the bytes of rows that are sorted or processed at a time
_A_LATE_ROW = "a late row"
# A pending row's sort key: watermark - TIME_MIN, partition, and the two halves of the position.
_PENDING_KEY = struct.Struct(">Q12sQQ")


class LateFunctions(NamedTuple):
    """The functions and settings with which :class:`LateSessionRows` processes rows.

    Attributes:
        reading: the input, and the functions that turn it into rows.
        clock: assigns event times to the rows.
        between: runs the steps between the clock and the sessions.
        key_of: returns the key of a row.
        gap, grace: in microseconds. Lateness depends only on when a session is dropped, so ``grace`` includes the close
            delay.
        after: returns the output rows for a late row.
        line: formats an output row as text.
    """

    reading: Reading
    clock: Clock
    between: Callable[[Any], Iterable[Any]]
    key_of: Callable[[Any], bytes]
    gap: int
    grace: int
    after: Callable[[Any], Iterable[Any]]
    line: Callable[[Any], bytes]


class LateSessionRows(StatefulOperator):
    """The stateful operator that emits the rows which arrive too late for their sessions.

    Args:
        memory: the memory budget in bytes.
        folder: the spill directory.
    """

    def __init__(self, functions: LateFunctions, memory: int, folder: bytes) -> None:
        self._functions = functions
        self._store = _Sessions(functions.gap, functions.grace, memory, folder)
        disorder, future = [
            None if bound < 0 else bound for bound in (functions.clock.disorder, functions.clock.future)
        ]
        self._clock = PartitionClock(disorder, future)
        # The filter consumes every row.
        self._input = ElementInput(functions.reading, Sink(), memory, (("filter", self._take),))
        self._untimed = 0
        self._partition = ""
        self._number = 0  # the position of the current input element
        self._rows_of_element = 0  # the rows produced from that element so far

    @property
    def clock(self) -> PartitionClock:
        return self._clock

    @property
    def due(self) -> int:
        return self._store.due

    def take(self, batch: Any, partition: int, first: int) -> None:
        self._partition = f"{partition:012}"
        self._input.take(batch, self.source, first)

    def _take(self, row: Any) -> None:
        """Assigns a row its event time, runs the steps before the sessions, and queues the results."""
        functions = self._functions
        time = time_of(value_of_column(row, functions.clock.time), functions.clock)
        if time is None:
            self._untimed += 1
            return
        watermark = self._clock.watermark
        self._clock.take(time)
        if self._input.number != self._number:
            self._number = self._input.number
            self._rows_of_element = 0
        for result in functions.between({**row, TIMES[0]: time, TIMES[1]: watermark}):
            event_time, arrival_watermark = map(result.pop, TIMES)
            position = self._number << 32 | self._rows_of_element  # unique even if an element yields several rows
            self._rows_of_element += 1
            self._store.take(
                Queued(arrival_watermark, self._partition, position, (functions.key_of(result), event_time, result))
            )

    def counters(self) -> dict[str, int]:
        counts = {"rows_untimed": self._untimed} if self._untimed else {}
        self._untimed = 0
        return counts

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        return (self._store.advance(watermark),)

    def rows(self, closed: Sequence[Sequence[Iterable[Any]]]) -> Iterator[tuple[int, bytes]]:
        bad = bad_rows.current()
        for row in closed[0][0]:
            bad.results += 1
            try:
                with UserCode(lambda: _A_LATE_ROW):
                    lines = [self._functions.line(result) for result in self._functions.after(visible(row))]
            except UserCodeError as error:
                bad.skip_result(row, error, bad_rows.reason_of(error, _A_LATE_ROW))
                continue
            if lines:
                yield len(lines), b"".join(lines)

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        yield from self._store.write_waiting(os.path.splitext(path)[0] + WAITING)
        yield from self._store.bounds.write(path)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        store = self._store
        if path.endswith(VALUES):
            store.bounds.restore(path, segment)
        elif path.endswith(WAITING):
            store.waiting.runs.append(run_of(path, segment))
            store.due = TIME_MIN + 1  # unknown until the next epoch computes it
        else:  # up to version 3, a checkpoint is a pickle
            old, _ = loads(read_state(path))  # safe: the stream wrote this file
            store.bounds.migrate(old._sessions._sessions, _packed)
            for row in old._queue._waiting:
                store.take(row)


class _Sessions:
    """Holds the pending rows and the bounds of each key's sessions."""

    def __init__(self, gap: int, grace: int, memory: int, folder: bytes) -> None:
        self._gap = gap
        self._grace = grace
        self._closed = TIME_MIN
        self.due = TIME_MAX
        self.waiting = Changes(memory // 4, folder, kind="values")
        self.bounds = RunningValues(memory // 2, folder, self._is_expired)
        self._new = list[tuple[bytes, bytes]]()
        self._size = 0

    def _is_expired(self, packed: Any) -> bool:
        """Whether no row can join a key's sessions any more. ``packed`` holds their bounds as int64 pairs."""
        return bool(array.array("q", packed)[-1] - 1 + self._grace <= self._closed)

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        """Buffers a row until the stream's watermark passes the watermark at which the row arrived."""
        sort_key = _PENDING_KEY.pack(row.watermark - TIME_MIN, row.partition.encode(), *divmod(row.position, 1 << 32))
        self._new.append((sort_key, event := dumps_by_name(row.event)))
        self._size = self._size + len(sort_key) + len(event)
        self.due = min(self.due, row.watermark + 1)
        if self._size >= CHUNK_BYTES:
            self._sort()

    def _sort(self) -> None:
        """Moves the buffered rows into a sorted run of pending rows."""
        records = sorted(self._new)
        self._new = []
        self._size = 0
        if records:
            self.waiting.add(b"".join([record_of(sort_key, event) for sort_key, event in records]))

    def _take_before(self, border: bytes | None) -> Merge:
        """Removes and merges the pending rows whose sort key is below ``border``, or all of them if it is None."""
        self._sort()
        return Merge([run.take(border) for run in self.waiting.runs], "records", room=BLOCK_SIZE, kind="values")

    def advance(self, watermark: int) -> Iterator[Any]:
        """Adds the pending rows that arrived before ``watermark`` to their sessions, and yields the late ones."""
        border = None if watermark == TIME_MAX else (watermark - TIME_MIN).to_bytes(8)
        for block in self._take_before(border):
            events = read_groups([block])
            rows = [(_PENDING_KEY.unpack(sort_key)[0] + TIME_MIN, *loads(event)) for sort_key, (event,) in events]
            for number in self._late_among(rows):
                yield rows[number][3]
        self.waiting.runs = [run for run in self.waiting.runs if not run.is_empty]
        self._closed = watermark
        self.due = watermark + 1 if self.waiting.runs else TIME_MAX

    def _late_among(self, rows: list[tuple[Any, ...]]) -> list[int]:
        """Adds rows of (watermark, key, time, value) to their sessions, and returns the indexes of the late rows."""
        rows_by_key = dict[bytes, list[int]]()
        late = list[int]()
        for number, row in enumerate(rows):
            rows_by_key.setdefault(row[1], []).append(number)

        def with_rows(key: bytes, before: Any, _: bytes) -> bytes | None:
            times = array.array("q", before or b"")
            sessions = list(map(Window, times[::2], times[1::2]))
            for number in rows_by_key[key]:
                watermark, _, time, _ = rows[number]
                sessions = [session for session in sessions if session.end - 1 + self._grace > watermark]
                overlapping = [
                    session for session in sessions if session.end >= time and session.start <= time + self._gap
                ]
                if overlapping or time + self._gap - 1 + self._grace > watermark:
                    starts, ends = zip((time, time + self._gap), *overlapping, strict=True)
                    sessions = sorted(
                        [
                            Window(min(starts), max(ends)),
                            *[session for session in sessions if session not in overlapping],
                        ]
                    )
                else:
                    late.append(number)
            return _packed(sessions) or None

        for _ in self.bounds.update([(key, b"") for key in sorted(rows_by_key)], with_rows):
            pass
        return sorted(late)

    def write_waiting(self, path: bytes) -> list[StateRun]:
        """Writes the pending rows to a checkpoint file, and returns its runs."""
        merge = self._take_before(None)
        if not self.waiting.runs:
            return []
        self.waiting.runs = write_run(path, merge, "values")
        return runs_in(path, len(self.waiting.runs))


def _packed(sessions: list[Window]) -> bytes:
    return array.array("q", [time for session in sessions for time in session]).tobytes()
