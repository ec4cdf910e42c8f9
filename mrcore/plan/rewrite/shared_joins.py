"""Gives each reader of a large shared join its own copy, where that is cheaper than storing the joined rows.

One consumer's filters and later joins cannot move below rows that other consumers also read. A copy costs another
Parquet scan and the hash tables of the smaller inputs, but is optimized as if its consumer were the only one.

A join gets copies if it keeps most rows of a large Parquet table and has at most three consumers.
"""

from __future__ import annotations

from collections import defaultdict

from mrcore.engine.expr.expressions import is_native
from mrcore.formats.row_form import Parquet
from mrcore.plan import nodes
from mrcore.plan.cardinality import Estimator
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import nodes_with_hidden_order
from mrcore.plan.properties import below_native_steps
from mrcore.plan.rewrite.join_context import expressions_of
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.rewrite.semi_join_reduction import PrivateSelect

READERS_MAX = 3  # with more consumers, as in a loop, storing the rows pays off
NODES_MAX = 32  # the size limit of a copied tree, so that copies of copies stay small
ROWS_MIN = 500_000  # storing fewer rows takes no longer than the added stages
KEPT_SHARE_MIN = 0.5  # the join must keep this fraction of the scanned rows; a more selective join is worth storing
# The smaller tables may hold this fraction of the scanned rows, or more if a consumer has a filter to push down.
BUILD_SHARE_MAX = 0.1


def copy_shared_joins(plan: Node) -> Node:
    """Returns a bounded plan with shared joins copied per consumer where that is cheaper.

    Predicate pushdown must run before this rule, and should run again after it.
    """
    plan_nodes = nodes.walk(plan)
    readers: dict[Node, list[Node]] = defaultdict(list)
    for node in plan_nodes:
        for source in node.inputs:
            readers[source].append(node)
    estimator = Estimator()
    digests_to_copy = {rows.digest for rows in readers if _is_cheaper_to_repeat(rows, readers[rows], estimator)}
    if not digests_to_copy:
        return plan
    digests_to_copy &= nodes_with_hidden_order(plan_nodes)
    rebuilt: dict[Node, Node] = {}
    for node in plan_nodes:
        inputs = [
            _copy_for(node, rebuilt[rows]) if rows.digest in digests_to_copy else rebuilt[rows] for rows in node.inputs
        ]
        rebuilt[node] = node.with_inputs(tuple(inputs))
    return rebuilt[plan]


def _is_cheaper_to_repeat(rows: Node, readers: list[Node], estimator: Estimator) -> bool:
    """Whether running a shared join once per consumer is estimated to be cheaper than storing its rows."""
    if not 1 < len(readers) <= READERS_MAX or not isinstance(below_native_steps(rows), nodes.Join):
        return False
    tables = _scanned_tables(rows)
    if not tables or (row_count := estimator.rows(rows)) is None:
        return False
    sizes = sorted(map(estimator.known_rows, tables))
    is_filtered = any(isinstance(reader, nodes.Where) for reader in readers)
    is_cheap = is_filtered or sum(sizes[:-1]) <= BUILD_SHARE_MAX * sum(sizes)
    return is_cheap and row_count >= max(ROWS_MIN, KEPT_SHARE_MIN * sum(sizes))


def _scanned_tables(rows: Node) -> list[nodes.Table]:
    """Returns the tables of a small tree of joins and native steps over flat Parquet, or ``[]`` for other plans."""
    tables = []
    visited = [rows]
    for node in visited:  # breadth first: the list grows during the loop
        is_step = isinstance(node, nodes.Where | nodes.Select) and all(map(is_native, expressions_of(node)))
        if type(node) is nodes.Table and isinstance(node.form, Parquet) and not node.inner:
            tables.append(node)
        elif not (is_step or isinstance(node, nodes.Join)) or len(visited) > NODES_MAX:
            return []
        visited += node.inputs
    return tables


def _copy_for(reader: Node, rows: Node) -> Node:
    """Returns a copy of the plan ``rows`` that is private to ``reader``, so that it is not merged with others."""

    def with_own_scan(node: Node) -> Node:
        if not isinstance(node, nodes.Table):
            return node
        return PrivateSelect(node, selected(node, column_names(node)).columns, reader=reader.digest)

    return nodes.rebuild(rows, with_own_scan)
