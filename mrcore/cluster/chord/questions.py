"""Tracks the pending requests of a Chord node, with retries and timeouts."""

from __future__ import annotations

from collections.abc import Callable

from mrcore.cluster.chord.actions import Action, Send, SetTimer, TimerKind
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.identifiers import Member
from mrcore.cluster.chord.messages import REPLY_TYPES, Busy, Message, NotMember

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random
    from typing import Any

Then = Callable[[Member, "Any"], None]
"""Called with the queried member and its reply, or with None if the member is dead or has left the ring."""


class _PendingRequest:
    """A request that awaits a reply, with its callback and the number of unanswered tries."""

    __slots__ = ("message", "then", "tries")

    def __init__(self, message: Message, then: Then, tries: int) -> None:
        self.message = message
        self.then = then
        self.tries = tries


class Questions:
    """The pending requests of one node. Each completes once, with a reply or a timeout.

    Attributes:
        actions: the node's actions that have not been returned to the caller yet.
    """

    __slots__ = ("_config", "_last_request_id", "_me", "_pending", "actions")

    def __init__(self, me: Member, config: ChordConfig, rng: random.Random) -> None:
        self._me = me
        self._config = config
        self._pending: dict[int, _PendingRequest] = {}
        self._last_request_id = rng.getrandbits(48)  # random, so that replies to an earlier incarnation do not match
        self.actions: list[Action] = []

    def __contains__(self, number: int) -> bool:
        return number in self._pending

    def numbers(self) -> list[int]:
        """Returns the IDs of the pending requests."""
        return list(self._pending)

    def ask(self, kind: Callable[..., Message], to: Member, then: Then, *fields: object) -> int:
        """Sends a request, retrying until the member replies or is considered dead. Returns the request ID."""
        self._last_request_id += 1
        request = _PendingRequest(kind(self._me, to, self._last_request_id, *fields), then, 0)
        self._pending[self._last_request_id] = request
        self._send(request)
        return self._last_request_id

    def abandon(self, number: int) -> None:
        """Cancels a request. A late reply is ignored."""
        self._pending.pop(number, None)

    def handle_answer(self, answer: Message) -> None:
        """Completes the pending request that a reply belongs to, if any. A ``Busy`` reply only resets its retries."""
        request = self._pending.get(answer.number)
        if request is None or answer.sender.name != request.message.to.name:
            return
        if isinstance(answer, Busy):
            request.tries = 0  # the member is alive; the request's timer will resend it
            return
        if not isinstance(answer, (REPLY_TYPES[type(request.message)], NotMember)):
            return  # like a lost reply: the request is resent, or times out
        del self._pending[answer.number]
        request.then(request.message.to, None if isinstance(answer, NotMember) else answer)

    def handle_silence(self, number: int) -> None:
        """Resends a request that timed out, or completes it with None if no tries are left."""
        request = self._pending.get(number)
        if request is None:
            return
        if request.tries < self._config.tries:
            self._send(request)
        else:
            del self._pending[number]
            request.then(request.message.to, None)

    def _send(self, request: _PendingRequest) -> None:
        request.tries += 1
        timer = SetTimer(TimerKind.ANSWER, request.message.number, self._config.answer_ns)
        self.actions += [Send(request.message), timer]
