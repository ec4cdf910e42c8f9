"""No worker runs more attempts than it has slots."""

from __future__ import annotations

from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.testing.stories.attempt import SimulatedAttempt
    from mrcore.testing.stories.worker_process import WorkerProcess


class WithinSlotLimit(Law):
    """Counts the attempts of a worker whenever it starts one more."""

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Checks that the worker had a free slot for the new attempt."""
        if len(process.runs) > process.plan.slots:
            self.report_violation(
                f"{process.name} runs {len(process.runs)} attempts, but has only {process.plan.slots} slots"
            )
