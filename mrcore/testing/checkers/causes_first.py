"""Stamps of a cause are smaller than those of its effects, although the clocks of the machines differ.

An attempt begins on a worker because the coordinator has started it, and the coordinator hears of its end because it
has begun.
"""

from __future__ import annotations

from mrcore.scheduler.actions import StartAttempt
from mrcore.testing.checkers.law import Law
from mrcore.testing.stories.context import COORDINATOR
from mrcore.wire.cluster_messages import AttemptFailed, AttemptFinished

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.testing.stories.attempt import SimulatedAttempt
    from mrcore.testing.stories.worker_process import WorkerProcess
    from mrcore.wire.cluster_messages import FromWorker


class CausesFirst(Law):
    """Gives events stamps, as lines of logs have them."""

    def __init__(self) -> None:
        self._started: dict[AttemptId, int] = {}
        self._begun: dict[AttemptId, int] = {}

    def on_action(self, action: Action, now_ns: int) -> None:
        """Notes when an attempt is started."""
        if isinstance(action, StartAttempt):
            self._started[action.attempt] = self._stamp(COORDINATOR)

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Checks that this was after the coordinator had started it."""
        stamp = self._stamp(process.host.name)
        self._begun[run.attempt] = stamp
        if stamp <= self._started[run.attempt]:
            self.broken(f"{run.attempt} begins on {process.name} before the coordinator starts it")

    def on_message(self, worker: str, message: FromWorker, now_ns: int) -> None:
        """Checks that an attempt had begun before the coordinator hears of its end."""
        if not isinstance(message, AttemptFinished | AttemptFailed):
            return
        if self._stamp(COORDINATOR) <= self._begun.get(message.attempt, 0):
            self.broken(f"the end of {message.attempt} is reported before it starts on {worker}")

    def _stamp(self, machine: str) -> int:
        return self.cluster.context.clock_of(machine).stamp()
