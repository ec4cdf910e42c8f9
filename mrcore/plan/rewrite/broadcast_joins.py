"""Finds the joins that may be broadcast hash joins, and chooses that strategy if the right input's files are small.

A broadcast join keeps the order of the probing rows, whereas a shuffled join sorts rows by key. Where no result shows
the order, the strategy may be left to the run (:mod:`mrcore.stages.operators.join_strategy`). Part files do show it,
and their number follows from the stages, so the choice here depends only on the sizes of files.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore.engine.expr.expressions import is_native
from mrcore.kernels.join.lookup import HOWS
from mrcore.plan.nodes import (
    GroupBy,
    Join,
    Node,
    Order,
    Select,
    Table,
    Where,
    Write,
    cached_in_nodes,
    walk,
)
from mrcore.plan.ordering import nodes_with_hidden_order
from mrcore.plan.properties import can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.ordered_joins import can_broadcast_cross

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

BROADCAST_BYTES = 16 << 20  # the largest right input, as text, that is broadcast before an aggregation
WRITTEN_BYTES = 1 << 20  # the same before part files; fixed, because their contents must not depend on --memory
MEMORY_SHARE = 64  # before an aggregation, the input may be at most a 64th of the job's memory


def choose_broadcast_joins(plan: Node, memory: int | None = None) -> Node:
    """Marks the joins that broadcast their right input, and those of the others whose order of rows is free.

    Args:
        memory: the user's limit in bytes; None if not given.
    """
    nodes = walk(plan)
    if not any(isinstance(node, Join) for node in nodes):
        return plan
    most = BROADCAST_BYTES if memory is None else min(BROADCAST_BYTES, memory // MEMORY_SHARE)
    limits = _limits(nodes, most)
    unordered = nodes_with_hidden_order(nodes)
    made: dict[bytes, Node] = {}
    for node in nodes:
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        if isinstance(new, Join) and _is_broadcast(new, limits[node.digest]):
            new = msgspec.structs.replace(new, held=True)
        elif isinstance(new, Join):
            new = msgspec.structs.replace(new, is_unordered=node.digest in unordered)
        made[node.digest] = new
    return made[plan.digest]


def _limits(nodes: Sequence[Node], most: int) -> dict[bytes, int]:
    """Returns for each node the largest input that a join in its place may broadcast.

    It is 0 where the order of rows matters, and where Python functions get the rows: they have no hash table.

    Args:
        most: the limit before an aggregation.
    """
    found: dict[bytes, int] = {nodes[-1].digest: 0}
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    for node in reversed(nodes):
        allowed = 0
        if isinstance(node, GroupBy):
            allowed = 0 if any(one.definition.is_order_sensitive for one in node.aggregates) else most
        elif isinstance(node, Write):
            allowed = WRITTEN_BYTES if node.columns and not node.single and node.partitions is None else 0
        elif isinstance(node, Join):
            allowed = 0 if node.maintain_order else found[node.digest]
        elif isinstance(node, Where | Select) and _is_native(node):
            allowed = found[node.digest]
        for below in node.inputs:
            found[below.digest] = allowed if readers[below.digest] == 1 else 0
    return found


def _is_native(node: Where | Select) -> bool:
    return all(map(is_native, [node.condition] if isinstance(node, Where) else [one for _, one in node.columns]))


def _is_broadcast(join: Join, most: int) -> bool:
    """A broadcast keeps the order of the left input, so it may stand before any step if that is the join's order."""
    if join.maintain_order == "right":
        return False
    if join.how == "cross":
        return can_broadcast_cross(join)
    if join.maintain_order:  # with a fixed limit, because later stages can tell into which parts the rows are divided
        return has_all_columns(join) and _can_broadcast(join, WRITTEN_BYTES)
    return _can_broadcast(join, most)


def _can_broadcast(node: Join, most: int) -> bool:
    if not most or node.how not in HOWS or any(node.floats) or node.columns is None:
        return False
    size = _bytes_most(node.right)
    if size is None or size > most or not has_all_columns(node.left):
        return False
    for columns, names in zip(node.columns, (node.left_on, node.right_on), strict=True):
        if not can_materialize(columns) or not {column.name for column in columns}.issuperset(names):
            return False
    return True


@cached_in_nodes()
def _bytes_most(node: Node) -> int | None:
    """Returns an estimated upper bound for the size of a node's rows as text; None if it is unknown."""
    if isinstance(node, Table):
        return node.size
    if isinstance(node, Join) and node.how in ("semi", "anti"):
        return _bytes_most(node.left)
    if not isinstance(node, Where | Select | GroupBy | Order):
        return None
    size = _bytes_most(node.input)
    if size is None or not isinstance(node, Select) or node.keeps or not (columns := columns_of(node.input)):
        return size
    return size * min(len(node.columns), len(columns)) // len(columns)
