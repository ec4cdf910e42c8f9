"""A reference for the windows of streams: Python takes each step on single rows, and windows keep all of their rows.

Up to mrcore 0.9.0, streams with functions ran this way, and :meth:`PythonWindows.write` writes their checkpoint.
"""
# mypy: ignore-errors

import json
import pickle
from typing import Any, NamedTuple

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.functions import python_step
from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup, line_of, value_of_column, wide_names
from mrcore.engine.functions.window_functions import bounds_of, id_of, layout_of, time_of
from mrcore.plan import nodes
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.streaming.program import PANES
from mrcore.streaming.state.state_file import write_state
from mrcore.windowing.seen_ids import SeenIds
from mrcore.windowing.sessions import Queued
from mrcore.windowing.watermarks import PartitionClock


class RowSteps(NamedTuple):
    """The parts of a plan with one window, in their order. A step is a kind, such as ``map``, and a function."""

    source: nodes.Table
    before: list[Any]
    clock: Any
    between: list[Any]
    windows: nodes.InWindows | nodes.InSessions
    groups: nodes.GroupBy
    after: list[Any]

    @property
    def by(self):
        """The key without the bounds of the window."""
        return tuple([name for name in self.groups.by if name not in BOUNDS])

    @property
    def bounds(self):
        """The disorder and the future of a :class:`PartitionClock`."""
        return [None if bound < 0 else bound for bound in (self.clock.disorder, self.clock.future)]


def row_steps(plan):
    """Takes a plan apart whose columns are stated."""
    after, groups = steps_behind(plan, nodes.GroupBy)
    between, clocked = steps_behind(groups.input.input, nodes.Clocked)
    before, source = steps_behind(clocked.input, nodes.Table)
    return RowSteps(source, before, clocked.step, between, groups.input, groups, after)


def steps_behind(plan, kind):
    """Returns the steps on single rows behind a node of this kind, and the node."""
    steps = []
    while not isinstance(plan, kind):
        if isinstance(plan, nodes.Apply):
            steps.insert(0, (plan.kind, plan.code))
        elif not isinstance(plan, nodes.EventTime):
            steps.insert(0, python_step(operator_of(plan)))
        plan = plan.input
    return steps, plan


def run_steps(steps, row):
    """Returns what becomes of a row."""
    rows = [row]
    for kind, function in steps:
        if kind == "flat_map":
            rows = [made for one in rows for made in function(one)]
        else:
            rows = list({"map": map, "filter": filter}[kind](function, rows))
    return rows


class PythonWindows:
    """Makes the rows of an end that writes JSON lines.

    Attributes:
        clock: of the partition whose rows come next.
    """

    def __init__(self, end):
        steps = row_steps(state_columns(end).input)
        self._steps = steps
        windows = steps.windows
        if isinstance(windows, nodes.InSessions):
            self._windows = SessionWindows(windows.gap, windows.grace, windows.close_delay)
            panes = PANES if windows.grace or windows.early else ()
        else:
            self._windows = FixedWindows(layout_of(windows.step), windows.step.grace, early=windows.step.early > 0)
            panes = PANES[:1] if windows.step.grace or windows.step.early else ()
        self._panes = [column.name for column in panes]
        self._line = line_of("jsonl", (*end.columns, *panes))
        self._key = KeyOfRow(steps.by)
        self._groups = RowOfGroup(steps.by, steps.groups.aggregates, wide=wide_names(steps.groups.columns))
        self._seen = {}
        self.clock = PartitionClock(*steps.bounds)

    @property
    def due(self):
        return self._windows.due

    def take(self, rows, partition, first):
        names = [column.name for column in self._steps.source.columns]
        for number, values in enumerate(rows, first):
            read = run_steps(self._steps.before, dict(zip(names, values, strict=True)))
            timed = [made for row in read for made in self._timed(row, partition)]
            for place, row in enumerate(timed, number << 32):
                time, watermark = map(row.pop, TIMES)
                self._windows.take(Queued(watermark, f"{partition:012}", place, (self._key(row), time, row)))

    def _timed(self, row, partition):
        """Returns the rows that the windows get of one that meets the clock."""
        step = self._steps.clock
        time = time_of(value_of_column(row, step.time), step)
        watermark = self.clock.watermark
        if time is None:
            return []
        self.clock.take(time)
        if step.ids:
            is_new = self._seen.setdefault(str(partition), SeenIds(step.within)).take(id_of(row, step), time, watermark)
            if is_new is None:
                self._windows.late.append(row)
            if not is_new:
                return []
        return run_steps(self._steps.between, {**row, TIMES[0]: time, TIMES[1]: watermark})

    def close(self, watermark, *, early):
        """Returns the rows that are due, and how many rows were late since the last call."""
        self._seen = {name: seen for name, seen in self._seen.items() if not seen.is_past(watermark)}
        due = self._windows.advance(watermark) + (self._windows.look() if early else [])
        late = len(self._windows.late)
        self._windows.late = []
        return [json.loads(self._line(row)) for one in due for row in self._results(one)], late

    def _results(self, due):
        row = {**bounds_of(due.window), **self._groups.result(self._groups.fold(due.rows))}
        replaces = [list(bounds_of(window).values()) for window in due.replaces]
        panes = dict(zip(self._panes, (due.kind, replaces), strict=False))
        return [{**made, **panes} for made in run_steps(self._steps.after, row)]

    def write(self, path):
        write_state(path, pickle.dumps((self._windows, self._seen), pickle.HIGHEST_PROTOCOL))
