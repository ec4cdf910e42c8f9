"""What a reader of outputs and the worker that holds them say to each other, on a connection of its own.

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

Each request has a MAC with the key of its job, and so has the head of each answer. A MAC covers both nonces, the
server's certificate, the number of the request and the place of the file in it, so

- a reader of one job reads nothing of another, and nobody without a key reads anything;
- what was recorded is worth nothing on another connection, or later on the same one (replay);
- an answer counts only for the file that it is about, and not in the other direction;
- with TLS, nobody can sit between the two sides, although no authority vouches for the certificate.

The bytes of the files have no MAC. Their own checksums find damage, and TLS keeps out those who would read or change
them on the way.

Members of the cluster also say things to each other here that need no answer (:mod:`mrcore.wire.member_messages`).

:class:`ReaderEnd` and :class:`ServerEnd` have no sockets. They raise a ProtocolError or an AuthenticationError if the
bytes that they are given are no part of the conversation, and the connection is then of no more use.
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

WHOLE = -1  # in the place of a partition: all of the file
NAMES_MAX = 1024  # files in one request
NAMES_BYTES_MAX = 56 << 10
"""The limit for the bytes of the names in a request, with three for each name. A request that waits behind another one
then fits into the buffers of the sockets, so its reader can send it while the server sends, too."""

REQUEST_BYTES_MAX = 60 << 10  # a payload with its MAC; all that an unauthenticated peer can make a server keep
BODY_BYTES_MAX = REQUEST_BYTES_MAX - 256  # of what members say
PARTITIONS_MAX = 1 << 31
PIECE_BYTES_MAX = 56 << 10  # of a part, in one request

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

    It can also be about an input file. Then ``job`` is the list that has the file, its only name is its number there,
    and a partition stands for a byte, of which the reader wants to know how often it occurs from ``offset`` on.
    """

    job: Name
    partition: Annotated[int, msgspec.Meta(ge=WHOLE, lt=PARTITIONS_MAX)]
    names: Annotated[tuple[Name, ...], msgspec.Meta(min_length=1, max_length=NAMES_MAX)]
    offset: Bytes  # the first byte that is wanted of the first file
    bytes_max: Annotated[int, msgspec.Meta(ge=1, le=INT64_MAX)]  # the answer ends when it has so many bytes of files
    keys: tuple[_Key, _Key | None] | None = None  # only these of the partition: from the first, up to the second


class Prove(Fetch, frozen=True, array_like=True, tag="prove"):
    """Asks for the same, and for the proof of each slice: a count:u8 of digests, and these, before its bytes.

    So a reader sees that it gets what workers have agreed on (:mod:`mrcore.storage.outputs.output_digests`).
    """


class Tell(msgspec.Struct, frozen=True, array_like=True, tag="tell"):
    """Tells the server's process something. If that is nothing, the server answers, to prove that it has the key."""

    job: Name  # stands for the cluster: see mrcore.wire.member_messages
    body: Annotated[bytes, msgspec.Meta(max_length=BODY_BYTES_MAX)]
    stamp: Annotated[int, msgspec.Meta(ge=0, le=INT64_MAX)] = 0  # of the sender's hybrid clock; 0: it has said none


class Store(msgspec.Struct, frozen=True, array_like=True, tag="store"):
    """Gives bytes of a part of a dataset, in their order. An empty piece ends the part, which then has ``size`` bytes.

    ``job`` is the name of the dataset's list, and ``upload`` tells several who give the same part from each other.
    Incomplete uploads are deleted. A worker takes uploads until the coordinator marks the dataset as written, and for
    at most ten minutes after it last announced a writer; otherwise it closes the connection. If it holds other bytes
    for the part, it keeps them and answers DAMAGED.
    """

    job: Name
    part: Annotated[int, msgspec.Meta(ge=0, le=PARTITIONS_MAX)]
    upload: Name
    size: Bytes  # before this piece
    check: Annotated[bytes, msgspec.Meta(max_length=8)]  # of the whole part, when it ends
    data: Annotated[bytes, msgspec.Meta(max_length=PIECE_BYTES_MAX)]


class Kind(enum.IntEnum):
    """What the server says about a file."""

    FILE = 1  # its bytes follow
    MISSING = 2
    DAMAGED = 3  # the server sees that it is no sound run file
    BUSY = 4  # of the whole rest of the request: the reader may ask again later
    COUNT = 5  # how often a byte occurs in a range of an input file
    HEARD = 6  # answers Tell
    STORED = 7  # a piece of a part was taken; after the last one, the part is whole and durable
    FULL = 8  # there is no room for the part


