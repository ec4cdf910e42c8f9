"""Disables combiners for ``mrcore run --combiner off``, which lets users measure how much a combiner saves."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.plan.nodes import Counting, Group, Node, Postings, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.aggregates import Aggregation


class Late:
    """Wraps an aggregate so that it keeps all values, and folds them only when the result is computed."""

    native = None
    ones = False

    def __init__(self, aggregate: Aggregation) -> None:
        self._aggregate = aggregate

    def fold(self, values: Iterable[Any], /) -> Iterable[Any]:
        """Returns the values themselves."""
        return values

    def result(self, stored: Iterable[Any], /) -> Any:
        """Returns the wrapped aggregate's result for all values of a key."""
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
