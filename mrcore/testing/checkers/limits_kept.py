"""Invariant: a task may fail exactly as often as its job allows, and every countable failure is counted.

If an attempt fails on its own, its process dies, or it makes no progress for too long, the scheduler charges the
failure to the task while handling the same event. After a task has failed twice on a record, its attempts skip that
record if the job allows more skips. If not, and a user function failed, the job fails. The job also fails on a task's
last allowed failure, and no earlier, unless a disk is full.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.scheduler import events
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.failures import UNCOUNTED
from mrcore.scheduler.records import AttemptCharged, JobEnded, RecordSkipped
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action, CancelAttempt, StartAttempt
    from mrcore.scheduler.records import Record
    from mrcore.testing.checkers.model import ActiveAttempt

_UNCHARGED_FAILURES = (*UNCOUNTED, FailureClass.BAD_INPUT)


class LimitsKept(ModelLaw):
    """Predicts the charged failures, skipped records and job failures of each event, and checks the actions."""

    def __init__(self) -> None:
        self._expected_charges: dict[AttemptId, None] = {}  # the attempts that the current event must charge
        # (job, the record to skip or the reason why the job must fail).
        self._expected_effects: list[tuple[str, RecordSkipped | str]] = []

    def on_run_ended(self, run: ActiveAttempt, event: events.Event) -> None:
        """If an attempt ended in a failure that counts against its task's retry limit, expects it to be counted."""
        if run.is_stopping:
            return
        failed = isinstance(event, events.AttemptFailed) and event.failure not in _UNCHARGED_FAILURES
        if failed or (isinstance(event, events.WorkerEnded) and event.cause is events.EndCause.PROCESS_ENDED):
            self._expected_charges[run.id] = None

    def on_cancel(self, run: ActiveAttempt | None, action: CancelAttempt) -> None:
        """Checks that a timed-out attempt really exceeded its limit, and expects it to count as a task failure."""
        # Ignore a repeated cancellation.
        if action.reason is CancelReason.TIMED_OUT and not (run is not None and run.is_stopping):
            self._expected_charges[action.attempt] = None
            if run is None or self._stalled_ns(run) <= self.model.jobs[run.id.job].options.timeout_ns:
                self.report_violation(f"an attempt was timed out before it exceeded its time limit: {action}")
            if not run.worker.is_present:
                self.report_violation(
                    "an attempt was timed out while its worker was disconnected and could not report progress: "
                    f"{action}"
                )

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Checks that a new attempt is given all the records that it must skip."""
        skipped = self.model.jobs[run.id.job].skipped.get(run.id[:3], [])
        if sorted(action.skip) != sorted(skipped):
            self.report_violation(f"an attempt must skip the records {skipped}, but was started as {action}")

    def on_decided(self, record: Record, event: events.Event) -> None:
        """Checks a failure counted against a task's retry limit, and predicts the skipped record or failed job."""
        if not isinstance(record, AttemptCharged):
            return
        task = (record.job, record.stage, record.task)
        if self._expected_charges.pop((*task, record.attempt), self) is self:  # type: ignore[call-overload]
            self.report_violation(
                f"an attempt was counted against its task's retry limit without a countable failure: {record}"
            )
        job = self.model.jobs[record.job]
        if record.record and job.charged[task, record.record] > 1:
            if job.skips < job.options.skip_bad_max:
                self._expected_effects.append((record.job, RecordSkipped(*task, record.record)))
                return
            if isinstance(event, events.AttemptFailed) and event.failure is FailureClass.USER_CODE:
                self._expected_effects.append(
                    (record.job, f"{task} failed twice on a record, and no more may be skipped")
                )
                return
        if job.failures[task] >= job.options.attempts_max:
            self._expected_effects.append((record.job, f"{task} failed {job.failures[task]} times"))

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that the scheduler counted failures, skipped records and failed jobs exactly as predicted."""
        if isinstance(event, events.TimePassed):
            self._check_timeouts()
        if not actions:
            return
        records = [action.record for action in actions if isinstance(action, AppendJournal)]
        ended = {record.job: record for record in records if isinstance(record, JobEnded)}
        for attempt in self._expected_charges:
            if attempt.job not in ended:
                self.report_violation(
                    f"attempt {attempt} failed, but was not counted against its task's retry limit: {event}"
                )
        for job, effect in self._expected_effects:
            if (effect not in records) if isinstance(effect, RecordSkipped) else (job not in ended):
                self.report_violation(f"{job} should have skipped a record or failed, but did not: {effect}")
        expected_effects = [effect for _, effect in self._expected_effects]
        failing_jobs = {job for job, effect in self._expected_effects if isinstance(effect, str)}
        if isinstance(event, events.AttemptFailed) and event.failure is FailureClass.DISK_FULL:
            failing_jobs.add(event.attempt.job)
        for record in records:
            if isinstance(record, RecordSkipped) and record not in expected_effects:
                self.report_violation(f"a record was skipped without a valid reason: {record}")
        if any(isinstance(record, AttemptCharged) for record in records):
            for job, record in ended.items():
                if (
                    record.outcome == "failed"
                    and job not in failing_jobs
                    and not self.model.jobs[job].reads_ended_job()
                ):
                    self.report_violation(f"a job failed before its task had used up its attempts: {record}")
        self._expected_charges.clear()
        self._expected_effects.clear()

    def _stalled_ns(self, run: ActiveAttempt) -> int:
        """Returns how long an attempt has made no progress while its inputs were available."""
        model = self.model
        (job, stage, _, _) = run.id
        return model.now_ns - max(run.progress_ns, model.jobs[job].opened_ns[stage])

    def _check_timeouts(self) -> None:
        """Checks that no attempt still runs that had exceeded its timeout at the scheduler's last check."""
        config = self.cluster.scenario.config
        jobs = self.model.jobs
        slack_ns = config.speculation_interval_ns + 2 * config.tick_ns
        for run in self.model.runs.values():
            job = jobs[run.id.job]
            timeout_ns = job.options.timeout_ns
            if not timeout_ns or run.is_stopping or not run.worker.is_present or not job.has_inputs(run.id.stage):
                continue
            stalled_ns = min(self._stalled_ns(run), self.model.now_ns - job.changed_ns)
            if stalled_ns > timeout_ns + slack_ns:
                self.report_violation(
                    f"{run.id} still runs after {stalled_ns:,} ns without progress, but its timeout is "
                    f"{timeout_ns:,} ns"
                )
