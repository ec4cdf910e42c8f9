"""Who is asked into the ring: one worker of each host, once there are enough of them, and never into a second ring."""

import random

import pytest

from mrcore.distributed.members.contact import Contact, contact_of, has_valid_position, parse_contact
from mrcore.distributed.members.ring_membership import DISSOLVE_NS, REINVITE_NS, SETTLE_NS, RingMembership
from mrcore.errors import ProtocolError, UsageError

HOSTS = 4


def workers(*hosts, ring=0):
    return {f"w{number}": Contact(host, 1, (f"{host}:1",), ring) for number, host in enumerate(hosts)}


def test_a_ring_begins_when_there_are_enough_hosts():
    membership = RingMembership(HOSTS, 0)
    assert membership.plan_invitations(workers(*"abcaa"), SETTLE_NS, 7) == []
    found = membership.plan_invitations(workers(*"abcad"), SETTLE_NS, 8)
    assert [(one.to, one.ring) for one in found] == [("w0", 8), ("w1", 8), ("w2", 8), ("w4", 8)]
    assert {one.first for one in found} == {tuple(workers(*"abcad")[one.to] for one in found)}
    assert membership.plan_invitations(workers(*"abcad"), SETTLE_NS + 1, 9) == [], "not again so soon"


def test_a_coordinator_that_has_just_started_waits_for_news_of_an_older_ring():
    membership = RingMembership(HOSTS, 0)
    assert membership.plan_invitations(workers(*"abcd"), SETTLE_NS - 1, 7) == []
    there = workers(*"abcd", ring=5)
    assert membership.plan_invitations(there, SETTLE_NS + 1, 7) == []
    assert membership.ring == 5


def test_late_workers_and_members_of_other_rings_are_invited():
    membership = RingMembership(HOSTS, 0)
    there = workers(*"abcde", ring=5) | {"x": Contact("f", 1, ("f:1",)), "y": Contact("g", 1, ("g:1",), 4)}
    there["z"] = Contact("a", 1, ("a:2",))  # its host has a member already
    found = membership.plan_invitations(there, 1, 7)
    assert [(one.to, one.ring, one.first) for one in found] == [("x", 5, ()), ("y", 5, ())]
    assert {one.ring for one in found[0].contacts} == {5}
    assert membership.plan_invitations(there, REINVITE_NS, 7) == []
    assert [one.to for one in membership.plan_invitations(there, REINVITE_NS + 1, 7)] == ["x", "y"]


def test_a_host_has_one_member():
    """Two can come when the first one only seemed dead."""
    there = workers(*"abcda", ring=5)
    assert [(one.to, one.ring) for one in RingMembership(HOSTS, 0).plan_invitations(there, 1, 7)] == [("w4", 0)]


def test_a_ring_with_too_few_hosts_is_given_up():
    membership = RingMembership(HOSTS, 0)
    few = workers(*"abc", ring=5)
    assert membership.plan_invitations(few, DISSOLVE_NS, 7) == []
    assert [(one.to, one.ring) for one in membership.plan_invitations(few, DISSOLVE_NS + 1, 7)] == [
        ("w0", 0),
        ("w1", 0),
        ("w2", 0),
    ]


def test_contacts_round_trip_through_text():
    rng = random.Random(1)
    for _ in range(200):
        addresses = tuple(f"10.0.0.{rng.randrange(256)}:{rng.randrange(1 << 16)}" for _ in range(rng.randrange(1, 5)))
        contact = contact_of(rng.choice(["h", "node-7", "a b/c@d"]), rng.randrange(1 << 45), addresses)
        contact = contact._replace(ring=rng.randrange(1 << 45))
        assert parse_contact(str(contact)) == contact
        assert has_valid_position(contact.member) and contact.member == contact._replace(ring=0).member
    member = contact.member
    for wrong in (member._replace(id=member.id ^ 1), member._replace(host="other"), member._replace(name="x")):
        assert not has_valid_position(wrong)
    with pytest.raises(UsageError, match="too long"):
        contact_of("h", 1, ("a" * 200,))
    for text in ("", "h/1@", "h/1@a#", "/1@a:1", "h/A@a:1", "h/1@a:1" + "0" * 130):
        with pytest.raises(ProtocolError):
            parse_contact(text)
