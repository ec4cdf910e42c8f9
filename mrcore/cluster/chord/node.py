"""A node of a ring: how it joins, and how the ring stays one ring while members come and die.

The protocol of 2001 and 2003 can end with two rings, or with none. This is the one that was proved correct: Zave,
"Reasoning about Identifier Spaces: How to Make Chord Correct", IEEE Transactions on Software Engineering, December 2017
(arXiv 1610.01140). It needs two things of its surroundings. Who counts as dead is dead: a member answers one of
``tries`` questions. And of the successors of a member, one is always alive.

The proof takes a question, its answer and what changes by it for one step. So a node whose successors may be about to
change tells nobody who they are; it says that it is busy. If all nodes ask their successors at the same time, all are
busy, and each waits for the next one. So a node that others wait for gives up after a while, which is random, and asks
again later.

- A joining node finds its predecessor, and copies that member's whole list of successors from one reply.
- Each member periodically asks its first successor. It drops a dead one, and adopts the list of a live one. A closer
  node becomes the successor only after it has answered itself. The member then notifies its successor.
- A notified member adopts the sender as its predecessor if the sender is closer, or the old one is dead.
- Lists of successors have a fixed length; a placeholder replaces a dead member.

The invariant is that every member has a live successor, and that the number of *principal* members, which no list
skips, exceeds the length of a list. It implies a single ordered ring. Fingers only shorten lookups, and may be stale.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from mrcore.cluster.chord.actions import Action, EndLookup, EndVisit, ReportMembership, Send, SetTimer, TimerKind
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.identifiers import BITS, SIZE, Member, between, drop_first
from mrcore.cluster.chord.messages import (
    Alive,
    Answer,
    AskState,
    AskStep,
    Busy,
    Message,
    Notice,
    NotMember,
    Ping,
    State,
    Step,
)
from mrcore.cluster.chord.questions import Questions
from mrcore.cluster.chord.search import Routes, Search

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random

PATIENCE = (2, 10)
"""Times ``answer_ns`` that a node waits while others wait for it, beyond what it takes to find out that one is dead."""


class ChordNode:
    """One member of a ring, from before it joins until it leaves. To join again, make another one.

    Each method returns what to do, in this order.

    Args:
        me: who it is; see :func:`make_member`.
        config: the settings of the ring.
        rng: for numbers that others must not guess, and for its patience.

    Attributes:
        predecessor: the member before it, as far as it knows; None: it is no member.
        successors: the members behind it, always ``config.entries``; empty: it is no member.
        routes: members that it knows besides.
    """

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random) -> None:
        self.me = me
        self._config = config
        self._rng = rng
        self.predecessor: Member | None = None
        self.successors: tuple[Member, ...] = ()
        self.routes = Routes(me)
        self._questions = Questions(me, config, rng)
        self._waits_for = 0  # the question whose answer may change the successors
        self._others_wait = False
        self._finger = BITS  # that was looked for last

    def start(self, members: Iterable[Member]) -> list[Action]:
        """Makes a new ring, together with all other first members, who must be given the same list.

        Raises:
            UsageError: there are too few members.
        """
        ring = tuple(sorted(members))
        self._config.check_first(ring)
        here = ring.index(self.me)
        behind = ring[here + 1 :] + ring[:here]
        self._become_member(behind[-1], behind[: self._config.entries])
        return self._take_actions()

    def join(self, contacts: Iterable[Member]) -> list[Action]:
        """Looks for its place in the ring that contacts are in. :class:`ReportMembership` says how it went."""
        search = Search(self.me.id, self._ask_to_join, for_predecessor=True)
        search.add(contacts)
        self._go_on(search)
        return self._take_actions()

    def leave(self) -> list[Action]:
        """Stops being a member. Others find out as if it had died, but at once when they ask it."""
        self.predecessor = None
        self.successors = ()
        self._questions.abandon(self._waits_for)
        return self._take_actions()

    def look_up(self, place: int, number: int = 0, contacts: Iterable[Member] = ()) -> list[Action]:
        """Looks for who has a place. The :class:`EndLookup` with this number says it.

        With contacts it goes by what they know, and not by what this node knows. If a member looks for its own place
        that way and finds another owner, the ring has been broken, and it has to join again.
        """
        search = Search(place, partial(self._end_lookup, number))
        if others := tuple(contacts):
            search.add(others)
            self._go_on(search)
        else:
            self._start_here(search)
        return self._take_actions()

    def visit(self, member: Member, number: int = 0) -> list[Action]:
        """Asks a member for its neighbours. The :class:`EndVisit` with this number has them."""

        def hear(member: Member, step: Step | None) -> None:
            found = (None, ()) if step is None else (step.predecessor, step.successors)
            self._questions.actions.append(EndVisit(number, member, *found))

        self._questions.ask(AskStep, member, hear, member.id)
        return self._take_actions()

    def handle_message(self, message: Message) -> list[Action]:
        """Takes a message. It may be meant for an earlier process of this name."""
        if isinstance(message, Answer):
            if message.to == self.me:
                self._questions.handle_answer(message)
        elif message.to != self.me or not self.successors:
            if not isinstance(message, Notice):
                self._answer(NotMember, message)
        else:
            self._handle_question(message)
        return self._take_actions()

    def handle_timer(self, kind: TimerKind, number: int) -> list[Action]:
        """Takes a timer that has run out."""
        if kind is TimerKind.ANSWER:
            self._questions.handle_silence(number)
        elif kind is TimerKind.ABANDON:
            self._questions.abandon(number)
        elif self.successors:
            self._plan_look()
            self._look_for_finger()
            self._stabilise()
        return self._take_actions()

    def _handle_question(self, message: Message) -> None:
        if isinstance(message, AskState):
            self._tell_state(message)
        elif isinstance(message, AskStep):
            step = self._step(message.place)
            self._answer(Step, message, step.predecessor, step.successors, step.closer)
        elif isinstance(message, Ping):
            self._answer(Alive, message)
        elif isinstance(message, Notice):
            self._rectify(message.sender)

    # ---- joining ---------------------------------------------------------------------------------------------------

    def _ask_to_join(self, search: Search) -> None:
        if search.predecessor is None:
            self._report(False)
        else:
            self._questions.ask(AskState, search.predecessor, self._hear_join)

    def _hear_join(self, member: Member, state: State | None) -> None:
        """Both neighbours come from one answer: between two answers, somebody could join or die."""
        if state is None or not between(member.id, self.me.id, state.successors[0].id):
            self._report(False)
        else:
            self._become_member(member, state.successors)
            self._stabilise()  # at once, so that its successor soon knows of it

    def _become_member(self, predecessor: Member, successors: tuple[Member, ...]) -> None:
        self.predecessor = predecessor
        self.successors = successors
        self._plan_look()
        self._report(True)

    # ---- keeping the ring ------------------------------------------------------------------------------------------

    def _plan_look(self) -> None:
        """Looks come at random distances. If all nodes looked at the same time, each would find the next one busy."""
        period_ns = self._config.stabilise_ns
        self._set_timer(TimerKind.STABILISE, 0, self._rng.randint(period_ns // 2, period_ns * 3 // 2))

    def _stabilise(self) -> None:
        """Asks the successor for its neighbours."""
        if self._waits_for in self._questions:
            return
        if self.successors[0].name:
            self._ask_state(self.successors[0], self._hear_successor)
        else:  # nobody is left of the list
            self.predecessor = None
            self.successors = ()
            self._report(False)

    def _hear_successor(self, successor: Member, state: State | None) -> None:
        if state is None:
            self.successors = drop_first(self.successors)
        else:
            self.successors = (successor, *state.successors[:-1])
            if between(self.me.id, state.predecessor.id, successor.id):
                self._ask_state(state.predecessor, self._hear_closer)
                return
        self._notify()

    def _hear_closer(self, closer: Member, state: State | None) -> None:
        """Only its own answer makes a member the successor: its successor may not know that it is dead."""
        if state is not None:
            self.successors = (closer, *state.successors[:-1])
        self._notify()

    def _notify(self) -> None:
        if self.successors[0].name:
            self._questions.actions.append(Send(Notice(self.me, self.successors[0], 0)))

    def _rectify(self, sender: Member) -> None:
        """Takes the sender of a notice for the predecessor if it is closer than the one before, or that one is dead."""
        assert self.predecessor is not None
        if between(self.predecessor.id, sender.id, self.me.id):
            self.predecessor = sender
        elif sender != self.predecessor:
            self._questions.ask(Ping, self.predecessor, partial(self._hear_predecessor, sender))

    def _hear_predecessor(self, sender: Member, predecessor: Member, alive: Alive | None) -> None:
        if alive is None and predecessor == self.predecessor:
            self.predecessor = sender

    def _ask_state(self, member: Member, then: Callable[[Member, State | None], None]) -> None:
        self._waits_for = self._questions.ask(AskState, member, then)
        self._others_wait = False

    def _tell_state(self, message: Message) -> None:
        if self._waits_for not in self._questions:
            self._answer(State, message, self.predecessor, self.successors)
            return
        self._answer(Busy, message)
        if not self._others_wait:
            self._others_wait = True
            patience_ns = (self._config.tries + self._rng.randint(*PATIENCE)) * self._config.answer_ns
            self._set_timer(TimerKind.ABANDON, self._waits_for, patience_ns)

    # ---- finding keys ----------------------------------------------------------------------------------------------

    def _search(self, place: int, then: Callable[[Search], None]) -> None:
        self._start_here(Search(place, then))

    def _start_here(self, search: Search) -> None:
        if self.successors:
            search.take(self.me, self._step(search.place))
        guess = self.routes.guess(search.place)
        if search.owner is None and guess is not None:
            self._ask_step(search, guess)
        else:
            self._go_on(search)

    def _go_on(self, search: Search) -> None:
        if member := search.choose():
            self._ask_step(search, member)
        else:
            search.then(search)

    def _ask_step(self, search: Search, member: Member) -> None:
        self._questions.ask(AskStep, member, partial(self._hear_step, search), search.place)

    def _hear_step(self, search: Search, member: Member, step: Step | None) -> None:
        if step is None:
            search.timeouts += 1
            self.routes.forget(member)
        else:
            search.hops += 1
            search.take(member, step)
        self._go_on(search)

    def _step(self, place: int) -> Step:
        assert self.predecessor is not None
        closer = self.routes.closest(place, self.successors)
        return Step(self.me, self.me, 0, self.predecessor, self.successors, closer)

    def _end_lookup(self, number: int, search: Search) -> None:
        end = EndLookup(number, search.place, search.owner, search.successors, search.hops, search.timeouts)
        self._questions.actions.append(end)

    def _look_for_finger(self) -> None:
        """One at a time, from the farthest to the first that is no farther than the list of successors."""
        self._finger -= 1
        place = (self.me.id + (1 << self._finger)) % SIZE
        if self._finger == 0 or not between(self.successors[-1].id, place, self.me.id):
            self._finger = BITS
        else:
            self._search(place, partial(self._take_finger, self._finger))

    def _take_finger(self, exponent: int, search: Search) -> None:
        if search.owner is not None and search.owner != self.me:
            self.routes.fingers[exponent] = search.owner

    # ---- telling ---------------------------------------------------------------------------------------------------

    def _answer(self, kind: Callable[..., Message], question: Message, *fields: object) -> None:
        self._questions.actions.append(Send(kind(self.me, question.sender, question.number, *fields)))

    def _report(self, is_member: bool) -> None:
        self._questions.actions.append(ReportMembership(is_member))

    def _set_timer(self, kind: TimerKind, number: int, after_ns: int) -> None:
        self._questions.actions.append(SetTimer(kind, number, after_ns))

    def _take_actions(self) -> list[Action]:
        actions = self._questions.actions
        self._questions.actions = []
        return actions
