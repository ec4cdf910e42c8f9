"""A process's membership node, which tracks the live members and gives access to the ring.

Every worker has a node, and so does the coordinator. All nodes gossip (:mod:`mrcore.cluster.membership`), and one
worker per host is in the ring (:mod:`mrcore.cluster.chord`). The traffic uses the data ports, so it continues while the
coordinator is down. The fate of attempts depends only on workers' leases, never on gossip.
"""

from __future__ import annotations

import collections
import contextlib
import random
import time
from typing import Annotated, NamedTuple

import msgspec

from mrcore.cluster.membership.member import MemberStatus
from mrcore.cluster.membership.membership import Membership, ReportMember, SendMessage
from mrcore.distributed.contained import describe_exception
from mrcore.distributed.members.connections import MemberConnections
from mrcore.distributed.members.contact import Contact, contact_of, parse_contact
from mrcore.distributed.members.ring import CONFIG, Ring
from mrcore.distributed.members.ring_membership import Invitation, RingMembership, main_ring
from mrcore.errors import ProtocolError
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.member_messages import name_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.cluster.membership.member import Member
    from mrcore.cluster.membership.membership import Action
    from mrcore.net.event_loop import EventLoop
    from mrcore.transfer.segment_server import SegmentServer

COORDINATOR = "~"
"""The prefix of coordinators' member names. No worker name starts with it."""
RING_CHECK_S = 0.5  # how often the coordinator checks the ring's membership
WAITING_MAX = 1000  # the limit on unprocessed incoming messages; any more are dropped
ERROR_S = 1.0  # how long a node pauses after an internal error
_GOSSIP = b"g"
_RING = b"r"
_INVITATION = b"i"
_NUMBER = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
_TEXTS = Annotated[tuple[str, ...], msgspec.Meta(max_length=4096)]
_invitations = msgspec.msgpack.Decoder(tuple[_NUMBER, _TEXTS, _TEXTS])


class Self(NamedTuple):
    """The identity of the local node.

    Attributes:
        name: its name in :class:`mrcore.cluster.Membership`.
        host: its machine, which is its failure domain.
        addresses: the addresses of its data port.
    """

    name: str
    host: str
    addresses: tuple[str, ...]


