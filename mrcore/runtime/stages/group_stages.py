"""Runs stages that group the rows of files in native code."""

from __future__ import annotations

import os

from msgspec.structs import replace

from mrcore.engine.row_spec import Pieces
from mrcore.engine.spec import (
    FindSessions,
    GroupRows,
    NumberOnly,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    Span,
    TaskSpec,
)
from mrcore.executors.base import Merge, Step
from mrcore.plan.physical.partitions import decides_parts, shuffle_of
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.stages import LeftRows, Lines, Rows, Shuffled
from mrcore.runtime.stages.joiner import PartJoiner
from mrcore.runtime.stages.reduce_ranges import run_reduce_step, with_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import Operator, Target, TaskResult
    from mrcore.plan.physical.stages import Stage
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.reduce_ranges import Reduced
    from mrcore.runtime.stages.stage_steps import StageSteps

    Take = Callable[[TaskResult], None]


class GroupStages:
    """Runs the stages of a job that group rows, one after the other."""

    def __init__(self, steps: StageSteps) -> None:
        self._steps, self._graph = steps, steps.graph

    def run(self, index: int) -> int:
        """Runs a stage; returns how many parts it made."""
        steps = self._steps
        read = self._graph.stages[index].sources[0].read
        joiner = PartJoiner(steps, index, self._reduce_specs(index, 1)[0].target)
        take = joiner.take
        if self._graph.stages[index].sources[0].sides:
            from mrcore.runtime.stages.table_steps import provide_sides

            provide_sides(steps, index)
        if (parts := self._group_in_place(index)) is not None:
            tasks: list[TaskResult] = []
        elif isinstance(read, Shuffled) and self._deferred(index) is None:  # the rows were grouped where they were made
            runs = steps.left.read_by(index, read.stage)
            partitions, _ = self._partitions(index)
            names = tuple([os.path.basename(run.path) for run in runs])
            specs = self._reduce_specs(index, partitions, names=names)
            _, tasks, parts = run_reduce_step(steps, index, Step("reduce", specs), specs[0].target, take, runs=runs)
        else:
            maps, tasks, parts = self._shuffle_and_merge(index, take)
            if self._reads_input(index):
                steps.counters.add_row_maps(maps)
            else:
                steps.counters.add_maps(maps, native=True, reads_input=False)
        steps.counters.add_reduces(tasks, native=True)
        return joiner.finish(parts)

    def _group_in_place(self, index: int) -> list[TaskResult] | None:
        """Runs a stage without its shuffle, if its rows are partitioned by the key; returns its parts."""
        stage = self._graph.stages[index]
        if stage.exchange is None or not stage.exchange.is_optional or stage.left_columns is None:
            return None
        from mrcore.runtime.stages.partitioned_groups import run_in_place
        from mrcore.runtime.stages.pipelines import stored_rows

        rows, read, left = self._deferred(index), stage.sources[0].read, self._steps.left
        if rows is None and isinstance(read, LeftRows):
            rows = stored_rows(left.read_by(index, read.stage), read.columns, read.stage)
            rows = rows.then(read.steps, left.tables.get((index, 0), ()))
        return rows and run_in_place(self._steps, index, rows, self._reduce_specs(index, 1)[0])

    def _shuffle_and_merge(self, index: int, take: Take | None) -> Reduced:
        from mrcore.runtime.stages.csv_splits import confirmed, count_verified

        steps = self._steps
        partitions, splitters = self._partitions(index)
        compress = steps.sizing.compresses_buckets(steps.options)
        specs = self._map_specs(index, ShuffleWrite(partitions, splitters, compress=compress))
        reduces = self._reduce_specs(index, partitions)

        def run(*, may_guess: bool) -> Reduced:
            def reduce_specs(maps: Sequence[TaskResult]) -> list[TaskSpec]:
                if not may_guess or (count_verified(specs, maps) == len(maps) and not maps[-1].doubt):
                    steps.check_skipped(maps)
                    return reduces
                return [replace(spec, target=NumberOnly()) for spec in reduces]  # without a target, tasks do nothing

            def take_wanted(part: TaskResult) -> None:
                if take is not None and not part.doubt:
                    take(part)

            merge = Merge("reduce", partitions, reduce_specs, guess=lambda maps: reduces)
            step = Step("map", specs, merge, reads_input=self._reads_input(index))
            return run_reduce_step(steps, index, step, reduces[0].target, take_wanted, may_guess=may_guess)

        # The rows of a wrong guess would count against the limit of skipped rows.
        if specs and specs[0].unaligned_rows is not None and not steps.options.retries.skip_bad:
            reduced = run(may_guess=True)
            if not reduced.parts[0].doubt:
                return reduced
            maps = reduced.maps
            count = count_verified(specs, maps) if len(maps) == len(specs) else 0  # a journal may know only some
            if count and maps[count - 1].doubt:
                steps.run(index, Step("map", [confirmed(specs[count - 1], maps[count - 1])]))
        return run(may_guess=False)

    def _deferred(self, index: int) -> Pipeline | None:
        """Returns what map tasks read and do before they group, if a broadcast join has left its work to them."""
        read, left = self._graph.stages[index].sources[0].read, self._steps.left
        rows = left.deferred(read.stage) if isinstance(read, LeftRows | Shuffled) else None
        if rows is None or not isinstance(read, LeftRows):
            return rows
        from mrcore.plan.physical.adaptive_joins import selection_of

        return rows.then((selection_of(read.columns), *read.steps), left.tables.get((index, 0), ()))

    def _reads_input(self, index: int) -> bool:
        rows = self._deferred(index)
        return isinstance(self._graph.stages[index].sources[0].read, Rows) if rows is None else rows.reads_input

    def _tasks(self, index: int) -> Sequence[tuple[Span, ...]]:
        """Returns what each map task reads: spans of input files, or of the output of an earlier stage."""
        read = self._graph.stages[index].sources[0].read
        if not isinstance(read, LeftRows):
            return self._steps.sizing.splits[index, 0].tasks
        from mrcore.runtime.stages.left_splits import split_rows

        parts, source = self._steps.left.read_by(index, read.stage), self._graph.stages[index].sources[0]
        return split_rows(parts, self._graph, index, source, self._steps.sizing.slots)

    def _partitions(self, index: int) -> tuple[int, tuple[bytes, ...] | None]:
        """Returns the number of partitions, and the keys at which they begin if they are ranges, else None."""
        stage, sizing = self._graph.stages[index], self._steps.sizing
        partitions = sizing.partitions[index]
        if stage.exchange is None or stage.exchange.by != "range":
            return partitions, None
        if partitions == 1:
            return 1, ()
        from mrcore.engine.shuffle.row_sampling import RowKeys, SampledFile
        from mrcore.executors.local.asking import find_splitters

        read, grouping = stage.sources[0].read, stage.grouping
        assert isinstance(read, Rows) and grouping is not None
        sides, folder = self._steps.left.sides(index, 0), self._steps.execution.work.path
        self._steps.executor.fetch([os.path.join(folder, span.path) for side in sides for span in side.spans])
        rows = RowSource((), read.form, read.columns, skips=1 << 30, steps=read.steps, sides=sides)
        files = tuple([SampledFile(*source) for source in sizing.splits[index, 0].inputs])
        splitters = find_splitters(
            RowKeys(files, partitions, rows, grouping, memory=self._steps.grant.memory, folder=folder)
        )
        return len(splitters) + 1, splitters

    def _map_specs(self, index: int, target: ShuffleWrite) -> list[TaskSpec]:
        stage, steps = self._graph.stages[index], self._steps
        read, grouping, grant = stage.sources[0].read, stage.grouping, steps.grant
        assert grouping is not None
        skips, operator = steps.options.retries.skip_bad, GroupRows(grouping)
        if (joined := self._deferred(index)) is not None:
            return [
                TaskSpec(task, replace(source, skips=skips), (operator,), target, grant.memory, grant.survives)
                for task, source in enumerate(joined.sources(steps.sizing.slots))
            ]
        assert isinstance(read, Rows | LeftRows)
        sides, where = steps.left.sides(index, 0), conditions_on(stage.sources[0])
        rows = RowSource(
            (), read.form, read.columns, skips=skips, steps=read.steps, sides=sides, where=where,
            sample=read.sample if isinstance(read, Rows) else None,
        )  # fmt: skip
        return [
            TaskSpec(task, replace(rows, spans=spans), (operator,), target, grant.memory, grant.survives)
            for task, spans in enumerate(self._tasks(index))
        ]

    def _reduce_specs(self, index: int, partitions: int, *, names: tuple[bytes, ...] = ()) -> list[TaskSpec]:
        stage, target = self._graph.stages[index], PartWrite("typed lines")
        grouping = stage.grouping
        assert grouping is not None
        if stage.left_columns is not None:
            target = PartWrite(columns=stage.left_columns, measures_text=decides_parts(self._graph, index))
        elif isinstance(stage.emit, Lines):  # a result in one piece gets its head from the delivery
            head = b"" if stage.ordered else stage.emit.head
            is_result = not stage.ordered and index in self._graph.ends
            target = PartWrite(stage.emit.format, is_result, head=head, table=stage.table, text=stage.part_options)
        to: Target = target
        operators: tuple[Operator, ...] = (GroupRows(grouping),)
        if stage.lines is not None and stage.lines.grouped is not None:
            (reader,) = self._graph.readers[index]
            to = ShuffleWrite(*shuffle_of(self._graph.stages[reader], self._steps.sizing.partitions[reader]))
            operators = (*operators, FindSessions(_gap_of(stage)))
        source, memory = RunSource(names=names), self._steps.grant.memory - stage.writer_bytes
        specs = [TaskSpec(task, source, operators, to, memory, target.is_result) for task in range(partitions)]
        return with_samples(self._steps, specs)


def _gap_of(stage: Stage) -> int:
    """Returns the gap of the sessions that a stage finds."""
    read = stage.sources[0].read
    assert isinstance(read, Rows)
    pieces = read.steps[-1]
    assert isinstance(pieces, Pieces)
    return pieces.gap
