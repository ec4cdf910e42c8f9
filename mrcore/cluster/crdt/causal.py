"""The base of CRDTs that support removal: each live entry is tagged with the dot (update ID) that added it.

If one state has a dot and another lacks it, the dot is either new to the second state or was removed there, and that
state's causal context shows which. So removals need no tombstones. Sets, registers and maps share this join and differ
only in which entries an update replaces. For sets it is the join of Bieniusa et al., "An optimized conflict-free
replicated set", INRIA RR-8083, 2012. Almeida, Shoker and Baquero, "Delta State Replicated Data Types", JPDC 111, 2018,
extend it to deltas and maps.
"""

from __future__ import annotations

from typing import Any, Self

import msgspec

from mrcore.cluster.crdt.contexts import Dot, DotContext
from mrcore.cluster.crdt.lattice import Lattice, Natural, Positive, Replica, Value, read_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

Path = tuple[Value, ...]
"""The entry that a dot tags: a set element or register value, preceded by the keys of any enclosing maps."""


class _Form(msgspec.Struct, array_like=True, frozen=True):
    """The wire format of a state. Each replica is listed once, and then referred to by its index in ``replicas``."""

    kind: str
    pruned_below: Natural
    replicas: list[Replica]
    counts: list[Natural]  # the version vector, with one count per replica
    cloud: list[tuple[Natural, Positive]]
    live: list[tuple[Natural, Positive, list[Any]]]


class Causal(Lattice):
    """A CRDT state whose entries are tagged with dots (update IDs).

    Args:
        context: the causal context of the enclosing map, if this state is a value in a map.

    Attributes:
        context: the dots seen so far.
        kind: the name of the type; only states of the same kind can be joined.
        depth: the length of each entry's path.
    """

    __slots__ = ("_live", "context")
    kind: str
    depth: int = 1

    def __init__(self, context: DotContext | None = None) -> None:
        self.context = DotContext() if context is None else context
        self._live: dict[Dot, Path] = {}

    def join(self, other: Self, /) -> bool:
        """Merges ``other`` into this state, or returns False if it is stale. A delta costs time linear in its size."""
        if self._is_stale(other):
            return False
        for dot in other.context.among(self._live):
            if dot not in other._live:
                self._remove_entry(dot)
        for dot, path in other._live.items():
            if dot not in self.context:
                self._add_entry(dot, path)
        self.context.join(other.context)
        return True

    def prune(self, incarnation: int) -> None:
        """Forgets the replicas with a smaller incarnation, which have left permanently. Their entries remain.

        Before any replica prunes, all remaining replicas must stop accepting deltas from the departed ones, switch to
        this incarnation or a later one, and then join each other's states. ``docs/library/crdts.md`` explains why.
        """
        self.context.prune(incarnation)

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        context = self.context
        replicas = dict.fromkeys([*context.counts, *(dot[0] for dot in context.cloud), *(dot[0] for dot in self._live)])
        indexes = {replica: index for index, replica in enumerate(sorted(replicas))}
        form = _Form(
            self.kind,
            context.pruned_below,
            list(indexes),
            [context.counts.get(replica, 0) for replica in indexes],
            sorted((indexes[replica], number) for replica, number in context.cloud),
            sorted((indexes[replica], number, list(path)) for (replica, number), path in self._live.items()),
        )
        return msgspec.msgpack.encode(form)

    def _parse_state(self, data: bytes) -> Self:
        """Parses and validates an encoded state of this kind."""
        form = msgspec.msgpack.decode(data, type=_Form)
        state = self._empty()
        replicas = form.replicas
        indexes = [index for index, _ in form.cloud] + [index for index, _, _ in form.live]
        if form.kind != self.kind or len(form.counts) != len(replicas) or max(indexes, default=-1) >= len(replicas):
            raise ValueError(
                f"the state has the wrong kind ({form.kind!r:.100}), or names replicas that it does not list"
            )
        state.context.pruned_below = form.pruned_below
        state.context.counts = {replica: count for replica, count in zip(replicas, form.counts, strict=True) if count}
        for index, number in form.cloud:
            state.context.add((replicas[index], number))
        for index, number, parts in form.live:
            dot = (replicas[index], number)
            path = tuple(map(read_value, parts))
            if dot not in state.context or dot in state._live or len(path) != self.depth:
                raise ValueError(
                    "the state has an entry that is a duplicate, is outside its causal context, or is of another kind"
                )
            state._add_entry(dot, path)
        return state

    def _is_stale(self, other: Self) -> bool:
        """Returns whether ``other`` is too old to be merged.

        That is the case if it has an entry that this state lacks, from a departed replica whose history this state has
        pruned (forgotten), and ``other`` has not pruned as far.
        """
        pruned_below = self.context.pruned_below
        return other.context.pruned_below < pruned_below and any(
            dot[0].incarnation < pruned_below and dot not in self._live for dot in other._live
        )

    def _change(self, replaced: Iterable[Dot], replica: Replica | None = None, path: Path = ()) -> Self:
        """Removes the ``replaced`` entries, adds ``path`` if a replica is given, and returns the delta."""
        delta = self._empty()
        for dot in replaced:
            delta.context.add(dot)
        if replica is not None:
            dot = self.context.next_dot(replica)
            delta.context.add(dot)
            delta._add_entry(dot, path)
        self.join(delta)
        return delta

    def _empty(self, context: DotContext | None = None) -> Self:
        """Returns an empty state of the same kind."""
        return type(self)(context)

    def _add_entry(self, dot: Dot, path: Path) -> None:
        self._live[dot] = path

    def _remove_entry(self, dot: Dot) -> None:
        del self._live[dot]
