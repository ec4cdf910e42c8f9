"""The ``StreamDriver`` of mrcore 0.10.0, whose windows Python kept, as a reference for that of today."""
# mypy: ignore-errors

from operator import itemgetter

from python_windows import row_steps, run_steps

from mrcore.engine.column_names import TIMES
from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup
from mrcore.engine.functions.window_functions import bounds_of, id_of, layout_of, time_of
from mrcore.plan.nodes import InSessions
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.testing.driven_rows import microseconds_of, row_of
from mrcore.windowing.seen_ids import SeenIds
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN, TIME_MAX, parse_duration
from mrcore.windowing.watermarks import PartitionClock, Watermarks


class ReferenceDriver:
    """Has the methods of :class:`mrcore.testing.StreamDriver`, for one source and one window, without their checks."""

    def __init__(self, dataset):
        steps = row_steps(state_columns(dataset.plan))
        self._steps = steps
        windows = steps.windows
        if isinstance(windows, InSessions):
            self._has_early = windows.early > 0
            self._windows = SessionWindows(windows.gap, windows.grace)
        else:
            self._has_early = windows.step.early > 0
            self._windows = FixedWindows(layout_of(windows.step), windows.step.grace, early=self._has_early)
        self._key = KeyOfRow(steps.by)
        self._groups = RowOfGroup(steps.by, steps.groups.aggregates)
        self._watermarks = Watermarks()
        self._has_finished = False
        self._clocks = {}
        self._seen = {}
        self._taken = 0
        self._short = []  # rows that lacked columns, as they were, too
        self._rows = []  # each with what it is sorted by

    @property
    def has_tie(self):
        """Whether a row of a session waits only because a partition with a lower number has the same watermark."""
        waiting = self._windows._queue._waiting if isinstance(self._windows, SessionWindows) else ()
        return any(row.watermark == self._watermarks.combined for row in waiting)

    def push(self, value, *, time=None, partition=0):
        step = self._steps.clock
        read = row_of(value, self._steps.source.columns)
        if len(value) < len(read):
            self._short.append((read, value))
        clock = self._clock(partition)
        for row in run_steps(self._steps.before, read):
            happened = time_of(row.get(step.time), step) if time is None else microseconds_of(time)
            if happened is None or not EVENT_MIN <= happened <= EVENT_MAX:
                self._windows.late.append(row)
                continue
            timed = {**row, TIMES[0]: happened, TIMES[1]: clock.watermark}
            clock.take(happened)
            if step.ids and not self._is_new(row, partition, happened, timed[TIMES[1]]):
                continue
            for made in run_steps(self._steps.between, timed):
                self._taken += 1
                at, watermark = map(made.pop, TIMES)
                self._windows.take(Queued(watermark, f"{partition:09}", self._taken, (self._key(made), at, made)))
        self._watermarks.advance(f"{partition:09}", clock.watermark)
        self._pass()

    def _is_new(self, row, partition, happened, watermark):
        seen = self._seen.setdefault(partition, SeenIds(self._steps.clock.within))
        is_new = seen.take(id_of(row, self._steps.clock), happened, watermark)
        if is_new is None:
            self._windows.late.append(row)
        return bool(is_new)

    def advance(self, partition=0, *, to):
        clock = self._clock(partition)
        clock.raise_floor(min(microseconds_of(to), TIME_MAX - 1))
        self._watermarks.advance(f"{partition:09}", clock.watermark)
        self._pass()

    def idle(self, partition=0, *, silence="0s"):
        clock = self._clock(partition)
        clock.believe_last()
        self._watermarks.change(f"{partition:09}", "advanced", clock.watermark)
        self._watermarks.rest(f"{partition:09}", parse_duration(silence, "silence"))
        self._pass()

    def finish(self):
        if not self._has_finished:
            self._has_finished = True
            self._take(self._windows.advance(TIME_MAX))

    def rows(self):
        if self._has_early and not self._has_finished:
            self._take(self._windows.look())
        found = sorted(self._rows, key=itemgetter(0))
        self._rows = []
        return [row for _, row in found]

    def late(self):
        found = self._windows.late
        self._windows.late = []
        return [next((given for read, given in self._short if read == row), row) for row in found]

    def _clock(self, partition):
        name = f"{partition:09}"
        if partition not in self._clocks:
            self._clocks[partition] = PartitionClock(*self._steps.bounds, self._watermarks.find(name))
        if self._watermarks.state(name) == "idle":
            self._clocks[partition].raise_floor(self._watermarks.combined)
        return self._clocks[partition]

    def _pass(self):
        self._take(self._windows.advance(self._watermarks.combined, self._watermarks.slowest))

    def _take(self, due):
        for one in due:
            row = {**bounds_of(one.window), **self._groups.result(self._groups.fold(one.rows))}
            panes = {"pane": one.kind}
            if one.replaces:
                panes["replaces"] = [tuple(bounds_of(window).values()) for window in one.replaces]
            self._rows += [((one.window.end, one.key), made | panes) for made in run_steps(self._steps.after, row)]
