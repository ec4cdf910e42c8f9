"""One member by itself: which records it believes, what it does with bad messages, and for whom it speaks."""

import random

import msgspec
import pytest
from gossiping_members import MemberCluster
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore.cluster import Member, Membership, MembershipConfig, MemberStatus, ReportMember, SendMessage
from mrcore.cluster.membership.member import ADDRESS_MAX, INCARNATION_MAX, NAME_MAX
from mrcore.cluster.membership.messages import MESSAGE_BYTES_MAX, Kind, Message, decode, encode
from mrcore.errors import ProtocolError

ALIVE, SUSPECT, DEAD = MemberStatus
PEER = Member("peer", 0, ALIVE, "@peer")
records = st.builds(
    Member, st.sampled_from(("a", "b", "me")), st.integers(0, 3), st.sampled_from(MemberStatus), st.just("@x")
)


def member(**settings):
    return Membership("me", "@me", random.Random(1), 0, config=MembershipConfig(**settings))


def message(kind=Kind.NEWS, *members, sender=PEER, target=None, subject="", number=0):
    return encode(Message(kind, sender, target, number, subject, members))


def sent(actions):
    """Who is sent what."""
    return [(action.address, decode(action.payload)) for action in actions if isinstance(action, SendMessage)]


@settings(deadline=None)
@given(st.lists(records, max_size=12), st.randoms(use_true_random=False))
def test_records_may_come_in_any_order_and_twice(changes, chance):
    """Then all members know the same, and nobody believes others about itself."""
    tables = []
    for _ in range(2):
        one = member()
        for change in changes:
            one.receive(message(Kind.NEWS, change), 0)
        tables.append({name: record for name, record in one.members.items() if name != "me"})
        mine = [each.incarnation for each in changes if each.name == "me" and each > Member("me", 0, ALIVE, "@me")]
        assert one.members["me"].status is ALIVE
        assert one.members["me"].incarnation == max(mine, default=-1) + 1
        changes = [*changes, *changes]
        chance.shuffle(changes)
    assert tables[0] == tables[1]
    for name in tables[0].keys() - {"peer"}:
        assert tables[0][name] == max(change for change in changes if change.name == name)


def test_old_news_of_a_member_that_came_back_change_nothing():
    one = member()
    back = Member("a", 5, ALIVE, "@a")
    one.receive(message(Kind.NEWS, back), 0)
    actions = one.receive(message(Kind.NEWS, Member("a", 4, DEAD, "@a"), Member("a", 4, SUSPECT, "@a")), 0)
    assert one.members["a"] == back
    assert not [action for action in actions if isinstance(action, ReportMember)]


def test_a_member_marked_dead_learns_so_from_the_first_ack():
    one = member()
    one.receive(message(Kind.NEWS, Member("a", 4, DEAD, "@old")), 0)
    ((address, answer), *_) = sent(one.receive(message(Kind.PING, sender=Member("a", 0, ALIVE, "@new")), 0))
    assert (address, answer.kind, answer.target) == ("@new", Kind.ACK, Member("a", 4, DEAD, "@old"))


@pytest.mark.parametrize(
    "payload",
    [
        b"",
        b"\xff" * 40,
        message()[:-1],
        message() + b"\0",
        message(Kind.NEWS, *[PEER] * 100),
        *(
            msgspec.msgpack.encode([5, ["peer", 0, 0, "@peer"], None, 0, "", [bad]])
            for bad in (
                ["a b", 0, 0, "@a"],
                ["a\n", 0, 0, "@a"],
                ["", 0, 0, "@a"],
                ["\u00e9", 0, 0, "@a"],
                ["a", -1, 0, "@a"],
                ["a" * (NAME_MAX + 1), 0, 0, "@a"],
                ["a", 0, 0, "@" * (ADDRESS_MAX + 1)],
                ["a", 0, 3, "@a"],
                ["a", INCARNATION_MAX + 1, 0, "@a"],
                ["a", 0, 0],
                "a",
            )
        ),
    ],
)
def test_an_invalid_message_is_refused_and_changes_no_state(payload):
    one = member()
    with pytest.raises(ProtocolError):
        one.receive(payload, 0)
    assert list(one.members) == ["me"]


def test_records_with_the_maximum_incarnation_are_ignored():
    """A member that is called dead in it could never object."""
    one = member()
    one.receive(message(Kind.NEWS, PEER, Member("me", INCARNATION_MAX, DEAD, "@me")), 0)
    one.receive(message(Kind.NEWS, Member("peer", INCARNATION_MAX, DEAD, "@peer")), 0)
    one.receive(message(Kind.NEWS, Member("new", INCARNATION_MAX, ALIVE, "@new")), 0)
    assert one.members == {"me": Member("me", 0, ALIVE, "@me"), "peer": PEER}


def test_a_peer_cannot_fill_the_memory_nor_send_to_strangers_through_a_member():
    one = member(members_max=10)
    for number in range(100):
        one.receive(message(Kind.NEWS, Member(f"a{number}", 0, ALIVE, "@a")), 0)
    assert len(one.members) == 10
    assert "stranger" not in one.members
    for kind in (Kind.ASK, Kind.ACK):
        actions = one.receive(message(kind, subject="stranger"), 0)
        assert {address for address, _ in sent(actions)} <= {"@peer", "@a"}


