"""Finds the rows of a stream that come too late for the sessions of their key, within a budget.

The rules are those of :mod:`mrcore.windowing.sessions`. Rows wait for their turn in sorted runs, by the watermark that
their partition had, and each key keeps the bounds of its sessions until no row can join them.
"""

from __future__ import annotations

import array
import os
import pickle
import struct
from typing import Any

from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.operators.python_windows import PythonWindows, RowFunctions
from mrcore.streaming.operators.row_windows import Due, LateForSessions
from mrcore.streaming.state.changes import Changes
from mrcore.streaming.state.running_values import VALUES, RunningValues, record_of
from mrcore.streaming.state.sorted_runs import run_of, runs_in, write_run
from mrcore.streaming.state.state_file import read_state
from mrcore.windowing.times import TIME_MAX, TIME_MIN
from mrcore.windowing.windows import Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.windowing.sessions import Queued

WAITING = b"-waiting.run"
"""Ends the name of the run in a snapshot with the rows whose turn has not come."""
CHUNK_BYTES = 256 << 10  # of rows that are sorted, or decided, at a time
_TURN = struct.Struct(">Q12sQQ")  # the watermark from TIME_MIN on, the partition, and the two halves of the position


class LateSessionRows(PythonWindows):
    """The operator; see :class:`mrcore.streaming.operators.base.Operator`.

    Args:
        memory: bytes that it may hold.
        folder: takes what does not fit.
    """

    def __init__(self, functions: RowFunctions, windows: LateForSessions, memory: int, folder: bytes) -> None:
        sessions = windows._sessions
        # Only the time at which a session is forgotten decides which rows are late, so the delay counts as grace.
        self._store = store = _Sessions(sessions._gap, sessions._grace + sessions._close_delay, memory, folder)
        super().__init__(functions._replace(windows=lambda: store), memory)  # type: ignore[arg-type, return-value]

    def write(self, path: bytes) -> Iterator[StateRun | None]:  # type: ignore[override]
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other method."""
        yield from self._store.write_waiting(os.path.splitext(path)[0] + WAITING)
        yield from self._store.bounds.write(path)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        store = self._store
        if path.endswith(VALUES):
            store.bounds.restore(path, segment)
        elif path.endswith(WAITING):
            store.waiting.runs.append(run_of(path, segment))
            store.due = TIME_MIN + 1  # nobody knows; the next epoch does
        else:  # up to version 3, a snapshot is a pickle
            old, _ = pickle.loads(read_state(path))  # the file is ours
            store.bounds.migrate(old._sessions._sessions, _packed)
            for row in old._queue._waiting:
                store.take(row)


class _Sessions:
    """See :class:`mrcore.streaming.operators.row_windows.FixedWindows`."""

    def __init__(self, gap: int, grace: int, memory: int, folder: bytes) -> None:
        self._gap, self._grace, self._closed = gap, grace, TIME_MIN
        self.late: list[Any] = []
        self.due = TIME_MAX
        self.waiting = Changes(memory // 4, folder, kind="values")
        self.bounds = RunningValues(memory // 2, folder, self._is_expired)
        self._new, self._size = list[tuple[bytes, bytes]](), 0

    def _is_expired(self, packed: Any) -> bool:
        return bool(array.array("q", packed)[-1] - 1 + self._grace <= self._closed)

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        turn = _TURN.pack(row.watermark - TIME_MIN, row.partition.encode(), *divmod(row.position, 1 << 32))
        self._new.append((turn, event := pickle.dumps(row.event)))
        self._size, self.due = self._size + len(turn) + len(event), min(self.due, row.watermark + 1)
        if self._size >= CHUNK_BYTES:
            self._sort()

    def _sort(self) -> None:
        new, self._new, self._size = sorted(self._new), [], 0
        if new:
            self.waiting.add(b"".join([record_of(turn, event) for turn, event in new]))

    def _take_before(self, border: bytes | None) -> Merge:
        self._sort()
        return Merge([run.take(border) for run in self.waiting.runs], "records", room=BLOCK_SIZE, kind="values")

    def advance(self, watermark: int) -> Iterator[Due]:
        border = None if watermark == TIME_MAX else (watermark - TIME_MIN).to_bytes(8)
        for block in self._take_before(border):
            events = read_groups([block])
            rows = [(_TURN.unpack(turn)[0] + TIME_MIN, *pickle.loads(event)) for turn, (event,) in events]
            for number in self._late_among(rows):
                yield Due(Window(rows[number][2], rows[number][2]), None, (rows[number][3],), "late")
        self.waiting.runs = [run for run in self.waiting.runs if not run.is_empty]
        self._closed, self.due = watermark, watermark + 1 if self.waiting.runs else TIME_MAX

    def _late_among(self, rows: list[tuple[Any, ...]]) -> list[int]:
        """Adds rows to their sessions, each a watermark, a key and a time. Returns the indices of the late ones."""
        of_key, late = dict[bytes, list[int]](), list[int]()
        for number, row in enumerate(rows):
            of_key.setdefault(row[1], []).append(number)

        def with_rows(key: bytes, before: Any, _: bytes) -> bytes | None:
            times = array.array("q", before or b"")
            sessions = list(map(Window, times[::2], times[1::2]))
            for number in of_key[key]:
                watermark, _, time, _ = rows[number]
                sessions = [one for one in sessions if one.end - 1 + self._grace > watermark]
                met = [one for one in sessions if one.end >= time and one.start <= time + self._gap]
                if met or time + self._gap - 1 + self._grace > watermark:
                    starts, ends = zip((time, time + self._gap), *met, strict=True)
                    sessions = sorted([Window(min(starts), max(ends)), *[one for one in sessions if one not in met]])
                else:
                    late.append(number)
            return _packed(sessions) or None

        for _ in self.bounds.update([(key, b"") for key in sorted(of_key)], with_rows):
            pass
        return sorted(late)

    def write_waiting(self, path: bytes) -> list[StateRun]:
        merge = self._take_before(None)
        if not self.waiting.runs:
            return []
        self.waiting.runs = write_run(path, merge, "values")
        return runs_in(path, len(self.waiting.runs))


def _packed(sessions: list[Window]) -> bytes:
    return array.array("q", [time for session in sessions for time in session]).tobytes()
