"""The second half of a step on a cluster, which begins as soon as somebody can guess its specs.

Its tasks then take slots that no task of the first half wants, and fetch while the first half runs. A guess that was
wrong is thrown away. The two have different names, and the job's folder says which one is right, so that a later run
does not take the other one.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.job_runs import JobRuns
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.base import Merge
    from mrcore.executors.local.step_tasks import StepTasks


class SecondHalf:
    """See the module.

    Args:
        merge: what it is.
        number: of the step.
        runs: have its name, and note which of its names is the right one.
        first: the name of the first half; empty: it has no tasks.
        begin: submits it under a name.
        give_up: ends it if the guess was wrong.

    Attributes:
        tasks: what its results come to; None: it has not begun.
    """

    def __init__(
        self,
        merge: Merge,
        number: int,
        runs: JobRuns,
        first: str,
        begin: Callable[[str, Merge, Sequence[TaskSpec], str], StepTasks | None],
        give_up: Callable[[StepTasks], None],
    ) -> None:
        self._merge = merge
        self._number = number
        self._runs = runs
        self._first = first
        self._begin = begin
        self._give_up = give_up
        self._name = runs.name(number, 1)
        self._guessed: Sequence[TaskSpec] | None = None
        self.tasks: StepTasks | None = None
        if first:
            self.guess(())

    def guess(self, results: Sequence[TaskResult]) -> None:
        """Begins it if that has not happened, and if some results of the first half are enough for a guess."""
        if self._guessed is not None:
            return
        merge = self._merge
        self._guessed = (merge.specs if merge.is_known else merge.guess)(results)
        if self._guessed is not None:
            self.tasks = self._begin(self._name, merge, self._guessed, self._first)
            if merge.is_known:  # a driver that dies now need not come back for the cluster to be right
                self._runs.choose(self._number, self._name)

    def settle(self, results: Sequence[TaskResult]) -> StepTasks | None:
        """Returns what its results come to, begun with the right specs, from all results of the first half."""
        specs = self._merge.specs(results)
        if specs != self._guessed:
            if self.tasks is not None:
                self._give_up(self.tasks)
                self._name = self._runs.name(self._number, 2)
            self.tasks = self._begin(self._name, self._merge, specs, self._first)
        self._runs.choose(self._number, self._name)
        return self.tasks
