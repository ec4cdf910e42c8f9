"""Keys are found by fingers, by a list of all members, by old ones, and around members that are dead."""

import random

import pytest
from ring_world import SECOND, RingWorld

from mrcore.cluster import ChordConfig, ChordNode, make_member, place_of
from mrcore.cluster.chord.actions import ReportMembership, Send, SetTimer
from mrcore.cluster.chord.identifiers import between
from mrcore.cluster.chord.messages import Alive
from mrcore.cluster.chord.search import Routes

KEYS = [place_of(b"%d" % number) for number in range(40)]


@pytest.fixture(scope="module")
def calm():
    """A ring of 40 members that has looked for its fingers."""
    world = RingWorld(3, 40, ChordConfig(), loss=0)
    world.run(40 * SECOND)
    return world


def look_up(world, name, keys=KEYS):
    """Looks up keys one after the other; returns the answers."""
    world.ends.clear()
    for number, place in enumerate(keys):
        world.do(name, world.nodes[name].look_up(place, number))
    world.run(10 * SECOND)
    ends = sorted(world.ends, key=lambda end: end.number)
    assert [(end.number, end.place) for end in ends] == list(enumerate(keys))
    return ends


def test_finger_tables_shorten_lookups(calm):
    ends = look_up(calm, "n0")
    assert [end.owner for end in ends] == [calm.owner(place) for place in KEYS]
    assert all(end.successors == calm.nodes[end.owner.name].successors for end in ends)
    assert max(end.hops for end in ends) <= 7 and sum(end.hops for end in ends) / len(ends) < 4.5


def test_a_full_member_list_gives_one_hop_lookups(calm):
    calm.nodes["n1"].routes.learn(node.me for node in calm.members())
    ends = look_up(calm, "n1")
    assert [end.owner for end in ends] == [calm.owner(place) for place in KEYS]
    assert {end.hops for end in ends if end.owner.name != "n1"} == {1}


def test_members_find_their_own_places(calm):
    places = [node.me.id for node in calm.members()]
    assert [end.owner.id for end in look_up(calm, "n2", places)] == places


def test_a_node_never_routes_a_lookup_to_itself():
    ring = sorted(make_member(name, name, 1) for name in "abcde")
    me, *others = ring
    routes = Routes(me)
    routes.learn(ring)
    routes.fingers = {1: me, 2: others[0]}
    assert routes.closest(me.id, (others[0],))[0] == others[-1]
    for place in [*KEYS, *(member.id for member in ring)]:
        closer = routes.closest(place, (others[0],))
        assert me not in closer and (closer or between(me.id, place, others[0].id + 1))


def test_dead_members_delay_lookups_but_do_not_fail_them():
    """A third of all dies, and the list of all members names them and some who never were."""
    world = RingWorld(4, 30, loss=0)
    world.run(20 * SECOND)
    everybody = [node.me for node in world.members()]
    killed = [name for name in list(world.nodes)[1::3] if world.kill(name)]
    strangers = [make_member(f"x{number}", "x", 1) for number in range(5)]
    world.nodes["n0"].routes.learn([*everybody, *strangers])
    ends = look_up(world, "n0")
    assert len(killed) > 5 and [end.owner for end in ends] == [world.owner(place) for place in KEYS]
    timeouts = sum(end.timeouts for end in ends)
    assert sum(end.timeouts for end in look_up(world, "n0")) < timeouts / 2, "it has forgotten most of them"


def test_a_member_finds_out_that_others_have_another_ring():
    """Two rings, as after a network was cut. One asks for its own place there and here, and joins there."""
    halves = [[make_member(name, name, 1) for name in names] for names in ("abcd", "efgh")]
    nodes = {member.name: ChordNode(member, ChordConfig(), random.Random(1)) for half in halves for member in half}
    for half in halves:
        for member in half:
            nodes[member.name].start(half)

    def finish(todo):
        while todo:
            action = todo.pop(0)
            if isinstance(action, Send):
                todo += nodes[action.message.to.name].handle_message(action.message)
            elif not isinstance(action, SetTimer):
                return action
        return None

    lost = halves[1][0]
    assert finish(nodes["e"].look_up(lost.id, contacts=halves[1][1:])).owner == lost
    assert finish(nodes["e"].look_up(lost.id, contacts=halves[0][:2])).owner in halves[0]
    nodes["e"] = ChordNode(make_member("e", "e", 2), ChordConfig(), random.Random(2))
    assert finish(nodes["e"].join(halves[0][:2])) == ReportMembership(True)


def test_a_reply_of_the_wrong_type_is_ignored():
    members = [make_member(name, name, 1) for name in "abcd"]
    visitor, visited = [ChordNode(member, ChordConfig(), random.Random(1)) for member in members[:2]]
    visited.start(members)
    request = visitor.visit(visited.me)[0].message
    assert visitor.handle_message(Alive(visited.me, visitor.me, request.number)) == []
    [reply] = visited.handle_message(request)
    [end] = visitor.handle_message(reply.message)
    assert end.successors == visited.successors
