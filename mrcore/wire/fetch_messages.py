"""The data port protocol, with which a reader fetches files from the worker that holds them.

``docs/reference/formats/fetch.md`` has a worked example. Each side sends a magic and a nonce. Then the reader sends
requests, each for some files of one job, and the server answers file after file, in the order in which they were asked
for::

    reader                                          server
    magic, nonce                       ---------->
                                       <----------  magic, nonce
    fetch(names a b c), fetch(d e)     ---------->
                                       <----------  file(size) bytes of a, missing, file(size) bytes of c, ...

Grammar, all integers little-endian::

    reader      := magic nonce request*
    server      := magic nonce answer*
    magic       := "mrcdata" layout:u8                  layout 2
    nonce       := 32 random bytes                      new for each connection
    request     := length:u32 request_mac payload       the length of MAC and payload, at most REQUEST_BYTES_MAX
    payload     := Fetch | Prove | Tell | Store         a msgpack array of its tag and its fields
    answer      := kind:u8 value:u64 answer_mac proof? bytes        see Kind and Answer
    proof       := count:u8 digest*                     only in answer to Prove; it does not count towards bytes_max
    request_mac := HMAC-SHA256(key, magic nonces binding 01 number:u64 payload)
    answer_mac  := HMAC-SHA256(key, magic nonces binding 02 number:u64 place:u32 kind value)
    nonces      := the reader's nonce, then the server's
    binding     := SHA-256 of the server's DER certificate | 32 zeros without TLS

``number`` is the index of the request on the connection, and ``place`` that of the file in the request, both from 0.
An answer carries the size of its file minus ``offset``, or the rest of ``bytes_max`` if that is less. Once
``bytes_max`` is used up, the remaining names get no answer. After a disconnect, the reader resumes at the next byte,
possibly from a replica, which has the same name and bytes. The value of STORED is the number of bytes received.

Each request, and the header of each answer, has a MAC with the key of its job. A MAC covers both nonces, the server's
certificate, the number of the request and the index of the file in it, so

- a job's key gives access to that job only, and nothing can be read without a key;
- a recorded message cannot be replayed, on another connection or on the same one;
- an answer is valid only for its own file, and not in the opposite direction;
- with TLS, a man-in-the-middle attack fails, although no authority verifies the certificate.

File contents have no MAC. Their own checksums detect corruption, and TLS prevents eavesdropping and tampering.

Members of the cluster also send one-way messages over this protocol (:mod:`mrcore.wire.member_messages`).

:class:`ReaderEnd` and :class:`ServerEnd` do no I/O. They raise ProtocolError or AuthenticationError for invalid input,
after which the connection is unusable.
"""

from __future__ import annotations

import enum
import hmac
import struct
from collections import deque
from typing import Annotated

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.wire.cluster_fields import INT64_MAX, Bytes, Name
from mrcore.wire.frames import FrameDecoder, encode_frame
from mrcore.wire.greetings import UNBOUND
from mrcore.wire.payloads import Codec, UnknownMessage

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

MAGIC = b"mrcdata\x02"
"""The first bytes of each direction. The last of them is the version of the layout."""

NONCE_BYTES = 32
KEY_BYTES = 32
MAC_BYTES = 32  # the size of a SHA-256 digest
GREETING_BYTES = len(MAGIC) + NONCE_BYTES

WHOLE = -1  # the partition number that selects the whole file
NAMES_MAX = 1024  # files in one request
NAMES_BYTES_MAX = 56 << 10
"""The limit on the total size of a request's names, counting three extra bytes for each.

A pipelined request then fits into the socket buffers, so the reader can send it while the server is still sending.
"""

REQUEST_BYTES_MAX = 60 << 10  # a payload with its MAC; the most that a server buffers for an unauthenticated peer
BODY_BYTES_MAX = REQUEST_BYTES_MAX - 256  # the body of a membership message
PARTITIONS_MAX = 1 << 31
PIECE_BYTES_MAX = 56 << 10  # upload bytes per request

RANGE_KEY_BYTES_MAX = 1 << 10  # the bounds of ranges come from samples, which have at most 256 bytes
_Key = Annotated[bytes, msgspec.Meta(max_length=RANGE_KEY_BYTES_MAX)]

_HEAD = struct.Struct("<BQ")
ANSWER_BYTES = _HEAD.size + MAC_BYTES
# directions, in the MACs
_REQUEST = b"\x01"
_REPLY = b"\x02"
_NUMBER = struct.Struct("<Q")
_PLACE = struct.Struct("<QI")


