"""Invariant: a failed task is retried after an exponential backoff, preferably on another worker.

During the backoff the task starts nowhere. For one lease period after that, it does not start on a worker where it
failed, if a large enough worker exists where it has not failed. The task also does not wait beyond its backoff.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.scheduler.task import WAITING
from mrcore.scheduler.worker import LIVE
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.testing.checkers.model import ActiveAttempt


class WaitsKept(ModelLaw):
    """Checks when, and on which worker, each failed task is retried."""

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Checks that the backoff is over, and that a task returns to a worker where it failed only if it must."""
        model = self.model
        task = run.id[:3]
        worker = run.worker.name
        if (wait_ns := model.waits.get(task, 0) - model.now_ns) > 0:
            self.report_violation(f"{run.id} was started {wait_ns:,} ns before the end of its task's backoff")
        excluded_until = model.excluded_workers.get(task, {})
        if excluded_until.get(worker, 0) <= model.now_ns:
            return
        memory = model.jobs[run.id.job].specs[run.id.stage].memory_bytes
        build = model.jobs[run.id.job].options.build
        workers = model.scheduler._core.workers
        alternatives = [
            name
            for name, other in model.workers.items()
            if name in workers
            and workers[name].state == LIVE
            and other.memory_bytes >= memory
            and excluded_until.get(name, 0) <= model.now_ns
            and build in ("", other.build)
        ]
        if alternatives:
            self.report_violation(
                f"{run.id} was started on {worker}, where its task just failed, although {alternatives} could run it"
            )

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks that no task keeps waiting after its backoff has ended."""
        if not isinstance(event, events.TimePassed):
            return
        jobs = self.model.scheduler._core.jobs
        for (name, stage, task), until_ns in self.model.waits.items():
            job = jobs.get(name)
            if until_ns <= self.model.now_ns and job is not None and job.stages[stage].tasks[task] == WAITING:
                self.report_violation(f"task {name}.{stage}.{task} is still waiting, although its backoff has ended")
