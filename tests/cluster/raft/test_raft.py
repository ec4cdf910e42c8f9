"""What one node does when somebody tries a known mistake on it."""

import contextlib
import random
import zlib

import msgspec
import pytest

from mrcore.cluster.raft.actions import Commit, EndRead, Restore, Role, Send, Write
from mrcore.cluster.raft.config import RaftConfig
from mrcore.cluster.raft.entries import Entry, Group, Kind, encode_group
from mrcore.cluster.raft.log import RaftLog, Snapshot
from mrcore.cluster.raft.messages import Append, Appended, AskVote, ChunkTaken, SendChunk, Vote, decode, encode
from mrcore.cluster.raft.node import Durable, RaftNode
from mrcore.errors import ProtocolError, UsageError

GROUP = Group(("a", "b", "c"))
FIRST = Snapshot(0, 0, GROUP, b"")


def node_of(*terms, term=0, vote="", me="a", snapshot=FIRST):
    """A node whose log has entries of these terms."""
    entries = tuple(Entry(one, Kind.DATA, b"%d" % at) for at, one in enumerate(terms))
    state = Durable(snapshot, term or max(terms, default=0), vote, entries)
    return RaftNode(me, state, random.Random(1), 0, RaftConfig())


def said(actions):
    return [action.message for action in actions if isinstance(action, Send)]


def lead(node, voters=("b",)):
    """Makes a node the leader of the next term; returns what it does then."""
    now_ns = node.due_ns
    actions = node.pass_time(now_ns)
    for name in voters:
        actions += node.receive(name, Vote(node.term + 1, True, True), now_ns)
    actions += write(node, actions)
    for name in voters:
        actions += node.receive(name, Vote(node.term, False, True), now_ns)
    assert node.role is Role.LEADER
    return actions


def write(node, actions):
    """Has all writes done."""
    writes = [action.number for action in actions if isinstance(action, Write)]
    return node.written(writes[-1], node.now_ns) if writes else []


def test_a_vote_is_granted_once_and_only_after_it_is_persisted():
    node = node_of(1, 1)
    asked = node.receive("b", AskVote(2, 2, 1, False), 0)
    assert said(asked) == []
    assert [one.vote for one in asked if isinstance(one, Write)] == ["", "b"]
    assert said(node.written(1, 0)) == [], "only the new term is written"
    assert said(write(node, asked)) == [Vote(2, False, True)]
    assert said(node.receive("c", AskVote(2, 2, 1, False), 0)) == [Vote(2, False, False)]
    again = node_of(1, 1, term=2, vote="b")
    assert said(again.receive("c", AskVote(2, 9, 1, False), 0)) == [Vote(2, False, False)]
    assert said(again.receive("b", AskVote(2, 2, 1, False), 0)) == [Vote(2, False, True)]


@pytest.mark.parametrize(("last", "term", "is_granted"), [(1, 2, True), (9, 1, False), (3, 2, True), (0, 0, False)])
def test_only_a_candidate_with_an_up_to_date_log_gets_a_vote(last, term, is_granted):
    """A log with a later term is more complete than one that is longer."""
    node = node_of(1, 1, 1) if last == 1 else node_of(1, 2, 2)
    actions = node.receive("b", AskVote(5, last, term, False), 0)
    assert (actions and said(actions + write(node, actions))) == [Vote(5, False, is_granted)]


def test_an_entry_of_an_old_term_is_not_final_because_many_have_it():
    """Figure 8 of the paper: a later leader could still replace it."""
    node = node_of(1, 2, term=3)
    write(node, lead(node))
    assert not any(isinstance(one, Commit) for one in node.receive("b", Appended(4, 0, 2, True), node.now_ns))
    done = node.receive("b", Appended(4, 0, 3, True), node.now_ns)
    assert [len(one.entries) for one in done if isinstance(one, Commit)] == [3]


def test_a_leader_counts_itself_when_it_has_written():
    node = node_of()
    actions = lead(node)
    assert node.receive("b", Appended(1, 0, 1, True), node.now_ns) == []
    assert any(isinstance(one, Commit) for one in write(node, actions))


