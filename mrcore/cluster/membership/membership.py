"""One member's SWIM state machine: it takes messages and time, and returns messages to send and member changes.

A member pings the others in turn, and asks relays to ping a member that does not reply. A member that replies to none
of them becomes suspect, and is declared dead unless it refutes that in time. An update is sent to a few members
immediately, and then piggybacked on pings and acks. Each member also periodically pulls a page of another member's
table, which repairs lost updates (Das, Gupta and Motivala, "SWIM", DSN 2002).

The caller must:

1. pass in each received message, and drop the connection if that raises an error;
2. call :meth:`Membership.pass_time` at :attr:`Membership.due_ns`;
3. send the returned messages, which may safely be lost, delayed or duplicated;
4. if possible, pass a larger ``incarnation`` after each restart, such as the time in milliseconds. Otherwise the
   protocol still works, but other members may not notice the restart.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.cluster.membership.config import MembershipConfig
from mrcore.cluster.membership.member import Member, MemberStatus
from mrcore.cluster.membership.messages import (
    FIXED_BYTES_MAX,
    MESSAGE_BYTES_MAX,
    NUMBER_MAX,
    Kind,
    Message,
    decode,
    encode,
)
from mrcore.cluster.membership.news import News
from mrcore.cluster.membership.table import Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from collections.abc import Iterable, Mapping

NEWS_BYTES_MAX = 256
"""The limit on the updates in one ping, reply or burst. It keeps ten messages per second under 4 KiB."""
JUMP_MAX = 1 << 42
"""The largest accepted increase of an incarnation: 139 years in milliseconds, enough for the time since 1970.

Without a limit, one bad record could claim the largest possible incarnation, which its member could never refute.
"""
OBJECTION_MAX = JUMP_MAX << 10
OWN_JUMP_MAX = JUMP_MAX << 11
"""The largest accepted increase in a member's record of itself.

A member refutes larger increases (``OBJECTION_MAX``) than others accept from gossip, and this limit is larger still, so
a refutation is always accepted.
"""
NEVER_NS = (1 << 63) - 1
PASSES = 2
"""A new member pulls whole tables from other members until this many in a row contain nothing new."""
LOST_SHARE = 8
"""One pull in this many goes to a seed or to a member that is presumed dead."""


class SendMessage(NamedTuple):
    """Sends a message, with no promise that it arrives."""

    address: str
    payload: bytes


class ReportMember(NamedTuple):
    """Notifies the caller that a member's record has changed."""

    member: Member


Action = SendMessage | ReportMember


class _Probe:
    """A ping that awaits an ack, with its retry state."""

    __slots__ = ("due_ns", "failed", "left", "name", "number")

    def __init__(self, name: str, number: int, due_ns: int, left: int) -> None:
        self.name = name
        self.number = number
        self.due_ns = due_ns
        # The failed attempts that count toward a suspicion, and the total number of attempts left.
        self.failed = 0
        self.left = left


