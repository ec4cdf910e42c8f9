"""What a node has asked, and what it does when the answer comes or does not."""

from __future__ import annotations

from collections.abc import Callable

from mrcore.cluster.chord.actions import Action, Send, SetTimer, TimerKind
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.identifiers import Member
from mrcore.cluster.chord.messages import Busy, Message, NotMember

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from typing import Any

Then = Callable[[Member, "Any"], None]
"""Is called with who was asked, and the answer; None: it is dead, or no member any more."""


class _Question:
    __slots__ = ("message", "then", "tries")

    def __init__(self, message: Message, then: Then, tries: int) -> None:
        self.message = message
        self.then = then
        self.tries = tries


class Questions:
    """The open questions of one node. Each ends once, by an answer or for the want of one.

    Attributes:
        actions: what the node wants done, since they were last taken.
    """

    __slots__ = ("_config", "_last", "_me", "_open", "actions")

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random) -> None:
        self._me = me
        self._config = config
        self._open: dict[int, _Question] = {}
        self._last = rng.getrandbits(48)  # an answer to an earlier process of this name must not fit
        self.actions: list[Action] = []

    def __contains__(self, number: int) -> bool:
        return number in self._open

    def numbers(self) -> list[int]:
        """Returns the numbers of the open questions."""
        return list(self._open)

    def ask(self, kind: Callable[..., Message], to: Member, then: Then, *fields: object) -> int:
        """Asks a member until it answers or counts as dead; returns the number of the question."""
        self._last += 1
        question = _Question(kind(self._me, to, self._last, *fields), then, 0)
        self._open[self._last] = question
        self._send(question)
        return self._last

    def abandon(self, number: int) -> None:
        """Forgets a question. An answer that still comes does nothing."""
        self._open.pop(number, None)

    def handle_answer(self, answer: Message) -> None:
        """Ends the question that this is the answer to, if it is open."""
        question = self._open.get(answer.number)
        if question is None or answer.sender.name != question.message.to.name:
            return
        if isinstance(answer, Busy):
            question.tries = 0  # it lives; its timer asks again
            return
        del self._open[answer.number]
        question.then(question.message.to, None if isinstance(answer, NotMember) else answer)

    def handle_silence(self, number: int) -> None:
        """Asks again, or gives up."""
        question = self._open.get(number)
        if question is None:
            return
        if question.tries < self._config.tries:
            self._send(question)
        else:
            del self._open[number]
            question.then(question.message.to, None)

    def _send(self, question: _Question) -> None:
        question.tries += 1
        timer = SetTimer(TimerKind.ANSWER, question.message.number, self._config.answer_ns)
        self.actions += [Send(question.message), timer]
