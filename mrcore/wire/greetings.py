"""Encodes and decodes the handshake messages: hello, proof and refusal.

:mod:`mrcore.wire.handshake` decides who sends what and when; ``docs/reference/formats/wire.md`` has a worked example.
All layouts are fixed and have at most ``HANDSHAKE_FRAME_MAX`` bytes, so that it costs next to nothing to read an
unauthenticated peer's message. Integers are little-endian::

    direction := magic frame*
    magic     := "mrcwire" layout:u8            layout 2
    frame     := length:u32 payload             after the handshake, see mrcore.wire.stamped_frames
    payload   := hello | proof | refusal
    hello     := 01 role:u8 oldest newest nonce identity
    proof     := 02 mac
    refusal   := 03 reason:u8 oldest newest
    role      := 1 (worker) | 2 (coordinator) | 3 (driver) | 4 (peer coordinator)
    oldest    := major:u8 minor:u8              the range of supported versions; newest likewise
    nonce     := 32 random bytes                new for each connection
    identity  := 1 to 64 bytes of 21 to 7E      the ID of a worker or a driver, or the name of the cluster
    reason    := 1 (no common version) | 2 (proof) | 3 (role)
    mac       := HMAC-SHA256(key, magic prover:u8 client_size:u32 server_size:u32 client_hello server_hello binding)
    key       := HMAC-SHA256(magic, token)
    binding   := SHA-256 of the server's DER certificate | 32 zeros without TLS

``prover`` is the role of the sender, and the hellos are the payloads as they were sent. MACs are compared in constant
time. Refusals are not authenticated, and only improve error messages.
"""

from __future__ import annotations

import enum
import hmac
import struct

from mrcore.base.tuples import NamedTuple
from mrcore.errors import ProtocolError, UsageError, shown

MAGIC = b"mrcwire\x02"
"""The first bytes of each direction. The last of them is the version of the handshake's own layout."""

TOKEN_BYTES_MIN = 16
"""An eavesdropper can test guessed tokens against a handshake offline, but 128 random bits are too many to try."""

NONCE_BYTES = 32
PROOF_BYTES = 32  # the size of a SHA-256 digest
UNBOUND = bytes(32)
"""The binding of a connection without TLS, such as a Unix socket."""
IDENTITY_BYTES_MAX = 64

_HELLO = struct.Struct("<BBBBBB32s")
HANDSHAKE_FRAME_MAX = _HELLO.size + IDENTITY_BYTES_MAX
"""The size limit of a payload before authentication: the size of the longest hello."""

_REFUSAL = struct.Struct("<BBBBBB")
_KIND_HELLO = 1
_KIND_PROOF = 2
_KIND_REFUSAL = 3


class Role(enum.Enum):
    """The role of one side of a connection. The coordinator listens, and the others connect."""

    WORKER = 1
    COORDINATOR = 2
    DRIVER = 3
    PEER = 4  # another coordinator of the same cluster

    @property
    def title(self) -> str:
        """The role as a word in a sentence."""
        return self.name.lower()

    @property
    def dials(self) -> bool:
        """Whether this side opens the connection."""
        return self is not Role.COORDINATOR


_ROLES = {role.value: role for role in Role}


class Version(NamedTuple):
    """A protocol version. Versions are ordered, and a major version gets no new minor once the next major exists."""

    major: int
    minor: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}"


class Versions(NamedTuple):
    """The range of versions that one side supports, from ``oldest`` to ``newest``."""

    oldest: Version
    newest: Version

    def __str__(self) -> str:
        return str(self.newest) if self.oldest == self.newest else f"{self.oldest} to {self.newest}"

    def agree(self, other: Versions) -> Version | None:
        """Returns the newest version that both sides support, or None."""
        newest = min(self.newest, other.newest)
        return newest if newest >= max(self.oldest, other.oldest) else None


SUPPORTED_VERSIONS = Versions(Version(2, 0), Version(2, 4))
"""The versions that this release supports.

Up to 1.1, messages had no timestamps. 2.1 added replicated coordinators, 2.2 spans and metrics, 2.3 local faults,
and 2.4 the heartbeats of drivers.
"""


class Hello(NamedTuple):
    """One side's claimed role and identity, its supported versions, and its challenge."""

    role: Role
    identity: str  # printable ASCII without blanks, 1 to IDENTITY_BYTES_MAX bytes
    versions: Versions
    nonce: bytes  # NONCE_BYTES random bytes, new for each connection


class Proof(NamedTuple):
    """Proves that one side holds the token."""

    mac: bytes


class Refusal(NamedTuple):
    """Tells the peer why the connection is being closed. It is unauthenticated, so it must not be trusted."""

    reason: int  # a Reason, or a number that only a newer release knows
    versions: Versions  # the versions that the refusing side supports


