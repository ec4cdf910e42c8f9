"""One PBFT replica's sessions with workers and drivers: receives their requests, and sends them its output.

The state machine's output is buffered until the client acknowledges it, so it survives a broken connection. A client
that does not reconnect is reported to all coordinators.
"""

from __future__ import annotations

import collections
import time
from typing import Protocol

from mrcore.cluster.pbft.messages import decode_request
from mrcore.distributed.pbft.clients import key_of_client, subscription_statement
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
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.signatures import SignatureVerifier
    from mrcore.wire.ordered_messages import ReplicaStatus, ToClient

GONE_S = 30.0
"""How long a client has to reconnect after its connection breaks."""
ASKED_BYTES_MAX = 8 << 20
"""Requests for file pieces are ignored while this many bytes are queued for the client.

The client then retries, perhaps with another coordinator.
"""
HELD_BYTES_MAX = 256 << 20
"""The limit on a client's unacknowledged output.

Beyond it the oldest pieces are dropped, and the client gets them from other coordinators or starts a new connection.
"""


class SessionsOwner(Protocol):
    """The callbacks through which client sessions reach their coordinator."""

    @property
    def replica_status(self) -> ReplicaStatus: ...
    def take_request(self, request: Request) -> None: ...
    def take_blobs(self, client: str, message: OfferBlobs | AskPiece | BlobPiece) -> None: ...

    def on_client_connected(self, client: str) -> None:
        """Called when a client connects. Messages on its previous connection may have been lost."""
        ...

    def prove(self, step: str) -> bytes:
        """Returns a signature for the outputs of a step, or empty bytes if the step is incomplete."""
        ...

    def on_client_lost(self, client: str, connection: int, *, is_broken: bool) -> None:
        """Called when a client has closed its connection, or has not reconnected in time."""
        ...

    def note(self, text: str) -> None: ...


class _Client:
    """One client's connection and unacknowledged output."""

    def __init__(self) -> None:
        self.link: IncomingConnection | None = None
        self.gone_at = time.monotonic()
        # The number of the client's ordered connection, and of the last piece of it that the client acknowledged.
        self.number = 0
        self.acknowledged = 0
        self.pieces: collections.deque[Said] = collections.deque()
        self.buffered_bytes = 0  # the total size of the pieces


class ClientSessions:
    """The sessions of a replica's clients. Used only on the event loop thread.

    Args:
        loop: the event loop.
        binding: the hash of this coordinator's certificate.
        signatures: verifies the identity of subscribing clients.
        me: the message that proves this coordinator's identity to clients.
        owner: the coordinator, which receives the requests.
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

    def admit(self, known: AuthenticatedConnection) -> None:
        """Starts serving a connection from a worker or driver, and sends it this coordinator's identity."""
        link = IncomingConnection(known, FROM_CLIENT.size_max, self._handle_message, self._on_link_closed)
        self._links[link] = None
        link.send(TO_CLIENT.encode(self._me))
        link.start(self._loop)

    def _handle_message(self, link: IncomingConnection, payload: memoryview) -> None:
        message = FROM_CLIENT.decode(payload)
        assert not isinstance(message, UnknownMessage)
        match message:
            case Listen():
                self._handle_subscription(link, message)
            case Order():
                request = decode_request(message.request)
                # Other names would bypass the limit of one request per client at a time.
                if request.client != link.name:
                    raise ProtocolError("the client sent a request in another client's name")
                self._owner.take_request(request)
            case AskProof():
                if signature := self._owner.prove(message.step):
                    link.send(TO_CLIENT.encode(StepProof(message.step, signature)))
            case AskReplicaStatus():
                link.send(TO_CLIENT.encode(self._owner.replica_status))
            case AskPiece() if link.name and link.connection.waiting < ASKED_BYTES_MAX:
                self._owner.take_blobs(link.name, message)
            case OfferBlobs() | BlobPiece() if link.name and link.peer.role is Role.DRIVER:
                # Only drivers may upload, because other clients could fill the disk.
                self._owner.take_blobs(link.name, message)

    def _handle_subscription(self, link: IncomingConnection, message: Listen) -> None:
        """Handles a client's subscription to its output, which also acknowledges the output received so far.

        Verifies the client's signature, and drops the acknowledged output from the buffer. On a new connection, resends
        the rest.
        """
        public_key = key_of_client(message.client)
        if not self._signatures.holds(public_key, subscription_statement(self._binding), message.proof):
            raise AuthenticationError("the client subscribed in another client's name")
        if link.name not in ("", message.client):
            raise ProtocolError("the client uses two names on one connection")
        client = self._clients.setdefault(message.client, _Client())
        if client.link is not link:
            self._owner.on_client_connected(message.client)
        is_new = client.link is not link or client.number != message.connection
        link.name = message.client
        client.link = link
        client.number = message.connection
        client.acknowledged = message.number
        while client.pieces and (client.pieces[0].connection, client.pieces[0].number) <= (
            client.number,
            client.acknowledged,
        ):
            client.buffered_bytes -= len(client.pieces.popleft().data)
        if is_new:
            for piece in client.pieces:
                if piece.connection == client.number:
                    link.send(TO_CLIENT.encode(piece))

    def _on_link_closed(self, link: IncomingConnection, error: MrcoreError | None = None) -> None:
        """Cleans up a closed connection. Reports the client as gone at once only if it closed in an orderly way."""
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
        """Discards a client's session, and notifies the coordinator that the client is gone."""
        del self._clients[name]
        self._owner.on_client_lost(name, client.number, is_broken=is_broken)

    def expire_clients(self, callers: Mapping[str, int]) -> None:
        """Reports the clients that have been disconnected for longer than :data:`GONE_S`.

        Args:
            callers: the state machine's current clients, with their connection numbers.
        """
        for link in [link for link in self._links if link.connection.end is End.SILENT]:
            self._on_link_closed(link)  # the client read too slowly, and the loop no longer watches it
        for name, number in callers.items():
            # Keep an existing entry, which may have a newer connection than the state machine knows.
            if name not in self._clients:
                self._clients[name] = _Client()
                self._clients[name].number = number
        for name, client in list(self._clients.items()):
            if client.link is None and time.monotonic() - client.gone_at >= GONE_S:
                self._lose(name, client, is_broken=True)

    def close(self) -> None:
        """Closes all connections."""
        for link in list(self._links):
            link.connection.close()
        self._links.clear()

    # ---- output to clients --------------------------------------------------------------------------

    def send(self, name: str, message: ToClient) -> None:
        """Sends a message to a client, or drops it if the client is not connected."""
        client = self._clients.get(name)
        if client is not None and client.link is not None:
            client.link.send(TO_CLIENT.encode(message))

    def send_output(self, name: str, piece: Said) -> None:
        """Buffers a piece of the state machine's output, and sends it to the client now or after it reconnects."""
        client = self._clients.setdefault(name, _Client())
        if (piece.connection, piece.number) <= (client.number, client.acknowledged):
            return
        client.pieces.append(piece)
        client.buffered_bytes += len(piece.data)
        while client.buffered_bytes > HELD_BYTES_MAX:
            client.buffered_bytes -= len(client.pieces.popleft().data)
        if client.link is not None and piece.connection == client.number:
            client.link.send(TO_CLIENT.encode(piece))

    def forget(self) -> None:
        """Drops all buffered output, because the state machine will emit it again during replay."""
        for client in self._clients.values():
            client.pieces.clear()
            client.buffered_bytes = 0
