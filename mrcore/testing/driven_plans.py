"""Rewrites a dataset's plan for a :class:`mrcore.testing.StreamDriver`, which can override each row's event time."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.functions.row_functions import value_of_column
from mrcore.engine.functions.row_makers import RowMaker
from mrcore.engine.functions.window_functions import time_of
from mrcore.errors import UsageError
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.clocks import apply_event_deduplication
from mrcore.plan.late_rows import late_rows
from mrcore.plan.properties import columns_of, fields_of
from mrcore.streaming.planner.python_steps import EXPRESSION_STEPS, steps_above
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.operators.row_spec import Clock
    from mrcore.plan.nodes import Node

TIME = f"{HIDDEN}stated time"


class Timing:
    """The state shared between a StreamDriver and the plan steps that attach event times to its rows.

    Attributes:
        stated: the event time of the row being pushed, or None to read it from the row's time column.
        on_row: called with each row before it affects the watermark. The column :data:`TIME` has its event time or
            None.
    """

    def __init__(self) -> None:
        self.stated: int | None = None
        self.on_row: Callable[[dict[str, Any]], None] | None = None

    def __reduce__(self) -> tuple[type[Timing], tuple[()]]:
        return Timing, ()


class _WithTime(RowMaker):
    """Adds a hidden column with the row's event time in microseconds, and reports the row to the StreamDriver."""

    def __init__(self, timing: Timing, clock: Clock, rows: Node) -> None:
        self._timing = timing
        self._clock = clock
        columns = columns_of(rows)
        self.columns = None if columns is None else (*columns, Column(TIME, "int"))
        self.inner = (fields_of(rows) or ())[len(columns or ()) :]

    def __repr__(self) -> str:
        return "map(with the time of the test)"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        time = self._timing.stated
        if time is None:
            time = time_of(value_of_column(row, self._clock.time), self._clock)
        has_time = time is not None and EVENT_MIN <= time <= EVENT_MAX
        timed = {**row, TIME: time if has_time else None}
        assert self._timing.on_row is not None
        self._timing.on_row(timed)
        return dict(timed)


def is_test_source(node: Node) -> bool:
    """Returns whether a plan node is a :func:`mrcore.testing.stream_source`."""
    return isinstance(node, nodes.Table) and node.paths[:1] == (nodes.PLAYED,)


def driven_plan(plan: Node, timing: Timing) -> Node:
    """Returns the plan with its test sources turned into streams that use the event times given by the test."""

    def change(node: Node) -> Node:
        if isinstance(node, nodes.Table) and is_test_source(node):
            return nodes.FollowedTable(node.paths, node.form, node.columns)
        if isinstance(node, nodes.Clocked) and is_test_source(steps_above(node.input)[1]):
            clock = replace(node.step, time=TIME, multiply=1, divide=1)
            return nodes.Clocked(nodes.Apply(node.input, "map", _WithTime(timing, node.step, node.input)), clock)
        return node

    driven = nodes.rebuild(apply_event_deduplication(plan), change)
    if driven.is_bounded:
        raise UsageError("StreamDriver: pass a dataset built on mrcore.testing.stream_source()")
    return driven


def late_plan(windows: Node, next_row: Callable[[Any], Any]) -> Node | None:
    """Returns a plan that emits the rows that arrive too late for a window node.

    Returns None if the windows are not fed by a test source through row-by-row steps only. Windows other than sessions
    also need known input columns.

    Args:
        next_row: returns a recorded input row by its number, so that no user function runs twice.
    """
    steps, clocked = steps_above(windows.inputs[0])
    if not isinstance(clocked, nodes.Clocked) or not is_test_source(steps_above(clocked.input)[1]):
        return None
    source = nodes.FollowedTable((nodes.PLAYED,), nodes.first_source(windows).form, (Column("row", "int"),))  # type: ignore[attr-defined]
    maker = _Replayed(next_row, columns_of(clocked.input))
    rows = nodes.on_top_of(nodes.Clocked(nodes.Apply(source, "map", maker), replace(clocked.step, ids=())), steps[::-1])
    if isinstance(windows, nodes.InSessions):
        return nodes.LateForSessions(rows, windows.by, windows.gap, windows.grace, windows.close_delay)
    assert isinstance(windows, nodes.InWindows)
    return None if maker.columns is None else late_rows(rows, windows.step, windows.shown)


def steps_before_windows(windows: Node) -> list[Node]:
    """Returns the steps between ``with_time()`` and a window node if all are expression steps, else no steps."""
    steps, clocked = steps_above(windows.inputs[0])
    are_expressions = all(isinstance(step, EXPRESSION_STEPS) for step in steps)
    return steps if isinstance(clocked, nodes.Clocked) and are_expressions else []


class _Replayed(RowMaker):
    """Replaces a row that holds only a row number with the recorded row of that number."""

    def __init__(self, next_row: Callable[[Any], Any], columns: tuple[Column, ...] | None) -> None:
        self._next_row = next_row
        self.columns = columns

    def __call__(self, row: dict[str, Any]) -> Any:
        return self._next_row(row["row"])
