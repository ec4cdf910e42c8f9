"""Chooses the side of a join that is shuffled first, if that is worth it.

Its keys are known then, so the tasks of the other side leave out the rows that have no partner before they sort and
write them. That pays if the first side has few rows after its conditions. Nobody has counted them yet, so the fractions
are the guesses of Selinger et al., "Access Path Selection in a Relational Database Management System", SIGMOD 1979,
table 1. A wrong guess costs time, and changes nothing in the result.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.engine.expr.expressions import IS_IN, Call, Col, Lit, entries_of, fold
from mrcore.plan.joins import SPARED
from mrcore.plan.nodes import GroupBy, Join, Limit, Node, Order, Select, Table, Where, cached_in_nodes, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression

MOST = 0.5  # of the rows of the first side's files, how many may be left
EQUAL, LESS, UNKNOWN = 0.1, 1 / 3, 0.5
ROW_BYTES = 100


class _Guess(NamedTuple):
    size: float  # bytes of text of the rows
    fraction: float  # of the rows of the files


def choose_build_sides(plan: Node) -> Node:
    """Returns the plan in which joins say which of their sides is to be shuffled first."""

    def change(node: Node) -> Node:
        if not isinstance(node, Join) or node.held:
            return node
        spared = SPARED[node.how]
        sides = [("left", node.left)] * ("right" in spared) + [("right", node.right)] * ("left" in spared)
        guesses = [(guess.size, side) for side, below in sides if (guess := _guess(below)).fraction <= MOST]
        return msgspec.structs.replace(node, first=min(guesses)[1]) if guesses else node

    return rebuild(plan, change)


@cached_in_nodes()
def _guess(node: Node) -> _Guess:
    if isinstance(node, Table):
        return _Guess(node.size or 0, 1)
    if isinstance(node, Join):
        left, right = _guess(node.left), _guess(node.right)
        if node.how in ("semi", "anti"):
            return _Guess(left.size * right.fraction, left.fraction * right.fraction)
        return _Guess(max(left.size * right.fraction, right.size * left.fraction), left.fraction * right.fraction)
    if isinstance(node, Where):
        size, fraction = _guess(node.input)
        part = selectivity(node.condition)
        return _Guess(size * part, fraction * part)
    if isinstance(node, Limit):
        return _Guess(node.limit * ROW_BYTES, 0)
    if isinstance(node, Select | GroupBy | Order):
        return _guess(node.input)
    return _Guess(0, 1)


def selectivity(condition: Expression) -> float:
    """Returns a guess of the fraction of rows for which a condition is true."""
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
