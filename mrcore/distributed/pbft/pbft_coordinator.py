"""A coordinator whose log is replicated with PBFT: a group of 3f + 1 tolerates f Byzantine faults.

::

    worker ──▶ all coordinators ──▶ PbftReplica: one order of all requests ──▶ ClusterMachine ──▶ worker
               (a signed request)   (they vote)                               (each has one)      (does what f + 1 say)

The state directory is that of :mod:`mrcore.distributed.coordinator.server`, with these additions::

    pbft/           this coordinator's votes, and its latest checkpoints
    seat            which coordinator of which cluster it is
"""

from __future__ import annotations

import time
from typing import Any

import msgspec

from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import Message, encode
from mrcore.distributed.coordinator.blob_copies import BlobCopies
from mrcore.distributed.coordinator.replicated import ReplicatedCoordinator
from mrcore.distributed.coordinator.state_folder import PBFT
from mrcore.distributed.pbft.client_sessions import ClientSessions
from mrcore.distributed.pbft.clients import identity_statement, is_coordinator, key_of_client, number_of_coordinator
from mrcore.distributed.pbft.cluster_machine import AWAY_NS, ClusterMachine, Facts
from mrcore.distributed.pbft.membership import decode_membership
from mrcore.distributed.pbft.pbft_disk import PbftDisk, open_disk
from mrcore.distributed.pbft.pbft_runner import Identity, PbftRunner
from mrcore.distributed.pbft.receipts import statement
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError
from mrcore.net.addresses import parse_addresses
from mrcore.net.certificates import own_certificate
from mrcore.net.incoming import IncomingConnection
from mrcore.net.reconnecting import ReplicaConnection
from mrcore.net.signatures import SignatureVerifier, SigningKey
from mrcore.net.tokens import GROUP, SIGN, STATE
from mrcore.version import __version__
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.frames import FRAME_MAX
from mrcore.wire.greetings import Role
from mrcore.wire.ordered_messages import Answered, Identify, ReplicaStatus, Said
from mrcore.wire.payloads import decode_payload
from mrcore.wire.peer_messages import HaveBlobs, Introduce, OfferBlobs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.pbft.actions import ReportView
    from mrcore.cluster.pbft.messages import Request
    from mrcore.distributed.coordinator.blob_copies import BlobCopyMessage
    from mrcore.distributed.coordinator.server import ServerOptions
    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.distributed.pbft.membership import Membership
    from mrcore.net.addresses import Address
    from mrcore.net.greeting import AuthenticatedConnection

TICK_S = 1.0


class Ordered(msgspec.Struct, frozen=True, array_like=True, tag="ordered"):
    """A PBFT protocol message between two replicas."""

    message: Message


_ANY: Any = Introduce | Ordered | OfferBlobs | HaveBlobs | AskPiece | BlobPiece
_DECODER: msgspec.msgpack.Decoder[Introduce | Ordered | BlobCopyMessage] = msgspec.msgpack.Decoder(_ANY)


