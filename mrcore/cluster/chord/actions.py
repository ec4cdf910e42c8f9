"""The actions that a Chord node returns, which the caller performs in order."""

from __future__ import annotations

import enum

import msgspec

from mrcore.cluster.chord.identifiers import Member
from mrcore.cluster.chord.messages import Message


class TimerKind(enum.Enum):
    """The purpose of a timer."""

    STABILISE = "stabilise"  # starts the next stabilisation round
    ANSWER = "answer"  # a request has timed out
    ABANDON = "abandon"  # abandons a request that keeps other nodes waiting


class Action(msgspec.Struct, frozen=True, gc=False):
    """Base of all actions."""


class Send(Action, frozen=True):
    """Send a message to ``message.to``. It may be lost, late, or arrive twice."""

    message: Message


class SetTimer(Action, frozen=True):
    """Call :meth:`ChordNode.handle_timer` with this kind and number after a delay. Timers need no cancelling."""

    kind: TimerKind
    number: int
    after_ns: int


class ReportMembership(Action, frozen=True):
    """Reports whether the node is now a member of the ring. If not, it may join through another contact."""

    is_member: bool


class EndLookup(Action, frozen=True):
    """The result of a lookup: the owner of a position on the ring."""

    number: int  # as passed to look_up()
    place: int
    owner: Member | None  # None if no member that could continue the lookup replied
    successors: tuple[Member, ...] = ()  # the owner's successors, which hold its replicas
    hops: int = 0  # the members that replied, including the owner
    timeouts: int = 0  # the members that did not reply


class EndVisit(Action, frozen=True):
    """The result of a visit: the neighbours that a member reported."""

    number: int  # as passed to visit()
    member: Member
    predecessor: Member | None  # None if the visited node is not a member or did not reply
    successors: tuple[Member, ...] = ()


class EndWrite(Action, frozen=True):
    """The result of a write: the number of hosts that stored the value.

    If there are fewer than requested, the value may be lost when those hosts fail.
    """

    number: int  # as passed to write()
    place: int
    hosts: int


class EndRead(Action, frozen=True):
    """The result of a read: the value stored at a position on the ring."""

    number: int  # as passed to read()
    place: int
    state: bytes | None  # None if no value was found
    hosts: int  # the hosts that replied; if 0, it is unknown whether a value exists
