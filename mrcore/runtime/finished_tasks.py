"""Counts a job's finished tasks and the time that they took, which decide whether a failed job keeps its work."""

from __future__ import annotations

import time

from mrcore.executors.job_events import AttemptBegan, AttemptEnded, TasksKept

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.executors.job_events import JobEvent


class FinishedTasks:
    """Reads a job's events.

    Attributes:
        seconds: the total duration of the attempts that this run has committed.
    """

    def __init__(self) -> None:
        self.seconds = 0.0
        self._committed = 0
        self._kept: dict[tuple[int, int], int] = {}  # the tasks from earlier runs, by step and phase
        self._began_s: dict[AttemptId, float] = {}  # of the running attempts

    @property
    def kept(self) -> int:
        """The number of tasks of earlier runs that this run has reused so far."""
        return sum(self._kept.values())

    @property
    def count(self) -> int:
        """The number of finished tasks, of this run and of earlier ones."""
        return self._committed + self.kept

    def read(self, event: JobEvent) -> None:
        """Updates the counts with one event."""
        match event:
            case AttemptBegan(attempt):
                self._began_s[attempt] = time.monotonic()
            case AttemptEnded(attempt):
                now_s = time.monotonic()
                began_s = self._began_s.pop(attempt, now_s)
                if event.outcome == "committed":
                    self._committed += 1
                    self.seconds += now_s - began_s
            case TasksKept(step, stage, tasks):
                self._kept[step, stage] = max(tasks, self._kept.get((step, stage), 0))