class MemberNode:
    """Runs gossip and the ring for one process. Any thread may create it, but only the loop thread may use it.

    Args:
        loop: the event loop.
        me: the node's identity. If its name starts with ``COORDINATOR``, the node manages the ring's membership and
            stores no values.
        ports: the process's data ports.
        note: writes a line to the log.

    Attributes:
        keys: the accepted membership keys. This node sends with the first.
        ring: the distributed hash table of locations.
        since: by member name, when its current status was learnt, in Unix seconds.

    Raises:
        UsageError: the node's address is too long.
    """

    def __init__(self, loop: EventLoop, me: Self, ports: Sequence[SegmentServer], note: Callable[[str], None]) -> None:
        self._loop = loop
        self._ports = ports
        self._note = note
        self.keys: tuple[bytes, ...] = ()
        self._inbox: collections.deque[bytes] = collections.deque()
        life = time.time_ns() // 1_000_000
        rng = random.Random(random.SystemRandom().getrandbits(128))
        contact = contact_of(me.host, life, me.addresses)
        self.since: dict[str, float] = {me.name: time.time()}
        self._status: dict[str, MemberStatus] = {me.name: MemberStatus.ALIVE}
        self._ring_membership = (
            None if me.name[0] != COORDINATOR else RingMembership(CONFIG.hosts + 1, time.monotonic_ns())
        )
        self._gossip = Membership(me.name, str(contact), rng, time.monotonic_ns(), incarnation=life)
        self._connections = MemberConnections(loop, lambda: self.keys[0] if self.keys else None, note)
        self.ring = Ring(contact, self._connections.send_message, self._announce, rng, note)
        self._next_ring_check = 0.0
        self._quiet_until = 0.0
        self._has_changed = True
        self._is_over = False
        loop.soon(lambda: loop.add(self))

    def learn_keys(self, keys: tuple[bytes, ...]) -> None:
        """Sets the membership keys. Without a key, this node neither sends nor receives."""
        if keys != self.keys:
            self.keys = keys
            for port in self._ports:
                port.accept_members({name_of(key): key for key in keys}, self._enqueue_message)

    # ---- members -----------------------------------------------------------------------------------

    @property
    def members(self) -> Sequence[Member]:
        """All members that are known, in the order of their names."""
        return sorted(self._gossip.members.values())

    def greet(self, addresses: tuple[str, ...]) -> None:
        """Introduces this node to a new worker. Raises UsageError if the worker's address is too long."""
        self._execute_actions(self._gossip.greet(str(contact_of("new", 0, addresses)), time.monotonic_ns()))

    def vouch(self, name: str) -> None:
        """Announces that a worker without a data port is alive, on that worker's behalf."""
        self._execute_actions(self._gossip.vouch(name, time.monotonic_ns()))

    def renounce(self, name: str) -> None:
        """Announces that a worker for which this node vouched has left."""
        self._execute_actions(self._gossip.renounce(name, time.monotonic_ns()))

    def is_alive(self, name: str) -> bool:
        """Returns whether a member is known and not declared dead."""
        member = self._gossip.members.get(name)
        return member is not None and member.status is not MemberStatus.DEAD

    @property
    def workers(self) -> dict[str, Contact]:
        """The workers that are alive and can be dialled, by their names."""
        contacts = {}
        for member in self._gossip.members.values():
            if member.status is not MemberStatus.DEAD and member.address and member.name[0] != COORDINATOR:
                try:
                    contacts[member.name] = parse_contact(member.address)
                except ProtocolError:
                    continue  # forged by a peer that has our token
        return contacts

    # ---- messages ---------------------------------------------------------------------------------------

    def _enqueue_message(self, body: bytes) -> None:
        """Queues a message from another member for the event loop. Safe to call from any thread."""
        if len(self._inbox) < WAITING_MAX:
            self._inbox.append(body)
            self._loop.soon(self._handle_next_message)

    def _handle_next_message(self) -> None:
        """Handles the next queued message. An invalid one is logged and dropped, so it cannot harm the worker."""
        body = self._inbox.popleft()
        if self._is_over:
            return
        kind = body[:1]
        body = body[1:]
        try:
            if kind == _GOSSIP:
                self._execute_actions(self._gossip.receive(body, time.monotonic_ns()))
            elif kind == _RING:
                self.ring.receive_message(body)
            elif kind == _INVITATION:
                self._accept_invitation(*_invitations.decode(body))
        except Exception as error:
            self._note(f"invalid message from another member: {clipped(describe_exception(error), TEXT_MAX)}")

    def _accept_invitation(self, ring: int, founders: Iterable[str], contacts: Iterable[str]) -> None:
        """Leaves, creates or joins a ring as the coordinator requests. A coordinator ignores invitations."""
        if self._ring_membership is not None:
            return
        if not ring:
            self.ring.leave()
        elif members := [parse_contact(contact).member for contact in founders]:
            self.ring.create_ring(ring, members)
        else:
            self.ring.join(ring, [parse_contact(contact).member for contact in contacts])

    def _invite(self, invitation: Invitation, recipient: Contact) -> None:
        """Sends a worker a request to create, join or leave the hash ring."""
        texts = [
            [str(contact._replace(ring=0)) for contact in contacts]
            for contacts in (invitation.first, invitation.contacts)
        ]
        self._connections.send_message(
            recipient.addresses, _INVITATION + msgspec.msgpack.encode((invitation.ring, *texts))
        )

    def _announce(self, contact: Contact) -> None:
        """Gossips this node's new contact after it has joined or left a ring."""
        self._execute_actions(self._gossip.move(str(contact), time.monotonic_ns()))

    def _execute_actions(self, actions: Iterable[Action]) -> None:
        """Executes the gossip protocol's actions: sends its messages, and records status changes."""
        for action in actions:
            if isinstance(action, SendMessage):
                with contextlib.suppress(ProtocolError):  # a peer that has our key forged this member
                    self._connections.send_message(parse_contact(action.address).addresses, _GOSSIP + action.payload)
            elif isinstance(action, ReportMember):
                self._has_changed = True
                name = action.member.name
                status = action.member.status
                if self._status.get(name) is not status:
                    self._status[name] = status
                    self.since[name] = time.time()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ------------------------------------

    @property
    def timeout_s(self) -> float:
        """The number of seconds until :meth:`work` must run again."""
        now = time.monotonic()
        waits = [self._gossip.due_ns / 1e9 - now, self._next_ring_check - now]
        waits += [wait for wait in (self._connections.timeout_s, self.ring.timeout_s) if wait is not None]
        return max(0.0, min(waits), self._quiet_until - now)

    def work(self, now_ns: int) -> None:
        """Runs the due timers. An error is logged and pauses this node briefly, without affecting the process."""
        if time.monotonic() < self._quiet_until:
            return
        try:
            self._work(now_ns)
        except Exception as error:
            self._quiet_until = time.monotonic() + ERROR_S
            self._note(f"a message to other members was not sent: {clipped(describe_exception(error), TEXT_MAX)}")

    def _work(self, now_ns: int) -> None:
        """Runs the due timers of gossip, connections and the hash ring, and updates the ring's routes and members."""
        if now_ns >= self._gossip.due_ns:
            self._execute_actions(self._gossip.pass_time(now_ns))
        self._connections.expire_connections(now_ns)
        self.ring.run_timers(now_ns)
        if self._has_changed:
            self._has_changed = False
            self._update_ring_routes()
        if (now := time.monotonic()) >= self._next_ring_check:
            self._next_ring_check = now + RING_CHECK_S
            self._send_invitations()

    def _update_ring_routes(self) -> None:
        """Gives the ring the full member table from gossip, so that most lookups take one hop."""
        workers = self.workers
        members = self._gossip.members
        if len(self._status) > 2 * len(members):
            self.since = {name: changed_at for name, changed_at in self.since.items() if name in members}
            self._status = {name: status for name, status in self._status.items() if name in members}
        if not self.ring.is_member:
            self.ring.use_as_client(main_ring(workers.values()))
        if number := self.ring.number:
            self.ring.learn(number, [worker.member for worker in workers.values() if worker.ring == number])

    def _send_invitations(self) -> None:
        """On the coordinator, asks workers to join or leave the ring as needed."""
        if self._ring_membership is not None:
            workers = self.workers
            for invitation in self._ring_membership.plan_invitations(
                workers, time.monotonic_ns(), time.time_ns() // 1_000_000
            ):
                self._invite(invitation, workers[invitation.to])

    def leave(self, error: BaseException | None) -> None:
        """Does nothing, because the other members detect that this process has ended."""

    def close(self) -> None:
        """Hands this node's ring values over to other members, and announces its departure."""
        if not self._is_over:
            self.ring.leave()
            self._execute_actions(self._gossip.leave(time.monotonic_ns()))
            self._end()

    def _end(self) -> None:
        self._is_over = True
        self._loop.remove(self)
        self.ring.close()
        self._connections.close()
