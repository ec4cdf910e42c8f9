"""The scheduler commits a task once: again only after its output was lost, and never after its job has ended."""

from __future__ import annotations

from mrcore.scheduler.records import AttemptCommitted, JobEnded, OutputLost
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.records import Record


class CommittedOnce(Law):
    """Checks in the durable journal records that no task has two committed attempts at once."""

    def __init__(self) -> None:
        self._committed: dict[tuple[str, int, int], int] = {}
        self._ever_committed: set[tuple[str, int, int, int]] = set()
        self._ended: set[str] = set()

    def on_record_durable(self, record: Record) -> None:
        """Checks a commit, a loss or the end of a job against the records before it."""
        if isinstance(record, AttemptCommitted):
            task = (record.job, record.stage, record.task)
            if task in self._committed:
                self.report_violation(
                    f"task {task} already has committed attempt {self._committed[task]}, but attempt "
                    f"{record.attempt} was committed too"
                )
            if (*task, record.attempt) in self._ever_committed:
                self.report_violation(f"attempt {record.attempt} of {task} is committed for the second time")
            if record.job in self._ended:
                self.report_violation(f"{task} is committed after its job has ended")
            self._committed[task] = record.attempt
            self._ever_committed.add((*task, record.attempt))
        elif isinstance(record, OutputLost):
            task = (record.job, record.stage, record.task)
            if self._committed.pop(task, None) != record.attempt:
                self.report_violation(
                    f"the output of attempt {record.attempt} of {task} was recorded as lost, but was not committed"
                )
        elif isinstance(record, JobEnded):
            if record.job in self._ended:
                self.report_violation(f"{record.job} has ended twice")
            self._ended.add(record.job)