def test_entries_are_acknowledged_when_they_are_written():
    node = node_of(1)
    entry = Entry(2, Kind.DATA, b"x")
    actions = node.receive("b", Append(2, 1, 1, (entry,), 0, 7), 0)
    assert said(actions) == []
    assert said(node.receive("b", Append(2, 2, 2, (), 0, 8), 0)) == [Appended(2, 8, 1, True)], "it lives"
    assert said(write(node, actions)) == [Appended(2, 7, 2, True)]


def test_a_late_message_does_not_truncate_the_log():
    node = node_of(1, 1, 1)
    entries = tuple(node.log.entries(1, 4))
    node.receive("b", Append(1, 0, 0, entries[:1], 3, 1), 0)
    assert (node.log.last, node.commit) == (3, 1)


def test_entries_that_differ_are_replaced_and_what_is_missing_is_named():
    node = node_of(1, 1, 2, 2)
    new = Entry(3, Kind.DATA, b"x")
    assert said(node.receive("b", Append(3, 9, 3, (), 0, 1), 0)) == [Appended(3, 1, 4, False)]
    (no,) = said(node.receive("b", Append(3, 4, 3, (), 0, 2), 0))
    assert (no.fits, no.match) == (False, 2)
    node.receive("b", Append(3, 2, 1, (new,), 0, 3), 0)
    assert [node.log.term_at(index) for index in (1, 2, 3, 4)] == [1, 1, 3, None]


def test_a_snapshot_leaves_newer_entries_that_follow_it():
    log = RaftLog(FIRST, node_of(1, 1, 2).log.entries(1, 4))
    log.compact(Snapshot(2, 1, GROUP, b"two"))
    assert (log.last, log.term_at(3), log.term_at(1)) == (3, 2, None)
    log.compact(Snapshot(3, 9, GROUP, b"other"))
    assert (log.last, log.last_term) == (3, 9)


def test_an_old_snapshot_is_not_taken():
    node = node_of(1, 1, 1)
    node.receive("b", Append(1, 3, 1, (), 3, 1), 0)
    actions = node.receive("b", SendChunk(1, 2, 1, GROUP, 0, b"old", True, 0, 2), 0)
    assert said(actions) == [Appended(1, 2, 2, True)]
    assert node.log.snapshot == FIRST


def test_a_snapshot_that_was_cut_is_not_taken():
    node = node_of(1)
    data = b"abcdef"
    pieces = [SendChunk(1, 9, 1, GROUP, at, data[at : at + 2], at == 4, zlib.crc32(data), 1) for at in (0, 2, 4)]
    for piece in (pieces[0], pieces[2], msgspec.structs.replace(pieces[1], data=b"cX"), pieces[2]):
        (taken,) = said(node.receive("b", piece, 0))
    assert taken == ChunkTaken(1, 9, 0, 1), "it begins anew"
    assert node.log.snapshot == FIRST
    for piece in pieces:
        actions = node.receive("b", piece, 0)
    assert [one.snapshot.data for one in actions if isinstance(one, Restore)] == [data]
    assert said(write(node, actions)) == [Appended(1, 1, 9, True)]


def test_a_vote_counts_in_its_term_only():
    node = node_of()
    for term in (1, 2):
        while node.term < term:
            write(node, node.pass_time(node.due_ns) + node.receive("b", Vote(term, True, True), node.due_ns))
    assert node.role is Role.CANDIDATE
    node.receive("b", Vote(1, False, True), node.now_ns)
    assert node.role is Role.CANDIDATE
    node.receive("b", Vote(2, False, True), node.now_ns)
    assert node.role is Role.LEADER


def test_a_follower_does_not_forget_its_vote():
    node = node_of(1, 1)
    write(node, node.receive("b", AskVote(2, 2, 1, False), 0))
    node.receive("b", Append(2, 9, 2, (), 0, 1), 0)
    assert said(node.receive("c", AskVote(2, 9, 1, False), 0)) == [Vote(2, False, False)]


