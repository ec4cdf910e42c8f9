"""A client's way to a cluster whose coordinators check each other: it speaks with all, and believes f + 1.

It makes *ordered* connections for those who know the coordinator as one process: see
:class:`mrcore.net.redialler.Dialling`. What they say goes into signed requests, one after the other.
The coordinator that leads gets each, and after a while all get it, because that one may be dead or lie.
"""

from __future__ import annotations

import hashlib
import time
from typing import NamedTuple

import msgspec

from mrcore.cluster.pbft.client import PbftClient
from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import decode, encode
from mrcore.distributed.pbft.clients import listening, name_of_client, speaking
from mrcore.distributed.pbft.membership import certificate, decode_membership
from mrcore.distributed.pbft.quorum_connection import QuorumConnection
from mrcore.distributed.pbft.quorum_files import NEVER, QuorumFiles, QuorumProofs
from mrcore.distributed.pbft.status_query import StatusQuery
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError
from mrcore.net.addresses import parse_addresses
from mrcore.net.greeting import Known
from mrcore.net.reconnecting import ReplicaConnection
from mrcore.net.signatures import SignatureVerifier, SigningKey
from mrcore.net.tcp import End
from mrcore.net.tokens import GROUP, SIGN
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import SPOKEN, Role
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
AGAIN_S = 1.0
"""How long the coordinator that leads may take until all get a request, and then until they get it again."""
PAUSE_S = 0.2
MEET_S = 2.0
CLOSE_S = 3.0
AHEAD_MAX = 10_000
"""Pieces that one coordinator may say before the others do."""
# pieces, and a time, after which coordinators are told that they can forget them
ACKNOWLEDGE = 64
LISTEN_S = 5.0


class Party(NamedTuple):
    """Who a client is, and with whom it speaks.

    Attributes:
        authority: the join or submit key.
    """

    role: Role
    identity: str
    tokens: TokenSource
    members: Membership
    authority: SigningKey


