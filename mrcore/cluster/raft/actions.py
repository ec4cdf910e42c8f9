"""The actions that a Raft node returns, which the caller performs in order."""

from __future__ import annotations

import enum

import msgspec

from mrcore.cluster.raft.entries import Entry
from mrcore.cluster.raft.log import Snapshot
from mrcore.cluster.raft.messages import Message


class Role(enum.Enum):
    """The role of a node in its current term."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"  # standing for election
    LEADER = "leader"


class Action(msgspec.Struct, frozen=True, gc=False):
    """Base of all actions."""


class Write(Action, frozen=True):
    """Persist this state, and call ``written`` with ``number`` once it is durable.

    Other actions may proceed meanwhile, but writes must be applied in order. A crash may lose the latest writes, but
    never a write that was reported to ``written``, and never the middle of a write.
    """

    number: int
    term: int
    vote: str  # empty if the node has not voted in this term
    start: int = 0  # the entries replace the log from this index on; 0 leaves the log unchanged
    entries: tuple[Entry, ...] = ()
    snapshot: Snapshot | None = None  # replaces the old snapshot and all entries that do not follow it


class Send(Action, frozen=True):
    """Send a message. It may be lost, late, or arrive twice."""

    to: str
    message: Message


class Commit(Action, frozen=True):
    """Apply these committed entries. Each entry is delivered once, in log order."""

    start: int  # the index of the first entry
    entries: tuple[Entry, ...]


class Restore(Action, frozen=True):
    """Replace the state machine's state with this snapshot. The entries that it covers are not delivered."""

    snapshot: Snapshot


class ReportRole(Action, frozen=True):
    """Reports a change of the node's role or leader. Entries proposed in an earlier term may have been lost."""

    role: Role
    term: int
    leader: str  # empty if no leader is known


class EndRead(Action, frozen=True):
    """The result of :meth:`RaftNode.read`: the read is linearizable once the entries up to ``index`` are applied."""

    number: int  # as passed to read()
    index: int  # 0 if this node is not the leader; retry on the leader
