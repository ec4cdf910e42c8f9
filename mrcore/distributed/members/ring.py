"""This process in the ring of its cluster: as a member that holds values, or as a guest that only asks.

:mod:`mrcore.cluster.chord` decides what to say. This module delivers that, keeps the time, and tells those who have
asked what came of it. The table of all members comes from the gossip, so most questions go to the right one at once.
"""

from __future__ import annotations

import functools
import heapq
import struct
import time
from typing import TypeVar

from mrcore.cluster.chord import messages
from mrcore.cluster.chord.actions import (
    Action,
    EndLookup,
    EndRead,
    EndVisit,
    EndWrite,
    ReportMembership,
    Send,
    SetTimer,
    TimerKind,
)
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.values import ValueNode
from mrcore.distributed.members.contact import is_true, parse_contact
from mrcore.distributed.members.entries import is_over, join_entries
from mrcore.errors import ProtocolError

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.cluster.chord.identifiers import Member
    from mrcore.distributed.members.contact import Contact

CONFIG = ChordConfig()
COPIES = 3
"""Hosts that have each value: two of them may die at the same time."""
MONITOR_S = 30.0
"""How often a member looks for itself from elsewhere."""
_RING = struct.Struct("<Q")
End = EndLookup | EndRead | EndVisit | EndWrite
E = TypeVar("E", EndLookup, EndRead, EndVisit, EndWrite)

_is_known = functools.lru_cache(4096)(is_true)  # the same members are named again and again


