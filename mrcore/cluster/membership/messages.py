"""What members send each other: one kind of message in MessagePack, never longer than a datagram that is not cut.

Each begins with its sender's record of itself, and with what the sender knows of the one that it is for. So whoever is
spoken to learns at once that it is thought dead, and whoever now has the address of another member does not answer for
it.
"""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec

from mrcore.cluster.membership.member import NAME_MAX, Member
from mrcore.errors import ProtocolError

MESSAGE_BYTES_MAX = 1_200
"""With all headers it is shorter than 1,280 bytes, which every network with IPv6 carries whole."""
NUMBER_MAX = (1 << 32) - 1
FIXED_BYTES_MAX = 16 + NAME_MAX
"""Of a message without any records."""


class Kind(enum.IntEnum):
    """What a message is; and its ``subject``."""

    PING = 0  # answer with an ACK; for whom a relay asks, or nobody
    ACK = 1  # as in the ping; the relay sends it on, and then it is nobody
    ASK = 2  # ping for me; whom
    PULL = 3  # send me a page of your table; the name after which it begins
    PAGE = 4  # here it is; the name after which the next one begins, or nobody
    NEWS = 5  # nobody


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A message.

    Attributes:
        kind: what it is.
        sender: what the sender says of itself.
        target: what the sender knows of the one that it is for; None if only an address is known.
        number: of the ping or pull to which it belongs.
        subject: a name, as ``kind`` says.
        members: news, or a page of the table.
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
        ProtocolError: it is too long, or no message.
    """
    if len(payload) > MESSAGE_BYTES_MAX:
        raise ProtocolError(f"a membership message has {len(payload):,} bytes: the limit is {MESSAGE_BYTES_MAX:,}")
    try:
        return _decode(payload)
    except msgspec.MsgspecError as error:
        raise ProtocolError(f"invalid membership message: {error}") from None