class Answer(NamedTuple):
    """The head of an answer about one file.

    Attributes:
        request: its number, from 0.
        place: of the file in it, from 0.
        value: FILE: bytes of the file, or of the slice; BUSY: milliseconds to wait; COUNT: the number.
        behind: how many bytes follow.
    """

    request: int
    place: int
    kind: Kind
    value: int
    behind: int


class Request(NamedTuple):
    """A request that a server has received, and its key has proved."""

    number: int  # on its connection, from 0
    asked: Fetch | Store
    key: bytes

    @property
    def fetch(self) -> Fetch:
        """What is asked for.

        Raises:
            ProtocolError: it is none that wants something.
        """
        if not isinstance(self.asked, Fetch):
            raise ProtocolError("unexpected upload on a read-only data connection")
        return self.asked


class Told(NamedTuple):
    """What a server was told, which its key has proved."""

    number: int  # on its connection, from 0
    body: bytes
    key: bytes
    stamp: int


def bytes_behind(size: int, offset: int, left: int) -> int:
    """Returns how many bytes follow the head of an answer.

    The server sends no answers about further files of a request once ``left`` is used up.

    Args:
        size: bytes of the file.
        offset: the first byte that is wanted.
        left: how many more bytes of files the answer may have.
    """
    return max(0, min(size - offset, left))


CODEC: Codec[Fetch | Prove | Tell | Store] = Codec(Fetch | Prove | Tell | Store, REQUEST_BYTES_MAX - MAC_BYTES)


class Seals:
    """Makes the MACs of one connection."""

    def __init__(self, reader_nonce: bytes, server_nonce: bytes, binding: bytes) -> None:
        assert len(binding) == len(UNBOUND)
        self._start = MAGIC + reader_nonce + server_nonce + binding

    def request(self, key: bytes, number: int, message: Fetch | Tell | Store) -> bytes:
        """Returns a message as bytes to send."""
        payload = CODEC.encode(message)
        return encode_frame(self.of_request(key, number, payload) + payload, REQUEST_BYTES_MAX)

    def answer(self, key: bytes, number: int, place: int, kind: Kind, value: int) -> bytes:
        """Returns the head of an answer."""
        head = _HEAD.pack(kind, value)
        return head + self.of_answer(key, number, place, head)

    def of_request(self, key: bytes, number: int, payload: bytes) -> bytes:
        return hmac.digest(key, self._start + _REQUEST + _NUMBER.pack(number) + payload, "sha256")

    def of_answer(self, key: bytes, number: int, place: int, head: bytes) -> bytes:
        return hmac.digest(key, self._start + _REPLY + _PLACE.pack(number, place) + head, "sha256")


def nonce_of(greeting: bytes) -> bytes:
    """Returns the nonce in a greeting.

    Raises:
        ProtocolError: it is none.
    """
    if greeting[: len(MAGIC)] != MAGIC:
        raise ProtocolError(
            f"the peer does not use this version of the data port protocol ({greeting[: len(MAGIC)]!r})"
        )
    return greeting[len(MAGIC) :]


class _Asked:
    """A request whose answer is not over. ``place`` is that of the file that is due."""

    def __init__(self, number: int, asked: Fetch | Store) -> None:
        self.number = number
        self.place = 0
        self.kinds = [Kind.DAMAGED, Kind.BUSY]  # of answers that make sense
        if isinstance(asked, Store):
            self.count = 1
            self.offset = 0
            self.left = 1
            self.kinds += [Kind.STORED, Kind.FULL]
            return
        self.count = len(asked.names)
        self.offset = asked.offset
        self.left = asked.bytes_max
        self.kinds += [Kind.FILE, Kind.MISSING]
        if asked.partition != WHOLE and asked.names[0].isdecimal():  # no output has such a name
            self.kinds.append(Kind.COUNT)


