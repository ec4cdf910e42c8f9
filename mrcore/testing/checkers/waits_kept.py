"""A task that failed waits before the next attempt, twice as long each time, and then starts on another worker.

During the back-off the scheduler starts the task nowhere. For the time of a lease after that, it does not start it on
the worker where it failed, if there is another worker that is large enough and on which it did not fail. The task does
not wait for longer either.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.scheduler.task import WAITING
from mrcore.scheduler.worker import LIVE
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.testing.checkers.model import Run


class WaitsKept(Promise):
    """Checks the time and the place of each attempt."""

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """Checks that the back-off is over, and that no other worker could take the task."""
        model = self.model
        task = run.id[:3]
        worker = run.worker.name
        if (wait_ns := model.waits.get(task, 0) - model.now_ns) > 0:
            self.broken(f"{run.id} is started, and its task failed and is to wait for {wait_ns:,} ns more")
        kept = model.kept.get(task, {})
        if kept.get(worker, 0) <= model.now_ns:
            return
        memory = model.jobs[run.id.job].specs[run.id.stage].memory_bytes
        build = model.jobs[run.id.job].options.build
        known = model.scheduler._core.workers
        others = [
            name
            for name, other in model.workers.items()
            if name in known
            and known[name].state == LIVE
            and other.memory_bytes >= memory
            and kept.get(name, 0) <= model.now_ns
            and build in ("", other.build)
        ]
        if others:
            self.broken(f"{run.id} is started on {worker}, where its task has just failed, and there are {others}")

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that no task waits after its time."""
        if not isinstance(event, of.TimePassed):
            return
        jobs = self.model.scheduler._core.jobs
        for (name, stage, task), until_ns in self.model.waits.items():
            job = jobs.get(name)
            if until_ns <= self.model.now_ns and job is not None and job.stages[stage].tasks[task] == WAITING:
                self.broken(f"{name}.{stage}.{task} still waits, and its time is over")
