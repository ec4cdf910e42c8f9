"""A task may fail as often as its job allows, no more and no less, and the scheduler counts each failure that counts.

The scheduler charges an attempt to its task in the same answer, if the attempt fails by itself, its process dies or it
reads nothing for too long. After a task has failed twice on a record, its attempts skip the record, as long as the job
allows more skips; if it does not, and a user's function failed, the job fails. The job also fails with the last failure
that a task may have, and not before, unless it has found a full disk.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.scheduler import events as of
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.failures import UNCOUNTED
from mrcore.scheduler.records import AttemptCharged, JobEnded, RecordSkipped
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action, CancelAttempt, StartAttempt
    from mrcore.scheduler.records import Record
    from mrcore.testing.checkers.model import Run

_FREE = (*UNCOUNTED, FailureClass.BAD_INPUT)


class LimitsKept(Promise):
    """Works out which charges, skips and ends of jobs must follow from an event, and looks for them in the answer."""

    def __init__(self) -> None:
        self._due: dict[AttemptId, None] = {}  # to be charged in this answer
        self._wanted: list[tuple[str, RecordSkipped | str]] = []  # what must follow: a skip, or the end of a job

    def on_run_ended(self, run: Run, event: of.Event) -> None:
        """Expects a charge, if the failure counts."""
        if run.is_stopping:
            return
        failed = isinstance(event, of.AttemptFailed) and event.failure not in _FREE
        if failed or (isinstance(event, of.WorkerEnded) and event.cause is of.EndCause.PROCESS_ENDED):
            self._due[run.id] = None

    def on_cancel(self, run: Run | None, action: CancelAttempt) -> None:
        """Expects a charge for a time-out, and checks that the attempt was silent for so long."""
        if action.reason is CancelReason.TIMED_OUT and not (run is not None and run.is_stopping):  # else said again
            self._due[action.attempt] = None
            if run is None or self._silent_ns(run) <= self.model.jobs[run.id.job].options.timeout_ns:
                self.broken(f"timed out, and was not silent for so long: {action}")
            if not run.worker.is_present:
                self.broken(f"timed out, and its worker has no connection to say what it reads: {action}")

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """Checks that the attempt is told all records that it has to skip."""
        skipped = self.model.jobs[run.id.job].skipped.get(run.id[:3], [])
        if sorted(action.skip) != sorted(skipped):
            self.broken(f"{action} is to pass over {skipped}")

    def on_decided(self, record: Record, event: of.Event) -> None:
        """Takes in a charge, and expects what has to follow from it."""
        if not isinstance(record, AttemptCharged):
            return
        task = (record.job, record.stage, record.task)
        if self._due.pop((*task, record.attempt), self) is self:  # type: ignore[call-overload]
            self.broken(f"charged, and there is no failure that counts: {record}")
        job = self.model.jobs[record.job]
        if record.record and job.charged[task, record.record] > 1:
            if job.skips < job.options.skip_bad_max:
                self._wanted.append((record.job, RecordSkipped(*task, record.record)))
                return
            if isinstance(event, of.AttemptFailed) and event.failure is FailureClass.USER_CODE:
                self._wanted.append((record.job, f"{task} failed twice on a record, and no more may be skipped"))
                return
        if job.failures[task] >= job.options.attempts_max:
            self._wanted.append((record.job, f"{task} failed {job.failures[task]} times"))

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that the answer held all that was expected, and no skip or failed job beyond that."""
        if isinstance(event, of.TimePassed):
            self._check_silence()
        if not actions:
            return
        records = [action.record for action in actions if isinstance(action, AppendJournal)]
        ended = {record.job: record for record in records if isinstance(record, JobEnded)}
        for name in self._due:
            if name.job not in ended:
                self.broken(f"{name} failed, and that is not counted: {event}")
        for job, what in self._wanted:
            if (what not in records) if isinstance(what, RecordSkipped) else (job not in ended):
                self.broken(f"{job} continues unchanged: {what}")
        wanted = [what for _, what in self._wanted]
        doomed = {job for job, what in self._wanted if isinstance(what, str)}
        if isinstance(event, of.AttemptFailed) and event.failure is FailureClass.DISK_FULL:
            doomed.add(event.attempt.job)
        for record in records:
            if isinstance(record, RecordSkipped) and record not in wanted:
                self.broken(f"no reason to skip: {record}")
        if any(isinstance(record, AttemptCharged) for record in records):
            for job, record in ended.items():
                if record.outcome == "failed" and job not in doomed and not self.model.jobs[job].misses_job():
                    self.broken(f"it may fail more often: {record}")
        self._due.clear()
        self._wanted.clear()

    def _silent_ns(self, run: Run) -> int:
        """For how long it has read nothing, though its inputs are there."""
        model = self.model
        (job, stage, _, _) = run.id
        return model.now_ns - max(run.progress_ns, model.jobs[job].opened_ns[stage])

    def _check_silence(self) -> None:
        """Checks that no attempt runs on which was silent for too long when the scheduler last looked."""
        config = self.cluster.scenario.config
        jobs = self.model.jobs
        slack_ns = config.speculation_interval_ns + 2 * config.tick_ns
        for run in self.model.runs.values():
            job = jobs[run.id.job]
            timeout_ns = job.options.timeout_ns
            if not timeout_ns or run.is_stopping or not run.worker.is_present or not job.has_inputs(run.id.stage):
                continue
            silent_ns = min(self._silent_ns(run), self.model.now_ns - job.changed_ns)
            if silent_ns > timeout_ns + slack_ns:
                self.broken(f"{run.id} has read nothing for {silent_ns:,} ns, of {timeout_ns:,}")
