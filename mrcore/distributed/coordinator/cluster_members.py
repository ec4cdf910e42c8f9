"""The coordinator among the members of its cluster: it makes workers known to each other, and looks after the ring.

Its data port is the one below that on which it listens, and has no files. While it is gone, the others go on.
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

WELCOME_S = 1.0  # how often a worker is spoken to that does not answer
AGAIN_S = 60.0  # after the data port could not be opened
DATASET = "cluster:"
Question = AskHolders | AskMembers | AskRing
View = HoldersView | MembersView | RingView


class ClusterMembers:
    """See the module. All calls are made on the thread of the loop.

    Args:
        server: the coordinator's process.
        folder: its state directory, with its certificate.
        tokens: has the join tokens.
        secret: keys are made from it.
        advertised: where workers reach its data port, if that is not where the coordinator listens.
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
        self._addresses: tuple[str, ...] = ()  # that the node has told the others
        self._vouched: set[str] = set()
        self._welcomed: dict[str, float] = {}  # workers that are not known to be here, and when they were spoken to

    def look(self) -> None:
        """Makes workers known that have come, and those that nobody can dial."""
        ends = {name: end for name, end in self._server.ends.items() if end.is_alive}
        now = time.monotonic()
        is_outdated = self._server.public_host and not self._advertised and are_loopback(self._addresses)
        if self.node is not None and is_outdated:  # it began while all workers were on this machine
            self._end_node()
        if (node := self.node) is None:
            if ends and now >= self._next_try and not self._is_opening:
                self._open(next((end.addresses for end in ends.values() if end.addresses), ()))
            return
        keys = tuple([key_of_members(self._secret, token) for token in self._tokens.of_members()][:KEYS_MAX])
        if keys != node.keys:
            node.learn_keys(keys)
            self._welcomed.clear()
            for name in ends:
                self._server.coordinator.say(name, MemberKeys(keys))
        for name, end in ends.items():
            if not node.is_alive(name) and now - self._welcomed.get(name, 0.0) >= WELCOME_S:
                self._welcomed[name] = now
                self._welcome(node, name, end.addresses)
        for name in sorted(self._vouched - set(ends)):
            self._vouched.remove(name)
            node.renounce(name)
        self._welcomed = {name: then for name, then in self._welcomed.items() if name in ends}

    def _welcome(self, node: MemberNode, name: str, addresses: tuple[str, ...]) -> None:
        """Gives a worker the keys, and speaks to it. Both may be too early, and then happen again."""
        if not addresses:
            node.vouch(name)
            self._vouched.add(name)
            return
        self._server.coordinator.say(name, MemberKeys(node.keys))
        with contextlib.suppress(UsageError):  # it takes no part either, and says so in its own log
            node.greet(addresses)

    # ---- its data port ----------------------------------------------------------------------------------

    def _open(self, towards: tuple[str, ...]) -> None:
        """Opens the data port, on a thread of its own, because names may have to be looked up."""

        def run() -> None:
            ports: list[SegmentServer] = []
            try:
                addresses = self._listen(towards, ports)
                self._server.loop.soon(lambda: self._begin(addresses, ports))
            except MrcoreError as error:
                self._server.loop.soon(lambda error=error: self._fail(ports, error))  # type: ignore[misc]

        self._is_opening = True
        try:
            threading.Thread(target=run, name="mrcore-members", daemon=True).start()
        except RuntimeError as error:  # the system has no room for a thread
            self._fail([], MrcoreError(str(error)))

    def _listen(self, towards: tuple[str, ...], ports: list[SegmentServer]) -> tuple[str, ...]:
        """Listens beside each address of the coordinator; returns where workers reach that."""
        found = []
        for place in self._server.addresses:
            endpoint = resolve(parse_addresses(place, 0)[0])[0]
            host = endpoint.place[0]
            number = endpoint.place[1] - 1
            try:
                port, number = open_data_port(self._folder, endpoint.family, host, number)
            except MrcoreError:  # it is another program's
                port, number = open_data_port(self._folder, endpoint.family, host, 0)
                self._server.note(f"membership uses port {number}, because port {endpoint.place[1] - 1} is in use")
            ports.append(port)
            if host in ("0.0.0.0", "::") and self._server.public_host:
                host = self._server.public_host
            elif host in ("0.0.0.0", "::") and towards:
                host = own_host(resolve(parse_addresses(towards[0].removeprefix(PLAIN), 0)[0])[0])
            found.append(str(Address(host, number)))
        return tuple(map(str, self._advertised)) or tuple(found)

    def _fail(self, ports: list[SegmentServer], error: MrcoreError) -> None:
        for port in ports:
            port.close()
        self._is_opening = False
        self._next_try = time.monotonic() + AGAIN_S
        self._server.note(f"membership has not started yet: {error}")

    def _begin(self, addresses: tuple[str, ...], ports: list[SegmentServer]) -> None:
        host = socket.gethostname()
        self._is_opening = False
        self._ports = ports
        self._addresses = addresses
        if self._is_closed:
            return self.close()
        try:
            me = Self(f"{COORDINATOR}{host[:40]}", host, addresses)
            self.node = MemberNode(self._server.loop, me, ports, self._server.note)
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

    # ---- questions of drivers -------------------------------------------------------------------------

    def answer(self, question: Question, say: Callable[[View], None]) -> None:
        """Answers a driver, as soon as the ring has."""
        node = self.node
        match question:
            case AskMembers():
                say(MembersView(() if node is None else tuple([_seen(node, one) for one in node.members])))
            case AskRing():
                _Survey(node, say)
            case AskHolders():
                place = place_of(entry_for(question.key).encode())
                known = _known_holders(self._server, question.key)
                if node is None:
                    say(HoldersView(place, "", (), 0, 0, known))
                else:
                    node.ring.look_up(place, lambda end: say(_held(end, known)))


