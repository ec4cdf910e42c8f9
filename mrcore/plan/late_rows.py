"""Selects the rows that are too late for all their windows, as defined by :func:`mrcore.windowing.panes.place_of`."""

from __future__ import annotations

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import TooLate, Windows
from mrcore.plan.clocks import without_times
from mrcore.plan.nodes import LateForDays, Node, Where


def late_rows(rows: Node, step: Windows, window_text: str) -> Node:
    """Returns a plan for the rows that no window accepts, with their original columns.

    Args:
        rows: the rows with event-time columns, as :class:`mrcore.plan.nodes.InWindows` would receive them.
        window_text: the windows as the user wrote them.
    """
    late = LateForDays(rows, TooLate(step), window_text) if step.zone else Where(rows, _is_late(step))
    return without_times(late, rows)


def _is_late(step: Windows) -> Call:
    """Returns the predicate for late rows.

    A row is late if the watermark before it has passed the end of its last window plus the allowed lateness.
    """
    time, watermark = map(Col, TIMES)
    since_start = Call("remainder", (Call("subtract", (time, Lit(step.offset % step.every))), Lit(step.every)))
    last_start = Call("subtract", (time, since_start))
    last_time = Call("add", (last_start, Lit(step.size - 1)))  # the last microsecond of the last window
    return Call("less", (Call("add", (last_time, Lit(step.grace - 1))), watermark))