class ReaderEnd:
    """The side that asks. Give it the greeting of the server first, and then the heads of the answers.

    Args:
        job: the files are of this job.
        key: of the job, ``KEY_BYTES`` bytes.
        nonce: ``NONCE_BYTES`` bytes from the system's source of secrets, drawn for this connection alone.
        binding: SHA-256 of the server's certificate as this side sees it; ``UNBOUND``: the connection has no TLS.

    Attributes:
        greeting: what this side sends first.
    """

    def __init__(self, job: str, key: bytes, nonce: bytes, binding: bytes = UNBOUND) -> None:
        assert len(key) == KEY_BYTES and len(nonce) == NONCE_BYTES
        self.greeting = MAGIC + nonce
        self._job = job
        self._key = key
        self._nonce = nonce
        self._binding = binding
        self._seals: Seals | None = None
        self._asked: deque[_Asked] = deque()
        self._count = 0

    @property
    def is_waiting(self) -> bool:
        """Whether an answer is due."""
        return bool(self._asked)

    def greet(self, greeting: bytes) -> None:
        """Takes the first ``GREETING_BYTES`` bytes of the server."""
        self._seals = Seals(self._nonce, nonce_of(greeting), self._binding)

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
        """Returns a request as bytes to send."""
        kind = Prove if proofs else Fetch
        return self._send(kind(self._job, partition, tuple(names), offset, bytes_max, keys))

    def give(self, part: int, upload: str, size: int, data: bytes, check: bytes = b"") -> bytes:
        """Returns a request that gives a piece of a part, as bytes to send; see :class:`Store`."""
        return self._send(Store(self._job, part, upload, size, check, data))

    def _send(self, asked: Fetch | Store) -> bytes:
        assert self._seals is not None
        request = self._seals.request(self._key, self._count, asked)
        self._asked.append(_Asked(self._count, asked))
        self._count += 1
        return request

    def answer(self, data: bytes) -> Answer:
        """Returns what ``ANSWER_BYTES`` bytes say about the file that is due. Its bytes follow, then the next head."""
        assert self._seals is not None
        asked = self._asked[0]
        head = data[: _HEAD.size]
        seal = self._seals.of_answer(self._key, asked.number, asked.place, head)
        if not hmac.compare_digest(seal, data[_HEAD.size :]):
            raise AuthenticationError("a data port response is not authenticated with the job's key")
        number, value = _HEAD.unpack(head)
        if number not in asked.kinds or value > INT64_MAX:
            raise ProtocolError(f"unknown data port response kind {number}")
        behind = bytes_behind(value, asked.offset, asked.left) if number == Kind.FILE else 0
        answer = Answer(asked.number, asked.place, Kind(number), value, behind)
        self._pass(asked, answer)
        return answer

    def _pass(self, asked: _Asked, answer: Answer) -> None:
        asked.place = asked.place + 1
        asked.offset = 0
        asked.left = asked.left - answer.behind
        if asked.place == asked.count or not asked.left or answer.kind is Kind.BUSY:
            self._asked.popleft()


class ServerEnd:
    """The side that answers.

    Args:
        nonce: as for :class:`ReaderEnd`.
        key_of: returns the key of a job, or None if the server has no files of it.
        binding: of the server's own certificate.

    Attributes:
        greeting: what this side sends first.
    """

    def __init__(self, nonce: bytes, key_of: Callable[[str], bytes | None], binding: bytes = UNBOUND) -> None:
        assert len(nonce) == NONCE_BYTES
        self.greeting = MAGIC + nonce
        self._nonce = nonce
        self._key_of = key_of
        self._binding = binding
        self._start = b""
        self._seals: Seals | None = None
        self._frames = FrameDecoder(REQUEST_BYTES_MAX)
        self._count = 0

    def feed(self, data: bytes) -> Iterator[Request | Told]:
        """Adds received bytes and yields what they complete."""
        if self._seals is None:
            self._start += data
            if not MAGIC.startswith(self._start[: len(MAGIC)]):
                nonce_of(self._start)
            if len(self._start) < GREETING_BYTES:
                return
            self._seals = Seals(nonce_of(self._start[:GREETING_BYTES]), self._nonce, self._binding)
            data = self._start[GREETING_BYTES:]
            self._start = b""
        for frame in self._frames.feed(data):
            yield self._check(self._seals, frame)

    def _check(self, seals: Seals, frame: bytes) -> Request | Told:
        mac = frame[:MAC_BYTES]
        payload = frame[MAC_BYTES:]
        message = CODEC.decode(payload)
        assert not isinstance(message, UnknownMessage)
        key = self._key_of(message.job)
        # Without a key the work is the same, so nobody learns from its time which jobs there are.
        seal = seals.of_request(key or bytes(KEY_BYTES), self._count, payload)
        if not hmac.compare_digest(seal, mac) or key is None:
            raise AuthenticationError("a request is not authenticated with the job's key")
        self._count += 1
        if isinstance(message, Tell):
            return Told(self._count - 1, message.body, key, message.stamp)
        return Request(self._count - 1, message, key)

    def answer(self, request: Request | Told, place: int, kind: Kind, value: int = 0) -> bytes:
        """Returns the head of the answer about the file at a place of a request."""
        assert self._seals is not None
        return self._seals.answer(request.key, request.number, place, kind, value)
