"""Paxos, in as few rules as it has, to compare it with Raft, and to have its known mistakes as tests.

Lamport, "Paxos Made Simple", ACM SIGACT News 32(4), 2001: section 2 chooses one value, which is slot 0 here, and
section 3 one for each slot of a log. Each node is proposer, acceptor and learner. It is played in a simulator only.

1. Whoever wants to lead takes a ballot, a number that nobody else has, and asks all for a *promise*: to have nothing to
   do with smaller ballots any more. Each answer has what that node has accepted before.
2. With promises of a majority, it has to propose for each slot what was accepted with the largest ballot, if there is
   such a value; else it is free.
3. A value that a majority has accepted with one ballot is *chosen*. No other value can be after that, because any later
   majority has a node in common with that one, and tells of it.
"""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Prepare:
    """Will you promise me this ballot?"""

    ballot: tuple[int, str]


@dataclass(frozen=True)
class Promise:
    """I will, and this is what I have accepted."""

    ballot: tuple[int, str]
    accepted: dict  # by slot: ballot and value


@dataclass(frozen=True)
class Accept:
    """Accept this value."""

    ballot: tuple[int, str]
    slot: int
    value: str


@dataclass(frozen=True)
class Accepted:
    """I have."""

    ballot: tuple[int, str]
    slot: int
    value: str


@dataclass
class Disk:
    """What survives a crash. It is written before the answer that depends on it."""

    promised: tuple[int, str] = (0, "")
    accepted: dict = field(default_factory=dict)


class Node:
    """One node, from one start to the next.

    Args:
        me: its name.
        others: all nodes, with this one.
        disk: what it knows.
        send: sends a message to a node; it may be lost, late, or arrive twice.
    """

    def __init__(self, me, others, disk, send):
        self.me = me
        self.others = others
        self.disk = disk
        self.send = send
        self.ballot = None  # with which this node wants to lead, or does
        self.promises = {}  # by node, what it has accepted
        self.values = {}  # by slot, what this node proposes
        self.wanted = []  # values that have no slot yet
        self.votes = {}  # by slot and ballot, who has accepted
        self.chosen = {}  # by slot

    @property
    def majority(self):
        return len(self.others) // 2 + 1

    def propose(self, value):
        """Wants a value in the log. It may be lost with this node."""
        self.wanted.append(value)
        if self.is_leading:
            self.fill()
        else:
            self.lead()

    def lead(self):
        """Takes a larger ballot than any that it has seen."""
        self.ballot = (max(self.disk.promised[0], self.ballot[0] if self.ballot else 0) + 1, self.me)
        self.promises = {}
        self.values = {}
        self.tell(Prepare(self.ballot))

    @property
    def is_leading(self):
        return self.ballot is not None and len(self.promises) >= self.majority

    def tell(self, message):
        for other in self.others:
            self.send(other, message)

    def receive(self, sender, message):
        match message:
            case Prepare(ballot) if ballot > self.disk.promised:
                self.disk.promised = ballot
                self.send(sender, Promise(ballot, dict(self.disk.accepted)))
            case Promise(ballot, accepted) if ballot == self.ballot:
                self.hear_promise(sender, accepted)
            case Accept(ballot, slot, value) if ballot >= self.disk.promised:
                self.disk.promised = ballot
                self.disk.accepted[slot] = ballot, value
                self.tell(Accepted(ballot, slot, value))
            case Accepted(ballot, slot, value):
                votes = self.votes.setdefault((slot, ballot), set())
                votes.add(sender)
                if len(votes) >= self.majority:
                    self.chosen[slot] = value

    def hear_promise(self, sender, accepted):
        was_leading = self.is_leading
        self.promises[sender] = accepted
        if self.is_leading and not was_leading:
            last = max((slot for one in self.promises.values() for slot in one), default=-1)
            for slot in range(last + 1):
                found = [one[slot] for one in self.promises.values() if slot in one]
                self.put(slot, max(found)[1] if found else "")  # a gap gets a value that means nothing
            self.fill()

    def fill(self):
        for value in self.wanted:
            self.put(max(self.values, default=-1) + 1, value)
        self.wanted = []

    def put(self, slot, value):
        self.values[slot] = value
        self.tell(Accept(self.ballot, slot, value))
