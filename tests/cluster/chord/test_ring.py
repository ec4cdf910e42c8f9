"""The ring stays one ring while members come, go and die; and rings of nodes that make known mistakes do not."""

import contextlib
import random

import pytest
import wrong_nodes
from ring_world import SECOND, BrokenRingError, RingWorld, play

from mrcore.cluster import ChordConfig, ChordNode, make_member
from mrcore.cluster.chord.actions import EndVisit, ReportMembership, Send, TimerKind
from mrcore.cluster.chord.identifiers import SIZE, between
from mrcore.cluster.chord.messages import (
    Alive,
    AskState,
    Busy,
    Notice,
    NotMember,
    Ping,
    State,
    Step,
    Store,
    Value,
    decode,
    encode,
)
from mrcore.errors import ProtocolError, UsageError

WRONG = [kind for kind in vars(wrong_nodes).values() if isinstance(kind, type) and kind.__module__ == "wrong_nodes"]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("first", range(0, 300, 100))
def test_the_ring_stays_whole_at_every_step(first):
    changes = [play(seed).changes for seed in range(first, first + 100)]
    assert min(map(sum, zip(*changes, strict=True))) > 200, "members joined, and members were killed"


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_the_ring_stays_whole_for_long(record_property):
    steps = sum(play(seed).steps for seed in range(10_000))
    record_property("soak", f"10,000 seeds, {steps:,} steps")


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", WRONG)
def test_each_faulty_node_variant_breaks_the_ring(kind):
    with pytest.raises(BrokenRingError):
        for seed in range(1000):
            play(seed, kind)


@pytest.mark.parametrize(("kind", "is_right"), [(ChordNode, True), (wrong_nodes.NodeThatNeverGivesUp, False)])
def test_nodes_that_all_look_at_the_same_time_do_not_wait_for_ever(kind, is_right):
    world = RingWorld(1, 6, kind=kind)
    for name in list(world.nodes):
        world.do(name, world.nodes[name].handle_timer(TimerKind.STABILISE, 0))
    world.join("n6")
    world.run(15 * SECOND)
    assert bool(world.nodes["n6"].successors) == is_right and (world.is_ideal() or not is_right)


def test_a_node_that_waits_is_busy_but_alive():
    """Else the proof does not hold, which takes a question, its answer and what changes by it for one step.

    No simulated ring broke without it, because lists that are on their way count there as if they had arrived.
    """
    members, node = start()
    node.handle_timer(TimerKind.STABILISE, 0)
    assert isinstance(answer(node, AskState(members[1], node.me, 7)), Busy)
    assert isinstance(answer(node, Ping(members[1], node.me, 8)), Alive)


def start(config=None):
    """A node of a ring of four hosts, and all members."""
    members = [make_member(name, name, 1) for name in "abcd"]
    node = ChordNode(members[0], config or ChordConfig(), random.Random(1))
    node.start(members)
    return members, node


def answer(node, message):
    """What a node says to a message."""
    return next(action.message for action in node.handle_message(message) if isinstance(action, Send))


def test_a_process_that_came_back_is_no_member_until_it_has_joined():
    members, node = start()
    again = ChordNode(make_member("a", "a", 2), ChordConfig(), random.Random(2))
    again.join(members[1:])
    for to in (node.me, again.me):
        for question in (Ping(members[1], to, 1), AskState(members[1], to, 2)):
            assert isinstance(answer(again, question), NotMember)
    assert again.me.id != node.me.id


def test_unsolicited_answers_are_ignored():
    members, node = start()
    asked = next(action.message for action in node.handle_timer(TimerKind.STABILISE, 0) if isinstance(action, Send))
    before = node.successors
    state = State(asked.to, node.me, asked.number, node.me, before[::-1])
    strange = make_member("a", "a", 9)
    others = [member for member in members if member not in (node.me, asked.to)]
    for wrong in (
        State(others[0], node.me, asked.number, node.me, before[::-1]),
        State(asked.to, node.me, asked.number + 1, node.me, before[::-1]),
        State(asked.to, strange, asked.number, node.me, before[::-1]),
    ):
        node.handle_message(wrong)
        assert node.successors == before
    node.handle_message(state)
    changed = node.successors
    assert changed == (asked.to, *before[:0:-1])
    node.handle_message(State(asked.to, node.me, asked.number, node.me, before))
    assert node.successors == changed


