"""The messages between PBFT replicas and clients, and their signatures.

All replica messages have the same structure. The signature covers a domain prefix and the kind, view, sequence, digest
and sender. If a message has a body, the digest is the body's hash. So no part of a message can be altered, and no vote
can be passed off as another.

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
FETCH         0             of the requested data
BODY          0             of the body: the data that a FETCH requested
REQUEST       0             of the body: :class:`Request`, forwarded to the primary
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
    Verify = Callable[[int | str, bytes, bytes], bool]  # the signer is a replica's number or a client's name

NUMBER_MAX = (1 << 62) - 1
DATA_BYTES_MAX = 1 << 20  # per request
BODY_BYTES_MAX = 64 << 20
SLOTS_MAX = 1 << 16  # the maximum length of a list in a view change
NULL = bytes(32)  # the digest of a batch with no request; a new view fills gaps with it

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Digest = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Signature = Annotated[bytes, msgspec.Meta(max_length=128)]
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=64, pattern=r"\A[!-~]+\Z")]

_REQUEST = b"mrcore pbft request 1\n"
_MESSAGE = b"mrcore pbft message 1\n"
_HEAD = struct.Struct(">BQQB")


class Kind(enum.IntEnum):
    """The type of a replica message. The module's docstring lists the fields of each type."""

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
    """A signed message from a replica."""

    kind: Kind
    view: Number
    sequence: Number
    digest: Digest
    sender: Annotated[int, msgspec.Meta(ge=0, lt=SIZE_MAX)]
    signature: Signature
    body: Annotated[bytes, msgspec.Meta(max_length=BODY_BYTES_MAX)] = b""


class Request(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A client's request, which is executed once. A client uses increasing numbers and waits for each reply."""

    client: Name
    sequence: Annotated[int, msgspec.Meta(ge=1, le=NUMBER_MAX)]
    data: Annotated[bytes, msgspec.Meta(max_length=DATA_BYTES_MAX)]
    signature: Signature = b""


class Batch(msgspec.Struct, frozen=True, array_like=True):
    """Requests that are ordered together, with the primary's timestamp."""

    time_ns: Number
    requests: Annotated[tuple[Request, ...], msgspec.Meta(min_length=1, max_length=BATCH_MAX)]


class ViewChange(msgspec.Struct, frozen=True, array_like=True):
    """The body of a VIEW_CHANGE: a replica's checkpoints and its votes in earlier views, as sorted lists."""

    stable: Number  # h in the paper: the stable checkpoint after which the log starts
    # C in the paper.
    checkpoints: Annotated[tuple[tuple[Number, Digest], ...], msgspec.Meta(min_length=1, max_length=4)]
    # P: sequence, digest, and the last view in which it was prepared
    prepared: Annotated[tuple[tuple[Number, Digest, Number], ...], msgspec.Meta(max_length=SLOTS_MAX)]
    # Q: sequence, digest, and the last view in which it was pre-prepared; a sequence may have several digests
    pre_prepared: Annotated[tuple[tuple[Number, Digest, Number], ...], msgspec.Meta(max_length=SLOTS_MAX)]


class NewView(msgspec.Struct, frozen=True, array_like=True):
    """The body of a NEW_VIEW: the view's initial checkpoint and batches, and the view changes that justify them."""

    changes: Annotated[tuple[Message, ...], msgspec.Meta(max_length=SIZE_MAX)]
    start: Number  # the checkpoint's sequence number; root is the digest of its state
    root: Digest
    digests: Annotated[tuple[Digest, ...], msgspec.Meta(max_length=SLOTS_MAX)]  # the batches after the checkpoint


class Status(msgspec.Struct, frozen=True, array_like=True):
    """A replica's progress, from which other replicas determine the messages that it lacks."""

    stable: Number
    is_active: bool  # whether the replica participates in its view


class Reply(msgspec.Struct, frozen=True, array_like=True):
    """The result of a client's request."""

    client: Name
    result: bytes


encode = msgspec.msgpack.Encoder().encode
_decode_message = msgspec.msgpack.Decoder(Message).decode
_decode_request = msgspec.msgpack.Decoder(Request).decode
_ERRORS = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)
_Body = TypeVar("_Body")


def decode(payload: bytes) -> Message:
    """Decodes a replica's message without verifying its signature.

    Raises:
        ProtocolError: the payload is not a valid message.
    """
    try:
        return _decode_message(payload)
    except _ERRORS as error:
        raise ProtocolError(f"invalid replica message: {error}") from None


def decode_request(payload: bytes) -> Request:
    """Decodes a client's request without verifying its signature. Raises ProtocolError if it is invalid."""
    try:
        return _decode_request(payload)
    except _ERRORS as error:
        raise ProtocolError(f"invalid request: {error}") from None


def read_body(body: bytes, kind: type[_Body]) -> _Body | None:
    """Decodes a message body as ``kind``, or returns None if it is invalid: a faulty replica may sign anything."""
    try:
        return msgspec.msgpack.decode(body, type=kind)
    except _ERRORS:
        return None


def digest_of(data: bytes) -> bytes:
    """Returns the SHA-256 of some bytes."""
    return hashlib.sha256(data).digest()


def signed_bytes(kind: Kind, view: int, sequence: int, digest: bytes, sender: int) -> bytes:
    """Returns the bytes that a message's signature covers."""
    return _MESSAGE + _HEAD.pack(kind, view, sequence, sender) + digest


def signed_request(client: str, sequence: int, data: bytes) -> bytes:
    """Returns the bytes that a request's signature covers."""
    return _REQUEST + encode((client, sequence, data))


def is_sound(message: Message, size: int, verify: Verify) -> bool:
    """Returns whether a message is well formed, matches its digest, and is signed by a replica of the group."""
    if message.sender >= size or (message.kind in _WITHOUT_BODY) != (not message.body):
        return False
    if message.body and digest_of(message.body) != message.digest:
        return False
    signed = signed_bytes(message.kind, message.view, message.sequence, message.digest, message.sender)
    return verify(message.sender, signed, message.signature)


def is_signed(request: Request, verify: Verify) -> bool:
    """Returns whether a request has a valid signature of the client that it names."""
    signed = signed_request(request.client, request.sequence, request.data)
    return verify(request.client, signed, request.signature)


def make_request(client: str, sequence: int, data: bytes, sign: Sign) -> Request:
    """Returns a signed request."""
    return Request(client, sequence, data, sign(signed_request(client, sequence, data)))
