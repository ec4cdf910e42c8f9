"""Keeps the unit of a difference of times for ``dt.total_days()`` and its kin, which go by the type of a number.

They take a float as seconds and an int as days. But the mean of some days is a float, and seconds may be cast to an
int. So a number is followed back through the plan to the subtraction that made it.
"""

from __future__ import annotations

import contextlib

from mrcore.engine.expr.expression_types import type_of
from mrcore.engine.expr.expressions import TIMES, Call, Col, Lit, compact, fold
from mrcore.engine.row_spec import TypesOf
from mrcore.errors import UsageError
from mrcore.plan.nodes import GroupBy, Join, Select, Union
from mrcore.plan.properties import maker_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node


def total_of(rows: Node, call: Call) -> Call | None:
    """Returns what replaces a call of ``dt.total``; None if the type of its argument shows the right unit."""
    value, *options = call.arguments
    found = _subtracted(rows, value), _type(rows, value)
    if found not in (("date", "float"), ("timestamp", "int")):
        return None
    seconds = Call("multiply", (value, Lit(86_400.0 if found[0] == "date" else 1.0)))
    return Call("dt.total_of_seconds", (seconds, *options))


def _type(rows: Node, value: Expression) -> str:
    with contextlib.suppress(UsageError):  # the caller says so
        return type_of(compact(value), TypesOf(schema_of(rows) or {}))
    return ""


def _subtracted(rows: Node, value: Expression) -> str:
    """Returns the type of the times from whose difference a number comes; empty if it comes from none."""
    left, seen = [(rows, value)], set[tuple[bytes, str]]()
    while left:
        node, value = left.pop()
        for part in _parts(node, value):
            if isinstance(part, str):
                return part
            if (node.digest, part.name) not in seen:
                seen.add((node.digest, part.name))
                left += _sources(maker_of(node), part)
    return ""


def _parts(rows: Node, value: Expression) -> list[str | Col]:
    """Returns the types of the times that an expression subtracts, and the other columns that it computes with."""

    def of_call(call: Call, arguments: list[list[str | Col]]) -> list[str | Col]:
        kinds = [_type(rows, one) for one in call.arguments] if call.operation == "subtract" else [""]
        if all(kind in TIMES for kind in kinds):
            return ["timestamp" if "timestamp" in kinds else "date"]
        taken = [] if call.operation.startswith("dt.") else arguments[call.operation == "choose" :]
        return list(dict.fromkeys([part for parts in taken for part in parts]))

    return fold(compact(value), lambda leaf: [leaf] if isinstance(leaf, Col) else [], of_call)


def _sources(node: Node, column: Col) -> list[tuple[Node, Expression]]:
    """Returns what a node makes a column of."""
    if isinstance(node, Select):
        made = dict(node.columns).get(column.name, column)
        return [] if callable(made) else [(node.input, made)]
    if isinstance(node, GroupBy):
        names = [one.column for one in node.aggregates if one.name == column.name] or [column.name]
        return [(node.input, Col(names[0]))]
    if isinstance(node, Join):
        sides = [side for side in node.inputs if column.name in (schema_of(side) or ())]
        return [(sides[0], column) if sides else (node.right, Col(column.name.removesuffix(node.suffix)))]
    return [(one, column) for one in node.inputs] if isinstance(node, Union) else []
