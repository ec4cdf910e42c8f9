"""How members of a cluster speak to each other, on the data port: who dials only speaks, and who listens only hears.

A member proves with a key that it belongs there. The coordinator makes the key, and tells it to the workers that have
registered (:mod:`mrcore.wire.member_keys`). What a member says gets no answer; if it wants one, the
other member dials, too. So a connection needs no state but its numbers, and nobody waits for anybody. The keys and the
MACs are those of :mod:`mrcore.wire.fetch_messages`, where the cluster takes the place of a job::

    who dials                                       who listens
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
    Kind,
    Seals,
    Tell,
    nonce_of,
)
from mrcore.wire.greetings import SPOKEN, Role
from mrcore.wire.handshake import Peer, Step
from mrcore.wire.handshake_table import State

_CONTEXT = b"members"


def key_of_members(secret: bytes, token: bytes) -> bytes:
    """Returns the key of a cluster's members: another one for each join token, so that who had the old one has no part.

    Args:
        secret: the coordinator's, of :func:`mrcore.distributed.coordinator.state_folder.own_secret`.
    """
    return hmac.digest(secret, _CONTEXT + hmac.digest(secret, token, hashlib.sha256), hashlib.sha256)


def name_of(key: bytes) -> str:
    """Returns the name that stands for a key, where requests have that of a job. It says nothing else about the key."""
    assert len(key) == KEY_BYTES
    return f"members-{hashlib.sha256(key).hexdigest()[:16]}"


class SpeakingEnd:
    """The side that dials; see :class:`mrcore.net.greeting.Exchange` for its methods until it is known.

    Args:
        key: of the members.
        nonce: ``NONCE_BYTES`` bytes from the system's source of secrets, drawn for this connection alone.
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
        self._seals: Seals | None = None
        self._heard = b""
        self._count = 0

    def handle_start(self, now_ns: int) -> Step:
        """Begins."""
        return Step(State.GREETED, MAGIC + self._nonce)

    def handle_bytes(self, data: bytes, now_ns: int) -> Step:
        """Takes bytes of the other side: its greeting, and then its only answer."""
        self._heard += data
        try:
            if self._seals is None:
                if len(self._heard) < GREETING_BYTES:
                    return Step(State.GREETED)
                greeting = self._heard[:GREETING_BYTES]
                self._heard = self._heard[GREETING_BYTES:]
                self._seals = Seals(self._nonce, nonce_of(greeting), self._binding)
                return Step(State.PROVED, self.tell(b""))
            if len(self._heard) < ANSWER_BYTES:
                return Step(State.PROVED)
            if not hmac.compare_digest(self._heard, self._seals.answer(self._key, 0, 0, Kind.HEARD, 0)):
                raise AuthenticationError("it does not have this cluster's key: it may belong to another cluster")
        except (AuthenticationError, ProtocolError) as error:
            return Step(State.REFUSED, error=error)
        return Step(State.AUTHENTICATED, peer=Peer(Role.WORKER, "member", SPOKEN.newest, is_newer=False))

    def handle_end(self) -> Step:
        """Takes the end of the stream."""
        why = "it does not accept us as a member: it may belong to another cluster"
        return Step(State.REFUSED, error=AuthenticationError(why))

    def handle_time(self, now_ns: int) -> Step:
        """Ends the wait if the deadline is over."""
        if now_ns < self._deadline_ns:
            return Step(State.GREETED)
        return Step(State.REFUSED, error=AuthenticationError("it did not answer in time: check address and network"))

    def tell(self, body: bytes, stamp: int = 0) -> bytes:
        """Returns a message as bytes to send, with the stamp of this moment if the caller gives one.

        Raises:
            ProtocolError: it is too large.
        """
        assert self._seals is not None
        message = self._seals.request(self._key, self._count, Tell(self._name, body, stamp))
        self._count += 1
        return message
