"""The handshake, by which two peers on a connection prove to each other that they share a token.

::

    dialler: a worker or a driver                    listener: the coordinator
    magic, hello(role, versions, D, nonce d)  ---->
                                              <----  magic, hello(role, versions, C, nonce c)
    proof(token; role, both hellos, binding)  ---->
                                              <----  proof(token; role, both hellos, binding)

It is SKID3 (Menezes, van Oorschot, Vanstone, Handbook of Applied Cryptography, section 10.3.2, mutual authentication by
keyed one-way functions) with hellos in front that carry the versions as well as the nonces. Each side proves that it
holds the token by a MAC over the other's fresh nonce, so

- the token is never sent, and a recorded proof is useless on another connection (replay);
- a side's own messages prove nothing when they are sent back to it: the prover's role is in the MAC, a dialler rejects
  another dialler's hello, and each side rejects a hello with its own nonce (reflection; Bird et al., Systematic Design
  of Two-Party Authentication Protocols, CRYPTO '91);
- a man in the middle cannot force an older version, because both version ranges are in the MAC;
- a man in the middle cannot terminate TLS and relay the handshake, because that needs a different certificate, and the
  MAC covers the hash of the certificate that each side sees (``tls-server-end-point`` of RFC 5929).

The connecting side proves first, so that a port scanner never gets a proof against which it could test tokens. The
listener tries each of its tokens for the dialler's role, and answers with a proof from the token that matched. After
the handshake, only TLS protects the traffic: without it, an attacker who can modify packets can hijack the connection.

An unauthenticated peer costs little: the handshake examines at most 220 bytes from it, in at most ``STEPS_MAX``
fragments and until a deadline, and never keeps a whole frame buffered. The caller must limit the number of concurrent
unauthenticated peers.

The state machine is total: any bytes in any state lead to a :class:`Step`, never to an exception. The caller

1. calls ``handle_start`` once, then ``handle_bytes`` for what it receives, ``handle_end`` at the end of the stream, and
   ``handle_time`` when the deadline is over;
2. sends ``step.send`` after each of these calls, also when there is an error;
3. closes the connection if ``step.error`` is set, and may raise that error;
4. can trust the peer once ``step.peer`` is set, and then gives ``step.rest`` to its decoder of messages. The worker
   sends its first message only then.
"""

from __future__ import annotations

import hmac
from typing import TypeGuard

from mrcore.base.tuples import NamedTuple
from mrcore.errors import AuthenticationError, ProtocolError, UsageError
from mrcore.wire.frames import FrameDecoder, encode_frame
from mrcore.wire.greetings import (
    HANDSHAKE_FRAME_MAX,
    MAGIC,
    NONCE_BYTES,
    SUPPORTED_VERSIONS,
    TOKEN_BYTES_MIN,
    UNBOUND,
    Hello,
    Proof,
    Reason,
    Refusal,
    Role,
    Version,
    Versions,
    decode_greeting,
    encode_hello,
    encode_proof,
    encode_refusal,
    key_of,
    prove,
)
from mrcore.wire.handshake_table import FINAL, TRANSITIONS, Action, Event, State

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

STEPS_MAX = 256
"""The limit on fragments from the peer. Its handshake has fewer bytes, so only empty fragments can exceed it."""

TIMEOUT_NS = 10_000_000_000
"""The default handshake timeout: a thousand round trips in a local network, or thirty around the earth."""

_EXPECTED_MESSAGE: dict[State, type[Hello] | type[Proof]] = {
    State.GREETED: Hello,
    State.ACCEPTED: Hello,
    State.CHALLENGED: Proof,
    State.PROVED: Proof,
}
_REASONS = {
    Event.HELLO_REFLECTED: Reason.ROLE,
    Event.VERSIONS_DIFFERED: Reason.VERSIONS,
    Event.PROOF_FAILED: Reason.PROOF,
}


class Peer(NamedTuple):
    """The other side, after its authentication."""

    role: Role
    identity: str
    version: Version  # the newest that both sides support
    is_newer: bool  # whether it supports a newer version, and may send messages that we must skip


def interrupted(text: str) -> AuthenticationError:
    """Returns the error for a connection that ended or timed out during its handshake, as when the peer is killed."""
    error = AuthenticationError(text)
    error._is_transient = True
    return error


def is_rejection(error: object) -> TypeGuard[AuthenticationError]:
    """Returns whether authentication failed in a way that a retry would repeat, as with a wrong token or pin."""
    return isinstance(error, AuthenticationError) and not error._is_transient


class Step(NamedTuple):
    """What the caller has to do after an event."""

    state: State
    send: bytes = b""
    peer: Peer | None = None  # set once, by the step that authenticates it
    rest: bytes = b""  # bytes received after the end of the handshake
    error: AuthenticationError | ProtocolError | None = None


