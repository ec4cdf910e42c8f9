"""Invariant: a job's counters are the sums over the last committed attempt of each of its tasks.

This holds however the job ends. If it succeeded, its counters also equal those of the sequential reference run, except
for counters that vary between attempts.
"""

from __future__ import annotations

from collections import Counter

from mrcore.scheduler.records import AttemptCommitted
from mrcore.testing.checkers.law import Law
from mrcore.testing.stories.attempt import VARYING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.records import Record
    from mrcore.testing.stories.story import Story


class ExactCounters(Law):
    """Compares the ledger's counters with the durable commits and with the sequential reference run."""

    def __init__(self) -> None:
        self._counted: dict[str, dict[tuple[int, int], dict[str, int]]] = {}

    def on_record_durable(self, record: Record) -> None:
        """Remembers the counters of a task's last commit."""
        if isinstance(record, AttemptCommitted):
            self._counted.setdefault(record.job, {})[record.stage, record.task] = record.counters

    def on_end(self, story: Story) -> None:
        """Compares each job's counters with the sums over its commits and, on success, with the reference run."""
        coordinator = story.cluster.coordinator
        for job, outcome in story.outcomes.items():
            if coordinator is None or job not in coordinator.scheduler.ledger.jobs or not outcome:
                continue  # the job may have been rejected
            sums: Counter[str] = Counter()
            for counters in self._counted.get(job, {}).values():
                sums.update(counters)
            actual = {name: count for name, count in coordinator.scheduler.ledger.jobs[job].counters.items() if count}
            if actual != (expected := {name: count for name, count in sums.items() if count}):
                self.report_violation(
                    f"{job}: the job's counters are {actual}, but its tasks' counters add up to {expected}"
                )
            if outcome == "succeeded":
                deterministic = {name: count for name, count in actual.items() if not name.startswith(VARYING)}
                oracle = {name: count for name, count in story.cluster.jobs[job].counters.items() if count}
                if deterministic != oracle:
                    self.report_violation(
                        f"{job}: the job's counters are {deterministic}, but the reference run has {oracle}"
                    )
