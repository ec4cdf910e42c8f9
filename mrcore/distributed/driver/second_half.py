"""Starts the merge (the second half) of a cluster step early, as soon as its specs can be guessed.

The merge tasks then use slots that no map task needs, and fetch their inputs while the map tasks run. If the guess
turns out wrong, the merge is discarded and restarted under another name. The job's directory records the valid name, so
that a later run does not resume the wrong merge.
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
    """Submits a step's merge tasks speculatively, and resubmits them if the guessed specs were wrong.

    Args:
        merge: computes or guesses the specs of the merge tasks.
        number: the step's number.
        runs: names the merge, and records which name is valid.
        first: the cluster name of the map tasks, or empty if there are none.
        begin: submits the merge under a name.
        give_up: ends a merge that was guessed wrongly.

    Attributes:
        tasks: receives the merge's results, or None if the merge has not started.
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
        self._discard = give_up
        self._name = runs.name(number, 1)
        self._guessed: Sequence[TaskSpec] | None = None
        self.tasks: StepTasks | None = None
        if first:
            self.guess(())

    def guess(self, results: Sequence[TaskResult]) -> None:
        """Starts the merge, unless it has started or the map results so far are not enough to guess its specs."""
        if self._guessed is not None:
            return
        merge = self._merge
        self._guessed = (merge.specs if merge.is_known else merge.guess)(results)
        if self._guessed is not None:
            self.tasks = self._begin(self._name, merge, self._guessed, self._first)
            if merge.is_known:  # the specs are certain, so the merge stays valid even if the driver dies now
                self._runs.record_valid_merge(self._number, self._name)

    def finalize(self, results: Sequence[TaskResult]) -> StepTasks | None:
        """Computes the final specs from all map results, restarts the merge if needed, and returns its tasks."""
        specs = self._merge.specs(results)
        if specs != self._guessed:
            if self.tasks is not None:
                self._discard(self.tasks)
                self._name = self._runs.name(self._number, 2)
            self.tasks = self._begin(self._name, self._merge, specs, self._first)
        self._runs.record_valid_merge(self._number, self._name)
        return self.tasks