class Reason(enum.IntEnum):
    """Why one side refuses the other."""

    VERSIONS = 1
    PROOF = 2
    ROLE = 3


def encode_hello(hello: Hello) -> bytes:
    """Returns the hello as the payload of a frame.

    Raises:
        UsageError: the identity is empty, too long, or not printable ASCII without blanks.
    """
    identity = hello.identity.encode("utf-8", "surrogatepass")
    if not _is_identity(identity):
        identity_text = shown(hello.identity[:80])
        raise UsageError(
            f"invalid identity {identity_text}: use 1 to {IDENTITY_BYTES_MAX} printable ASCII characters, no spaces"
        )
    assert len(hello.nonce) == NONCE_BYTES
    head = _HELLO.pack(_KIND_HELLO, hello.role.value, *hello.versions.oldest, *hello.versions.newest, hello.nonce)
    return head + identity


def encode_proof(proof: Proof) -> bytes:
    """Returns the proof as the payload of a frame."""
    assert len(proof.mac) == PROOF_BYTES
    return bytes([_KIND_PROOF]) + proof.mac


def encode_refusal(refusal: Refusal) -> bytes:
    """Returns the refusal as the payload of a frame."""
    return _REFUSAL.pack(_KIND_REFUSAL, refusal.reason, *refusal.versions.oldest, *refusal.versions.newest)


def decode_greeting(payload: bytes) -> Hello | Proof | Refusal:
    """Returns the hello, proof or refusal in a payload.

    Raises:
        ProtocolError: it is none of the three, or one of them with a size or a field out of bounds.
    """
    kind = payload[0] if payload else None
    if kind == _KIND_HELLO and len(payload) > _HELLO.size:
        return _decode_hello(payload)
    if kind == _KIND_PROOF and len(payload) == 1 + PROOF_BYTES:
        return Proof(payload[1:])
    if kind == _KIND_REFUSAL and len(payload) == _REFUSAL.size:
        _, reason, *numbers = _REFUSAL.unpack(payload)
        return Refusal(reason, _decode_versions(*numbers))
    raise ProtocolError(f"invalid handshake message of kind {kind} and {len(payload)} bytes")


def _decode_hello(payload: bytes) -> Hello:
    _, role, *numbers, nonce = _HELLO.unpack_from(payload)
    identity = payload[_HELLO.size :]
    if role not in _ROLES:
        raise ProtocolError(f"the peer's hello has the unknown role {role}")
    if not _is_identity(identity):
        raise ProtocolError("the peer's hello has an identity that is too long or not printable")
    return Hello(_ROLES[role], identity.decode("ascii"), _decode_versions(*numbers), nonce)


def _decode_versions(*numbers: int) -> Versions:
    versions = Versions(Version(*numbers[:2]), Version(*numbers[2:]))
    if versions.oldest > versions.newest:
        raise ProtocolError(f"invalid version range {versions}: the minimum is newer than the maximum")
    return versions


def _is_identity(identity: bytes) -> bool:
    return 0 < len(identity) <= IDENTITY_BYTES_MAX and all(0x21 <= byte <= 0x7E for byte in identity)


def key_of(token: bytes) -> bytes:
    """Derives the HMAC key for proofs by hashing the token.

    The token itself is unsuitable, because HMAC treats keys that differ only in trailing zeros as equal.
    """
    return hmac.digest(MAGIC, token, "sha256")


def prove(key: bytes, prover: Role, dialler_hello: bytes, listener_hello: bytes, binding: bytes = UNBOUND) -> Proof:
    """Returns the proof that ``prover`` sends.

    It covers both hellos completely, and so both nonces, roles, identities and version ranges. Tampering with any byte,
    for example to force an older version, invalidates the proof. The prover's role comes first, so that no proof is
    valid in the other direction. The sizes precede the hellos, so that no two pairs of hellos give the same bytes. The
    binding ties the proof to the TLS certificate, so that a man in the middle cannot relay the handshake.

    Args:
        key: the key of HMAC-SHA256 (RFC 2104), from :func:`key_of`.
        prover: the side that sends the proof.
        dialler_hello: payload of the hello of the side that connects, as it was sent.
        listener_hello: payload of the coordinator's hello.
        binding: SHA-256 of the listener's certificate (DER), as the prover sees it.
    """
    assert len(binding) == len(UNBOUND)
    sizes = struct.pack("<BII", prover.value, len(dialler_hello), len(listener_hello))
    return Proof(hmac.digest(key, MAGIC + sizes + dialler_hello + listener_hello + binding, "sha256"))
