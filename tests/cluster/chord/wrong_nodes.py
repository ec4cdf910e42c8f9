"""Nodes that make the mistakes that Chord's papers and programs have made; their rings break."""

from mrcore.cluster.chord.actions import TimerKind
from mrcore.cluster.chord.identifiers import Member, between, drop_first
from mrcore.cluster.chord.messages import AskState, Ping, State
from mrcore.cluster.chord.node import ChordNode


def only_first(members):
    """The list with nobody behind its first entry."""
    first = members[:1]
    while len(first) < len(members):
        first = (*first, drop_first(first)[-1])
    return first


class PublishedNode(ChordNode):
    """The protocol of 2001 and 2003, with the list of successors of the journal paper, section IV.

    No predecessor is a member without a name at the node's own place: everything is between that and the node.
    """

    @property
    def _nobody(self):
        return Member(self.me.id, "", "")

    def _on_join_reply(self, member, state):
        if state is None:
            self._report_membership(False)
        else:
            self._become_member(self._nobody, only_first(state.successors))

    def _on_successor_reply(self, successor, state):
        if state is None:
            self.successors = drop_first(self.successors)
            return
        self.successors = (successor, *state.successors[:-1])
        if between(self.me.id, state.predecessor.id, successor.id) and state.predecessor.name:
            self.successors = (state.predecessor, *self.successors[:-1])
        self._notify()

    def _rectify(self, sender):
        if between(self.predecessor.id, sender.id, self.me.id):
            self.predecessor = sender

    def _stabilise(self):
        super()._stabilise()
        if self.successors and self.predecessor.name:
            self._questions.ask(Ping, self.predecessor, self._check_predecessor)

    def _check_predecessor(self, predecessor, alive):
        if alive is None and predecessor == self.predecessor:
            self.predecessor = self._nobody

    def _reply_with_state(self, message):
        self._answer(State, message, self.predecessor, self.successors)


class NodeWithShortLists(ChordNode):
    """Drops a dead successor and puts nothing in its place."""

    def _on_successor_reply(self, successor, state):
        super()._on_successor_reply(successor, state)
        if state is None:
            self.successors = tuple(entry for entry in self.successors if entry.name) or self.successors


class NodeThatRepeatsTheLast(ChordNode):
    """Fills its list with a member that is in it already."""

    def _on_successor_reply(self, successor, state):
        super()._on_successor_reply(successor, state)
        if state is None:
            self.successors = (*self.successors[:-1], self.successors[-2])


class NodeThatJoinsInTwoQuestions(ChordNode):
    """Asks the predecessor who its successor is, and that one for the list. Something else takes a second between."""

    def _on_join_reply(self, member, state):
        if state is None or not between(member.id, self.me.id, state.successors[0].id):
            self._report_membership(False)
        else:
            nobody = Member(self.me.id, "nobody", "")
            self._questions.ask(Ping, nobody, lambda *_: self._ask_successor(member, state.successors[0]))

    def _ask_successor(self, member, successor):
        self._questions.ask(AskState, successor, lambda *answer: self._hear_list(member, *answer))

    def _hear_list(self, member, successor, state):
        if state is None:
            self._report_membership(False)
        else:
            self._become_member(member, (successor, *state.successors[:-1]))


class NodeThatJoinsWithOneSuccessor(ChordNode):
    """Does not take the list of its predecessor, but fills up its own later."""

    def _on_join_reply(self, member, state):
        if state is not None:
            state = State(state.sender, state.to, state.number, state.predecessor, only_first(state.successors))
        super()._on_join_reply(member, state)


class NodeThatBelieves(ChordNode):
    """Takes the predecessor of its successor for its own successor, on the word of that one."""

    def _on_successor_reply(self, successor, state):
        if state is not None and between(self.me.id, state.predecessor.id, successor.id):
            self.successors = (state.predecessor, successor, *state.successors)[: len(self.successors)]
            self._notify()
        else:
            super()._on_successor_reply(successor, state)


class NodeThatForgetsItsPredecessor(PublishedNode):
    """Drops its predecessor from time to time, as if that kept it fresh."""

    _on_join_reply = ChordNode._on_join_reply
    _on_successor_reply = ChordNode._on_successor_reply
    _reply_with_state = ChordNode._reply_with_state

    def _stabilise(self):
        ChordNode._stabilise(self)
        if self.successors:
            self.predecessor = self._nobody


class NodeThatIsSilentWhileItWaits(ChordNode):
    """Answers nothing before it has its own answer, not even whether it is alive."""

    def handle_message(self, message):
        if isinstance(message, AskState | Ping) and self._stabilise_request_id in self._questions:
            return []
        return super().handle_message(message)


class NodeThatNeverGivesUp(ChordNode):
    """Waits for its successor however many wait for it."""

    def handle_timer(self, kind, number):
        return [] if kind is TimerKind.ABANDON else super().handle_timer(kind, number)


class NodeThatNeverAsksAgain(ChordNode):
    """Trusts a notice: does not look whether its predecessor is dead."""

    def _rectify(self, sender):
        if between(self.predecessor.id, sender.id, self.me.id):
            self.predecessor = sender
