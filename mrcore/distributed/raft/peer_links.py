"""The connections between Raft coordinators. Each dials all the others, and sends only on its own connections.

A reply therefore arrives on a different connection than its request. Messages may be lost when a connection breaks, or
when too much is queued for a slow peer.

The first message on a connection identifies the sender. A peer is rejected if it has a different list of coordinators,
or if its votes might count twice (:mod:`mrcore.distributed.raft.known_peers`).
"""

from __future__ import annotations

import os
from typing import Any

import msgspec

from mrcore.cluster.raft.messages import Append, Appended, AskVote, ChunkTaken, Message, SendChunk, Vote
from mrcore.distributed.raft.group_changes import number_of
from mrcore.distributed.raft.known_peers import KnownPeers
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError
from mrcore.net.incoming import IncomingConnection
from mrcore.net.reconnecting import ReplicaConnection
from mrcore.version import __version__
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.frames import FRAME_MAX
from mrcore.wire.greetings import Role
from mrcore.wire.payloads import decode_payload
from mrcore.wire.peer_messages import HaveBlobs, Introduce, OfferBlobs, Redirected, RefuseMember

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.tokens import TokenSource

RaftPeerMessage = Message | Introduce | OfferBlobs | HaveBlobs | AskPiece | BlobPiece | Redirected | RefuseMember
_ANY: Any = (
    Append
    | Appended
    | AskVote
    | Vote
    | SendChunk
    | ChunkTaken
    | Introduce
    | OfferBlobs
    | HaveBlobs
    | AskPiece
    | BlobPiece
    | Redirected
    | RefuseMember
)
_DECODER: msgspec.msgpack.Decoder[RaftPeerMessage] = msgspec.msgpack.Decoder(_ANY)
_encode = msgspec.msgpack.Encoder().encode


class Group:
    """The coordinators of a cluster, as given on the command line.

    Args:
        addresses: the addresses of all coordinators.
        number: this coordinator's one-based number.
        joins: whether this coordinator joins an existing group.

    Attributes:
        me: this coordinator's number, as a string.
        names: the numbers of all coordinators, in order.

    Raises:
        UsageError: the number is out of range, or an address is duplicated.
    """

    def __init__(self, addresses: Sequence[Address], number: int, *, joins: bool = False) -> None:
        if not 1 <= number <= len(addresses):
            raise UsageError(
                f"no coordinator has the number {number}: use a number from 1 to {len(addresses)}, the number of "
                "addresses in --peers"
            )
        if len({*addresses}) < len(addresses):
            raise UsageError("--peers names a coordinator twice: give each its own address")
        self.names = tuple([str(index + 1) for index in range(len(addresses))])
        self.addresses = dict(zip(self.names, addresses, strict=True))
        self.me = str(number)
        self.joins = joins