class Fetch(msgspec.Struct, frozen=True, array_like=True, tag="fetch"):
    """Asks for files, or for one partition of each of some run files.

    It can also request an input file. Then ``job`` names the file list, and the only name is the file's index in it. A
    ``partition`` other than WHOLE is then a byte value, whose occurrences from ``offset`` on are counted.
    """

    job: Name
    partition: Annotated[int, msgspec.Meta(ge=WHOLE, lt=PARTITIONS_MAX)]
    names: Annotated[tuple[Name, ...], msgspec.Meta(min_length=1, max_length=NAMES_MAX)]
    offset: Bytes  # where to start in the first file
    bytes_max: Annotated[int, msgspec.Meta(ge=1, le=INT64_MAX)]  # the limit on file bytes in the answer
    keys: tuple[_Key, _Key | None] | None = None  # restricts the partition to this key range


class Prove(Fetch, frozen=True, array_like=True, tag="prove"):
    """A Fetch that also asks for a proof before each slice: a count:u8, followed by that many digests.

    The proof shows that the slice belongs to the output that workers agreed on
    (:mod:`mrcore.storage.outputs.output_digests`).
    """


class Tell(msgspec.Struct, frozen=True, array_like=True, tag="tell"):
    """A one-way message to the server's process.

    Only an empty body is answered, to prove that the server has the key.
    """

    job: Name  # stands for the cluster: see mrcore.wire.member_messages
    body: Annotated[bytes, msgspec.Meta(max_length=BODY_BYTES_MAX)]
    stamp: Annotated[int, msgspec.Meta(ge=0, le=INT64_MAX)] = 0  # the sender's hybrid timestamp, or 0 for none


class Store(msgspec.Struct, frozen=True, array_like=True, tag="store"):
    """Uploads the next bytes of a dataset part. An empty piece completes the part, which then has ``size`` bytes.

    ``job`` is the name of the dataset's list, and ``upload`` distinguishes concurrent uploads of the same part.
    Incomplete uploads are deleted. A worker accepts uploads until the coordinator marks the dataset as written, and for
    at most ten minutes after it last announced a writer; otherwise it closes the connection. If it already holds
    different bytes for the part, it keeps them and answers DAMAGED.
    """

    job: Name
    part: Annotated[int, msgspec.Meta(ge=0, le=PARTITIONS_MAX)]
    upload: Name
    size: Bytes  # bytes uploaded before this piece
    check: Annotated[bytes, msgspec.Meta(max_length=8)]  # checksum of the whole part, in the last piece
    data: Annotated[bytes, msgspec.Meta(max_length=PIECE_BYTES_MAX)]


class Kind(enum.IntEnum):
    """The type of a server's answer about a file."""

    FILE = 1  # its bytes follow
    MISSING = 2
    DAMAGED = 3  # the server found that it is not a valid run file
    BUSY = 4  # applies to the rest of the request; the reader may retry later
    COUNT = 5  # how often a byte occurs in a range of an input file
    HEARD = 6  # answers Tell
    STORED = 7  # a piece was accepted; after the last one, the part is complete and durable
    FULL = 8  # there is no disk space for the part


class Answer(NamedTuple):
    """The header of an answer about one file.

    Attributes:
        request: the index of the request on the connection.
        place: the index of the file in the request.
        value: for FILE, the size of the file or slice; for BUSY, the milliseconds to wait; for COUNT, the count.
        behind: the number of bytes that follow the header.
    """

    request: int
    place: int
    kind: Kind
    value: int
    behind: int


class Request(NamedTuple):
    """An authenticated request that a server has received."""

    number: int  # on its connection, from 0
    asked: Fetch | Store
    key: bytes

    @property
    def fetch(self) -> Fetch:
        """The request as a Fetch.

        Raises:
            ProtocolError: the request is an upload.
        """
        if not isinstance(self.asked, Fetch):
            raise ProtocolError("unexpected upload on a read-only data connection")
        return self.asked


class MemberMessage(NamedTuple):
    """An authenticated one-way message from a member of the cluster."""

    number: int  # on its connection, from 0
    body: bytes
    key: bytes
    stamp: int


def answer_body_size(size: int, offset: int, left: int) -> int:
    """Returns how many bytes follow the header of an answer.

    The server sends no answers about further files of a request once ``left`` is used up.

    Args:
        size: the size of the file.
        offset: the first requested byte.
        left: the remaining part of the request's ``bytes_max``.
    """
    return max(0, min(size - offset, left))


