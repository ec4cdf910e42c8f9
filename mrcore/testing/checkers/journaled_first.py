"""The coordinator carries out an action only after the record that it follows from is durable."""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.executors.coordinator.dispatch import AnswerFiles
from mrcore.scheduler.actions import (
    AddInputs,
    CancelAttempt,
    EndJob,
    GrantLease,
    PublishOutput,
    ResumeAttempt,
    StartAttempt,
)
from mrcore.scheduler.attempt import ATTEMPTS_PER_LIFE
from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, JobEnded, LifeBegan, OutputShared, RecordSkipped
from mrcore.scheduler.worker import LIFE_SHIFT
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.records import Record


class JournaledFirst(Law):
    """Tracks the durable journal records, and checks each action against them."""

    def __init__(self) -> None:
        self._life = 0
        self._jobs: set[str] = set()
        self._ended: dict[str, str] = {}
        self._committed: set[tuple[str, int, int, int]] = set()
        self._outputs: dict[tuple[str, int], int] = {}  # commits of a stage so far
        self._tasks: set[tuple[str, int, int]] = set()  # the tasks that have been committed
        self._skipped: set[tuple[str, int, int, bytes]] = set()

    def on_record_durable(self, record: Record) -> None:
        """Records a durable decision, which permits the actions that follow from it."""
        if isinstance(record, LifeBegan):
            self._life = record.life
        elif isinstance(record, JobAdmitted):
            self._jobs.add(record.job)
        elif isinstance(record, JobEnded):
            self._ended[record.job] = record.outcome
        elif isinstance(record, RecordSkipped):
            self._skipped.add((record.job, record.stage, record.task, record.record))
        elif isinstance(record, AttemptCommitted):
            self._committed.add((record.job, record.stage, record.task, record.attempt))
            self._tasks.add((record.job, record.stage, record.task))
            self._add_output(record)
        elif isinstance(record, OutputShared):  # the output is announced to its readers again
            self._add_output(record)

    def _add_output(self, record: AttemptCommitted | OutputShared) -> None:
        stage = (record.job, record.stage)
        self._outputs[stage] = self._outputs.get(stage, 0) + 1

    def on_action(self, action: Action, now_ns: int) -> None:
        """Checks that the action follows from durable records."""
        if isinstance(action, PublishOutput):
            self._check(action.attempt in self._committed, action)
        elif isinstance(action, EndJob):
            self._check(action.job not in self._jobs or self._ended.get(action.job) == action.outcome, action)
        elif isinstance(action, GrantLease):
            self._check(action.generation >> LIFE_SHIFT == self._life, action)
        elif isinstance(action, CancelAttempt):
            job, stage, task, _ = action.attempt
            if action.reason is CancelReason.TWIN_COMMITTED:
                self._check((job, stage, task) in self._tasks, action)
            elif action.reason is CancelReason.JOB_ENDED:
                self._check(job in self._ended, action)
        elif isinstance(action, AnswerFiles):
            for job in action.others:
                self._check(job in self._ended or job not in self._jobs, action)
        elif isinstance(action, StartAttempt | ResumeAttempt | AddInputs):
            self._check_start(action, action.attempt)

    def _check_start(self, action: StartAttempt | ResumeAttempt | AddInputs, attempt: AttemptId) -> None:
        """Checks that an attempt's job, coordinator incarnation, inputs and skipped records are all durable."""
        life = 1 + attempt.attempt // ATTEMPTS_PER_LIFE
        # A resumed attempt may come from an earlier coordinator.
        has_valid_life = life == self._life if isinstance(action, StartAttempt) else life <= self._life
        self._check(attempt.job in self._jobs and has_valid_life, action)
        for inputs in action.inputs:
            self._check(inputs.stop - inputs.start <= self._outputs.get((inputs.job, inputs.stage), 0), action)
        if isinstance(action, StartAttempt):
            for record in action.skip:
                self._check((*attempt[:3], record) in self._skipped, action)

    def _check(self, is_journaled: bool, action: Action) -> None:
        if not is_journaled:
            self.report_violation(f"an action was performed before its journal record was durable: {action}")
