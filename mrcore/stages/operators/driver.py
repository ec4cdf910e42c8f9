"""The driver side of non-fused stages. Each task loads its operators from a plan file; see :class:`TaskPlan`."""

from __future__ import annotations

import functools
import os

from msgspec.structs import replace

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.spec import ElementSource, PartWrite, RunOperators, RunSource, ShuffleWrite, TaskSpec
from mrcore.executors.base import Merge, Step
from mrcore.formats.row_form import ColumnFiles
from mrcore.plan.physical.outputs import Lines, RowSlice, Runs
from mrcore.plan.physical.partitions import shuffle_of
from mrcore.plan.physical.scans import MaterializedRows, Objects, Shuffled, Stored
from mrcore.plan.physical.stages import Source
from mrcore.runtime.stages.key_types import guess_key_type, key_type_of
from mrcore.runtime.stages.reduce_ranges import KeyGroups, with_samples
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.scan_sources import row_sources, task_sources
from mrcore.runtime.stages.slow_functions import split_advice
from mrcore.runtime.stages.stage_outputs import MaterializedPart, materialized_part
from mrcore.stages.operators.plan import python_partitions
from mrcore.stages.operators.task_bounds import reducers_see_tasks
from mrcore.stages.operators.task_plans import task_plans

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators.row_spec import Lookup
    from mrcore.engine.spec import Code, RowSource, Target, TaskKind, TaskResult, TextSource
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.runner import StageRunner
    from mrcore.runtime.stages.table_steps import Table


