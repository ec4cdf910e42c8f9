"""A node leaves for good, and the others forget its name, each at another time, while messages of all times arrive."""

import itertools
import random

import pytest

from mrcore.cluster import GCounter, ORSet, PNCounter, Replica
from mrcore.cluster.crdt.causal import Causal
from tests.cluster.crdt.histories import KINDS, History
from tests.simulation.planted import planted

STEPS = ("change", "change", "deliver", "deliver", "send_all", "group")
STAYING = (0, 1, 2)
LEAVING = 3
PRUNED = [kind for kind in KINDS if hasattr(KINDS[kind].make(), "prune")]


class Farewell(History):
    """The last node leaves. What it says late reaches only nodes that have pruned it; the others do not listen."""

    def __init__(self, kind, seed):
        super().__init__(kind, nodes=len(STAYING) + 1)
        self.rng = random.Random(seed)
        self.late = []
        self.has_pruned = [False] * (len(STAYING) + 1)

    def some(self, steps, nodes, count):
        for _ in range(count):
            node = self.rng.choice(nodes)
            getattr(self, self.rng.choice(steps))(node, self.rng.randrange(40), self.rng.randrange(40))
            self.check(node)

    def take(self, node, data):
        taken = self.states[node].join(self.states[node].decode(data))
        assert taken or self.states[node].context.pruned_below  # a state of a node that has pruned does it, too
        return taken

    def exchange(self):
        for one, other in itertools.permutations(STAYING, 2):
            assert self.take(one, self.states[other].encode())
            self.known[one] |= self.known[other]

    def prune(self, node, _one, _two):
        self.states[node].prune(1)
        self.has_pruned[node] = True

    def hear_late(self, node, one, _):
        """Nothing of what the node has put there late comes in."""
        data, brought = self.late[one % len(self.late)]
        if self.has_pruned[node] and all(change.what is not None for change in brought):
            self.take(node, data)

    def play(self):
        self.some(STEPS, (*STAYING, LEAVING), 30)
        heard = len(self.messages)
        for number in range(9):
            self.change(LEAVING, number, number * 4)
        self.late = self.messages[heard:]
        self.messages = self.messages[:heard]
        for number in range(heard):
            self.deliver(STAYING[0], number, 0)
        self.names = [Replica(1, node) for _, node in self.names]
        self.exchange()
        self.some((*STEPS, "prune", "hear_late"), STAYING, 80)
        for node in STAYING:
            if not self.has_pruned[node]:
                self.prune(node, 0, 0)
        self.exchange()
        for node in STAYING:
            self.hear_late(node, 0, 0)
            self.check(node)
        state = self.states[0]
        assert [other.encode() for other in self.states[:LEAVING]] == [state.encode()] * len(STAYING)
        assert len(state.context) <= len(STAYING) if isinstance(state, Causal) else b"node-3" not in state.encode()


def breaks_a_law(kind):
    for seed in range(60):
        try:
            Farewell(kind, seed).play()
        except AssertionError:
            return True
    return False


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", PRUNED)
def test_late_updates_of_a_pruned_node_are_refused_and_replicas_converge(kind):
    for seed in range(60):
        Farewell(kind, seed).play()


@pytest.mark.parametrize(
    "kind, file, old, new",
    [
        ("or-set", "causal.py", "        if self._is_stale(other):", "        if False:"),
        ("mv-register", "contexts.py", " and replica.incarnation >= self.pruned_below:", ":"),
        ("g-counter", "g_counter.py", " and replica[0] >= pruned_below", ""),
    ],
)
def test_invariants_detect_accepted_updates_of_a_pruned_node(kind, file, old, new):
    with planted(f"cluster/crdt/{file}", old, new):
        assert breaks_a_law(kind)


@pytest.mark.parametrize("make", [GCounter, ORSet])
def test_a_pruned_replica_needs_a_new_name(make):
    state = make()
    amount = 5
    state.add(Replica(1, "a"), amount)
    state.prune(2)
    with pytest.raises(ValueError, match="pruned"):
        state.add(Replica(1, "a"), amount)
    state.add(Replica(2, "a"), amount)


def test_a_counter_keeps_what_pruned_replicas_have_counted():
    counter = PNCounter()
    for incarnation in (1, 2, 3):
        counter.add(Replica(incarnation, "a"), 10)
        counter.add(Replica(incarnation, "a"), -1)
        counter.prune(incarnation)
    assert counter.value() == 27
