"""One node of a group: messages, time and the news of its disk go in, and what is to be done comes out.

What a node says must still be true after it was killed. So no word goes out before all is durable that it depends on:
the term, the vote and the entries. Each :class:`Write` has a number, and messages wait for the last one that was wanted
before them. A leader sends entries while it still writes them itself, because they count for it only when they are
written (section 10.2.1 of the dissertation).

Whoever drives a node

1. does what the actions say, in their order, and calls :meth:`written` when a write is durable;
2. gives it each message with the name of who has sent it, and calls :meth:`pass_time` when :attr:`due_ns` has come;
3. starts it again from what is durable: term, vote, snapshot and entries.
"""

from __future__ import annotations

import zlib
from collections import deque
from typing import NamedTuple

from mrcore.cluster.raft.actions import Action, Commit, EndRead, ReportRole, Restore, Role, Send, Write
from mrcore.cluster.raft.config import RaftConfig
from mrcore.cluster.raft.entries import Entry, Group
from mrcore.cluster.raft.leading import Leading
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
    """What a node knows after a start. A new group begins on all nodes with the same snapshot, whose index is 0."""

    snapshot: Snapshot
    term: int = 0
    vote: str = ""
    entries: tuple[Entry, ...] = ()


class _Wanted(NamedTuple):
    """A write that is not durable yet."""

    number: int
    start: int  # from here on, the log on the disk may not be ours
    last: int  # our last entry then


