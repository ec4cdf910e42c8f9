"""The entries of a Raft log, and the group membership that they can carry."""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec

NUMBER_MAX = (1 << 62) - 1
MEMBERS_MAX = 64

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=64, pattern=r"\A[!-~]+\Z")]
Names = Annotated[tuple[Name, ...], msgspec.Meta(max_length=MEMBERS_MAX)]


class Group(msgspec.Struct, frozen=True, array_like=True):
    """The members of a Raft group. The two lists are sorted and disjoint."""

    voters: Names  # the nodes that elect the leader, and of which a majority must store each entry
    learners: Names = ()  # new nodes, which receive all entries but do not vote until they have caught up

    @property
    def quorum(self) -> int:
        """The size of a majority of the voters, so that any two quorums overlap."""
        return len(self.voters) // 2 + 1

    @property
    def all(self) -> tuple[str, ...]:
        """Voters and learners."""
        return (*self.voters, *self.learners)


class Kind(enum.IntEnum):
    """The type of a log entry."""

    DATA = 0  # application data
    BEGINNING = 1  # the no-op entry with which each leader starts its term
    GROUP = 2  # a membership change


class Entry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One log entry. Its index is its position in the log, starting at 1."""

    term: Number  # the term of the leader that created the entry
    kind: Kind
    data: bytes


encode_group = msgspec.msgpack.Encoder().encode
decode_group = msgspec.msgpack.Decoder(Group).decode