def test_a_node_whose_successors_are_all_dead_says_that_it_is_out():
    _, node = start()
    reports = []
    for _ in range(200):
        timers = [(TimerKind.ANSWER, number) for number in node._questions.numbers()]
        for kind, number in [*timers, (TimerKind.STABILISE, 0)]:
            actions = node.handle_timer(kind, number)
            reports += [action for action in actions if isinstance(action, ReportMembership)]
            assert all(action.message.to.name for action in actions if isinstance(action, Send))
    assert reports == [ReportMembership(False)]


def test_a_ring_needs_more_hosts_than_may_die():
    with pytest.raises(UsageError, match="3 members on 3 hosts, but it needs 4 members on 4 hosts"):
        ChordConfig().check_first(tuple(make_member(name, name, 1) for name in "abc"))
    twice = tuple(make_member(f"{name}{number}", name, 1) for name in "abcd" for number in (1, 2))
    with pytest.raises(UsageError, match="more than 1 members"):
        ChordConfig().check_first(twice)
    with pytest.raises(UsageError, match="7 members on 3 hosts"):
        ChordConfig(members_per_host=2).check_first((*twice[:6], make_member("a3", "a", 1)))
    with pytest.raises(UsageError, match="tries must be at least 1"):
        ChordConfig(tries=0)


@pytest.mark.parametrize("seed", range(20))
def test_a_host_counts_once_however_many_members_it_has(seed):
    """Two of the three hosts that a list must name die at the same time, each with its two members."""
    config = ChordConfig(members_per_host=2)
    members = [make_member(f"{host}{number}", host, seed) for host in "abcdef" for number in (1, 2)]
    dead = random.Random(seed).sample("abcdef", 2)
    for me in members:
        node = ChordNode(me, config, random.Random(1))
        node.start(members)
        assert len({member.host for member in node.successors}) >= config.hosts
        assert any(member.host not in dead for member in node.successors)


def test_between_goes_around_the_circle():
    assert between(1, 2, 3) and not between(1, 1, 3) and not between(1, 3, 3) and not between(3, 2, 1)
    assert between(SIZE - 1, 0, 1) and between(5, SIZE - 1, 3) and not between(5, 4, 3)
    assert between(4, 5, 4) and between(4, 3, 4) and not between(4, 4, 4)


def test_ring_messages_round_trip_and_corrupt_bytes_are_handled():
    """Whatever comes from a peer is a message or an error, and names no place that there is not."""
    a = make_member("a", "x", 1)
    b = make_member("b", "y", 2)
    sent = [Step(a, b, 7, b, (a, b), (a,)), State(a, b, 7, b, (b,)), Store(a, b, 7, 9, b"state"), Value(a, b, 7, None)]
    for message in [*sent, Ping(a, b, 1), Notice(a, b, 0)]:
        data = encode(message)
        assert decode(data) == message
        for at in range(len(data)):
            with contextlib.suppress(ProtocolError):
                decode(data[:at] + bytes([data[at] ^ 0xFF]) + data[at + 1 :])
    wrong = a._replace(id=-1)
    many = State(a, b, 7, a, (b,) * 200)
    for message in (Ping(wrong, b, 1), Step(a, b, 7, wrong, (), ()), Store(a, b, 7, -1, b""), many):
        with pytest.raises(ProtocolError):
            decode(encode(message))


def test_a_visit_shows_the_neighbours_of_a_member():
    world = RingWorld(1, 5, loss=0)
    one, two = world.members()[:2]
    world.do(one.me.name, one.visit(two.me, 3))
    world.run(SECOND)
    assert world.ends == [EndVisit(3, two.me, two.predecessor, two.successors)]
