"""A counter that goes up and down, stored as the difference of two grow-only counters."""

from __future__ import annotations

from typing import Self

import msgspec

from mrcore.cluster.crdt.g_counter import GCounter
from mrcore.cluster.crdt.lattice import Lattice, Replica


class _Form(msgspec.Struct, array_like=True, frozen=True, tag="pn-counter"):
    ups: bytes
    downs: bytes


class PNCounter(Lattice):
    """A counter that goes up and down.

    Example:
        >>> from mrcore.cluster import PNCounter, Replica
        >>> here = PNCounter()
        >>> delta = here.add(Replica(1, "ann"), 2)
        >>> here.join(PNCounter().add(Replica(1, "bob"), -3))
        True
        >>> here.value()
        -1
    """

    __slots__ = ("_downs", "_ups")

    def __init__(self) -> None:
        self._ups = GCounter()
        self._downs = GCounter()

    def add(self, replica: Replica, amount: int = 1) -> Self:
        """Adds ``amount``, which may be negative, and returns the delta.

        Raises:
            ValueError: the count would overflow, or the replica was pruned.
        """
        delta = type(self)()
        if amount < 0:
            delta._downs = self._downs.add(replica, -amount)
        else:
            delta._ups = self._ups.add(replica, amount)
        return delta

    def join(self, other: Self, /) -> bool:
        """Merges the counts of ``other``, ignoring replicas that were pruned here."""
        return self._ups.join(other._ups) and self._downs.join(other._downs)

    def value(self) -> int:
        """Returns the sum of the increments minus the sum of the decrements."""
        return self._ups.value() - self._downs.value()

    def prune(self, incarnation: int) -> None:
        """Keeps only the sums of replicas that have left, like :meth:`GCounter.prune`."""
        self._ups.prune(incarnation)
        self._downs.prune(incarnation)

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        return msgspec.msgpack.encode(_Form(self._ups.encode(), self._downs.encode()))

    def _parse_state(self, data: bytes) -> Self:
        form = msgspec.msgpack.decode(data, type=_Form)
        state = type(self)()
        state._ups = self._ups._parse_state(form.ups)
        state._downs = self._downs._parse_state(form.downs)
        return state
