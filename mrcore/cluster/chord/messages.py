"""What nodes of a ring say to each other. Each message is for one member: a process that is another one by now says so.

================  =====================================================================
question          answers
================  =====================================================================
:class:`Ping`     :class:`Alive`
:class:`AskState` :class:`State`, or :class:`Busy`
:class:`AskStep`  :class:`Step`
:class:`Store`    :class:`Alive`, when the value is kept
:class:`Fetch`    :class:`Value`
:class:`Check`    :class:`Alive`
any               :class:`NotMember`, from who has left, or came back as somebody else
================  =====================================================================

:class:`Notice` has no answer.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.cluster.chord.identifiers import SIZE, Member
from mrcore.errors import ProtocolError

NEIGHBOURS_MAX = 64  # members that one answer names, of each kind


class Message(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """Base of all messages."""

    sender: Member
    to: Member
    number: int  # of the question, by who asked it; 0: a notice


class Ping(Message, frozen=True):
    """Are you there?"""


class AskState(Message, frozen=True):
    """Who are your neighbours? The answer may change who the sender's are."""


class AskStep(Message, frozen=True):
    """How do I come closer to a place?"""

    place: int


class Store(Message, frozen=True):
    """Join this to what you have at a place."""

    place: int
    state: bytes


class Fetch(Message, frozen=True):
    """What do you have at a place?"""

    place: int


class Check(Message, frozen=True):
    """Others have the value at a place. If you have it too, see whether you need to."""

    place: int


class Notice(Message, frozen=True):
    """You are my successor."""


class Answer(Message, frozen=True):
    """Base of all answers."""


class Alive(Answer, frozen=True):
    """I am there."""


class NotMember(Answer, frozen=True):
    """Whom you asked is not in the ring."""


class Busy(Answer, frozen=True):
    """I am there, but my neighbours may be about to change. Ask again."""


class State(Answer, frozen=True):
    """The neighbours of a member."""

    predecessor: Member
    successors: tuple[Member, ...]


class Step(Answer, frozen=True):
    """The neighbours of a member, and who may know more of the place."""

    predecessor: Member
    successors: tuple[Member, ...]
    closer: tuple[Member, ...]  # before the place, the closest first


class Value(Answer, frozen=True):
    """What a member has at a place; None: nothing."""

    state: bytes | None


_ANY: Any = Ping | AskState | AskStep | Store | Fetch | Check | Notice | Alive | NotMember | Busy | State | Step | Value
encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_ANY).decode


def decode(payload: bytes) -> Message:
    """Returns the message that a peer sent.

    Raises:
        ProtocolError: it is none, or a number in it is no place.
    """
    try:
        message: Message = _decode(payload)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"invalid ring message: {error}") from None
    members = members_in(message)
    place = getattr(message, "place", 0)
    if len(members) > 2 * NEIGHBOURS_MAX or not all(0 <= number < SIZE for number in (place, *(m.id for m in members))):
        raise ProtocolError("a ring message has too many members, or a position out of range")
    return message


def members_in(message: Message) -> tuple[Member, ...]:
    """Returns all members that a message names."""
    named: tuple[Member, ...] = (message.sender, message.to)
    if isinstance(message, State | Step):
        named = (*named, message.predecessor, *message.successors)
    return (*named, *message.closer) if isinstance(message, Step) else named
