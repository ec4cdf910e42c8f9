"""A Raft node as a state machine: it takes messages, time and completed writes, and returns actions.

A node's messages must remain true after a crash. So a message is sent only once the term, vote and entries that it
depends on are durable: each :class:`Write` has a number, and a message waits for the last write queued before it. A
leader may send entries while it is still writing them, because it counts itself toward the quorum only afterwards
(section 10.2.1 of the dissertation).

The caller must:

1. perform the actions in order, and call :meth:`written` when a write is durable;
2. pass in each message with its sender's name, and call :meth:`pass_time` at :attr:`due_ns`;
3. restart a node from its durable state: term, vote, snapshot and entries.
"""

from __future__ import annotations

import zlib
from collections import deque
from typing import NamedTuple

from mrcore.cluster.raft.actions import Action, Commit, EndRead, ReportRole, Restore, Role, Send, Write
from mrcore.cluster.raft.config import RaftConfig
from mrcore.cluster.raft.entries import Entry, Group
from mrcore.cluster.raft.leading import Leading, LostEntries
from mrcore.cluster.raft.log import RaftLog, Snapshot
from mrcore.cluster.raft.messages import (
    Append,
    Appended,
    AskVote,
    ChunkTaken,
    Message,
    SendChunk,
    Vote,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from collections.abc import Sequence


class Durable(NamedTuple):
    """The persistent state that a node starts from. In a new group, all nodes have the same snapshot at index 0.

    Attributes:
        snapshot: the latest snapshot that was written.
        term, vote: those of the latest write.
        entries: the log after the snapshot.
    """

    snapshot: Snapshot
    term: int = 0
    vote: str = ""
    entries: tuple[Entry, ...] = ()


class _PendingWrite(NamedTuple):
    """A write that is not durable yet."""

    number: int
    start: int  # from this index on, the log on disk may differ from the log in memory
    last: int  # the last log index when the write was queued


class RaftNode:
    """One node of a Raft group. Its event methods return actions, which the caller performs in order.

    Args:
        me: the name of this node.
        state: the persistent state to start from.
        rng: randomizes the election timeout.
        now_ns: the time of a monotonic clock. All calls must use the same clock.
        config: the settings of the group.

    Attributes:
        term: the latest term that the node has seen.
        role: the node's role in that term.
        leader: the name of the current leader, or empty if none is known.
        commit: the index of the last entry known to be committed.
        log: the node's log.
        due_ns: when to call :meth:`pass_time` next.
    """

    def __init__(self, me: str, state: Durable, rng: random.Random, now_ns: int, config: RaftConfig) -> None:
        self.me = me
        self.config = config
        self._rng = rng
        self.now_ns = now_ns
        self.term = state.term
        self._vote = state.vote
        self.log = RaftLog(state.snapshot, state.entries)
        self.role = Role.FOLLOWER
        self.leader = ""
        self.commit = state.snapshot.index
        self._leading: Leading | None = None
        self._votes: set[str] = set()
        self._is_pre_voting = False
        self._leader_contact_ns = now_ns - config.election_ns  # when a leader's message last arrived
        self._pending_writes: deque[_PendingWrite] = deque()
        # Held messages, each with the number of the write that it awaits.
        self._waiting: deque[tuple[int, Send]] = deque()
        self._writes = 0
        self.durable = self.log.last
        self._chunks = bytearray()
        self._chunks_of = 0, 0  # the index and term of the snapshot being received
        self.actions: list[Action] = []
        self._reset_election_timer()
        self.due_ns = self._election_ns

    # ---- events --------------------------------------------------------------------------------------

    def receive(self, sender: str, message: Message, now_ns: int) -> list[Action]:
        """Handles a message from another node and returns the actions to perform."""
        self.now_ns = now_ns
        match message:
            case AskVote():
                self._answer_vote(sender, message)
            case Vote():
                self._count_vote(sender, message)
            case Append() if self._accept_leader(sender, message):
                self._append(sender, message)
            case SendChunk() if self._accept_leader(sender, message):
                self._receive_snapshot_chunk(sender, message)
            case Appended() | ChunkTaken():
                if message.term > self.term:
                    self.follow(message.term)
                elif self._leading is not None and message.term == self.term:
                    self._leading.hear(sender, message)
        return self._take_actions()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Handles the heartbeat or election timers that have expired, and returns the actions to perform."""
        self.now_ns = now_ns
        if self._leading is not None:
            self._leading.pass_time()
        elif now_ns >= self._election_ns:
            self._reset_election_timer()
            # A removed voter may campaign until its removal is committed, because it may be the only node that has that
            # entry (section 4.2.2).
            if self.me in (*self.log.group.voters, *self.log.group_at(self.commit).voters):
                self._start_pre_vote()
        return self._take_actions()

    def suspect(self, name: str, now_ns: int) -> list[Action]:
        """Reports that a node has probably died, for example because its connections closed.

        If it was the leader, this node starts an election soon and grants votes to other candidates. A false suspicion
        costs an election.
        """
        self.now_ns = now_ns
        if name == self.leader and self.role is Role.FOLLOWER:
            self._leader_contact_ns = now_ns - self.config.election_ns
            self._election_ns = now_ns + self._rng.randrange(1 + self.config.election_ns // 4)
        return self._take_actions()

    def step_down(self, now_ns: int) -> list[Action]:
        """Gives up the leadership, for example because clients cannot reach this node. Does nothing on a follower.

        The node stays out of the next election, unless no other node wins it.
        """
        self.now_ns = now_ns
        if self._leading is not None:
            self.follow(self.term)
            self._election_ns += 2 * self.config.election_ns  # the longest timeout of the others
        return self._take_actions()

    def written(self, number: int, now_ns: int) -> list[Action]:
        """Records that all writes up to ``number`` are durable, and releases the messages that waited for them."""
        self.now_ns = now_ns
        while self._pending_writes and self._pending_writes[0].number <= number:
            self.durable = self._pending_writes.popleft().last
        self.durable = min([self.durable, *(write.start - 1 for write in self._pending_writes)])
        while self._waiting and self._waiting[0][0] <= number:
            self.actions.append(self._waiting.popleft()[1])
        if self._leading is not None:
            self._leading.advance()
        elif self.role is Role.CANDIDATE and not self._is_pre_voting and not self._pending_writes:
            self._add_vote(self.me)
        return self._take_actions()

    def propose(self, data: Sequence[bytes], now_ns: int) -> tuple[int, list[Action]]:
        """Appends entries to the log of the group.

        Returns:
            The index of the first entry, or 0 if this node is not the leader, and the actions to perform. The entries
            are committed when a :class:`Commit` delivers them. If the leader changes before that, they may be lost.
        """
        self.now_ns = now_ns
        index = 0 if self._leading is None else self._leading.propose(data)
        return index, self._take_actions()

    def read(self, number: int, now_ns: int) -> list[Action]:
        """Starts a linearizable read (the ReadIndex protocol, section 6.4).

        The :class:`EndRead` with this number has the index up to which the caller must apply the log before reading.
        """
        self.now_ns = now_ns
        if self._leading is None:
            self.actions.append(EndRead(number, 0))
        else:
            self._leading.read(number)
        return self._take_actions()

    def behind(self) -> dict[str, int]:
        """Returns the number of entries that each responsive node lacks; empty if this node is not the leader."""
        return {} if self._leading is None else self._leading.behind()

    def refused(self) -> dict[str, LostEntries]:
        """Returns the members that this leader refuses, because they have lost entries that they had acknowledged.

        Stop such a node, remove it from the group, and add it again under a new name.
        """
        return {} if self._leading is None else dict(self._leading.refused)

    def change(self, group: Group, now_ns: int) -> tuple[int, list[Action]]:
        """Proposes a membership change. Returns its index and the actions, like :meth:`propose`.

        Raises:
            UsageError: the change needs more than one step, or is not allowed yet.
        """
        self.now_ns = now_ns
        index = 0 if self._leading is None else self._leading.change(group)
        return index, self._take_actions()

    def compact(self, index: int, data: bytes, now_ns: int) -> list[Action]:
        """Replaces the entries up to ``index``, which must be committed, with a snapshot of the state ``data``."""
        self.now_ns = now_ns
        assert index <= self.commit, (index, self.commit)
        if index > self.log.snapshot.index:
            term = self.log.term_at(index)
            assert term is not None
            snapshot = Snapshot(index, term, self.log.group_at(index), data)
            self.log.compact(snapshot)
            self.write(snapshot=snapshot)
        return self._take_actions()

    # ---- elections ------------------------------------------------------------------------------------

    def _reset_election_timer(self) -> None:
        self._election_ns = self.now_ns + self.config.election_ns + self._rng.randrange(self.config.election_ns)

    def _start_pre_vote(self) -> None:
        """Starts a pre-vote: asks whether other nodes would vote for this one, without a new term (section 9.6).

        Otherwise a node that was cut off would come back with a higher term, and depose a good leader.
        """
        self._set_role(Role.FOLLOWER, "")
        self._is_pre_voting = True
        self._votes = set()
        self._ask_for_votes(self.term + 1)
        self._add_vote(self.me)

    def _ask_for_votes(self, term: int) -> None:
        for name in self.log.group.voters:
            if name != self.me:
                self.send(name, AskVote(term, self.log.last, self.log.last_term, self._is_pre_voting))

    def _start_election(self) -> None:
        """Becomes a candidate in the next term and requests votes."""
        self._is_pre_voting = False
        self._votes = set()
        self.term = self.term + 1
        self._vote = self.me
        self.write()  # like any vote, its own counts only once it is durable
        self._set_role(Role.CANDIDATE, "")
        self._ask_for_votes(self.term)

    def _answer_vote(self, sender: str, message: AskVote) -> None:
        """Grants or refuses a vote or pre-vote. Only a candidate with an up-to-date log can get it."""
        has_leader = self._leading is not None or self.now_ns - self._leader_contact_ns < self.config.election_ns
        is_newer_term = message.term > self.term
        is_up_to_date = (message.last_term, message.last) >= (self.log.last_term, self.log.last)
        if message.is_try:
            is_granted = is_newer_term and is_up_to_date and not has_leader
            self.send(sender, Vote(message.term if is_granted else self.term, True, is_granted))
            return
        if is_newer_term and has_leader:
            return  # the candidate may be cut off from the leader, or removed from the group (section 4.2.3)
        if is_newer_term:
            self.follow(message.term)
        is_granted = message.term == self.term and is_up_to_date and self._vote in ("", sender)
        if is_granted:
            self._reset_election_timer()
            if not self._vote:
                self._vote = sender
                self.write()
        self.send(sender, Vote(self.term, False, is_granted))

    def _count_vote(self, sender: str, message: Vote) -> None:
        """Counts a vote granted in the current election, or becomes a follower on a refusal from a later term."""
        is_granted_in_phase = message.is_granted and message.is_try == self._is_pre_voting
        if is_granted_in_phase and message.term == self.term + message.is_try and self.role is not Role.LEADER:
            self._add_vote(sender)
        elif message.term > self.term and not message.is_granted:
            self.follow(message.term)

    def _add_vote(self, name: str) -> None:
        """Records a vote. With a quorum, moves from pre-vote to election, or from election to leadership."""
        if name in self.log.group.voters:
            self._votes.add(name)
        if len(self._votes) < self.log.group.quorum:
            return
        if self._is_pre_voting:
            self._start_election()
        elif self.role is Role.CANDIDATE:
            self._leading = Leading(self)
            self._set_role(Role.LEADER, self.me)
            self._leading.begin()

    def follow(self, term: int, leader: str = "") -> None:
        """Becomes a follower in ``term``, ending any leadership or candidacy."""
        if term > self.term:
            self.term = term
            self._vote = ""
            self.write()
        if self._leading is not None:
            self._leading.end()
            self._leading = None
            self._reset_election_timer()
        self._is_pre_voting = False
        self._set_role(Role.FOLLOWER, leader)

    def _set_role(self, role: Role, leader: str) -> None:
        """Sets the role and the known leader, and reports any change to the caller."""
        if (self.role, self.leader) != (role, leader) or role is not Role.FOLLOWER:
            self.role = role
            self.leader = leader
            self.actions.append(ReportRole(role, self.term, leader))

    # ---- following a leader ---------------------------------------------------------------------------

    def _accept_leader(self, sender: str, message: Append | SendChunk) -> bool:
        """Follows the sender and returns True, or rejects it with the current term if its term is stale."""
        if message.term < self.term:
            # Omit the round: if the sender leads the current term by now, it would count this as confirming a read.
            self.send(sender, Appended(self.term, 0, 0, False))
            return False
        assert self._leading is None or message.term > self.term, "two nodes claim to be the leader of the same term"
        if message.term > self.term or self.role is not Role.FOLLOWER or self.leader != sender:
            self.follow(message.term, sender)
        self._is_pre_voting = False
        self._leader_contact_ns = self.now_ns
        self._reset_election_timer()
        return True

    def _append(self, sender: str, message: Append) -> None:
        """Appends the leader's entries, replacing conflicting ones, or rejects them if the logs do not match."""
        log = self.log
        previous_index = message.before
        entries = message.entries
        if previous_index < log.snapshot.index:  # entries in the snapshot are committed, so they match the leader's
            entries = entries[log.snapshot.index - previous_index :]
            previous_index = log.snapshot.index
        elif log.term_at(previous_index) != message.before_term:
            match = log.last if previous_index > log.last else log.first_of_term(previous_index) - 1
            self.send(sender, Appended(self.term, message.round, match, False), at_once=True)
            return
        existing_count = 0
        while (
            existing_count < len(entries)
            and log.term_at(previous_index + 1 + existing_count) == entries[existing_count].term
        ):
            existing_count += 1
        match = previous_index + len(entries)
        if existing_count < len(entries):
            self.put(previous_index + 1 + existing_count, entries[existing_count:])
        self.commit_to(min(message.commit, match))
        if existing_count < len(entries):
            self.send(sender, Appended(self.term, message.round, match, True))
        else:  # a slow disk must not make the leader believe that this node is gone
            self.send(sender, Appended(self.term, message.round, min(match, self.durable), True), at_once=True)

    def _receive_snapshot_chunk(self, sender: str, message: SendChunk) -> None:
        """Buffers a snapshot chunk, and installs the snapshot once it is complete and its checksum matches."""
        if message.index <= self.commit:
            self.send(sender, Appended(self.term, message.round, message.index, True))
            return
        if self._chunks_of != (message.index, message.index_term):
            self._chunks_of = (message.index, message.index_term)
            self._chunks = bytearray()
        if message.offset == len(self._chunks):
            self._chunks += message.data
            if message.is_last:
                data = bytes(self._chunks)
                self._chunks = bytearray()
                if zlib.crc32(data) == message.check:
                    self._install_snapshot(Snapshot(message.index, message.index_term, message.group, data))
                    self.send(sender, Appended(self.term, message.round, message.index, True))
                    return
        self.send(sender, ChunkTaken(self.term, message.index, len(self._chunks), message.round))

    def _install_snapshot(self, snapshot: Snapshot) -> None:
        self.log.compact(snapshot)
        self.write(snapshot=snapshot)
        self.commit = snapshot.index
        self.actions.append(Restore(snapshot))

    # ---- shared with the leader ------------------------------------------------------------------------------

    def put(self, start: int, entries: Sequence[Entry]) -> None:
        """Replaces the log from index ``start`` on with these entries, and queues their write."""
        assert start > self.commit, "a committed entry would be truncated"
        self.log.put(start, entries)
        self.write(start, tuple(entries))

    def commit_to(self, index: int) -> None:
        """Advances the commit index, and delivers the newly committed entries."""
        if index > self.commit:
            start = self.commit + 1
            self.commit = index
            self.actions.append(Commit(start, tuple(self.log.entries(start, index + 1))))

    def write(self, start: int = 0, entries: tuple[Entry, ...] = (), snapshot: Snapshot | None = None) -> None:
        """Queues a durable write of the term and the vote, with any given entries or snapshot."""
        self._writes += 1
        self.actions.append(Write(self._writes, self.term, self._vote, start, entries, snapshot))
        self._pending_writes.append(_PendingWrite(self._writes, start or self.log.last + 1, self.log.last))
        self.durable = min(self.durable, self._pending_writes[-1].start - 1)

    def send(self, to: str, message: Message, *, at_once: bool = False) -> None:
        """Sends a message once all earlier writes are durable, or immediately with ``at_once``."""
        if self._pending_writes and not at_once:
            self._waiting.append((self._writes, Send(to, message)))
        else:
            self.actions.append(Send(to, message))

    def _take_actions(self) -> list[Action]:
        """Updates ``due_ns``, then returns the queued actions and clears the queue."""
        self.due_ns = self._election_ns if self._leading is None else self._leading.due_ns
        actions = self.actions
        self.actions = []
        return actions
