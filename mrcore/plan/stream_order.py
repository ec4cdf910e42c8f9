"""Gives the rows of a batch job the order that they have in a stream, for a sink that keeps the last row of each key.

A batch job sorts a join by its key, and leaves the results of a keyed operator partition by partition. A stream keeps
the order of its input in a join with a table, and emits the results of an operator in the order of its events. Windows
have the same order in both. A step that streams lack, such as a sort, ends the rewrite: its order stays.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import EVENT_TIME, ORDER
from mrcore.engine.keyed.steps import IntervalJoin
from mrcore.plan import nodes
from mrcore.plan.clocks import JOINS_IN_ORDER, is_window
from mrcore.plan.ordering import shows_arrival_order

_KEEPS_ORDER = (nodes.Where, nodes.Select, nodes.Explode, nodes.Apply, nodes.RowBatches, nodes.EventTime)


def in_stream_order(rows: nodes.Node) -> nodes.Node:
    """Returns a bounded plan with the same rows, in the order of the stream that has the same steps."""
    steps = []
    while _follows_first_input(rows):
        steps.append(rows)
        rows = rows.inputs[0]
    if isinstance(rows, nodes.Union):
        rows = rows.reading(tuple([in_stream_order(branch) for branch in rows.branches]))
    elif isinstance(rows, nodes.Keyed) and isinstance(rows.step, IntervalJoin):
        # A pair comes with the later of its two rows, whose time is no column of the result, so no sort can help.
        rows = replace(rows, is_serial=True)
    elif isinstance(rows, nodes.Keyed):
        rows = nodes.Order(rows, ((EVENT_TIME, False), (ORDER, False)))
    for step in reversed(steps):
        if isinstance(step, nodes.Join):
            step = replace(step, maintain_order="left")
        rows = step.reading((rows, *step.inputs[1:]))
    return rows


def _follows_first_input(node: nodes.Node) -> bool:
    """Whether the order of a node's first input shows in the rows that a stream makes of it."""
    if isinstance(node, nodes.Join):
        return node.how in JOINS_IN_ORDER and node.maintain_order != "right"
    if isinstance(node, nodes.GroupBy):  # a window puts its own input in order
        return shows_arrival_order(node) and not is_window(node)
    return isinstance(node, _KEEPS_ORDER)
