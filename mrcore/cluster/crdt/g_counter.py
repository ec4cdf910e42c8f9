"""A counter that only grows: each replica counts for itself, and the value is the sum.

A delta carries its replica's total count rather than the increment. So it may arrive twice, and a later delta makes up
for a lost one.
"""

from __future__ import annotations

from typing import Self

import msgspec

from mrcore.cluster.crdt.lattice import NUMBER_MAX, Lattice, Natural, Positive, Replica

_NOT_PRUNED = (0, 0)


class _Form(msgspec.Struct, array_like=True, frozen=True, tag="g-counter"):
    pruned: tuple[Natural, Natural]
    counts: list[tuple[Replica, Positive]]


class GCounter(Lattice):
    """A counter that only grows.

    Example:
        >>> from mrcore.cluster import GCounter, Replica
        >>> here = GCounter()
        >>> delta = here.add(Replica(1, "ann"), 2)
        >>> here.join(GCounter().add(Replica(1, "bob"), 3))
        True
        >>> here.decode(here.encode()).value()
        5
    """

    __slots__ = ("_counts", "_pruned")

    def __init__(self) -> None:
        self._counts: dict[Replica, int] = {}
        self._pruned = _NOT_PRUNED  # (the incarnation below which replicas are pruned, the sum of their counts)

    def add(self, replica: Replica, amount: int = 1) -> Self:
        """Adds ``amount`` to the counter and returns the delta.

        Raises:
            ValueError: the amount is negative, the count would overflow, or the replica was pruned.
        """
        counts = self._counts
        count = counts.get(replica, 0) + amount
        if amount < 0 or count > NUMBER_MAX or replica.incarnation < self._pruned[0]:
            raise ValueError(
                f"{replica} cannot add {amount} to a grow-only counter: the amount is negative, the count would "
                "overflow, or the replica was pruned"
            )
        delta = type(self)()
        delta._pruned = self._pruned
        if count:
            counts[replica] = count
            delta._counts[replica] = count
        return delta

    def join(self, other: Self, /) -> bool:
        """Merges the counts of ``other``, ignoring replicas that were pruned here."""
        counts = self._counts
        if other._pruned > self._pruned:
            self._drop_pruned_replicas(other._pruned)
        pruned_below = self._pruned[0]
        for replica, count in other._counts.items():
            if count > counts.get(replica, 0) and replica[0] >= pruned_below:
                counts[replica] = count
        return True

    def value(self) -> int:
        """Returns the sum of all replicas' counts."""
        return self._pruned[1] + sum(self._counts.values())

    def prune(self, incarnation: int) -> None:
        """Keeps only the sum of the replicas with a smaller incarnation, which have left permanently.

        The preconditions are those of :meth:`mrcore.cluster.crdt.causal.Causal.prune`.
        """
        if incarnation > self._pruned[0]:
            pruned_total = sum(count for replica, count in self._counts.items() if replica.incarnation < incarnation)
            # Only forged counts can reach NUMBER_MAX.
            self._drop_pruned_replicas((incarnation, min(self._pruned[1] + pruned_total, NUMBER_MAX)))

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        return msgspec.msgpack.encode(_Form(self._pruned, sorted(self._counts.items())))

    def _parse_state(self, data: bytes) -> Self:
        form = msgspec.msgpack.decode(data, type=_Form)
        state = type(self)()
        state._pruned = form.pruned
        state._counts = dict(form.counts)
        if any(replica.incarnation < form.pruned[0] for replica in state._counts):
            raise ValueError("the state has a count for a pruned replica")
        return state

    def _drop_pruned_replicas(self, pruned: tuple[int, int]) -> None:
        """Stores a new (incarnation, pruned total) pair, and drops the counts of replicas below that incarnation."""
        self._pruned = pruned
        for replica in [replica for replica in self._counts if replica.incarnation < pruned[0]]:
            del self._counts[replica]
