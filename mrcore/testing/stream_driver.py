"""Plays a stream to a program with windows, step by step, as a test says: rows, times and silence.

>>> clicks = mr.testing.stream_source(columns={"ts": "timestamp", "user": str}).with_time("ts", disorder=None)
>>> driver = mr.testing.StreamDriver(clicks.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()))
>>> driver.push({"user": "ann"}, time=3_000_000)
>>> driver.advance(to=10_000_000)
>>> [(row["user"], row["n"], row["pane"]) for row in driver.rows()]
[('ann', 1, 'on_time')]

Nothing runs beside the test, and no clock is read. So a test says when each row comes. When all partitions have
finished, the last rows of all windows and keys are those of files with the same rows.
"""

from __future__ import annotations

from operator import itemgetter
from typing import Any

from mrcore.dataflow.arguments import types_of, whole_number
from mrcore.dataflow.dataset import Dataset
from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup
from mrcore.engine.functions.window_functions import bounds_of, id_of, layout_of, time_of
from mrcore.errors import UsageError
from mrcore.formats.arrow.record_batches import columns_stated
from mrcore.formats.row_form import Csv
from mrcore.plan.nodes import PLAYED, InSessions, Table
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.row_windows import Due, FixedWindows, SessionWindows
from mrcore.streaming.planner.row_streams import row_steps, run_steps, steps_behind
from mrcore.testing.driven_rows import microseconds_of, row_of
from mrcore.windowing.seen_ids import SeenIds
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN, TIME_MAX, parse_duration
from mrcore.windowing.watermarks import PartitionClock, Watermarks

TYPE_CHECKING = False
if TYPE_CHECKING:
    import datetime
    from collections.abc import Mapping

    from mrcore.windowing.times import Timedelta


def stream_source(columns: Mapping[str, str | type]) -> Dataset[dict[str, Any]]:
    """Returns a dataset for a :class:`StreamDriver`, whose rows have these columns, by name and type.

    Raises:
        UsageError: there are no columns, or a type is unknown.
    """
    if not isinstance(columns, dict) or not columns:
        raise UsageError(f"stream_source(columns={columns!r}): write a dict of types, such as {{'user': str}}")
    return Dataset(Table((PLAYED,), Csv(), columns_stated(types_of(columns))))


