"""Runs a streaming program step by step in a test, which controls its rows, watermarks and idle partitions.

>>> clicks = mr.testing.stream_source(columns={"ts": "timestamp", "user": str}).with_time("ts", disorder=None)
>>> driver = mr.testing.StreamDriver(clicks.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()))
>>> driver.push({"user": "ann"}, time=3_000_000)
>>> driver.advance(to=10_000_000)
>>> [(row["user"], row["n"], row["pane"]) for row in driver.rows()]
[('ann', 1, 'on_time')]

The operators are the same as in a real stream. But nothing runs in the background and no clock is read, so the test
decides when each row arrives. Once all partitions have finished, the final results equal those for files with the same
rows.
"""

from __future__ import annotations

import contextlib
import datetime
import itertools
from operator import itemgetter
from typing import Any

from mrcore.dataflow.arguments import types_of, whole_number
from mrcore.dataflow.dataset import Dataset
from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.functions.row_functions import KeyOfRow
from mrcore.engine.functions.window_functions import visible
from mrcore.engine.operators.row_spec import ExcludingClock
from mrcore.errors import UsageError, UserCodeError
from mrcore.formats.arrow.record_batches import declared_columns
from mrcore.formats.row_form import Csv
from mrcore.plan.clocks import is_window
from mrcore.plan.nodes import PLAYED, GroupBy, InSessions, Table, first_source
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.planner.python_steps import run_of, steps_above
from mrcore.testing.driven_graph import DrivenGraph
from mrcore.testing.driven_plans import TIME, Timing, driven_plan, late_plan, steps_before_windows
from mrcore.testing.driven_rows import microseconds_of, row_of
from mrcore.windowing.times import TIME_MAX, TIME_MIN, add, parse_duration
from mrcore.windowing.watermarks import PartitionClock, Watermarks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.windowing.times import Timedelta

    Source = Dataset[Any] | None

_SOURCE_NUMBERS = itertools.count(1)
_PARTITIONS_MAX = 1 << 16  # per source; the operators number the partitions of all sources together


def stream_source(columns: Mapping[str, str | type]) -> Dataset[dict[str, Any]]:
    """Returns a dataset for a :class:`StreamDriver`, whose rows have these columns, by name and type.

    Each call returns a distinct source, so call it once for each side of a join.

    Raises:
        UsageError: there are no columns, or a type is unknown.

    Example:
        >>> events = mr.testing.stream_source({"ts": "timestamp", "n": int}).with_time("ts")
        >>> driver = mr.testing.StreamDriver(events.window(mr.Tumbling("1m")).agg(total=mr.sum("n")))
        >>> driver.push({"n": 5}, time=0)
        >>> driver.finish()
        >>> [row["total"] for row in driver.rows()]
        [5]
    """
    if not isinstance(columns, dict) or not columns:
        raise UsageError(f"stream_source(columns={columns!r}): write a dict of types, such as {{'user': str}}")
    return Dataset(Table((PLAYED, f"source {next(_SOURCE_NUMBERS)}"), Csv(), declared_columns(types_of(columns))))


