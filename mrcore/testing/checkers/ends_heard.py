"""The scheduler hears how each attempt of an honest worker has ended, whatever happens to connections.

An attempt that its worker does not list for the time of a lease counts as vanished. That is for workers that forget
what they ran, for messages that are under way for too long, and for workers whose lease was over first.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.testing.checkers.model import Run
    from mrcore.testing.stories.attempt import SimulatedAttempt
    from mrcore.testing.stories.worker_process import WorkerProcess


class EndsHeard(Promise):
    """Remembers which attempts have begun on honest workers."""

    def __init__(self) -> None:
        self._begun: dict[AttemptId, WorkerProcess] = {}

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Takes in an attempt."""
        if not (process.plan.forgets or process.plan.is_zombie):
            self._begun[run.attempt] = process

    def on_run_ended(self, run: Run, event: of.Event) -> None:
        """Checks that an attempt which has vanished still runs, or that its worker will say again how it ended."""
        is_vanished = isinstance(event, of.HeartbeatReceived) and not run.is_stopping
        process = self._begun.get(run.id) if is_vanished else None
        holds = process is not None and process.alive and process.generation == run.worker.generation
        if process is not None and holds and not process.remembers(run.id):
            self.broken(f"{run.worker.name} ran {run.id}, and its outcome was never reported")
