"""Messages between PBFT coordinators and their clients, which are workers and drivers.

A client has a connection to each coordinator, and on top of these one logical *ordered* connection to the cluster. It
sends data on that connection in signed requests, which the coordinators put into a total order. It receives data from
every coordinator in numbered pieces, and accepts a piece once f + 1 copies match.

From a client:

- :class:`Listen` subscribes to the output of an ordered connection.
- :class:`Order` submits a request for ordering.
- :class:`AskProof` and :class:`AskReplicaStatus` query one coordinator.

To a client:

- :class:`Identify` is the first message on each connection.
- :class:`Said` carries the next piece of output.
- :class:`Answered` reports that a request was executed.
- :class:`StepProof` and :class:`ReplicaStatus` answer the queries.

:class:`OfferBlobs` (from a client), :class:`HaveBlobs` (to a client), :class:`AskPiece` and :class:`BlobPiece` transfer
files. These need no ordering, because a file's name is its hash.

The body of an ordered request is :class:`Words` or :class:`Noticed`.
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
"""The most data that a client sends in one request."""
PIECE_BYTES_MAX = 8 << 20
"""The most data that a client receives in one piece."""
NOTICED_MAX = 1000
DONE = b""
UNKNOWN = b"unknown"
REFUSED = b"refused"
"""The results of a request. UNKNOWN: the connection has ended. REFUSED: the client is not authorized."""

Client = Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
Opaque = Annotated[bytes, msgspec.Meta(max_length=2 << 20)]
Proof = Annotated[bytes, msgspec.Meta(max_length=64)]


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages. Each is sent as an array of its tag and its fields in their order."""


class Listen(_Message, frozen=True, tag="listen"):
    """Subscribes to a connection's output after piece ``number``. Pieces up to that one may be discarded."""

    client: Client
    connection: Count
    number: Count
    proof: Proof  # the client's signature, over the certificate of the coordinator


class Order(_Message, frozen=True, tag="order"):
    """Submits a signed request for ordering."""

    request: Opaque


class Identify(_Message, frozen=True, tag="identify"):
    """Proves which coordinator this is. It is the first message on each connection."""

    proof: Proof  # the coordinator's signature, over its certificate


class Said(_Message, frozen=True, tag="said"):
    """The next piece of the cluster's output on an ordered connection."""

    connection: Count
    number: Count  # from 1
    data: Annotated[bytes, msgspec.Meta(max_length=PIECE_BYTES_MAX)]
    is_over: bool = False  # the cluster closed the connection after this piece


class Answered(_Message, frozen=True, tag="answered"):
    """The reply to a request that has been executed."""

    reply: Opaque


class AskProof(_Message, frozen=True, tag="ask_proof"):
    """Asks a coordinator to sign the result of one of the client's steps."""

    step: Name


class StepProof(_Message, frozen=True, tag="step_proof"):
    """A coordinator's signature: see :func:`mrcore.distributed.pbft.receipts.statement`."""

    step: Name
    signature: Proof


class AskReplicaStatus(_Message, frozen=True, tag="ask_standing"):
    """Asks a coordinator for its :class:`ReplicaStatus`."""


class ReplicaStatus(_Message, frozen=True, tag="standing"):
    """A coordinator's own, unverified report of its view and its position in the log."""

    view: Count
    executed: Count  # requests that were ordered together count as one
    said: Proof  # a hash of all output of its state machine; equal on honest replicas at the same position


FromClient = Listen | Order | AskProof | AskReplicaStatus | OfferBlobs | AskPiece | BlobPiece
ToClient = Identify | Said | Answered | StepProof | ReplicaStatus | HaveBlobs | AskPiece | BlobPiece
FROM_CLIENT: Codec[FromClient] = Codec(FromClient, 16 << 20)
TO_CLIENT: Codec[ToClient] = Codec(ToClient, FRAME_MAX)


# The bodies of ordered requests.


class Ending(enum.IntEnum):
    """How a connection ends."""

    NOT = 0
    ORDERLY = 1  # the process ends, and with it all that it ran
    BROKEN = 2  # the process may live, and come back


class Introduction(msgspec.Struct, frozen=True, array_like=True):
    """A client's identity. The certificate signs its public key and name with a join or submit key."""

    role: Annotated[int, msgspec.Meta(ge=1, le=4)]
    identity: Client
    certificate: Proof


class Words(_Message, frozen=True, tag="words"):
    """The next bytes from a client on an ordered connection.

    The connection's number is at least its start time, in microseconds since 1970. The request names the key that
    authorized the client, so a replay gives the same result even after the keys have changed.
    """

    connection: Count
    data: Annotated[bytes, msgspec.Meta(max_length=WORDS_BYTES_MAX)]
    introduction: Introduction | None = None  # only in the first request
    ending: Ending = Ending.NOT
    authority: Proof = b""  # the public join or submit key


class Noticed(_Message, frozen=True, tag="noticed"):
    """A coordinator's report that time has passed, and of the clients that it has lost contact with."""

    gone: Annotated[tuple[tuple[Client, Count, bool], ...], msgspec.Meta(max_length=NOTICED_MAX)] = ()
    """(client, connection, whether the connection broke). If it did not break, the client's process has exited."""


_Ordered: Any = Words | Noticed
_DECODER: msgspec.msgpack.Decoder[Words | Noticed] = msgspec.msgpack.Decoder(_Ordered)
encode_ordered = msgspec.msgpack.Encoder().encode


def decode_ordered(data: bytes) -> Words | Noticed:
    """Decodes the body of an ordered request.

    Raises:
        ProtocolError: the data is not a valid request.
    """
    try:
        return _DECODER.decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"an ordered request does not parse: {error}") from error
