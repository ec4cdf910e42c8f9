"""Replicated storage on a Chord ring: each value is kept by its owner and by successors on other hosts.

A value is a state with a merge function that is commutative, associative and idempotent, as for CRDTs. So no node needs
to know which replica is the newest. A read merges the states of all replicas, and a write sends a state to all of them.
A member whose neighbours have changed rewrites its values, which moves them to the right hosts. It starts the next
rewrite whenever one is acknowledged, so the network sets the pace.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial, reduce

from mrcore.cluster.chord.actions import Action, EndRead, EndWrite, TimerKind
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.identifiers import Member
from mrcore.cluster.chord.messages import Alive, Answer, Check, Fetch, Message, Store, Value
from mrcore.cluster.chord.node import ChordNode
from mrcore.cluster.chord.questions import Then
from mrcore.cluster.chord.search import Search
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random

Join = Callable[[bytes, bytes], bytes]
"""Merges two states into one."""

CHECKS = 64
"""The maximum number of values that a member rewrites at a time."""


class _ReplicaRequest:
    """Sends one request to a value's replicas, one member per host, until enough have replied or none is left.

    Args:
        members: the members that may hold the value, starting with the owner.
        ask: sends the request to one member.
        then: called with this object when the request has finished.

    Attributes:
        answers: the members that replied, each with its reply.
        left: the members that did not need to be asked.
    """

    __slots__ = ("_ask", "_pending_count", "_then", "answers", "left")

    def __init__(
        self, members: Iterable[Member], ask: Callable[[Member, Then], object], then: Callable[[_ReplicaRequest], None]
    ) -> None:
        first_by_host: dict[str, Member] = {}
        for member in members:
            if member.name:
                first_by_host.setdefault(member.host, member)
        self.left = list(first_by_host.values())
        self._ask = ask
        self._then = then
        self._pending_count = 0
        self.answers: list[tuple[Member, Answer]] = []

    def start(self, count: int) -> None:
        """Sends the request to ``count`` members. Each member that does not reply is replaced by the next one."""
        for _ in range(min(count, len(self.left))):
            self._ask_next()
        if not self._pending_count:
            self._then(self)

    def _ask_next(self) -> None:
        self._pending_count += 1
        self._ask(self.left.pop(0), self._on_reply)

    def _on_reply(self, member: Member, answer: Answer | None) -> None:
        """Records a reply, or tries the next member after a timeout. Finishes when no request is pending."""
        self._pending_count -= 1
        if answer is not None:
            self.answers.append((member, answer))
        elif self.left:
            self._ask_next()
        if not self._pending_count:
            self._then(self)


class ValueNode(ChordNode):
    """A Chord node that also stores values. All members of its ring must be of this class.

    Args:
        me: this node's identity.
        config: the settings of the ring.
        rng: see :class:`ChordNode`.
        join: merges two states; it must be commutative, associative and idempotent.
        copies: the number of hosts that store each value. All but one may fail before the failures are detected.

    Attributes:
        values: the values stored on this node, by position.

    Raises:
        UsageError: ``copies`` is below 1 or exceeds the number of hosts in a successor list.
    """

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random, join: Join, copies: int = 2) -> None:
        super().__init__(me, config, rng)
        if not 1 <= copies <= config.hosts:
            raise UsageError(
                f"ring: cannot keep {copies} copies: use 1 to {config.hosts}, the number of hosts in a successor list"
            )
        self._join = join
        self._copies = copies
        self.values: dict[int, bytes] = {}
        self._last_version = 0
        self._versions: dict[int, int] = {}  # the sequence number of the last store at each position
        self._neighbours: object = None
        self._unchecked: dict[int, None] = {}  # an ordered set of the positions to rewrite from the next round on
        self._due: deque[int] = deque()  # the positions to rewrite as soon as there is room
        self._rewrites_in_flight = 0

    def write(self, place: int, state: bytes, number: int = 0) -> list[Action]:
        """Merges a state into the value at a position. The :class:`EndWrite` with this number counts the copies."""
        self._write(place, state, lambda holders: self._queue_action(EndWrite(number, place, len(holders.answers))))
        return self._take_actions()

    def read(self, place: int, number: int = 0) -> list[Action]:
        """Reads the value at a position. The :class:`EndRead` with this number has the result."""
        self._ask_holders(place, partial(self._end_read, place, number), Fetch, place)
        return self._take_actions()

    def keep(self, place: int, state: bytes) -> None:
        """Merges a state into this node's value at a position. A new value is soon sent to the proper replicas."""
        old = self.values.get(place)
        if old is None:
            self._unchecked[place] = None  # this may be a late message for a value that was already dropped here
        self.values[place] = self._join(old or state, state)  # merging a first state with itself validates it
        self._last_version += 1  # never reused, even if the value is dropped and received again
        self._versions[place] = self._last_version

    def drop(self, is_over: Callable[[bytes], bool]) -> None:
        """Drops the values for which ``is_over`` is true. All replicas must agree, or the others restore them."""
        for place in [place for place, state in self.values.items() if is_over(state)]:
            del self.values[place], self._versions[place]

    def hand_over(self) -> list[Action]:
        """Sends each value to the members that will hold it after this node leaves. Call just before :meth:`leave`."""
        for place, state in self.values.items():
            hosts = dict.fromkeys([self.me.host])
            for member in self.successors:
                if member.name and member.host not in hosts and len(hosts) <= self._copies:
                    hosts[member.host] = None
                    self._questions.ask(Store, member, lambda *_: None, place, state)
        return self._take_actions()

    def handle_message(self, message: Message) -> list[Action]:
        """Handles a received message, which may be addressed to an earlier incarnation of this node."""
        actions = super().handle_message(message)
        self._start_rewrites()
        return actions + self._take_actions()

    def handle_timer(self, kind: TimerKind, number: int) -> list[Action]:
        """Handles an expired timer."""
        actions = super().handle_timer(kind, number)
        if kind is TimerKind.STABILISE and self.successors:
            self._queue_rewrites()
        self._start_rewrites()
        return actions + self._take_actions()

    def _handle_request(self, message: Message) -> None:
        if isinstance(message, Store):
            self.keep(message.place, message.state)
            self._answer(Alive, message)
        elif isinstance(message, Fetch):
            self._answer(Value, message, self.values.get(message.place))
        elif isinstance(message, Check):
            if message.place in self.values:
                self._unchecked[message.place] = None
            self._answer(Alive, message)
        else:
            super()._handle_request(message)

    # ---- asking the holders ----------------------------------------------------------------------------------------

    def _write(self, place: int, state: bytes, on_done: Callable[[_ReplicaRequest], None]) -> None:
        """Stores a state on the replicas of a position, then calls ``on_done``."""
        self._ask_holders(place, on_done, Store, place, state)

    def _ask_holders(
        self, place: int, on_done: Callable[[_ReplicaRequest], None], kind: Callable[..., Message], *fields: object
    ) -> None:
        """Looks up the replicas of a position, sends each a request of type ``kind``, then calls ``on_done``."""

        def ask(member: Member, on_reply: Then) -> None:
            self._questions.ask(kind, member, on_reply, *fields)

        def start(search: Search) -> None:
            members = (search.owner, *search.successors) if search.owner else ()
            _ReplicaRequest(members, ask, on_done).start(self._copies)

        self._search(place, start)

    def _end_read(self, place: int, number: int, holders: _ReplicaRequest) -> None:
        """Merges the replicas' states and reports the result, writing it back if any replica differs (read repair)."""
        replies = [answer.state for _, answer in holders.answers if isinstance(answer, Value)]
        states = [state for state in replies if state is not None]
        state = reduce(self._join, states) if states else None
        if state is not None and any(reply != state for reply in replies):
            self._write(place, state, lambda _: None)
        self._queue_action(EndRead(number, place, state, len(replies)))

    # ---- keeping values where they belong --------------------------------------------------------------------------

    def _queue_rewrites(self) -> None:
        """Makes the unchecked values due, or all values if this node's neighbours have changed.

        Only a stabilisation round does this. Members that disagree about a value's replicas would otherwise pass it
        back and forth as fast as the network allows, and a rewrite that fails at once would be retried without a pause.
        """
        if self._neighbours != (neighbours := (self.predecessor, self.successors)):
            self._neighbours = neighbours
            self._unchecked = dict.fromkeys(self.values)
        if self._unchecked:
            self._due = deque(dict.fromkeys(self._due) | self._unchecked)
            self._unchecked = {}

    def _start_rewrites(self) -> None:
        """Writes due values to their current replicas, until ``CHECKS`` of them await replies."""
        while self._due and self._rewrites_in_flight < CHECKS and self.successors:
            place = self._due.popleft()
            if (state := self.values.get(place)) is not None:
                self._rewrites_in_flight += 1
                self._write(place, state, partial(self._finish_rewrite, place, self._versions[place]))

    def _finish_rewrite(self, place: int, version: int, holders: _ReplicaRequest) -> None:
        """Decides what to do with this node's copy of a value after it was written to its replicas.

        If too few replicas replied, the write is queued again. Otherwise the copy is dropped, unless this node is one
        of the replicas.

        A value that was stored here again during the rewrite is kept, because its sender may rely on this node and drop
        its own copy.
        """
        self._rewrites_in_flight -= 1
        is_replicated = len(holders.answers) >= self._copies
        if is_replicated:
            for member in holders.left:  # their neighbours may be unchanged, so they would not check on their own
                self._questions.ask(Check, member, lambda *_: None, place)
        if is_replicated and any(member == self.me for member, _ in holders.answers):
            return
        if is_replicated and self._versions.get(place) == version:
            del self.values[place], self._versions[place]
        elif place in self.values:
            self._unchecked[place] = None

    def _queue_action(self, action: Action) -> None:
        self._questions.actions.append(action)
