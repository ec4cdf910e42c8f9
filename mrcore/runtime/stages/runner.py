"""Runs every stage in the same way: map tasks, then reduce tasks, then the assembly of the output.

The tasks depend on the stage's kind, whose ``driver.py`` has a subclass of :class:`StageTasks` (see
:mod:`mrcore.stages`). That subclass may also replace the planned execution with a faster one, such as a broadcast join.
"""

from __future__ import annotations

import functools

from mrcore import stages
from mrcore.base.notes import note
from mrcore.executors.base import Merge, Step
from mrcore.plan.physical.outputs import Lines, Runs
from mrcore.plan.physical.scans import Earlier, Shuffled
from mrcore.runtime.stages.joiner import PartJoiner
from mrcore.runtime.stages.reduce_ranges import KeyGroups, run_reduce_step, with_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Target, TaskResult, TaskSpec
    from mrcore.runtime.stages.plan_files import PlanFiles
    from mrcore.runtime.stages.reduce_ranges import Reduced
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.stage_steps import StageSteps

QUIET_PYTHON_ROWS_MAX = 1_000_000  # if more rows of a stage fall back to Python, which takes seconds, a note is shown


class StageRunner:
    """Runs the stages of one job.

    Attributes:
        plan_files: the files for tasks that run operators or user functions; None if the job has no such tasks.
        deferred_steps: maps a stage to the last step of the preceding window stage, whose work its own tasks must do.

    Raises:
        SerializationError: a user object cannot be pickled; the error names it.
    """

    def __init__(self, steps: StageSteps) -> None:
        self.steps = steps
        self.plan_files: PlanFiles | None = None
        self.deferred_steps: dict[int, Step] = {}
        self._tasks: dict[int, StageTasks] = {}
        if steps.graph.calls_user or any(stage.kind.may_run_python for stage in steps.graph.stages):
            from mrcore.runtime.stages import plan_files

            self.plan_files = plan_files.PlanFiles(steps)

    def close(self) -> None:
        """Breaks a reference cycle that would keep the plan and its cached files alive until garbage collection."""
        self._tasks.clear()

    def tasks(self, index: int) -> StageTasks:
        """Returns the tasks of a stage."""
        if index not in self._tasks:
            folder = self.steps.graph.stages[index].kind.folder
            tasks_class = getattr(stages.load(folder, "driver"), stages.KINDS[folder].driver)
            self._tasks[index] = tasks_class(self, index)
        return self._tasks[index]

    def run(self, index: int) -> int:
        """Runs a stage, and returns how many parts its result has."""
        sources = self.steps.graph.stages[index].sources
        if any(source.files_of is not None for source in sources):
            from mrcore.runtime.stages.intermediate_files import provide_files

            provide_files(self.steps, index)
        if any(source.sides for source in sources):
            from mrcore.runtime.stages.table_steps import provide_sides

            provide_sides(self.steps, index)
        tasks = self.tasks(index)
        earlier_steps = len(self.steps.counters.python_rows)
        parts = tasks.try_run_alternative()
        if parts is None:
            parts = self.run_as_planned(index)
        self.steps.clock.lap(tasks.last_phase)
        self._note_fallback(index, max(self.steps.counters.python_rows[earlier_steps:], default=0))
        return parts

    def _note_fallback(self, index: int, python_rows: int) -> None:
        """Shows a note with the cause and the remedy if many rows of a stage fell back to Python."""
        if python_rows <= QUIET_PYTHON_ROWS_MAX:
            return
        from mrcore.plan.physical.python_causes import fallback_cause

        cause = fallback_cause(self.steps.graph.stages[index])
        note(f"stage {index} ran in Python, which is many times slower, because {cause.reason}: {cause.remedy}")

    def run_as_planned(self, index: int) -> int:
        """Runs a stage with the shuffle that the plan gives it, or without one if it has none."""
        tasks = self.tasks(index)
        if tasks.stage.exchange is None:
            parts = tasks.run_without_shuffle()
        elif isinstance(tasks.stage.emit, Runs):  # the reduce tasks of later stages read the run files
            parts = tasks.run_maps_alone()
            tasks.count_maps(parts)
        else:
            maps, reduces, parts = tasks.run_own_shuffle() or tasks.run_shuffle()
            if tasks.has_map_tasks:
                tasks.count_maps(maps)
            self.steps.counters.add_reduces(reduces, native=tasks.is_native)
        return tasks.joiner.finish(parts)


