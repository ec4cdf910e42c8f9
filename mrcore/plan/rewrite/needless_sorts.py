"""Removes sorts that would change nothing: their rows are in that order already, or no result shows the order."""

from __future__ import annotations

from collections import Counter

from mrcore.formats.registry import COLUMNAR
from mrcore.plan.nodes import Collect, GroupBy, Node, Order, Select, Where, Write, walk
from mrcore.plan.properties import is_native
from mrcore.plan.rewrite.broadcast_joins import unordered_nodes


def drop_needless_sorts(plan: Node) -> Node:
    """Returns the plan without such sorts."""
    nodes = walk(plan)
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    needless = unordered_nodes(nodes)
    for node in filter(_takes_all_in_order, nodes):
        below = node.inputs[0]
        while isinstance(below, Where | Select) and readers[below.digest] == 1:
            below = below.input
        if isinstance(below, Order) and readers[below.digest] == 1 and _follows_groups(below, readers):
            needless.add(below.digest)
    made: dict[bytes, Node] = {}
    for node in nodes:
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        made[node.digest] = new.input if isinstance(new, Order) and node.digest in needless else new
    return made[plan.digest]


def _takes_all_in_order(node: Node) -> bool:
    """Whether an end gets groups in the order of their keys. Row groups of a file would end elsewhere."""
    if isinstance(node, Write):
        return node.single and node.format not in COLUMNAR
    return isinstance(node, Collect) and node.limit is None


def _follows_groups(sort: Order, readers: Counter[bytes]) -> bool:
    """Whether a sort begins with all keys of the aggregation that made its rows."""
    below = sort.input
    while isinstance(below, Where) and readers[below.digest] == 1:
        below = below.input
    if not isinstance(below, GroupBy) or readers[below.digest] > 1 or not is_native(below):
        return False
    return sort.by[: len(below.by)] == tuple([(name, False) for name in below.by])
