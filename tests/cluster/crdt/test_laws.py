"""The laws that all CRDTs keep, and that each known mistake breaks one of them."""

import itertools
import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore.cluster import LWWRegister, Replica
from tests.cluster.crdt.histories import KINDS, History, joined
from tests.simulation.planted import planted

STEPS = ("change", "change", "change", "deliver", "deliver", "send_all", "group", "restart")
numbers = st.integers(0, 40)
plans = st.lists(st.tuples(st.sampled_from(STEPS), numbers, numbers, numbers), max_size=40)
kinds = pytest.mark.parametrize("kind", KINDS)


MISTAKES = {  # what is known to go wrong: in whose histories it shows, the file, what stands there, and the mistake
    "a vector without a cloud": (
        "or-set", "contexts.py",
        "if number > self.counts.get(replica, 0) + 1:",
        "if number < 0:",
    ),
    "an add keeps the dots that it has seen": (
        "or-set", "or_set.py",
        "self._dots.get(check_value(element), {}), replica",
        "(), replica",
    ),
    "a removal takes what it has not seen": (
        "or-set", "causal.py",
        "            delta.context.add(dot)\n        if",
        "            delta.context.counts[dot[0]] = 99\n        if",
    ),
    "a removal makes a dot": (
        "or-set", "or_set.py",
        "return self._change(self._dots.get(element, {}))",
        "return self._change([*self._dots.get(element, {}), *map(self.context.next_dot, self.context.counts)])",
    ),
    "a dot that is gone is taken for new": (
        "mv-register", "causal.py",
        "if dot not in self.context:",
        "if dot not in self._live:",
    ),
    "a removed key leaves its value": (
        "or-map", "or_map.py",
        "            del self._values[key]",
        "            pass",
    ),
    "a sum is sent like a lattice": (
        "g-counter", "g_counter.py",
        "                counts[replica] = count",
        "                counts[replica] = counts.get(replica, 0) + count",
    ),
    "a delta has what was added": (
        "g-counter", "g_counter.py",
        "delta._counts[replica] = count",
        "count; delta._counts[replica] = amount or count",
    ),
    "registers add up": (
        "hyperloglog", "hyperloglog.py",
        "if rank > self._ranks.get(index, 0):",
        "if rank := min(self._ranks.get(index, 0) + rank, 50):",
    ),
    "a write does not replace what its writer has seen": (
        "lww-register", "lww_register.py",
        "max(stamp, self.stamp + 1)",
        "max(stamp, 1)",
    ),
}  # fmt: skip


def check_lattice(one, two, three):
    """Joins are associative, commutative and idempotent, to the byte."""
    left = joined(joined(one, two), three)
    right = joined(one, joined(two, three))
    assert left.encode() == right.encode()
    assert joined(one, two).encode() == joined(two, one).encode()
    assert joined(left, left).encode() == joined(left, one).encode() == left.encode()


@pytest.mark.sampled(4)
@kinds
@settings(deadline=None, max_examples=60)
@given(plan=plans)
def test_replicas_reflect_the_updates_they_received_and_converge(kind, plan):
    history = History(kind)
    history.play(plan)
    check_lattice(*history.states)
    check_lattice(*[history.kind.make().decode(data) for data, _ in (history.messages * 3)[:3]] or history.states)
    end = history.end()
    for data, _ in history.messages:  # once more
        history.states[0].join(history.states[0].decode(data))
    assert history.states[0].encode() == end


writes = st.tuples(st.integers(0, 1), st.sampled_from("ab"), st.integers(1, 2))


@given(st.tuples(writes, writes, writes))
def test_equal_stamps_are_decided_alike_everywhere(three):
    check_lattice(*(LWWRegister().write(Replica(1, node), value, stamp) for value, node, stamp in three))


def plan_of(seed):
    rng = random.Random(seed)
    return [(rng.choice(STEPS), *(rng.randrange(40) for _ in range(3))) for _ in range(40)]


def breaks_a_law(kind, *, is_named_anew=True):
    """Whether one of some histories ends with a broken law."""
    for seed in range(100):
        history = History(kind, is_named_anew=is_named_anew)
        try:
            history.play(plan_of(seed))
            check_lattice(*history.states)
            history.end()
        except AssertionError:
            return True
    return False


@pytest.mark.sampled(4)
@kinds
def test_correct_crdts_satisfy_all_invariants(kind):
    assert not breaks_a_law(kind)


@pytest.mark.parametrize("mistake", MISTAKES)
def test_invariants_detect_each_planted_bug(mistake):
    kind, file, old, new = MISTAKES[mistake]
    with planted(f"cluster/crdt/{file}", old, new):
        assert breaks_a_law(kind)


@pytest.mark.parametrize("kind", ["g-counter", "pn-counter", "or-set", "mv-register", "or-map"])
def test_invariants_detect_a_node_that_reuses_its_name_after_losing_state(kind):
    assert breaks_a_law(kind, is_named_anew=False)


@pytest.mark.parametrize("rank", ["0, encode_value(self.value)", "self.replica, b''"])
def test_invariants_detect_a_missing_tie_breaker(rank):
    def check():
        three = (("a", "x"), ("a", "y"), ("b", "x"))
        writes = [LWWRegister().write(Replica(1, node), value, 1) for node, value in three]
        for one, other in itertools.combinations(writes, 2):
            check_lattice(one, other, one)

    check()
    mistake = planted("cluster/crdt/lww_register.py", "self.replica, encode_value(self.value)", rank)
    with mistake, pytest.raises(AssertionError):
        check()
