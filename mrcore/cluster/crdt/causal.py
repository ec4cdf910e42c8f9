"""The state of CRDTs that can forget: what is there, each with the dot of the change that put it there.

A dot that one state has and the other one lacks is new to the other, or was taken away there; its context tells which.
So nothing has to be kept of what was taken away. Sets, registers and maps differ only in what a change replaces, and
all have this join. For sets it is that of Bieniusa et al., "An optimized conflict-free replicated set", INRIA RR-8083,
2012. Almeida, Shoker and Baquero, "Delta State Replicated Data Types", JPDC 111, 2018, extend it to deltas and maps.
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
"""What a dot stands for: an element of a set, or the value of a register; in a map, its key comes before that."""


class _Form(msgspec.Struct, array_like=True, frozen=True):
    """A state as it is sent. Replicas are named once, and by their place in ``replicas`` after that."""

    kind: str
    pruned_below: Natural
    replicas: list[Replica]
    counts: list[Natural]  # one a replica: the version vector
    cloud: list[tuple[Natural, Positive]]
    live: list[tuple[Natural, Positive, list[Any]]]


class Causal(Lattice):
    """A state of dots.

    Args:
        context: that of the map in which this is a value.

    Attributes:
        context: the dots that were seen.
        kind: the name of the type; states of one kind can be joined.
        depth: how long each path is.
    """

    __slots__ = ("_live", "context")
    kind: str
    depth: int = 1

    def __init__(self, context: DotContext | None = None) -> None:
        self.context = DotContext() if context is None else context
        self._live: dict[Dot, Path] = {}

    def join(self, other: Self, /) -> bool:
        """Takes over all changes that ``other`` knows. Cost of a delta: as its own size."""
        if self._is_late(other):
            return False
        for dot in other.context.among(self._live):
            if dot not in other._live:
                self._take(dot)
        for dot, path in other._live.items():
            if dot not in self.context:
                self._put(dot, path)
        self.context.join(other.context)
        return True

    def prune(self, incarnation: int) -> None:
        """Forgets the replicas with a smaller incarnation, which have left for good. What they put here stays.

        Before any replica does this, nobody may take deltas of those that have left any more, the others write with
        this incarnation or a later one, and then have joined each other's states. ``docs/library/crdts.md`` says why.
        """
        self.context.prune(incarnation)

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        context = self.context
        named = dict.fromkeys([*context.counts, *(dot[0] for dot in context.cloud), *(dot[0] for dot in self._live)])
        places = {replica: place for place, replica in enumerate(sorted(named))}
        form = _Form(
            self.kind,
            context.pruned_below,
            list(places),
            [context.counts.get(replica, 0) for replica in places],
            sorted((places[replica], number) for replica, number in context.cloud),
            sorted((places[replica], number, list(path)) for (replica, number), path in self._live.items()),
        )
        return msgspec.msgpack.encode(form)

    def _read(self, data: bytes) -> Self:
        form = msgspec.msgpack.decode(data, type=_Form)
        state = self._empty()
        replicas = form.replicas
        places = [place for place, _ in form.cloud] + [place for place, _, _ in form.live]
        if form.kind != self.kind or len(form.counts) != len(replicas) or max(places, default=-1) >= len(replicas):
            raise ValueError(f"it is {form.kind!r:.100}, or names replicas that it does not list")
        state.context.pruned_below = form.pruned_below
        state.context.counts = {replica: count for replica, count in zip(replicas, form.counts, strict=True) if count}
        for place, number in form.cloud:
            state.context.add((replicas[place], number))
        for place, number, parts in form.live:
            dot = (replicas[place], number)
            path = tuple(map(read_value, parts))
            if dot not in state.context or dot in state._live or len(path) != self.depth:
                raise ValueError("it has a duplicate, an entry outside its causal context, or one of another kind")
            state._put(dot, path)
        return state

    def _is_late(self, other: Self) -> bool:
        """Whether it has something of pruned replicas that was never here, or is no longer here."""
        below = self.context.pruned_below
        return other.context.pruned_below < below and any(
            dot[0].incarnation < below and dot not in self._live for dot in other._live
        )

    def _change(self, replaced: Iterable[Dot], replica: Replica | None = None, path: Path = ()) -> Self:
        """Takes dots away, and puts something there if a replica is given; returns the delta."""
        delta = self._empty()
        for dot in replaced:
            delta.context.add(dot)
        if replica is not None:
            dot = self.context.next_dot(replica)
            delta.context.add(dot)
            delta._put(dot, path)
        self.join(delta)
        return delta

    def _empty(self, context: DotContext | None = None) -> Self:
        """Returns an empty state of the same kind."""
        return type(self)(context)

    def _put(self, dot: Dot, path: Path) -> None:
        self._live[dot] = path

    def _take(self, dot: Dot) -> None:
        del self._live[dot]
