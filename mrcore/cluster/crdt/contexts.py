"""Causal contexts: the set of updates that a state has seen, which may arrive in any order.

Each update that adds an entry has a *dot*: the replica that made it, and its sequence number there, starting at 1. A
context consists of a version vector, which records the number up to which all dots of a replica were seen, and a
*cloud* of individual dots beyond that. Without the cloud, a delta that overtakes another would mark both as seen. The
term is from Almeida, Shoker and Baquero, "Delta State Replicated Data Types", JPDC 111, 2018, the part on causal CRDTs.

      a: 1 2 3 4 5 . 7      vector  a: 5       cloud  a.7
      b: 1 2                        b: 2

The vector grows with each incarnation of each node, so a context can be *pruned*: all dots of incarnations below a
number count as seen.
"""

from __future__ import annotations

from mrcore.cluster.crdt.lattice import NUMBER_MAX, Replica

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

Dot = tuple[Replica, int]


class DotContext:
    """The dots (update IDs) that a state has seen.

    Attributes:
        counts: the version vector.
        cloud: a dict whose keys are the dots beyond the vector; a dot that directly follows the vector is merged into
            it.
        pruned_below: replicas with a smaller incarnation have left, and all their dots count as seen.
    """

    __slots__ = ("cloud", "counts", "pruned_below")

    def __init__(self) -> None:
        self.counts: dict[Replica, int] = {}
        self.cloud: dict[Dot, None] = {}
        self.pruned_below = 0

    def __contains__(self, dot: Dot) -> bool:
        replica, number = dot
        return number <= self.counts.get(replica, 0) or dot in self.cloud or replica.incarnation < self.pruned_below

    def __len__(self) -> int:
        """Returns the number of stored entries, which determines the size of the context."""
        return len(self.counts) + len(self.cloud)

    def next_dot(self, replica: Replica) -> Dot:
        """Returns the dot (update ID) for a replica's next update. All its earlier dots must be in this context.

        Raises:
            ValueError: the replica needs a new incarnation. It was pruned, or it restarted without its state and other
                replicas have updates from it that it has lost.
        """
        number = self.counts.get(replica, 0) + 1
        is_reused = any(other == replica for other, _ in self.cloud)
        if is_reused or replica.incarnation < self.pruned_below or number > NUMBER_MAX:
            raise ValueError(
                f"{replica} needs a new incarnation: it has lost updates that other replicas have, or it was pruned"
            )
        return replica, number

    def add(self, dot: Dot) -> None:
        """Marks a dot, the (replica, sequence number) ID of an update, as seen.

        A dot that follows a gap is kept in ``cloud`` until the gap is filled.
        """
        if dot in self:
            return
        replica, number = dot
        if number > self.counts.get(replica, 0) + 1:
            self.cloud[dot] = None
            return
        while (replica, number + 1) in self.cloud:
            number += 1
            del self.cloud[replica, number]
        self.counts[replica] = number

    def join(self, other: DotContext) -> None:
        """Marks all dots (update IDs) of the other context as seen."""
        if other.pruned_below > self.pruned_below:
            self.prune(other.pruned_below)
        has_advanced = False
        for replica, count in other.counts.items():
            if count > self.counts.get(replica, 0) and replica.incarnation >= self.pruned_below:
                self.counts[replica] = count
                has_advanced = True
        if has_advanced and self.cloud:
            cloud_dots = sorted(self.cloud)
            self.cloud = {}
            for dot in cloud_dots:
                self.add(dot)
        for dot in sorted(other.cloud):
            self.add(dot)

    def among(self, dots: Mapping[Dot, object]) -> list[Dot]:
        """Returns the update IDs in ``dots`` that this context has seen. Iterates over the smaller side if it can."""
        if self.pruned_below or sum(self.counts.values()) + len(self.cloud) > len(dots):
            return [dot for dot in dots if dot in self]
        vector = [(replica, number) for replica, count in self.counts.items() for number in range(1, count + 1)]
        return [dot for dot in (*vector, *self.cloud) if dot in dots]

    def prune(self, incarnation: int) -> None:
        """Forgets the replicas with a smaller incarnation: all their updates count as seen from now on."""
        self.pruned_below = max(self.pruned_below, incarnation)
        self.counts = {replica: count for replica, count in self.counts.items() if replica[0] >= self.pruned_below}
        self.cloud = {dot: None for dot in self.cloud if dot[0].incarnation >= self.pruned_below}
