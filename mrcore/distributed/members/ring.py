"""This process's access to the cluster's Chord ring, as a member that stores values or as a client.

:mod:`mrcore.cluster.chord` implements the protocol. This module sends its messages, runs its timers, and passes results
to callbacks. Gossip supplies the full member table, so most requests reach their owner in one hop.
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
from mrcore.distributed.members.contact import has_valid_position, parse_contact
from mrcore.distributed.members.entries import is_entry_expired, join_entries
from mrcore.errors import ProtocolError

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.cluster.chord.identifiers import Member
    from mrcore.distributed.members.contact import Contact

CONFIG = ChordConfig()
COPIES = 3
"""The number of hosts that store each value, so that two may fail at the same time."""
MONITOR_S = 30.0
"""How often a member looks up its own position through other members, to detect a broken ring."""
_RING = struct.Struct("<Q")
RingResult = EndLookup | EndRead | EndVisit | EndWrite
E = TypeVar("E", EndLookup, EndRead, EndVisit, EndWrite)

_has_valid_position_cached = functools.lru_cache(4096)(has_valid_position)  # messages name the same members repeatedly


class Ring:
    """Drives this process's Chord node. Used only on the event loop thread.

    Args:
        me: this process's contact, with an incarnation that no ring has seen.
        send: sends a message body to a member's addresses.
        announce: called with this process's contact whenever it joins or leaves a ring.
        rng: generates numbers that peers must not be able to guess.
        note: writes a line to the log.

    Attributes:
        me: the contact under which this process is in the ring, or will join it.
        number: the ring's id, or 0 if there is no ring.
        node: the Chord state machine.
        is_joining: whether a join is in progress.
    """

    def __init__(
        self,
        me: Contact,
        send: Callable[[tuple[str, ...], bytes], None],
        announce: Callable[[Contact], None],
        rng: random.Random,
        note: Callable[[str], None],
    ) -> None:
        self.me = me
        self._send = send
        self._announce = announce
        self._rng = rng
        self._note = note
        self.number = 0
        self._timers: list[tuple[int, int, TimerKind, int, ValueNode]] = []
        self._callbacks: dict[int, Callable[[RingResult], None]] = {}
        self._request_count = 0
        self._timer_count = 0
        self._members: tuple[Member, ...] = ()
        self._next_self_check = 0.0
        self._is_incarnation_used = False
        self.is_joining = False
        self.node = self._new_node()

    def _new_node(self) -> ValueNode:
        return ValueNode(self.me.member, CONFIG, self._rng, join_entries, COPIES)

    # ---- membership ---------------------------------------------------------------------------------

    def learn(self, number: int, members: Sequence[Member]) -> None:
        """Updates the routing table from the full list of members, if ``number`` is the current ring."""
        if number == self.number and members != self._members:
            self._members = tuple(members)
            self.node.routes.learn(member for member in members if member != self.node.me)

    @property
    def is_member(self) -> bool:
        """Whether this process is a member, and holds values."""
        return bool(self.node.successors)

    def use_as_client(self, number: int) -> None:
        """Directs requests to the given ring from now on, without joining it."""
        if number != self.number and not self.is_joining:
            self._switch_ring(number)

    def create_ring(self, number: int, founders: Sequence[Member]) -> None:
        """Creates a ring with the other founding members, who all receive the same list.

        Does nothing if the list has an earlier incarnation of this process.
        """
        if (
            (number != self.number or not self.is_member)
            and self.me.member in founders
            and not self._is_incarnation_used
        ):
            self._switch_ring(number)
            self._is_incarnation_used = True
            self._execute_actions(self.node.start(founders))

    def join(self, number: int, contacts: Iterable[Member]) -> None:
        """Joins a ring, unless this process is a member of it."""
        if not self.is_joining and (number != self.number or not self.is_member):
            self.join_anew(number, contacts)

    def join_anew(self, number: int, contacts: Iterable[Member]) -> None:
        """Joins a ring at a new position."""
        self._switch_ring(number)
        self._is_incarnation_used = True
        self.is_joining = True
        self._execute_actions(self.node.join(contacts))

    def leave(self) -> None:
        """Hands this process's values over to other members, and leaves the ring."""
        if self.is_member:
            self._execute_actions(self.node.hand_over())
            self._execute_actions(self.node.leave())
            self._switch_ring(0)

    def _switch_ring(self, number: int) -> None:
        """Replaces the Chord node with a fresh one for the given ring, keeping the stored values.

        If the current incarnation was in a ring, takes the next one, so that peers cannot confuse the two.
        """
        self.close()
        self.number = number
        self._members = ()
        if self._is_incarnation_used:
            self.me = self.me._replace(life=self.me.life + 1)
            self._is_incarnation_used = False
            self._announce(self.me)  # otherwise the next ring would be created with the old incarnation
        values = self.node.values
        self.node = self._new_node()
        self._timers = []
        for place, state in values.items():
            self.node.keep(place, state)

    def close(self) -> None:
        """Completes all pending requests with an empty result, because their replies will never arrive."""
        for request_id in list(self._callbacks):
            self._complete_request(EndLookup(request_id, 0, None))

    # ---- requests ------------------------------------------------------------------------------------

    def look_up(self, place: int, then: Callable[[EndLookup], None]) -> None:
        """Finds the member that owns a ring position, and passes the result to ``then``."""
        self._execute_actions(self.node.look_up(place, self._register_callback(EndLookup, then)))

    def survey(self, then: Callable[[EndVisit], None]) -> int:
        """Asks every member for its neighbours, and calls ``then`` once for each. Returns the number of members."""
        for member in self._members:
            empty_result = functools.partial(EndVisit, member=member, predecessor=None)
            self._execute_actions(self.node.visit(member, self._register_callback(EndVisit, then, empty_result)))
        return len(self._members)

    def read(self, place: int, then: Callable[[EndRead], None]) -> None:
        """Reads the value at a ring position, and passes the result to ``then``."""
        number = self._register_callback(EndRead, then, lambda number: EndRead(number, place, None, 0))
        self._execute_actions(self.node.read(place, number))

    def write(self, place: int, state: bytes, then: Callable[[EndWrite], None]) -> None:
        """Merges a state into the value at a ring position, and passes the result to ``then``."""
        number = self._register_callback(EndWrite, then, lambda number: EndWrite(number, place, 0))
        self._execute_actions(self.node.write(place, state, number))

    def _register_callback(
        self, kind: type[E], then: Callable[[E], None], empty_result: Callable[[int], E] | None = None
    ) -> int:
        """Registers the callback for a request, and returns the request's id.

        ``empty_result`` builds the result to deliver if this process leaves the ring before the reply arrives.
        """
        self._request_count += 1
        number = self._request_count

        def deliver(result: RingResult) -> None:
            if isinstance(result, kind):
                then(result)
            elif empty_result is not None:
                then(empty_result(number))

        self._callbacks[number] = deliver
        return number

    # ---- messages and time ------------------------------------------------------------------------------

    def receive_message(self, body: bytes) -> None:
        """Handles a ring message from another member. Messages for another ring are ignored.

        Raises:
            ProtocolError: the message is malformed, or names a member whose position does not match its name.
        """
        (number,) = _RING.unpack_from(body)
        message = messages.decode(body[_RING.size :])
        if not all(_has_valid_position_cached(member) for member in messages.members_in(message) if member.name):
            raise ProtocolError(
                "a hash ring message lists a member at a position that does not match the member's name"
            )
        if number == self.number:
            self._execute_actions(self.node.handle_message(message))

    @property
    def timeout_s(self) -> float | None:
        """The number of seconds until the next timer fires, or None if there is none."""
        return max(0.0, (self._timers[0][0] - time.monotonic_ns()) / 1e9) if self._timers else None

    def run_timers(self, now_ns: int) -> None:
        """Fires the due timers, and periodically drops expired entries and checks this member's position."""
        while self._timers and self._timers[0][0] <= now_ns:
            _, _, kind, number, node = heapq.heappop(self._timers)
            if node is self.node:
                self._execute_actions(node.handle_timer(kind, number))
        if self.is_member and time.monotonic() >= self._next_self_check:
            self._next_self_check = time.monotonic() + MONITOR_S * self._rng.uniform(0.75, 1.25)
            self.node.drop(lambda state: is_entry_expired(state, time.time()))
            self._check_own_position()

    def _check_own_position(self) -> None:
        """Looks up this member's position through two others, and rejoins if they find a different owner."""
        others = [member for member in self._members if member != self.node.me]
        if len(others) < 2:
            return
        node = self.node
        contacts = self._rng.sample(others, 2)

        def on_result(result: EndLookup) -> None:
            if node is self.node and self.is_member and result.owner not in (None, node.me):
                self._note("this worker dropped out of the ring, and is rejoining it")
                self.join_anew(self.number, contacts)

        self._execute_actions(node.look_up(node.me.id, self._register_callback(EndLookup, on_result), contacts))

    def _execute_actions(self, actions: Sequence[Action]) -> None:
        """Executes the Chord node's actions: sends messages, sets timers, and delivers results."""
        node = self.node
        for action in actions:
            match action:
                case Send():
                    body = b"r" + _RING.pack(self.number) + messages.encode(action.message)
                    self._send(parse_contact(action.message.to.name).addresses, body)
                case SetTimer():
                    self._timer_count += 1
                    due_ns = time.monotonic_ns() + action.after_ns
                    heapq.heappush(self._timers, (due_ns, self._timer_count, action.kind, action.number, node))
                case ReportMembership():
                    self.is_joining = False
                    self._announce(self.me._replace(ring=self.number if action.is_member else 0))
                case EndLookup() | EndRead() | EndVisit() | EndWrite():
                    self._complete_request(action)

    def _complete_request(self, result: RingResult) -> None:
        if (callback := self._callbacks.pop(result.number, None)) is not None:
            callback(result)
