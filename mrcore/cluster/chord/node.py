"""A Chord node: joining the ring, and keeping it a single ring while members join and fail.

The protocol published in 2001 and 2003 can end up with two rings, or with none. This module implements the version that
was proved correct: Zave, "Reasoning about Identifier Spaces: How to Make Chord Correct", IEEE Transactions on Software
Engineering, December 2017 (arXiv 1610.01140). It makes two assumptions. Failure detection is accurate: a live member
replies to at least one of ``tries`` requests. And every successor list always contains a live member.

The proof treats a request, its reply and the resulting update as one atomic step. So a node whose successors may be
about to change does not reveal them, and replies ``Busy``. If all nodes query their successors at once, each waits for
the next in a cycle. To break this deadlock, a node that keeps others waiting abandons its request after a random delay
and retries later.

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
"""The range of the random delay before a node abandons a request that keeps other nodes waiting.

It is in multiples of ``answer_ns``, and is added to the time that it takes to detect a dead member.
"""


class ChordNode:
    """One member of a Chord ring, from before it joins until it leaves. To rejoin, create a new node.

    Each method returns a list of actions, which the caller performs in order.

    Args:
        me: this node's identity; see :func:`make_member`.
        config: the settings of the ring.
        rng: the source of unpredictable request IDs and of random delays.

    Attributes:
        predecessor: the previous member as far as this node knows, or None if this node is not a member.
        successors: the next ``config.entries`` members, or empty if this node is not a member.
        routes: further known members, which shorten lookups.
    """

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random) -> None:
        self.me = me
        self._config = config
        self._rng = rng
        self.predecessor: Member | None = None
        self.successors: tuple[Member, ...] = ()
        self.routes = Routes(me)
        self._questions = Questions(me, config, rng)
        self._stabilise_request_id = 0  # the ID of the request whose reply may change the successors
        self._others_wait = False
        self._finger = BITS  # the exponent of the finger that was refreshed last

    def start(self, members: Iterable[Member]) -> list[Action]:
        """Creates a new ring. Every initial member must call this with the same list.

        Raises:
            UsageError: there are too few members.
        """
        ring = tuple(sorted(members))
        self._config.check_first(ring)
        own_index = ring.index(self.me)
        following = ring[own_index + 1 :] + ring[:own_index]
        self._become_member(following[-1], following[: self._config.entries])
        return self._take_actions()

    def join(self, contacts: Iterable[Member]) -> list[Action]:
        """Starts joining the ring that the contacts belong to. :class:`ReportMembership` reports the outcome."""
        search = Search(self.me.id, self._ask_to_join, for_predecessor=True)
        search.add(contacts)
        self._continue_search(search)
        return self._take_actions()

    def leave(self) -> list[Action]:
        """Leaves the ring. Other nodes handle this like a failure, but their requests are refused without a timeout."""
        self.predecessor = None
        self.successors = ()
        self._questions.abandon(self._stabilise_request_id)
        return self._take_actions()

    def look_up(self, place: int, number: int = 0, contacts: Iterable[Member] = ()) -> list[Action]:
        """Starts a lookup for the owner of a position. The :class:`EndLookup` with this number has the result.

        If contacts are given, the lookup starts from them and ignores this node's routing state. If a member looks up
        its own position that way and finds another owner, the ring is broken and the member must rejoin.
        """
        search = Search(place, partial(self._end_lookup, number))
        if others := tuple(contacts):
            search.add(others)
            self._continue_search(search)
        else:
            self._start_search_locally(search)
        return self._take_actions()

    def visit(self, member: Member, number: int = 0) -> list[Action]:
        """Asks a member for its neighbours. The :class:`EndVisit` with this number has them."""

        def on_reply(member: Member, step: Step | None) -> None:
            neighbours = (None, ()) if step is None else (step.predecessor, step.successors)
            self._questions.actions.append(EndVisit(number, member, *neighbours))

        self._questions.ask(AskStep, member, on_reply, member.id)
        return self._take_actions()

    def handle_message(self, message: Message) -> list[Action]:
        """Handles a received message, which may be addressed to an earlier incarnation of this node."""
        if isinstance(message, Answer):
            if message.to == self.me:
                self._questions.handle_answer(message)
        elif message.to != self.me or not self.successors:
            if not isinstance(message, Notice):
                self._answer(NotMember, message)
        else:
            self._handle_request(message)
        return self._take_actions()

    def handle_timer(self, kind: TimerKind, number: int) -> list[Action]:
        """Handles an expired timer."""
        if kind is TimerKind.ANSWER:
            self._questions.handle_silence(number)
        elif kind is TimerKind.ABANDON:
            self._questions.abandon(number)
        elif self.successors:
            self._schedule_stabilisation()
            self._refresh_next_finger()
            self._stabilise()
        return self._take_actions()

    def _handle_request(self, message: Message) -> None:
        if isinstance(message, AskState):
            self._reply_with_state(message)
        elif isinstance(message, AskStep):
            step = self._step(message.place)
            self._answer(Step, message, step.predecessor, step.successors, step.closer)
        elif isinstance(message, Ping):
            self._answer(Alive, message)
        elif isinstance(message, Notice):
            self._rectify(message.sender)

    # ---- joining ---------------------------------------------------------------------------------------------------

    def _ask_to_join(self, search: Search) -> None:
        """Requests the neighbours of the predecessor that the search found, or reports that joining failed."""
        if search.predecessor is None:
            self._report_membership(False)
        else:
            self._questions.ask(AskState, search.predecessor, self._on_join_reply)

    def _on_join_reply(self, member: Member, state: State | None) -> None:
        """Joins the ring between ``member`` and its successor, or reports failure if this node does not belong there.

        Both neighbours come from a single reply, because a member could join or fail between two replies.
        """
        if state is None or not between(member.id, self.me.id, state.successors[0].id):
            self._report_membership(False)
        else:
            self._become_member(member, state.successors)
            self._stabilise()  # immediately, so that the successor soon learns of this node

    def _become_member(self, predecessor: Member, successors: tuple[Member, ...]) -> None:
        self.predecessor = predecessor
        self.successors = successors
        self._schedule_stabilisation()
        self._report_membership(True)

    # ---- ring maintenance ------------------------------------------------------------------------------------------

    def _schedule_stabilisation(self) -> None:
        """Schedules the next stabilisation round, with jitter so that nodes do not all find their successors busy."""
        period_ns = self._config.stabilise_ns
        self._set_timer(TimerKind.STABILISE, 0, self._rng.randint(period_ns // 2, period_ns * 3 // 2))

    def _stabilise(self) -> None:
        """Asks the successor for its neighbours."""
        if self._stabilise_request_id in self._questions:
            return
        if self.successors[0].name:
            self._ask_state(self.successors[0], self._on_successor_reply)
        else:  # only placeholders remain in the successor list
            self.predecessor = None
            self.successors = ()
            self._report_membership(False)

    def _on_successor_reply(self, successor: Member, state: State | None) -> None:
        """Adopts a live successor's list or drops a dead successor, then queries a closer node if there is one."""
        if state is None:
            self.successors = drop_first(self.successors)
        else:
            self.successors = (successor, *state.successors[:-1])
            if between(self.me.id, state.predecessor.id, successor.id):
                self._ask_state(state.predecessor, self._on_closer_successor_reply)
                return
        self._notify()

    def _on_closer_successor_reply(self, closer: Member, state: State | None) -> None:
        """Adopts a closer node as the successor if it replied.

        The node must reply itself, because the member that named it may not know that it is dead.
        """
        if state is not None:
            self.successors = (closer, *state.successors[:-1])
        self._notify()

    def _notify(self) -> None:
        """Notifies the successor that this node may be its predecessor."""
        if self.successors[0].name:
            self._questions.actions.append(Send(Notice(self.me, self.successors[0], 0)))

    def _rectify(self, sender: Member) -> None:
        """Handles a notice in which ``sender`` claims to be this node's predecessor.

        The sender is adopted at once if it is closer than the current predecessor. Otherwise the current one is pinged,
        and replaced if it is dead.
        """
        assert self.predecessor is not None
        if between(self.predecessor.id, sender.id, self.me.id):
            self.predecessor = sender
        elif sender != self.predecessor:
            self._questions.ask(Ping, self.predecessor, partial(self._on_predecessor_ping_reply, sender))

    def _on_predecessor_ping_reply(self, sender: Member, predecessor: Member, alive: Alive | None) -> None:
        """Replaces the predecessor with the sender of a notice if the predecessor did not reply to a ping."""
        if alive is None and predecessor == self.predecessor:
            self.predecessor = sender

    def _ask_state(self, member: Member, on_reply: Callable[[Member, State | None], None]) -> None:
        """Requests a member's neighbours. This node replies ``Busy`` to such requests until its own completes."""
        self._stabilise_request_id = self._questions.ask(AskState, member, on_reply)
        self._others_wait = False

    def _reply_with_state(self, message: Message) -> None:
        """Replies with this node's neighbours, or with ``Busy`` while they may be about to change.

        The first ``Busy`` reply sets a timer that abandons this node's own request, to break a cycle of waiting nodes.
        """
        if self._stabilise_request_id not in self._questions:
            self._answer(State, message, self.predecessor, self.successors)
            return
        self._answer(Busy, message)
        if not self._others_wait:
            self._others_wait = True
            delay_ns = (self._config.tries + self._rng.randint(*PATIENCE)) * self._config.answer_ns
            self._set_timer(TimerKind.ABANDON, self._stabilise_request_id, delay_ns)

    # ---- finding keys ----------------------------------------------------------------------------------------------

    def _search(self, place: int, on_done: Callable[[Search], None]) -> None:
        """Starts a lookup for a position, and calls ``on_done`` with the finished search."""
        self._start_search_locally(Search(place, on_done))

    def _start_search_locally(self, search: Search) -> None:
        """Starts a search from this node's routing state, trying the likely owner first if one is known."""
        if self.successors:
            search.take(self.me, self._step(search.place))
        guess = self.routes.guess(search.place)
        if search.owner is None and guess is not None:
            self._ask_step(search, guess)
        else:
            self._continue_search(search)

    def _continue_search(self, search: Search) -> None:
        """Queries the search's next candidate, or calls its completion callback if none is left."""
        if member := search.choose():
            self._ask_step(search, member)
        else:
            search.then(search)

    def _ask_step(self, search: Search, member: Member) -> None:
        """Requests the next hops of a search from a member."""
        self._questions.ask(AskStep, member, partial(self._on_step_reply, search), search.place)

    def _on_step_reply(self, search: Search, member: Member, step: Step | None) -> None:
        """Records a member's reply to a lookup, or its timeout, and continues the search."""
        if step is None:
            search.timeouts += 1
            self.routes.forget(member)
        else:
            search.hops += 1
            search.take(member, step)
        self._continue_search(search)

    def _step(self, place: int) -> Step:
        """Returns this node's reply to a lookup: its neighbours, and the known members closest to the position."""
        assert self.predecessor is not None
        closer = self.routes.closest(place, self.successors)
        return Step(self.me, self.me, 0, self.predecessor, self.successors, closer)

    def _end_lookup(self, number: int, search: Search) -> None:
        end = EndLookup(number, search.place, search.owner, search.successors, search.hops, search.timeouts)
        self._questions.actions.append(end)

    def _refresh_next_finger(self) -> None:
        """Refreshes one finger table entry, going from the farthest down to the range that the successors cover."""
        self._finger -= 1
        place = (self.me.id + (1 << self._finger)) % SIZE
        if self._finger == 0 or not between(self.successors[-1].id, place, self.me.id):
            self._finger = BITS
        else:
            self._search(place, partial(self._store_finger, self._finger))

    def _store_finger(self, exponent: int, search: Search) -> None:
        if search.owner is not None and search.owner != self.me:
            self.routes.fingers[exponent] = search.owner

    # ---- actions ---------------------------------------------------------------------------------------------------

    def _answer(self, kind: Callable[..., Message], request: Message, *fields: object) -> None:
        """Queues a reply of the given message type to a request."""
        self._questions.actions.append(Send(kind(self.me, request.sender, request.number, *fields)))

    def _report_membership(self, is_member: bool) -> None:
        self._questions.actions.append(ReportMembership(is_member))

    def _set_timer(self, kind: TimerKind, number: int, after_ns: int) -> None:
        self._questions.actions.append(SetTimer(kind, number, after_ns))

    def _take_actions(self) -> list[Action]:
        """Returns the queued actions and clears the queue."""
        actions = self._questions.actions
        self._questions.actions = []
        return actions
