"""Runs stages with Python functions."""

from __future__ import annotations

import functools

from msgspec.structs import replace

from mrcore.engine.spec import PartWrite
from mrcore.executors.base import Merge, Step
from mrcore.plan.physical.stages import Earlier, Runs, Stored
from mrcore.runtime.stages.joiner import PartJoiner
from mrcore.runtime.stages.left_parts import LeftPart
from mrcore.runtime.stages.merged_parts import sampled_for_merge
from mrcore.runtime.stages.python_tasks import PythonTasks
from mrcore.runtime.stages.reduce_ranges import run_reduce_step, with_samples
from mrcore.runtime.stages.slow_functions import expected_input_bytes, split_advice

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Target, TaskResult, TaskSpec
    from mrcore.plan.physical.stages import Stage
    from mrcore.runtime.stages.join_stages import JoinStages
    from mrcore.runtime.stages.stage_steps import StageSteps


class PythonStages:
    """Runs the Python stages of a job, one after the other. The constructor writes their programs and items.

    Raises:
        SerializationError: something cannot be pickled; the error names it.
    """

    def __init__(self, steps: StageSteps) -> None:
        self._steps, self._graph = steps, steps.graph
        work, disk = steps.execution.work, steps.execution.disk
        self.tasks = PythonTasks(steps.graph, steps.options, steps.sizing, steps.grant, work, disk, steps.left)
        steps.execution.control.meter.expect(expected_input_bytes(steps.sizing))

    def run(self, index: int) -> int:
        """Runs a stage; returns how many parts it made."""
        stage = self._graph.stages[index]
        if any(source.sides for source in stage.sources):
            from mrcore.runtime.stages.table_steps import provide_sides

            provide_sides(self._steps, index)
        self._steps.execution.control.slow_advice = ""
        is_join = any(source.chain.key is not None and source.chain.key.is_of_join for source in stage.sources)
        return self._joins.run(index, self._run_as_planned) if is_join else self._run_as_planned(index)

    @functools.cached_property
    def _joins(self) -> JoinStages:
        from mrcore.runtime.stages.join_stages import JoinStages

        return JoinStages(self._steps, self.tasks)

    def _run_as_planned(self, index: int) -> int:
        steps, stage = self._steps, self._graph.stages[index]
        read = stage.sources[0].read
        if isinstance(read, Stored) and read.columns:  # the only source of the stage
            steps.left.put(index, [
                LeftPart(one.path, one.size, one.payload, raw_bytes=one.raw_bytes, is_cached=True, rows=one.rows)
                for one in read.parts
            ])  # fmt: skip
            return 0
        reads_input = any(not isinstance(source.read, Earlier) for source in self.tasks.sources(index))
        if stage.exchange is None:
            target = self.tasks.map_target(index, 1, stage.limit)
            parts = self._run_maps(index, stage, reads_input=reads_input)
        elif isinstance(stage.emit, Runs):  # later stages merge these run files
            partitions = self.tasks.partitions(index)
            target = self.tasks.map_target(index, partitions)
            specs = with_samples(steps, self.tasks.map_specs(index, partitions))
            self._prepare_advice(specs, reads_input=reads_input)
            parts, _ = steps.run(index, Step("map", specs, reads_input=reads_input))
            self._count_maps(parts, reads_input=reads_input)
        else:
            partitions = self.tasks.partitions(index)
            target = self.tasks.reduce_specs(index, partitions)[0].target
            parts = self._shuffle_and_reduce(index, partitions, reads_input=reads_input)
        return PartJoiner(steps, index, target).finish(parts)

    def _shuffle_and_reduce(self, index: int, partitions: int, *, reads_input: bool) -> list[TaskResult]:
        """Runs both halves of a stage; returns its parts."""
        steps, tasks = self._steps, self.tasks
        template = sampled_for_merge(steps, index, with_samples(steps, tasks.reduce_specs(index, partitions)))

        def guess(maps: Sequence[TaskResult]) -> list[TaskSpec] | None:  # all keys have the type of the first
            return tasks.with_key_type(index, template, maps) if tasks.has_key_type(index, maps) else None

        merge = Merge("reduce", partitions, lambda maps: tasks.with_key_type(index, template, maps), guess=guess)
        step = Step("map", tasks.map_specs(index, partitions), merge, reads_input=reads_input)
        self._prepare_advice(step.tasks, reads_input=reads_input)
        reduced = run_reduce_step(steps, index, step, template[0].target, runs=tasks.shuffled(index))
        again = {spec.task for spec in step.tasks if tasks.reads_written(index, spec)}  # whose input is counted already
        maps = [replace(one, bytes_in=0, records_in=0) if one.task in again else one for one in reduced.maps]
        self._count_maps(maps, reads_input=reads_input)
        steps.counters.add_reduces(reduced.tasks, native=False)
        return reduced.parts

    def _prepare_advice(self, specs: Sequence[TaskSpec], *, reads_input: bool) -> None:
        """Sets what the user is told if the functions in these map tasks are slow. ``--split`` divides only inputs."""
        if reads_input and self._steps.options.split is None:
            self._steps.execution.control.slow_advice = split_advice(specs, self._steps.sizing.slots)

    def _count_maps(self, maps: Sequence[TaskResult], *, reads_input: bool) -> None:
        self._steps.check_skipped(maps)
        self._steps.counters.add_maps(maps, native=False, reads_input=reads_input)

    def _run_maps(self, index: int, stage: Stage, *, reads_input: bool) -> list[TaskResult]:
        """Runs a stage whose map tasks write its output; returns the parts in the order of what the tasks read."""
        limit = stage.limit
        specs = self.tasks.map_specs(index, 1, limit)
        if len(specs) < self._steps.sizing.slots and not stage.partition_by:
            from mrcore.runtime.stages.divided_splits import divide_splits

            if (groups := divide_splits(self._steps, index, specs)) is not None:
                return self._run_divided(index, groups, specs[0].target)
        if limit is None:
            self._prepare_advice(specs, reads_input=reads_input)
        found: list[TaskResult] = []
        first = 0
        only = not self._steps.execution.is_resumable  # mrcore 0.9.0 ran all tasks of such a job in one step
        while first < len(specs):  # with a limit, a few tasks may make enough
            many = len(specs) if limit is None or not only else max(1, first)
            found += self._steps.run(index, Step("map", specs[first : first + many], reads_input=reads_input))[0]
            first += many
            if limit is not None and sum(part.records_out for part in found) >= limit:
                break
        self._steps.check_skipped(found)
        self._steps.counters.add_maps(found, native=False, reads_input=reads_input)
        return found

    def _run_divided(self, index: int, groups: Sequence[Sequence[TaskSpec]], target: Target) -> list[TaskResult]:
        """Runs several map tasks for each part; returns the parts, or the pieces of an ordered result."""
        steps, is_joined = self._steps, not self._graph.stages[index].ordered
        specs = [spec for group in groups for spec in group]
        self._prepare_advice(specs, reads_input=True)
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        pieces, _ = steps.run(index, Step("map", specs, reads_input=True, is_interim=is_joined))
        steps.counters.add_maps(pieces, native=False, reads_input=True)
        if not is_joined:
            return pieces
        assert isinstance(target, PartWrite)
        return steps.join(index, [[pieces[spec.task] for spec in group] for group in groups], target)
