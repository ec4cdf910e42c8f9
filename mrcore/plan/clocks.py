"""Gives rows of a plan their event times, where these are needed: in front of windows, and to know what comes again."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.rows.untimed import PARSED
from mrcore.errors import UsageError
from mrcore.plan.nodes import (
    Apply,
    Batches,
    Clocked,
    EventTime,
    Explode,
    Node,
    RowBatches,
    Sample,
    Scan,
    Select,
    Table,
    Tokens,
    Where,
    on_top_of,
    rebuild,
)
from mrcore.plan.properties import columns_of


def leave_out_repeats(plan: Node) -> Node:
    """Returns a plan in which events that come again are left out where no window follows, too."""
    from mrcore.engine.functions.window_functions import visible


    def change(node: Node) -> Node:
        if not isinstance(node, EventTime) or not node.clock.ids:
            return node
        columns, rows = columns_of(node.input), clocked(node)
        if columns is None:
            return Apply(rows, "map", visible)
        return Select(rows, tuple([(one.name, Col(one.name)) for one in columns]))

    return rebuild(plan, change)


def clocked(plan: Node) -> Node:
    """Returns rows with the columns :data:`mrcore.engine.column_names.TIMES`, which steps behind the time hand on.

    Raises:
        UsageError: they have no times, or do not come in the order of files.
    """
    steps = list[Node]()
    while isinstance(plan, Where | Select | Explode):
        if isinstance(plan, Select) and not plan.keeps:
            plan = Select(plan.input, (*plan.columns, *[(name, Col(name)) for name in TIMES]))
        steps.append(plan)
        plan = plan.input
    return on_top_of(_with_clock(plan), steps)


def _with_clock(plan: Node) -> Node:
    if isinstance(plan, EventTime):
        if plan.clock.is_ordered and not _is_in_order(plan.input):
            raise UsageError(
                "window(): lateness is decided per file, so only where(), select(), map() and filter() may come "
                "between reading and with_time(): or write with_time(..., disorder=None), and no row is late"
            )
        if plan.is_text:
            name = f"{PARSED} {plan.clock.time}" if plan.is_bounded else PARSED  # which stored streams have
            parsed = Select(plan.input, ((name, _time_of(plan)),), keeps=True)
            return Clocked(parsed, msgspec.structs.replace(plan.clock, time=name))
        return Clocked(plan.input, plan.clock)
    if _has_time(plan):
        raise UsageError(
            "window(): only where(), select() and with_columns() of expressions may come between with_time() and "
            "window(): move Python functions before with_time()"
        )
    raise UsageError("window() needs an event time: call with_time('column') before it")


def _time_of(plan: EventTime) -> Call:
    """Returns the timestamp or the number in the text of a column."""
    text = Col(plan.clock.time)
    if plan.counts:  # a float does not have all digits of the finer units
        return Call("to_float" if plan.clock.multiply > 1 else "to_int", (text,))
    return Call("parse_timestamp", (text, Lit(plan.format))) if plan.format else Call("to_timestamp", (text,))


def _has_time(plan: Any) -> bool:
    while plan.inputs and not isinstance(plan, EventTime):
        plan = plan.inputs[0]
    return isinstance(plan, EventTime)


def _is_in_order(plan: Node) -> bool:
    while isinstance(plan, Where | Select | Explode | Apply | Sample | Tokens | EventTime):
        plan = plan.input
    if isinstance(plan, Batches | RowBatches):  # behind other steps, they read what a stage has left
        plan = plan.input
    return isinstance(plan, Table | Scan)
