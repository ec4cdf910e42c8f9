"""What replicas and clients say to each other, and what they sign.

All messages of replicas have one shape. The signature is over domain, kind, view, sequence, digest and sender. The
digest is that of the body, if there is one. So nothing of a message can be changed, and no vote can be taken for
another one.

============  ============  ===============================================================
kind          sequence      digest, and body
============  ============  ===============================================================
PRE_PREPARE   of the batch  of the body: :class:`Batch`
PREPARE       of the batch  of the batch
COMMIT        of the batch  of the batch
CHECKPOINT    of the state  of the state's list of pieces
VIEW_CHANGE   0             of the body: :class:`ViewChange`
NEW_VIEW      0             of the body: :class:`NewView`
STATUS        executed      of the body: :class:`Status`
FETCH         0             of what is wanted
BODY          0             of the body: what somebody has fetched
REQUEST       0             of the body: :class:`Request`, passed on to the primary
REPLY         the client's  of the body: :class:`Reply`
============  ============  ===============================================================
"""

from __future__ import annotations

import enum
import hashlib
import struct
from typing import Annotated, TypeVar

import msgspec

from mrcore.cluster.pbft.config import BATCH_MAX, SIZE_MAX
from mrcore.errors import ProtocolError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    Sign = Callable[[bytes], bytes]
    Verify = Callable[[int | str, bytes, bytes], bool]  # of a replica's number or a client's name

NUMBER_MAX = (1 << 62) - 1
DATA_BYTES_MAX = 1 << 20  # of one request
BODY_BYTES_MAX = 64 << 20
SLOTS_MAX = 1 << 16  # entries of a list in a view change
NULL = bytes(32)  # the digest of a batch with no request; a new view fills gaps with it

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Digest = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Signature = Annotated[bytes, msgspec.Meta(max_length=128)]
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=64, pattern=r"\A[!-~]+\Z")]

_REQUEST = b"mrcore pbft request 1\n"
_MESSAGE = b"mrcore pbft message 1\n"
_HEAD = struct.Struct(">BQQB")


class Kind(enum.IntEnum):
    """See the table above."""

    PRE_PREPARE = 1
    PREPARE = 2
    COMMIT = 3
    CHECKPOINT = 4
    VIEW_CHANGE = 5
    NEW_VIEW = 6
    STATUS = 7
    FETCH = 8
    BODY = 9
    REQUEST = 10
    REPLY = 11


_WITHOUT_BODY = (Kind.PREPARE, Kind.COMMIT, Kind.CHECKPOINT, Kind.FETCH)


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What a replica says."""

    kind: Kind
    view: Number
    sequence: Number
    digest: Digest
    sender: Annotated[int, msgspec.Meta(ge=0, lt=SIZE_MAX)]
    signature: Signature
    body: Annotated[bytes, msgspec.Meta(max_length=BODY_BYTES_MAX)] = b""


class Request(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What a client wants to have done, once. Its numbers grow; it waits for each answer."""

    client: Name
    sequence: Annotated[int, msgspec.Meta(ge=1, le=NUMBER_MAX)]
    data: Annotated[bytes, msgspec.Meta(max_length=DATA_BYTES_MAX)]
    signature: Signature = b""


class Batch(msgspec.Struct, frozen=True, array_like=True):
    """Requests that are ordered together, and the clock of the primary."""

    time_ns: Number
    requests: Annotated[tuple[Request, ...], msgspec.Meta(min_length=1, max_length=BATCH_MAX)]


class ViewChange(msgspec.Struct, frozen=True, array_like=True):
    """What a replica has voted for in earlier views. Lists are sorted."""

    stable: Number  # h: the log begins behind it
    checkpoints: Annotated[tuple[tuple[Number, Digest], ...], msgspec.Meta(min_length=1, max_length=4)]  # C
    # P: sequence, digest, and the last view in which it was prepared
    prepared: Annotated[tuple[tuple[Number, Digest, Number], ...], msgspec.Meta(max_length=SLOTS_MAX)]
    # Q: the same of what was pre-prepared, perhaps with several digests for a sequence
    pre_prepared: Annotated[tuple[tuple[Number, Digest, Number], ...], msgspec.Meta(max_length=SLOTS_MAX)]


class NewView(msgspec.Struct, frozen=True, array_like=True):
    """What a view begins with, and why."""

    changes: Annotated[tuple[Message, ...], msgspec.Meta(max_length=SIZE_MAX)]
    start: Number  # the checkpoint, and the digest of its state
    root: Digest
    digests: Annotated[tuple[Digest, ...], msgspec.Meta(max_length=SLOTS_MAX)]  # of the batches behind it


class Status(msgspec.Struct, frozen=True, array_like=True):
    """Where a replica stands, so that others can send what it lacks."""

    stable: Number
    is_active: bool  # whether it takes part in its view


class Reply(msgspec.Struct, frozen=True, array_like=True):
    """What a request has come to."""

    client: Name
    result: bytes


encode = msgspec.msgpack.Encoder().encode
_message = msgspec.msgpack.Decoder(Message).decode
_request = msgspec.msgpack.Decoder(Request).decode
_ERRORS = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)
_Body = TypeVar("_Body")


def decode(payload: bytes) -> Message:
    """Returns the message of a replica. Nothing is known of its signature yet.

    Raises:
        ProtocolError: it is none.
    """
    try:
        return _message(payload)
    except _ERRORS as error:
        raise ProtocolError(f"invalid replica message: {error}") from None


def decode_request(payload: bytes) -> Request:
    """Returns the request of a client; as :func:`decode`."""
    try:
        return _request(payload)
    except _ERRORS as error:
        raise ProtocolError(f"invalid request: {error}") from None


def read_body(body: bytes, kind: type[_Body]) -> _Body | None:
    """Returns what a body says; None: it is not of that kind. A liar may sign anything."""
    try:
        return msgspec.msgpack.decode(body, type=kind)
    except _ERRORS:
        return None


def digest_of(data: bytes) -> bytes:
    """Returns the SHA-256 of some bytes."""
    return hashlib.sha256(data).digest()


def signed_bytes(kind: Kind, view: int, sequence: int, digest: bytes, sender: int) -> bytes:
    """Returns what the signature of a message is over."""
    return _MESSAGE + _HEAD.pack(kind, view, sequence, sender) + digest


def signed_request(client: str, sequence: int, data: bytes) -> bytes:
    """Returns what the signature of a request is over."""
    return _REQUEST + encode((client, sequence, data))


def is_sound(message: Message, size: int, verify: Verify) -> bool:
    """Returns whether a replica of the group has signed exactly this."""
    if message.sender >= size or (message.kind in _WITHOUT_BODY) != (not message.body):
        return False
    if message.body and digest_of(message.body) != message.digest:
        return False
    signed = signed_bytes(message.kind, message.view, message.sequence, message.digest, message.sender)
    return verify(message.sender, signed, message.signature)


def is_signed(request: Request, verify: Verify) -> bool:
    """Returns whether the client that a request names has made it."""
    signed = signed_request(request.client, request.sequence, request.data)
    return verify(request.client, signed, request.signature)


def make_request(client: str, sequence: int, data: bytes, sign: Sign) -> Request:
    """Returns a signed request."""
    return Request(client, sequence, data, sign(signed_request(client, sequence, data)))