CODEC: Codec[Fetch | Prove | Tell | Store] = Codec(Fetch | Prove | Tell | Store, REQUEST_BYTES_MAX - MAC_BYTES)


class ConnectionMacs:
    """Computes the MACs of one connection, bound to its nonces and certificate."""

    def __init__(self, reader_nonce: bytes, server_nonce: bytes, binding: bytes) -> None:
        assert len(binding) == len(UNBOUND)
        self._start = MAGIC + reader_nonce + server_nonce + binding

    def request(self, key: bytes, number: int, message: Fetch | Tell | Store) -> bytes:
        """Returns the frame of a request, with its MAC."""
        payload = CODEC.encode(message)
        return encode_frame(self.of_request(key, number, payload) + payload, REQUEST_BYTES_MAX)

    def answer(self, key: bytes, number: int, place: int, kind: Kind, value: int) -> bytes:
        """Returns the header of an answer, with its MAC."""
        head = _HEAD.pack(kind, value)
        return head + self.of_answer(key, number, place, head)

    def of_request(self, key: bytes, number: int, payload: bytes) -> bytes:
        """Returns the MAC of a request."""
        return hmac.digest(key, self._start + _REQUEST + _NUMBER.pack(number) + payload, "sha256")

    def of_answer(self, key: bytes, number: int, place: int, head: bytes) -> bytes:
        """Returns the MAC of an answer's header."""
        return hmac.digest(key, self._start + _REPLY + _PLACE.pack(number, place) + head, "sha256")


def nonce_of(greeting: bytes) -> bytes:
    """Returns the nonce in a greeting.

    Raises:
        ProtocolError: the greeting does not start with this protocol's magic.
    """
    if greeting[: len(MAGIC)] != MAGIC:
        raise ProtocolError(
            f"the peer does not use this version of the data port protocol ({greeting[: len(MAGIC)]!r})"
        )
    return greeting[len(MAGIC) :]


class _PendingRequest:
    """A request that is not fully answered. ``place`` is the index of the next expected file."""

    def __init__(self, number: int, request: Fetch | Store) -> None:
        self.number = number
        self.place = 0
        self.kinds = [Kind.DAMAGED, Kind.BUSY]  # the valid answer kinds
        if isinstance(request, Store):
            self.count = 1
            self.offset = 0
            self.left = 1
            self.kinds += [Kind.STORED, Kind.FULL]
            return
        self.count = len(request.names)
        self.offset = request.offset
        self.left = request.bytes_max
        self.kinds += [Kind.FILE, Kind.MISSING]
        if request.partition != WHOLE and request.names[0].isdecimal():  # only input files have numeric names
            self.kinds.append(Kind.COUNT)


