"""Gives ``reducers=`` its meaning behind steps whose own partitions cannot be the part files.

Cross joins and slices from the end had a shuffle in 0.10.0. Without one, part files follow the splits of the input. A
window divides its rows evenly among the parts that the end asks for, and keeps their order. So such a step gets a
window whose result nobody reads.

A sort in Python has one partition, whose elements are divided afterwards.
"""

from __future__ import annotations

from mrcore.engine.analytic.steps import Over, WindowFunction
from mrcore.engine.expr.expressions import Col
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import has_all_columns, is_native, schema_of
from mrcore.plan.schemas import unused_name

_MAP_STEPS = nodes.Where | nodes.Select | nodes.Explode | nodes.Apply | nodes.RowBatches | nodes.Sample | nodes.Tokens


def keep_part_counts(plan: Node) -> Node:
    """Returns a plan whose ends write as many part files as they ask for."""
    return nodes.rebuild(plan, lambda node: _with_parts(node) if isinstance(node, nodes.Write) else node)


def _with_parts(end: nodes.Write) -> Node:
    if end.partitions is None or end.partitions < 2:
        return end
    steps: list[Node] = [end]
    while isinstance(rows := steps[-1].inputs[0], _MAP_STEPS):
        steps.append(rows)
    if isinstance(rows, nodes.SortBy) or (isinstance(rows, nodes.SortLines) and not is_native(rows)):
        return end if end.single else nodes.on_top_of(nodes.EvenParts(rows, end.partitions), steps)
    if not _had_shuffle(rows) or not has_all_columns(rows):
        return end
    names = tuple(schema_of(rows) or ())
    window = nodes.Over((rows,), Over(names, (), (WindowFunction(unused_name("rows", names), "len"),)))
    rows = nodes.Select(window, tuple([(name, Col(name)) for name in names]))
    return nodes.on_top_of(rows, steps)


def _had_shuffle(node: Node) -> bool:
    if isinstance(node, nodes.Slice):
        return node.is_reversed or node.start < 0 or (node.stop or 0) < 0
    return isinstance(node, nodes.Join) and node.how == "cross"
