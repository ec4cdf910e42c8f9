"""The scheduler treats a job by the options of its last submission, from then on and in every later life.

Other laws check most options, because they go by the submitted ones: limits, waits, time-outs, shares. This law checks
that the options are journaled and in the ledger, that a job which wants no second attempts gets none, that any other
job gets no more than its share of them, and that attempts leave workers of a build that their job no longer wants.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.records import OptionsChanged
from mrcore.scheduler.spec import check_job
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.scheduler.spec import JobOptions
    from mrcore.testing.checkers.model import Run


class OptionsFollowed(Promise):
    """Remembers the options of each job's last submission."""

    def __init__(self) -> None:
        self._said: dict[str, JobOptions] = {}  # and not forgotten by a crash

    def on_started(self, coordinator: Coordinator) -> None:
        """Goes back to the durable options: others were lost with their coordinator."""
        self._said = {name: job.options for name, job in self.model.jobs.items() if not job.is_over}
        self._compare()

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """Checks that the job allows one more second attempt."""
        if not action.is_speculative:
            return
        model = self.model
        job = self.model.jobs[run.id.job]
        if not self._said[run.id.job].speculate:
            self.broken(f"the job disables speculative attempts: {action}")
        twins = model.of_task.get(run.id[:3], [])
        if len(twins) != 1 or twins[0].worker is run.worker:
            self.broken(f"{action} is the second of {[(twin.id, twin.worker.name) for twin in twins]}")
        seconds = sum(other.is_speculative and other.id.job == run.id.job for other in model.runs.values())
        if seconds >= max(1, job.running * self.cluster.scenario.config.speculation_percent // 100):
            self.broken(f"{seconds} of {job.running} attempts are speculative: {action}")

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that new options are journaled."""
        if not isinstance(event, of.JobSubmitted):
            return
        known = self._said.get(event.job)
        job = self.model.jobs.get(event.job)
        if job is None:
            return
        if known is None:
            self._said[event.job] = event.options
        elif event.options != known and not check_job(job.specs, event.options) and not self._was_over(event, actions):
            self._said[event.job] = event.options
            if AppendJournal(OptionsChanged(event.job, event.options)) not in actions:
                self.broken(f"the options of {event.job} changed, but were not journaled")
        self._compare()
        build = self._said[event.job].build
        left = [run for run in self.model.runs.values() if run.id.job == event.job and not run.is_stopping]
        if wrong := [str(run.id) for run in left if build not in ("", run.worker.build)]:
            self.broken(f"{event.job} wants workers of {build}, and {wrong} run elsewhere")

    def _was_over(self, event: of.JobSubmitted, actions: Sequence[Action]) -> bool:
        """Whether the job had ended before."""
        return self.model.jobs[event.job].is_over and not any(isinstance(action, AppendJournal) for action in actions)

    def _compare(self) -> None:
        jobs = self.model.scheduler.ledger.jobs
        for name, options in self._said.items():
            if name in jobs and not self.model.jobs[name].is_over and jobs[name].options != options:
                self.broken(f"{name} is to be treated by {options}, and the ledger has {jobs[name].options}")