class RaftNode:
    """See the module.

    Args:
        me: the name of this node.
        state: what was durable.
        rng: for the time until it wants to lead.
        now_ns: the time of a clock that is never set; as in all calls.
        config: settings of the group.

    Attributes:
        term: the last one that it knows.
        role: what it does in that term.
        leader: who leads, as far as it knows; empty: nobody.
        commit: the index of the last entry that it knows to be final.
        log: its entries.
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
        self._is_trying = False
        self._heard_ns = now_ns - config.election_ns  # from a leader
        self._wanted: deque[_Wanted] = deque()
        self._waiting: deque[tuple[int, Send]] = deque()  # messages, and the writes that they wait for
        self._writes = 0
        self.durable = self.log.last
        self._chunks = bytearray()
        self._chunks_of = 0, 0  # index and term of the snapshot that they belong to
        self.actions: list[Action] = []
        self._put_election_off()
        self.due_ns = self._election_ns

    # ---- what happens -------------------------------------------------------------------------------

    def receive(self, sender: str, message: Message, now_ns: int) -> list[Action]:
        """Takes a message."""
        self.now_ns = now_ns
        match message:
            case AskVote():
                self._answer_vote(sender, message)
            case Vote():
                self._count_vote(sender, message)
            case Append() if self._obeys(sender, message):
                self._append(sender, message)
            case SendChunk() if self._obeys(sender, message):
                self._take_chunk(sender, message)
            case Appended() | ChunkTaken():
                if message.term > self.term:
                    self.follow(message.term)
                elif self._leading is not None and message.term == self.term:
                    self._leading.hear(sender, message)
        return self._take_actions()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Does what is due."""
        self.now_ns = now_ns
        if self._leading is not None:
            self._leading.pass_time()
        elif now_ns >= self._election_ns:
            self._put_election_off()
            # Who is to leave may alone have the entry that says so, until that is final (section 4.2.2).
            if self.me in (*self.log.group.voters, *self.log.group_at(self.commit).voters):
                self._try_to_lead()
        return self._take_actions()

    def suspect(self, name: str, now_ns: int) -> list[Action]:
        """Hears that a node has probably died, because its connections have ended.

        If it led, this node tries to lead soon, and lets others try. A wrong suspicion costs an election.
        """
        self.now_ns = now_ns
        if name == self.leader and self.role is Role.FOLLOWER:
            self._heard_ns = now_ns - self.config.election_ns
            self._election_ns = now_ns + self._rng.randrange(1 + self.config.election_ns // 4)
        return self._take_actions()

    def written(self, number: int, now_ns: int) -> list[Action]:
        """Hears that all writes up to this one are durable."""
        self.now_ns = now_ns
        while self._wanted and self._wanted[0].number <= number:
            self.durable = self._wanted.popleft().last
        self.durable = min([self.durable, *(one.start - 1 for one in self._wanted)])
        while self._waiting and self._waiting[0][0] <= number:
            self.actions.append(self._waiting.popleft()[1])
        if self._leading is not None:
            self._leading.advance()
        elif self.role is Role.CANDIDATE and not self._is_trying and not self._wanted:
            self._add_vote(self.me)
        return self._take_actions()

    def propose(self, data: Sequence[bytes], now_ns: int) -> tuple[int, list[Action]]:
        """Appends entries to the log of the group.

        Returns:
            The index of the first one, and what to do. 0: this node does not lead. They are final when :class:`Commit`
            has them. If another node leads before that, they may be lost.
        """
        self.now_ns = now_ns
        index = 0 if self._leading is None else self._leading.propose(data)
        return index, self._take_actions()

    def read(self, number: int, now_ns: int) -> list[Action]:
        """Asks up to where somebody has to know the log who wants to know all that is final now.

        The :class:`EndRead` with this number says it (section 6.4).
        """
        self.now_ns = now_ns
        if self._leading is None:
            self.actions.append(EndRead(number, 0))
        else:
            self._leading.read(number)
        return self._take_actions()

    def behind(self) -> dict[str, int]:
        """Returns how many entries each node lacks that answers; nothing if this node does not lead."""
        return {} if self._leading is None else self._leading.behind()

    def change(self, group: Group, now_ns: int) -> tuple[int, list[Action]]:
        """Changes who belongs to the group; as :meth:`propose`.

        Raises:
            UsageError: that cannot be done in one step, or not now.
        """
        self.now_ns = now_ns
        index = 0 if self._leading is None else self._leading.change(group)
        return index, self._take_actions()

    def compact(self, index: int, data: bytes, now_ns: int) -> list[Action]:
        """Takes what all entries up to one have come to, so that these can go. The entry must be final."""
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

    def _put_election_off(self) -> None:
        self._election_ns = self.now_ns + self.config.election_ns + self._rng.randrange(self.config.election_ns)

    def _try_to_lead(self) -> None:
        """Asks whether others would vote for this node, before it begins a term (section 9.6).

        Otherwise a node that was cut off would come back with a higher term, and depose a good leader.
        """
        self._set_role(Role.FOLLOWER, "")
        self._is_trying = True
        self._votes = set()
        self._ask_for_votes(self.term + 1)
        self._add_vote(self.me)

    def _ask_for_votes(self, term: int) -> None:
        for name in self.log.group.voters:
            if name != self.me:
                self.send(name, AskVote(term, self.log.last, self.log.last_term, self._is_trying))

    def _begin_term(self) -> None:
        self._is_trying = False
        self._votes = set()
        self.term = self.term + 1
        self._vote = self.me
        self.write()  # its own vote counts when it is durable, like those of others
        self._set_role(Role.CANDIDATE, "")
        self._ask_for_votes(self.term)

    def _answer_vote(self, sender: str, message: AskVote) -> None:
        is_led = self._leading is not None or self.now_ns - self._heard_ns < self.config.election_ns
        is_new = message.term > self.term
        is_complete = (message.last_term, message.last) >= (self.log.last_term, self.log.last)
        if message.is_try:
            is_granted = is_new and is_complete and not is_led
            self.send(sender, Vote(message.term if is_granted else self.term, True, is_granted))
            return
        if is_new and is_led:
            return  # who is not heard of by us may be cut off from the leader, or removed (section 4.2.3)
        if is_new:
            self.follow(message.term)
        is_granted = message.term == self.term and is_complete and self._vote in ("", sender)
        if is_granted:
            self._put_election_off()
            if not self._vote:
                self._vote = sender
                self.write()
        self.send(sender, Vote(self.term, False, is_granted))

    def _count_vote(self, sender: str, message: Vote) -> None:
        is_due = message.is_granted and message.is_try == self._is_trying
        if is_due and message.term == self.term + message.is_try and self.role is not Role.LEADER:
            self._add_vote(sender)
        elif message.term > self.term and not message.is_granted:
            self.follow(message.term)

    def _add_vote(self, name: str) -> None:
        if name in self.log.group.voters:
            self._votes.add(name)
        if len(self._votes) < self.log.group.quorum:
            return
        if self._is_trying:
            self._begin_term()
        elif self.role is Role.CANDIDATE:
            self._leading = Leading(self)
            self._set_role(Role.LEADER, self.me)
            self._leading.begin()

    def follow(self, term: int, leader: str = "") -> None:
        """Does not lead, or want to lead, any more."""
        if term > self.term:
            self.term = term
            self._vote = ""
            self.write()
        if self._leading is not None:
            self._leading.end()
            self._leading = None
            self._put_election_off()
        self._is_trying = False
        self._set_role(Role.FOLLOWER, leader)

    def _set_role(self, role: Role, leader: str) -> None:
        if (self.role, self.leader) != (role, leader) or role is not Role.FOLLOWER:
            self.role = role
            self.leader = leader
            self.actions.append(ReportRole(role, self.term, leader))

    # ---- what the leader says ---------------------------------------------------------------------------

    def _obeys(self, sender: str, message: Append | SendChunk) -> bool:
        """Whether a message is from the leader of this term; an older one is told of the term."""
        if message.term < self.term:
            # Without the round: if the sender leads our term by now, its readers would take that for an answer to them.
            self.send(sender, Appended(self.term, 0, 0, False))
            return False
        assert self._leading is None or message.term > self.term, "a term with two leaders"
        if message.term > self.term or self.role is not Role.FOLLOWER or self.leader != sender:
            self.follow(message.term, sender)
        self._is_trying = False
        self._heard_ns = self.now_ns
        self._put_election_off()
        return True

    def _append(self, sender: str, message: Append) -> None:
        log = self.log
        before = message.before
        entries = message.entries
        if before < log.snapshot.index:  # what the snapshot has is final, so it is the same there
            entries = entries[log.snapshot.index - before :]
            before = log.snapshot.index
        elif log.term_at(before) != message.before_term:
            match = log.last if before > log.last else log.first_of_term(before) - 1
            self.send(sender, Appended(self.term, message.round, match, False), at_once=True)
            return
        known = 0
        while known < len(entries) and log.term_at(before + 1 + known) == entries[known].term:
            known += 1
        match = before + len(entries)
        if known < len(entries):
            self.put(before + 1 + known, entries[known:])
        self.commit_to(min(message.commit, match))
        if known < len(entries):
            self.send(sender, Appended(self.term, message.round, match, True))
        else:  # a slow disk must not make the leader believe that this node is gone
            self.send(sender, Appended(self.term, message.round, min(match, self.durable), True), at_once=True)

    def _take_chunk(self, sender: str, message: SendChunk) -> None:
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
                    self._restore(Snapshot(message.index, message.index_term, message.group, data))
                    self.send(sender, Appended(self.term, message.round, message.index, True))
                    return
        self.send(sender, ChunkTaken(self.term, message.index, len(self._chunks), message.round))

    def _restore(self, snapshot: Snapshot) -> None:
        self.log.compact(snapshot)
        self.write(snapshot=snapshot)
        self.commit = snapshot.index
        self.actions.append(Restore(snapshot))

    # ---- for the leader, too ------------------------------------------------------------------------------

    def put(self, start: int, entries: Sequence[Entry]) -> None:
        """Has these entries from ``start`` on."""
        assert start > self.commit, "a committed entry would be truncated"
        self.log.put(start, entries)
        self.write(start, tuple(entries))

    def commit_to(self, index: int) -> None:
        """Notes that all entries up to one are final."""
        if index > self.commit:
            start = self.commit + 1
            self.commit = index
            self.actions.append(Commit(start, tuple(self.log.entries(start, index + 1))))

    def write(self, start: int = 0, entries: tuple[Entry, ...] = (), snapshot: Snapshot | None = None) -> None:
        """Wants the term, the vote, and perhaps more, to be durable."""
        self._writes += 1
        self.actions.append(Write(self._writes, self.term, self._vote, start, entries, snapshot))
        self._wanted.append(_Wanted(self._writes, start or self.log.last + 1, self.log.last))
        self.durable = min(self.durable, self._wanted[-1].start - 1)

    def send(self, to: str, message: Message, *, at_once: bool = False) -> None:
        """Sends a message when all is durable that was wanted before; or at once."""
        if self._wanted and not at_once:
            self._waiting.append((self._writes, Send(to, message)))
        else:
            self.actions.append(Send(to, message))

    def _take_actions(self) -> list[Action]:
        self.due_ns = self._election_ns if self._leading is None else self._leading.due_ns
        actions = self.actions
        self.actions = []
        return actions
