"""Invariant: a failure counts against a task's retry limit only if the task's code or data may have caused it.

A reported failure, a dead process and a timeout are each counted ("charged") once. A lost lease, a broken connection,
corrupt inputs and a cancelled attempt are not. A job fails only when a task has used up its attempts, failed twice on
one record, cannot read the job's input or finds a full disk, or when a job that it reads has ended.
"""

from __future__ import annotations

from collections import Counter

from mrcore.base.ids import FailureClass
from mrcore.scheduler import events
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.records import AttemptCharged, JobAdmitted, JobEnded, OptionsChanged, RecordSkipped
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.records import Record

_UNCHARGED_FAILURES = (FailureClass.CORRUPT_INPUT, FailureClass.CANCELLED, FailureClass.BAD_INPUT)


class ChargedRightly(ModelLaw):
    """Checks each failure that is charged to a task's retry limit against the event that caused it."""

    def __init__(self) -> None:
        self._charges: Counter[tuple[str, int, int]] = Counter()
        self._records: Counter[tuple[str, int, int, bytes]] = Counter()
        self._attempts: set[tuple[str, int, int, int]] = set()
        self._bad_input: set[str] = set()
        self._attempts_max: dict[str, int] = {}

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that the event justifies each failure that the scheduler counted against a task's retry limit."""
        if isinstance(event, events.AttemptFailed) and event.failure in (
            FailureClass.BAD_INPUT,
            FailureClass.DISK_FULL,
        ):
            self._bad_input.add(event.attempt.job)
        charges = [
            action.record
            for action in actions
            if isinstance(action, AppendJournal) and isinstance(action.record, AttemptCharged)
        ]
        if not charges:
            return
        if isinstance(event, events.AttemptFailed):
            charged = [(charge.job, charge.stage, charge.task, charge.attempt) for charge in charges]
            if event.failure in _UNCHARGED_FAILURES or charged != [event.attempt]:
                self.report_violation(
                    f"the failure {event} does not justify counting these attempts as failed: {charges}"
                )
        elif isinstance(event, events.WorkerEnded):
            if event.cause is not events.EndCause.PROCESS_ENDED:
                self.report_violation(
                    f"the worker's process did not die, but {event} caused these attempts to be counted as failed: "
                    f"{charges}"
                )
        elif isinstance(event, events.TimePassed):
            jobs = self.model.jobs
            if unjustified := [charge for charge in charges if not jobs[charge.job].options.timeout_ns]:
                self.report_violation(
                    f"attempts were counted as failed after a timeout, but their job has no time limit: {unjustified}"
                )
        else:
            self.report_violation(
                f"{event} is not a failure, but caused these attempts to be counted as failed: {charges}"
            )

    def on_record_durable(self, record: Record) -> None:
        """Tracks the failures counted against each task, and checks that skipped records and failed jobs had cause."""
        if isinstance(record, JobAdmitted | OptionsChanged):
            self._attempts_max[record.job] = record.options.attempts_max
        elif isinstance(record, AttemptCharged):
            task = (record.job, record.stage, record.task)
            if (*task, record.attempt) in self._attempts:
                self.report_violation(
                    f"the same failed attempt was counted against its task's retry limit twice: {record}"
                )
            self._attempts.add((*task, record.attempt))
            self._charges[task] += 1
            self._records[(*task, record.record)] += bool(record.record)
        elif isinstance(record, RecordSkipped):
            self._charges[record.job, record.stage, record.task] = 0
            if self._records.pop((record.job, record.stage, record.task, record.record), 0) < 2:
                self.report_violation(f"a record was skipped, although the task had not failed on it twice: {record}")
        elif isinstance(record, JobEnded) and record.outcome == "failed":
            limit = self._attempts_max[record.job]
            is_exhausted = any(task[0] == record.job and count >= limit for task, count in self._charges.items())
            failed_twice = any(key[0] == record.job and count > 1 for key, count in self._records.items())
            lost_input_job = self.model.jobs[record.job].reads_ended_job()
            if not (is_exhausted or failed_twice or lost_input_job or record.job in self._bad_input):
                self.report_violation(f"a job failed without a valid reason: {record}")