class Ring:
    """See the module. All calls are made on the thread of the loop.

    Args:
        me: who this process is, in a life that no ring has seen.
        say: sends a body to some addresses.
        announce: is told the contact of this process each time that it has joined a ring or left it.
        rng: for numbers that others must not guess.
        note: takes lines for the log.

    Attributes:
        me: who it is, or will be when it joins.
        number: of the ring; 0: there is none.
        node: what this process says there.
        is_joining: whether it waits to become a member.
    """

    def __init__(
        self,
        me: Contact,
        say: Callable[[tuple[str, ...], bytes], None],
        announce: Callable[[Contact], None],
        rng: random.Random,
        note: Callable[[str], None],
    ) -> None:
        self.me = me
        self._say = say
        self._announce = announce
        self._rng = rng
        self._note = note
        self.number = 0
        self._timers: list[tuple[int, int, TimerKind, int, ValueNode]] = []
        self._asked: dict[int, Callable[[End], None]] = {}
        self._count = 0
        self._set = 0
        self._members: tuple[Member, ...] = ()
        self._next_look = 0.0
        self._is_used = False
        self.is_joining = False
        self.node = self._new_node()

    def _new_node(self) -> ValueNode:
        return ValueNode(self.me.member, CONFIG, self._rng, join_entries, COPIES)

    # ---- membership ---------------------------------------------------------------------------------

    def learn(self, number: int, members: Sequence[Member]) -> None:
        """Takes the table of all members of a ring."""
        if number == self.number and members != self._members:
            self._members = tuple(members)
            self.node.routes.learn(one for one in members if one != self.node.me)

    @property
    def is_member(self) -> bool:
        """Whether this process is a member, and holds values."""
        return bool(self.node.successors)

    def visit(self, number: int) -> None:
        """Asks the members of a ring from now on, without being one."""
        if number != self.number and not self.is_joining:
            self._begin(number)

    def found(self, number: int, first: Sequence[Member]) -> None:
        """Makes a new ring with others, who are told the same; not if they know this process in an earlier life."""
        if (number != self.number or not self.is_member) and self.me.member in first and not self._is_used:
            self._begin(number)
            self._is_used = True
            self._do(self.node.start(first))

    def join(self, number: int, contacts: Iterable[Member]) -> None:
        """Joins a ring, unless this process is a member of it."""
        if not self.is_joining and (number != self.number or not self.is_member):
            self.join_anew(number, contacts)

    def join_anew(self, number: int, contacts: Iterable[Member]) -> None:
        """Joins a ring at another place than before."""
        self._begin(number)
        self._is_used = True
        self.is_joining = True
        self._do(self.node.join(contacts))

    def leave(self) -> None:
        """Leaves the ring, and gives others what this process holds."""
        if self.is_member:
            self._do(self.node.hand_over())
            self._do(self.node.leave())
            self._begin(0)

    def _begin(self, number: int) -> None:
        """Takes the next life if this one was used, so that nobody takes this process for what it was before."""
        self.close()
        self.number = number
        self._members = ()
        if self._is_used:
            self.me = self.me._replace(life=self.me.life + 1)
            self._is_used = False
            self._announce(self.me)  # or the next ring would be made with who it was
        values = self.node.values
        self.node = self._new_node()
        self._timers = []
        for place, state in values.items():
            self.node.keep(place, state)

    def close(self) -> None:
        """Answers all questions that are open: nobody will any more."""
        for one in list(self._asked):
            self._tell(EndLookup(one, 0, None))

    # ---- questions ------------------------------------------------------------------------------------

    def look_up(self, place: int, then: Callable[[EndLookup], None]) -> None:
        """Finds who has a place."""
        self._do(self.node.look_up(place, self._expect(EndLookup, then)))

    def survey(self, then: Callable[[EndVisit], None]) -> int:
        """Asks all members for their neighbours; returns how many these are. Each of them makes one call."""
        for member in self._members:
            nothing = functools.partial(EndVisit, member=member, predecessor=None)
            self._do(self.node.visit(member, self._expect(EndVisit, then, nothing)))
        return len(self._members)

    def read(self, place: int, then: Callable[[EndRead], None]) -> None:
        """Reads the value at a place."""
        number = self._expect(EndRead, then, lambda number: EndRead(number, place, None, 0))
        self._do(self.node.read(place, number))

    def write(self, place: int, state: bytes, then: Callable[[EndWrite], None]) -> None:
        """Joins a state to the value at a place."""
        number = self._expect(EndWrite, then, lambda number: EndWrite(number, place, 0))
        self._do(self.node.write(place, state, number))

    def _expect(self, kind: type[E], then: Callable[[E], None], nothing: Callable[[int], E] | None = None) -> int:
        """Keeps in mind who has asked; ``nothing`` is the answer if the ring is left before there is one."""
        self._count += 1
        number = self._count

        def tell(end: End) -> None:
            if isinstance(end, kind):
                then(end)
            elif nothing is not None:
                then(nothing(number))

        self._asked[number] = tell
        return number

    # ---- messages and time ------------------------------------------------------------------------------

    def hear(self, body: bytes) -> None:
        """Takes what another member says. What is about another ring, or from nobody real, counts for nothing.

        Raises:
            ProtocolError: it is no message.
        """
        (number,) = _RING.unpack_from(body)
        message = messages.decode(body[_RING.size :])
        if not all(_is_known(one) for one in messages.members_in(message) if one.name):
            raise ProtocolError("a ring message names a member at the wrong position")
        if number == self.number:
            self._do(self.node.handle_message(message))

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`look_after` has something to do; None: nothing is."""
        return max(0.0, (self._timers[0][0] - time.monotonic_ns()) / 1e9) if self._timers else None

    def look_after(self, now_ns: int) -> None:
        """Does what is due."""
        while self._timers and self._timers[0][0] <= now_ns:
            _, _, kind, number, node = heapq.heappop(self._timers)
            if node is self.node:
                self._do(node.handle_timer(kind, number))
        if self.is_member and time.monotonic() >= self._next_look:
            self._next_look = time.monotonic() + MONITOR_S * self._rng.uniform(0.75, 1.25)
            self.node.drop(lambda state: is_over(state, time.time()))
            self._look_for_myself()

    def _look_for_myself(self) -> None:
        """Asks others who has the place of this process. If they find another one, the ring is broken."""
        others = [one for one in self._members if one != self.node.me]
        if len(others) < 2:
            return
        node = self.node
        contacts = self._rng.sample(others, 2)

        def hear(end: EndLookup) -> None:
            if node is self.node and self.is_member and end.owner not in (None, node.me):
                self._note("this worker dropped out of the ring, and is rejoining it")
                self.join_anew(self.number, contacts)

        self._do(node.look_up(node.me.id, self._expect(EndLookup, hear), contacts))

    def _do(self, actions: Sequence[Action]) -> None:
        node = self.node
        for action in actions:
            match action:
                case Send():
                    body = b"r" + _RING.pack(self.number) + messages.encode(action.message)
                    self._say(parse_contact(action.message.to.name).addresses, body)
                case SetTimer():
                    self._set += 1
                    due_ns = time.monotonic_ns() + action.after_ns
                    heapq.heappush(self._timers, (due_ns, self._set, action.kind, action.number, node))
                case ReportMembership():
                    self.is_joining = False
                    self._announce(self.me._replace(ring=self.number if action.is_member else 0))
                case EndLookup() | EndRead() | EndVisit() | EndWrite():
                    self._tell(action)

    def _tell(self, end: End) -> None:
        if (tell := self._asked.pop(end.number, None)) is not None:
            tell(end)
