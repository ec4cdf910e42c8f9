"""Passes on what drivers ask about files on the disks of workers, and the answers."""

from __future__ import annotations

import itertools
from typing import NamedTuple

import msgspec

from mrcore.wire.input_messages import FindInputs, InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.executors.coordinator.coordinator import Coordinator

OPEN_MAX = 1000  # questions without an answer: workers that died have left them


class _Asked(NamedTuple):
    worker: str
    number: int  # as the driver has it
    tell: Callable[[InputsFound], None]


class InputQuestions:
    """See the module. All calls are made on the thread of the coordinator."""

    def __init__(self, coordinator: Coordinator) -> None:
        self._coordinator = coordinator
        self._numbers = itertools.count(1)
        self._open: dict[int, _Asked] = {}

    def ask(self, question: FindInputs, tell: Callable[[InputsFound], None]) -> None:
        """Asks a worker on the host. If there is none, the driver is told which hosts there are."""
        hosts = self._coordinator.scheduler.hosts()
        if question.host not in hosts:
            known = ", ".join(sorted(hosts)[:10]) or "none"
            tell(InputsFound(question.number, b"", f"no worker is on host {question.host}: there are {known}"))
            return
        number = next(self._numbers)
        self._open[number] = _Asked(hosts[question.host], question.number, tell)
        if len(self._open) > OPEN_MAX:
            del self._open[next(iter(self._open))]
        self._coordinator.say(hosts[question.host], msgspec.structs.replace(question, number=number))

    def hear(self, worker: str, answer: InputsFound) -> None:
        """Passes an answer on to the driver that has asked, if it comes from the worker that was asked."""
        asked = self._open.get(answer.number)
        if asked is not None and asked.worker == worker:
            del self._open[answer.number]
            asked.tell(msgspec.structs.replace(answer, number=asked.number))
