"""Datagrams get lost, come twice, overtake each other, and do not pass a partition."""

import random

from datagrams import Datagrams

from mrcore.testing.world.clock import Clock


def arrivals(network, clock, count=1000):
    """Sends numbers from a to b; returns them in the order in which they arrive."""
    got = []
    network.attach("b", got.append)
    for number in range(count):
        network.send("a", "b", number.to_bytes(2, "big"))
    clock.run()
    return got


def test_datagrams_are_lost_duplicated_and_reordered():
    clock = Clock()
    got = arrivals(Datagrams(clock, random.Random(1), loss=0.1, doubled=0.1), clock)
    assert 850 < len(set(got)) < 950
    assert 50 < len(got) - len(set(got)) < 150
    assert got != sorted(got)


def test_datagrams_sent_during_a_partition_are_never_delivered():
    clock = Clock()
    network = Datagrams(clock, random.Random(1))
    network.partition(["a"], ["b"], both_ways=False)
    assert arrivals(network, clock) == []
    network.heal()
    assert len(arrivals(network, clock)) == 1000
    network.detach("b")
    network.send("a", "b", b"")
    clock.run()
