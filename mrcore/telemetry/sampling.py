"""Gathers the attempts of each task, and decides which tasks get spans.

The first ``ALL_TASKS`` tasks that end all do. Of later ones, each does that had a failed or lost attempt, and so do the
``SLOWEST`` that took longest. Nobody knows the slowest before the job has ended, so they are the only ones that wait.
The choice depends on nothing but the events, so a running job and its record come to the same.
"""

from __future__ import annotations

import heapq
from collections import OrderedDict

from mrcore.storage.job_history.history_timeline import COMMITTED, TimelineReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.job_history.history_timeline import Attempt

ALL_TASKS = 10_000
SLOWEST = 1_000
WAITING_MAX = 10_000
"""Tasks that are kept while they wait for their next attempt. Beyond them, that attempt begins a span of its own."""
ATTEMPTS_MAX = 100  # of a task's span; the same for further ones
# of a task
NOTES_MAX = 16
NOTE_LETTERS = 256
FAILED = ("failed", "lost")


class Task:
    """The attempts of a task, until one is committed and none runs.

    Attributes:
        notes: the attempt, time, kind and text of the first things that its functions said.
    """

    __slots__ = ("attempts", "end_ns", "has_failed", "is_committed", "notes", "running")

    def __init__(self) -> None:
        self.attempts: list[Attempt] = []
        self.notes: tuple[tuple[Attempt, int, str, str], ...] = ()
        self.running = 0
        self.end_ns = 0
        self.is_committed = False
        self.has_failed = False


class TaskSampler(TimelineReader):
    """See the module.

    Args:
        take: gets each task that is to have spans, when it has ended. Nothing changes the task afterwards.

    Attributes:
        tasks: how many have ended.
        left_out: by the key of a stage, how many of its tasks get no spans.
    """

    def __init__(self, take: Callable[[Task], None]) -> None:
        self._take = take
        self.tasks = 0
        self.left_out: dict[str, int] = {}
        self._running: dict[str, Task] = {}
        self._waiting: OrderedDict[str, Task] = OrderedDict()
        self._slowest: list[tuple[int, int, Task]] = []  # a heap

    def on_start(self, attempt: Attempt) -> None:
        """Adds the attempt to its task."""
        name = attempt.key.rpartition(".")[0]
        task = self._running.get(name) or self._waiting.pop(name, None) or Task()
        self._running[name] = task
        task.attempts.append(attempt)
        task.running += 1

    def on_end(self, attempt: Attempt) -> None:
        """Ends the task, unless a twin still runs or another attempt has to follow."""
        name = attempt.key.rpartition(".")[0]
        if (task := self._running.get(name)) is None:  # an interrupt has come while it started
            return
        task.running = task.running - 1
        task.end_ns = attempt.end_ns
        task.is_committed |= attempt.outcome == COMMITTED
        task.has_failed |= attempt.outcome in FAILED
        if task.running:
            return
        del self._running[name]
        if task.is_committed or len(task.attempts) >= ATTEMPTS_MAX:
            self._choose(task)
            return
        self._waiting[name] = task
        if len(self._waiting) > WAITING_MAX:
            self._choose(self._waiting.popitem(last=False)[1])

    def on_late_commit(self, task: str) -> None:
        """Ends the task, unless an attempt of it runs."""
        if (found := self._running.get(task) or self._waiting.pop(task, None)) is not None:
            found.is_committed = True
            if not found.running:
                self._choose(found)

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Keeps the beginning of what a function says. What it prints stays in the history."""
        if attempt is not None and kind != "printed":
            task = self._running[attempt.key.rpartition(".")[0]]
            if len(task.notes) < NOTES_MAX:
                task.notes += ((attempt, t_ns, kind[:NOTE_LETTERS], text[:NOTE_LETTERS]),)

    def finish(self) -> None:
        """Gives out the tasks that were never committed, and the slowest. No attempt may run."""
        while self._waiting:
            self._choose(self._waiting.popitem(last=False)[1])
        slowest = self._slowest
        self._slowest = []
        for _, _, task in sorted(slowest, reverse=True):
            self._take(task)

    def _choose(self, task: Task) -> None:
        self.tasks += 1
        if self.tasks <= ALL_TASKS or task.has_failed:
            self._take(task)
            return
        entry = task.end_ns - task.attempts[0].start_ns, self.tasks, task
        if len(self._slowest) < SLOWEST:
            heapq.heappush(self._slowest, entry)
        else:
            stage = heapq.heappushpop(self._slowest, entry)[2].attempts[0].stage.key
            self.left_out[stage] = self.left_out.get(stage, 0) + 1
