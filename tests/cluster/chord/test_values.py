"""What was kept on two hosts is found again, whoever joins, leaves or dies; and it ends up on two hosts again."""

import random

import pytest
from ring_world import SECOND, RingWorld

from mrcore.cluster import ChordConfig, GSet, ValueNode, make_member, place_of
from mrcore.cluster.chord.actions import Send, TimerKind
from mrcore.cluster.chord.messages import Alive, NotMember, Store
from mrcore.cluster.chord.values import CHECKS
from mrcore.errors import UsageError

PLACES = [place_of(b"%d" % number) for number in range(12)]


def words(*some):
    """The state of a set of words."""
    state = GSet()
    for word in some:
        state.add(word)
    return state.encode()


def join(one, other):
    """Joins two such states."""
    state = GSet().decode(one)
    state.join(GSet().decode(other))
    return state.encode()


def make_node(me, config, rng):
    return ValueNode(me, config, rng, join)


def ask(world, what, place, *states):
    """Reads or writes from any member, and waits for the end."""
    node = world.rng.choice(world.members())
    world.ends.clear()
    world.do(node.me.name, getattr(node, what)(place, *states))
    while not world.ends:
        world.run(SECOND // 10)
    return world.ends.pop()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", range(10))
def test_nothing_is_lost_while_members_come_and_go_one_by_one(seed):
    world = RingWorld(seed, 7, ChordConfig(), make_node)
    kept = dict.fromkeys(PLACES, words())
    names = [f"n{number}" for number in range(10)]
    for number in range(12):
        for place in world.rng.sample(PLACES, 3):
            word = words(number)
            if ask(world, "write", place, word).hosts == 2:
                kept[place] = join(kept[place], word)
        world.churn(names, 1, SECOND)
        for place in world.rng.sample(PLACES, 3):
            state = ask(world, "read", place).state or words()
            assert join(state, kept[place]) == state
        world.run(8 * SECOND)
    world.run(20 * SECOND)
    for place, state in kept.items():
        holders = {node.me.name for node in world.members() if place in node.values}
        owner = world.owner(place)
        right = {owner.name, world.nodes[owner.name].successors[0].name} if state != words() else set()
        assert holders == right
        assert all(join(world.nodes[name].values[place], state) == world.nodes[name].values[place] for name in holders)


def test_with_three_copies_two_may_die_at_once():
    world = RingWorld(2, 8, ChordConfig(), lambda *args: ValueNode(*args, join, 3), loss=0)
    for place in PLACES:
        assert ask(world, "write", place, words("one")).hosts == 3
    owner = world.nodes[world.owner(PLACES[0]).name]
    assert world.kill(owner.me.name) and world.kill(owner.successors[0].name)
    for place in PLACES * 5:
        assert ask(world, "read", place).state == words("one")


def test_a_leaving_member_hands_over_its_sole_copies():
    world = RingWorld(3, 6, ChordConfig(), lambda *args: ValueNode(*args, join, 1), loss=0)
    for place in PLACES:
        assert ask(world, "write", place, words("one")).hosts == 1
    for node in world.members()[:2]:
        world.do(node.me.name, node.hand_over())
        world.run(SECOND)
        world.leave(node.me.name)
        world.run(5 * SECOND)
    for place in PLACES:
        assert ask(world, "read", place).state == words("one")


def test_values_that_nobody_needs_are_dropped():
    world = RingWorld(1, 6, ChordConfig(), make_node, loss=0)
    for place in PLACES:
        ask(world, "write", place, words("old" if place == PLACES[0] else "new"))
    for node in world.members():
        node.drop(lambda state: state == words("old"))
    world.run(5 * SECOND)
    assert [ask(world, "read", place).state for place in PLACES] == [None, *[words("new")] * (len(PLACES) - 1)]


def test_a_read_repairs_a_missing_replica():
    world = RingWorld(1, 6, ChordConfig(), make_node, loss=0)
    place = PLACES[0]
    owner = world.owner(place).name
    follower = world.nodes[owner].successors[0].name
    assert ask(world, "read", place).state is None
    assert ask(world, "write", place, words("one")).hosts == 2
    world.nodes[owner].values[place] = words("other")
    assert ask(world, "read", place).state == words("one", "other")
    world.run(2 * SECOND)
    assert world.nodes[owner].values[place] == world.nodes[follower].values[place] == words("one", "other")


def strayed(world):
    """A place, and a member that need not have its value but is sent it."""
    place = PLACES[0]
    assert ask(world, "write", place, words("one")).hosts == 2
    owner = world.nodes[world.owner(place).name]
    stray = world.nodes[owner.successors[-1].name]
    return place, stray, Store(owner.me, stray.me, 1, place, words("one"))


def test_a_member_that_need_not_have_a_value_drops_it():
    """As when a message comes late, after it has handed the value on."""
    world = RingWorld(1, 6, ChordConfig(), make_node, loss=0)
    place, stray, message = strayed(world)
    world.run(5 * SECOND)
    world.do(stray.me.name, stray.handle_message(message))
    assert place in stray.values
    world.run(5 * SECOND)
    assert place not in stray.values and ask(world, "read", place).state == words("one")


def test_a_stray_value_is_kept_if_it_is_received_again():
    """That one may have dropped its own when this member said that it has it."""
    world = RingWorld(1, 6, ChordConfig(), make_node, loss=0)
    place, stray, message = strayed(world)
    world.do(stray.me.name, stray.handle_message(message))
    held = []
    for _ in range(100):
        world.run(SECOND // 20)
        held.append(place in stray.values)
        world.do(stray.me.name, stray.handle_message(message) if held[-1] else [])
    assert all(held)


def test_copies_are_on_different_hosts():
    members = [make_member(f"{host}{number}", host, 1) for host in "abcd" for number in (1, 2)]
    with pytest.raises(UsageError, match="4 copies: use 1 to 3"):
        ValueNode(members[0], ChordConfig(members_per_host=2), random.Random(1), join, 4)
    world = RingWorld(1, 8, ChordConfig(members_per_host=2), make_node, loss=0, hosts=4)
    for place in PLACES:
        assert ask(world, "write", place, words("one")).hosts == 2
        assert len({node.me.host for node in world.members() if place in node.values}) == 2


def filled_ring(size, count):
    """Returns a calm ring on a fast network, and the places of its values, each of which two hosts have."""
    world = RingWorld(1, size, ChordConfig(), lambda *args: ValueNode(*args, max), loss=0, delay_ns=SECOND // 200)
    world.run(2 * SECOND)
    places = [place_of(b"%d" % number) for number in range(count)]
    for place in places:
        for name in right_holders(world, place):
            world.nodes[name].values[place] = b"x"
            world.nodes[name]._versions[place] = 0
    return world, places


def right_holders(world, place):
    owner = world.owner(place)
    return {owner.name, world.owner(owner.id + 1).name}


def misplaced(world, places):
    """Returns the number of values that are not on exactly their two hosts."""
    nodes = world.members()
    return sum(
        {node.me.name for node in nodes if place in node.values} != right_holders(world, place) for place in places
    )


@pytest.mark.parametrize("change", ["joins", "crash"])
def test_repair_is_paced_by_acknowledgements(change):
    """A member has 670 values on average, which would take it 10 s at one window a round."""
    world, places = filled_ring(6, 2000)
    if change == "crash":
        assert world.kill(max(world.members(), key=lambda node: len(node.values)).me.name)
    else:
        for number in range(6, 9):
            world.join(f"n{number}")
    world.run(8 * SECOND)
    assert misplaced(world, places) == 0


def lone_node(count):
    """Returns a member with new values, whose requests only the test answers."""
    members = [make_member(name, name, 1) for name in "abcd"]
    node = ValueNode(members[0], ChordConfig(), random.Random(1), max)
    node.start(members)
    for offset in range(count):
        node.keep(node.me.id - offset, b"x")  # it owns them, and so needs no lookup
    return node


def stores_in(actions):
    return [action.message for action in actions if isinstance(action, Send) and isinstance(action.message, Store)]


def test_only_a_window_of_repairs_awaits_replies():
    node = lone_node(3 * CHECKS)
    stores = stores_in(node.handle_timer(TimerKind.STABILISE, 0))
    assert len({store.place for store in stores}) == CHECKS
    assert not stores_in(node.handle_timer(TimerKind.STABILISE, 0))
    actions = []
    for store in stores[:2]:  # the two copies of one value
        actions += node.handle_message(Alive(store.to, node.me, store.number))
    assert len({store.place for store in stores_in(actions)}) == 1


def test_a_refused_repair_waits_for_the_next_round():
    node = lone_node(1)
    todo = stores_in(node.handle_timer(TimerKind.STABILISE, 0))
    refusals = 0
    while todo:
        store = todo.pop()
        todo += stores_in(node.handle_message(NotMember(store.to, node.me, store.number)))
        refusals += 1
        assert refusals <= 4, "it has asked each member already"
    assert stores_in(node.handle_timer(TimerKind.STABILISE, 0))
