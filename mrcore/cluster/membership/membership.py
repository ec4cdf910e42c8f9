"""One member's part of the membership: messages and time go in, messages to send and changes come out.

It pings others in turn and asks some to ping for it when there is no answer; who answers nobody is suspect, and dead if
it does not object in time. What changes goes to a few at once and then with pings and their answers. Now and then each
asks another one for a page of its whole table, which brings what got lost (Das, Gupta and Motivala, "SWIM", DSN 2002).

The driver

1. tells it each message that comes, and drops the connection if that raises an error;
2. calls :meth:`Membership.pass_time` when :attr:`Membership.due_ns` has come;
3. sends what the answers say. What gets lost, comes late or comes twice does no harm;
4. gives it a larger ``incarnation`` in each life if it can, such as the time in milliseconds. It works without, but
   then others may not notice that it was started again.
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
"""In a ping, an answer or a burst. Ten messages a second then have less than 4 KiB."""
JUMP_MAX = 1 << 42
"""An incarnation is no more than this above the last one, which is the time since 1970 in milliseconds, and 139 years.
Otherwise one wrong record could take the last incarnation that there is, and its member could never object."""
OBJECTION_MAX = JUMP_MAX << 10
OWN_JUMP_MAX = JUMP_MAX << 11
"""A member objects to more than others believe, and is believed more about itself: so its objection always counts."""
NEVER_NS = (1 << 63) - 1
PASSES = 2
"""A new member reads whole tables of others until it has learnt nothing from so many."""
LOST_SHARE = 8
"""One in so many pulls goes to a seed or to a member that is thought dead."""


class SendMessage(NamedTuple):
    """Sends a message, with no promise that it arrives."""

    address: str
    payload: bytes


class ReportMember(NamedTuple):
    """Tells whoever wants to know that the record of a member has changed."""

    member: Member


Action = SendMessage | ReportMember


class _Probe:
    """A member that has to answer."""

    __slots__ = ("due_ns", "failed", "left", "name", "number")

    def __init__(self, name: str, number: int, due_ns: int, left: int) -> None:
        self.name = name
        self.number = number
        self.due_ns = due_ns
        # tries that count, and how many more there may be in all
        self.failed = 0
        self.left = left


class Membership:
    """What one member knows of all, and does for it.

    Cost: about 10 us a message, and a record of each member.

    Args:
        name: of this member. No other one may have it.
        address: where others reach it.
        rng: chooses whom to ping.
        now_ns: the time of a clock that is never set, such as ``time.monotonic_ns``; as in all calls.
        seeds: addresses of members to begin with. They may be wrong, and may be this member's own.
        known: a table to begin with, such as the coordinator's. Without one, the member asks for it page by page.
        incarnation: larger than in all earlier lives, such as the time in milliseconds; 0 if nothing is known.
        config: settings.

    Attributes:
        name: as given.
        due_ns: when to call :meth:`pass_time` next.
        members: the table, by name, with this member; to be read only.

    Raises:
        ProtocolError: name or address are too long, or not printable ASCII.
        ValueError: the incarnation is so large that others would not believe it.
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
        decode(encode(Message(Kind.NEWS, me, None)))
        self._config = config
        self._rng = rng
        self.name = name
        self._now_ns = now_ns
        self._seeds = [seed for seed in seeds if seed != address]
        self._table = Table(name, config)
        self.members: Mapping[str, Member] = self._table.members
        self._spoken_for: set[str] = {name}  # who objects through this member
        self._news = News()
        self._is_fresh = False
        self._actions: list[Action] = []
        self._probe: _Probe | None = None
        self._pings = 0
        self._number = rng.randrange(NUMBER_MAX)
        # the number of what was asked for, and the name where it begins
        self._pull = -1
        self._cursor = ""
        self._passes_left = PASSES
        self._has_changed = False
        self._has_left = False
        self._is_heard = False  # whether anything has come since the last try of a ping
        self._ping_ns = now_ns + rng.randrange(config.period_ns)  # all may have been started at once
        self._pull_ns = now_ns
        self._burst_ns = now_ns - config.burst_ns
        self._put(me)
        for member in known:
            self._passes_left = 0
            self._learn(member)
            if member.name != name:
                self._news.drop(member.name)
        self._actions.clear()
        self.due_ns = now_ns

    # What happens

    def receive(self, payload: bytes, now_ns: int) -> list[Action]:
        """Returns what is to be done about a message.

        Raises:
            ProtocolError: it is no message. Nothing has changed.
        """
        message = decode(payload)
        if self._has_left or (message.target is not None and message.target.name != self.name):
            return []  # for a member that had this address before
        self._now_ns = now_ns
        self._is_heard = True
        self._learn(message.sender, OWN_JUMP_MAX)
        if message.target is not None:
            self._learn(message.target)
        for member in message.members:
            # A page may have the dead of long ago. Whoever has forgotten them would spread them again, without end.
            if message.kind is not Kind.PAGE or member.status < MemberStatus.DEAD or member.name in self.members:
                self._learn(member)
        if message.sender.name != self.name and message.sender.address:
            self._reply(message)
        return self._answer()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Returns what is to be done because time has passed."""
        if self._has_left:
            return []
        self._now_ns = now_ns
        probe = self._probe
        if probe is not None and now_ns >= probe.due_ns:
            self._try_again(probe)
        if self._probe is None and now_ns >= self._ping_ns:
            self._ping_next()
        for name in [name for name, due_ns in self._table.suspects.items() if now_ns >= due_ns]:
            self._decide(name)
        if now_ns >= self._pull_ns:
            for name in self._table.forget(now_ns):
                self._news.drop(name)
            self._pull_next()
        return self._answer()

    def greet(self, address: str, now_ns: int) -> list[Action]:
        """Tells whoever is at an address of this member, as a seed does that knows who comes."""
        self._now_ns = now_ns
        self._send_to(address, Kind.NEWS, None, 0, "")
        return self._answer()

    def move(self, address: str, now_ns: int) -> list[Action]:
        """Says that this member has another address from now on."""
        self._now_ns = now_ns
        me = self.members[self.name]
        self._put(Member(self.name, me.incarnation + 1, MemberStatus.ALIVE, address))
        return self._answer()

    def vouch(self, name: str, now_ns: int) -> list[Action]:
        """Says that a member is there which nobody can dial. Others believe it, and do not ping that member.

        For the coordinator, each time that such a worker registers. It speaks for the name until :meth:`renounce`.
        """
        self._now_ns = now_ns
        known = self.members.get(name)
        self._spoken_for.add(name)
        self._put(Member(name, known.incarnation + 1 if known else 0, MemberStatus.ALIVE, ""))
        return self._answer()

    def renounce(self, name: str, now_ns: int) -> list[Action]:
        """Says that a member for which this one vouched has gone."""
        self._now_ns = now_ns
        if name != self.name and name in self._spoken_for:
            self._spoken_for.remove(name)
            self._learn(self.members[name].but(MemberStatus.DEAD))
        return self._answer()

    def leave(self, now_ns: int) -> list[Action]:
        """Says good-bye, so that nobody has to find out. This member does nothing from now on."""
        self._now_ns = now_ns
        self._put(self.members[self.name].but(MemberStatus.DEAD))
        self._burst_ns = self._now_ns
        actions = self._answer()
        self._has_left = True
        self.due_ns = NEVER_NS
        return actions

    # The table

    def _learn(self, record: Member, jump_max: int = JUMP_MAX) -> None:
        """Takes over a record if it is larger than the known one."""
        known = self.members.get(record.name)
        if known is None:
            if len(self.members) < self._config.members_max and record.incarnation <= jump_max:
                self._put(record)
            return
        is_mine = record.name == self.name
        jump = record.incarnation - known.incarnation
        if record <= known or jump > (OBJECTION_MAX if is_mine else jump_max):
            return
        if is_mine or (record.name in self._spoken_for and record.status is not MemberStatus.ALIVE):
            # It is wrong, or of an earlier life: only a new incarnation beats it.
            record = Member(known.name, record.incarnation + 1, MemberStatus.ALIVE, known.address)
        self._put(record)

    def _put(self, record: Member) -> None:
        self._table.put(record, self._now_ns)
        self._news.add(record.name)
        self._is_fresh = True
        self._has_changed = True
        self._actions.append(ReportMember(record))

    # Pings

    def _ping_next(self) -> None:
        """Pings the neighbour and, every other time, any member.

        SWIM only does the latter. A dead member is then pinged after a period on the average, but sometimes after five.
        With neighbours, somebody looks after each member in every second period.
        """
        self._ping_ns = self._now_ns + self._config.period_ns
        self._pings += 1
        member = self._table.neighbour() if self._pings % 2 else next(iter(self._table.any(self._rng)), None)
        if member is not None:
            self._number = (self._number + 1) & NUMBER_MAX
            due_ns = self._now_ns + self._config.answer_ns
            self._probe = _Probe(member.name, self._number, due_ns, self._config.deaf_tries)
            self._send(Kind.PING, member, self._number)

    def _try_again(self, probe: _Probe) -> None:
        """Pings a member again that has not answered, also through others; or suspects it."""
        config = self._config
        member = self.members.get(probe.name)
        # Whoever hears nobody is cut off, or the network is down. The first try has asked nobody else, so it counts.
        probe.failed += self._is_heard or not probe.failed
        probe.left -= 1
        if member is None or member.status is not MemberStatus.ALIVE or not member.address:  # others know more
            self._probe = None
        elif probe.failed < len(config.relays) and probe.left:
            self._is_heard = False
            self._send(Kind.PING, member, probe.number)
            for relay in self._table.any(self._rng, config.relays[probe.failed], probe.name):
                self._send(Kind.ASK, relay, probe.number, probe.name)
            probe.due_ns = self._now_ns + config.answer_ns
        else:
            self._probe = None
            self._learn(member.but(MemberStatus.SUSPECT))
            self._table.suspects[probe.name] = self._now_ns + config.suspicion_ns
            self._send(Kind.NEWS, self.members[probe.name])  # so that it can object soon

    def _decide(self, name: str) -> None:
        """Asks a suspect a last time; or says that it is dead."""
        suspect = self.members[name]
        if name in self._table.asked:
            self._learn(suspect.but(MemberStatus.DEAD))
            return
        self._table.asked.add(name)
        self._table.suspects[name] = self._now_ns + self._config.answer_ns
        if suspect.address:
            self._send(Kind.NEWS, suspect)

    # Answers

    def _reply(self, message: Message) -> None:
        """Does what a message asks for."""
        kind = message.kind
        sender = message.sender
        number = message.number
        subject = message.subject
        if kind is Kind.NEWS:
            if message.target is not None and message.target < self.members[self.name]:
                self._send(Kind.NEWS, sender)  # whoever suspects this member is the first to hear that it objects
        elif kind is Kind.PING:
            self._send(Kind.ACK, sender, number, subject)
        elif kind is Kind.ASK:
            self._send(Kind.NEWS, sender)  # so that it knows that it is heard
            self._send_on(Kind.PING, subject, number, sender.name)
        elif kind is Kind.ACK and subject:
            self._send_on(Kind.ACK, subject, number)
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
            elif self._passes_left:  # that was a whole table, but maybe of one that has just come, too
                self._passes_left = PASSES if self._has_changed else self._passes_left - 1
                self._has_changed = False

    def _send_on(self, kind: Kind, name: str, number: int, subject: str = "") -> None:
        """Sends something for another member; only to members, so that nobody is made to send to strangers."""
        member = self.members.get(name)
        if member is not None and member.address and name != self.name:
            self._send(kind, member, number, subject)

    # Pages

    def _pull_next(self) -> None:
        """Asks any member for the next page, and sometimes a seed or one that is thought dead.

        Otherwise two halves of a cluster that could not reach each other for a while would each stay alone.
        """
        self._pull_ns = self._now_ns + (self._config.answer_ns if self._passes_left else self._config.pull_ns)
        asked = self._table.any(self._rng)
        if not asked or not self._rng.randrange(LOST_SHARE):
            lost = [self.members[name] for name in self._table.dead if self.members[name].address]
            number = self._rng.randrange(len(lost) + len(self._seeds) or 1)
            if number >= len(lost):
                for seed in self._seeds[number - len(lost) :][:1]:
                    self._ask_for_page(None, seed)
                return
            asked = [lost[number]]
        self._ask_for_page(asked[0], asked[0].address)

    def _ask_for_page(self, member: Member | None, address: str) -> None:
        self._pull = (self._number + 1) & NUMBER_MAX
        self._number = self._pull
        self._send_to(address, Kind.PULL, member, self._pull, self._cursor)

    # Every event

    def _record(self, member: Member) -> Member:
        """Returns what is known of a member, whatever it says of itself."""
        return self.members.get(member.name, member)

    def _send(
        self, kind: Kind, member: Member, number: int = 0, subject: str = "", page: tuple[Member, ...] = ()
    ) -> None:
        """Sends a message to where a member says it is, with what is known of it."""
        self._send_to(member.address, kind, self._record(member), number, subject, page)

    def _send_to(
        self, address: str, kind: Kind, member: Member | None, number: int, subject: str, page: tuple[Member, ...] = ()
    ) -> None:
        told = page or self._news.take(self.members, NEWS_BYTES_MAX, 2 * len(self.members).bit_length())
        message = Message(kind, self.members[self.name], member, number, subject, told)
        self._actions.append(SendMessage(address, encode(message)))

    def _answer(self) -> list[Action]:
        """Sends fresh news to a few, unless that was done just now, and returns all actions."""
        config = self._config
        now_ns = self._now_ns
        if self._is_fresh and now_ns >= self._burst_ns:
            self._is_fresh = False
            self._burst_ns = max(self._burst_ns, now_ns - config.burst_ns) + config.burst_ns  # two in a row are allowed
            # The neighbour is one of them: of those whom chance leaves out, it reaches nearly all.
            if neighbour := self._table.neighbour():
                for member in (neighbour, *self._table.any(self._rng, config.burst - 1, neighbour.name)):
                    self._send(Kind.NEWS, member)
        due_ns = min(self._ping_ns if self._probe is None else self._probe.due_ns, self._pull_ns)
        if self._is_fresh:
            due_ns = min(due_ns, self._burst_ns)
        self.due_ns = min(due_ns, *self._table.suspects.values()) if self._table.suspects else due_ns
        actions = self._actions
        self._actions = []
        return actions
