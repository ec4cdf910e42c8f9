"""Removes the sorts that no result needs, and ensures that the others reach the steps that depend on them.

The rule compares the order that each node requires with the order that its inputs deliver
(:mod:`mrcore.plan.ordering`):

- A sort is removed if no result depends on its order, or if its input is already in that order. A join's
  ``maintain_order`` is likewise removed if no result depends on it.
- A shuffle may read the partitions of an earlier shuffle in any repeatable order. If its result depends on that order
  and the program has sorted its input, :class:`~mrcore.plan.nodes.SortedRows` is inserted, which forces the logical
  order.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import (
    Required,
    delivered_order,
    depends_on_arrival_order,
    required_of_inputs,
    required_orders,
)
from mrcore.plan.properties import columns_of, has_all_columns, is_native

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def enforce_orders(plan: Node) -> Node:
    """Returns the plan with exactly the sorts that its results need. Must run after ``state_columns()``."""
    plan_nodes = nodes.walk(plan)
    required = required_orders(plan_nodes)
    redundant = _sorts_of_sorted_rows(plan_nodes)
    rebuilt: dict[bytes, Node] = {}
    for node in plan_nodes:
        inputs = [rebuilt[source.digest] for source in node.inputs]
        if isinstance(node, nodes.Order) and (required[node.digest] is Required.NOTHING or node.digest in redundant):
            rebuilt[node.digest] = inputs[0]
            continue
        if isinstance(node, nodes.Join) and required[node.digest] is Required.NOTHING:
            rebuilt[node.digest] = replace(node, left=inputs[0], right=inputs[1], maintain_order="")
            continue
        if depends_on_arrival_order(node) or (isinstance(node, nodes.Join) and not node.maintain_order):
            input_orders = required_of_inputs(node, required[node.digest])
            inputs = [
                _stored_in_order(rows) if input_order is Required.ARRIVAL else rows
                for rows, input_order in zip(inputs, input_orders, strict=True)
            ]
        rebuilt[node.digest] = node.with_inputs(tuple(inputs))
    return rebuilt[plan.digest]


def _stored_in_order(elements: Node) -> Node:
    """Returns the plan with a checkpoint that preserves the program's sort order, if it needs one."""
    ordering = delivered_order(elements)
    if not ordering.is_explicit or ordering.is_stored:
        return elements
    # Store the rows before a user function turns them into objects, because column files are faster than pickles.
    functions = []
    while isinstance(elements, nodes.Apply):
        functions.append(elements)
        elements = elements.input
    columns = (columns_of(elements) or ()) if has_all_columns(elements) else ()
    return nodes.on_top_of(nodes.SortedRows(elements, columns), functions)


def _sorts_of_sorted_rows(plan_nodes: Sequence[Node]) -> set[bytes]:
    """Returns the digests of redundant sorts: the input is already sorted, and a sink reads it all in order."""
    readers = Counter(source.digest for node in plan_nodes for source in node.inputs)

    def below_row_steps(rows: Node) -> Node | None:
        """Returns the input of a chain of filters and projections; None if another node reads any of its rows."""
        while isinstance(rows, nodes.Where | nodes.Select) and readers[rows.digest] == 1:
            rows = rows.input
        return rows if readers[rows.digest] == 1 else None

    redundant = set()
    for end in filter(_takes_all_in_order, plan_nodes):
        sort = below_row_steps(end.inputs[0])
        if not isinstance(sort, nodes.Order):
            continue
        ordering = delivered_order(sort.input)
        groups = below_row_steps(sort.input)
        is_sorted = ordering.is_unique and sort.by[: len(ordering.by)] == ordering.by
        if is_sorted and groups is not None and is_native(groups):  # Python orders keys of mixed types differently
            redundant.add(sort.digest)
    return redundant


def _takes_all_in_order(node: Node) -> bool:
    """Whether a node is an action or sink that reads all rows in logical order."""
    if isinstance(node, nodes.Write):
        return node.single
    return isinstance(node, nodes.Collect) and node.limit is None
