"""The scheduler gives a free slot to the job that holds the least for its weight, and leaves no slot idle.

Jobs that hold equally many take turns. While one of them waits, another one is served at most once, and once more for
each time that its weight is that of the first.

The law judges only tasks that could start at once wherever they fit: all their inputs are committed, and none of their
attempts has failed. A task whose input is on a host may wait for that one. Any other does not wait behind a job that
holds more for its weight, nor, when time passes, while a worker has room for it. No worker gets more than it has room
for, or a task of a job that wants another build.
"""

from __future__ import annotations

from collections import Counter

from mrcore.scheduler import events as of
from mrcore.scheduler.records import OptionsChanged
from mrcore.scheduler.stage import OPEN
from mrcore.scheduler.task import PENDING
from mrcore.scheduler.worker import LIVE
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.scheduler.actions import Action, StartAttempt
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.scheduler.spec import StageSpec
    from mrcore.testing.checkers.model import Run, Worker


class FairShares(Promise):
    """Notes what each job held when a slot was given away, and looks at who is left."""

    def __init__(self) -> None:
        self._given: list[tuple[str, Worker, tuple[int, int, int], dict[str, float]]] = []
        self._weights: dict[str, int] = {}  # of jobs when they were last served
        self._life: Scheduler | None = None
        self._passed: dict[str, Counter[str]] = {}  # by job that waits: how often others were served in its place

    def on_decided(self, record: Record, event: of.Event) -> None:
        """A job of another weight counts anew."""
        if isinstance(record, OptionsChanged):
            for passed in self._passed.values():
                passed.pop(record.job, None)

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """Checks that the worker has room, and notes the share of every job."""
        spec = self._spec(run)
        room = self._room(run.worker)
        if not _fits(spec, room):
            self.broken(f"{run.worker.name} has {room} left of slots, memory and processors: {action}")
        if not self._suits(run.id.job, run.worker):
            self.broken(f"{run.worker.name} is of {run.worker.build}, and the job wants another: {action}")
        if not action.is_speculative:
            running = [(name, job) for name, job in self.model.jobs.items() if not job.is_over]
            if len(running) > 1:
                shares = {name: job.running / job.options.weight for name, job in running}
                self._given.append((run.id.job, run.worker, room, shares))

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks that no job with a smaller share still has a task that fits where a slot was given away."""
        is_tick = isinstance(event, of.TimePassed)
        if not self._given and not is_tick:
            return
        if self._life is not self.model.scheduler:  # a new one begins with new turns
            self._life = self.model.scheduler
            self._passed.clear()
            self._weights.clear()
        left = list(self._left())
        for given, worker, room, shares in self._given:
            self._passed.pop(given, None)
            self._weights[given] = self.model.jobs[given].options.weight
            waiting = {name for name, spec in left if _fits(spec, room) and self._suits(name, worker)}
            for name in sorted(waiting & shares.keys() - {given}):
                if shares[name] < shares[given]:
                    said = f"{shares[given]:g} for its weight, and {name}, which holds {shares[name]:g}"
                    self.broken(f"{given} gets a slot of {worker.name} and holds {said}, could use it")
                if shares[name] == shares[given]:
                    self._check_turn(name, given)
        if is_tick:
            self._check_idle(left)
        self._given.clear()

    def _check_turn(self, name: str, given: str) -> None:
        """Counts that a job was served in the place of another one that holds as many."""
        passed = self._passed.setdefault(name, Counter())
        passed[given] += 1
        before = self._weights.get(name, 1)
        weight = self._weights[given]
        if (passed[given] - 1) * before > weight:
            self.broken(f"{given} is served {passed[given]} times, and {name}, which holds as many, waits")

    def _left(self) -> Iterator[tuple[str, StageSpec]]:
        """Stages with a task that could be started anywhere."""
        model = self.model
        for name, job in model.scheduler._core.jobs.items():
            for stage in job.stages:
                if stage.pending and stage.state == OPEN and model.jobs[name].has_inputs(stage.index):
                    for task, state in enumerate(stage.tasks):
                        hosts = stage.spec.hosts and stage.spec.hosts[task]
                        if state == PENDING and not hosts and (name, stage.index, task) not in model.kept:
                            yield name, stage.spec
                            break

    def _check_idle(self, left: list[tuple[str, StageSpec]]) -> None:
        known = self.model.scheduler._core.workers
        for name, worker in self.model.workers.items():
            if name in known and known[name].state == LIVE and known[name].generation == worker.generation:
                room = self._room(worker)
                for job, spec in left:
                    if _fits(spec, room) and self._suits(job, worker):
                        self.broken(f"{name} has {room} left of slots, memory and processors, and {job} a task for it")

    def _suits(self, job: str, worker: Worker) -> bool:
        return self.model.jobs[job].options.build in ("", worker.build)

    def _room(self, worker: Worker) -> tuple[int, int, int]:
        specs = [self._spec(run) for run in worker.runs.values()]
        return (
            worker.slots - len(specs),
            worker.memory_bytes - sum(spec.memory_bytes for spec in specs),
            worker.cpu_milli - sum(spec.cpu_milli for spec in specs),
        )

    def _spec(self, run: Run) -> StageSpec:
        return self.model.jobs[run.id.job].specs[run.id.stage]


def _fits(spec: StageSpec, room: tuple[int, int, int]) -> bool:
    slots, memory_bytes, cpu_milli = room
    return slots > 0 and memory_bytes >= spec.memory_bytes and cpu_milli >= spec.cpu_milli
