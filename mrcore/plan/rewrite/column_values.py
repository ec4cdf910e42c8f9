"""Has native code find the different values of a column, and count them: as groups of rows.

``field("k").count()`` is ``group_by("k").agg(count())`` whose rows become pairs. This holds for types whose values are
equal and sorted alike in both. The floats 0.0 and -0.0 are one group, but two elements. Functions do not take dates
and their like as keys, so these are always grouped.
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
from mrcore.plan.properties import before_steps, fields_of

_TYPES = ("int", "string", "date", "timestamp", "bool", "binary", *DECIMALS)
_COUNT = f"{HIDDEN}count"


def group_values(plan: Node) -> Node:
    """Returns the plan with groups of rows in place of the different values of their columns."""

    def change(node: Node) -> Node:
        below = node.inputs[0] if len(node.inputs) == 1 else None
        if not isinstance(below, Apply):
            return node
        from mrcore.engine.functions.row_functions import ColumnOf, PairOf

        if isinstance(below.code, PairOf):
            return _behind_counts(node, below, below.code.name)
        if isinstance(below.code, ColumnOf):
            return _behind_values(node, below, below.code.name)
        return node

    return rebuild(plan, change)


def _behind_values(node: Node, values: Apply, name: str) -> Node:
    rows = values.input
    known = {column.name: column.type for column in fields_of(rows) or ()}
    is_native = isinstance(before_steps(rows), Table | Join | GroupBy | RowBatches)
    if not is_native and known.get(name) in ("int", "string", None):  # functions can do that, too
        return node
    if isinstance(node, Size) and known.get(name) in PLAIN_TYPES:
        return node.reading((_without_nulls(rows, name),))
    if known.get(name) not in _TYPES:
        return node
    if isinstance(node, Distinct) and not node.approx:
        return values.reading((_groups(rows, name, 0),))
    if isinstance(node, Group) and isinstance(node.aggregate, Counting) and node.aggregate.least <= INT_MAX:
        from mrcore.engine.functions.row_functions import PairOf

        if node == Group(values, node.aggregate):  # without other fields
            return Apply(_groups(rows, name, node.aggregate.least), "flat_map", PairOf(name, _COUNT))
    return node


def _behind_counts(node: Node, pairs: Apply, name: str) -> Node:
    if isinstance(node, Sort):
        return pairs.reading((Limit(Order(pairs.input, ((_COUNT, True), (name, False))), node.limit),))
    return node.reading(pairs.inputs) if isinstance(node, Size) else node


def _without_nulls(rows: Node, name: str) -> Node:
    return Where(rows, Call("not", (Call("is_null", (Col(name),)),)))


def _groups(rows: Node, name: str, least: int) -> Node:
    """Returns a row for each value that is no null, with their number if ``least`` is not 0."""
    groups = GroupBy(_without_nulls(rows, name), (name,), (RowAggregate(_COUNT, "count"),) if least else ())
    return Where(groups, Call("not", (Call("less", (Col(_COUNT), Lit(least))),))) if least > 1 else groups
