"""Entries of the ring about outputs: what workers say there is found again, and nonsense from others harms nobody."""

import time

import pytest

from mrcore.cluster import ORMap, ORSet, Replica
from mrcore.cluster.chord.actions import EndRead, EndWrite
from mrcore.distributed.members.entries import decode_entry, encode_entry, is_entry_expired, join_entries
from mrcore.distributed.members.locations import BLOCK, OPEN_MAX, Locations, entry_for
from mrcore.distributed.members.node import Self
from mrcore.errors import ProtocolError
from mrcore.wire.cluster_fields import HeldFile


class FakeNode:
    """A member whose ring is a dictionary."""

    def __init__(self, join=join_entries):
        self.join = join
        self.ring = self
        self.number = 1
        self.is_joining = False
        self.values = {}
        self.writes = 0

    def write(self, place, state, then):
        self.writes += 1
        self.values[place] = self.join(self.values.get(place, state), state)
        then(EndWrite(0, place, 3))

    def read(self, place, then):
        then(EndRead(0, place, self.values.get(place), 3))


@pytest.fixture
def node():
    return FakeNode()


def workers(node, *names):
    return [Locations(node, Self(name, name, (f"{name}:1", f"{name}:2"))) for name in names]


def found(node, tasks):
    files = []
    workers(node, "reader")[0].find("p0", 0, tasks, files.extend)
    return {file.name: (file.addresses, file.copies) for file in files}


def output(task, attempt=1):
    return HeldFile(f"p0.0.{task}.{attempt}", 9, b"c" * 8)


def test_an_output_lookup_returns_all_holders(node, monkeypatch):
    monkeypatch.setattr("mrcore.distributed.members.own_entries.WRITE_S", 0)
    one, two = workers(node, "a", "b")
    for task in (0, 1, BLOCK):
        one.add(output(task))
    two.add(output(1))
    two.add(HeldFile("p0.0.1.1.part-00001", 9, b"c" * 8))  # a part of one, which no other worker asks for by its task
    one.publish_due(has_coordinator=True)
    assert node.writes == 0, "it tells readers itself"
    for worker in (one, two, one, two):
        worker.publish_due(has_coordinator=False)
    assert node.writes == 3, "one for each entry, and none when nothing is new"
    a = ("a:1", "a:2")
    b = ("b:1", "b:2")
    assert found(node, [0, 1, 2, BLOCK]) == {"p0.0.0.1": (a, ()), "p0.0.1.1": (a, (b,)), f"p0.0.{BLOCK}.1": (a, ())}
    one.drop("p0.0.1.7")  # an attempt that was told to stop; the worker has the output of another one
    assert found(node, [1]) == {"p0.0.1.1": (a, (b,))}
    one.drop("p0.0.1.1")
    one.publish_due(has_coordinator=False)
    assert found(node, [1]) == {"p0.0.1.1": (b, ())}
    node.number = 2  # a new ring, which knows nothing
    node.values.clear()
    one.forget("p0")
    for worker in (one, two):
        worker.publish_due(has_coordinator=False)
    assert found(node, [0, 1]) == {"p0.0.1.1": (b, ())}


@pytest.mark.parametrize("join", [join_entries, lambda old, new: new])
def test_the_last_writer_does_not_hide_other_holders(join):
    """That is what the CRDT is for: without it, a reader does not find who alone still has an output."""
    node = FakeNode(join)
    for task, worker in enumerate(workers(node, "a", "b")):
        worker.add(output(task))
        worker.publish_due(has_coordinator=False)
    assert len(found(node, [0, 1])) == (2 if join is join_entries else 1)


def test_few_entries_are_asked_for_at_a_time(node, monkeypatch):
    """However many outputs are missing, and however often somebody looks for them."""
    asked = []
    (reader,) = workers(node, "reader")
    node.read = lambda place, then: asked.append(then)
    tasks = range(0, 100 * BLOCK, 7)
    for _ in range(5):
        reader.find("p0", 0, tasks, lambda files: None)
    assert len(asked) == OPEN_MAX
    for then in asked[:]:
        then(EndRead(0, 0, None, 3))
    reader.find("p0", 0, tasks, lambda files: None)
    assert len(asked) == 2 * OPEN_MAX, "others now"


def test_invalid_data_in_an_entry_is_ignored(node):
    holders = ORMap(ORSet())
    me = Replica(1, "x")
    values = ["text", ("a", 1), ("a", 1, -5, b"c" * 8, "a:1"), ("a", 2, 9, b"short", "a:1"), ("a", 3, 9, b"c" * 8, "")]
    for task, value in enumerate(values):
        holders.update(task, ORSet.add, me, value)
    node.write(entry := 7, encode_entry(holders, 1), lambda end: None)
    node.read = lambda place, then: then(EndRead(0, place, node.values[entry], 3))
    assert found(node, range(len(values))) == {}
    node.read = lambda place, then: then(EndRead(0, place, b"nonsense", 3))
    assert found(node, [0]) == {}


def test_location_entries_expire():
    holders = ORMap(ORSet())
    delta = holders.update(1, ORSet.add, Replica(1, "x"), "v")
    joined = join_entries(encode_entry(holders, 50), encode_entry(delta, 60))
    assert (decode_entry(joined)[0].value(), decode_entry(joined)[1]) == ({1: frozenset({"v"})}, 60)
    assert is_entry_expired(joined, 61) and not is_entry_expired(joined, 60) and is_entry_expired(joined, time.time())
    many = ORMap(ORSet())
    for key in range(40):
        many.update(key, ORSet.add, Replica(1, "x"), "v" * 1500)
    with pytest.raises(ProtocolError, match="at most"):
        join_entries(joined, encode_entry(many, 1))
    for wrong in (b"", b"\x92\x01\xc4\x00", encode_entry(holders, 1)[:-1]):
        with pytest.raises(ProtocolError):
            join_entries(wrong, wrong)


def test_the_key_of_an_output_is_that_of_its_entry():
    assert entry_for(f"p0.0.{BLOCK + 3}") == entry_for(f"p0.0.{BLOCK + 3}.7") == f"p0.0.{BLOCK}"
    assert entry_for("logs") == "logs"
