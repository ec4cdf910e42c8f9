"""Has map tasks shuffle all their values, for ``mrcore run --combiner off``, which shows what a combiner is worth."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.plan.nodes import Counting, Group, Node, Postings, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.aggregates import Aggregation


class Late:
    """An aggregate that stores values as they are, and folds them only for its result."""

    native = None
    ones = False

    def __init__(self, aggregate: Aggregation) -> None:
        self._aggregate = aggregate

    def fold(self, values: Iterable[Any], /) -> Iterable[Any]:
        """Returns the values themselves."""
        return values

    def result(self, stored: Iterable[Any], /) -> Any:
        """Returns what the aggregate makes of all values of a key."""
        return self._aggregate.result(self._aggregate.fold(stored))

    def __repr__(self) -> str:
        return f"{self._aggregate!r} of all values"


def without_combiners(plan: Node) -> Node:
    """Returns the plan without the combiners of pairs. Kernels that count words or group rows stay as they are."""

    def change(node: Node) -> Node:
        if not isinstance(node, Group) or isinstance(node.aggregate, Counting | Postings | Late):
            return node
        late = None if node.aggregate is None else Late(node.aggregate)
        return msgspec.structs.replace(node, aggregate=late, combine=None)

    return rebuild(plan, change)
