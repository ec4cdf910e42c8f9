"""Finds the joins that may be broadcast hash joins, and chooses that strategy if the right input's files are small.

A broadcast join keeps the order of the probe side, whereas a shuffled join sorts rows by key. If no result depends on
the order, the strategy may be chosen at run time (:mod:`mrcore.stages.operators.join_strategy`). Part files do expose
the order, and their number depends on the stages, so the choice made here depends only on file sizes.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore.engine.expr.expressions import is_native
from mrcore.formats.discovery.paths import options_of
from mrcore.kernels.join.lookup import HOWS
from mrcore.plan.json_keys import may_have_extra_keys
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
# The limit before writing part files; fixed, because their contents must not depend on --memory.
WRITTEN_BYTES = 1 << 20
MEMORY_SHARE = 64  # before an aggregation, the input may be at most a 64th of the job's memory


def choose_broadcast_joins(plan: Node, memory: int | None = None) -> Node:
    """Returns a plan that marks which joins broadcast their right input, and which others may output any order.

    Args:
        memory: the user's limit in bytes; None if not given.
    """
    nodes = walk(plan)
    if not any(isinstance(node, Join) for node in nodes):
        return plan
    max_bytes = BROADCAST_BYTES if memory is None else min(BROADCAST_BYTES, memory // MEMORY_SHARE)
    limits = _broadcast_limits(nodes, max_bytes)
    unordered = nodes_with_hidden_order(nodes)
    rebuilt_nodes: dict[bytes, Node] = {}
    for node in nodes:
        new = node.with_inputs(tuple([rebuilt_nodes[source.digest] for source in node.inputs]))
        if isinstance(new, Join) and _is_broadcast(new, limits[node.digest]):
            new = msgspec.structs.replace(new, held=True)
        elif isinstance(new, Join):
            new = msgspec.structs.replace(new, is_unordered=node.digest in unordered)
        rebuilt_nodes[node.digest] = new
    return rebuilt_nodes[plan.digest]


def _broadcast_limits(nodes: Sequence[Node], max_bytes: int) -> dict[bytes, int]:
    """Returns, by node digest, the largest input in bytes that a join at that position may broadcast.

    The limit is 0 where row order matters, and where the rows go to Python functions, which have no hash table.

    Args:
        max_bytes: the limit for a join that feeds an aggregation.
    """
    limits: dict[bytes, int] = {nodes[-1].digest: 0}
    consumer_counts = Counter(source.digest for node in nodes for source in node.inputs)
    written: set[bytes] = set()  # the nodes whose rows reach a writer with any extra JSON keys
    for node in reversed(nodes):
        if isinstance(node, Write) or node.digest in written:
            written.update([source.digest for source in node.inputs if may_have_extra_keys(source)])
        input_limit = 0
        if isinstance(node, GroupBy):
            input_limit = (
                0 if any(aggregate.definition.is_order_sensitive for aggregate in node.aggregates) else max_bytes
            )
        elif isinstance(node, Write):
            input_limit = WRITTEN_BYTES if node.columns and not node.single and node.partitions is None else 0
        elif isinstance(node, Join):
            input_limit = 0 if node.maintain_order else limits[node.digest]
            if node.digest in written and node.how not in ("semi", "anti") and _has_late_keys(node.right):
                limits[node.digest] = 0  # a hash table holds only columns
        elif isinstance(node, Where | Select) and _is_native(node):
            input_limit = limits[node.digest]
        for source in node.inputs:
            limits[source.digest] = input_limit if consumer_counts[source.digest] == 1 else 0
    return limits


def _has_late_keys(rows: Node) -> bool:
    """Whether rows may have extra JSON keys, and schema inference has not read all of their files."""
    tables = [node for node in walk(rows) if isinstance(node, Table)] if may_have_extra_keys(rows) else []
    return any(options_of(table.paths).is_sampled for table in tables)


def _is_native(node: Where | Select) -> bool:
    return all(map(is_native, [node.condition] if isinstance(node, Where) else [value for _, value in node.columns]))


def _is_broadcast(join: Join, max_bytes: int) -> bool:
    """Whether a join should broadcast its right input, given the size limit at its position.

    A broadcast keeps the order of the left input. A join that must have that order therefore ignores ``max_bytes``,
    which depends on the steps after the join.
    """
    if join.maintain_order == "right":
        return False
    if join.how == "cross":
        return can_broadcast_cross(join)
    if join.maintain_order:  # a fixed limit, because later stages can observe how rows are divided into parts
        return has_all_columns(join) and _can_broadcast(join, WRITTEN_BYTES)
    return _can_broadcast(join, max_bytes)


def _can_broadcast(node: Join, max_bytes: int) -> bool:
    """Whether the native hash join supports this join, and its right input is at most ``max_bytes``."""
    if not max_bytes or node.how not in HOWS or any(node.floats) or node.columns is None:
        return False
    size = _size_upper_bound(node.right)
    if size is None or size > max_bytes or not has_all_columns(node.left):
        return False
    for columns, names in zip(node.columns, (node.left_on, node.right_on), strict=True):
        if not can_materialize(columns) or not {column.name for column in columns}.issuperset(names):
            return False
    return True


@cached_in_nodes()
def _size_upper_bound(node: Node) -> int | None:
    """Returns an estimated upper bound for the size of a node's rows as text; None if it is unknown."""
    if isinstance(node, Table):
        return node.size
    if isinstance(node, Join) and node.how in ("semi", "anti"):
        return _size_upper_bound(node.left)
    if not isinstance(node, Where | Select | GroupBy | Order):
        return None
    size = _size_upper_bound(node.input)
    if size is None or not isinstance(node, Select) or node.keeps or not (columns := columns_of(node.input)):
        return size
    return size * min(len(node.columns), len(columns)) // len(columns)
