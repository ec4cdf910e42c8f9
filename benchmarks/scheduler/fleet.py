"""Many workers in virtual time before one scheduler: what their events cost it.

A :class:`Fleet` goes from tick to tick. In each it lets its :class:`Load` say what ended, hands the scheduler these
events, then the heartbeats that are due, then the tick, and hands the load what the scheduler answered. So an event is
late by a tick at most, and nothing else is simulated: no network, no journal file; records are encoded, as the journal
needs them.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Protocol

from mrcore.scheduler.actions import Action, AppendJournal, GrantLease
from mrcore.scheduler.events import HeartbeatReceived, TimePassed, WorkerRegistered
from mrcore.scheduler.ledger import Ledger
from mrcore.scheduler.records import encode_record
from mrcore.scheduler.scheduler import Scheduler

if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.config import SchedulerConfig
    from mrcore.scheduler.events import Event

WORKER_BYTES = 64 << 30
WORKER_CPU_MILLI = 64_000


class Load(Protocol):
    """What becomes of the attempts that the scheduler starts."""

    def take(self, action: Action, now_ns: int) -> None:
        """The scheduler wants something of a worker, or says that a job ended."""

    def due(self, now_ns: int) -> list[Event]:
        """What has happened since the last tick, apart from heartbeats."""

    def running(self, worker: str, now_ns: int) -> tuple[tuple[AttemptId, int], ...]:
        """What a worker runs, with the bytes that it has read of each."""


class Fleet:
    """Workers and the clock.

    Args:
        config: the scheduler's.
        load: what its attempts take.

    Attributes:
        now_ns: virtual time.
        scheduler: that answers.
        spent_ns: the processor time that it has taken for all events.
    """

    def __init__(self, config: SchedulerConfig, load: Load) -> None:
        self.load = load
        self.config = config
        self.now_ns = 0
        self.spent_ns = 0
        self._generations: dict[str, int] = {}
        self._slices: list[list[str]] = [[] for _ in range(max(1, config.heartbeat_ns // config.tick_ns))]
        self.scheduler, answer = Scheduler.recover(config, Ledger(), 0)
        self._deliver([answer])

    def register(self, names: list[str]) -> None:
        """Adds workers with one slot and a disk of their own. Their heartbeats are spread over the interval."""
        for index, name in enumerate(names):
            self._slices[index % len(self._slices)].append(name)
        self.tell([WorkerRegistered(name, 1, WORKER_BYTES, WORKER_CPU_MILLI, name, True) for name in names])

    def tell(self, events: list[Event]) -> None:
        """The scheduler hears these events, one after the other, and what it answers is done."""
        answers = []
        start_ns = time.process_time_ns()
        for event in events:
            answer = self.scheduler.handle(event, self.now_ns)
            for action in answer:
                if type(action) is AppendJournal:
                    encode_record(action.record)
            if answer:
                answers.append(answer)
        self.spent_ns += time.process_time_ns() - start_ns
        self._deliver(answers)

    def step(self) -> None:
        """One tick."""
        self.now_ns += self.config.tick_ns
        self.tell(self.load.due(self.now_ns))
        beating = self._slices[self.now_ns // self.config.tick_ns % len(self._slices)]
        self.tell(
            [HeartbeatReceived(name, self._generations[name], self.load.running(name, self.now_ns)) for name in beating]
        )
        self.tell([TimePassed()])

    def _deliver(self, answers: list[list[Action]]) -> None:
        for answer in answers:
            for action in answer:
                if type(action) is GrantLease:
                    self._generations[action.worker] = action.generation
                elif type(action) is not AppendJournal:
                    self.load.take(action, self.now_ns)
