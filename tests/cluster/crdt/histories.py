"""Histories of replicas that change a state and send it, and what the state must mean, said by causes alone.

What a replica knows is a set of :class:`Change`, and the right value is a function of that set; no CRDT is asked for
it. Messages are never taken away, so each may come twice, late, before its causes or, until the end, not at all.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.cluster import GCounter, GSet, HyperLogLog, LWWRegister, MVRegister, ORMap, ORSet, PNCounter, Replica
from mrcore.cluster.crdt.causal import Causal
from mrcore.cluster.crdt.lattice import encode_value
from mrcore.kernels.aggregates.hyperloglog import HyperLogLog as Sketch
from mrcore.kernels.base.hash import xxh3_64

NODES = 3
ELEMENTS = ("a", "b", 1, (1, "a"), b"a")


class Change(NamedTuple):
    """What was changed, and where.

    Attributes:
        what: what it puts there; None: nothing.
        replaces: numbers of the changes whose effect it takes away.
    """

    number: int
    replica: Replica
    what: Any
    replaces: frozenset[int] = frozenset()


def live(known):
    """Changes whose effect nobody has taken away, as far as ``known`` tells."""
    gone = frozenset().union(*(change.replaces for change in known))
    return sorted(change for change in known if change.what is not None and change.number not in gone)


class Sums:
    """Counters. Their deltas bring all that the replica has counted before in the same direction."""

    def __init__(self, make, amounts):
        self.make = make
        self.amounts = amounts

    def change(self, state, replica, known, number, choice, _):
        amount = self.amounts[choice % len(self.amounts)]
        change = Change(number, replica, amount)
        earlier = {one for one in known if one.replica == replica and (one.what < 0) == (amount < 0)}
        return state.add(replica, amount), earlier | {change}

    def value(self, known):
        return sum(change.what for change in known)


class Grown:
    """What only grows, and all of it counts."""

    def __init__(self, make, key, value):
        self.make = make
        self.key = key
        self._value = value

    def change(self, state, replica, known, number, choice, _):
        element = ELEMENTS[choice % len(ELEMENTS)]
        return state.add(self.key(element)), {Change(number, replica, element)}

    def value(self, known):
        return self._value([change.what for change in known])


def hash_of(element):
    return xxh3_64(encode_value(element))


def estimated(elements):
    sketch = Sketch(14)
    for element in elements:
        sketch.add(encode_value(element))
    return sketch.estimate()


class Stamped:
    """The last writer wins."""

    make = LWWRegister

    def change(self, state, replica, known, number, choice, stamp):
        element = ELEMENTS[choice % len(ELEMENTS)]
        later = max(stamp, 1 + max((one.what[0] for one in known), default=0))
        return state.write(replica, element, stamp), {Change(number, replica, (later, replica, element))}

    def value(self, known):
        writes = [(stamp, replica, encode_value(element), element) for _, _, (stamp, replica, element), _ in known]
        return max(writes)[3] if writes else None


class Dotted:
    """A change replaces what its replica knows below a path.

    Args:
        acts: functions of a state, a replica and two elements: they return the delta, the path, and what is put there.
        shape: makes the value of the paths that are there.
    """

    def __init__(self, make, acts, shape):
        self.make = make
        self.acts = acts
        self.value_of = shape

    def change(self, state, replica, known, number, choice, other):
        act = self.acts[other % len(self.acts)]
        delta, below, what = act(state, replica, ELEMENTS[choice % 2], ELEMENTS[other // 4 % 3])
        replaced = frozenset(change.number for change in live(known) if change.what[: len(below)] == below)
        return delta, {Change(number, replica, what, replaced)}

    def value(self, known):
        return self.value_of([change.what for change in live(known)])


def nested(paths, leaf):
    """Returns maps of maps, to the last level, which ``leaf`` makes."""
    if not paths or len(paths[0]) == 1:
        return leaf(path[0] for path in paths)
    return {key: nested([path[1:] for path in paths if path[0] == key], leaf) for key, *_ in paths}


def in_order(values):
    return tuple(sorted(set(values), key=encode_value))


def map_of_maps():
    return ORMap(ORMap(MVRegister()))


KINDS = {
    "g-counter": Sums(GCounter, (1, 0, 7)),
    "pn-counter": Sums(PNCounter, (1, -1, 0, 5, -9)),
    "g-set": Grown(GSet, lambda element: element, frozenset),
    "hyperloglog": Grown(HyperLogLog, hash_of, estimated),
    "lww-register": Stamped(),
    "mv-register": Dotted(
        MVRegister, [lambda s, me, a, b: (s.write(me, b), (), (b,))], lambda paths: nested(paths, in_order)
    ),
    "or-set": Dotted(
        ORSet,
        [lambda s, me, a, b: (s.add(me, b), (b,), (b,)), lambda s, me, a, b: (s.remove(b), (b,), None)],
        lambda paths: nested(paths, frozenset),
    ),
    "or-map": Dotted(
        lambda: ORMap(ORSet()),
        [
            lambda s, me, a, b: (s.update(a, ORSet.add, me, b), (a, b), (a, b)),
            lambda s, me, a, b: (s.update(a, ORSet.remove, b), (a, b), None),
            lambda s, me, a, b: (s.remove(a), (a,), None),
        ],
        lambda paths: nested(paths, frozenset) or {},
    ),
    "or-map of maps": Dotted(
        map_of_maps,
        [
            lambda s, me, a, b: (s.update(a, ORMap.update, b, MVRegister.write, me, a), (a, b), (a, b, a)),
            lambda s, me, a, b: (s.update(a, ORMap.update, b, MVRegister.write, me, b), (a, b), (a, b, b)),
            lambda s, me, a, b: (s.update(a, ORMap.remove, b), (a, b), None),
            lambda s, me, a, b: (s.remove(a), (a,), None),
        ],
        lambda paths: nested(paths, in_order) or {},
    ),
}


def joined(*states):
    """Returns a new state with all that these have."""
    together = states[0].decode(states[0].encode())
    for state in states[1:]:
        assert together.join(state)
    return together


class History:
    """Replicas of one kind of state, and all messages between them.

    Args:
        is_named_anew: a node that starts again without its state takes a new incarnation.
    """

    def __init__(self, kind, *, is_named_anew=True, nodes=NODES):
        self.kind = KINDS[kind]
        self.is_named_anew = is_named_anew
        self.names = [Replica(0, f"node-{node}") for node in range(nodes)]
        self.states = [self.kind.make() for _ in range(nodes)]
        self.known = [frozenset()] * nodes
        self.messages = []
        self.changes = 0

    def play(self, plan):
        """Plays a plan: rows of what, at which node, and two numbers that say how."""
        for what, node, one, two in plan:
            getattr(self, what)(node % NODES, one, two)
            self.check(node % NODES)

    def change(self, node, one, two):
        self.changes += 1
        state = self.states[node]
        known = self.known[node]
        delta, brought = self.kind.change(state, self.names[node], known, self.changes, one, two)
        self.known[node] |= brought
        self.messages.append((delta.encode(), frozenset(brought)))

    def deliver(self, node, one, _):
        if self.messages:
            data, brought = self.messages[one % len(self.messages)]
            if self.take(node, data):
                self.known[node] |= brought

    def take(self, node, data):
        """Whether the node does not refuse a message."""
        assert self.states[node].join(self.states[node].decode(data))
        return True

    def send_all(self, node, _one, _two):
        self.messages.append((self.states[node].encode(), self.known[node]))

    def group(self, _, one, two):
        """Two messages become one more."""
        if self.messages:
            pair = [self.messages[number % len(self.messages)] for number in (one, two)]
            group, more = (self.kind.make().decode(data) for data, _ in pair)
            if group.join(more):
                self.messages.append((group.encode(), pair[0][1] | pair[1][1]))

    def restart(self, node, _one, _two):
        """The node loses its state."""
        incarnation, name = self.names[node]
        self.names[node] = Replica(incarnation + self.is_named_anew, name)
        self.states[node] = self.kind.make()
        self.known[node] = frozenset()

    def check(self, node):
        state = self.states[node]
        known = self.known[node]
        assert state.value() == self.kind.value(known)
        if isinstance(state, Causal):
            assert len(state._live) == len(live(known)), "an add replaces the dots that it has seen"

    def end(self):
        """Delivers everything to everybody, in another order each; returns the bytes that all have."""
        for node in range(NODES):
            turned = self.messages[node:] + self.messages[:node]
            for data, brought in turned[:: -1 if node % 2 else 1]:
                assert self.states[node].join(self.states[node].decode(data))
                self.known[node] |= brought
            self.check(node)
        found = [state.encode() for state in self.states]
        assert found[0] == found[1] == found[2]
        self.check_context(self.states[0])
        return found[0]

    def check_context(self, state):
        """Only what puts something there has a dot, and nothing else is kept of what is gone."""
        if isinstance(state, Causal):
            puts = [change for change in self.known[0] if change.what is not None]
            assert not state.context.cloud and sum(state.context.counts.values()) == len(puts)
