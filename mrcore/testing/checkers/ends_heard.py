"""Invariant: the scheduler learns the outcome of every attempt on a correct worker, even if connections break.

An attempt that its worker does not list for a whole lease period counts as vanished. That may happen only if the worker
forgot the attempt, its messages were delayed too long, or its lease expired first.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.testing.checkers.model import ActiveAttempt
    from mrcore.testing.stories.attempt import SimulatedAttempt
    from mrcore.testing.stories.worker_process import WorkerProcess


class EndsHeard(ModelLaw):
    """Checks that a correct worker never drops an attempt's outcome before the scheduler has received it."""

    def __init__(self) -> None:
        self._begun: dict[AttemptId, WorkerProcess] = {}

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Tracks an attempt, unless its worker is configured to forget attempts or to ignore its lease."""
        if not (process.plan.forgets or process.plan.is_zombie):
            self._begun[run.attempt] = process

    def on_run_ended(self, run: ActiveAttempt, event: events.Event) -> None:
        """Checks that a worker with a valid lease has not forgotten an attempt that the scheduler gave up on.

        The scheduler does so when heartbeats no longer list the attempt. The worker must then still be running it, or
        have its outcome to resend.
        """
        is_vanished = isinstance(event, events.HeartbeatReceived) and not run.is_stopping
        process = self._begun.get(run.id) if is_vanished else None
        holds_lease = process is not None and process.alive and process.generation == run.worker.generation
        if process is not None and holds_lease and not process.remembers(run.id):
            self.report_violation(f"{run.worker.name} ran {run.id}, and its outcome was never reported")