class PbftCoordinator(ReplicatedCoordinator[PbftDisk]):
    """One member of a PBFT group: it orders clients' requests with its peers, and executes each one.

    Args:
        key: this member's signing key.

    Attributes:
        machine: the replicated state machine.
    """

    def __init__(
        self,
        options: ServerOptions,
        members: Membership,
        key: SigningKey,
        secret: bytes,
        config: PbftConfig | None = None,
    ) -> None:
        self._members = members
        self._key = key
        self.number = members.coordinators.index(key.public)
        self._signatures = SignatureVerifier()
        super().__init__(
            options,
            PBFT,
            lambda: open_disk(options.folder, members.fingerprint, self.number),
            lambda disk: self._assemble(disk, secret, config or PbftConfig(size=len(members.addresses))),
        )
        self.loop.soon(lambda: self.loop.add(self))

    def _assemble(self, disk: PbftDisk, secret: bytes, config: PbftConfig) -> None:
        """Creates the coordinator's components: file replication, client sessions, the replica and its peer links."""
        options = self._options
        members = self._members
        folder = self._options.folder
        others = [number for number in range(len(members.addresses)) if number != self.number]
        self._copies = BlobCopies(
            self.blobs,
            [str(number) for number in others],
            lambda name, message: self.loop.soon(lambda: self._send_blobs(name, message)),
            self._note,
        )
        binding = own_certificate(folder).binding
        self._client_sessions = ClientSessions(
            self.loop, binding, self._signatures, Identify(self._key.sign(identity_statement(binding))), self
        )
        self._pinned: dict[str, None] = {}  # steps whose files are kept
        self.machine = ClusterMachine(Facts(secret, members, options.tokens, options.scheduler), self)
        self.runner = PbftRunner(
            self.loop, Identity(self.number, self._key.sign, self._verify), config, disk, self.machine, self
        )
        identity = (Role.PEER, str(self.number))
        tokens = options.tokens
        self._links = {
            number: ReplicaConnection(
                self.loop, parse_addresses(members.addresses[number], 0)[0], identity, tokens, self
            )
            for number in others
        }
        self._incoming: dict[IncomingConnection, None] = {}  # connections from other coordinators
        self._next_tick_ns = 0
        self._was_behind = False

    def request_metrics(self, on_done: Callable[[str], None]) -> None:
        """Passes the metrics of the cluster and of this process to the callback. Safe to call from any thread."""
        self.loop.soon(lambda: on_done(self.machine.metrics() + self.runner.times.text()))

    def _verify(self, signer: int | str, data: bytes, signature: bytes) -> bool:
        """Verifies the signature of a coordinator or a client."""
        if isinstance(signer, str) and not is_coordinator(signer):
            return self._signatures.holds(key_of_client(signer), data, signature)
        number = number_of_coordinator(signer) if isinstance(signer, str) else signer
        keys = self._members.coordinators
        return 0 <= number < len(keys) and self._signatures.holds(keys[number], data, signature)

    # ---- PBFT actions: see mrcore.distributed.pbft.pbft_runner.RunnerOwner ------------------------------

    def send(self, to: int | str, message: Message) -> None:
        """Sends a message to a coordinator, or the answer to a request."""
        if isinstance(to, str):
            self._client_sessions.send(to, Answered(encode(message)))
        else:
            self._links[to].send(msgspec.msgpack.encode(Ordered(message)))

    def change_view(self, action: ReportView) -> None:
        """Logs the primary of a new view."""
        if action.is_active:
            self._note(f"coordinator {action.primary + 1} leads in view {action.view}")

    # ---- state machine output: see mrcore.distributed.pbft.cluster_machine.MachineEffects ----

    def emit_output(self, client: str, connection: int, number: int, data: bytes, *, is_over: bool) -> None:
        """Sends a reply to a client."""
        self._client_sessions.send_output(client, Said(connection, number, data, is_over))

    def forget(self) -> None:
        """Drops buffered replies and unpins job files before a replay, which repeats the replies and the pins."""
        self._client_sessions.forget()
        pinned = self._pinned
        self._pinned = {}
        for owner in pinned:  # some steps may have ended while this replica was behind
            self.unpin(owner)

    def note(self, text: str) -> None:
        """Writes a line into the log."""
        self._note(text)

    def fetch_missing_blobs(self, step: str, blobs: Sequence[TaskBlob]) -> None:
        """Downloads any of a step's files that are missing here."""
        self._files.soon(lambda: self._copies.on_step_logged(step, blobs))

    def pin(self, owner: str, names: Sequence[str]) -> None:
        """Protects blobs from eviction."""
        self._pinned[owner] = None
        self._files.soon(lambda: self.blobs.pin(owner, names))

    def unpin(self, owner: str) -> None:
        """Releases pinned blobs."""
        self._pinned.pop(owner, None)
        self._files.soon(lambda: self.blobs.unpin(owner))

    # ---- client requests: see mrcore.distributed.pbft.client_sessions.SessionsOwner --------------------------

    @property
    def replica_status(self) -> ReplicaStatus:
        """This replica's view and sequence number."""
        replica = self.runner.replica
        return ReplicaStatus(replica.views.view, replica.execution.last, self.machine.output_hash)

    def take_request(self, request: Request) -> None:
        """Submits a request for ordering."""
        if not is_coordinator(request.client):
            self.runner.request(request)

    def take_blobs(self, client: str, message: OfferBlobs | AskPiece | BlobPiece) -> None:
        """Handles a message of a blob transfer."""
        self._files.soon(lambda: self._copies.handle_message(client, message))

    def on_client_connected(self, client: str) -> None:
        """Repeats outstanding file requests to a client that has reconnected."""
        self._files.soon(lambda: self._copies.on_peer_connected(client))

    def prove(self, step: str) -> bytes:
        """Signs a step's outputs as this replica knows them."""
        outputs = self.machine.outputs(step)
        return self._key.sign(statement(step, outputs)) if outputs else b""

    def on_client_lost(self, client: str, connection: int, *, is_broken: bool) -> None:
        """Reports a disconnected client to the group."""
        self._files.soon(lambda: self._copies.remove_peer(client))
        if self.machine.callers.get(client) == connection:  # otherwise the client has already closed it
            self.runner.report_lost_client(client, connection, is_broken=is_broken)

    def _send_blobs(self, name: str, message: BlobCopyMessage) -> None:
        """Sends a blob transfer message to a coordinator if the name is a number, and otherwise to a client."""
        if not name.isdigit():
            assert not isinstance(message, OfferBlobs)
            self._client_sessions.send(name, message)
        elif (link := self._links.get(int(name))) is not None:
            link.send(msgspec.msgpack.encode(message))

    # ---- outgoing connections: see mrcore.net.reconnecting.ReplicaHandler --------

    def on_connected(self, link: ReplicaConnection) -> None:
        """Introduces this replica."""
        number = next(number for number, peer_link in self._links.items() if peer_link is link)
        link.send(msgspec.msgpack.encode(self._introduction(number)))
        self._files.soon(lambda: self._copies.on_peer_connected(str(number)))

    def on_message(self, link: ReplicaConnection, payload: memoryview) -> None:
        """Raises ProtocolError: a peer sends only on its own outgoing connections."""
        raise ProtocolError("unexpected message on an outgoing peer connection")

    def on_auth_failed(self, link: ReplicaConnection, error: AuthenticationError) -> None:
        """Logs the rejected token."""
        self._note(f"{link.address}: {error}")

    def _introduction(self, to: int) -> Introduce:
        members = self._members
        return Introduce(str(to), str(self.number), __version__, members.addresses, "-", "", members.name, "")

    # ---- incoming connections ----------------------------------------------------------------------------------

    def _admit(self, known: AuthenticatedConnection) -> None:
        if known.peer.role is not Role.PEER:
            self._client_sessions.admit(known)
            return
        link = IncomingConnection(known, FRAME_MAX, self._handle_peer_message, self._end)
        self._incoming[link] = None
        link.start(self.loop)

    def _end(self, link: IncomingConnection, error: MrcoreError | None) -> None:
        if error is not None:
            self._note(f"refused a coordinator: {error}")
        self._incoming.pop(link, None)
        link.connection.abort()

    def _check_introduction(self, message: object) -> str:
        """Checks an introduction, and returns the number of the peer.

        Raises:
            ProtocolError: the peer did not introduce itself, or has another version or membership list.
        """
        expected = self._introduction(self.number)
        if not isinstance(message, Introduce) or message.name not in [str(number) for number in self._links]:
            raise ProtocolError("the peer did not identify itself")
        if message.release != expected.release:
            raise ProtocolError(
                f"the peer runs mrcore {message.release}, but this coordinator runs {expected.release}: install the "
                "same version"
            )
        if message.group != expected.group:
            raise ProtocolError(
                "the peer has another list of coordinators: use key files from the same run of 'mrcore coordinator "
                "keys'"
            )
        return message.name

    def _handle_peer_message(self, link: IncomingConnection, payload: memoryview) -> None:
        message = decode_payload(_DECODER, payload)
        link.name = link.name or self._check_introduction(message)
        match message:
            case Ordered():
                self.runner.receive(message.message)
            # Only drivers may offer files, because a Byzantine coordinator could fill the others' disks.
            case AskPiece() | BlobPiece():
                self._files.soon(lambda: self._copies.handle_message(link.name, message))

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ---------------------------------------

    timeout_s = TICK_S

    def work(self, now_ns: int) -> None:
        """Detects disconnected clients and clock skew."""
        if now_ns >= self._next_tick_ns:
            self._next_tick_ns = now_ns + int(TICK_S * 1e9)
            self._client_sessions.expire_clients(self.machine.callers)
            self._check_clock()

    def _check_clock(self) -> None:
        """Warns once if the log's time is ahead of the local clock."""
        replica = self.runner.replica
        ahead_ns = replica.execution.time_ns - time.time_ns()
        if ahead_ns > replica.config.clock_ns_max and not self._was_behind:
            advice = "if this clock is right, log time runs at half speed until the clock catches up; jobs continue"
            if ahead_ns > AWAY_NS:
                advice = (
                    "if this clock is right, workers and drivers are refused: give all coordinators an empty --state"
                )
            self._options.note(f"the log's time is {ahead_ns / 1000000000.0:,.0f} s ahead of the clock here: {advice}")
            self._was_behind = True
        elif ahead_ns <= 0:
            self._was_behind = False

    def _close_connections(self) -> None:
        for link in self._links.values():
            link.close()
        for incoming in list(self._incoming):
            incoming.connection.close()
        self._client_sessions.close()

    def _close_log(self) -> None:
        self.runner.close()