class Handshake:
    """One side of the handshake on one connection.

    Args:
        role: the role of this side.
        identity: our claimed identity: a worker's ID or a cluster's name.
        token: the shared secret, at least ``TOKEN_BYTES_MIN`` unguessable bytes. A coordinator may pass the accepted
            tokens for each role; a single token admits only workers.
        nonce: ``NONCE_BYTES`` cryptographically random bytes, unique to this connection.
        deadline_ns: when the handshake must be complete, on the clock of ``now_ns``.
        versions: the versions that we support.
        binding: SHA-256 of the listener's certificate as this side sees it, or ``UNBOUND`` without TLS.

    Raises:
        UsageError: the token is too short, or a hello cannot carry the identity.
    """

    def __init__(
        self,
        role: Role,
        identity: str,
        token: bytes | Mapping[Role, Sequence[bytes]],
        nonce: bytes,
        deadline_ns: int,
        versions: Versions = SUPPORTED_VERSIONS,
        binding: bytes = UNBOUND,
    ) -> None:
        assert len(nonce) == NONCE_BYTES
        self.state = State.CONNECTED if role.dials else State.ACCEPTED
        self._own = Hello(role, identity, versions, nonce)
        self._own_hello = encode_hello(self._own)
        if isinstance(token, bytes):
            token = {Role.COORDINATOR if role.dials else Role.WORKER: (token,)}
        self._keys = {peer_role: [_checked_key(secret) for secret in secrets] for peer_role, secrets in token.items()}
        self._key = self._keys[Role.COORDINATOR][0] if role.dials else b""  # the key for our own proof
        self._binding = binding
        self._deadline_ns = deadline_ns
        self._steps = 0
        self._magic_count = 0  # bytes of the peer's magic that have arrived
        self._frames = FrameDecoder(HANDSHAKE_FRAME_MAX)
        self._peer: Hello | None = None
        self._peer_hello = b""
        self._refusal: Refusal | None = None
        self._error: AuthenticationError | ProtocolError | None = None
        self._opened = False  # whether our magic was sent

    def handle_start(self, now_ns: int) -> Step:
        """Begins the handshake on a new connection."""
        return self._handle(Event.EXPIRED if now_ns >= self._deadline_ns else Event.STARTED)

    def handle_bytes(self, data: bytes, now_ns: int) -> Step:
        """Handles bytes from the peer. At or after the deadline, the handshake fails instead."""
        if self.state in FINAL:
            return Step(self.state, rest=data if self.state is State.AUTHENTICATED else b"", error=self._error)
        if now_ns >= self._deadline_ns:
            return self._handle(Event.EXPIRED)
        self._steps += 1
        if self._steps > STEPS_MAX:
            return self._handle(Event.EXHAUSTED)
        step = Step(self.state)
        try:
            for payload in self._frames.feed(self._strip_magic(data)):
                next_step = self._handle(self._event_of(payload))
                step = next_step._replace(send=step.send + next_step.send)
                if self.state in FINAL:
                    break
        except ProtocolError as error:
            step = self._handle(Event.GARBLED, error)._replace(send=step.send)
        if self.state not in FINAL:
            return step
        rest = self._frames.take_rest()
        return step._replace(rest=rest) if self.state is State.AUTHENTICATED else step

    def handle_end(self) -> Step:
        """Handles the end of the peer's stream."""
        return self._handle(Event.ENDED)

    def handle_time(self, now_ns: int) -> Step:
        """Fails the handshake if the deadline has passed; otherwise does nothing."""
        return self._handle(Event.EXPIRED) if now_ns >= self._deadline_ns else Step(self.state, error=self._error)

    def _handle(self, event: Event, parse_error: ProtocolError | None = None) -> Step:
        """Applies an event to the transition table, and returns the resulting step."""
        self.state, action = TRANSITIONS[self.state, event]
        if action in (Action.SEND_REFUSAL, Action.CLOSE):
            self._error = parse_error or error_of(event, self._own, self._peer, self._refusal)
        is_authenticated = action in (Action.WELCOME, Action.PROVE_AND_WELCOME)
        return Step(
            self.state,
            self._send(action, event),
            self._authenticated_peer() if is_authenticated else None,
            error=self._error,
        )

    def _event_of(self, payload: bytes) -> Event:
        """Decodes a payload and returns the event that it represents in the current state.

        Raises:
            ProtocolError: the payload is not a handshake message.
        """
        greeting = decode_greeting(payload)
        if isinstance(greeting, Refusal):
            self._refusal = greeting
            return Event.REFUSAL_RECEIVED
        if not isinstance(greeting, _EXPECTED_MESSAGE.get(self.state, ())):
            return Event.MISPLACED
        if isinstance(greeting, Proof):
            return Event.PROOF_HELD if self._verify_proof(greeting) else Event.PROOF_FAILED
        self._peer = greeting
        self._peer_hello = payload
        if greeting.role.dials is self._own.role.dials or greeting.nonce == self._own.nonce:
            return Event.HELLO_REFLECTED
        agreed = greeting.versions.agree(self._own.versions)
        return Event.VERSIONS_DIFFERED if agreed is None else Event.HELLO_SUITED

    def _verify_proof(self, proof: Proof) -> bool:
        """Returns whether a proof matches a token for the peer's role. If so, our own proof will use that token."""
        assert self._peer is not None
        for key in self._keys.get(self._peer.role, ()):
            if hmac.compare_digest(proof.mac, prove(key, self._peer.role, *self._hellos(), self._binding).mac):
                self._key = key
                return True
        return False

    def _send(self, action: Action, event: Event) -> bytes:
        """Returns the bytes to send for an action. The first message is preceded by the magic."""
        if action is Action.SEND_HELLO:
            payload = self._own_hello
        elif action in (Action.SEND_PROOF, Action.PROVE_AND_WELCOME):
            payload = encode_proof(prove(self._key, self._own.role, *self._hellos(), self._binding))
        elif action is Action.SEND_REFUSAL:
            payload = encode_refusal(Refusal(_REASONS[event], self._own.versions))
        else:
            return b""
        opening = b"" if self._opened else MAGIC
        self._opened = True
        return opening + encode_frame(payload)

    def _strip_magic(self, data: bytes) -> bytes:
        """Returns the part of ``data`` that comes after the peer's magic.

        Raises:
            ProtocolError: a byte differs from our magic.
        """
        expected = MAGIC[self._magic_count :]
        received = data[: len(expected)]
        if expected.startswith(received):
            self._magic_count += len(received)
            return data[len(received) :]
        if len(received) == len(expected) and expected[:-1] == received[:-1]:
            raise ProtocolError(
                f"the peer uses handshake format {received[-1]}, not {MAGIC[-1]}: install the same mrcore on both sides"
            )
        raise ProtocolError(f"the peer does not speak mrcore's protocol ({received!r}): check address and port")

    def _hellos(self) -> tuple[bytes, bytes]:
        """Returns the payloads of both hello messages, with the connecting side's first."""
        own_hello = self._own_hello
        peer_hello = self._peer_hello
        return (own_hello, peer_hello) if self._own.role.dials else (peer_hello, own_hello)

    def _authenticated_peer(self) -> Peer:
        assert self._peer is not None
        theirs = self._peer.versions
        ours = self._own.versions
        agreed = theirs.agree(ours)
        assert agreed is not None
        return Peer(self._peer.role, self._peer.identity, agreed, is_newer=theirs.newest > ours.newest)


