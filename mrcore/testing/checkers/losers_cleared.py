"""When one of two attempts is committed, the scheduler stops the other in the same answer and discards its output.

It also stops the attempts of jobs that have ended. When a worker comes back with an attempt that was told to stop, the
scheduler tells it again. An attempt that finishes after it was told to stop leaves an output
that no task owns: the scheduler discards it where it is, and so it does with an output that a reader found damaged or
missing. It never discards the output of a committed task.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events as of
from mrcore.scheduler.actions import CancelAttempt, DiscardOutput
from mrcore.scheduler.records import AttemptCommitted, JobEnded, OutputLost
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action, ResumeAttempt
    from mrcore.scheduler.records import Record
    from mrcore.testing.checkers.model import Run


class LosersCleared(Promise):
    """Works out which attempts must stop and which outputs must go, and looks for that in the answer."""

    def __init__(self) -> None:
        self._to_stop: dict[AttemptId, CancelReason] = {}
        self._to_discard: dict[AttemptId, str] = {}
        self._again: dict[AttemptId, None] = {}  # attempts that must be told again

    def on_run_ended(self, run: Run, event: of.Event) -> None:
        """Expects the output of an attempt to be discarded, if it was told to stop."""
        if run.is_stopping and isinstance(event, of.AttemptFinished):
            self._to_discard[run.id] = self._holder(run)

    def on_decided(self, record: Record, event: of.Event) -> None:
        """Expects the attempts to stop that a commit or the end of a job makes useless."""
        model = self.model
        if isinstance(record, OutputLost) and isinstance(event, of.FetchFailed):
            if event.output == (record.job, record.stage, record.task, record.attempt):
                self._to_discard[event.output] = model.jobs[record.job].holders[event.output[:3]]
        elif isinstance(record, AttemptCommitted):
            for twin in model.of_task.get((record.job, record.stage, record.task), ()):
                self._to_stop[twin.id] = CancelReason.TWIN_COMMITTED
        elif isinstance(record, JobEnded):
            for run in model.runs.values():
                if run.id.job == record.job and not run.is_stopping:
                    self._to_stop.setdefault(run.id, CancelReason.JOB_ENDED)

    def on_resume(self, run: Run, action: ResumeAttempt) -> None:
        """Expects the attempt to be told again, if it was told to stop."""
        if run.is_stopping:
            self._again[run.id] = None

    def on_cancel(self, run: Run | None, action: CancelAttempt) -> None:
        """Checks that the message goes to the worker that runs the attempt, and has a reason."""
        if run is None:
            return
        if run.is_stopping and run.id not in self._again:
            self.broken(f"told to stop again: {action}")
        if (action.worker, action.generation) != (run.worker.name, run.worker.generation):
            self.broken(f"{run.worker.name}, generation {run.worker.generation}, runs it: {action}")
        if run.is_stopping:
            del self._again[run.id]
            return
        wanted = self._to_stop.pop(run.id, None)
        if wanted is not action.reason and action.reason in (CancelReason.TWIN_COMMITTED, CancelReason.JOB_ENDED):
            self.broken(f"no reason to stop: {action}")

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that the answer held all that was expected, and discards no output of a task."""
        for name, reason in self._to_stop.items():
            self.broken(f"{name} keeps running: {reason.value}")
        for name in self._again:
            self.broken(f"{name} was told to stop, and its worker may not have heard that")
        for action in actions:
            if isinstance(action, DiscardOutput):
                name = action.attempt
                holder = self._to_discard.pop(action.attempt, None)
                job = self.model.jobs[name.job]
                if not job.is_over and job.committed[name.stage].get(name.task) == name.attempt:
                    self.broken(f"the output of a task is discarded: {action}")
                if holder is not None and holder != action.holder:
                    self.broken(f"{action}, and it is on {holder or 'the disk that all share'}")
        for name in self._to_discard:
            self.broken(f"the output of {name} is unused, but was not removed")

    def _holder(self, run: Run) -> str:
        return run.worker.name if run.worker.keeps_outputs else ""
