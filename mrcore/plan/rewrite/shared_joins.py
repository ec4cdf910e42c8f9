"""Gives each reader of a large shared join its own copy, where that is cheaper than storing the joined rows.

Neither the filters of one reader nor its further joins can move below rows that others read, too. A copy costs another
scan of Parquet and the tables of the smaller inputs, but is planned as if its reader were the only one.
"""

from __future__ import annotations

from collections import defaultdict

from mrcore.engine.expr.expressions import is_native
from mrcore.formats.row_form import Parquet
from mrcore.plan import nodes
from mrcore.plan.cardinality import Estimator
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import nodes_with_hidden_order
from mrcore.plan.properties import before_steps
from mrcore.plan.rewrite.join_context import expressions_of
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.rewrite.semi_join_reduction import PrivateSelect

READERS_MAX = 3  # with more, as in a loop, the stored rows pay off
NODES_MAX = 32  # of the tree that is copied, so that copies of copies stay small
ROWS_MIN = 500_000  # fewer are stored in the time that the further stages take
KEPT_SHARE_MIN = 0.5  # of the scanned rows; a more selective join saves its readers more than storing it costs
BUILD_SHARE_MAX = 0.1  # of the scanned rows may be in the smaller tables, unless a filter is waiting to reach them


def copy_shared_joins(plan: Node) -> Node:
    """Returns a bounded plan with the copies. Its filters must have been pushed down, and should be pushed again."""
    plan_nodes = nodes.walk(plan)
    readers: dict[Node, list[Node]] = defaultdict(list)
    for node in plan_nodes:
        for source in node.inputs:
            readers[source].append(node)
    estimator = Estimator()
    copied = {rows.digest for rows in readers if _is_cheaper_to_repeat(rows, readers[rows], estimator)}
    if not copied:
        return plan
    copied &= nodes_with_hidden_order(plan_nodes)
    rebuilt: dict[Node, Node] = {}
    for node in plan_nodes:
        inputs = [_copy_for(node, rebuilt[rows]) if rows.digest in copied else rebuilt[rows] for rows in node.inputs]
        rebuilt[node] = node.reading(tuple(inputs))
    return rebuilt[plan]


def _is_cheaper_to_repeat(rows: Node, readers: list[Node], estimator: Estimator) -> bool:
    if not 1 < len(readers) <= READERS_MAX or not isinstance(before_steps(rows), nodes.Join):
        return False
    tables = _scanned_tables(rows)
    if not tables or (row_count := estimator.rows(rows)) is None:
        return False
    sizes = sorted(map(estimator.known_rows, tables))
    is_filtered = any(isinstance(reader, nodes.Where) for reader in readers)
    is_cheap = is_filtered or sum(sizes[:-1]) <= BUILD_SHARE_MAX * sum(sizes)
    return is_cheap and row_count >= max(ROWS_MIN, KEPT_SHARE_MIN * sum(sizes))


def _scanned_tables(rows: Node) -> list[nodes.Table]:
    """Returns the tables of a small tree of joins and native steps on flat Parquet; none for other rows."""
    tables = []
    visited = [rows]
    for node in visited:  # which grows
        is_step = isinstance(node, nodes.Where | nodes.Select) and all(map(is_native, expressions_of(node)))
        if type(node) is nodes.Table and isinstance(node.form, Parquet) and not node.inner:
            tables.append(node)
        elif not (is_step or isinstance(node, nodes.Join)) or len(visited) > NODES_MAX:
            return []
        visited += node.inputs
    return tables


def _copy_for(reader: Node, rows: Node) -> Node:
    def with_own_scan(node: Node) -> Node:
        if not isinstance(node, nodes.Table):
            return node
        return PrivateSelect(node, selected(node, column_names(node)).columns, reader=reader.digest)

    return nodes.rebuild(rows, with_own_scan)
