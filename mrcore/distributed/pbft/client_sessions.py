"""The workers and drivers at one coordinator: it takes their requests, and tells them what its machine says.

What was said stays here until the client has it, so that a connection may break. A client that does not come back is
reported to all coordinators.
"""

from __future__ import annotations

import collections
import time
from typing import Protocol

from mrcore.cluster.pbft.messages import decode_request
from mrcore.distributed.pbft.clients import key_of_client, listening
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError
from mrcore.net.incoming import IncomingConnection
from mrcore.net.tcp import End
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import Role
from mrcore.wire.ordered_messages import (
    FROM_CLIENT,
    TO_CLIENT,
    AskProof,
    AskReplicaStatus,
    Identify,
    Listen,
    Order,
    Said,
    StepProof,
)
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.peer_messages import OfferBlobs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.cluster.pbft.messages import Request
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known
    from mrcore.net.signatures import SignatureVerifier
    from mrcore.wire.ordered_messages import ReplicaStatus, ToClient

GONE_S = 30.0
"""A client whose connection broke has this time to come back."""
ASKED_BYTES_MAX = 8 << 20
"""A client gets no further pieces of files while it has so much to take. It asks again, or somebody else."""
HELD_BYTES_MAX = 256 << 20
"""What a client has not taken. If it is more, the client hears it from other coordinators, or begins anew."""


class SessionsOwner(Protocol):
    """The coordinator."""

    @property
    def replica_status(self) -> ReplicaStatus: ...
    def take_request(self, request: Request) -> None: ...
    def take_blobs(self, client: str, message: OfferBlobs | AskPiece | BlobPiece) -> None: ...

    def meet(self, client: str) -> None:
        """Hears of a new connection of a client. What was said on an earlier one may be lost."""
        ...

    def prove(self, step: str) -> bytes:
        """Returns a signature for the outputs of a step; empty: they are not all there."""
        ...

    def lose(self, client: str, connection: int, *, is_broken: bool) -> None:
        """Hears that a client is gone."""
        ...

    def note(self, text: str) -> None: ...


class _Client:
    """What is known of one client."""

    def __init__(self) -> None:
        self.link: IncomingConnection | None = None
        self.gone_at = time.monotonic()
        # its connection to the cluster, and the last piece of it that the client has
        self.number = 0
        self.have = 0
        self.pieces: collections.deque[Said] = collections.deque()
        self.held = 0  # bytes of these


class ClientSessions:
    """The sessions of a replica's clients. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        binding: the hash of this coordinator's certificate.
        signatures: checks who listens.
        me: tells clients which coordinator this is.
        owner: see there.
    """

    def __init__(
        self, loop: EventLoop, binding: bytes, signatures: SignatureVerifier, me: Identify, owner: SessionsOwner
    ) -> None:
        self._loop = loop
        self._binding = binding
        self._signatures = signatures
        self._me = me
        self._owner = owner
        self._clients: dict[str, _Client] = {}
        self._links: dict[IncomingConnection, None] = {}

    # ---- connections ----------------------------------------------------------------------------------

    def admit(self, known: Known) -> None:
        """Takes a connection of a worker or a driver."""
        link = IncomingConnection(known, FROM_CLIENT.size_max, self._take, self._end)
        self._links[link] = None
        link.send(TO_CLIENT.encode(self._me))
        link.start(self._loop)

    def _take(self, link: IncomingConnection, payload: memoryview) -> None:
        message = FROM_CLIENT.decode(payload)
        assert not isinstance(message, UnknownMessage)
        match message:
            case Listen():
                self._listen(link, message)
            case Order():
                request = decode_request(message.request)
                if request.client != link.name:  # a client has one request at a time, whatever it calls itself
                    raise ProtocolError("it sent a request in another client's name")
                self._owner.take_request(request)
            case AskProof():
                if signature := self._owner.prove(message.step):
                    link.send(TO_CLIENT.encode(StepProof(message.step, signature)))
            case AskReplicaStatus():
                link.send(TO_CLIENT.encode(self._owner.replica_status))
            case AskPiece() if link.name and link.connection.waiting < ASKED_BYTES_MAX:
                self._owner.take_blobs(link.name, message)
            case OfferBlobs() | BlobPiece() if link.name and link.peer.role is Role.DRIVER:
                # Others could fill the disk.
                self._owner.take_blobs(link.name, message)

    def _listen(self, link: IncomingConnection, message: Listen) -> None:
        public = key_of_client(message.client)
        if not self._signatures.holds(public, listening(self._binding), message.proof):
            raise AuthenticationError("it subscribed in another client's name")
        if link.name not in ("", message.client):
            raise ProtocolError("it uses two names")
        client = self._clients.setdefault(message.client, _Client())
        if client.link is not link:
            self._owner.meet(message.client)
        is_new = client.link is not link or client.number != message.connection
        link.name = message.client
        client.link = link
        client.number = message.connection
        client.have = message.number
        while client.pieces and (client.pieces[0].connection, client.pieces[0].number) <= (client.number, client.have):
            client.held -= len(client.pieces.popleft().data)
        if is_new:
            for piece in client.pieces:
                if piece.connection == client.number:
                    link.send(TO_CLIENT.encode(piece))

    def _end(self, link: IncomingConnection, error: MrcoreError | None = None) -> None:
        if error is not None:
            self._owner.note(f"refused a client: {error}")
        self._links.pop(link, None)
        is_orderly = link.connection.end is End.ORDERLY
        link.connection.abort()
        client = self._clients.get(link.name)
        if client is None or client.link is not link:
            return
        client.link = None
        client.gone_at = time.monotonic()
        if is_orderly:
            self._lose(link.name, client, is_broken=False)

    def _lose(self, name: str, client: _Client, *, is_broken: bool) -> None:
        del self._clients[name]
        self._owner.lose(name, client.number, is_broken=is_broken)

    def look(self, callers: Mapping[str, int]) -> None:
        """Reports clients that have been away for long.

        Args:
            callers: those that the machine speaks with, and the numbers of their connections.
        """
        for link in [one for one in self._links if one.connection.end is End.SILENT]:
            self._end(link)  # it has taken too little, and the loop does not watch it any more
        for name, number in callers.items():
            if name not in self._clients:  # else it knows better: the machine may not have heard of its next connection
                self._clients[name] = _Client()
                self._clients[name].number = number
        for name, client in list(self._clients.items()):
            if client.link is None and time.monotonic() - client.gone_at >= GONE_S:
                self._lose(name, client, is_broken=True)

    def close(self) -> None:
        """Ends all connections."""
        for link in list(self._links):
            link.connection.close()
        self._links.clear()

    # ---- what clients are told --------------------------------------------------------------------------

    def send(self, name: str, message: ToClient) -> None:
        """Sends a client a message, if it is here."""
        client = self._clients.get(name)
        if client is not None and client.link is not None:
            client.link.send(TO_CLIENT.encode(message))

    def say(self, name: str, piece: Said) -> None:
        """Tells a client what the cluster says, now or when it comes back."""
        client = self._clients.setdefault(name, _Client())
        if (piece.connection, piece.number) <= (client.number, client.have):
            return
        client.pieces.append(piece)
        client.held += len(piece.data)
        while client.held > HELD_BYTES_MAX:
            client.held -= len(client.pieces.popleft().data)
        if client.link is not None and piece.connection == client.number:
            client.link.send(TO_CLIENT.encode(piece))

    def forget(self) -> None:
        """Hears that all will be said again."""
        for client in self._clients.values():
            client.pieces.clear()
            client.held = 0
