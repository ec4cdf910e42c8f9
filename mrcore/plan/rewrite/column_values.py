"""Rewrites ``distinct()`` and ``count()`` on a column's values as native row aggregations.

``field("k").count()`` equals ``group_by("k").agg(count())`` with its rows converted to pairs. This holds only for types
that compare and sort alike in both forms: the floats 0.0 and -0.0 are one group, but two elements. Dates and similar
types cannot be keys in the Python tier, so they are always rewritten.
"""

from __future__ import annotations

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import INT_MAX, Call, Col, Lit
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.nodes import (
    Apply,
    Counting,
    Distinct,
    Group,
    GroupBy,
    Join,
    Limit,
    Node,
    Order,
    RowBatches,
    Size,
    Sort,
    Table,
    Where,
    rebuild,
)
from mrcore.plan.properties import below_native_steps, fields_of

_TYPES = ("int", "string", "date", "timestamp", "bool", "binary", *DECIMALS)
_COUNT = f"{HIDDEN}count"


def group_values(plan: Node) -> Node:
    """Returns a plan that uses row aggregations to find or count the distinct values of a column."""

    def change(node: Node) -> Node:
        below = node.inputs[0] if len(node.inputs) == 1 else None
        if not isinstance(below, Apply):
            return node
        from mrcore.engine.functions.row_functions import ColumnOf, PairOf

        if isinstance(below.code, PairOf):
            return _rewrite_on_counts(node, below, below.code.name)
        if isinstance(below.code, ColumnOf):
            return _rewrite_on_values(node, below, below.code.name)
        return node

    return rebuild(plan, change)


def _rewrite_on_values(node: Node, values: Apply, name: str) -> Node:
    """Rewrites ``size()``, ``distinct()`` or ``count()`` of ``field(name)`` to work on the rows, if possible."""
    rows = values.input
    types = {column.name: column.type for column in fields_of(rows) or ()}
    is_native = isinstance(below_native_steps(rows), Table | Join | GroupBy | RowBatches)
    if not is_native and types.get(name) in ("int", "string", None):  # the Python tier handles these types too
        return node
    if isinstance(node, Size) and types.get(name) in PLAIN_TYPES:
        return node.with_inputs((_without_nulls(rows, name),))
    if types.get(name) not in _TYPES:
        return node
    if isinstance(node, Distinct) and not node.approx:
        return values.with_inputs((_groups(rows, name, 0),))
    if isinstance(node, Group) and isinstance(node.aggregate, Counting) and node.aggregate.least <= INT_MAX:
        from mrcore.engine.functions.row_functions import PairOf

        if node == Group(values, node.aggregate):  # no other options are set
            return Apply(_groups(rows, name, node.aggregate.least), "flat_map", PairOf(name, _COUNT))
    return node


def _rewrite_on_counts(node: Node, pairs: Apply, name: str) -> Node:
    """Moves ``top()`` or ``size()`` below the step that converts counted rows to pairs."""
    if isinstance(node, Sort):
        return pairs.with_inputs((Limit(Order(pairs.input, ((_COUNT, True), (name, False))), node.limit),))
    return node.with_inputs(pairs.inputs) if isinstance(node, Size) else node


def _without_nulls(rows: Node, name: str) -> Node:
    return Where(rows, Call("not", (Call("is_null", (Col(name),)),)))


def _groups(rows: Node, name: str, min_count: int) -> Node:
    """Returns a plan with a row per distinct non-null value, counted and filtered unless ``min_count`` is 0."""
    groups = GroupBy(_without_nulls(rows, name), (name,), (RowAggregate(_COUNT, "count"),) if min_count else ())
    return Where(groups, Call("not", (Call("less", (Col(_COUNT), Lit(min_count))),))) if min_count > 1 else groups
