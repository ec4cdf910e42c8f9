"""What one replica does when somebody tries something on it."""

import contextlib

import msgspec
import pytest
from pbft_world import CONFIG, SECOND, signer, verify

from mrcore.cluster.pbft.actions import Execute, Restore, Send, TakeCheckpoint, Write
from mrcore.cluster.pbft.client import PbftClient
from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import (
    NULL,
    Batch,
    Kind,
    Message,
    Request,
    decode,
    decode_request,
    digest_of,
    encode,
    make_request,
    signed_bytes,
)
from mrcore.cluster.pbft.replica import PASSED_ON_MAX, PbftReplica
from mrcore.cluster.pbft.requests import Requests
from mrcore.errors import ProtocolError, UsageError

NOW_NS = 100 * SECOND
ASKED = make_request("ann", 1, b"x", signer("ann"))


class Kept(dict):
    """A disk that is as fast as one likes."""

    def write(self, actions):
        """Does all writes; returns the number of the last one."""
        writes = [one for one in actions if isinstance(one, Write)]
        for one in writes:
            self.update(one.keep)
            for name in one.drop:
                self.pop(name, None)
        return writes[-1].number if writes else 0


def replica_of(me=1, kept=(), config=CONFIG):
    return PbftReplica(me, config, signer(me), verify, dict(kept), NOW_NS)


def say(sender, kind, sequence, what, view=0):
    """A message of another replica: ``what`` is a digest or a body."""
    body = b"" if isinstance(what, bytes) else encode(what)
    digest = what if isinstance(what, bytes) else digest_of(body)
    signature = signer(sender)(signed_bytes(kind, view, sequence, digest, sender))
    return Message(kind, view, sequence, digest, sender, signature, body)


def kinds(actions):
    """What is said to replica 0."""
    return [one.message.kind for one in actions if isinstance(one, Send) and one.to == 0]


def batch(time_ns=NOW_NS, *requests):
    return Batch(time_ns, requests or (ASKED,))


def accept(replica, kept, what, sequence=1, view=0):
    """Has a replica take a proposal; returns what it says when all is written."""
    actions = replica.receive(say(view % 4, Kind.PRE_PREPARE, sequence, what, view), NOW_NS)
    assert Kind.PREPARE not in kinds(actions), "nothing is said before it is written"
    return kinds(replica.written(kept.write(actions), NOW_NS))


def test_a_batch_runs_after_three_steps():
    replica = replica_of()
    kept = Kept()
    what = batch()
    assert accept(replica, kept, what) == [Kind.PREPARE]
    digest = digest_of(encode(what))
    actions = replica.receive(say(2, Kind.PREPARE, 1, digest), NOW_NS)
    assert kinds(actions) == []
    assert kinds(replica.written(kept.write(actions), NOW_NS)) == [Kind.COMMIT]
    assert replica.receive(say(2, Kind.COMMIT, 1, digest), NOW_NS) == []
    assert replica.receive(say(2, Kind.COMMIT, 1, digest), NOW_NS) == [], "it counts once"
    assert replica.receive(say(3, Kind.COMMIT, 1, digest), NOW_NS) == [Execute(1, NOW_NS, (ASKED,))]
    (reply,) = replica.executed([b"done"], NOW_NS)
    assert (reply.to, reply.message.kind) == ("ann", Kind.REPLY)
    assert replica.request(ASKED, NOW_NS) == [reply], "it does not run again"


@pytest.mark.parametrize(
    "wrong",
    [
        batch(NOW_NS + 2 * SECOND + 1),
        batch(NOW_NS - 2 * SECOND - 1),
        batch(NOW_NS, msgspec.structs.replace(ASKED, data=b"y")),
        batch(NOW_NS, msgspec.structs.replace(ASKED, client="bob")),
        batch(NOW_NS, *[ASKED] * (CONFIG.batch_max + 1)),
    ],
)
def test_an_invalid_proposal_is_refused(wrong):
    replica = replica_of()
    kept = Kept()
    assert accept(replica, kept, wrong) == []
    assert accept(replica, kept, batch()) == [], "it had its chance for this place"


def test_the_clock_of_a_machine_that_was_set_counts():
    replica = replica_of()
    replica.offset_ns = 50 * SECOND
    assert accept(replica, Kept(), batch(NOW_NS + 50 * SECOND)) == [Kind.PREPARE]


def test_time_does_not_go_back_from_one_batch_to_the_next():
    replica = replica_of()
    kept = Kept()
    assert accept(replica, kept, batch(NOW_NS)) == [Kind.PREPARE]
    assert accept(replica, kept, batch(NOW_NS - 1), 2) == []
    assert accept(replica, kept, batch(NOW_NS), 3) == [Kind.PREPARE]


def test_a_replica_remembers_its_votes_after_a_restart():
    replica = replica_of()
    kept = Kept()
    what = batch()
    accept(replica, kept, what)
    again = replica_of(kept=kept)
    assert Kind.PREPARE in kinds(again.pass_time(NOW_NS))
    assert accept(again, kept, batch(NOW_NS + 1)) == [], "it has voted for another one"


