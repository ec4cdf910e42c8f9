"""Cardinality estimation: the row count of a plan node, and the number of distinct values in a column.

Files do not record distinct counts. A column is therefore assumed to have as many distinct values as its row count and
value range allow. In a join, the key column with fewer distinct values is assumed to be the primary key that the other
column references.

These assumptions err on the safe side: a join with a short list of ids is not treated as a filter. Rows are not
sampled, because the driver would have to load the kernels, which takes as long as a small query.
"""

from __future__ import annotations

import math

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.plan import nodes
from mrcore.plan.joins import right_output_names
from mrcore.plan.properties import columns_of
from mrcore.plan.selectivity import selectivity
from mrcore.plan.table_statistics import statistics_of_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Node
    from mrcore.plan.table_statistics import Bounds, TableStatistics

DEPTH_MAX = 48  # a column is traced back to its files through at most this many nodes
ANTI_MIN = 0.1  # an anti join is assumed to keep at least this fraction of its rows
_KEEPS_ROWS = nodes.Select | nodes.Order | nodes.Checkpoint | nodes.Cache | nodes.RowIndex


class ColumnEstimate(NamedTuple):
    """The estimated statistics of a column.

    Attributes:
        domain: the number of distinct values in the files.
        distinct: the number of distinct values that remain after filters and joins.
        bounds: the minimum and maximum value, if known.
    """

    domain: float
    distinct: float
    bounds: Bounds | None = None


class Estimator:
    """Computes and caches the estimates for one plan. Parquet footers are read on first use."""

    def __init__(self) -> None:
        self._rows: dict[bytes, float | None] = {}
        self._values: dict[tuple[bytes, str], ColumnEstimate] = {}
        self._tables: dict[bytes, TableStatistics] = {}

    def rows(self, node: Node) -> float | None:
        """Returns a node's estimated row count, at least 1, or None if it depends on a user function or a pipe."""
        stack = [node]
        while node.digest not in self._rows:
            if missing := [source for source in stack[-1].inputs if source.digest not in self._rows]:
                stack += missing
            elif (top := stack.pop()).digest not in self._rows:
                count = self._count(top)
                self._rows[top.digest] = None if count is None else max(1.0, count)
        return self._rows[node.digest]

    def values(self, node: Node, name: str, depth: int = 0) -> ColumnEstimate:
        """Returns the estimate for a column of a node whose :meth:`rows` are known."""
        if (node.digest, name) not in self._values:
            self._values[node.digest, name] = self._trace(node, name, depth)
        return self._values[node.digest, name]

    def known_rows(self, node: Node) -> float:
        """Returns the estimated row count of a node for which :meth:`rows` is not None."""
        rows = self.rows(node)
        assert rows is not None
        return rows

    def _count(self, node: Node) -> float | None:
        """Estimates a node's row count from the cached estimates of its inputs. Returns None if it is unknown."""
        if isinstance(node, nodes.Table):
            self._tables[node.digest] = statistics_of_table(node)
            return self._tables[node.digest].rows
        if not node.inputs or any(self._rows[source.digest] is None for source in node.inputs):
            return None
        rows = sum(map(self.known_rows, node.inputs))
        match node:
            case nodes.Where():
                return rows * selectivity(node.condition, lambda name: self.values(node.input, name).bounds)
            case nodes.GroupBy():
                return min(rows, math.prod(self.values(node.input, name).distinct for name in node.by))
            case nodes.Limit():
                return min(rows, node.limit)
            case nodes.Over():
                return self.known_rows(node.inputs[0])
            case nodes.Join():
                return self._count_joined(node)
        return rows if isinstance(node, _KEEPS_ROWS | nodes.Union) else None

    def _count_joined(self, join: nodes.Join) -> float:
        """Estimates the number of rows that a join outputs."""
        left_rows, right_rows = map(self.known_rows, join.inputs)
        key_estimates = [
            (self.values(join.left, left_key), self.values(join.right, right_key))
            for left_key, right_key in zip(join.left_on, join.right_on, strict=True)
        ]
        domains = [min(left.domain, right.domain) for left, right in key_estimates]
        if join.how in ("semi", "anti"):
            matched_fraction = min(right.distinct / max(left.domain, right.domain) for left, right in key_estimates)
            return left_rows * share_kept(join.how, matched_fraction)
        # Key columns are seldom independent, so use only the column with the most distinct values.
        rows = left_rows * right_rows / max(domains, default=1.0)
        if len(domains) > 1:
            rows = min(rows, max(left_rows, right_rows))
        min_rows_by_kind = {"left": left_rows, "right": right_rows, "outer": max(left_rows, right_rows)}
        return max(rows, min_rows_by_kind.get(join.how, 0.0))

    def _trace(self, node: Node, name: str, depth: int) -> ColumnEstimate:
        """Returns the estimate for a column by tracing it back to its table. ``depth`` counts the nodes passed."""
        rows = self.known_rows(node)
        if isinstance(node, nodes.Table):
            column = next((column for column in node.columns if column.name == name), None)
            bounds = None if column is None else self._tables[node.digest].bounds(column)
            domain = rows if bounds is None else min(rows, bounds[1] - bounds[0] + 1)
            return ColumnEstimate(domain, domain, bounds)
        origin = _origin_of(node, name) if depth < DEPTH_MAX else None
        if origin is None:
            return ColumnEstimate(rows, rows)
        source, source_name = origin
        values = self.values(source, source_name, depth + 1)
        distinct = min(values.distinct, rows)
        if isinstance(node, nodes.Where | nodes.Join):
            distinct = distinct_remaining(values.distinct, self.known_rows(source), rows)
        if isinstance(node, nodes.Join) and node.how in ("inner", "semi") and name in node.left_on:
            right_key = self.values(node.right, node.right_on[node.left_on.index(name)], depth + 1)
            return ColumnEstimate(
                min(values.domain, right_key.domain), min(distinct, right_key.distinct), values.bounds
            )
        return values._replace(distinct=distinct)


def distinct_remaining(distinct: float, rows_before: float, rows_after: float) -> float:
    """Returns how many distinct values remain in a random selection of rows (Cardenas, CACM 18(5), 1975)."""
    if rows_after >= rows_before:
        return distinct
    share_missed: float = (1 - rows_after / rows_before) ** (rows_before / distinct)
    return max(1.0, distinct * (1 - share_missed))


def share_kept(how: str, share_matched: float) -> float:
    """Returns the fraction of its left rows that a semi or anti join keeps."""
    return min(1.0, share_matched) if how == "semi" else max(ANTI_MIN, 1 - share_matched)


def _origin_of(node: Node, name: str) -> tuple[Node, str] | None:
    """Returns the input node and column from which column ``name`` is copied, or None if it is computed."""
    if isinstance(node, nodes.Select):
        value = dict(node.columns).get(name, Col(name))
        return (node.input, value.name) if isinstance(value, Col) else None
    if isinstance(node, nodes.GroupBy):
        return (node.input, name) if name in node.by else None
    if isinstance(node, nodes.Over):
        return (node.inputs[0], name) if name in node.step.kept else None
    if isinstance(node, nodes.Join):
        left, right = [[column.name for column in columns_of(side) or ()] for side in node.inputs]
        return (
            (node.left, name)
            if name in left
            else (node.right, dict(right_output_names(node, left, right)).get(name, name))
        )
    return (node.inputs[0], name) if len(node.inputs) == 1 else None
