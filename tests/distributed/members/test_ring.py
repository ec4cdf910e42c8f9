"""A worker in the ring, without connections: it joins, finds, leaves, and comes back if the others have lost it."""

import random
import time

import pytest

from mrcore.cluster import ChordConfig, ORMap, ORSet, Replica, make_member
from mrcore.cluster.chord import messages
from mrcore.cluster.chord.identifiers import drop_first
from mrcore.distributed.members import ring as module
from mrcore.distributed.members.contact import Contact
from mrcore.distributed.members.entries import decode_entry, encode_entry
from mrcore.distributed.members.ring import Ring
from mrcore.errors import ProtocolError

MS = 1_000_000
SIZE = 5


class Bus:
    """Seats that hear each other at once."""

    def __init__(self):
        self.rings = {}
        self.said = []
        self.notes = []
        self.contacts = {}
        for number in range(SIZE):
            self.add(number)

    def add(self, number):
        contact = Contact(f"h{number}", 1, (f"a:{number}",))

        def announce(contact):
            self.contacts[number] = contact

        def say(to, body):
            self.said.append((to, body))

        ring = Ring(contact, say, announce, random.Random(number), self.notes.append)
        self.rings[contact.addresses] = ring
        return ring

    def run(self, is_done):
        end = time.monotonic() + 10
        while not is_done():
            assert time.monotonic() < end
            said = self.said
            self.said = []
            for to, body in said:
                if to in self.rings:
                    self.rings[to].receive_message(body[1:])
            for ring in self.rings.values():
                ring.run_timers(time.monotonic_ns())
            if not self.said:
                time.sleep(0.001)

    def found(self):
        members = [ring.me.member for ring in self.rings.values()]
        for ring in self.rings.values():
            ring.create_ring(7, members)
        self.learn()

    def learn(self):
        inside = [ring.node.me for ring in self.rings.values() if ring.is_member]
        for ring in self.rings.values():
            ring.learn(7, inside)

    def ask(self, ring, what, *words):
        ends = []
        getattr(ring, what)(*words, ends.append)
        self.run(lambda: ends)
        return ends[0]


@pytest.fixture
def bus(monkeypatch):
    monkeypatch.setattr(module, "CONFIG", ChordConfig(stabilise_ns=50 * MS, answer_ns=20 * MS))
    bus = Bus()
    bus.found()
    return bus


def entry(value):
    holders = ORMap(ORSet())
    holders.update("key", ORSet.add, Replica(1, value), value)
    return encode_entry(holders, int(time.time()) + 99)


def test_members_and_guests_find_what_was_written(bus):
    one, *_, last = bus.rings.values()
    assert bus.ask(one, "write", 5, entry("v")).hosts == 3
    guest = bus.add(9)
    guest.use_as_client(7)
    bus.learn()
    for ring in (last, guest):
        assert decode_entry(bus.ask(ring, "read", 5).state)[0].value() == {"key": {"v"}}
    assert not guest.is_member and guest.node.values == {}
    seen = []
    assert guest.survey(seen.append) == SIZE
    bus.run(lambda: len(seen) == SIZE)
    assert all(end.predecessor for end in seen)


def test_a_leaving_member_hands_over_and_rejoins_with_a_new_incarnation(bus):
    one, two, *_ = bus.rings.values()
    for place in range(20):
        assert bus.ask(one, "write", place << 59, entry("v")).hosts == 3
    before = two.me
    two.leave()
    assert (bus.contacts[1].ring, two.is_member, two.me.life) == (0, False, before.life + 1)
    two.join(7, [one.me.member])
    bus.run(lambda: two.is_member)
    bus.learn()
    assert bus.contacts[1] == two.me._replace(ring=7)
    for place in range(20):
        assert bus.ask(two, "read", place << 59).state


def test_fully_isolated_members_form_a_new_ring(bus):
    """Each has lost its whole list, and has a new life by then. The next ring has to be made with that."""
    for ring in bus.rings.values():
        for _ in range(3):
            ring.node.successors = drop_first(ring.node.successors)
    bus.run(lambda: not any(ring.is_member for ring in bus.rings.values()))
    for ring in bus.rings.values():
        ring.use_as_client(0)
    members = [bus.contacts[number].member for number in range(SIZE)]
    for ring in bus.rings.values():
        ring.create_ring(8, members)
    assert all(ring.is_member for ring in bus.rings.values())


def test_a_member_that_the_others_have_lost_joins_again(bus, monkeypatch):
    monkeypatch.setattr(module, "MONITOR_S", 0.1)
    lost, *others = sorted(bus.rings.values(), key=lambda ring: ring.node.me)
    members = [ring.node.me for ring in others]
    for number, ring in enumerate(others):
        ring.node.predecessor = members[number - 1]
        ring.node.successors = tuple(members[(number + one) % len(members)] for one in (1, 2, 3))
        ring.node.routes.learn(members)
    lost.node._notify = lambda: None  # or the ring would mend itself
    lost._next_self_check = 0
    life = lost.me.life
    bus.run(lambda: bus.notes)
    assert "dropped out of the ring" in bus.notes[0]
    bus.run(lambda: lost.is_member)
    assert lost.me.life > life


def test_foreign_rings_and_forged_positions_are_ignored(bus):
    one, two, *_ = bus.rings.values()
    question = messages.Fetch(two.node.me, one.node.me, 1, 5)
    bus.said.clear()
    one.receive_message(module._RING.pack(8) + messages.encode(question))
    assert bus.said == []
    one.receive_message(module._RING.pack(7) + messages.encode(question))
    assert len(bus.said) == 1
    for false in (two.node.me._replace(id=1), make_member("x", "h1", 0)):
        with pytest.raises(ProtocolError, match="position that does not match"):
            one.receive_message(module._RING.pack(7) + messages.encode(messages.Fetch(false, one.node.me, 1, 5)))
