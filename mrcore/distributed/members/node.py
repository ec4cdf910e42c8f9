"""One process of a cluster among the others: it knows who is there, and asks the ring who has what.

Each worker has such a node, and so has the coordinator. They gossip (:mod:`mrcore.cluster.membership`), and one worker
of each host is in the ring (:mod:`mrcore.cluster.chord`). All of that goes over the data ports, so that it also goes on
while there is no coordinator. What decides about attempts are the leases of workers, and never the gossip.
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
from mrcore.distributed.contained import told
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
"""Begins the names of coordinators. No worker has such a one."""
KEEP_S = 0.5  # how often the coordinator looks at the ring
WAITING_MAX = 1000  # messages that have come, and are not read yet; others are lost, as on the way
ERROR_S = 1.0  # after an error of its own, a node does nothing for so long
_GOSSIP = b"g"
_RING = b"r"
_INVITATION = b"i"
_NUMBER = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
_TEXTS = Annotated[tuple[str, ...], msgspec.Meta(max_length=4096)]
_invitations = msgspec.msgpack.Decoder(tuple[_NUMBER, _TEXTS, _TEXTS])


class Self(NamedTuple):
    """Who a node is.

    Attributes:
        name: as in :class:`mrcore.cluster.Membership`.
        host: what it dies with.
        addresses: of its data port.
    """

    name: str
    host: str
    addresses: tuple[str, ...]


class MemberNode:
    """See the module. The constructor may be called on any thread, and all else on the thread of the loop.

    Args:
        loop: has the thread.
        me: who this is. If its name begins with ``COORDINATOR``, it looks after the ring, and holds nothing.
        ports: its data ports.
        note: takes lines for the log.

    Attributes:
        keys: of the members; this one speaks with the first.
        ring: who has what.
        since: by name, when the present status of a member was learnt, in seconds since 1970.

    Raises:
        UsageError: its address is too long.
    """

    def __init__(self, loop: EventLoop, me: Self, ports: Sequence[SegmentServer], note: Callable[[str], None]) -> None:
        self._loop = loop
        self._ports = ports
        self._note = note
        self.keys: tuple[bytes, ...] = ()
        self._heard: collections.deque[bytes] = collections.deque()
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
        self.ring = Ring(contact, self._connections.say, self._announce, rng, note)
        self._next_look = 0.0
        self._quiet_until = 0.0
        self._has_changed = True
        self._is_over = False
        loop.soon(lambda: loop.add(self))

    def learn_keys(self, keys: tuple[bytes, ...]) -> None:
        """Takes the keys of the cluster's members. Without one, this node neither speaks nor hears."""
        if keys != self.keys:
            self.keys = keys
            for port in self._ports:
                port.hear_members({name_of(key): key for key in keys}, self._wait)

    # ---- who is there -----------------------------------------------------------------------------------

    @property
    def members(self) -> Sequence[Member]:
        """All members that are known, in the order of their names."""
        return sorted(self._gossip.members.values())

    def greet(self, addresses: tuple[str, ...]) -> None:
        """Makes itself known to a worker that is new here. Raises UsageError if its address is too long."""
        self._do(self._gossip.greet(str(contact_of("new", 0, addresses)), time.monotonic_ns()))

    def vouch(self, name: str) -> None:
        """Says that a worker is there that nobody can dial."""
        self._do(self._gossip.vouch(name, time.monotonic_ns()))

    def renounce(self, name: str) -> None:
        """Says that such a worker has gone."""
        self._do(self._gossip.renounce(name, time.monotonic_ns()))

    def is_alive(self, name: str) -> bool:
        """Whether a member is there, as far as this one knows."""
        member = self._gossip.members.get(name)
        return member is not None and member.status is not MemberStatus.DEAD

    @property
    def workers(self) -> dict[str, Contact]:
        """The workers that are alive and can be dialled, by their names."""
        found = {}
        for one in self._gossip.members.values():
            if one.status is not MemberStatus.DEAD and one.address and one.name[0] != COORDINATOR:
                try:
                    found[one.name] = parse_contact(one.address)
                except ProtocolError:
                    continue  # somebody with our token has made it up
        return found

    # ---- messages ---------------------------------------------------------------------------------------

    def _wait(self, body: bytes) -> None:
        """Takes what another member says, on any thread."""
        if len(self._heard) < WAITING_MAX:
            self._heard.append(body)
            self._loop.soon(self._hear)

    def _hear(self) -> None:
        """Reads a message. What makes no sense is left out: nothing of a worker may end by that."""
        body = self._heard.popleft()
        if self._is_over:
            return
        kind = body[:1]
        body = body[1:]
        try:
            if kind == _GOSSIP:
                self._do(self._gossip.receive(body, time.monotonic_ns()))
            elif kind == _RING:
                self.ring.hear(body)
            elif kind == _INVITATION:
                self._accept(*_invitations.decode(body))
        except Exception as error:
            self._note(f"invalid message from another member: {clipped(told(error), TEXT_MAX)}")

    def _accept(self, ring: int, first: Iterable[str], contacts: Iterable[str]) -> None:
        if self._ring_membership is not None:
            return
        if not ring:
            self.ring.leave()
        elif members := [parse_contact(one).member for one in first]:
            self.ring.found(ring, members)
        else:
            self.ring.join(ring, [parse_contact(one).member for one in contacts])

    def _invite(self, one: Invitation, to: Contact) -> None:
        texts = [[str(contact._replace(ring=0)) for contact in some] for some in (one.first, one.contacts)]
        self._connections.say(to.addresses, _INVITATION + msgspec.msgpack.encode((one.ring, *texts)))

    def _announce(self, contact: Contact) -> None:
        """Lets all members know that this one is in another ring now."""
        self._do(self._gossip.move(str(contact), time.monotonic_ns()))

    def _do(self, actions: Iterable[Action]) -> None:
        for action in actions:
            if isinstance(action, SendMessage):
                with contextlib.suppress(ProtocolError):  # somebody with our key has made this member up
                    self._connections.say(parse_contact(action.address).addresses, _GOSSIP + action.payload)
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
        """Seconds until somebody needs a look."""
        now = time.monotonic()
        waits = [self._gossip.due_ns / 1e9 - now, self._next_look - now]
        waits += [wait for wait in (self._connections.timeout_s, self.ring.timeout_s) if wait is not None]
        return max(0.0, min(waits), self._quiet_until - now)

    def work(self, now_ns: int) -> None:
        """Does what is due. If that fails, all else in this process goes on, and so does this node after a pause."""
        if time.monotonic() < self._quiet_until:
            return
        try:
            self._work(now_ns)
        except Exception as error:
            self._quiet_until = time.monotonic() + ERROR_S
            self._note(f"a message to other members was not sent: {clipped(told(error), TEXT_MAX)}")

    def _work(self, now_ns: int) -> None:
        if now_ns >= self._gossip.due_ns:
            self._do(self._gossip.pass_time(now_ns))
        self._connections.look_after(now_ns)
        self.ring.look_after(now_ns)
        if self._has_changed:
            self._has_changed = False
            self._learn()
        if (now := time.monotonic()) >= self._next_look:
            self._next_look = now + KEEP_S
            self._look()

    def _learn(self) -> None:
        """Has the ring know all its members, so that it finds most keys at once."""
        workers = self.workers
        known = self._gossip.members
        if len(self._status) > 2 * len(known):
            self.since = {name: then for name, then in self.since.items() if name in known}
            self._status = {name: status for name, status in self._status.items() if name in known}
        if not self.ring.is_member:
            self.ring.visit(main_ring(workers.values()))
        if number := self.ring.number:
            self.ring.learn(number, [one.member for one in workers.values() if one.ring == number])

    def _look(self) -> None:
        if self._ring_membership is not None:
            workers = self.workers
            for one in self._ring_membership.look(workers, time.monotonic_ns(), time.time_ns() // 1_000_000):
                self._invite(one, workers[one.to])

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: others find out that this process has ended."""

    def close(self) -> None:
        """Gives others what this node holds, and says good-bye."""
        if not self._is_over:
            self.ring.leave()
            self._do(self._gossip.leave(time.monotonic_ns()))
            self._end()

    def _end(self) -> None:
        self._is_over = True
        self._loop.remove(self)
        self.ring.close()
        self._connections.close()
