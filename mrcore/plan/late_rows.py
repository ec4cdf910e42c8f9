"""Finds the rows that come too late for all of their windows, as :func:`mrcore.windowing.panes.place_of` says."""

from __future__ import annotations

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import TooLate, Windows
from mrcore.plan.clocks import without_times
from mrcore.plan.nodes import LateForDays, Node, Where


def late_rows(rows: Node, step: Windows, shown: str) -> Node:
    """Returns the rows that no window takes, as they were before.

    Args:
        rows: with times, of which :class:`mrcore.plan.nodes.InWindows` would make windows.
        shown: the windows as the user wrote them.
    """
    late = LateForDays(rows, TooLate(step), shown) if step.zone else Where(rows, _is_late(step))
    return without_times(late, rows)


def _is_late(step: Windows) -> Call:
    """Returns the condition: the watermark before the row has passed the end of its last window, and the grace."""
    time, watermark = map(Col, TIMES)
    since_start = Call("remainder", (Call("subtract", (time, Lit(step.offset % step.every))), Lit(step.every)))
    last_start = Call("subtract", (time, since_start))
    last_time = Call("add", (last_start, Lit(step.size - 1)))  # that the last window has
    return Call("less", (Call("add", (last_time, Lit(step.grace - 1))), watermark))