class StreamDriver:
    """Feeds test rows to a dataset that is built on :func:`stream_source`: with windows, ``process()`` or joins.

    Give times as microseconds since 1970, or as datetimes with a time zone.

    A partition stands for one input with its own watermark, such as a file. Partitions are numbered from 0, and each is
    created by the first call that names it.

    If the dataset has several sources, as in a join, select one in each call with ``source=``. Pass the dataset that
    :func:`stream_source` returned, or a dataset derived from it. Partition 0 of each source then exists from the start.

    Raises:
        UsageError: the dataset uses a transformation that streams do not support.

    Example:
        >>> clicks = mr.testing.stream_source({"ts": "timestamp", "user": str}).with_time("ts", disorder=None)
        >>> driver = mr.testing.StreamDriver(clicks.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()))
        >>> driver.push({"user": "ann"}, time=3_000_000)
        >>> driver.rows()  # the window is still open
        []
        >>> driver.advance(to=10_000_000)
        >>> [(row["user"], row["n"], row["pane"]) for row in driver.rows()]
        [('ann', 1, 'on_time')]
        >>> driver.push({"user": "bob"}, time=4_000_000)
        >>> [row["user"] for row in driver.late()]
        ['bob']
        >>> driver.finish()
    """

    def __init__(self, dataset: Dataset[Any]) -> None:
        if not isinstance(dataset, Dataset):
            raise UsageError(f"StreamDriver({dataset!r}): pass a dataset built on mrcore.testing.stream_source()")
        self._timing = Timing()
        plan = state_columns(driven_plan(dataset.plan, self._timing))
        steps, last = steps_above(plan)
        # The rows of windows are sorted by their bounds and key, which later steps may leave out.
        self._groups = last if isinstance(last, GroupBy) and is_window(last) else None
        self._steps_after_windows = run_of(steps if self._groups is not None else ())
        self._graph = DrivenGraph(plan if self._groups is None else self._groups)
        self._sources = self._graph.code.sources
        self._timed_rows: list[dict[str, Any]] = []
        late = None if self._groups is None else late_plan(self._groups.input, self._timed_row)
        self._late_graph = None if late is None else DrivenGraph(late)
        self._steps_before_windows = run_of(() if self._groups is None else steps_before_windows(self._groups.input))
        self._has_sessions = self._groups is not None and isinstance(self._groups.input, InSessions)
        self._watermarks = Watermarks()
        self._clocks: dict[int, PartitionClock] = {}  # by global partition number
        self._latest = dict.fromkeys(self._sources, TIME_MIN)
        self._last_pushed: dict[int, str] = {}  # by watermark: the highest partition that received a row at it
        self._pushed_count = 0
        self._has_finished = False
        # Rows with missing columns: (padded with None, as pushed).
        self._partial_rows: list[tuple[dict[str, Any], dict[str, Any]]] = []
        self._late: list[Any] = []
        for number, source in self._sources.items() if len(self._sources) > 1 else ():
            if source.clock is not None:
                self._clock(number, 0)

    def push(
        self, value: Any, *, time: int | datetime.datetime | None = None, partition: int = 0, source: Source = None
    ) -> None:
        """Feeds the next row of a partition to the program.

        Args:
            value: a row; columns that it lacks are None. A datetime in the row is taken as UTC if it has no time zone.
            time: the event time; by default the value of its ``with_time()`` column.

        Raises:
            UsageError: the row or the time is invalid, or :meth:`finish` was called.
        """
        numbers = self._numbers_of(source)
        leaf = self._sources[numbers[0]].leaf
        assert isinstance(leaf, Table)
        self._timing.stated = None if time is None else microseconds_of(time)
        row = row_of(value, leaf.columns)
        if len(value) < len(row):
            self._partial_rows.append((row, value))
        self._pushed_count += 1
        with _unwrap_user_errors():
            for number in numbers:
                self._push(number, partition, row)
        self._close_epoch()

    def _push(self, source: int, partition: int, row: dict[str, Any]) -> None:
        """Feeds a row to one source, records it if it is late, and updates the partition's watermark."""
        number, clock = self._clock(source, partition)
        entry = self._graph.operators.entries[source]
        entry.times = clock.state[:3]
        # A user function may turn one row into several, of which only some are late, so they are fed one by one.
        pending: list[tuple[dict[str, Any], tuple[int, ...]]] = []

        def on_row(timed: dict[str, Any]) -> None:
            if pending:
                self._graph.flush()
                self._record_if_late(source, number, *pending.pop())
            self._last_pushed[entry.watermark] = max(
                self._last_pushed.get(entry.watermark, ""), _partition_name(number)
            )
            pending.append((timed, entry.times[:3]))

        self._timing.on_row = on_row
        try:
            self._graph.push(source, number, self._pushed_count, row)
        finally:
            self._timing.on_row = None
        if pending:
            self._record_if_late(source, number, *pending.pop())
        clock.state = entry.times[:3]
        self._latest[source] = max(self._latest[source], entry.latest, clock.state[0])
        if self._sources[source].clock is not None:
            self._watermarks.advance(_partition_name(number), clock.watermark)

    def _record_if_late(self, source: int, partition: int, row: dict[str, Any], times: tuple[int, ...]) -> None:
        """Adds the row just fed to the late rows if it came too late or has no event time.

        ``times`` is the state of its partition's event-time clock before the row.
        """
        dedup_counters = self._graph.operators.entries[source].counters()  # for distinct(within=)
        if row[TIME] is None or dedup_counters.get("rows_late"):
            self._late.append(visible(row))
        elif self._late_graph is None:
            if self._graph.operators.counters().get("rows_late"):
                self._late += map(visible, self._steps_before_windows({**row, **dict.fromkeys(TIMES, row[TIME])}))
        elif not dedup_counters.get("rows_repeated"):
            self._late_graph.operators.entries[0].times = times
            self._timed_rows.append(row)
            self._late_graph.push(0, partition, len(self._timed_rows), {"row": len(self._timed_rows) - 1})
            self._late += map(visible, self._late_graph.take_results())

    def _timed_row(self, number: int) -> dict[str, Any]:
        """Returns a copy of a recorded row, for replay through the graph that detects late rows."""
        return dict(self._timed_rows[number])

    def advance(self, partition: int = 0, *, to: int | datetime.datetime, source: Source = None) -> None:
        """Advances a partition's watermark: no more rows up to this time are expected. It never moves back."""
        floor = min(microseconds_of(to), TIME_MAX - 1)
        for number, clock in [self._clock(source_number, partition) for source_number in self._numbers_of(source)]:
            clock.raise_floor(floor)
            self._watermarks.advance(_partition_name(number), clock.watermark)
        self._close_epoch()

    def idle(self, partition: int = 0, *, silence: str | Timedelta = "0s", source: Source = None) -> None:
        """Marks a partition as idle for this long, so that it stops holding back the watermark.

        Example:
            >>> events = mr.testing.stream_source({"ts": "timestamp"}).with_time("ts", disorder="0s", idle="1m")
            >>> driver = mr.testing.StreamDriver(events.window(mr.Tumbling("10s")).len())
            >>> driver.push({}, time=1_000_000, partition=1)
            >>> driver.advance(0, to=15_000_000)
            >>> driver.rows()  # partition 1 holds the window open
            []
            >>> driver.idle(1)
            >>> [row["len"] for row in driver.rows()]
            [1]
        """
        clocks = [self._clock(source_number, partition) for source_number in self._numbers_of(source)]
        idle_duration = parse_duration(silence, "silence")
        if any(isinstance(code.step, ExcludingClock) for code in self._sources.values()):
            idle_duration = 0  # only idle= lets time follow the wall clock
        for number, clock in clocks:
            clock.believe_last()
            self._watermarks.change(_partition_name(number), "advanced", clock.watermark)
            self._watermarks.rest(_partition_name(number), idle_duration)
        self._close_epoch()

    def finish(self) -> None:
        """Ends all partitions, so that all windows close and all timers fire. A second call does nothing."""
        if not self._has_finished:
            self._has_finished = True
            self._close_epoch()

    def rows(self) -> list[Any]:
        """Returns the rows emitted since the last call. Window results are ordered by end, key and emission time.

        Each window result has ``window_start``, ``window_end``, the key columns, the aggregates, and ``pane``, which is
        ``on_time``, or ``late`` for an update of a window that was emitted before. The result of a session that has
        grown also has ``replaces``: the bounds of the windows whose results it supersedes.

        With ``window(..., early=)``, each open window that has changed since the last call also emits a row, whose
        ``pane`` is ``early``. Likewise, ``changes()`` emits each group that has changed. A test has no wall clock, so
        each call counts as the end of an early-firing interval.
        """
        if (self._graph.code.early or self._graph.changes) and not self._has_finished:
            self._close_epoch(is_early=True)
        rows = self._graph.take_results()
        if self._groups is None:
            return rows
        key_of = KeyOfRow(self._groups.by[len(BOUNDS) :])
        ordered = sorted([((row[BOUNDS[1]], key_of(row)), row) for row in rows], key=itemgetter(0))
        return [result for _, row in ordered for result in self._results_of_window(row)]

    def _results_of_window(self, row: dict[str, Any]) -> list[dict[str, Any]]:
        """Applies the steps after the aggregation to a window's row, and returns the resulting rows.

        Each gets the column ``pane`` (early, on time or late), and for a session that has grown, ``replaces``.
        """
        panes: dict[str, Any] = {"pane": row.pop("pane", "on_time")}
        if replaced := row.pop("replaces", None) if self._has_sessions else None:
            panes["replaces"] = [tuple(map(datetime.datetime.fromisoformat, bounds)) for bounds in replaced]
        return [{**result, **panes} for result in self._steps_after_windows(row)]

    def late(self) -> list[Any]:
        """Returns the rows that came too late for their operator, or had no time, since the last call."""
        late = self._late
        self._late = []
        return [next((original for padded, original in self._partial_rows if padded == row), row) for row in late]

    def _numbers_of(self, source: Source) -> list[int]:
        """Returns the numbers of the planned sources that read a test dataset, one per distinct ``with_time()``."""
        paths = {number: code.leaf.paths for number, code in self._sources.items()}
        if source is None and len(set(paths.values())) == 1:
            return list(paths)
        requested_paths = getattr(first_source(source.plan), "paths", None) if isinstance(source, Dataset) else None
        if requested_paths not in paths.values():
            raise UsageError(
                f"source={source!r} is not an input of the stream under test: pass one of the stream_source() "
                "datasets that it reads"
            )
        return [number for number, source_paths in paths.items() if source_paths == requested_paths]

    def _clock(self, source: int, partition: int) -> tuple[int, PartitionClock]:
        """Returns a partition's global number and its event-time clock, which is created on first use."""
        if self._has_finished:
            raise UsageError(
                "the stream has finished: create a new StreamDriver, or call finish() only after the last row"
            )
        if whole_number(partition, 0, "partition") >= _PARTITIONS_MAX:
            raise UsageError(f"partition={partition!r}: write a number below {_PARTITIONS_MAX:,}")
        number = source * _PARTITIONS_MAX + partition
        has_event_time = self._sources[source].clock is not None
        if number not in self._clocks:
            clock = self._sources[source].step
            disorder, future = [
                None if bound < 0 else bound for bound in ((clock.disorder, clock.future) if clock else (-1, -1))
            ]
            self._clocks[number] = PartitionClock(
                disorder, future, self._watermarks.find(_partition_name(number)) if has_event_time else TIME_MIN
            )
        if has_event_time and self._watermarks.state(_partition_name(number)) == "idle":
            self._clocks[number].raise_floor(self._watermarks.combined)
        return number, self._clocks[number]

    def _close_epoch(self, *, is_early: bool = False) -> None:
        """Ends an epoch at the current watermark, so that the operators emit the results that are due."""
        watermark = TIME_MAX if self._has_finished else self._watermarks.combined
        # Session operators process rows in watermark order, and then in partition order.
        is_prompt = self._last_pushed.get(watermark, "") <= self._watermarks.slowest
        self._last_pushed = {mark: name for mark, name in self._last_pushed.items() if mark >= watermark + is_prompt}
        with _unwrap_user_errors():
            self._graph.close(watermark, self._latest, is_early=is_early, is_prompt=is_prompt)
            self._graph.operators.counters()
            if self._late_graph is not None:
                self._late_graph.close(add(watermark, is_prompt), {})
                self._late += map(visible, self._late_graph.take_results())


def _partition_name(partition: int) -> str:
    """Returns a partition's name, zero-padded so that names sort like numbers."""
    return f"{partition:012}"


@contextlib.contextmanager
def _unwrap_user_errors() -> Iterator[None]:
    """Re-raises a user function's original exception instead of UserCodeError, with the location as a note."""
    try:
        yield
    except UserCodeError as error:
        if error.__cause__ is None:
            raise
        error.__cause__.add_note(str(error))
        raise error.__cause__ from None
