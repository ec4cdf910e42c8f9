"""Removes the sorts that no result needs, and makes the others reach the steps that depend on them.

The rule compares what each node requires with what its inputs deliver (:mod:`mrcore.plan.ordering`):

- A sort is removed if nothing shows its order, or if its input is in that order already. So is ``maintain_order``
  of a join whose order nothing shows.
- A shuffle reads the partitions of an earlier one in any repeatable order. If its result shows that order, and the
  program has sorted its input, :class:`~mrcore.plan.nodes.SortedRows` is inserted, which requires the logical order.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import Required, delivered_order, required_of_inputs, required_orders, shows_arrival_order
from mrcore.plan.properties import columns_of, has_all_columns, is_native

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def enforce_orders(plan: Node) -> Node:
    """Returns the plan with just the sorts that its results need. Its nodes must state their columns."""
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
        if shows_arrival_order(node) or (isinstance(node, nodes.Join) and not node.maintain_order):
            of_inputs = required_of_inputs(node, required[node.digest])
            inputs = [
                _stored_in_order(rows) if of_input is Required.ARRIVAL else rows
                for rows, of_input in zip(inputs, of_inputs, strict=True)
            ]
        rebuilt[node.digest] = node.reading(tuple(inputs))
    return rebuilt[plan.digest]


def _stored_in_order(elements: Node) -> Node:
    """Returns the same elements, which a stage leaves in order if the program has sorted them."""
    ordering = delivered_order(elements)
    if not ordering.is_explicit or ordering.is_stored:
        return elements
    # Rows are stored before a function makes other elements of them, because column files are faster than pickles.
    functions = []
    while isinstance(elements, nodes.Apply):
        functions.append(elements)
        elements = elements.input
    columns = (columns_of(elements) or ()) if has_all_columns(elements) else ()
    return nodes.on_top_of(nodes.SortedRows(elements, columns), functions)


def _sorts_of_sorted_rows(plan_nodes: Sequence[Node]) -> set[bytes]:
    """Returns the digests of the sorts whose input has their order, and reaches an end that takes it in that order."""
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
        if is_sorted and groups is not None and is_native(groups):  # Python's keys of mixed types have another order
            redundant.add(sort.digest)
    return redundant


def _takes_all_in_order(node: Node) -> bool:
    """Whether an end reads all rows in their logical order."""
    if isinstance(node, nodes.Write):
        return node.single
    return isinstance(node, nodes.Collect) and node.limit is None