class QuorumLink:
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        party: see there.
        connected, failed: as of :class:`mrcore.net.redialler.Redialler`.
        beside: see :class:`mrcore.distributed.pbft.quorum_files.QuorumFiles`.

    Attributes:
        files, proofs, status_query: what needs no order.
    """

    def __init__(
        self,
        loop: EventLoop,
        party: Party,
        connected: Callable[[Known], None],
        failed: Callable[[MrcoreError], None],
        beside: Callable[[AskPiece | BlobPiece | None], None],
    ) -> None:
        self._loop = loop
        self._party = party
        self._tell_connected = connected
        self._tell_failed = failed
        self._key = SigningKey()
        self._verifier = SignatureVerifier()
        members = party.members
        self._name = name_of_client(self._key.public)
        self._config = PbftConfig(size=len(members.coordinators))
        self._client = PbftClient(self._name, self._config, self._key.sign, self._verify, time.time_ns())
        self._next = time.monotonic()
        self._wanted_since = time.monotonic()
        self._connection: QuorumConnection | None = None
        self._number = 0
        self._have = 0
        self._is_introduced = False
        # By piece, a hash of what was said, and by whom. Its bytes come again with the word that makes it sure: a
        # liar may say more than there is room for.
        self._heard: dict[int, dict[tuple[bytes, bool], dict[int, None]]] = {}
        self._sure: dict[int, Said] = {}
        self._say_again = NEVER
        self._close_by = NEVER
        self._next_listen = NEVER
        self._is_closing = False
        self._refusals: dict[ReplicaConnection, AuthenticationError] = {}  # coordinators that do not take the token
        self.files = QuorumFiles(self, self._config.size, self._config.quorum, beside)
        self.proofs = QuorumProofs(self, self._config.quorum, self._verify)
        self.status_query = StatusQuery(self, members.addresses)
        me = party.role, party.identity
        places = [parse_addresses(one, 0)[0] for one in members.addresses]
        self._replicas = [ReplicaConnection(loop, place, me, party.tokens, self) for place in places]
        self._met: dict[int, PeerConnection] = {}  # connections on which coordinators have proved who they are
        loop.soon(lambda: loop.add(self))

    def _verify(self, who: int | str, data: bytes, signature: bytes) -> bool:
        keys = self._party.members.coordinators
        return isinstance(who, int) and who < len(keys) and self._verifier.holds(keys[who], data, signature)

    # ---- for the client: see mrcore.net.redialler.Dialling -----------------------------------

    def again(self, least_s: float = 0.0) -> None:
        """Hears that the last connection has ended, or that there was none."""
        self._wanted_since = time.monotonic()
        self._next = self._wanted_since + max(least_s, PAUSE_S)

    def turn_to(self, where: str) -> None:
        """Does nothing: this link speaks with all coordinators."""

    def tick(self, now_ns: int) -> None:
        """Does nothing: this object is on the loop itself."""

    def close(self) -> None:
        """Makes no more connections, and goes when the last one has ended."""
        self._is_closing = True
        self._close_by = time.monotonic() + CLOSE_S
        self._go_on()

    # ---- connections to coordinators: see mrcore.net.reconnecting.ReplicaHandler -----------------------

    def on_connected(self, link: ReplicaConnection) -> None:
        """Forgets a refusal. The coordinator has to say first who it is."""
        self._refusals.pop(link, None)

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Notes a refusal."""
        self._refusals[link] = error

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Takes what a coordinator says."""
        number = self._replicas.index(link)
        message = TO_CLIENT.decode(payload)
        if not self._knows(number):
            self._meet(number, message)
            return
        match message:
            case Said():
                self._hear(number, message)
            case Answered():
                if (result := self._client.receive(decode(message.reply))) is not None:
                    self._finish(result)
            case ReplicaStatus():
                self.status_query.hear(number, message)
            case StepProof():
                self.proofs.hear(number, message)
            case HaveBlobs() | AskPiece() | BlobPiece():
                self.files.hear(number, message)

    def _knows(self, number: int) -> bool:
        """Whether a coordinator is there, and has proved that it is this one."""
        connection = self._replicas[number].connection
        return connection is not None and self._met.get(number) is connection

    def _meet(self, number: int, message: object) -> None:
        """Takes the first message on a connection, and listens.

        Raises:
            ProtocolError: another one is there, which has the tokens, too.
        """
        connection = self._replicas[number].connection
        binding = None if connection is None else connection.binding
        is_it = isinstance(message, Identify) and self._verify(number, speaking(binding or b""), message.proof)
        if connection is None or not is_it:
            raise ProtocolError("a different peer answers at this coordinator's address")
        self._met[number] = connection
        self._listen(number)
        self.files.met(number)

    def say_to(self, number: int, message: FromClient) -> bool:
        """See :class:`mrcore.distributed.pbft.quorum_files.ReplicaConnections`."""
        return self._knows(number) and self._replicas[number].send(msgspec.msgpack.encode(message))

    def say_to_all(self, message: FromClient) -> None:
        """Sends all coordinators a message."""
        for number in range(len(self._replicas)):
            self.say_to(number, message)

    def _listen(self, number: int) -> None:
        connection = self._replicas[number].connection
        if connection is not None and connection.binding is not None:
            proof = self._key.sign(listening(connection.binding))
            self.say_to(number, Listen(self._name, self._number, self._have, proof))

    def _listen_to_all(self) -> None:
        """Says which connection counts, and how much of it is here, so that coordinators can forget that."""
        self._next_listen = time.monotonic() + LISTEN_S
        for number in range(len(self._replicas)):
            self._listen(number)

    # ---- what the cluster says --------------------------------------------------------------------------------

    def _hear(self, coordinator: int, piece: Said) -> None:
        if piece.connection != self._number or not self._have < piece.number <= self._have + AHEAD_MAX:
            return
        said = self._heard.setdefault(piece.number, {})
        if any(coordinator in one for one in said.values()):
            return  # each counts once, whatever it says later
        what = hashlib.sha256(piece.data).digest(), piece.is_over
        said.setdefault(what, {})[coordinator] = None
        if self._agreed(said) == what:
            self._sure.setdefault(piece.number, piece)
        while (found := self._sure.pop(self._have + 1, None)) is not None:
            self._have += 1
            del self._heard[self._have]
            if self._connection is not None:
                self._connection.arrive(found.data, End.ORDERLY if found.is_over else None)
            if self._have % ACKNOWLEDGE == 0:
                self._listen_to_all()

    def _agreed(self, said: dict[tuple[bytes, bool], dict[int, None]]) -> tuple[bytes, bool] | None:
        return next((what for what, who in said.items() if len(who) > self._config.faulty), None)

    # ---- what the client says ---------------------------------------------------------------------------------

    def _open(self) -> None:
        """Begins a connection, if enough coordinators are there; else says so after a while."""
        up = sum(map(self._knows, range(len(self._replicas))))
        now = time.monotonic()
        if up >= self._config.quorum:
            self._number = max(self._number + 1, time.time_ns() // 1000)
            self._have = 0
            self._heard = {}
            self._sure = {}
            self._is_introduced = False
            self._next = NEVER
            self._connection = QuorumConnection(self._loop.watch, self._go_on)
            self._next_listen = time.monotonic() + LISTEN_S
            self._listen_to_all()
            peer = Peer(Role.COORDINATOR, f"{up} coordinators", SPOKEN.newest, is_newer=False)
            self._tell_connected(Known(self._connection, peer, b""))
        elif now - self._wanted_since >= MEET_S:
            self._next = NEVER
            size = len(self._replicas)
            down = ", ".join([one for at, one in enumerate(self._party.members.addresses) if not self._knows(at)])
            few = MrcoreError(f"{up} of {size} coordinators answer, but {self._config.quorum} are needed: start {down}")
            refusals = list(self._refusals.values())  # a few may be liars, or just stand still
            self._tell_failed(refusals[0] if len(refusals) >= self._config.quorum else few)

    def _go_on(self) -> None:
        """Has the next words ordered, unless others are on their way."""
        connection = self._connection
        if connection is not None and connection.end is not None:  # who does not know it yet will find out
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
        words = Words(self._number, data, introduction, ending, party.authority.public)
        if is_last:
            self._connection = None
        request = self._client.ask(encode_ordered(words))
        primary = self._client.view % self._config.size
        self._say_again = time.monotonic() + PRIMARY_S
        if not self.say_to(primary, _order(request)):
            self._repeat()

    def _repeat(self) -> None:
        """Tells all coordinators what the one that leads has not had ordered."""
        self._say_again = time.monotonic() + AGAIN_S
        if self._client.request is not None:
            self.say_to_all(_order(self._client.request))

    def _finish(self, result: bytes) -> None:
        """Goes on when a request has run."""
        self._say_again = NEVER
        if result in (UNKNOWN, REFUSED) and self._connection is not None:
            self._connection.arrive(b"", End.RESET)
            if result == REFUSED:
                why = "the coordinators do not know the signer of this token file, or the clock here is wrong by hours"
                self._tell_failed(AuthenticationError(why))
        self._go_on()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ---------------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until there is something to do."""
        due = [
            self._say_again,
            self._close_by,
            self._next_listen,
            self.files.due,
            self.proofs.due,
            self.status_query.due,
        ]
        if self._connection is None and self._next < NEVER:
            due.append(max(self._next, time.monotonic() + 0.02))
        least = min(due)
        return None if least == NEVER else max(0.0, least - time.monotonic())

    def work(self, now_ns: int) -> None:
        """Does what is due."""
        now = time.monotonic()
        if now >= self._close_by:
            self._leave()
            return
        if now >= self._say_again:
            self._repeat()
        if now >= self._next_listen:
            self._listen_to_all()
        self.files.work(now)
        self.proofs.work(now)
        self.status_query.work(now)
        if self._connection is None and not self._is_closing and now >= self._next:
            self._open()

    def _leave(self) -> None:
        self._close_by = NEVER
        self._say_again = NEVER
        self._loop.remove(self)
        for replica in self._replicas:
            replica.close()

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: the process ends, and the kernel closes the connections."""


def _order(request: Request) -> Order:
    return Order(encode(request))


def party_at(addresses: Sequence[Address], tokens: TokenSource, role: Role, identity: str) -> Party:
    """Returns who a client is, by its token file.

    Args:
        addresses: of coordinators, as the user has named them.

    Raises:
        InputError: the file is damaged.
        UsageError: it belongs to other coordinators or to another role, or a package is not installed.
    """
    members = decode_membership(tokens.secret(GROUP), tokens.where)
    unknown = [str(one) for one in addresses if str(one) not in members.addresses]
    if unknown:
        known = ", ".join(members.addresses)
        raise UsageError(f"{unknown[0]} is not a coordinator listed in {tokens.where}: name {known}")
    seed = tokens.secret(SIGN)
    authority = SigningKey(seed) if seed else None
    if authority is None or authority.public != (members.join if role is Role.WORKER else members.submit):
        raise UsageError(f"{tokens.where} is not for a {role.title}: copy the file {role.title}.keys")
    return Party(role, identity, tokens, members, authority)