def test_learners_confirm_no_leader():
    node = node_of(snapshot=Snapshot(0, 0, Group(("a", "b", "c"), ("d", "e")), b""))
    write(node, lead(node))
    node.receive("b", Appended(1, 0, 1, True), node.now_ns)
    node.read(5, node.now_ns)
    for name in ("d", "e"):
        assert not any(isinstance(one, EndRead) for one in node.receive(name, Appended(1, 9, 1, True), node.now_ns))
    assert EndRead(5, 1) in node.receive("c", Appended(1, 9, 1, True), node.now_ns)


def test_a_node_outside_the_group_is_ignored():
    node = node_of()
    now_ns = node.due_ns
    node.pass_time(now_ns)
    for name in ("x", "y"):
        assert node.receive(name, Vote(1, True, True), now_ns) == []
    assert node.term == 0
    write(node, lead(node))
    for name in ("x", "y"):
        assert node.receive(name, Appended(1, 0, 1, True), now_ns) == []
    assert node.commit == 0


def test_a_leader_that_was_replaced_answers_no_reader():
    node = node_of()
    write(node, lead(node))
    node.receive("b", Appended(1, 0, 1, True), node.now_ns)
    asked = node.read(5, node.now_ns)
    assert not any(isinstance(one, EndRead) for one in asked)
    assert not any(isinstance(one, EndRead) for one in node.receive("b", Appended(1, 0, 1, True), node.now_ns))
    assert EndRead(5, 0) in node.receive("c", Append(2, 0, 0, (), 0, 1), node.now_ns)
    assert node.read(6, node.now_ns) == [EndRead(6, 0)]


def test_a_reply_from_an_old_term_does_not_confirm_the_current_leader():
    """A node leads term 1, and then term 3. Another one hears only now what it said in term 1."""
    node = node_of()
    other = node_of(1, me="b")
    write(node, lead(node))
    heard = []
    for _ in range(9):
        node.receive("b", Appended(1, 0, 1, True), node.now_ns)
        heard += said(node.pass_time(node.due_ns))
    old = heard[-1]
    node.receive("c", Append(2, 0, 0, (), 0, 1), node.now_ns)
    write(node, lead(node))
    node.receive("b", Appended(3, 0, 2, True), node.now_ns)
    write(other, other.receive("a", AskVote(3, 9, 2, False), 0))
    (answer,) = said(other.receive("a", old, 0))
    node.receive("b", answer, node.now_ns)
    assert not any(isinstance(one, EndRead) for one in node.read(5, node.now_ns))


def test_an_isolated_leader_steps_down():
    node = node_of()
    write(node, lead(node))
    while node.role is Role.LEADER:
        node.pass_time(node.due_ns)
        assert node.now_ns < 3 * 10**9


def test_a_follower_with_a_live_leader_neither_votes_nor_starts_a_term():
    node = node_of(1)
    node.receive("b", Append(1, 1, 1, (), 0, 1), 0)
    assert node.receive("c", AskVote(9, 1, 1, False), 1) == []
    assert said(node.receive("c", AskVote(9, 1, 1, True), 1)) == [Vote(1, True, False)]
    assert node.term == 1


def test_a_group_changes_step_by_step():
    node = node_of()
    begun = lead(node)
    with pytest.raises(UsageError, match="the leader is new"):
        node.change(Group(("a", "b")), node.now_ns)
    write(node, begun)
    node.receive("b", Appended(1, 0, 1, True), node.now_ns)
    for wrong in (Group(("a",)), Group(("a", "b", "d")), Group(("a", "b", "c"), ("c",)), Group(())):
        with pytest.raises(UsageError, match="one at a time"):
            node.change(wrong, node.now_ns)
    with pytest.raises(UsageError, match="keep it a learner"):
        node.change(Group(("a", "b", "c", "d")), node.now_ns)
    assert node.change(Group(("a", "b", "c"), ("d",)), node.now_ns)[0] == 2
    with pytest.raises(UsageError, match="change is in progress"):
        node.change(GROUP, node.now_ns)