class PeerLinks:
    """Maintains the connections to all Raft peers. After construction, it is used only on the event loop thread.

    Args:
        loop: the event loop.
        group: all coordinators.
        folder: the state directory.
        tokens: supplies the peer tokens.
        take: called with a peer's name in the log and each message from it.
        met: called with a peer's number when the connection to it is established.
        lost: called with a peer's name in the log when its connection closes, as happens when its process dies.
        note: writes a diagnostic line.

    Attributes:
        me: this coordinator's name in the log.
        known: the persistent record of the peers seen so far.
    """

    def __init__(
        self,
        loop: EventLoop,
        group: Group,
        folder: bytes,
        tokens: TokenSource,
        take: Callable[[str, RaftPeerMessage], None],
        met: Callable[[str], None],
        lost: Callable[[str], None],
        note: Callable[[str], None],
    ) -> None:
        self._group = group
        self._on_peer_message = take
        self._on_peer_lost = lost
        self._note = note
        self._tokens = tokens
        self._loop = loop
        self._on_peer_connected = met
        self.known = KnownPeers(folder, group.me, joins=group.joins)
        self.me = self.known.name
        self._process = os.urandom(8).hex()
        self._processes: dict[str, str] = {}  # the random id of each peer's latest process, by name in the log
        self._others = {
            number: ReplicaConnection(loop, address, (Role.PEER, group.me), tokens, self)
            for number, address in group.addresses.items()
            if number != group.me
        }
        self._last_warnings = dict[str, str]()  # the last warning logged about each coordinator
        self._incoming: dict[IncomingConnection, None] = {}  # each is named with its peer's name in the log

    def introduction(self, to: str) -> Introduce:
        """Returns the message that identifies this coordinator to the given peer."""
        addresses = tuple([str(address) for address in self._group.addresses.values()])
        peers = self.known
        return Introduce(
            to, self.me, __version__, addresses, peers.state, self._process, peers.group, self._tokens.digest()
        )

    def send(self, to: str, message: RaftPeerMessage) -> None:
        """Sends a message if there is a connection."""
        if (number := number_of(to)) in self._others:
            self._others[number].send(_encode(message))

    def is_connected(self, name: str) -> bool:
        """Returns whether a peer has a connection to this coordinator. The death of its process closes it at once."""
        return bool(name) and any(link.name == name for link in self._incoming)

    @property
    def connected_members(self) -> dict[str, str]:
        """The names that this coordinator and its connected peers have in the Raft log, by coordinator number."""
        names = [self.me, *(link.name for link in self._incoming)]
        return {number_of(name): name for name in names if name}

    def complain(self, name: str, text: str) -> None:
        """Logs a problem with a peer, unless it is the same as the last one logged for that peer."""
        if self._last_warnings.get(name) != text:
            self._last_warnings[name] = text
            self._note(f"coordinator {name} ({self._group.addresses.get(name, 'unknown')}): {text}")

    def close(self) -> None:
        """Closes all connections."""
        for other in self._others.values():
            other.close()
        for link in list(self._incoming):
            link.connection.close()

    # ---- outgoing connections: see mrcore.net.reconnecting.ReplicaHandler -------------------

    def on_connected(self, link: ReplicaConnection) -> None:
        """Introduces this coordinator."""
        number = self._number_at(link)
        link.send(_encode(self.introduction(number)))
        self._on_peer_connected(number)

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Raises ProtocolError: a peer sends only on its own outgoing connections."""
        raise ProtocolError("unexpected message on an outgoing peer connection")

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Logs the rejected token."""
        self.complain(self._number_at(link), str(error))

    def _number_at(self, link: ReplicaConnection) -> str:
        return next(number for number, other in self._others.items() if other is link)

    # ---- incoming connections ----------------------------------------------------------------

    def admit(self, known: AuthenticatedConnection) -> None:
        """Starts reading from another coordinator's connection, unless its number is not a peer's."""
        name = known.peer.identity
        if name not in self._others:
            self.complain(name, "refused, because it claims this coordinator's number: check its --id and --peers")
            known.connection.close()
            return
        link = IncomingConnection(known, FRAME_MAX, self._handle_payload, self._on_link_closed)
        self._incoming[link] = None
        link.start(self._loop)

    def _handle_payload(self, link: IncomingConnection, payload: memoryview) -> None:
        message = decode_payload(_DECODER, payload)
        link.name = link.name or self._check_introduction(link.peer.identity, message)
        self._on_peer_message(link.name, message)

    def _on_link_closed(self, link: IncomingConnection, error: MrcoreError | None) -> None:
        if error is not None:
            self.complain(link.peer.identity, str(error))
        self._incoming.pop(link, None)
        link.connection.abort()
        if link.name and not self.is_connected(link.name):
            self._on_peer_lost(link.name)

    def _check_introduction(self, number: str, message: RaftPeerMessage) -> str:
        """Validates a peer's introduction, and returns the peer's name in the log.

        Raises:
            ProtocolError: the peer's version, configuration or identity is not acceptable.
        """
        expected = self.introduction(self._group.me)
        if not isinstance(message, Introduce):
            raise ProtocolError("the peer did not identify itself")
        if message.release != expected.release:
            theirs = message.release
            ours = expected.release
            raise ProtocolError(
                f"the peer runs mrcore {theirs}, but this coordinator runs {ours}: install the same version on all "
                "coordinators"
            )
        common = min(len(message.coordinators), len(expected.coordinators))  # new coordinators are appended to the list
        if message.coordinators[:common] != expected.coordinators[:common]:
            theirs = ",".join(message.coordinators)
            ours = ",".join(expected.coordinators)
            raise ProtocolError(
                f"the peer was started with --peers {theirs}, but this coordinator with {ours}: give all "
                "coordinators the same list"
            )
        if message.to != expected.to:
            raise ProtocolError(
                f"this coordinator has number {expected.to}, but the peer expects number {message.to}: check --id of "
                "both"
            )
        if number_of(message.name) != number or (
            self.is_connected(message.name) and self._processes[message.name] != message.process
        ):
            raise ProtocolError(
                "another process has the peer's identity: start each coordinator once, with its own --state"
            )
        if reason := self.known.check_peer(number, message.state, message.name, message.group):
            raise ProtocolError(reason)
        self._processes[message.name] = message.process
        if message.tokens != expected.tokens:
            self.complain(
                number, "its tokens differ from this coordinator's: copy the same token file to all coordinators"
            )
        return message.name