class ReaderEnd:
    """The client side of the data port protocol. Feed it the server's greeting, and then the answer headers.

    Args:
        job: the job whose files are requested.
        key: the job's key, ``KEY_BYTES`` bytes.
        nonce: ``NONCE_BYTES`` cryptographically random bytes, unique to this connection.
        binding: SHA-256 of the server's certificate as this side sees it, or ``UNBOUND`` without TLS.

    Attributes:
        greeting: the first bytes to send.
    """

    def __init__(self, job: str, key: bytes, nonce: bytes, binding: bytes = UNBOUND) -> None:
        assert len(key) == KEY_BYTES and len(nonce) == NONCE_BYTES
        self.greeting = MAGIC + nonce
        self._job = job
        self._key = key
        self._nonce = nonce
        self._binding = binding
        self._macs: ConnectionMacs | None = None
        self._pending: deque[_PendingRequest] = deque()
        self._count = 0

    @property
    def is_waiting(self) -> bool:
        """Whether any request is still unanswered."""
        return bool(self._pending)

    def greet(self, greeting: bytes) -> None:
        """Processes the server's greeting, its first ``GREETING_BYTES`` bytes."""
        self._macs = ConnectionMacs(self._nonce, nonce_of(greeting), self._binding)

    def ask(
        self,
        partition: int,
        names: Sequence[str],
        offset: int,
        bytes_max: int,
        *,
        proofs: bool = False,
        keys: tuple[bytes, bytes | None] | None = None,
    ) -> bytes:
        """Returns an encoded request for a partition of the named files; :class:`Fetch` describes the arguments.

        With ``proofs``, it also asks for digests that prove that the data belongs to the output that workers agreed on.
        """
        kind = Prove if proofs else Fetch
        return self._send(kind(self._job, partition, tuple(names), offset, bytes_max, keys))

    def give(self, part: int, upload: str, size: int, data: bytes, check: bytes = b"") -> bytes:
        """Returns an encoded request that uploads a piece of a dataset part; see :class:`Store`."""
        return self._send(Store(self._job, part, upload, size, check, data))

    def _send(self, message: Fetch | Store) -> bytes:
        """Encodes a request and records that its answer is pending."""
        assert self._macs is not None
        request = self._macs.request(self._key, self._count, message)
        self._pending.append(_PendingRequest(self._count, message))
        self._count += 1
        return request

    def answer(self, data: bytes) -> Answer:
        """Verifies and decodes the next answer header, of ``ANSWER_BYTES`` bytes. The file's bytes follow it."""
        assert self._macs is not None
        pending = self._pending[0]
        head = data[: _HEAD.size]
        expected_mac = self._macs.of_answer(self._key, pending.number, pending.place, head)
        if not hmac.compare_digest(expected_mac, data[_HEAD.size :]):
            raise AuthenticationError("a data port response is not authenticated with the job's key")
        kind, value = _HEAD.unpack(head)
        if kind not in pending.kinds or value > INT64_MAX:
            raise ProtocolError(f"unknown data port response kind {kind}")
        body_size = answer_body_size(value, pending.offset, pending.left) if kind == Kind.FILE else 0
        answer = Answer(pending.number, pending.place, Kind(kind), value, body_size)
        self._advance(pending, answer)
        return answer

    def _advance(self, pending: _PendingRequest, answer: Answer) -> None:
        """Moves on to the request's next file, and drops the request once no more answers will come for it."""
        pending.place = pending.place + 1
        pending.offset = 0
        pending.left = pending.left - answer.behind
        if pending.place == pending.count or not pending.left or answer.kind is Kind.BUSY:
            self._pending.popleft()


class ServerEnd:
    """The server side of the data port protocol.

    Args:
        nonce: as for :class:`ReaderEnd`.
        key_of: returns the key of a job, or None if the server has none of its files.
        binding: SHA-256 of the server's own certificate.

    Attributes:
        greeting: the first bytes to send.
    """

    def __init__(self, nonce: bytes, key_of: Callable[[str], bytes | None], binding: bytes = UNBOUND) -> None:
        assert len(nonce) == NONCE_BYTES
        self.greeting = MAGIC + nonce
        self._nonce = nonce
        self._key_of = key_of
        self._binding = binding
        self._start = b""
        self._macs: ConnectionMacs | None = None
        self._frames = FrameDecoder(REQUEST_BYTES_MAX)
        self._count = 0

    def feed(self, data: bytes) -> Iterator[Request | MemberMessage]:
        """Consumes received bytes, and yields each complete request after authenticating it."""
        if self._macs is None:
            self._start += data
            if not MAGIC.startswith(self._start[: len(MAGIC)]):
                # Raises ProtocolError, without waiting for the rest of the greeting.
                nonce_of(self._start)
            if len(self._start) < GREETING_BYTES:
                return
            self._macs = ConnectionMacs(nonce_of(self._start[:GREETING_BYTES]), self._nonce, self._binding)
            data = self._start[GREETING_BYTES:]
            self._start = b""
        for frame in self._frames.feed(data):
            yield self._check(self._macs, frame)

    def _check(self, macs: ConnectionMacs, frame: bytes) -> Request | MemberMessage:
        """Decodes a frame and verifies its MAC with the key of the job that it names."""
        mac = frame[:MAC_BYTES]
        payload = frame[MAC_BYTES:]
        message = CODEC.decode(payload)
        assert not isinstance(message, UnknownMessage)
        key = self._key_of(message.job)
        # Compute a MAC even without a key, so that timing does not reveal which jobs exist.
        expected_mac = macs.of_request(key or bytes(KEY_BYTES), self._count, payload)
        if not hmac.compare_digest(expected_mac, mac) or key is None:
            raise AuthenticationError("a request is not authenticated with the job's key")
        self._count += 1
        if isinstance(message, Tell):
            return MemberMessage(self._count - 1, message.body, key, message.stamp)
        return Request(self._count - 1, message, key)

    def answer(self, request: Request | MemberMessage, place: int, kind: Kind, value: int = 0) -> bytes:
        """Returns the answer header for the file at index ``place`` of a request."""
        assert self._macs is not None
        return self._macs.answer(request.key, request.number, place, kind, value)
