"""Values in a ring: each on several hosts, from its owner on, and on the right ones again after members came or went.

A value is a state with a function that joins two of them: in any order, and any of them twice, the result is the same,
as for the states of CRDTs. So nobody has to know who has the newest one. Who reads joins what all holders have; who
writes sends a state to all of them; and a member whose neighbours have changed writes again what it has.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial, reduce
from itertools import islice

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
"""Makes one state of two."""

CHECKS = 64
"""Values that a member writes again at most, each time that it looks at its successor."""


class _Holders:
    """One question to the holders of a value: to one member a host, until enough have answered or nobody is left.

    Args:
        members: who may have it, the owner first.
        ask: asks one of them.
        then: is called with this object at the end.

    Attributes:
        answers: who answered what.
        left: members that did not have to be asked.
    """

    __slots__ = ("_ask", "_open", "_then", "answers", "left")

    def __init__(
        self, members: Iterable[Member], ask: Callable[[Member, Then], object], then: Callable[[_Holders], None]
    ) -> None:
        first: dict[str, Member] = {}
        for member in members:
            if member.name:
                first.setdefault(member.host, member)
        self.left = list(first.values())
        self._ask = ask
        self._then = then
        self._open = 0
        self.answers: list[tuple[Member, Answer]] = []

    def start(self, count: int) -> None:
        """Asks so many, and others in the place of those who do not answer."""
        for _ in range(min(count, len(self.left))):
            self._ask_next()
        if not self._open:
            self._then(self)

    def _ask_next(self) -> None:
        self._open += 1
        self._ask(self.left.pop(0), self._hear)

    def _hear(self, member: Member, answer: Answer | None) -> None:
        self._open -= 1
        if answer is not None:
            self.answers.append((member, answer))
        elif self.left:
            self._ask_next()
        if not self._open:
            self._then(self)


class ValueNode(ChordNode):
    """A member that also holds values. All members of its ring have to be such.

    Args:
        me: who it is.
        config: the settings of the ring.
        rng: see :class:`ChordNode`.
        join: of the values; see above.
        copies: hosts that have each value; all but one of them may die before the others have noticed.

    Attributes:
        values: what it has, by places.

    Raises:
        UsageError: lists of successors do not name so many hosts.
    """

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random, join: Join, copies: int = 2) -> None:
        super().__init__(me, config, rng)
        if not 1 <= copies <= config.hosts:
            raise UsageError(f"ring: {copies} copies, but a successor list has only {config.hosts} hosts")
        self._join = join
        self._copies = copies
        self.values: dict[int, bytes] = {}
        self._stores = 0
        self._stored: dict[int, int] = {}  # which store was the last one of each
        self._neighbours: object = None
        self._unchecked: dict[int, None] = {}  # in this order

    def write(self, place: int, state: bytes, number: int = 0) -> list[Action]:
        """Joins a state to the value at a place. The :class:`EndWrite` with this number says how safe it is."""
        self._write(place, state, lambda done: self._tell(EndWrite(number, place, len(done.answers))))
        return self._take_actions()

    def read(self, place: int, number: int = 0) -> list[Action]:
        """Reads the value at a place. The :class:`EndRead` with this number has it."""
        self._ask_holders(place, partial(self._end_read, place, number), Fetch, place)
        return self._take_actions()

    def keep(self, place: int, state: bytes) -> None:
        """Joins a state to what this node has at a place. If others are to hold it, they get it soon."""
        old = self.values.get(place)
        if old is None:
            self._unchecked[place] = None  # it may be a late message, about a value that was dropped here
        self.values[place] = self._join(old or state, state)  # also checks the first one
        self._stores += 1  # never the same again, though the value is dropped and sent anew
        self._stored[place] = self._stores

    def drop(self, is_over: Callable[[bytes], bool]) -> None:
        """Drops values that nobody needs any more. All holders have to agree, or others bring them back."""
        for place in [place for place, state in self.values.items() if is_over(state)]:
            del self.values[place], self._stored[place]

    def hand_over(self) -> list[Action]:
        """Sends each value to those who hold it when this node has left. Call this just before :meth:`leave`."""
        for place, state in self.values.items():
            hosts = dict.fromkeys([self.me.host])
            for member in self.successors:
                if member.name and member.host not in hosts and len(hosts) <= self._copies:
                    hosts[member.host] = None
                    self._questions.ask(Store, member, lambda *_: None, place, state)
        return self._take_actions()

    def handle_timer(self, kind: TimerKind, number: int) -> list[Action]:
        """Takes a timer that has run out."""
        actions = super().handle_timer(kind, number)
        if kind is TimerKind.STABILISE and self.successors:
            self._check_some()
        return actions + self._take_actions()

    def _handle_question(self, message: Message) -> None:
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
            super()._handle_question(message)

    # ---- asking the holders ----------------------------------------------------------------------------------------

    def _write(self, place: int, state: bytes, then: Callable[[_Holders], None]) -> None:
        self._ask_holders(place, then, Store, place, state)

    def _ask_holders(
        self, place: int, then: Callable[[_Holders], None], kind: Callable[..., Message], *fields: object
    ) -> None:
        def ask(member: Member, hear: Then) -> None:
            self._questions.ask(kind, member, hear, *fields)

        def start(search: Search) -> None:
            members = (search.owner, *search.successors) if search.owner else ()
            _Holders(members, ask, then).start(self._copies)

        self._search(place, start)

    def _end_read(self, place: int, number: int, holders: _Holders) -> None:
        """Joins what they have. If that is more than one of them has, they all get it."""
        found = [answer.state for _, answer in holders.answers if isinstance(answer, Value)]
        states = [state for state in found if state is not None]
        state = reduce(self._join, states) if states else None
        if state is not None and any(one != state for one in found):
            self._write(place, state, lambda _: None)
        self._tell(EndRead(number, place, state, len(found)))

    # ---- keeping values where they belong --------------------------------------------------------------------------

    def _check_some(self) -> None:
        """Writes values again, some at a time, if the neighbours have changed: others may have to hold them now."""
        if self._neighbours != (neighbours := (self.predecessor, self.successors)):
            self._neighbours = neighbours
            self._unchecked = dict.fromkeys(self.values)
        for place in list(islice(self._unchecked, CHECKS)):
            del self._unchecked[place]
            if (state := self.values.get(place)) is not None:
                self._write(place, state, partial(self._end_check, place, self._stored[place]))

    def _end_check(self, place: int, stored: int, holders: _Holders) -> None:
        """Drops a value that enough others have, and looks at it again if that cannot be decided yet.

        If somebody has sent it in the meantime, that one may count on this node, and drop its own.
        """
        is_kept = len(holders.answers) >= self._copies
        if is_kept:
            for member in holders.left:  # their neighbours may be the same as before, so they would not look
                self._questions.ask(Check, member, lambda *_: None, place)
        if is_kept and any(member == self.me for member, _ in holders.answers):
            return
        if is_kept and self._stored.get(place) == stored:
            del self.values[place], self._stored[place]
        elif place in self.values:
            self._unchecked[place] = None

    def _tell(self, action: Action) -> None:
        self._questions.actions.append(action)
