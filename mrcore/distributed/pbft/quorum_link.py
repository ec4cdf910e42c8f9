"""A client's link to a PBFT group: it connects to all coordinators, and accepts output that f + 1 agree on.

It provides *ordered* connections to code that expects a single coordinator (see
:class:`mrcore.net.redialler.Dialling`). Their bytes are sent as signed requests, one at a time. A request goes to the
primary first, and after a delay to all coordinators, because the primary may be dead or Byzantine.
"""

from __future__ import annotations

import hashlib
import time
from typing import NamedTuple

import msgspec

from mrcore.cluster.pbft.client import PbftClient
from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import decode, encode
from mrcore.distributed.pbft.clients import identity_statement, name_of_client, subscription_statement
from mrcore.distributed.pbft.membership import certificate, decode_membership
from mrcore.distributed.pbft.quorum_connection import QuorumConnection
from mrcore.distributed.pbft.quorum_files import NEVER, QuorumFiles, QuorumProofs
from mrcore.distributed.pbft.status_query import StatusQuery
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError
from mrcore.net.addresses import parse_addresses
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.reconnecting import ReplicaConnection
from mrcore.net.signatures import SignatureVerifier, SigningKey
from mrcore.net.tcp import End
from mrcore.net.tokens import GROUP, SIGN
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import SUPPORTED_VERSIONS, Role
from mrcore.wire.handshake import Peer
from mrcore.wire.ordered_messages import (
    REFUSED,
    TO_CLIENT,
    UNKNOWN,
    WORDS_BYTES_MAX,
    Answered,
    Ending,
    Identify,
    Introduction,
    Listen,
    Order,
    ReplicaStatus,
    Said,
    StepProof,
    Words,
    encode_ordered,
)
from mrcore.wire.peer_messages import HaveBlobs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.pbft.messages import Request
    from mrcore.distributed.pbft.membership import Membership
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import PeerConnection
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.ordered_messages import FromClient

PRIMARY_S = 0.3
REBROADCAST_S = 1.0
"""How long the primary has before a request is broadcast, and the interval between further broadcasts."""
PAUSE_S = 0.2
QUORUM_WAIT_S = 2.0
CLOSE_S = 3.0
AHEAD_MAX = 10_000
"""The number of pieces by which one coordinator's output may be ahead of the agreed output."""
# Output is acknowledged after this many pieces or seconds, so that the coordinators can drop it.
ACKNOWLEDGE = 64
LISTEN_S = 5.0


class Party(NamedTuple):
    """A PBFT client's credentials, and the group that it connects to.

    Attributes:
        authority: the join or submit key.
    """

    role: Role
    identity: str
    tokens: TokenSource
    members: Membership
    authority: SigningKey


