"""Invariant: when a worker reconnects, the scheduler resumes the attempts that it needs and cancels the others.

It needs an attempt that it assigned to this worker and has not declared lost, and an earlier coordinator's attempt
whose task is not running elsewhere. It does not cancel a committed attempt, because the worker would delete its output.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.scheduler.actions import CancelAttempt, ResumeAttempt, StartAttempt
from mrcore.scheduler.worker import LIFE_SHIFT
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.testing.checkers.model import ActiveAttempt


class ResumedRightly(ModelLaw):
    """Checks the scheduler's response to each registration that lists running attempts."""

    def on_run_ended(self, run: ActiveAttempt, event: events.Event) -> None:
        """Checks that an attempt is not declared lost if its worker reconnected with it in time."""
        if not isinstance(event, events.WorkerRegistered) or run.id not in dict(event.running):
            return
        if event.resumes in (run.worker.generation, run.worker.resumed):
            self.report_violation(f"{run.worker.name} still runs {run.id}, but it is considered lost")

    def on_resume(self, run: ActiveAttempt, action: ResumeAttempt) -> None:
        """Checks that a resumed attempt is given all of its committed inputs.

        An attempt that an earlier coordinator started may be resumed only if its job still runs, and its task has
        neither another attempt nor an output.
        """
        job = self.model.jobs[run.id.job]
        input_count = sum(len(self.model.scheduler.outputs(part)) for part in action.inputs)
        if not run.is_stopping and input_count < sum(
            len(other.committed[read]) for other, read in job.sources[run.id.stage]
        ):
            self.report_violation(f"a resumed attempt was not given all of its committed inputs: {action}")
        if run.id not in self.model.runs and (
            job.is_over or run.id[:3] in self.model.attempts_by_task or run.id.task in job.committed[run.id.stage]
        ):
            self.report_violation(f"an attempt was adopted, although its task does not need it: {action}")

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that each attempt in a registration is resumed, is cancelled, or is already committed."""
        if not isinstance(event, events.WorkerRegistered) or not event.running:
            return
        resumed = {action.attempt for action in actions if isinstance(action, ResumeAttempt)}
        stopped = {action.attempt for action in actions if isinstance(action, CancelAttempt)}
        started_tasks = {action.attempt[:3] for action in actions if isinstance(action, StartAttempt)}
        for attempt, _ in event.running:
            if attempt in resumed:
                continue
            if self._is_committed(attempt):
                if attempt in stopped:
                    self.report_violation(
                        f"committed attempt {attempt} was cancelled, so {event.worker} would delete its output"
                    )
            elif attempt not in stopped and not self._succeeded(attempt.job):
                self.report_violation(
                    f"{event.worker} still runs {attempt}, which the coordinator neither resumed nor cancelled"
                )
            elif attempt[:3] in started_tasks and self._is_adoptable(attempt, event):
                self.report_violation(f"{attempt} could have been adopted, but was cancelled and its task restarted")

    def _is_committed(self, attempt: AttemptId) -> bool:
        """Returns whether this is the committed attempt of a task in a running job."""
        job = self.model.jobs.get(attempt.job)
        return job is not None and not job.is_over and job.committed[attempt.stage].get(attempt.task) == attempt.attempt

    def _succeeded(self, job: str) -> bool:
        """Returns whether a job has succeeded, in which case its outputs may have to be kept."""
        return self.cluster.outcome(job) == "succeeded"

    def _is_adoptable(self, attempt: AttemptId, event: events.WorkerRegistered) -> bool:
        """Returns whether an earlier coordinator started the attempt, and it neither failed nor lost its output."""
        life = self.model.scheduler.ledger.life
        return event.resumes >> LIFE_SHIFT < life and attempt not in self.model.spent
