"""Orders the rows of a batch job as a stream would, for a sink that keeps the last row of each key.

A batch job sorts a join by its key, and outputs the results of a keyed operator partition by partition. A stream keeps
its input order in a join with a table, and emits an operator's results in event order. Windows have the same order in
both. The rewrite stops at a step that streams do not support, such as a sort, and keeps that step's order.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import EVENT_TIME, ORDER
from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.functions.other_keys import KeysAsText, RefusedKeys
from mrcore.engine.keyed.steps import IntervalJoin
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.clocks import JOINS_IN_ORDER, is_window
from mrcore.plan.json_keys import may_have_extra_keys
from mrcore.plan.ordering import depends_on_arrival_order
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.schemas import NO_COLUMNS

_OTHER_KEYS = "keys outside the schema of input"
_KEEPS_ORDER = (nodes.Where, nodes.Select, nodes.Explode, nodes.Apply, nodes.RowBatches, nodes.EventTime)


def in_stream_order(rows: nodes.Node) -> nodes.Node:
    """Returns a bounded plan with the same rows, in the order of the stream that has the same steps."""
    steps = []
    while _follows_first_input(rows):
        steps.append(rows)
        rows = rows.inputs[0]
    if isinstance(rows, nodes.Union):
        rows = rows.with_inputs(tuple([in_stream_order(branch) for branch in rows.branches]))
    elif isinstance(rows, nodes.Keyed) and isinstance(rows.step, IntervalJoin):
        # A pair is emitted with the later of its two rows. That time is not an output column, so sorting cannot help.
        rows = replace(rows, is_serial=True)
    elif isinstance(rows, nodes.Keyed):
        rows = nodes.Order(rows, ((EVENT_TIME, False), (ORDER, False)))
    for step in reversed(steps):
        if isinstance(step, nodes.Join):
            step = replace(step, maintain_order="left")
        rows = step.with_inputs((rows, *step.inputs[1:]))
    return rows


def for_upsert(rows: nodes.Node) -> nodes.Node:
    """Returns the plan in stream order, for a writer that rejects JSON keys outside the schema.

    An ordered join of rows that may have such keys would run in Python, so the keys are packed into columns for the
    join and checked afterwards.
    """
    steps = []
    base = rows
    while isinstance(base, nodes.Where | nodes.Select | nodes.Join) and _follows_first_input(base):
        steps.append(base)
        base = base.inputs[0]
    has_fields = any((schema_of(node) or NO_COLUMNS).inner for step in steps for node in step.inputs)
    if has_fields or has_all_columns(rows) or not any(isinstance(step, nodes.Join) for step in steps):
        return in_stream_order(rows)
    packed = _packed(base, 0)
    for number, step in enumerate(reversed(steps), 1):
        packed = step.with_inputs((packed, *[_packed(right, number) for right in step.inputs[1:]]))
    packed = in_stream_order(packed)
    columns = columns_of(rows) or ()
    checks = [
        nodes.Apply(
            nodes.Where(packed, Call("not", (Call("is_null", (Col(name),)),))), "map", RefusedKeys(columns, name)
        )
        for name in column_names(packed)
        if name.startswith(_OTHER_KEYS)
    ]
    return nodes.Union((selected(packed, column_names(rows)), *checks)) if checks else packed


def _packed(rows: nodes.Node, number: int) -> nodes.Node:
    """Returns a plan with any extra JSON keys packed into a text column, whose name ends with ``number``."""
    if may_have_extra_keys(rows):
        rows = nodes.Apply(
            rows, "map", KeysAsText((*(columns_of(rows) or ()), Column(f"{_OTHER_KEYS} {number}", "string")))
        )
    return selected(rows, column_names(rows)) if columns_of(rows) else rows


def _follows_first_input(node: nodes.Node) -> bool:
    """Whether, in a stream, a node's output depends on the order of its first input."""
    if isinstance(node, nodes.Join):
        return node.how in JOINS_IN_ORDER and node.maintain_order != "right"
    if isinstance(node, nodes.GroupBy):  # a window puts its own input in order
        return depends_on_arrival_order(node) and not is_window(node)
    return isinstance(node, _KEEPS_ORDER)