def test_raft_messages_round_trip_through_bytes():
    append = Append(1, 2, 1, (Entry(1, Kind.GROUP, b"x"),), 0, 1)
    chunk = SendChunk(1, 2, 1, GROUP, 0, b"", True, 7, 1)
    for message in (AskVote(1, 2, 3, True), append, chunk):
        data = encode(message)
        assert decode(data) == message
        for at in range(len(data)):
            with pytest.raises(ProtocolError):
                decode(data[:at])
            with contextlib.suppress(ProtocolError):
                decode(data[:at] + b"\xc1" + data[at + 1 :])


def test_invalid_raft_settings_are_refused():
    for wrong in ({"election_ns": 1}, {"heartbeat_ns": 0}, {"batches_max": 0}):
        with pytest.raises(UsageError, match="raft"):
            RaftConfig(**wrong)


def test_a_removed_leader_leads_until_its_removal_is_committed():
    """It has removed itself, and has entries that the others lack. They cannot lead without its vote, nor get it."""
    entries = (Entry(1, Kind.GROUP, encode_group(Group(("b",)))),)
    state = Durable(Snapshot(0, 0, Group(("a", "b")), b""), 1, "", entries)
    node = RaftNode("a", state, random.Random(1), 0, RaftConfig())
    actions = lead(node)
    write(node, actions)
    done = node.receive("b", Appended(2, 0, 2, True), node.now_ns)
    assert any(isinstance(one, Commit) for one in done)
    assert node.role is Role.FOLLOWER
    assert node.pass_time(node.due_ns) == []


def leader_with_acknowledgement(*terms, match):
    """Returns a leader whose follower "b" has acknowledged entries, one heartbeat round after that."""
    node = node_of(*terms)
    write(node, lead(node))
    node.receive("b", Appended(node.term, 0, match, True), node.now_ns)
    return node, said(node.pass_time(node.now_ns + node.config.heartbeat_ns))[-1].round


def test_a_follower_that_has_lost_acknowledged_entries_is_refused():
    node, heartbeat_round = leader_with_acknowledgement(1, 1, match=3)
    assert node.receive("b", Appended(2, heartbeat_round, 1, False), node.now_ns) == []
    assert node.refused() == {"b": (3, 1)}
    assert "b" not in node.behind()
    index, actions = node.propose([b"x"], node.now_ns)
    actions += write(node, actions) + node.receive("b", Appended(2, heartbeat_round, index, True), node.now_ns)
    actions += node.pass_time(node.due_ns)
    assert {action.to for action in actions if isinstance(action, Send)} <= {"c"}
    assert node.commit < index
    node.receive("c", Appended(2, heartbeat_round, index, True), node.now_ns)
    assert node.commit == index
    node.change(Group(("a", "c")), node.now_ns)
    assert node.refused() == {}


def test_a_late_rejection_proves_no_loss():
    node, heartbeat_round = leader_with_acknowledgement(1, 1, match=3)
    node.receive("b", Appended(2, heartbeat_round - 1, 1, False), node.now_ns)
    assert node.refused() == {}
    assert node.behind()["b"] == 0


def test_a_follower_that_was_still_catching_up_is_sent_what_it_asks_for():
    """Its hint may skip a conflicting term, so it proves no loss."""
    node, heartbeat_round = leader_with_acknowledgement(1, 1, 1, match=2)
    (append,) = said(node.receive("b", Appended(2, heartbeat_round, 0, False), node.now_ns))
    assert append.before == 0
    assert node.refused() == {}


def test_a_leader_that_steps_down_lets_the_others_stand_first():
    node = node_of()
    write(node, lead(node))
    node.step_down(node.now_ns)
    assert node.role is Role.FOLLOWER
    assert node.due_ns - node.now_ns >= 3 * node.config.election_ns
    assert said(node.receive("b", AskVote(2, 1, 1, True), node.now_ns)) == [Vote(2, True, True)]
