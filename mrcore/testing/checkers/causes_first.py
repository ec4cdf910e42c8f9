"""Invariant: a cause has a smaller hybrid timestamp than its effects, although the machines' clocks differ.

The causal chain is: the coordinator assigns an attempt, a worker starts it, and the coordinator receives its result.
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
    """Timestamps each attempt's events with the clocks that log lines use, and checks their order."""

    def __init__(self) -> None:
        self._started: dict[AttemptId, int] = {}
        self._begun: dict[AttemptId, int] = {}

    def on_action(self, action: Action, now_ns: int) -> None:
        """Records the timestamp at which the coordinator assigns an attempt."""
        if isinstance(action, StartAttempt):
            self._started[action.attempt] = self._stamp(COORDINATOR)

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Checks that an attempt starts on its worker at a later timestamp than its assignment."""
        stamp = self._stamp(process.host.name)
        self._begun[run.attempt] = stamp
        if stamp <= self._started[run.attempt]:
            self.report_violation(
                f"by its timestamps, {run.attempt} started on {process.name} before the coordinator assigned it"
            )

    def on_message(self, worker: str, message: FromWorker, now_ns: int) -> None:
        """Checks that an attempt's result arrives at a later timestamp than its start."""
        if not isinstance(message, AttemptFinished | AttemptFailed):
            return
        if self._stamp(COORDINATOR) <= self._begun.get(message.attempt, 0):
            self.report_violation(
                f"by its timestamps, the result of {message.attempt} arrived before it started on {worker}"
            )

    def _stamp(self, machine: str) -> int:
        return self.cluster.context.clock_of(machine).stamp()
