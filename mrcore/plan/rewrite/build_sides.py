"""Chooses the build side of a shuffled hash join, whose keys serve as a runtime filter for the other side.

The build side is computed first. Map tasks of the other side then drop unmatched rows before they shuffle them,
which pays off if the build side is selective or small. The choice reads no statistics, so it takes the default
selectivities. A wrong estimate costs time, but never changes the result.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.plan.joins import SPARED
from mrcore.plan.nodes import (
    Explode,
    GroupBy,
    Join,
    Limit,
    Node,
    Order,
    Over,
    RowIndex,
    Select,
    Table,
    Where,
    cached_in_nodes,
    rebuild,
)
from mrcore.plan.selectivity import selectivity

MOST = 0.5  # the highest selectivity of a build side
SMALL = 1 / 16  # of the other side: so small a side costs little, even if its keys filter nothing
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
        left = _estimate(node.left)
        right = _estimate(node.right)
        sizes = []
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
        left = _estimate(node.left)
        right = _estimate(node.right)
        if node.how in ("semi", "anti"):
            return _Estimate(left.size * right.fraction, left.fraction * right.fraction)
        return _Estimate(max(left.size * right.fraction, right.size * left.fraction), left.fraction * right.fraction)
    if isinstance(node, Where):
        size, fraction = _estimate(node.input)
        part = selectivity(node.condition)
        return _Estimate(size * part, fraction * part)
    if isinstance(node, Limit):
        return _Estimate(node.limit * ROW_BYTES, 0)
    if isinstance(node, Select | Explode | GroupBy | Order | Over | RowIndex):
        return _estimate(node.inputs[0])
    return _Estimate(0, 1)
