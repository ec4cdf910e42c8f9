"""Vector clocks: timestamps that capture causal order and also detect concurrent events.

A timestamp counts, for each node, the events in its own event's causal history. Mattern, "Virtual Time and Global
States of Distributed Systems", 1989, section 4; Fidge, "Timestamps in Message-Passing Systems That Preserve the Partial
Ordering", 1988.
"""

from __future__ import annotations

import enum

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping


class Order(enum.Enum):
    """How two events are related."""

    BEFORE = "before"  # the first may have caused the second
    AFTER = "after"  # the second may have caused the first
    EQUAL = "equal"  # both have the same causal history
    CONCURRENT = "concurrent"  # neither happened before the other


class VectorClock:
    """An immutable vector timestamp. A missing node has a count of 0.

    Args:
        counts: the number of events seen from each node.

    Raises:
        ValueError: a count is below 0.

    Example:
        >>> from mrcore.cluster import VectorClock
        >>> ann = VectorClock().stamp("ann")
        >>> bob = VectorClock().stamp("bob")
        >>> ann.order(bob)
        <Order.CONCURRENT: 'concurrent'>
        >>> ann.order(bob.receive(ann, "bob"))
        <Order.BEFORE: 'before'>
        >>> ann.merge(bob) == VectorClock({"ann": 1, "bob": 1})
        True
    """

    __slots__ = ("_counts",)

    def __init__(self, counts: Mapping[str, int] | None = None) -> None:
        self._counts = {node: count for node, count in sorted((counts or {}).items()) if count}
        if self._counts and min(self._counts.values()) < 0:
            raise ValueError(f"negative event count in a vector clock: {self._counts}")

    def __getitem__(self, node: str) -> int:
        return self._counts.get(node, 0)

    def __iter__(self) -> Iterator[str]:
        return iter(self._counts)

    def __eq__(self, other: object) -> bool:
        return self._counts == other._counts if isinstance(other, VectorClock) else NotImplemented

    def __repr__(self) -> str:
        return f"VectorClock({self._counts})"

    def stamp(self, node: str) -> VectorClock:
        """Returns the timestamp of the next event at a node."""
        return VectorClock(self._counts | {node: self[node] + 1})

    def merge(self, other: VectorClock) -> VectorClock:
        """Returns the element-wise maximum of both timestamps, in time linear in the number of nodes."""
        return VectorClock({node: max(self[node], other[node]) for node in (*self, *other)})

    def receive(self, stamp: VectorClock, node: str) -> VectorClock:
        """Returns the timestamp for the arrival at ``node`` of a message that carries ``stamp``."""
        return self.merge(stamp).stamp(node)

    def order(self, other: VectorClock) -> Order:
        """Returns the causal order of this timestamp relative to another."""
        is_less = any(self[node] < other[node] for node in other)
        is_more = any(self[node] > other[node] for node in self)
        if is_less and is_more:
            return Order.CONCURRENT
        if is_less:
            return Order.BEFORE
        return Order.AFTER if is_more else Order.EQUAL
