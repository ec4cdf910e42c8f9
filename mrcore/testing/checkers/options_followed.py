"""Invariant: the scheduler follows the options of a job's latest submission, also after a restart.

Other checkers cover most options, because they use the submitted values: limits, backoff, timeouts and shares. This one
checks that the options are in the journal and the ledger, that speculative attempts are enabled and within their quota,
and that attempts leave workers whose build the job no longer accepts.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.records import OptionsChanged
from mrcore.scheduler.spec import check_job
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.scheduler.spec import JobOptions
    from mrcore.testing.checkers.model import ActiveAttempt


class OptionsFollowed(ModelLaw):
    """Remembers the options of each job's last submission."""

    def __init__(self) -> None:
        self._submitted_options: dict[str, JobOptions] = {}  # excludes submissions that were lost in a crash

    def on_started(self, coordinator: Coordinator) -> None:
        """Reverts to the durable options, because later changes were lost with the previous coordinator."""
        self._submitted_options = {name: job.options for name, job in self.model.jobs.items() if not job.is_over}
        self._compare()

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Checks that the job allows another speculative attempt."""
        if not action.is_speculative:
            return
        model = self.model
        job = self.model.jobs[run.id.job]
        if not self._submitted_options[run.id.job].speculate:
            self.report_violation(f"a speculative attempt was started, although its job disables speculation: {action}")
        twins = model.attempts_by_task.get(run.id[:3], [])
        if len(twins) != 1 or twins[0].worker is run.worker:
            placements = [(twin.id, twin.worker.name) for twin in twins]
            self.report_violation(
                f"a speculative attempt needs one original on another worker, found {placements}: {action}"
            )
        speculative_count = sum(other.is_speculative and other.id.job == run.id.job for other in model.runs.values())
        if speculative_count >= max(1, job.running * self.cluster.scenario.config.speculation_percent // 100):
            self.report_violation(
                f"the speculation quota was exceeded, as {speculative_count} of {job.running} attempts are already "
                f"speculative: {action}"
            )

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that new options are journaled."""
        if not isinstance(event, events.JobSubmitted):
            return
        previous_options = self._submitted_options.get(event.job)
        job = self.model.jobs.get(event.job)
        if job is None:
            return
        if previous_options is None:
            self._submitted_options[event.job] = event.options
        elif (
            event.options != previous_options
            and not check_job(job.specs, event.options)
            and not self._was_over(event, actions)
        ):
            self._submitted_options[event.job] = event.options
            if AppendJournal(OptionsChanged(event.job, event.options)) not in actions:
                self.report_violation(f"the options of {event.job} changed, but were not journaled")
        self._compare()
        build = self._submitted_options[event.job].build
        active = [run for run in self.model.runs.values() if run.id.job == event.job and not run.is_stopping]
        if misplaced := [str(run.id) for run in active if build not in ("", run.worker.build)]:
            self.report_violation(
                f"{event.job} requires workers with {build}, but attempts {misplaced} run on other builds"
            )

    def _was_over(self, event: events.JobSubmitted, actions: Sequence[Action]) -> bool:
        """Returns whether the job had already ended before this submission."""
        return self.model.jobs[event.job].is_over and not any(isinstance(action, AppendJournal) for action in actions)

    def _compare(self) -> None:
        """Checks that the ledger has the submitted options of every running job."""
        jobs = self.model.scheduler.ledger.jobs
        for name, options in self._submitted_options.items():
            if name in jobs and not self.model.jobs[name].is_over and jobs[name].options != options:
                self.report_violation(f"{name} was submitted with {options}, but the ledger has {jobs[name].options}")
