"""What nodes of a group say to each other.

====================  ================================================
question              answer
====================  ================================================
:class:`AskVote`      :class:`Vote`
:class:`Append`       :class:`Appended`
:class:`SendChunk`    :class:`ChunkTaken`; of the last one, Appended
====================  ================================================
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from mrcore.cluster.raft.entries import Entry, Group, Number
from mrcore.errors import ProtocolError


class Message(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """Base of all messages. The transport says who has sent it."""

    term: Number  # of the sender


class AskVote(Message, frozen=True):
    """May I lead in this term?"""

    last: Number  # the index of my last entry
    last_term: Number
    is_try: bool  # I only want to know, and the term has not begun


class Vote(Message, frozen=True):
    """Answers AskVote. Of a try, ``term`` is that of the question if it is granted."""

    is_try: bool
    is_granted: bool


class Append(Message, frozen=True):
    """I lead. These entries come behind one that you have."""

    before: Number  # the index of that one
    before_term: Number
    entries: tuple[Entry, ...]
    commit: Number  # all entries up to this one are committed
    round: Number  # for the answer


class Appended(Message, frozen=True):
    """Answers Append."""

    round: Number
    match: Number  # your log and mine are the same up to here, and durable; if it is not ``fits``, they may be
    fits: bool  # whether I had the entry before


class SendChunk(Message, frozen=True):
    """A piece of a snapshot, for who lacks entries that I do not have any more."""

    index: Number  # as in the snapshot
    index_term: Number
    group: Group
    offset: Number  # of this piece
    data: bytes
    is_last: bool
    check: Annotated[int, msgspec.Meta(ge=0)]  # CRC-32 of all pieces, in the last one
    round: Number


class ChunkTaken(Message, frozen=True):
    """Answers SendChunk."""

    index: Number
    offset: Number  # of the next piece
    round: Number


_ANY: Any = AskVote | Vote | Append | Appended | SendChunk | ChunkTaken
encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_ANY).decode


def decode(payload: bytes) -> Message:
    """Returns the message that a peer sent.

    Raises:
        ProtocolError: it is none.
    """
    try:
        message: Message = _decode(payload)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"invalid Raft message: {error}") from None
    return message
