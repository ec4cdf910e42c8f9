"""Forwards drivers' queries about input files on workers' disks, and routes the replies back."""

from __future__ import annotations

import itertools
from typing import NamedTuple

import msgspec

from mrcore.wire.input_messages import FindInputs, InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.executors.coordinator.coordinator import Coordinator

OPEN_MAX = 1000  # the limit on unanswered queries, which accumulate when workers die


class _PendingQuery(NamedTuple):
    worker: str
    number: int  # the driver's own number for the query
    send_reply: Callable[[InputsFound], None]


class InputQuestions:
    """Relays input file queries between drivers and workers. Used only on the coordinator's thread."""

    def __init__(self, coordinator: Coordinator) -> None:
        self._coordinator = coordinator
        self._numbers = itertools.count(1)
        self._open: dict[int, _PendingQuery] = {}

    def ask(self, question: FindInputs, send_reply: Callable[[InputsFound], None]) -> None:
        """Forwards a query to a worker on the requested host, or replies with an error if there is none."""
        hosts = self._coordinator.scheduler.hosts()
        if question.host not in hosts:
            available = ", ".join(sorted(hosts)[:10]) or "none"
            send_reply(
                InputsFound(question.number, b"", f"no worker is on host {question.host}: there are {available}")
            )
            return
        number = next(self._numbers)
        self._open[number] = _PendingQuery(hosts[question.host], question.number, send_reply)
        if len(self._open) > OPEN_MAX:
            del self._open[next(iter(self._open))]
        self._coordinator.say(hosts[question.host], msgspec.structs.replace(question, number=number))

    def forward_reply(self, worker: str, answer: InputsFound) -> None:
        """Forwards a reply to the driver that sent the query, provided that it comes from the queried worker."""
        query = self._open.get(answer.number)
        if query is not None and query.worker == worker:
            del self._open[answer.number]
            query.send_reply(msgspec.structs.replace(answer, number=query.number))
