"""Invariant: when one of a task's two attempts commits, the other is cancelled at once and its output discarded.

The scheduler also cancels the attempts of jobs that have ended, and repeats a cancellation when a worker reconnects
with the cancelled attempt. An attempt that finishes despite its cancellation leaves an orphaned output. The scheduler
discards such an output where it is stored, as it does an output that a reader found corrupt or missing. It never
discards the output of a committed task.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events
from mrcore.scheduler.actions import CancelAttempt, DiscardOutput
from mrcore.scheduler.records import AttemptCommitted, JobEnded, OutputLost
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action, ResumeAttempt
    from mrcore.scheduler.records import Record
    from mrcore.testing.checkers.model import ActiveAttempt


class LosersCleared(ModelLaw):
    """Predicts which attempts must be cancelled and which outputs discarded, and checks the actions."""

    def __init__(self) -> None:
        self._to_stop: dict[AttemptId, CancelReason] = {}
        self._to_discard: dict[AttemptId, str] = {}
        self._to_cancel_again: dict[AttemptId, None] = {}  # attempts whose cancellation must be resent

    def on_run_ended(self, run: ActiveAttempt, event: events.Event) -> None:
        """Expects the output to be discarded if a cancelled attempt finishes anyway."""
        if run.is_stopping and isinstance(event, events.AttemptFinished):
            self._to_discard[run.id] = self._holder(run)

    def on_decided(self, record: Record, event: events.Event) -> None:
        """Predicts the cancellations after a commit or a job's end, and the removal of an unreadable output."""
        model = self.model
        if isinstance(record, OutputLost) and isinstance(event, events.FetchFailed):
            if event.output == (record.job, record.stage, record.task, record.attempt):
                self._to_discard[event.output] = model.jobs[record.job].holders[event.output[:3]]
        elif isinstance(record, AttemptCommitted):
            for twin in model.attempts_by_task.get((record.job, record.stage, record.task), ()):
                self._to_stop[twin.id] = CancelReason.TWIN_COMMITTED
        elif isinstance(record, JobEnded):
            for run in model.runs.values():
                if run.id.job == record.job and not run.is_stopping:
                    self._to_stop.setdefault(run.id, CancelReason.JOB_ENDED)

    def on_resume(self, run: ActiveAttempt, action: ResumeAttempt) -> None:
        """Expects the cancellation to be resent when a worker resumes a cancelled attempt."""
        if run.is_stopping:
            self._to_cancel_again[run.id] = None

    def on_cancel(self, run: ActiveAttempt | None, action: CancelAttempt) -> None:
        """Checks that a cancellation is justified, and goes to the worker that runs the attempt."""
        if run is None:
            return
        if run.is_stopping and run.id not in self._to_cancel_again:
            self.report_violation(f"an attempt was cancelled a second time: {action}")
        if (action.worker, action.generation) != (run.worker.name, run.worker.generation):
            self.report_violation(
                f"a cancellation should have gone to {run.worker.name}, generation {run.worker.generation}: {action}"
            )
        if run.is_stopping:
            del self._to_cancel_again[run.id]
            return
        expected_reason = self._to_stop.pop(run.id, None)
        if expected_reason is not action.reason and action.reason in (
            CancelReason.TWIN_COMMITTED,
            CancelReason.JOB_ENDED,
        ):
            self.report_violation(f"an attempt was cancelled for a reason that does not apply: {action}")

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that all expected cancellations and discards happened, and that no committed output was discarded."""
        for attempt, reason in self._to_stop.items():
            self.report_violation(f"{attempt} keeps running, but should have been cancelled: {reason.value}")
        for attempt in self._to_cancel_again:
            self.report_violation(f"the cancellation of {attempt} was not resent after its worker reconnected")
        for action in actions:
            if isinstance(action, DiscardOutput):
                attempt = action.attempt
                holder = self._to_discard.pop(action.attempt, None)
                job = self.model.jobs[attempt.job]
                if not job.is_over and job.committed[attempt.stage].get(attempt.task) == attempt.attempt:
                    self.report_violation(f"the committed output of a task was discarded: {action}")
                if holder is not None and holder != action.holder:
                    self.report_violation(
                        f"an output on {holder or 'the shared disk'} was discarded elsewhere: {action}"
                    )
        for attempt in self._to_discard:
            self.report_violation(f"the output of {attempt} is unused, but was not removed")

    def _holder(self, run: ActiveAttempt) -> str:
        """Returns the worker that stores an attempt's output, or an empty string for the shared disk."""
        return run.worker.name if run.worker.keeps_outputs else ""
