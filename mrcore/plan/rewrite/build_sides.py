"""Chooses the build side of a shuffled hash join, whose keys serve as a runtime filter for the other side.

The build side is computed first. Map tasks of the other side then drop unmatched rows before they shuffle them,
which pays off if the build side is selective or small. There are no statistics, so the selectivities are the
defaults of Selinger et al., "Access Path Selection in a Relational Database Management System", SIGMOD 1979, table 1. A
wrong estimate costs time, but never changes the result.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import IS_IN, Call, Col, Lit, entries_of, fold
from mrcore.plan.joins import SPARED
from mrcore.plan.nodes import (
    Explode,
    GroupBy,
    Join,
    Limit,
    Node,
    Order,
    RowIndex,
    Select,
    Table,
    Where,
    cached_in_nodes,
    rebuild,
)
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression

MOST = 0.5  # the highest selectivity of a build side
SMALL = 1 / 16  # of the other side: so small a side costs little, even if its keys filter nothing
EQUAL, LESS, UNKNOWN = 0.1, 1 / 3, 0.5
ROW_BYTES = 100


class _Estimate(NamedTuple):
    """The estimated cardinality of a node."""

    size: float  # bytes of text of the rows
    fraction: float  # of the rows of the files


def choose_build_sides(plan: Node) -> Node:
    """Returns the plan with a build side for each join that benefits from a runtime filter."""

    def change(node: Node) -> Node:
        if not isinstance(node, Join) or node.held:
            return node
        spared = SPARED[node.how]
        left, right, sizes = _estimate(node.left), _estimate(node.right), []
        for side, own, name, other in (("left", left, "right", right), ("right", right, "left", left)):
            if name in spared and (own.fraction <= MOST or 0 < own.size <= SMALL * other.size):
                sizes.append((own.size, side))
        return msgspec.structs.replace(node, first=min(sizes)[1]) if sizes else node

    return rebuild(plan, change)


@cached_in_nodes()
def _estimate(node: Node) -> _Estimate:
    if isinstance(node, Table):
        return _Estimate(node.size or 0, 1)
    if isinstance(node, Join):
        left, right = _estimate(node.left), _estimate(node.right)
        if node.how in ("semi", "anti"):
            return _Estimate(left.size * right.fraction, left.fraction * right.fraction)
        return _Estimate(max(left.size * right.fraction, right.size * left.fraction), left.fraction * right.fraction)
    if isinstance(node, Where):
        size, fraction = _estimate(node.input)
        part = selectivity(node.condition)
        return _Estimate(size * part, fraction * part)
    if isinstance(node, Limit):
        return _Estimate(node.limit * ROW_BYTES, 0)
    if isinstance(node, Select | Explode | GroupBy | Order | RowIndex):
        return _estimate(node.input)
    return _Estimate(0, 1)


def selectivity(condition: Expression) -> float:
    """Returns an estimate of the fraction of rows for which a condition is true."""
    return fold(condition, _of_leaf, _of_call)


def _of_leaf(leaf: Col | Lit) -> float:
    return UNKNOWN if isinstance(leaf, Col) else float(bool(leaf.value))


def _of_call(condition: Call, parts: list[float]) -> float:
    if condition.operation == IS_IN:
        return 1 - (1 - EQUAL) ** len(entries_of(condition.arguments[1]))
    if condition.operation == "and":
        return parts[0] * parts[1]
    if condition.operation == "or":
        return parts[0] + parts[1] - parts[0] * parts[1]
    if condition.operation == "not":
        return 1 - parts[0]
    return {"less": LESS, "choose": UNKNOWN}.get(condition.operation, EQUAL)
