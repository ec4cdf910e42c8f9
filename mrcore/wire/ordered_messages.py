"""Messages between coordinators that check each other and their workers and drivers.

A worker has a connection to each coordinator, and on top of these one *ordered* connection to the cluster. What it says
there is in signed requests, which the coordinators put into one order. What it hears comes from each of them, in
numbered pieces, and counts when f + 1 have said the same.

=================  =====================================================================================
from a client      says
=================  =====================================================================================
:class:`Listen`    tell me what the cluster says on this connection, behind this piece
:class:`Order`     put this request into the order
:class:`AskProof`   sign what a step of mine has come to
:class:`AskReplicaStatus` say where you are
:class:`OfferBlobs`, :class:`AskPiece`, :class:`BlobPiece`: files, which need no order, for their names are their hashes
=================  =====================================================================================

=================  =====================================================================================
to a client        says
=================  =====================================================================================
:class:`Identify`  which coordinator this is: the first message on each connection
:class:`Said`      the next piece of what the cluster says
:class:`Answered`  a request has run
:class:`StepProof`, :class:`ReplicaStatus`: what was asked for
:class:`HaveBlobs`, :class:`AskPiece`, :class:`BlobPiece`
=================  =====================================================================================

What a request has is one of :class:`Words`, :class:`Noticed`.
"""

from __future__ import annotations

import enum
from typing import Annotated, Any

import msgspec

from mrcore.errors import ProtocolError
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.cluster_fields import Count, Name
from mrcore.wire.frames import FRAME_MAX
from mrcore.wire.payloads import Codec
from mrcore.wire.peer_messages import HaveBlobs, OfferBlobs

WORDS_BYTES_MAX = 512 << 10
"""Bytes that a client says in one request."""
PIECE_BYTES_MAX = 8 << 20
"""Bytes that it hears in one piece."""
NOTICED_MAX = 1000
DONE = b""
UNKNOWN = b"unknown"
REFUSED = b"refused"
"""What a request comes to. UNKNOWN: the connection has ended. REFUSED: nobody has let the client in."""

Client = Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
Opaque = Annotated[bytes, msgspec.Meta(max_length=2 << 20)]
Proof = Annotated[bytes, msgspec.Meta(max_length=64)]


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages. Each is sent as an array of its tag and its fields in their order."""


class Listen(_Message, frozen=True, tag="listen"):
    """See the module. It also says that the client has all pieces up to this one, so they can go."""

    client: Client
    connection: Count
    number: Count
    proof: Proof  # the client's signature, over the certificate of the coordinator


class Order(_Message, frozen=True, tag="order"):
    """See the module."""

    request: Opaque


class Identify(_Message, frozen=True, tag="identify"):
    """See the module."""

    proof: Proof  # the coordinator's signature, over its certificate


class Said(_Message, frozen=True, tag="said"):
    """See the module."""

    connection: Count
    number: Count  # from 1
    data: Annotated[bytes, msgspec.Meta(max_length=PIECE_BYTES_MAX)]
    is_over: bool = False  # the cluster has ended the connection behind this


class Answered(_Message, frozen=True, tag="answered"):
    """See the module."""

    reply: Opaque


class AskProof(_Message, frozen=True, tag="ask_proof"):
    """See the module."""

    step: Name


class StepProof(_Message, frozen=True, tag="step_proof"):
    """A coordinator's signature: see :func:`mrcore.distributed.pbft.receipts.statement`."""

    step: Name
    signature: Proof


class AskReplicaStatus(_Message, frozen=True, tag="ask_standing"):
    """See the module."""


class ReplicaStatus(_Message, frozen=True, tag="standing"):
    """Where a coordinator is in the order. Nobody has checked it."""

    view: Count
    executed: Count  # requests that were ordered together count as one
    said: Proof  # a hash of all that its machine has said: the same at honest ones that have executed as much


FromClient = Listen | Order | AskProof | AskReplicaStatus | OfferBlobs | AskPiece | BlobPiece
ToClient = Identify | Said | Answered | StepProof | ReplicaStatus | HaveBlobs | AskPiece | BlobPiece
FROM_CLIENT: Codec[FromClient] = Codec(FromClient, 16 << 20)
TO_CLIENT: Codec[ToClient] = Codec(ToClient, FRAME_MAX)


# What requests have.


class Ending(enum.IntEnum):
    """How a connection ends."""

    NOT = 0
    ORDERLY = 1  # the process ends, and with it all that it ran
    BROKEN = 2  # the process may live, and come back


class Introduction(msgspec.Struct, frozen=True, array_like=True):
    """Who a client is. A join or submit key has signed its public key with this name."""

    role: Annotated[int, msgspec.Meta(ge=1, le=4)]
    identity: Client
    certificate: Proof


class Words(_Message, frozen=True, tag="words"):
    """The next bytes on a connection. Its number is the time when it began, in microseconds since 1970, or more.

    They name the key that has let their client in, so they come to the same when they run again under other keys.
    """

    connection: Count
    data: Annotated[bytes, msgspec.Meta(max_length=WORDS_BYTES_MAX)]
    introduction: Introduction | None = None  # with the first ones
    ending: Ending = Ending.NOT
    authority: Proof = b""  # the public join or submit key


class Noticed(_Message, frozen=True, tag="noticed"):
    """A coordinator says that time has passed, and which clients it does not hear any more."""

    gone: Annotated[tuple[tuple[Client, Count, bool], ...], msgspec.Meta(max_length=NOTICED_MAX)] = ()
    """Client, connection, and whether that broke: else its process has ended."""


_Ordered: Any = Words | Noticed
_DECODER: msgspec.msgpack.Decoder[Words | Noticed] = msgspec.msgpack.Decoder(_Ordered)
encode_ordered = msgspec.msgpack.Encoder().encode


def decode_ordered(data: bytes) -> Words | Noticed:
    """Returns what a request has.

    Raises:
        ProtocolError: it is something else.
    """
    try:
        return _DECODER.decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"a request that does not parse: {error}") from error
