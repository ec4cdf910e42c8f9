"""What single CRDTs promise beside the laws: what they hold, their names and sizes, and what may be sent twice."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

import mrcore as mr
from mrcore.cluster import (
    GCounter,
    GSet,
    HyperLogLog,
    LWWRegister,
    MVRegister,
    ORMap,
    ORSet,
    PNCounter,
    Replica,
    check_resendable,
)
from mrcore.cluster.crdt.lattice import encode_value
from mrcore.kernels.aggregates.hyperloglog import HyperLogLog as Sketch
from mrcore.kernels.base.hash import xxh3_64

A = Replica(1, "a")
B = Replica(1, "b")


def test_a_location_that_is_registered_again_survives_the_removal_of_the_old_one():
    """Shuffle locations: a fetch failure removes what it has seen."""
    driver = ORMap(ORSet())
    worker = ORMap(ORSet())
    driver.join(worker.update("part-7", ORSet.add, B, ("w3", 1)))
    failed = driver.update("part-7", ORSet.remove, ("w3", 1))
    again = worker.update("part-7", ORSet.add, B, ("w3", 1))
    for one in (driver, worker):
        one.join(again)
        one.join(failed)
        assert one.value() == {"part-7": {("w3", 1)}}
    driver.remove("part-7")
    assert "part-7" not in driver and len(driver) == 0 and len(worker) == 1


def test_a_set_keeps_nothing_of_what_was_removed():
    rng = random.Random(1)
    states = {Replica(1, f"node-{node}"): ORSet() for node in range(4)}
    for _ in range(100):
        deltas = []
        for replica, state in rng.choices(list(states.items()), k=20):
            element = rng.randrange(16)
            deltas.append(state.remove(element) if rng.random() < 0.5 else state.add(replica, element))
        for state in states.values():
            for delta in rng.sample(deltas, len(deltas)):
                state.join(delta)
    [encoded] = {state.encode() for state in states.values()}
    assert 0 < len(state) < 16 and len(encoded) <= 200 and len(state.context) == 4


def test_a_register_keeps_concurrent_writes_until_a_later_write_has_seen_them():
    one = MVRegister()
    other = MVRegister()
    first = one.write(A, "x")
    second = other.write(B, "y")
    one.join(second)
    other.join(first)
    assert one.value() == other.value() == ("x", "y")
    other.join(one.write(A, "z"))
    assert other.value() == ("z",)


def test_a_causally_later_write_wins_even_with_a_slow_clock():
    register = LWWRegister()
    assert register.value() is None
    register.write(A, "old", 1000)
    register.write(B, "new", 5)
    assert (register.value(), register.stamp) == ("new", 1001)


def test_a_node_that_lost_its_state_is_told_to_take_a_new_incarnation():
    before = ORSet()
    after = ORSet()
    before.add(A, 1)
    after.join(before.add(A, 2))  # the second of its changes; the first is missing
    with pytest.raises(ValueError, match="a#1 needs a new incarnation"):
        after.add(A, 3)
    after.add(Replica(2, "a"), 3)


@pytest.mark.parametrize("value", [1.0, True, None, ["a"], ("a", ("b",)), 1 << 63, "\ud800", frozenset()])
def test_other_values_are_refused(value):
    for change in (
        lambda: GSet().add(value),
        lambda: ORSet().add(A, value),
        lambda: MVRegister().write(A, value),
        lambda: LWWRegister().write(A, value, 1),
        lambda: ORMap(ORSet()).update(value, ORSet.add, A, 1),
    ):
        with pytest.raises(ValueError, match="is not a string"):
            change()


@pytest.mark.parametrize(
    "change",
    [
        lambda: GCounter().add(A, -1),
        lambda: PNCounter().add(A, 1 << 63),
        lambda: LWWRegister().write(A, "x", -1),
        lambda: LWWRegister().write(A, "x", 1 << 63),
        lambda: HyperLogLog(3),
        lambda: HyperLogLog(4, b"x"),
        lambda: HyperLogLog(4, b"\xff" * 16),
        lambda: HyperLogLog().add(1 << 64),
        lambda: HyperLogLog().add(-1),
        lambda: HyperLogLog(14).join(HyperLogLog(13)),
    ],
)
def test_numbers_that_are_out_of_range_are_refused(change):
    with pytest.raises(ValueError):
        change()


@given(st.integers(4, 18), st.lists(st.integers(), max_size=300))
def test_sketch_registers_are_interchangeable_with_those_of_the_kernel(precision, numbers):
    keys = [str(number).encode() for number in numbers]
    ours = HyperLogLog(precision)
    kernel = Sketch(precision)
    for key in keys:
        ours.add(xxh3_64(key))
        kernel.add(key)
    assert ours.registers == kernel.registers and ours.value() == kernel.estimate()
    assert HyperLogLog(precision, kernel.registers).encode() == ours.encode()
    full = HyperLogLog(precision, bytes([65 - precision]) * (1 << precision - 1) + bytes(1 << precision - 1))
    kernel.merge(full.registers)
    ours.join(full)
    assert ours.value() == kernel.estimate()


def test_a_sum_may_not_be_sent_twice_by_mistake():
    """Aggregates and CRDTs make the same promises by the same names."""
    for state in (GCounter(), ORSet(), mr.Aggregate(set, set.add, set.union, commutative=True, idempotent=True)):
        check_resendable(state)
    for aggregate in (mr.Sum(), mr.Count(), mr.Mean(), mr.Aggregate(int, int.__add__, int.__add__, commutative=True)):
        with pytest.raises(ValueError, match="not idempotent"):
            check_resendable(aggregate)
    with pytest.raises(ValueError, match="not commutative"):
        check_resendable(mr.First())


def test_values_have_an_order_across_types():
    assert sorted(["b", 1, b"a", ("a", 1)], key=encode_value) == [1, ("a", 1), "b", b"a"]
