"""When a worker comes back with attempts, the scheduler goes on with those that it needs, and stops the others.

It needs an attempt that it has given to this worker and not taken for lost, and one of an earlier coordinator whose
task nobody else runs. It does not stop an attempt whose output counts, because the worker would remove that output.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.scheduler.actions import CancelAttempt, ResumeAttempt, StartAttempt
from mrcore.scheduler.worker import LIFE_SHIFT
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.testing.checkers.model import Run


class ResumedRightly(Promise):
    """Looks at the answer to each registration that names attempts."""

    def on_run_ended(self, run: Run, event: of.Event) -> None:
        """Checks that no attempt is lost with which its worker has come back in time."""
        if not isinstance(event, of.WorkerRegistered) or run.id not in dict(event.running):
            return
        if event.resumes in (run.worker.generation, run.worker.resumed):
            self.broken(f"{run.worker.name} still runs {run.id}, but it is considered lost")

    def on_resume(self, run: Run, action: ResumeAttempt) -> None:
        """Checks that an attempt hears of all inputs, and is adopted only if its task has no other, and no output."""
        job = self.model.jobs[run.id.job]
        told = sum(len(self.model.scheduler.outputs(part)) for part in action.inputs)
        if not run.is_stopping and told < sum(len(other.committed[read]) for other, read in job.sources[run.id.stage]):
            self.broken(f"there are more inputs: {action}")
        if run.id not in self.model.runs and (
            job.is_over or run.id[:3] in self.model.of_task or run.id.task in job.committed[run.id.stage]
        ):
            self.broken(f"adopted, but not needed: {action}")

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that each attempt goes on, is stopped, or has the output that counts."""
        if not isinstance(event, of.WorkerRegistered) or not event.running:
            return
        resumed = {action.attempt for action in actions if isinstance(action, ResumeAttempt)}
        stopped = {action.attempt for action in actions if isinstance(action, CancelAttempt)}
        begun = {action.attempt[:3] for action in actions if isinstance(action, StartAttempt)}
        for name, _ in event.running:
            if name in resumed:
                continue
            if self._counts(name):
                if name in stopped:
                    self.broken(f"{event.worker} is to remove the output of {name}, which counts")
            elif name not in stopped and not self._succeeded(name.job):
                self.broken(f"{event.worker} still runs {name}, unknown to the coordinator")
            elif name[:3] in begun and self._is_fresh(name, event):
                self.broken(f"{name} is stopped, and its task restarts")

    def _counts(self, name: AttemptId) -> bool:
        job = self.model.jobs.get(name.job)
        return job is not None and not job.is_over and job.committed[name.stage].get(name.task) == name.attempt

    def _succeeded(self, job: str) -> bool:
        """Whether a job has succeeded: then its outputs may have to stay."""
        return self.cluster.outcome(job) == "succeeded"

    def _is_fresh(self, name: AttemptId, event: of.WorkerRegistered) -> bool:
        """Whether an attempt is of an earlier coordinator, and neither failed nor lost its output."""
        life = self.model.scheduler.ledger.life
        return event.resumes >> LIFE_SHIFT < life and name not in self.model.spent