class StageTasks:
    """Builds the task specs of one stage. The methods that run steps default to an ordinary shuffle.

    Attributes:
        last_phase: the phase name under which the time after the last map task is reported.
        is_native: the tasks report kernel counters, and a part is final as soon as its task finishes.
        has_plain_pieces: the pieces of a part file can be appended as they arrive, because they need no conversion.
    """

    last_phase = "reduce"
    is_native = True
    has_plain_pieces = False

    def __init__(self, runner: StageRunner, index: int) -> None:
        self.runner = runner
        self.steps = runner.steps
        self.graph = runner.steps.graph
        self.index = index
        self.stage = self.graph.stages[index]
        self.sources = list(self.stage.sources)
        self.delivery = runner.steps.deliveries.get(index)  # None unless this is a final stage

    # ---- task specs

    @property
    def reads_input(self) -> bool:
        """Whether the map tasks read the job's input, so that their bytes count towards its progress."""
        return any(not isinstance(source.read, Earlier) and source.files_of is None for source in self.sources)

    @property
    def counts_input(self) -> bool:
        """Whether the map tasks scan input or intermediate files, which ``records_in`` and ``bytes_in`` count."""
        return not all(isinstance(source.read, Earlier) for source in self.sources)

    @property
    def has_map_tasks(self) -> bool:
        """Whether the stage has map tasks of its own."""
        return not all(isinstance(source.read, Shuffled) for source in self.stage.sources)

    @property
    def earlier_runs(self) -> Sequence[MaterializedPart]:
        """The run files of a source that an earlier stage has already shuffled; empty if there is none."""
        for source in self.stage.sources:
            if isinstance(source.read, Shuffled):
                return self.steps.left.read_by(self.index, source.read.stage)
        return ()

    @property
    def writes_files(self) -> bool:
        """Whether tasks write the final part files directly, with no later concatenation or copy."""
        return self.delivery is not None and isinstance(self.stage.emit, Lines) and not self.stage.ordered

    @property
    def target(self) -> Target:
        """The output target of the stage's last tasks."""
        raise NotImplementedError

    @functools.cached_property
    def joiner(self) -> PartJoiner:
        """The joiner that builds the stage's output from its parts."""
        return PartJoiner(self.steps, self.index, self.target)

    def max_concurrent_tasks(self) -> int:
        """Returns the maximum number of tasks that can run concurrently, if this is the job's only stage."""
        sizing = self.steps.sizing
        return max([1, *[len(splits.tasks) for splits in sizing.splits.values()], *sizing.partitions.values()])

    def map_specs(self) -> list[TaskSpec]:
        """Returns the specs of the map tasks of a shuffle."""
        raise NotImplementedError

    def reduce_specs(self, runs: Sequence[MaterializedPart]) -> list[TaskSpec]:
        """Returns a reduce spec for each partition. The tasks read ``runs`` and the map outputs of their step."""
        raise NotImplementedError

    def reduce_half(self, specs: list[TaskSpec]) -> Merge:
        """Returns the reduce phase that follows a step's map tasks, given the specs of :meth:`reduce_specs`."""
        return Merge("reduce", len(specs), lambda maps: specs, is_known=True)

    def key_groups(self) -> KeyGroups | None:
        """Returns which keys must go to the same reduce task, or None if partitions must not be divided."""
        return KeyGroups()

    def count_maps(self, maps: Sequence[TaskResult]) -> None:
        """Adds the results of map tasks to the job's counters."""
        self.steps.counters.add_maps(maps, native=self.is_native, reads_input=self.counts_input)

    # ---- execution

    def run_in_threads(self) -> int | None:
        """Runs the stage without tasks and returns its part count; None if it must hand over to the workers."""
        raise NotImplementedError

    def try_run_alternative(self) -> int | None:
        """Runs the whole stage with an alternative strategy and returns its part count; None if none applies."""
        return None

    def run_without_shuffle(self) -> list[TaskResult]:
        """Runs map tasks that write the output directly, adds their counters, and returns the parts in input order."""
        raise NotImplementedError

    def run_own_shuffle(self) -> Reduced | None:
        """Runs the map and reduce tasks in a faster way than :meth:`run_shuffle`; returns None if there is none."""
        return None

    def run_maps_alone(self) -> list[TaskResult]:
        """Runs the map tasks of a shuffle as a step of their own."""
        specs = with_samples(self.steps, self.map_specs())
        maps, _ = self.steps.run(self.index, Step("map", specs, reads_input=self.reads_input, stays=True))
        return maps

    def run_shuffle(self) -> Reduced:
        """Runs the stage's map tasks, if it has any, and then its reduce tasks."""
        runs = self.earlier_runs
        specs = self.reduce_specs(runs)
        step = Step("reduce", specs)
        if self.has_map_tasks:
            step = Step("map", self.map_specs(), self.reduce_half(specs), reads_input=self.reads_input)
        # Reduce tasks that run Python may still skip too many records, so their parts wait until all are done.
        take = self.joiner.take if self.is_native else None
        return run_reduce_step(self, step, specs[0].target, take, runs=runs)