def _checked_key(token: bytes) -> bytes:
    if len(token) < TOKEN_BYTES_MIN:
        raise UsageError(
            f"a token of {len(token)} bytes is too short: use one of at least {TOKEN_BYTES_MIN} random bytes"
        )
    return key_of(token)


def error_of(
    event: Event, own_hello: Hello, peer: Hello | None, refusal: Refusal | None
) -> AuthenticationError | ProtocolError:
    """Returns the error for an event that ends a handshake: what happened, and what to do.

    Identities in its text are only claims, because the peer has proved nothing.
    """
    default_title = "coordinator" if own_hello.role.dials else "peer"
    title = peer.role.title if peer else default_title
    name = f"the {title} {peer.identity}" if peer and peer.identity != title else f"the {title}"
    match event:
        case Event.VERSIONS_DIFFERED if peer:
            return _versions_error(name, title, peer.versions, own_hello)
        case Event.REFUSAL_RECEIVED if refusal:
            return _refusal_error(name, title, refusal, own_hello)
        case Event.HELLO_REFLECTED if peer and peer.role.dials is own_hello.role.dials:
            return AuthenticationError(
                f"the peer is a {title}, which is the wrong role for this connection: connect workers and drivers to "
                "a coordinator"
            )
        case Event.HELLO_REFLECTED:
            return AuthenticationError(f"{name} sent our own nonce back: possible reflection attack")
        case Event.PROOF_FAILED:
            return AuthenticationError(f"{name} has a different token: start both sides with the same one")
        case Event.ENDED:
            return interrupted(f"{name} closed the connection before it authenticated: see its log")
        case Event.EXPIRED:
            return interrupted(f"{name} did not authenticate in time: check address and network")
        case Event.EXHAUSTED:
            return AuthenticationError(f"{name} sent more than {STEPS_MAX} fragments without authenticating")
        case _:
            return ProtocolError(f"{name} sent a handshake message out of order")


def _versions_error(name: str, title: str, theirs: Versions, hello: Hello) -> ProtocolError:
    older = title if theirs.newest < hello.versions.newest else hello.role.title
    return ProtocolError(
        f"{name} speaks version {theirs} of the protocol, but this {hello.role.title} speaks {hello.versions}: "
        f"install the newer release of mrcore where the {older} runs"
    )


def _refusal_error(name: str, title: str, refusal: Refusal, own_hello: Hello) -> AuthenticationError | ProtocolError:
    if refusal.reason == Reason.VERSIONS:
        return _versions_error(name, title, refusal.versions, own_hello)
    if refusal.reason == Reason.PROOF:
        return AuthenticationError(f"{name} refused our token: start both sides with the same one")
    if refusal.reason == Reason.ROLE:
        return AuthenticationError(f"{name} refused us: connect workers and drivers to a coordinator")
    return ProtocolError(f"{name} refused us with unknown reason {refusal.reason}: install the same release")