class _Survey:
    """Asks all members of the ring for their neighbours."""

    def __init__(self, node: MemberNode | None, say: Callable[[View], None]) -> None:
        self._node = node
        self._say = say
        self._ends: list[EndVisit] = []
        self._left = 0 if node is None else node.ring.survey(self._take)
        if not self._left:
            self._tell()

    def _take(self, end: EndVisit) -> None:
        self._ends.append(end)
        self._left -= 1
        if not self._left:
            self._tell()

    def _tell(self) -> None:
        ends = sorted(self._ends, key=lambda end: end.member.id)
        seats = [
            SeenSeat(
                end.member.id,
                end.member.host,
                "" if end.predecessor is None else end.predecessor.host,
                tuple([one.host or "?" for one in end.successors]),
            )
            for end in ends
        ]
        hosts = 0 if self._node is None else len({one.host: None for one in self._node.workers.values()})
        self._say(RingView(hosts, CONFIG.hosts + 1, tuple(seats), _fault(ends)))


def _fault(ends: list[EndVisit]) -> str:
    """Returns what is wrong with a ring; empty: each member knows the next one, and the one before."""
    for index, end in enumerate(ends):
        if end.predecessor is None:
            return f"{end.member.host} does not answer"
        behind = ends[(index + 1) % len(ends)].member
        if end.successors[0] != behind or end.predecessor != ends[index - 1].member:
            return f"{end.member.host} does not know its ring neighbours yet"
    return ""


def _known_holders(server: ClusterServer, key: str) -> dict[str, tuple[str, ...]]:
    """Returns workers by what they have: outputs by their names, parts of datasets by their numbers.

    Args:
        key: ``cluster:NAME``, or the name of an output, with or without the attempt.
    """
    if key.startswith(DATASET):
        return server.datasets.holders(key.removeprefix(DATASET))
    try:
        found = server.coordinator.scheduler.committed(parse_task(key))
    except ValueError:
        return {}
    if found is None or not found.holder:
        return {}
    return {str(found.attempt): (found.holder, *server.coordinator.copies_of(found.attempt, found.holder))}


def _held(end: EndLookup, known: dict[str, tuple[str, ...]]) -> HoldersView:
    replicas = tuple(dict.fromkeys(one.host for one in end.successors if one.name))
    return HoldersView(end.place, "" if end.owner is None else end.owner.host, replicas, end.hops, end.timeouts, known)


def _seen(node: MemberNode, member: Member) -> SeenMember:
    status = member.status.name.lower()
    since = node.since.get(member.name, 0.0)
    if not member.address:
        return SeenMember(member.name, "?", status, since, in_ring=False)
    contact = parse_contact(member.address)
    return SeenMember(member.name, contact.host, status, since, bool(contact.ring), contact.addresses[:4])