def start_coordinator(
    options: ServerOptions,
    config: PbftConfig | None = None,
    *,
    peers: Sequence[Address] = (),
    number: int | None = None,
) -> PbftCoordinator:
    """Starts a coordinator. It listens at its address in the list of coordinators, if the options name none.

    Args:
        peers: the addresses of all coordinators, if the user gave them. They must match the token file.
        number: this coordinator's one-based number, if the user gave it. It must match too.

    Raises:
        UsageError: the token file is not a coordinator's, or does not match the arguments.
        MrcoreError: see :class:`PbftCoordinator`.
    """
    tokens = options.tokens
    group = tokens.secret(GROUP)
    seed = tokens.secret(SIGN)
    state = tokens.secret(STATE)
    members = decode_membership(group, tokens.where) if group else None
    key = SigningKey(seed) if seed else None
    if members is None or key is None or not state or key.public not in members.coordinators:
        remedy = "create the files with 'mrcore coordinator keys', and give each coordinator its own"
        raise UsageError(f"no coordinator keys: {tokens.where}: {remedy}")
    index = members.coordinators.index(key.public)
    if (peers and tuple(map(str, peers)) != members.addresses) or number not in (None, index + 1):
        listed_peers = ",".join(members.addresses)
        raise UsageError(
            f"--id or --peers conflicts with {tokens.where}, which is for --id {index + 1} of --peers "
            f"{listed_peers}: remove these options"
        )
    own_address = members.addresses[index]
    options = options._replace(addresses=options.addresses or parse_addresses(own_address, 0))
    return PbftCoordinator(options, members, key, state, config)