class QuorumLink:
    """Makes a PBFT group look like a single coordinator. Used only on the event loop thread.

    Args:
        loop: the event loop.
        party: the client's credentials and the group's membership.
        connected, failed: callbacks as for :class:`mrcore.net.redialler.Redialler`.
        on_file_message: the callback of :class:`mrcore.distributed.pbft.quorum_files.QuorumFiles`.

    Attributes:
        files, proofs, status_query: the exchanges that bypass consensus.
    """

    def __init__(
        self,
        loop: EventLoop,
        party: Party,
        connected: Callable[[AuthenticatedConnection], None],
        failed: Callable[[MrcoreError], None],
        on_file_message: Callable[[AskPiece | BlobPiece | None], None],
    ) -> None:
        self._loop = loop
        self._party = party
        self._report_connected = connected
        self._report_failed = failed
        self._key = SigningKey()
        self._verifier = SignatureVerifier()
        members = party.members
        self._name = name_of_client(self._key.public)
        self._config = PbftConfig(size=len(members.coordinators))
        self._client = PbftClient(self._name, self._config, self._key.sign, self._verify, time.time_ns())
        self._next = time.monotonic()
        self._connecting_since = time.monotonic()
        self._connection: QuorumConnection | None = None
        self._number = 0
        self._delivered = 0
        self._is_introduced = False
        # By piece number and content hash, the coordinators that sent it. Only hashes are stored, because a Byzantine
        # coordinator could exhaust memory. The bytes are taken from the message that completes the agreement.
        self._votes: dict[int, dict[tuple[bytes, bool], dict[int, None]]] = {}
        self._agreed_pieces: dict[int, Said] = {}
        self._rebroadcast_at = NEVER
        self._close_by = NEVER
        self._next_listen = NEVER
        self._is_closing = False
        self._refusals: dict[ReplicaConnection, AuthenticationError] = {}  # coordinators that rejected the token
        self.files = QuorumFiles(self, self._config.size, self._config.quorum, on_file_message)
        self.proofs = QuorumProofs(self, self._config.quorum, self._verify)
        self.status_query = StatusQuery(self, members.addresses)
        identity = party.role, party.identity
        addresses = [parse_addresses(address, 0)[0] for address in members.addresses]
        self._replicas = [ReplicaConnection(loop, address, identity, party.tokens, self) for address in addresses]
        self._identified: dict[int, PeerConnection] = {}  # connections on which coordinators have proved their identity
        loop.soon(lambda: loop.add(self))

    def _verify(self, signer: int | str, data: bytes, signature: bytes) -> bool:
        keys = self._party.members.coordinators
        return isinstance(signer, int) and signer < len(keys) and self._verifier.holds(keys[signer], data, signature)

    # ---- for the client: see mrcore.net.redialler.Dialling -----------------------------------

    def schedule_retry(self, least_s: float = 0.0) -> None:
        """Schedules a new ordered connection, after the last one has ended or failed to open."""
        self._connecting_since = time.monotonic()
        self._next = self._connecting_since + max(least_s, PAUSE_S)

    def redirect_to(self, where: str) -> None:
        """Ignores a redirect, because this link is connected to all coordinators."""

    def tick(self, now_ns: int) -> None:
        """Does nothing, because the event loop calls this object's :meth:`work` directly."""

    def close(self) -> None:
        """Stops opening connections, and shuts down once the current one has ended or a timeout expires."""
        self._is_closing = True
        self._close_by = time.monotonic() + CLOSE_S
        self._send_next_request()

    # ---- connections to coordinators: see mrcore.net.reconnecting.ReplicaHandler -----------------------

    def on_connected(self, link: ReplicaConnection) -> None:
        """Clears any earlier rejection. The connection is not used until the coordinator has identified itself."""
        self._refusals.pop(link, None)

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Records that a coordinator rejected the token."""
        self._refusals[link] = error

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Dispatches a message from one coordinator. The first message must prove its identity."""
        number = self._replicas.index(link)
        message = TO_CLIENT.decode(payload)
        if not self._is_identified(number):
            self._check_identity(number, message)
            return
        match message:
            case Said():
                self._receive_output(number, message)
            case Answered():
                if (result := self._client.receive(decode(message.reply))) is not None:
                    self._finish(result)
            case ReplicaStatus():
                self.status_query.handle_reply(number, message)
            case StepProof():
                self.proofs.handle_signature(number, message)
            case HaveBlobs() | AskPiece() | BlobPiece():
                self.files.handle_message(number, message)

    def _is_identified(self, number: int) -> bool:
        """Returns whether a coordinator is connected and has proved its identity."""
        connection = self._replicas[number].connection
        return connection is not None and self._identified.get(number) is connection

    def _check_identity(self, number: int, message: object) -> None:
        """Verifies the identity proof that opens a coordinator's connection, and subscribes to its output.

        Raises:
            ProtocolError: the peer has the tokens, but is not the expected coordinator.
        """
        connection = self._replicas[number].connection
        binding = None if connection is None else connection.binding
        is_authentic = isinstance(message, Identify) and self._verify(
            number, identity_statement(binding or b""), message.proof
        )
        if connection is None or not is_authentic:
            raise ProtocolError("a different peer answers at this coordinator's address")
        self._identified[number] = connection
        self._subscribe(number)
        self.files.on_replica_connected(number)

    def send_to_replica(self, number: int, message: FromClient) -> bool:
        """Sends a message to one coordinator if it has identified itself, and returns whether it was sent."""
        return self._is_identified(number) and self._replicas[number].send(msgspec.msgpack.encode(message))

    def broadcast(self, message: FromClient) -> None:
        """Sends all coordinators a message."""
        for number in range(len(self._replicas)):
            self.send_to_replica(number, message)

    def _subscribe(self, number: int) -> None:
        """Subscribes to a coordinator's output for the current connection, acknowledging the delivered pieces."""
        connection = self._replicas[number].connection
        if connection is not None and connection.binding is not None:
            proof = self._key.sign(subscription_statement(connection.binding))
            self.send_to_replica(number, Listen(self._name, self._number, self._delivered, proof))

    def _subscribe_to_all(self) -> None:
        """Sends all coordinators the current connection number and acknowledges its output, so they can drop it."""
        self._next_listen = time.monotonic() + LISTEN_S
        for number in range(len(self._replicas)):
            self._subscribe(number)

    # ---- incoming output --------------------------------------------------------------------------------

    def _receive_output(self, coordinator: int, piece: Said) -> None:
        """Counts a coordinator's vote for a piece of output, and delivers pieces in order once f + 1 agree."""
        if piece.connection != self._number or not self._delivered < piece.number <= self._delivered + AHEAD_MAX:
            return
        votes = self._votes.setdefault(piece.number, {})
        if any(coordinator in voters for voters in votes.values()):
            return  # only a coordinator's first vote counts
        content = hashlib.sha256(piece.data).digest(), piece.is_over
        votes.setdefault(content, {})[coordinator] = None
        if self._agreed(votes) == content:
            self._agreed_pieces.setdefault(piece.number, piece)
        while (next_piece := self._agreed_pieces.pop(self._delivered + 1, None)) is not None:
            self._delivered += 1
            del self._votes[self._delivered]
            if self._connection is not None:
                self._connection.arrive(next_piece.data, End.ORDERLY if next_piece.is_over else None)
            if self._delivered % ACKNOWLEDGE == 0:
                self._subscribe_to_all()

    def _agreed(self, votes: dict[tuple[bytes, bool], dict[int, None]]) -> tuple[bytes, bool] | None:
        """Returns the content that has more votes than there can be faulty coordinators, or None."""
        return next((content for content, voters in votes.items() if len(voters) > self._config.faulty), None)

    # ---- outgoing requests ---------------------------------------------------------------------------------

    def _open(self) -> None:
        """Opens a logical connection to the PBFT group if a quorum of coordinators is reachable.

        If there is still no quorum after ``QUORUM_WAIT_S``, reports an error.
        """
        up = sum(map(self._is_identified, range(len(self._replicas))))
        now = time.monotonic()
        if up >= self._config.quorum:
            self._number = max(self._number + 1, time.time_ns() // 1000)
            self._delivered = 0
            self._votes = {}
            self._agreed_pieces = {}
            self._is_introduced = False
            self._next = NEVER
            self._connection = QuorumConnection(self._loop.watch, self._send_next_request)
            self._next_listen = time.monotonic() + LISTEN_S
            self._subscribe_to_all()
            peer = Peer(Role.COORDINATOR, f"{up} coordinators", SUPPORTED_VERSIONS.newest, is_newer=False)
            self._report_connected(AuthenticatedConnection(self._connection, peer, b""))
        elif now - self._connecting_since >= QUORUM_WAIT_S:
            self._next = NEVER
            size = len(self._replicas)
            down = ", ".join(
                [
                    address
                    for number, address in enumerate(self._party.members.addresses)
                    if not self._is_identified(number)
                ]
            )
            no_quorum_error = MrcoreError(
                f"{up} of {size} coordinators answer, but {self._config.quorum} are needed: start {down}"
            )
            refusals = list(self._refusals.values())  # a minority may be Byzantine, or merely stalled
            self._report_failed(refusals[0] if len(refusals) >= self._config.quorum else no_quorum_error)

    def _send_next_request(self) -> None:
        """Submits the connection's next queued bytes as a request, unless a request is already in flight."""
        connection = self._connection
        if connection is not None and connection.end is not None:  # its user will see the end on the next read
            connection = None
            self._connection = None
        if self._client.request is not None:
            return
        if connection is None:
            if self._is_closing:
                self._leave()
            return
        data = connection.take(WORDS_BYTES_MAX)
        is_last = connection.is_closing and not connection.waiting
        if not data and not is_last:
            return
        party = self._party
        introduction = None
        if not self._is_introduced:
            proof = party.authority.sign(certificate(party.role, party.identity, self._key.public))
            introduction = Introduction(party.role.value, party.identity, proof)
            self._is_introduced = True
        ending = Ending.ORDERLY if is_last else Ending.NOT
        message = Words(self._number, data, introduction, ending, party.authority.public)
        if is_last:
            self._connection = None
        request = self._client.ask(encode_ordered(message))
        primary = self._client.view % self._config.size
        self._rebroadcast_at = time.monotonic() + PRIMARY_S
        if not self.send_to_replica(primary, _order(request)):
            self._broadcast_request()

    def _broadcast_request(self) -> None:
        """Sends the pending request to all coordinators, because the primary is unreachable or too slow."""
        self._rebroadcast_at = time.monotonic() + REBROADCAST_S
        if self._client.request is not None:
            self.broadcast(_order(self._client.request))

    def _finish(self, result: bytes) -> None:
        """Handles a request's agreed result, resetting the connection if it was rejected, and sends the next one."""
        self._rebroadcast_at = NEVER
        if result in (UNKNOWN, REFUSED) and self._connection is not None:
            self._connection.arrive(b"", End.RESET)
            if result == REFUSED:
                reason = (
                    "the coordinators do not know the signer of this token file, or the clock here is wrong by hours"
                )
                self._report_failed(AuthenticationError(reason))
        self._send_next_request()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ---------------------------------------

    @property
    def timeout_s(self) -> float | None:
        """The number of seconds until the next timer, or None if there is none."""
        due = [
            self._rebroadcast_at,
            self._close_by,
            self._next_listen,
            self.files.due,
            self.proofs.due,
            self.status_query.due,
        ]
        if self._connection is None and self._next < NEVER:
            due.append(max(self._next, time.monotonic() + 0.02))
        earliest = min(due)
        return None if earliest == NEVER else max(0.0, earliest - time.monotonic())

    def work(self, now_ns: int) -> None:
        """Runs the due timers: closing, retransmissions, acknowledgements and reconnecting."""
        now = time.monotonic()
        if now >= self._close_by:
            self._leave()
            return
        if now >= self._rebroadcast_at:
            self._broadcast_request()
        if now >= self._next_listen:
            self._subscribe_to_all()
        self.files.work(now)
        self.proofs.work(now)
        self.status_query.work(now)
        if self._connection is None and not self._is_closing and now >= self._next:
            self._open()

    def _leave(self) -> None:
        self._close_by = NEVER
        self._rebroadcast_at = NEVER
        self._loop.remove(self)
        for replica in self._replicas:
            replica.close()

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: the process ends, and the kernel closes the connections."""


def _order(request: Request) -> Order:
    return Order(encode(request))


def party_at(addresses: Sequence[Address], tokens: TokenSource, role: Role, identity: str) -> Party:
    """Loads a client's credentials and the group's membership from its token file.

    Args:
        addresses: the coordinators that the user named, which must be in the file's list.

    Raises:
        InputError: the file is corrupt.
        UsageError: the file belongs to other coordinators or another role, or a required package is missing.
    """
    members = decode_membership(tokens.secret(GROUP), tokens.where)
    unknown = [str(address) for address in addresses if str(address) not in members.addresses]
    if unknown:
        listed = ", ".join(members.addresses)
        raise UsageError(
            f"{unknown[0]} is not a coordinator listed in {tokens.where}: use the listed addresses, {listed}"
        )
    seed = tokens.secret(SIGN)
    authority = SigningKey(seed) if seed else None
    if authority is None or authority.public != (members.join if role is Role.WORKER else members.submit):
        raise UsageError(f"{tokens.where} is not for a {role.title}: copy the file {role.title}.keys")
    return Party(role, identity, tokens, members, authority)
