"""The messages between Raft nodes.

====================  ================================================
request               reply
====================  ================================================
:class:`AskVote`      :class:`Vote`
:class:`Append`       :class:`Appended`
:class:`SendChunk`    :class:`ChunkTaken`; Appended for the last chunk
====================  ================================================
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from mrcore.cluster.raft.entries import Entry, Group, Number
from mrcore.errors import ProtocolError


class Message(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """Base of all messages. The transport identifies the sender."""

    term: Number  # the sender's term


class AskVote(Message, frozen=True):
    """Requests a vote for the sender as the leader of ``term`` (RequestVote in the paper)."""

    last: Number  # the index of the candidate's last entry
    last_term: Number
    is_try: bool  # a pre-vote: the candidate has not started the term yet


class Vote(Message, frozen=True):
    """The reply to AskVote. For a granted pre-vote, ``term`` is the requested term."""

    is_try: bool
    is_granted: bool


class Append(Message, frozen=True):
    """Replicates entries from the leader, and serves as its heartbeat (AppendEntries in the paper)."""

    before: Number  # the index of the preceding entry, which the follower must have
    before_term: Number
    entries: tuple[Entry, ...]
    commit: Number  # the leader's commit index
    round: Number  # the heartbeat round, echoed in the reply


class Appended(Message, frozen=True):
    """The reply to Append."""

    round: Number
    match: Number  # the logs match and are durable up to this index; only a hint if ``fits`` is false
    fits: bool  # whether the follower had the preceding entry


class SendChunk(Message, frozen=True):
    """A snapshot chunk for a follower that lacks compacted entries (InstallSnapshot in the paper)."""

    index: Number  # the last entry that the snapshot includes
    index_term: Number
    group: Group
    offset: Number  # this chunk's offset in the snapshot
    data: bytes
    is_last: bool
    check: Annotated[int, msgspec.Meta(ge=0)]  # the CRC-32 of the whole snapshot, set in the last chunk
    round: Number


class ChunkTaken(Message, frozen=True):
    """The reply to SendChunk."""

    index: Number
    offset: Number  # the offset of the next chunk that the follower needs
    round: Number


_ANY: Any = AskVote | Vote | Append | Appended | SendChunk | ChunkTaken
encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_ANY).decode


def decode(payload: bytes) -> Message:
    """Returns the message that a peer sent.

    Raises:
        ProtocolError: the payload is not a valid message.
    """
    try:
        message: Message = _decode(payload)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"invalid Raft message: {error}") from None
    return message
