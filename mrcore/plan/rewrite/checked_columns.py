"""Projection pushdown for a job with ``skip_bad``, whose result depends on which columns it reads and computes.

CSV and JSON values are validated only in the columns that are read, and a row is skipped if an expression fails on it.
Removing a column or an expression would bring skipped rows back. Such a job therefore reads every CSV or JSON column
that a step names or stores, and computes every expression that may fail.
"""

from __future__ import annotations

from mrcore.formats.row_form import Columnar, Csv
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.rewrite.projection_pushdown import ProjectionPushdown
from mrcore.plan.rewrite.purity import PurityProver


class CheckingProjectionPushdown(ProjectionPushdown):
    """Projection pushdown that keeps every column and expression which could cause a row to be skipped."""

    def __init__(self, plan: Node) -> None:
        super().__init__(plan)
        self._prover = PurityProver()

    def _projects_inputs(self, node: Node) -> bool:
        """Whether unused columns may be removed from a node's inputs without bringing skipped rows back."""
        if isinstance(node, nodes.Union | nodes.Limit | nodes.Over | nodes.Size | nodes.Apply) and _text_forms(node):
            return False
        if isinstance(node, nodes.RowIndex | nodes.Slice) and Csv in _text_forms(node):
            return False
        return super()._projects_inputs(node)

    def _keeps_fields(self, node: Node) -> bool:
        return super()._keeps_fields(node) and not _text_forms(node)

    def _is_stored_for_readers(self, node: Node) -> bool:
        return super()._is_stored_for_readers(node) and not _text_forms(node)

    def _reads_no_column(self, node: Node) -> bool:
        return super()._reads_no_column(node) and not (isinstance(node, nodes.Sample) and _text_forms(node))

    def _pruned(self, node: Node, names: set[str]) -> Node:
        """Returns the node reduced to the columns ``names``, but keeping anything that could make a row be skipped."""
        # An aggregation computes only the inputs of its aggregates, so removing one would remove its input expression.
        if _text_forms(node) or isinstance(node, nodes.GroupBy):
            return node
        if isinstance(node, nodes.Select):
            impure = [name for name, value in node.columns if not self._prover.is_pure(value, node.input)]
            return super()._pruned(node, names.union(impure) if impure else names)
        return super()._pruned(node, names)

    def _is_unused(self, node: Node, names: set[str]) -> bool:
        return False  # without the operator, a later aggregation would prune the expressions before it


@nodes.cached_in_nodes()
def _text_forms(node: Node) -> frozenset[type]:
    """Returns the format classes of all non-columnar tables (CSV and JSON) that feed a node."""
    if isinstance(node, nodes.Table) and not isinstance(node.form, Columnar):
        return frozenset([type(node.form)])
    return frozenset().union(*map(_text_forms, node.inputs))
