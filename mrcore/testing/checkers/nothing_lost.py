"""Invariant: no coordinator forgets a committed task, or reruns a task whose output is still available.

In addition, every job that succeeded has published its outputs under their final names.
"""

from __future__ import annotations

from mrcore.scheduler.actions import AppendJournal, StartAttempt
from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, JobEnded, OutputLost
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.actions import Action
    from mrcore.scheduler.events import Event
    from mrcore.scheduler.records import Record
    from mrcore.testing.stories.story import Story


class NothingLost(Law):
    """Tracks the committed tasks independently, and checks each coordinator against them."""

    def __init__(self) -> None:
        self._committed: dict[tuple[str, int, int], int] = {}
        # The committed tasks, including commits that are not durable yet.
        self._decided: set[tuple[str, int, int]] = set()
        self._running: set[str] = set()
        self._ended: dict[str, str] = {}

    def on_record_durable(self, record: Record) -> None:
        """Tracks admitted jobs, committed attempts, lost outputs and ended jobs."""
        if isinstance(record, JobAdmitted):
            self._running.add(record.job)
        elif isinstance(record, AttemptCommitted):
            self._committed[record.job, record.stage, record.task] = record.attempt
        elif isinstance(record, OutputLost):
            self._committed.pop((record.job, record.stage, record.task), None)
        elif isinstance(record, JobEnded):
            self._running.discard(record.job)
            self._ended[record.job] = record.outcome

    def on_started(self, coordinator: Coordinator) -> None:
        """Checks that a new coordinator has recovered every durable job, outcome and commit."""
        jobs = coordinator.scheduler.ledger.jobs
        for name, outcome in self._ended.items():
            if name not in jobs or jobs[name].outcome != outcome:
                self.report_violation(f"{name} had ended, but the new coordinator did not recover its outcome")
        for name in sorted(self._running):
            if name not in jobs:
                self.report_violation(f"{name} was admitted, but the new coordinator did not recover it")
        for (job, stage, task), attempt in self._committed.items():
            if job in self._running and jobs[job].stages[stage].attempts[task] != attempt:
                recovered_attempt = jobs[job].stages[stage].attempts[task]
                self.report_violation(
                    f"{job}.{stage}.{task}.{attempt} was committed, but the new coordinator recovered attempt "
                    f"{recovered_attempt}"
                )

        self._decided = set(self._committed)

    def on_answered(self, event: Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that no task is started after its commit, even if the commit is not durable yet."""
        for action in actions:
            if isinstance(action, StartAttempt):
                if action.attempt[:3] in self._decided:
                    self.report_violation(f"{action.attempt} was started, although its task already has an output")
            elif isinstance(action, AppendJournal):
                record = action.record
                if isinstance(record, AttemptCommitted):
                    self._decided.add((record.job, record.stage, record.task))
                elif isinstance(record, OutputLost):
                    self._decided.discard((record.job, record.stage, record.task))

    def on_end(self, story: Story) -> None:
        """Checks that the final outputs of each job that succeeded are published."""
        for job, outcome in story.outcomes.items():
            if outcome == "succeeded":
                stages = story.cluster.jobs[job].tasks
                published = set(story.published(job))
                finals = {(spec.stage, spec.task) for stage in stages for spec in stage if spec.is_final}
                if finals != published:
                    self.report_violation(
                        f"{job}: the published outputs are {sorted(published)}, expected {sorted(finals)}"
                    )