class StreamDriver:
    """Feeds test rows to a dataset that is built on :func:`stream_source` and has a ``window()`` with aggregates.

    Times are microseconds since 1970, or datetimes with a zone. Partitions are numbered from 0; one exists from the
    first call that names it.

    Raises:
        UsageError: the dataset has transformations other than row operations, windows and per-row functions.
    """

    def __init__(self, dataset: Dataset[Any]) -> None:
        if not isinstance(dataset, Dataset):
            raise UsageError(f"StreamDriver({dataset!r}): pass a dataset built on mrcore.testing.stream_source()")
        steps = row_steps(state_columns(dataset.plan))
        self._before, source = steps_behind(steps.before, Table, [])
        if not isinstance(source, Table) or source.paths != (PLAYED,):
            raise UsageError("StreamDriver: pass a dataset built on mrcore.testing.stream_source()")
        self._columns, self._has_finished = source.columns, False
        self._between, self._after = steps.between, steps.after
        windows, groups = steps.windows, steps.groups
        self._step, self._watermarks = steps.clock.step, Watermarks()
        by = tuple([name for name in groups.by if name not in BOUNDS])
        self._key, self._groups = KeyOfRow(by), RowOfGroup(by, groups.aggregates)
        self._windows: FixedWindows | SessionWindows
        if isinstance(windows, InSessions):
            self._windows, self._has_early = SessionWindows(windows.gap, windows.grace), windows.early > 0
        else:
            self._has_early = windows.step.early > 0
            self._windows = FixedWindows(layout_of(windows.step), windows.step.grace, early=self._has_early)
        self._clocks: dict[int, PartitionClock] = {}
        self._seen: dict[int, SeenIds] = {}
        self._taken = 0
        self._short: list[tuple[dict[str, Any], dict[str, Any]]] = []  # rows that lacked columns, as they were, too
        self._rows: list[tuple[tuple[int, Any], dict[str, Any]]] = []  # each with what it is sorted by

    def push(self, value: Any, *, time: int | datetime.datetime | None = None, partition: int = 0) -> None:
        """Feeds the next row of a partition to the program.

        Args:
            value: a row; columns that it lacks are None. A datetime without a zone is in UTC there, as in files.
            time: the event time; by default the value of its ``with_time()`` column.

        Raises:
            UsageError: the row or the time is invalid, or :meth:`finish` was called.
        """
        given, read = None if time is None else microseconds_of(time), row_of(value, self._columns)
        if len(value) < len(read):
            self._short.append((read, value))
        clock = self._clock(partition)
        for row in run_steps(self._before, read):
            happened = time_of(row.get(self._step.time), self._step) if given is None else given
            if happened is None or not EVENT_MIN <= happened <= EVENT_MAX:
                self._windows.late.append(row)
                continue
            timed = {**row, **dict(zip(TIMES, (happened, clock.watermark), strict=True))}
            clock.take(happened)
            if self._step.ids and not self._is_new(row, partition, happened, timed[TIMES[1]]):
                continue
            for made in run_steps(self._between, timed):
                self._taken += 1
                at, watermark = made.pop(TIMES[0]), made.pop(TIMES[1])
                self._windows.take(Queued(watermark, f"{partition:09}", self._taken, (self._key(made), at, made)))
        self._watermarks.advance(f"{partition:09}", clock.watermark)
        self._pass()

    def _is_new(self, row: dict[str, Any], partition: int, happened: int, watermark: int) -> bool:
        seen = self._seen.setdefault(partition, SeenIds(self._step.within))
        is_new = seen.take(id_of(row, self._step), happened, watermark)
        if is_new is None:
            self._windows.late.append(row)
        return bool(is_new)

    def advance(self, partition: int = 0, *, to: int | datetime.datetime) -> None:
        """Advances a partition's watermark: no more rows up to this time are expected. It never moves back."""
        floor = min(microseconds_of(to), TIME_MAX - 1)
        clock = self._clock(partition)
        clock.raise_floor(floor)
        self._watermarks.advance(f"{partition:09}", clock.watermark)
        self._pass()

    def idle(self, partition: int = 0, *, silence: str | Timedelta = "0s") -> None:
        """Marks a partition as idle for this long, so that it stops holding back the watermark."""
        clock, rested = self._clock(partition), parse_duration(silence, "silence")
        clock.believe_last()
        self._watermarks.change(f"{partition:09}", "advanced", clock.watermark)
        self._watermarks.rest(f"{partition:09}", rested)
        self._pass()

    def finish(self) -> None:
        """Ends all partitions, so that all windows close. A second call does nothing."""
        if self._has_finished:
            return
        self._has_finished = True
        for partition in self._clocks:
            self._watermarks.finish(f"{partition:09}")
        self._take(self._windows.advance(TIME_MAX))

    def rows(self) -> list[dict[str, Any]]:
        """Returns the rows emitted since the last call, ordered by window end, key and time of emission.

        Each has ``window_start``, ``window_end``, the columns of the key, the aggregates, and ``pane``: ``on_time``, or
        ``late`` for the new value of a window that had a row before. A row of a session that has grown also has
        ``replaces``, the bounds of the windows whose rows it replaces.

        With ``window(..., early=)``, windows that are open and have changed since the last call give a row, too, whose
        ``pane`` is ``early``. A test has no clock: each call counts as the end of that interval.
        """
        if self._has_early and not self._has_finished:
            self._take(self._windows.look())
        found, self._rows = sorted(self._rows, key=itemgetter(0)), []
        return [row for _, row in found]

    def late(self) -> list[Any]:
        """Returns the rows that came too late for all of their windows, or had no time, since the last call."""
        found, self._windows.late = self._windows.late, []
        return [next((given for read, given in self._short if read == row), row) for row in found]

    def _clock(self, partition: int) -> PartitionClock:
        if self._has_finished:
            raise UsageError("the stream has finished: make another StreamDriver, or call finish() after the last row")
        whole_number(partition, 0, "partition")
        if partition not in self._clocks:
            disorder, future = [None if one < 0 else one for one in (self._step.disorder, self._step.future)]
            floor = self._watermarks.find(f"{partition:09}")
            self._clocks[partition] = PartitionClock(disorder, future, floor)
        clock = self._clocks[partition]
        if self._watermarks.state(f"{partition:09}") == "idle":
            clock.raise_floor(self._watermarks.combined)
        return clock

    def _pass(self) -> None:
        self._take(self._windows.advance(self._watermarks.combined, self._watermarks.slowest))

    def _take(self, due: list[Due]) -> None:
        for one in due:
            row = {**bounds_of(one.window), **self._groups.result(self._groups.fold(one.rows))}
            special = {"pane": one.kind}
            if one.replaces:
                special["replaces"] = [tuple(bounds_of(window).values()) for window in one.replaces]  # type: ignore[assignment]
            self._rows += [((one.window.end, one.key), {**made, **special}) for made in run_steps(self._after, row)]
