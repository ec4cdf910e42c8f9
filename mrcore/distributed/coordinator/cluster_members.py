"""The coordinator's part in gossip membership: it introduces workers to each other and maintains the ring.

The coordinator gossips on a data port that serves no files. Its number is one below the coordinator's listening port.
The workers continue to gossip while the coordinator is down.
"""

from __future__ import annotations

import contextlib
import socket
import threading
import time

from mrcore.base.ids import parse_task
from mrcore.cluster.chord.identifiers import place_of
from mrcore.distributed.coordinator.loopback_workers import are_loopback
from mrcore.distributed.members.contact import parse_contact
from mrcore.distributed.members.locations import entry_for
from mrcore.distributed.members.node import COORDINATOR, MemberNode, Self
from mrcore.distributed.members.ring import CONFIG
from mrcore.distributed.worker.start import open_data_port, own_host
from mrcore.errors import MrcoreError, UsageError
from mrcore.net.addresses import Address, parse_addresses, resolve
from mrcore.wire.cluster_fields import PLAIN
from mrcore.wire.member_keys import KEYS_MAX, MemberKeys
from mrcore.wire.member_messages import key_of_members
from mrcore.wire.member_views import (
    AskHolders,
    AskMembers,
    AskRing,
    HoldersView,
    MembersView,
    RingView,
    SeenMember,
    SeenSeat,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.cluster.chord.actions import EndLookup, EndVisit
    from mrcore.cluster.membership.member import Member
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.net.tokens import TokenSource
    from mrcore.transfer.segment_server import SegmentServer

WELCOME_S = 1.0  # the interval between greetings to a worker that does not respond
OPEN_RETRY_S = 60.0  # the retry delay after the data port failed to open
DATASET = "cluster:"
Question = AskHolders | AskMembers | AskRing
View = HoldersView | MembersView | RingView


class ClusterMembers:
    """Runs the coordinator's membership node. All calls must come from the event loop thread.

    Args:
        server: the coordinator's server.
        folder: the state directory, which contains the TLS certificate.
        tokens: supplies the join tokens.
        secret: the cluster secret, from which the membership keys are derived.
        advertised: the addresses at which workers reach the data port, if they differ from the listening addresses.
    """

    def __init__(
        self,
        server: ClusterServer,
        folder: bytes,
        tokens: TokenSource,
        secret: bytes,
        advertised: tuple[Address, ...] = (),
    ) -> None:
        self._server = server
        self._folder = folder
        self._tokens = tokens
        self._secret = secret
        self._advertised = advertised
        self._ports: list[SegmentServer] = []
        self.node: MemberNode | None = None
        self._next_try = 0.0
        self._is_opening = False
        self._is_closed = False
        self._addresses: tuple[str, ...] = ()  # the addresses that the node has advertised
        self._vouched: set[str] = set()
        self._welcomed: dict[str, float] = {}  # the time of the last greeting to each worker not known to be alive

    def sync_workers(self) -> None:
        """Brings the membership up to date with the connected workers. Called on every tick.

        Starts the node once there is a worker, distributes changed keys, introduces new workers, and stops vouching for
        workers that have disconnected.
        """
        workers = {name: worker for name, worker in self._server.worker_connections.items() if worker.is_alive}
        now = time.monotonic()
        is_outdated = self._server.public_host and not self._advertised and are_loopback(self._addresses)
        if self.node is not None and is_outdated:  # the node started while all workers were on this machine
            self._end_node()
        if (node := self.node) is None:
            if workers and now >= self._next_try and not self._is_opening:
                self._open(next((worker.addresses for worker in workers.values() if worker.addresses), ()))
            return
        keys = tuple([key_of_members(self._secret, token) for token in self._tokens.of_members()][:KEYS_MAX])
        if keys != node.keys:
            node.learn_keys(keys)
            self._welcomed.clear()
            for name in workers:
                self._server.coordinator.say(name, MemberKeys(keys))
        for name, worker in workers.items():
            if not node.is_alive(name) and now - self._welcomed.get(name, 0.0) >= WELCOME_S:
                self._welcomed[name] = now
                self._welcome(node, name, worker.addresses)
        for name in sorted(self._vouched - set(workers)):
            self._vouched.remove(name)
            node.renounce(name)
        self._welcomed = {name: greeted_at for name, greeted_at in self._welcomed.items() if name in workers}

    def _welcome(self, node: MemberNode, name: str, addresses: tuple[str, ...]) -> None:
        """Introduces a worker to the gossip protocol by sending it the membership keys and a greeting.

        The worker may not be ready for either message yet, so the caller retries. A worker without a data port cannot
        gossip, so the coordinator reports it as alive on its behalf.
        """
        if not addresses:
            node.vouch(name)
            self._vouched.add(name)
            return
        self._server.coordinator.say(name, MemberKeys(node.keys))
        with contextlib.suppress(UsageError):  # the worker cannot join either, and logs that itself
            node.greet(addresses)

    # ---- the data port ----------------------------------------------------------------------------------

    def _open(self, towards: tuple[str, ...]) -> None:
        """Opens the data port and starts the node. Uses a separate thread, because DNS lookups may block."""

        def run() -> None:
            ports: list[SegmentServer] = []
            try:
                addresses = self._listen(towards, ports)
                self._server.loop.soon(lambda: self._start_node(addresses, ports))
            except MrcoreError as error:
                self._server.loop.soon(lambda error=error: self._fail(ports, error))  # type: ignore[misc]

        self._is_opening = True
        try:
            threading.Thread(target=run, name="mrcore-members", daemon=True).start()
        except RuntimeError as error:  # the system cannot start another thread
            self._fail([], MrcoreError(str(error)))

    def _listen(self, worker_addresses: tuple[str, ...], ports: list[SegmentServer]) -> tuple[str, ...]:
        """Opens a data port for each listening address, and returns the addresses to advertise to workers.

        Args:
            worker_addresses: a worker's addresses, used to choose the local interface for a wildcard address.
            ports: receives the opened ports, so that the caller can close them after an error.
        """
        addresses = []
        for listen_address in self._server.addresses:
            endpoint = resolve(parse_addresses(listen_address, 0)[0])[0]
            host = endpoint.place[0]
            number = endpoint.place[1] - 1
            try:
                port, number = open_data_port(self._folder, endpoint.family, host, number)
            except MrcoreError:  # another program uses the port
                port, number = open_data_port(self._folder, endpoint.family, host, 0)
                self._server.note(
                    f"the membership protocol uses port {number}, because port {endpoint.place[1] - 1} is in use"
                )
            ports.append(port)
            if host in ("0.0.0.0", "::") and self._server.public_host:
                host = self._server.public_host
            elif host in ("0.0.0.0", "::") and worker_addresses:
                host = own_host(resolve(parse_addresses(worker_addresses[0].removeprefix(PLAIN), 0)[0])[0])
            addresses.append(str(Address(host, number)))
        return tuple(map(str, self._advertised)) or tuple(addresses)

    def _fail(self, ports: list[SegmentServer], error: MrcoreError) -> None:
        """Closes the ports after a failed start, logs the error, and schedules a retry."""
        for port in ports:
            port.close()
        self._is_opening = False
        self._next_try = time.monotonic() + OPEN_RETRY_S
        self._server.note(f"the membership protocol has not started yet: {error}")

    def _start_node(self, addresses: tuple[str, ...], ports: list[SegmentServer]) -> None:
        """Starts the membership node on the opened ports, unless this object was closed in the meantime."""
        host = socket.gethostname()
        self._is_opening = False
        self._ports = ports
        self._addresses = addresses
        if self._is_closed:
            return self.close()
        try:
            identity = Self(f"{COORDINATOR}{host[:40]}", host, addresses)
            self.node = MemberNode(self._server.loop, identity, ports, self._server.note)
        except MrcoreError as error:
            self._fail(ports, error)
        return None

    def close(self) -> None:
        """Leaves the cluster."""
        self._is_closed = True
        self._end_node()

    def _end_node(self) -> None:
        if self.node is not None:
            self.node.close()
        for port in self._ports:
            port.close()
        self.node = None
        self._ports = []

    # ---- queries from drivers -------------------------------------------------------------------------

    def answer(self, question: Question, send_reply: Callable[[View], None]) -> None:
        """Answers a driver's query about members, the ring or the holders of a key, possibly asynchronously."""
        node = self.node
        match question:
            case AskMembers():
                send_reply(
                    MembersView(() if node is None else tuple([_member_view(node, member) for member in node.members]))
                )
            case AskRing():
                _Survey(node, send_reply)
            case AskHolders():
                ring_position = place_of(entry_for(question.key).encode())
                holders = _known_holders(self._server, question.key)
                if node is None:
                    send_reply(HoldersView(ring_position, "", (), 0, 0, holders))
                else:
                    node.ring.look_up(ring_position, lambda lookup: send_reply(_holders_view(lookup, holders)))


class _Survey:
    """Asks every ring member for its neighbours, and replies with a view of the ring once all queries have ended."""

    def __init__(self, node: MemberNode | None, reply: Callable[[View], None]) -> None:
        self._node = node
        self._reply = reply
        self._visits: list[EndVisit] = []
        self._remaining = 0 if node is None else node.ring.survey(self._on_visit_done)
        if not self._remaining:
            self._send_view()

    def _on_visit_done(self, visit: EndVisit) -> None:
        self._visits.append(visit)
        self._remaining -= 1
        if not self._remaining:
            self._send_view()

    def _send_view(self) -> None:
        visits = sorted(self._visits, key=lambda visit: visit.member.id)
        seats = [
            SeenSeat(
                visit.member.id,
                visit.member.host,
                "" if visit.predecessor is None else visit.predecessor.host,
                tuple([successor.host or "?" for successor in visit.successors]),
            )
            for visit in visits
        ]
        hosts = 0 if self._node is None else len({worker.host: None for worker in self._node.workers.values()})
        self._reply(RingView(hosts, CONFIG.hosts + 1, tuple(seats), _ring_problem(visits)))


def _ring_problem(visits: list[EndVisit]) -> str:
    """Describes the first inconsistency in the ring, or returns "" if every member knows both neighbours."""
    for index, visit in enumerate(visits):
        if visit.predecessor is None:
            return f"{visit.member.host} does not answer"
        successor = visits[(index + 1) % len(visits)].member
        if visit.successors[0] != successor or visit.predecessor != visits[index - 1].member:
            return f"{visit.member.host} does not know its ring neighbours yet"
    return ""


def _known_holders(server: ClusterServer, key: str) -> dict[str, tuple[str, ...]]:
    """Returns the workers that hold a task output or a dataset, keyed by output name or part number.

    Args:
        key: ``cluster:NAME``, or the name of an output, with or without the attempt.
    """
    if key.startswith(DATASET):
        return server.datasets.holders(key.removeprefix(DATASET))
    try:
        output = server.coordinator.scheduler.committed(parse_task(key))
    except ValueError:
        return {}
    if output is None or not output.holder:
        return {}
    return {str(output.attempt): (output.holder, *server.coordinator.copies_of(output.attempt, output.holder))}


def _holders_view(lookup: EndLookup, holders: dict[str, tuple[str, ...]]) -> HoldersView:
    """Combines the result of a ring lookup with the holders that the coordinator knows."""
    replicas = tuple(dict.fromkeys(successor.host for successor in lookup.successors if successor.name))
    return HoldersView(
        lookup.place, "" if lookup.owner is None else lookup.owner.host, replicas, lookup.hops, lookup.timeouts, holders
    )


def _member_view(node: MemberNode, member: Member) -> SeenMember:
    """Returns the description of a member that is sent to drivers."""
    status = member.status.name.lower()
    since = node.since.get(member.name, 0.0)
    if not member.address:
        return SeenMember(member.name, "?", status, since, in_ring=False)
    contact = parse_contact(member.address)
    return SeenMember(member.name, contact.host, status, since, bool(contact.ring), contact.addresses[:4])
