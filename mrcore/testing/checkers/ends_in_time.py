"""Invariant: once the faults stop, every job ends, with an outcome that its scenario allows."""

from __future__ import annotations

from mrcore.base.ids import FailureClass
from mrcore.scheduler import events
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.records import JobEnded
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action
    from mrcore.testing.stories.story import Story


class EndsInTime(Law):
    """Checks that each job ends in time, with an outcome that the scenario allows."""

    def __init__(self) -> None:
        self._has_ended_by_full_disk = False  # then jobs that read this one fail, too

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Records whether a full disk ended a job, which a scenario cannot predict."""
        if isinstance(event, events.AttemptFailed) and event.failure is FailureClass.DISK_FULL:
            records = [action.record for action in actions if isinstance(action, AppendJournal)]
            self._has_ended_by_full_disk |= any(isinstance(record, JobEnded) for record in records)

    def on_end(self, story: Story) -> None:
        """Checks that each job has ended, and that the client received the same outcome."""
        reported_outcomes = {job: outcome for job, outcome, _ in story.cluster.node.reported_outcomes}
        for plan in story.scenario.jobs:
            outcome = story.outcomes[plan.name]
            if not outcome:
                self.report_violation(f"{plan.name} has not ended after {story.ended_ns / 1e9:.0f} s")
            if outcome not in plan.outcomes and not (outcome == "failed" and self._has_ended_by_full_disk):
                self.report_violation(
                    f"{plan.name} ended as {outcome}, but the expected outcome is {' or '.join(plan.outcomes)}"
                )
            if reported_outcomes.get(plan.name, outcome) != outcome:
                self.report_violation(
                    f"{plan.name} ended as {outcome}, but the client received {reported_outcomes[plan.name]}"
                )
