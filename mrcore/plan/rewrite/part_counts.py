"""Makes ``reducers=`` work after steps whose own partitions cannot serve as the part files.

A sort in Python has one partition. A cross join and a slice from the end have no shuffle, so their part files would
mirror the input splits. The output of such a step is divided evenly afterwards, preserving its order.
"""

from __future__ import annotations

from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import is_native

_MAP_STEPS = nodes.Where | nodes.Select | nodes.Explode | nodes.Apply | nodes.RowBatches | nodes.Sample | nodes.Tokens


def keep_part_counts(plan: Node) -> Node:
    """Returns a plan whose sinks write the requested number of part files."""
    return nodes.rebuild(plan, lambda node: _with_parts(node) if isinstance(node, nodes.Write) else node)


def _with_parts(end: nodes.Write) -> Node:
    """Returns the sink with an even division into parts inserted below its map steps, if it needs one."""
    if end.single or end.partitions is None or end.partitions < 2:
        return end
    steps: list[Node] = [end]
    while isinstance(rows := steps[-1].inputs[0], _MAP_STEPS):
        steps.append(rows)
    if isinstance(rows, nodes.SortBy) or (isinstance(rows, nodes.SortLines) and not is_native(rows)):
        return nodes.on_top_of(nodes.EvenParts(rows, end.partitions), steps)
    return nodes.on_top_of(nodes.EvenRowParts(rows, parts=end.partitions), steps) if _rearranges_rows(rows) else end


def _rearranges_rows(node: Node) -> bool:
    """Whether a node is a cross join, a reversal, or a slice that counts from the end."""
    if isinstance(node, nodes.Slice):
        return node.is_reversed or node.start < 0 or (node.stop or 0) < 0
    return isinstance(node, nodes.Join) and node.how == "cross"
