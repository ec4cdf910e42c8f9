"""Makes the order of a sort reach a later shuffle that depends on it. Shuffles take their input in any order."""

from __future__ import annotations

from mrcore.plan import nodes
from mrcore.plan.nodes import Node

_ROW_BY_ROW = (
    nodes.Where, nodes.Select, nodes.Explode, nodes.Apply, nodes.RowBatches, nodes.Sample, nodes.Checkpoint,
    nodes.Verify, nodes.Union,
)  # fmt: skip


def keep_orders(plan: Node) -> Node:
    """Returns the plan in which such sorts leave their rows in order."""

    def change(node: Node) -> Node:
        return node.reading((_kept(node.inputs[0]),)) if _depends_on_order(node) else node

    return nodes.rebuild(plan, change)


def _depends_on_order(node: Node) -> bool:
    if isinstance(node, nodes.GroupBy):
        return any(one.definition.is_order_sensitive for one in node.aggregates)
    if isinstance(node, nodes.Group):
        return not isinstance(node.aggregate, nodes.Counting) and not getattr(node.aggregate, "commutative", False)
    return isinstance(node, nodes.Order | nodes.Best | nodes.Repartition)


def _passes_rows_on(node: Node) -> bool:
    return isinstance(node, _ROW_BY_ROW) and not isinstance(node, nodes.SortedRows)


@nodes.cached_in_nodes(lambda node: node.inputs if _passes_rows_on(node) else ())
def _has_sort(node: Node) -> bool:
    return isinstance(node, nodes.Order) or (_passes_rows_on(node) and any(map(_has_sort, node.inputs)))


def _kept(rows: Node) -> Node:
    """Returns the same rows. Before a function makes other elements of them, they are left in column files."""
    steps = []
    while isinstance(rows, nodes.Apply) and _has_sort(rows):
        steps.append(rows)
        rows = rows.input
    return nodes.on_top_of(nodes.SortedRows(rows) if _has_sort(rows) else rows, steps)