class OperatorTasks(StageTasks):
    """Builds the specs of a stage's map and reduce tasks. :class:`JoinStrategy` may change its sources beforehand."""

    is_native = False

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        assert runner.plan_files is not None
        self._files = runner.plan_files
        self.steps.counters.notes = self.graph.counter_notes
        self._compresses = self.steps.sizing.compresses_buckets(self.steps.options)
        # Source number -> task inputs, for the sources that a join has changed.
        self._changed_reads: dict[int, Sequence[RowSource]] = {}
        self._rewritten: set[int] = set()  # the sources whose input an earlier step has read and counted
        self._recounted: set[int] = set()  # the map tasks of those sources, whose input must not count twice
        # The stage's parts, if the preceding join has already written them.
        self.written_parts: list[TaskResult] | None = None

    @functools.cached_property
    def target(self) -> Target:
        stage = self.stage
        if isinstance(stage.emit, Runs):
            return ShuffleWrite(self._partitions, compress=self._compresses)
        if not isinstance(stage.emit, Lines):
            return PartWrite("elements", limit=stage.limit)
        if stage.emit.grouped is not None:
            (reader,) = self.graph.readers[self.index]
            partitions, splitters = shuffle_of(self.graph.stages[reader], self.steps.sizing.partitions[reader])
            return ShuffleWrite(partitions, splitters, compress=self._compresses)
        is_merged_by_key = stage.exchange is not None and stage.ordered and self._partitions > 1
        return PartWrite(
            "keyed lines" if is_merged_by_key else "lines",
            is_result=self.writes_files,
            limit=stage.limit,
            head=stage.emit.head if self.writes_files else b"",  # a concatenated result gets its header on delivery
            table=stage.table,
            folders=tuple([column.name for column in stage.emit.folders]),
            text=stage.part_options,
            columns=stage.materialized_columns,
            partition_by=stage.partition_by,
            last_rows=stage.emit.last_rows if isinstance(stage.emit, RowSlice) and stage.exchange is None else 0,
        )

    def max_concurrent_tasks(self) -> int:
        maps = sum(len(self._reads(number)) for number in range(len(self.sources)))
        return max(1, maps) if self.stage.exchange is None else max(maps, self._partitions)

    # ---- changes that a join strategy makes

    def read_written(self, number: int, rows: Pipeline) -> None:
        """Replaces an input of a join by a scan of the column files to which its rows have been written."""
        key = self.sources[number].key
        assert key is not None
        self.sources[number] = Source(MaterializedRows(self.index, ColumnFiles(), rows.columns), (key,))
        self._changed_reads[number] = rows.sources(self.steps.sizing.slots)
        self._rewritten.add(number)

    def run_shared_shuffle(self, index: int, rows: Pipeline) -> None:
        """Runs the shuffle of stage ``index``, which several joins share.

        It was postponed until now, because it is unnecessary if all these joins become broadcast joins.
        """
        shared = self.runner.tasks(index)
        assert isinstance(shared, OperatorTasks)
        shared.read_written(0, rows)
        self.runner.run_as_planned(index)

    def add_filter(self, number: int, runtime_filter: Lookup, table: Table) -> None:
        """Inserts a runtime filter into an input of a join, just before its shuffle key."""
        source = self.sources[number]
        reads = self._changed_reads.get(number)
        if reads is None:
            reads = row_sources(self.steps, self.index, number)
        *earlier_operators, key = source.operators
        runtime_filter = replace(runtime_filter, side=len(source.sides))
        self.sources[number] = replace(source, operators=(*earlier_operators, runtime_filter, key))
        self._changed_reads[number] = [replace(read, sides=(*read.sides, table.source)) for read in reads]

    @functools.cached_property
    def _codes(self) -> list[Code]:
        """The plan file of each source. It is cached, so it must not be read until a join has made its changes."""
        stages = list(self.graph.stages)
        stages[self.index] = replace(self.stage, sources=tuple(self.sources))
        graph = replace(self.graph, stages=tuple(stages)) if self._changed_reads else self.graph
        codes = map(self._files.code_of, task_plans(graph, self.index))
        return [replace(code, skips=self.steps.grant.skips) for code in codes]

    # ---- partitions

    @functools.cached_property
    def _partitions(self) -> int:
        """The number of partitions: taken from an earlier stage's run files, or else chosen from the input size.

        If this stage writes run files for exactly one other stage, the inputs of both stages count.
        """
        if runs := self.earlier_runs:
            return runs[0].partitions
        readers = self.graph.readers[self.index]
        reducing_stage = readers[0] if isinstance(self.stage.emit, Runs) and len(readers) == 1 else self.index
        stages = dict.fromkeys((self.index, reducing_stage))
        inputs = [splits for (stage, _), splits in self.steps.sizing.splits.items() if stage in stages]
        is_known = all(splits.is_known for splits in inputs)
        density = max([splits.density for splits in inputs], default=1)
        read_bytes = sum(splits.size for splits in inputs) + sum(map(self._bytes_besides_input, stages))
        return python_partitions(self.graph, reducing_stage, read_bytes, known=is_known, density=density)

    def _bytes_besides_input(self, index: int) -> int:
        """Returns the bytes that a stage reads from earlier stages, caches and in-memory items.

        It counts payload, not file sizes, so that the result does not depend on how the input was split.
        """
        intermediates = self.steps.left
        stage = self.graph.stages[index]
        stage_bytes = [
            part.payload
            for read in stage.reads
            if intermediates.has(read)
            for part in intermediates.read_by(index, read)
        ]
        caches = [source.read for source in stage.sources if isinstance(source.read, Stored)]
        cache_bytes = [part.payload for cache in caches for part in cache.parts]
        return sum(stage_bytes) + sum(cache_bytes) + self._files.item_bytes.get(index, 0)

    # ---- map tasks

    def _reads(self, number: int) -> Sequence[TextSource | RowSource | ElementSource]:
        """Returns the input of each map task of source ``number``."""
        if number in self._changed_reads:
            return self._changed_reads[number]
        if isinstance(self.sources[number].read, Objects):
            return [ElementSource((elements,)) for elements in self._files.items[self.index, number]]
        return task_sources(self.steps, self.index, number)

    def map_specs(self) -> list[TaskSpec]:
        specs = self._specs_writing(ShuffleWrite(self._partitions, compress=self._compresses))
        self._prepare_advice(specs)
        return specs

    def _specs_writing(self, target: Target) -> list[TaskSpec]:
        """Returns the specs of the map tasks of all sources, one source after the other."""
        grant = self.steps.grant
        memory = grant.memory - self.stage.writer_bytes
        specs: list[TaskSpec] = []
        for number, code in enumerate(self._codes):
            for read in self._reads(number):
                if number in self._rewritten:
                    self._recounted.add(len(specs))
                specs.append(TaskSpec(len(specs), read, (RunOperators(code),), target, memory, grant.survives))
        return specs

    def _prepare_advice(self, specs: Sequence[TaskSpec]) -> None:
        """Prepares the ``--split`` advice that is shown if the user functions in these map tasks turn out slow.

        That option applies only to input files, so there is no advice for other sources.
        """
        if self.reads_input and self.steps.options.split is None:
            self.steps.execution.control.slow_advice = split_advice(specs, self.steps.sizing.slots)

    def count_maps(self, maps: Sequence[TaskResult]) -> None:
        self.steps.check_skipped(maps)
        super().count_maps(
            [replace(result, bytes_in=0, records_in=0) if result.task in self._recounted else result for result in maps]
        )

    def run_without_shuffle(self) -> list[TaskResult]:
        """Runs the map tasks of a stage without a shuffle, and returns its parts in input order."""
        if self.written_parts is not None:
            return self.written_parts
        if self.index in self.runner.deferred_steps:
            return self._run_with_window(self.runner.deferred_steps.pop(self.index))
        steps = self.steps
        limit = self.stage.limit
        specs = self._specs_writing(self.target)
        if len(specs) < steps.sizing.slots and not self.stage.partition_by:
            from mrcore.stages.operators.divided_splits import divide_splits

            if (groups := divide_splits(steps, self.index, specs)) is not None:
                return self._run_divided(groups)
        if limit is None:
            self._prepare_advice(specs)
        # With a limit, the first few tasks may produce enough rows, so tasks run in rounds that double their total.
        # A resumable job runs them all in one step, as it did in 0.9.0.
        is_gradual = limit is not None and not steps.execution.is_resumable
        parts: list[TaskResult] = []
        while len(parts) < len(specs):
            count = max(1, len(parts)) if is_gradual else len(specs)
            step = Step("map", specs[len(parts) : len(parts) + count], reads_input=self.reads_input)
            parts += steps.run(self.index, step)[0]
            if limit is not None and sum(part.records_out for part in parts) >= limit:
                break
        self.count_maps(parts)
        return parts

    def _run_with_window(self, step: Step) -> list[TaskResult]:
        """Runs the deferred last phase of a window stage, with this stage's operators fused into its tasks."""
        operators = RunOperators(self._codes[0])
        specs = [replace(spec, operators=(operators, spec.operator), target=self.target) for spec in step.tasks]
        parts, _ = self.steps.run(self.index, Step("map", specs, reads_input=step.reads_input))
        self.count_maps(parts)
        return parts

    def _run_divided(self, groups: Sequence[Sequence[TaskSpec]]) -> list[TaskResult]:
        """Runs map tasks that each write a piece of a part file. ``groups`` lists the tasks of each part file.

        Returns the concatenated part files. For an ordered result, returns the pieces without concatenating them.
        """
        steps = self.steps
        is_joined = not self.stage.ordered
        specs = [spec for group in groups for spec in group]
        self._prepare_advice(specs)
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        step = Step("map", specs, reads_input=self.reads_input, is_interim=is_joined)
        pieces, _ = steps.run(self.index, step, pieces_of=self.target)
        self.count_maps(pieces)
        if not is_joined:
            return pieces
        assert isinstance(self.target, PartWrite)
        return steps.join(self.index, [[pieces[spec.task] for spec in group] for group in groups], self.target)

    # ---- reduce tasks

    def reduce_specs(self, runs: Sequence[MaterializedPart]) -> list[TaskSpec]:
        """Returns a spec for each partition. :meth:`reduce_half` adds the key type once map tasks have reported it."""
        from mrcore.runtime.stages.merged_parts import sampled_for_merge

        steps = self.steps
        names = tuple([os.path.basename(run.path) for run in runs])
        source = RunSource(names=names) if isinstance(self.stage.sources[0].read, Shuffled) else RunSource(behind=names)
        operators: tuple[TaskKind, ...] = (RunOperators(self._codes[0]),)
        if self.stage.lines is not None and self.stage.lines.grouped is not None:
            operators = (*operators, self.stage.lines.grouped)
        memory = steps.grant.memory - self.stage.writer_bytes
        spec = TaskSpec(0, source, operators, self.target, memory, self.writes_files)
        specs = [replace(spec, task=task) for task in range(self._partitions)]
        return list(sampled_for_merge(steps, self.index, with_samples(steps, specs)))

    def reduce_half(self, specs: list[TaskSpec]) -> Merge:
        """Returns the reduce phase, whose specs get the key type that the map tasks report."""
        runs = self.earlier_runs

        def specs_with(key_type: str) -> list[TaskSpec]:
            source = replace(specs[0].source, key_type=key_type)
            return [replace(spec, source=source) for spec in specs]

        def guess(maps: Sequence[TaskResult]) -> list[TaskSpec] | None:
            return specs_with(key_type) if (key_type := guess_key_type(runs, maps)) else None

        return Merge("reduce", len(specs), lambda maps: specs_with(key_type_of(runs, maps)), guess=guess)

    def key_groups(self) -> KeyGroups | None:
        assert isinstance(self.stage.reducer, GroupPairs)
        return None if reducers_see_tasks(self.stage) else KeyGroups(order=self.stage.reducer.order)

    # ---- other ways to run

    def try_run_alternative(self) -> int | None:
        """Runs the stage by a shortcut: reusing a cache, seeking to a row slice, or a hash join.

        Returns the number of parts written, or None if the stage must run as planned.
        """
        self.steps.execution.control.slow_advice = ""
        read = self.stage.sources[0].read
        if isinstance(read, Stored) and read.columns:  # the only source of the stage
            self.steps.left.put(
                self.index,
                [
                    MaterializedPart(
                        part.path, part.size, part.payload, raw_bytes=part.raw_bytes, is_cached=True, rows=part.rows
                    )
                    for part in read.parts
                ],
            )
            return 0
        if isinstance(self.stage.emit, RowSlice) and self.stage.exchange is None:
            return self._run_slice_alone(self.stage.emit)
        # A sort that only restores a join's input order is unnecessary if a broadcast join has kept that order.
        joined = self.steps.left.deferred(read.stage) if isinstance(read, MaterializedRows) else None
        if joined is not None and self.stage.merge is not None and self.stage.join is None:
            from mrcore.stages.operators.presorted_joins import write_presorted

            return write_presorted(self.steps, self.index, joined)
        if not any(source.key is not None and source.key.is_of_join for source in self.stage.sources):
            return None
        if self.stage.join is not None and not self.stage.join.is_unordered:
            from mrcore.stages.operators.sorted_hash_joins import SortedJoinStrategy

            return SortedJoinStrategy(self, self._partitions).run()
        from mrcore.stages.operators.join_strategy import JoinStrategy

        return JoinStrategy(self).run()

    def _run_slice_alone(self, row_slice: RowSlice) -> int | None:
        """Reads only the rows of a slice, and returns the number of parts, or None if the input cannot seek to rows."""
        from mrcore.runtime.stages.row_slices import materialize_slice, skip_to_slice

        specs = skip_to_slice(self.steps, self.index, self._specs_writing(self.target), row_slice)
        if specs is None:
            return None
        maps = self.steps.run(self.index, Step("map", specs, reads_input=self.reads_input))[0] if specs else []
        self.count_maps(maps)
        parts = [materialized_part(result) for result in maps]
        materialize_slice(self.steps, self.index, parts, replace(row_slice, start=0, stop=None))
        return len(maps)
