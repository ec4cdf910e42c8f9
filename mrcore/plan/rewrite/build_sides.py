"""Chooses the build side of a shuffled hash join, whose keys serve as a runtime filter for the other side.

The build side is computed first. Map tasks of the other side then drop unmatched rows before they shuffle them,
which pays off if the build side is selective or small. The choice reads no statistics, so it takes the default
selectivities. A wrong estimate costs time, but never changes the result.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.plan.joins import FILTERABLE_SIDES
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

BUILD_SELECTIVITY_MAX = 0.5  # a side that keeps at most this fraction of its rows qualifies as the build side
BUILD_SIZE_RATIO_MAX = 1 / 16  # a side this small relative to the other is cheap, even if its keys filter nothing
ROW_BYTES = 100


class _Estimate(NamedTuple):
    """The estimated cardinality of a node."""

    size: float  # the size of the rows as text, in bytes
    fraction: float  # the fraction of the scanned rows that remain


def choose_build_sides(plan: Node) -> Node:
    """Returns the plan with a build side for each join that benefits from a runtime filter."""

    def change(node: Node) -> Node:
        if not isinstance(node, Join) or node.held:
            return node
        filterable_sides = FILTERABLE_SIDES[node.how]
        left = _estimate(node.left)
        right = _estimate(node.right)
        candidates = []
        for build_side, build, probe_side, probe in (("left", left, "right", right), ("right", right, "left", left)):
            if probe_side in filterable_sides and (
                build.fraction <= BUILD_SELECTIVITY_MAX or 0 < build.size <= BUILD_SIZE_RATIO_MAX * probe.size
            ):
                candidates.append((build.size, build_side))
        return msgspec.structs.replace(node, first=min(candidates)[1]) if candidates else node

    return rebuild(plan, change)


@cached_in_nodes()
def _estimate(node: Node) -> _Estimate:
    """Estimates a node's size and selectivity from file sizes and default selectivities."""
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
        pass_rate = selectivity(node.condition)
        return _Estimate(size * pass_rate, fraction * pass_rate)
    if isinstance(node, Limit):
        return _Estimate(node.limit * ROW_BYTES, 0)
    if isinstance(node, Select | Explode | GroupBy | Order | Over | RowIndex):
        return _estimate(node.inputs[0])
    return _Estimate(0, 1)