def test_no_message_is_too_long():
    """Also with the longest names, addresses and incarnations, and with more news than have room."""
    cluster = MemberCluster(1)
    sizes = []
    addresses = [f"{number:@>{ADDRESS_MAX}}" for number in range(60)]
    for number, address in enumerate(addresses):
        cluster.start(f"{number:0{NAME_MAX}}", addresses[:1], address=address, incarnation=1 << 41)
    send = cluster.network.send
    cluster.network.send = lambda source, target, payload: (sizes.append(len(payload)), send(source, target, payload))
    cluster.run(30)
    assert 600 < max(sizes) <= MESSAGE_BYTES_MAX
    assert all(len(each.core.members) == 60 for each in cluster.running.values())


def test_the_coordinator_can_vouch_for_an_unreachable_worker():
    cluster = MemberCluster(2)
    cluster.start_all(10)
    cluster.run(1)

    def tell(what):
        chief = cluster.running["node0"]
        chief.perform(getattr(chief.core, what)("behind-a-wall", chief.core.due_ns))
        cluster.run(4)
        return set(cluster.believed("behind-a-wall").values())

    assert tell("vouch") == {ALIVE}
    cluster.run(20)
    assert not cluster.deaths, "it was pinged"
    assert tell("renounce") == {DEAD}
    assert tell("vouch") == {ALIVE}
    cluster.end("node0")
    cluster.start("node0", ["@node1"])  # it knows nothing of its last life
    assert tell("vouch") == {ALIVE}
    other = cluster.running["node5"]  # two may do so while a coordinator takes over, and do not quarrel
    other.perform(other.core.vouch("behind-a-wall", other.core.due_ns))
    cluster.run(4)
    assert cluster.running["node1"].core.members["behind-a-wall"].incarnation < 10
    assert tell("renounce") == {ALIVE}


def test_names_and_addresses_are_checked_at_once():
    with pytest.raises(ProtocolError, match="invalid membership message"):
        Membership("a b", "@a", random.Random(1), 0)


def test_the_least_gossiped_update_is_sent_first():
    """A change waits for one message, however many there were before it."""
    one = member()
    for number in range(50):
        one.receive(message(Kind.NEWS, Member(f"a{number}", 0, DEAD, "@a")), 0)
    one.receive(message(Kind.NEWS, Member("z", 0, DEAD, "@z")), 0)
    told = [answer.members for _ in range(8) for _, answer in sent(one.receive(message(Kind.PING), 0))]
    assert "z" in {record.name for records in told for record in records}


def any_record(chance):
    name = chance.choice(("me", "a", "b", "c", "ward"))
    incarnation = chance.choice((0, 1, 2, 5, 1 << 42, INCARNATION_MAX - 1, INCARNATION_MAX))
    return Member(name, incarnation, chance.choice(list(MemberStatus)), chance.choice(("", f"@{name}", "@x")))


def test_a_member_survives_arbitrary_input_and_sends_only_valid_messages():
    chance = random.Random(1)
    for _ in range(60):
        one = member(members_max=4, forget_ns=3 * 10**9)
        now_ns = 0
        for _ in range(100):
            what = chance.random()
            if what < 0.3:
                now_ns += chance.choice((10**6, 10**8, 10**9))
                actions = one.pass_time(now_ns)
            elif what < 0.36:
                actions = one.vouch("ward", now_ns) if what < 0.33 else one.renounce("ward", now_ns)
            else:
                kind = chance.choice(list(Kind))
                target = chance.choice((None, one.members["me"], any_record(chance)))
                members = [any_record(chance) for _ in range(chance.randrange(4))]
                subject = chance.choice(("", "me", "a", "stranger"))
                payload = message(kind, *members, sender=any_record(chance), target=target, subject=subject)
                actions = one.receive(payload, now_ns)
            assert all(address for address, _ in sent(actions))
            assert one.members["me"].status is ALIVE


def test_peers_learn_the_address_of_a_member_that_greets_or_moves():
    one = member()
    (greeting,) = one.greet("@new", 0)
    other = Membership("new", "@new", random.Random(2), 0)
    other.receive(greeting.payload, 0)
    assert other.members["me"] == Member("me", 0, ALIVE, "@me")
    one.receive(encode(Message(Kind.NEWS, other.members["new"], None, 0, "", ())), 0)
    moved = [payload for address, payload in one.move("@there", 10**9)[1:] if address == "@new"]
    other.receive(moved[0], 0)
    assert other.members["me"] == Member("me", 1, ALIVE, "@there")


def test_invalid_utf8_and_deep_nesting_are_protocol_errors():
    invalid_text = message().replace(b"@peer", b"@pee\xff")
    nested_extra_field = b"\x97" + message()[1:] + b"\x91" * 1100
    for payload in (invalid_text, nested_extra_field):
        with pytest.raises(ProtocolError, match="invalid membership message"):
            decode(payload)
