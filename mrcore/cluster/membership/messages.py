"""The membership wire format: a single MessagePack message type that fits in an unfragmented datagram.

Each message starts with the sender's records of itself and of the receiver. So a receiver learns immediately that it is
presumed dead, and a node that has inherited another member's address does not reply in its place.
"""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec

from mrcore.cluster.membership.member import NAME_MAX, Member
from mrcore.errors import ProtocolError

MESSAGE_BYTES_MAX = 1_200
"""With all headers, a message stays under 1,280 bytes, which every IPv6 network carries unfragmented."""
NUMBER_MAX = (1 << 32) - 1
FIXED_BYTES_MAX = 16 + NAME_MAX
"""The maximum size of a message without any member records."""


class Kind(enum.IntEnum):
    """The type of a message, which also determines the meaning of its ``subject``."""

    PING = 0  # requests an ACK; subject: the member on whose behalf a relay pings, or empty
    ACK = 1  # subject: copied from the ping; a relay clears it when it forwards the ACK
    ASK = 2  # requests an indirect ping; subject: the member to ping
    PULL = 3  # requests a table page; subject: the name after which the page starts
    PAGE = 4  # a table page; subject: the name after which the next page starts, or empty at the end
    NEWS = 5  # carries only updates; the subject is empty


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A message of the membership protocol.

    Attributes:
        kind: the message type.
        sender: the sender's record of itself.
        target: the sender's record of the receiver, or None if it knows only the address.
        number: the ID of the ping or pull that the message belongs to.
        subject: a member name, whose meaning depends on ``kind``.
        members: piggybacked updates, or a page of the table.
    """

    kind: Kind
    sender: Member
    target: Member | None
    number: Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)] = 0
    subject: Annotated[str, msgspec.Meta(max_length=NAME_MAX, pattern=r"\A[!-~]*\Z")] = ""
    members: tuple[Member, ...] = ()


encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Message).decode


def decode(payload: bytes) -> Message:
    """Returns the message that a peer sent.

    Raises:
        ProtocolError: the payload is too long or is not a valid message.
    """
    if len(payload) > MESSAGE_BYTES_MAX:
        raise ProtocolError(f"a membership message has {len(payload):,} bytes: the limit is {MESSAGE_BYTES_MAX:,}")
    try:
        return _decode(payload)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"invalid membership message: {error}") from None
