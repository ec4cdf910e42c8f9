"""Makes ``reducers=`` work where the partitions of a shuffle cannot serve as the part files.

A sort in Python has one partition. A plan that does not end in a shuffle would write a part file for each of its input
splits. Such output is divided evenly afterwards, preserving its order.
"""

from __future__ import annotations

from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import is_native

_MAP_STEPS = nodes.Where | nodes.Select | nodes.Explode | nodes.Apply | nodes.RowBatches | nodes.Sample | nodes.Tokens
_KEEP_PARTITIONS = _MAP_STEPS | nodes.Batches | nodes.Operate | nodes.Verify | nodes.EventTime
_SHUFFLES = (
    nodes.Group
    | nodes.GroupBy
    | nodes.Distinct
    | nodes.Repartition
    | nodes.Order
    | nodes.SortLines
    | nodes.CoGroup
    | nodes.Over
    | nodes.Keyed
)


def keep_part_counts(plan: Node) -> Node:
    """Returns a plan whose sinks write the requested number of part files."""
    return nodes.rebuild(plan, lambda node: _with_parts(node) if isinstance(node, nodes.Write) else node)


def _with_parts(end: nodes.Write) -> Node:
    """Returns the sink with an even division into parts inserted below it, if it needs one."""
    if end.single or end.partitions is None:
        return end
    steps: list[Node] = [end]
    while isinstance(rows := steps[-1].inputs[0], _MAP_STEPS):
        steps.append(rows)
    # These are stored in order anyway, so the division goes first, and the map steps run in parallel after it.
    if isinstance(rows, nodes.SortBy) or (isinstance(rows, nodes.SortLines) and not is_native(rows)):
        return nodes.on_top_of(nodes.EvenParts(rows, end.partitions), steps) if end.partitions > 1 else end
    if _rearranges_rows(rows):
        return nodes.on_top_of(nodes.EvenRowParts(rows, parts=end.partitions), steps)
    if _sets_parts(rows):
        return end
    # The map steps stay with the reader, where they can skip row groups and report the file and line of a bad row.
    return end.with_inputs((nodes.EvenRowParts(end.input, parts=end.partitions),))


def _rearranges_rows(node: Node) -> bool:
    """Whether a node is a cross join, a reversal, or a slice that counts from the end."""
    if isinstance(node, nodes.Slice):
        return node.is_reversed or node.start < 0 or (node.stop or 0) < 0
    return isinstance(node, nodes.Join) and node.how == "cross"


def _sets_parts(node: Node) -> bool:
    """Whether the part files are the partitions of a shuffle, or the one file of a ranking of counts."""
    while isinstance(node, _KEEP_PARTITIONS):
        node = node.input
    if isinstance(node, nodes.Join):
        return not node.maintain_order
    if isinstance(node, nodes.Best):
        return bool(node.by)
    return isinstance(node, _SHUFFLES | nodes.Sort | nodes.SortBy)
