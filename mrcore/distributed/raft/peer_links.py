"""The connections between the coordinators of a cluster. Each dials all others, and speaks on the connections it made.

So a message goes one way on a connection, and its answer comes on another one. A message may be lost: with a connection
that breaks, or because too much waits for a slow coordinator.

The first message on each connection says who speaks. Nothing else counts of somebody who knows other coordinators, or
whose votes might count twice (:mod:`mrcore.distributed.raft.known_peers`).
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
from mrcore.wire.peer_messages import HaveBlobs, Introduce, OfferBlobs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known
    from mrcore.net.tokens import TokenSource

Said = Message | Introduce | OfferBlobs | HaveBlobs | AskPiece | BlobPiece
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
)
_DECODER: msgspec.msgpack.Decoder[Said] = msgspec.msgpack.Decoder(_ANY)
_encode = msgspec.msgpack.Encoder().encode


class Group:
    """Who belongs to the coordinators of a cluster, as somebody has typed it.

    Args:
        addresses: of all coordinators.
        number: of this one, from 1.
        joins: whether the group was there before this one.

    Attributes:
        me: the number of this one.
        names: the numbers of all, in their order.

    Raises:
        UsageError: there is no such number, or an address is there twice.
    """

    def __init__(self, addresses: Sequence[Address], number: int, *, joins: bool = False) -> None:
        if not 1 <= number <= len(addresses):
            raise UsageError(f"no coordinator has the number {number}: --peers names {len(addresses)}")
        if len({*addresses}) < len(addresses):
            raise UsageError("--peers names a coordinator twice: give each its own address")
        self.names = tuple([str(place + 1) for place in range(len(addresses))])
        self.addresses = dict(zip(self.names, addresses, strict=True))
        self.me = str(number)
        self.joins = joins


class PeerLinks:
    """See the module. All calls are made on the thread of the loop, but the constructor's.

    Args:
        loop: has the thread.
        group: all coordinators.
        folder: the state directory.
        tokens: has peer tokens.
        take: gets the name of a coordinator in the log, and what it says.
        met: gets the number of a coordinator to which there is a connection now.
        lost: gets the name in the log of one that has closed its connection, as a process does that dies.
        note: takes a line for the log.

    Attributes:
        me: the name of this coordinator in the log.
        known: whom it has met.
    """

    def __init__(
        self,
        loop: EventLoop,
        group: Group,
        folder: bytes,
        tokens: TokenSource,
        take: Callable[[str, Said], None],
        met: Callable[[str], None],
        lost: Callable[[str], None],
        note: Callable[[str], None],
    ) -> None:
        self._group = group
        self._take = take
        self._lost = lost
        self._note = note
        self._tokens = tokens
        self._loop = loop
        self._met = met
        self.known = KnownPeers(folder, group.me, joins=group.joins)
        self.me = self.known.name
        self._process = os.urandom(8).hex()
        self._processes: dict[str, str] = {}  # by name in the log, that of the last connection
        self._others = {
            number: ReplicaConnection(loop, address, (Role.PEER, group.me), tokens, self)
            for number, address in group.addresses.items()
            if number != group.me
        }
        self._said = dict[str, str]()  # the last complaint about each coordinator
        self._inward: dict[IncomingConnection, None] = {}  # each is named as its coordinator is in the log

    def introduction(self, to: str) -> Introduce:
        """Returns who this coordinator is, for another one."""
        places = tuple([str(one) for one in self._group.addresses.values()])
        known = self.known
        return Introduce(
            to, self.me, __version__, places, known.state, self._process, known.group, self._tokens.digest()
        )

    def send(self, to: str, message: Said) -> None:
        """Sends a message if there is a connection."""
        if (number := number_of(to)) in self._others:
            self._others[number].send(_encode(message))

    def is_here(self, name: str) -> bool:
        """Whether a coordinator has a connection to this one. If its process dies, it has none at once."""
        return bool(name) and any(link.name == name for link in self._inward)

    @property
    def here(self) -> dict[str, str]:
        """The names in the log of those who are here, by their numbers."""
        names = [self.me, *(link.name for link in self._inward)]
        return {number_of(name): name for name in names if name}

    def complain(self, name: str, text: str) -> None:
        """Writes into the log what is wrong with a coordinator, once."""
        if self._said.get(name) != text:
            self._said[name] = text
            self._note(f"coordinator {name} ({self._group.addresses.get(name, 'unknown')}): {text}")

    def close(self) -> None:
        """Ends all connections."""
        for other in self._others.values():
            other.close()
        for link in list(self._inward):
            link.connection.close()

    # ---- connections that this one has made: see mrcore.net.reconnecting.ReplicaHandler -------------------

    def on_connected(self, link: ReplicaConnection) -> None:
        """Introduces this coordinator."""
        number = self._number_at(link)
        link.send(_encode(self.introduction(number)))
        self._met(number)

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Raises ProtocolError: a peer sends only on its own outgoing connections."""
        raise ProtocolError("unexpected message on an outgoing peer connection")

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Logs the rejected token."""
        self.complain(self._number_at(link), str(error))

    def _number_at(self, link: ReplicaConnection) -> str:
        return next(number for number, other in self._others.items() if other is link)

    # ---- connections that others have made ----------------------------------------------------------------

    def admit(self, known: Known) -> None:
        """Takes a connection of another coordinator."""
        name = known.peer.identity
        if name not in self._others:
            self.complain(name, "refused, because it claims this coordinator's number: check its --id and --peers")
            known.connection.close()
            return
        link = IncomingConnection(known, FRAME_MAX, self._hear, self._end)
        self._inward[link] = None
        link.start(self._loop)

    def _hear(self, link: IncomingConnection, payload: memoryview) -> None:
        message = decode_payload(_DECODER, payload)
        link.name = link.name or self._meet(link.peer.identity, message)
        self._take(link.name, message)

    def _end(self, link: IncomingConnection, error: MrcoreError | None) -> None:
        if error is not None:
            self.complain(link.peer.identity, str(error))
        self._inward.pop(link, None)
        link.connection.abort()
        if link.name and not self.is_here(link.name):
            self._lost(link.name)

    def _meet(self, number: str, message: Said) -> str:
        """Looks who speaks; returns his name in the log.

        Raises:
            ProtocolError: he must not be heard.
        """
        mine = self.introduction(self._group.me)
        if not isinstance(message, Introduce):
            raise ProtocolError("it did not identify itself")
        if message.release != mine.release:
            theirs = message.release
            ours = mine.release
            raise ProtocolError(f"it runs mrcore {theirs}, and this one {ours}: install the same on all")
        known = min(len(message.coordinators), len(mine.coordinators))  # new ones come behind the others
        if message.coordinators[:known] != mine.coordinators[:known]:
            theirs = ",".join(message.coordinators)
            ours = ",".join(mine.coordinators)
            raise ProtocolError(f"it was started with --peers {theirs}, and this one with {ours}: give all the same")
        if message.to != mine.to:
            raise ProtocolError(f"it expects this coordinator, number {mine.to}, to be {message.to}: check both --id")
        if number_of(message.name) != number or (
            self.is_here(message.name) and self._processes[message.name] != message.process
        ):
            raise ProtocolError("another process has its identity: start each coordinator once, with its own --state")
        if why := self.known.meet(number, message.state, message.name, message.group):
            raise ProtocolError(why)
        self._processes[message.name] = message.process
        if message.tokens != mine.tokens:
            self.complain(number, "its tokens differ from this coordinator's: copy the file to all coordinators")
        return message.name