class Membership:
    """One member's view of the cluster, kept up to date by the SWIM gossip protocol.

    Cost: about 10 us per message, and one record per member.

    Args:
        name: this member's name, which must be unique.
        address: the address at which other members reach this member.
        rng: chooses the members to ping.
        now_ns: the time of a monotonic clock, such as ``time.monotonic_ns``. All calls must use the same clock.
        seeds: the addresses of initial contacts. They may be wrong, and may include this member's own.
        known: an initial table, such as the coordinator's. Without it, the member pulls the table page by page.
        incarnation: a number larger than in all earlier runs, such as the time in milliseconds; 0 if unknown.
        config: the protocol settings.

    Attributes:
        name: this member's name.
        due_ns: when to call :meth:`pass_time` next.
        members: a read-only table of all members by name, including this member.

    Raises:
        ProtocolError: the name or address is too long, or is not printable ASCII.
        ValueError: the incarnation is so large that other members would reject it.
    """

    def __init__(
        self,
        name: str,
        address: str,
        rng: random.Random,
        now_ns: int,
        *,
        seeds: Iterable[str] = (),
        known: Iterable[Member] = (),
        incarnation: int = 0,
        config: MembershipConfig = MembershipConfig(),  # noqa: B008 - it is frozen
    ) -> None:
        if incarnation > JUMP_MAX:
            raise ValueError(f"incarnation {incarnation:,} is too large: use the time in milliseconds")
        me = Member(name, incarnation, MemberStatus.ALIVE, address)
        # The round trip validates the name and the address.
        decode(encode(Message(Kind.NEWS, me, None)))
        self._config = config
        self._rng = rng
        self.name = name
        self._now_ns = now_ns
        self._seeds = [seed for seed in seeds if seed != address]
        self._table = Table(name, config)
        self.members: Mapping[str, Member] = self._table.members
        self._vouched_for: set[str] = {name}  # the members on whose behalf this member refutes suspicions
        self._news = News()
        self._is_burst_pending = False
        self._actions: list[Action] = []
        self._probe: _Probe | None = None
        self._pings = 0
        self._number = rng.randrange(NUMBER_MAX)
        # The ID of the pending pull request, and the name after which its page starts.
        self._pull = -1
        self._cursor = ""
        self._passes_left = PASSES
        self._has_changed = False
        self._has_left = False
        self._has_received_message = False  # whether any message has arrived since the last ping attempt
        self._ping_ns = now_ns + rng.randrange(config.period_ns)  # jitter, in case all members started together
        self._pull_ns = now_ns
        self._burst_ns = now_ns - config.burst_ns
        self._put(me)
        for member in known:
            self._passes_left = 0
            self._merge_record(member)
            if member.name != name:
                self._news.drop(member.name)
        self._actions.clear()
        self.due_ns = now_ns

    # Events

    def receive(self, payload: bytes, now_ns: int) -> list[Action]:
        """Handles a received message and returns the actions to perform.

        Raises:
            ProtocolError: the payload is not a valid message. The state is unchanged.
        """
        message = decode(payload)
        if self._has_left or (message.target is not None and message.target.name != self.name):
            return []  # for a member that had this address before
        self._now_ns = now_ns
        self._has_received_message = True
        self._merge_record(message.sender, OWN_JUMP_MAX)
        if message.target is not None:
            self._merge_record(message.target)
        for member in message.members:
            # Skip unknown dead members in a page. Otherwise forgotten records would be gossiped again forever.
            if message.kind is not Kind.PAGE or member.status < MemberStatus.DEAD or member.name in self.members:
                self._merge_record(member)
        if message.sender.name != self.name and message.sender.address:
            self._reply(message)
        return self._finish_event()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Handles the timeouts that have expired by ``now_ns`` and returns the actions to perform."""
        if self._has_left:
            return []
        self._now_ns = now_ns
        probe = self._probe
        if probe is not None and now_ns >= probe.due_ns:
            self._retry_probe(probe)
        if self._probe is None and now_ns >= self._ping_ns:
            self._ping_next()
        for name in [name for name, due_ns in self._table.suspects.items() if now_ns >= due_ns]:
            self._on_suspicion_timeout(name)
        if now_ns >= self._pull_ns:
            for name in self._table.forget(now_ns):
                self._news.drop(name)
            self._pull_next()
        return self._finish_event()

    def greet(self, address: str, now_ns: int) -> list[Action]:
        """Announces this member to the node at an address, as a seed does when it knows of a joining node."""
        self._now_ns = now_ns
        self._send_to(address, Kind.NEWS, None, 0, "")
        return self._finish_event()

    def move(self, address: str, now_ns: int) -> list[Action]:
        """Announces a new address for this member."""
        self._now_ns = now_ns
        me = self.members[self.name]
        self._put(Member(self.name, me.incarnation + 1, MemberStatus.ALIVE, address))
        return self._finish_event()

    def vouch(self, name: str, now_ns: int) -> list[Action]:
        """Announces that a member without a reachable address is alive. Other members accept this and do not ping it.

        The coordinator calls this whenever such a worker registers. This member then refutes suspicions on the worker's
        behalf until :meth:`renounce`.
        """
        self._now_ns = now_ns
        current = self.members.get(name)
        self._vouched_for.add(name)
        self._put(Member(name, current.incarnation + 1 if current else 0, MemberStatus.ALIVE, ""))
        return self._finish_event()

    def renounce(self, name: str, now_ns: int) -> list[Action]:
        """Announces that a member for which this member vouched is gone."""
        self._now_ns = now_ns
        if name != self.name and name in self._vouched_for:
            self._vouched_for.remove(name)
            self._merge_record(self.members[name].but(MemberStatus.DEAD))
        return self._finish_event()

    def leave(self, now_ns: int) -> list[Action]:
        """Announces that this member is leaving, so that others need not detect it. The member is then inactive."""
        self._now_ns = now_ns
        self._put(self.members[self.name].but(MemberStatus.DEAD))
        self._burst_ns = self._now_ns
        actions = self._finish_event()
        self._has_left = True
        self.due_ns = NEVER_NS
        return actions

    # The table

    def _merge_record(self, record: Member, jump_max: int = JUMP_MAX) -> None:
        """Stores a received record if it overrides the current one and its incarnation is plausible.

        A record about this member, or a suspicion or death of a member that it vouches for, is refuted instead.
        """
        current = self.members.get(record.name)
        if current is None:
            if len(self.members) < self._config.members_max and record.incarnation <= jump_max:
                self._put(record)
            return
        is_mine = record.name == self.name
        jump = record.incarnation - current.incarnation
        if record <= current or jump > (OBJECTION_MAX if is_mine else jump_max):
            return
        if is_mine or (record.name in self._vouched_for and record.status is not MemberStatus.ALIVE):
            # The record is wrong or from an earlier run, and only a new incarnation overrides it.
            record = Member(current.name, record.incarnation + 1, MemberStatus.ALIVE, current.address)
        self._put(record)

    def _put(self, record: Member) -> None:
        """Stores a record, queues it for gossip, and reports it to the caller."""
        self._table.put(record, self._now_ns)
        self._news.add(record.name)
        self._is_burst_pending = True
        self._has_changed = True
        self._actions.append(ReportMember(record))

    # Pings

    def _ping_next(self) -> None:
        """Pings this member's neighbour (the next in a shared order) and a random member, in alternating periods.

        SWIM only pings random members, so a dead member is pinged after one period on average, but sometimes only after
        five. With neighbours, every member is pinged at least every second period.
        """
        self._ping_ns = self._now_ns + self._config.period_ns
        self._pings += 1
        member = self._table.neighbour() if self._pings % 2 else next(iter(self._table.any(self._rng)), None)
        if member is not None:
            self._number = (self._number + 1) & NUMBER_MAX
            due_ns = self._now_ns + self._config.answer_ns
            self._probe = _Probe(member.name, self._number, due_ns, self._config.deaf_tries)
            self._send(Kind.PING, member, self._number)

    def _retry_probe(self, probe: _Probe) -> None:
        """Retries an unanswered ping, directly and through relays, or suspects the member if no attempts are left."""
        config = self._config
        member = self.members.get(probe.name)
        # If no message arrived at all, this member is cut off or the network is down, so the attempt does not count.
        # The first attempt involved no relay, so it always counts.
        probe.failed += self._has_received_message or not probe.failed
        probe.left -= 1
        if member is None or member.status is not MemberStatus.ALIVE or not member.address:  # changed by gossip
            self._probe = None
        elif probe.failed < len(config.relays) and probe.left:
            self._has_received_message = False
            self._send(Kind.PING, member, probe.number)
            for relay in self._table.any(self._rng, config.relays[probe.failed], probe.name):
                self._send(Kind.ASK, relay, probe.number, probe.name)
            probe.due_ns = self._now_ns + config.answer_ns
        else:
            self._probe = None
            self._merge_record(member.but(MemberStatus.SUSPECT))
            self._table.suspects[probe.name] = self._now_ns + config.suspicion_ns
            self._send(Kind.NEWS, self.members[probe.name])  # so that the suspect can refute quickly

    def _on_suspicion_timeout(self, name: str) -> None:
        """Gives a suspect a last chance to refute, or declares it dead if it has already had that chance."""
        suspect = self.members[name]
        if name in self._table.asked:
            self._merge_record(suspect.but(MemberStatus.DEAD))
            return
        self._table.asked.add(name)
        self._table.suspects[name] = self._now_ns + self._config.answer_ns
        if suspect.address:
            self._send(Kind.NEWS, suspect)

    # Replies

    def _reply(self, message: Message) -> None:
        """Acts on a message according to its kind: replies, relays it, or completes a pending ping or pull."""
        kind = message.kind
        sender = message.sender
        number = message.number
        subject = message.subject
        if kind is Kind.NEWS:
            if message.target is not None and message.target < self.members[self.name]:
                self._send(Kind.NEWS, sender)  # the suspecting member gets the refutation first
        elif kind is Kind.PING:
            self._send(Kind.ACK, sender, number, subject)
        elif kind is Kind.ASK:
            self._send(Kind.NEWS, sender)  # shows the sender that its own network works
            self._relay(Kind.PING, subject, number, sender.name)
        elif kind is Kind.ACK and subject:
            self._relay(Kind.ACK, subject, number)
        elif kind is Kind.ACK:
            if self._probe is not None and number == self._probe.number:
                self._probe = None
        elif kind is Kind.PULL:
            fixed_bytes = FIXED_BYTES_MAX + self.members[self.name].size_max + self._record(sender).size_max
            page, last = self._table.page(subject, MESSAGE_BYTES_MAX - fixed_bytes)
            self._send(Kind.PAGE, sender, number, last, page)
        elif kind is Kind.PAGE and number == self._pull:
            self._pull = -1
            self._cursor = subject
            if subject and self._passes_left:
                self._ask_for_page(sender, sender.address)
            elif self._passes_left:  # the table is complete, but its sender may also have just joined
                self._passes_left = PASSES if self._has_changed else self._passes_left - 1
                self._has_changed = False

    def _relay(self, kind: Kind, name: str, number: int, subject: str = "") -> None:
        """Relays a message, but only to a known member, so that a peer cannot direct traffic to arbitrary addresses."""
        member = self.members.get(name)
        if member is not None and member.address and name != self.name:
            self._send(kind, member, number, subject)

    # Pages

    def _pull_next(self) -> None:
        """Requests the next table page from a random member, or occasionally from a seed or a member presumed dead.

        Without the latter, the two sides of a healed network partition would never find each other again.
        """
        self._pull_ns = self._now_ns + (self._config.answer_ns if self._passes_left else self._config.pull_ns)
        targets = self._table.any(self._rng)
        if not targets or not self._rng.randrange(LOST_SHARE):
            dead_members = [self.members[name] for name in self._table.dead if self.members[name].address]
            index = self._rng.randrange(len(dead_members) + len(self._seeds) or 1)
            if index >= len(dead_members):
                for seed in self._seeds[index - len(dead_members) :][:1]:
                    self._ask_for_page(None, seed)
                return
            targets = [dead_members[index]]
        self._ask_for_page(targets[0], targets[0].address)

    def _ask_for_page(self, member: Member | None, address: str) -> None:
        """Requests the next page of another member's table of members."""
        self._pull = (self._number + 1) & NUMBER_MAX
        self._number = self._pull
        self._send_to(address, Kind.PULL, member, self._pull, self._cursor)

    # Sending

    def _record(self, member: Member) -> Member:
        """Returns the table's record of a member, or the given record if the member is unknown."""
        return self.members.get(member.name, member)

    def _send(
        self, kind: Kind, member: Member, number: int = 0, subject: str = "", page: tuple[Member, ...] = ()
    ) -> None:
        """Sends a message to ``member.address``, including the table's record of that member."""
        self._send_to(member.address, kind, self._record(member), number, subject, page)

    def _send_to(
        self, address: str, kind: Kind, member: Member | None, number: int, subject: str, page: tuple[Member, ...] = ()
    ) -> None:
        """Queues a message that carries a table page or, without a page, piggybacked updates."""
        records = page or self._news.take(self.members, NEWS_BYTES_MAX, 2 * len(self.members).bit_length())
        message = Message(kind, self.members[self.name], member, number, subject, records)
        self._actions.append(SendMessage(address, encode(message)))

    def _finish_event(self) -> list[Action]:
        """Gossips new updates if the rate limit allows, recomputes ``due_ns``, and returns the queued actions."""
        config = self._config
        now_ns = self._now_ns
        if self._is_burst_pending and now_ns >= self._burst_ns:
            self._is_burst_pending = False
            self._burst_ns = max(self._burst_ns, now_ns - config.burst_ns) + config.burst_ns  # two in a row are allowed
            # Always include the neighbour, which reaches nearly all members that the random choice misses.
            if neighbour := self._table.neighbour():
                for member in (neighbour, *self._table.any(self._rng, config.burst - 1, neighbour.name)):
                    self._send(Kind.NEWS, member)
        due_ns = min(self._ping_ns if self._probe is None else self._probe.due_ns, self._pull_ns)
        if self._is_burst_pending:
            due_ns = min(due_ns, self._burst_ns)
        self.due_ns = min(due_ns, *self._table.suspects.values()) if self._table.suspects else due_ns
        actions = self._actions
        self._actions = []
        return actions