def test_a_replica_resumes_from_its_checkpoint():
    replica = replica_of(config=msgspec.structs.replace(CONFIG, interval=1))
    kept = Kept()
    digest = digest_of(encode(batch()))
    actions = replica.receive(say(0, Kind.PRE_PREPARE, 1, batch()), NOW_NS)
    for sender in (0, 2, 3):
        actions += replica.receive(say(sender, Kind.COMMIT, 1, digest), NOW_NS)
    assert replica.executed([b""], NOW_NS)[-1] == TakeCheckpoint(1)
    actions += replica.checkpointed(b"one", NOW_NS)
    kept.write(actions)
    again = replica_of(kept=kept)
    assert Restore(1, b"one") in again.pass_time(NOW_NS)
    assert again.request(ASKED, NOW_NS)[0].message.kind is Kind.REPLY


def test_messages_above_the_window_wait_for_it():
    """A primary may have heard of a checkpoint before a backup."""
    replica = replica_of()
    replica.receive(say(0, Kind.PRE_PREPARE, CONFIG.window + 1, batch()), NOW_NS)
    replica.receive(say(0, Kind.PRE_PREPARE, 2 * CONFIG.window + 1, batch()), NOW_NS)
    assert len(replica.slots) == 1
    assert replica.slots.get(CONFIG.window + 1).digest_in(0) is None


def test_pbft_messages_round_trip_through_bytes():
    for data, read in ((encode(say(0, Kind.PRE_PREPARE, 1, batch())), decode), (encode(ASKED), decode_request)):
        assert encode(read(data)) == data
        for at in range(len(data)):
            with pytest.raises(ProtocolError):
                read(data[:at])
            with contextlib.suppress(ProtocolError):
                read(data[:at] + b"\xc1" + data[at + 1 :])


@pytest.mark.parametrize("kind", list(Kind))
def test_a_malformed_message_body_is_ignored(kind):
    replica = replica_of()
    for view in (0, 1, 4, 1 << 61):
        for body in (b"", b"\x90", b"\x93\xc0", encode([[]] * 9), encode(batch())):
            digest = digest_of(body) if body else NULL
            signature = signer(0)(signed_bytes(kind, view, 1, digest, 0))
            replica.receive(Message(kind, view, 1, digest, 0, signature, body), NOW_NS)
    assert (replica.views.view, replica.execution.last, len(replica.slots)) in [(0, 0, 0), (0, 0, 1)]


def test_a_tampered_message_is_ignored():
    replica = replica_of()
    message = say(0, Kind.PRE_PREPARE, 1, batch())
    for change in ({"view": 4}, {"sequence": 2}, {"digest": NULL}, {"sender": 2}, {"body": b"x"}, {"sender": 60}):
        assert replica.receive(msgspec.structs.replace(message, **change), NOW_NS) == []
    assert len(replica.slots) == 0


def test_a_client_believes_what_an_honest_replica_says():
    client = PbftClient("ann", CONFIG, signer("ann"), verify)
    client.ask(b"x")
    reply, other = (encode(["ann", result]) for result in (b"yes", b"no"))
    said = [(0, reply), (0, reply), (1, other), (2, reply)]
    answers = [client.receive(say(sender, Kind.REPLY, 1, msgspec.Raw(body))) for sender, body in said]
    assert answers == [None, None, None, b"yes"]
    assert client.request is None


def test_invalid_pbft_settings_are_refused():
    for wrong in ({"size": 5}, {"size": 1}, {"interval": 0}, {"size": 67}):
        with pytest.raises(UsageError, match="pbft"):
            PbftConfig(**wrong)


def test_a_client_that_asks_for_nothing_more_is_forgotten():
    requests = Requests(client_ns=100)
    for time_ns, client in ((0, "a"), (50, "b"), (90, "a"), (151, "c")):
        requests.finish([Request(client, time_ns + 1, b"")], [b"done"], time_ns)
    assert list(requests.replies) == ["a", "c"]


def test_a_replica_with_a_new_key_says_anew_that_it_has_left_its_view():
    """All keys may be replaced while the replicas are down. With the old signature, nobody would ever begin a view."""
    replica = replica_of()
    kept = Kept()
    kept.write(replica.request(ASKED, NOW_NS))
    kept.write(replica.pass_time(NOW_NS + 10 * SECOND))
    again = PbftReplica(1, CONFIG, lambda data: b"new" + signer(1)(data), verify, dict(kept), NOW_NS)
    said = [one.message for one in again.pass_time(NOW_NS) if isinstance(one, Send)]
    assert [one.signature[:3] for one in said if one.kind is Kind.VIEW_CHANGE] == [b"new"] * 3


def test_a_byzantine_replica_cannot_exhaust_memory():
    """It may lead later views, and make up clients."""
    replica = replica_of()
    for number in range(1, 1000):
        replica.receive(say(2, Kind.REQUEST, 0, make_request(f"c{number}", 1, b"", signer(f"c{number}"))), NOW_NS)
    assert len(replica.execution.requests.waiting) == PASSED_ON_MAX
    replica.request(ASKED, NOW_NS)
    assert "ann" in replica.execution.requests.waiting
    most = [make_request(f"c{number}", 1, bytes(CONFIG.batch_bytes // 2), signer(f"c{number}")) for number in range(5)]
    for count, is_kept in ((2, True), (5, False)):
        replica.receive(say(2, Kind.PRE_PREPARE, count, batch(NOW_NS, *most[:count]), view=2), NOW_NS)
        assert (replica.slots.get(count).proposal is not None) is is_kept
