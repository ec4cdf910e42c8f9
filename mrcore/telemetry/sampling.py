"""Groups attempts by task, and samples the tasks that get spans.

The first ``ALL_TASKS`` tasks to end all get spans. Among later tasks, those with a failed or lost attempt do, and so do
the ``SLOWEST`` longest. The slowest are known only when the job ends, so only they are held back. The sample depends
only on the events, so a live job and its record give the same result.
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
"""The most tasks kept while they await a retry. If a task is evicted, its retry starts a new task span."""
ATTEMPTS_MAX = 100  # per task span; further attempts start a new span
# per task
NOTES_MAX = 16
NOTE_LETTERS = 256
FAILED = ("failed", "lost")


class Task:
    """The attempts of a task, collected until one is committed and none is running.

    Attributes:
        notes: (attempt, time, kind, text) of the first messages from its user functions.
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
    """Selects the tasks that get spans: the first, the failed and the slowest.

    Args:
        take: called with each selected task after it has ended. The task does not change afterwards.

    Attributes:
        tasks: the number of tasks that have ended.
        left_out: the number of tasks without spans, by stage key.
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
        """Ends the attempt's task, unless another attempt is still running or a retry must follow."""
        name = attempt.key.rpartition(".")[0]
        if (task := self._running.get(name)) is None:  # on_start was interrupted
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
        """Marks the task as committed, and ends it unless one of its attempts is running."""
        if (tracked_task := self._running.get(task) or self._waiting.pop(task, None)) is not None:
            tracked_task.is_committed = True
            if not tracked_task.running:
                self._choose(tracked_task)

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Keeps the start of a user function's message. Printed output is skipped; it stays in the history."""
        if attempt is not None and kind != "printed":
            task = self._running[attempt.key.rpartition(".")[0]]
            if len(task.notes) < NOTES_MAX:
                task.notes += ((attempt, t_ns, kind[:NOTE_LETTERS], text[:NOTE_LETTERS]),)

    def finish(self) -> None:
        """Emits the tasks that were never committed, and the slowest tasks. No attempt may be running."""
        while self._waiting:
            self._choose(self._waiting.popitem(last=False)[1])
        slowest = self._slowest
        self._slowest = []
        for _, _, task in sorted(slowest, reverse=True):
            self._take(task)

    def _choose(self, task: Task) -> None:
        """Decides whether an ended task is included in the trace.

        The first ``ALL_TASKS`` tasks, and all tasks that had a failure, are emitted at once. Of the others, the
        ``SLOWEST`` longest are kept in a heap until the job ends, and the rest are only counted.
        """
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
