"""One-way messages between the members of a cluster, sent to the data port of the receiver.

A member proves its membership with a key, which the coordinator derives and sends to registered workers
(:mod:`mrcore.wire.member_keys`). Messages get no answer; to reply, the other member opens its own connection. So a
connection needs no state except sequence numbers, and no member waits for another. Keys and MACs work as in
:mod:`mrcore.wire.fetch_messages`, with the cluster in place of a job::

    sender                                          receiver
    magic, nonce                        ---------->
                                        <---------- magic, nonce
    tell(nothing)                       ---------->
                                        <---------- heard
    tell(...), tell(...), ...           ---------->

The ``job`` of each request is :func:`name_of` the key. Its ``stamp`` is 0 in the first request; protocol 2.0 omits and
ignores it. Its body is::

    body := empty                                                   the first request
          | "g" membership message                                  see mrcore.cluster.membership
          | "r" ring:u64 Chord message                              see mrcore.cluster.chord
          | "i" msgpack array of ring, first members, contacts      the coordinator's invitation

:mod:`mrcore.distributed.members.contact` defines contacts.
"""

from __future__ import annotations

import hashlib
import hmac

from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.wire.fetch_messages import (
    ANSWER_BYTES,
    GREETING_BYTES,
    KEY_BYTES,
    MAGIC,
    NONCE_BYTES,
    ConnectionMacs,
    Kind,
    Tell,
    nonce_of,
)
from mrcore.wire.greetings import SUPPORTED_VERSIONS, Role
from mrcore.wire.handshake import Peer, Step
from mrcore.wire.handshake_table import State

_CONTEXT = b"members"


def key_of_members(secret: bytes, token: bytes) -> bytes:
    """Derives the membership key from a join token, so that rotating the token excludes holders of the old one.

    Args:
        secret: the coordinator's secret, from
            :func:`mrcore.distributed.coordinator.state_folder.load_or_create_secret`.
    """
    return hmac.digest(secret, _CONTEXT + hmac.digest(secret, token, hashlib.sha256), hashlib.sha256)


def name_of(key: bytes) -> str:
    """Returns the name that identifies a membership key in the ``job`` field of requests, without revealing it."""
    assert len(key) == KEY_BYTES
    return f"members-{hashlib.sha256(key).hexdigest()[:16]}"


class MemberSender:
    """The sending side of a membership connection. Implements :class:`mrcore.net.greeting.Exchange`.

    Args:
        key: the membership key.
        nonce: ``NONCE_BYTES`` cryptographically random bytes, unique to this connection.
        binding: SHA-256 of the other side's certificate as this side sees it.
        deadline_ns: when the other side must have answered.
    """

    def __init__(self, key: bytes, nonce: bytes, binding: bytes, deadline_ns: int) -> None:
        assert len(nonce) == NONCE_BYTES
        self._name = name_of(key)
        self._key = key
        self._nonce = nonce
        self._binding = binding
        self._deadline_ns = deadline_ns
        self._macs: ConnectionMacs | None = None
        self._received = b""
        self._count = 0

    def handle_start(self, now_ns: int) -> Step:
        """Returns the step that sends our magic and nonce."""
        return Step(State.GREETED, MAGIC + self._nonce)

    def handle_bytes(self, data: bytes, now_ns: int) -> Step:
        """Handles bytes from the peer: first its greeting, then the answer that proves that it has the key."""
        self._received += data
        try:
            if self._macs is None:
                if len(self._received) < GREETING_BYTES:
                    return Step(State.GREETED)
                greeting = self._received[:GREETING_BYTES]
                self._received = self._received[GREETING_BYTES:]
                self._macs = ConnectionMacs(self._nonce, nonce_of(greeting), self._binding)
                return Step(State.PROVED, self.tell(b""))
            if len(self._received) < ANSWER_BYTES:
                return Step(State.PROVED)
            if not hmac.compare_digest(self._received, self._macs.answer(self._key, 0, 0, Kind.HEARD, 0)):
                raise AuthenticationError("the peer does not have this cluster's key: it may belong to another cluster")
        except (AuthenticationError, ProtocolError) as error:
            return Step(State.REFUSED, error=error)
        return Step(State.AUTHENTICATED, peer=Peer(Role.WORKER, "member", SUPPORTED_VERSIONS.newest, is_newer=False))

    def handle_end(self) -> Step:
        """Fails the handshake, because the peer has closed the connection."""
        message = "the peer does not accept us as a member: it may belong to another cluster"
        return Step(State.REFUSED, error=AuthenticationError(message))

    def handle_time(self, now_ns: int) -> Step:
        """Fails the handshake if the deadline has passed."""
        if now_ns < self._deadline_ns:
            return Step(State.GREETED)
        return Step(
            State.REFUSED, error=AuthenticationError("the peer did not answer in time: check address and network")
        )

    def tell(self, body: bytes, stamp: int = 0) -> bytes:
        """Returns an encoded and authenticated message, with an optional hybrid timestamp.

        Raises:
            ProtocolError: it is too large.
        """
        assert self._macs is not None
        message = self._macs.request(self._key, self._count, Tell(self._name, body, stamp))
        self._count += 1
        return message
