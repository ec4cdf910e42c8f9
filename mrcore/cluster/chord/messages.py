"""The messages between Chord nodes. Each is addressed to one incarnation of a member.

================  =====================================================================
request           replies
================  =====================================================================
:class:`Ping`     :class:`Alive`
:class:`AskState` :class:`State`, or :class:`Busy`
:class:`AskStep`  :class:`Step`
:class:`Store`    :class:`Alive`, once the value is stored
:class:`Fetch`    :class:`Value`
:class:`Check`    :class:`Alive`
any               :class:`NotMember`, from a node that has left or restarted
================  =====================================================================

:class:`Notice` has no reply.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.cluster.chord.identifiers import SIZE, Member
from mrcore.errors import ProtocolError

NEIGHBOURS_MAX = 64  # the limit per reply for each kind of member (successors, closer nodes)


class Message(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """Base of all messages."""

    sender: Member
    to: Member
    number: int  # the request ID, chosen by the requester; 0 for a Notice


class Ping(Message, frozen=True):
    """Checks whether the receiver is alive."""


class AskState(Message, frozen=True):
    """Requests the receiver's neighbours, from which the sender may update its own."""


class AskStep(Message, frozen=True):
    """Requests the next hops of a lookup for a position."""

    place: int


class Store(Message, frozen=True):
    """Asks the receiver to merge a state into its value at a position."""

    place: int
    state: bytes


class Fetch(Message, frozen=True):
    """Requests the receiver's value at a position."""

    place: int


class Check(Message, frozen=True):
    """Asks the receiver to check whether it still needs its copy of a value that enough other members hold."""

    place: int


class Notice(Message, frozen=True):
    """Notifies the receiver that it is the sender's successor (``notify`` in the Chord paper)."""


class Answer(Message, frozen=True):
    """Base of all replies."""


class Alive(Answer, frozen=True):
    """Acknowledges a request."""


class NotMember(Answer, frozen=True):
    """Replies that the addressed member is not in the ring."""


class Busy(Answer, frozen=True):
    """Replies that the member's neighbours may be about to change, so the request must be retried."""


class State(Answer, frozen=True):
    """The neighbours of a member."""

    predecessor: Member
    successors: tuple[Member, ...]


class Step(Answer, frozen=True):
    """One hop of a lookup: a member's neighbours, and the members that it knows closer to the target."""

    predecessor: Member
    successors: tuple[Member, ...]
    closer: tuple[Member, ...]  # members that precede the target, closest first


class Value(Answer, frozen=True):
    """A member's value at the requested position, or None if it has no value there."""

    state: bytes | None


REPLY_TYPES: dict[type[Message], type[Answer]] = {
    Ping: Alive,
    AskState: State,
    AskStep: Step,
    Store: Alive,
    Fetch: Value,
    Check: Alive,
}
"""The reply with which a member completes each type of request."""

_ANY: Any = Ping | AskState | AskStep | Store | Fetch | Check | Notice | Alive | NotMember | Busy | State | Step | Value
encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_ANY).decode


def decode(payload: bytes) -> Message:
    """Returns the message that a peer sent.

    Raises:
        ProtocolError: the payload is not a valid message, has too many members, or has a position out of range.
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
    members: tuple[Member, ...] = (message.sender, message.to)
    if isinstance(message, State | Step):
        members = (*members, message.predecessor, *message.successors)
    return (*members, *message.closer) if isinstance(message, Step) else members
