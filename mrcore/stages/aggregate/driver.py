"""The driver side of an aggregation stage: builds its map and reduce tasks."""

from __future__ import annotations

import functools
import os

from msgspec.structs import replace

from mrcore.engine.column_names import PIECE_KEY
from mrcore.engine.operators.row_spec import Pieces, selection_of
from mrcore.engine.spec import (
    FindSessions,
    GroupRows,
    KeyRange,
    NumberOnly,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    TaskSpec,
)
from mrcore.executors.base import Merge, Step, features_of
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.partitions import decides_parts, shuffle_of
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled
from mrcore.plan.physical.stages import Exchange
from mrcore.runtime.stages.materialized_splits import may_divide
from mrcore.runtime.stages.reduce_ranges import KeyGroups, Reduced, run_reduce_step, with_samples
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.scan_sources import row_sources
from mrcore.stages.aggregate.plan import HashAggregate

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Target, TaskKind, TaskResult
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.runner import StageRunner
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.table_steps import Table

# The maximum number of partitions that one reduce task processes. A job with more partitions runs long enough to
# justify starting a task for each.
COALESCED_PARTITIONS_MAX = 8


class AggregateTasks(StageTasks):
    """Creates a map task for each input split, and a reduce task for each partition of the groups."""

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        assert isinstance(self.stage.reducer, HashAggregate)
        self._reducer = self.stage.reducer
        self._grouping = self._reducer.grouping
        (self._source,) = self.stage.sources

    @property
    def reads_input(self) -> bool:
        return super().reads_input if self._joined is None else self._joined.reads_input

    @property
    def counts_input(self) -> bool:
        return super().counts_input if self._joined is None else not self._joined.reads_columns

    @property
    def has_map_tasks(self) -> bool:
        return super().has_map_tasks or self._joined is not None

    @property
    def earlier_runs(self) -> Sequence[MaterializedPart]:
        return () if self.has_map_tasks else super().earlier_runs

    @functools.cached_property
    def _joined(self) -> Pipeline | None:
        """The pipeline of a broadcast join that was deferred to this stage's map tasks, or None.

        The map tasks run it before they group the rows.
        """
        read = self._source.read
        pipeline = self.steps.left.deferred(read.stage) if isinstance(read, MaterializedRows | Shuffled) else None
        if pipeline is None or not isinstance(read, MaterializedRows):
            return pipeline
        return pipeline.then((selection_of(read.columns), *self._source.leading_steps), self._tables)

    @property
    def _tables(self) -> Sequence[Table]:
        """The build-side tables of the broadcast joins in the stage's source."""
        return self.steps.left.tables.get((self.index, 0), ())

    # ---- map tasks

    def map_specs(self) -> list[TaskSpec]:
        steps = self.steps
        grant = steps.grant
        if self._joined is None:
            sources = row_sources(steps, self.index, 0)
        else:
            sources = [replace(source, skips=grant.skips) for source in self._joined.sources(steps.sizing.slots)]
        operators = (GroupRows(self._grouping),)
        compress = steps.sizing.compresses_buckets(steps.options)
        target = ShuffleWrite(self._partitions, self._splitters, compress=compress)
        return [
            TaskSpec(task, source, operators, target, grant.memory, grant.survives)
            for task, source in enumerate(sources)
        ]

    def count_maps(self, maps: Sequence[TaskResult]) -> None:
        if self.counts_input:
            self.steps.counters.add_row_maps(maps)
        else:
            super().count_maps(maps)

    @property
    def _partitions(self) -> int:
        return self.steps.sizing.partitions[self.index] if self._splitters is None else len(self._splitters) + 1

    @functools.cached_property
    def _splitters(self) -> tuple[bytes, ...] | None:
        """The splitter keys of a range partitioning, chosen from a sample of the input; None for hash partitioning."""
        steps = self.steps
        if self.stage.exchange is None or self.stage.exchange.by != "range":
            return None
        if (partitions := steps.sizing.partitions[self.index]) == 1:
            return ()
        from mrcore.engine.rows.row_sampling import RowKeys, SampledFile
        from mrcore.executors.local.file_inspection import find_splitters

        read = self._source.read
        assert isinstance(read, Rows)
        sides = steps.left.sides(self.index, 0)
        work_directory = steps.execution.work.path
        steps.executor.fetch([os.path.join(work_directory, span.path) for side in sides for span in side.spans])
        row_source = RowSource(
            (), read.form, read.columns, skips=1 << 30, steps=self._source.leading_steps, sides=sides
        )
        inputs = steps.sizing.splits[self.index, 0].inputs
        files = tuple([SampledFile(*source) for source in inputs])
        values = steps.execution.sample_of(inputs)
        sampling = RowKeys(
            files,
            partitions,
            row_source,
            self._grouping,
            memory=steps.grant.memory,
            folder=work_directory,
            values=values,
        )
        return find_splitters(sampling)

    # ---- reduce tasks

    def reduce_specs(self, runs: Sequence[MaterializedPart]) -> list[TaskSpec]:
        source = RunSource(names=tuple([os.path.basename(run.path) for run in runs]))
        partitions = self._partitions
        slots = self.steps.sizing.slots
        sources = [source] * partitions
        if slots < partitions <= COALESCED_PARTITIONS_MAX * slots and not runs and self._may_coalesce():
            # Create one task per slot, each with a run of consecutive partitions.
            bounds = [partitions * slot // slots for slot in range(slots + 1)]
            sources = [replace(source, keys=KeyRange(bounds[slot]), stop=bounds[slot + 1]) for slot in range(slots)]
        return with_samples(self.steps, [self._reduce_spec(task, source) for task, source in enumerate(sources)])

    def _may_coalesce(self) -> bool:
        """Returns whether one reduce task may process several partitions.

        The number of partitions itself must not change, because it determines the order of ties in a later sort.
        """
        graph = self.graph
        if not features_of(self.steps.executor).shares_folder or self.stage.exchange != Exchange():
            return False
        is_intermediate = (
            self.stage.materialized_columns is not None and not self.stage.cell and self.index not in graph.ends
        )
        sources = [(reader, source) for reader in graph.readers[self.index] for source in graph.stages[reader].sources]
        return is_intermediate and all(may_divide(graph, reader, source) for reader, source in sources)

    def reduce_half(self, specs: list[TaskSpec]) -> Merge:
        """Returns the reduce phase of the shuffle, which first checks the limit on skipped rows."""

        def checked_specs(maps: Sequence[TaskResult]) -> list[TaskSpec]:
            self.steps.check_skipped(maps)  # fail before any part of the result is delivered
            return specs

        return Merge("reduce", len(specs), checked_specs, guess=lambda maps: specs)

    def key_groups(self) -> KeyGroups | None:
        """Returns which keys must stay in one reduce task when a partition is divided into key ranges.

        The partial sessions of one key stay together, and so do the records that hold the values of one group. Returns
        None for an aggregate without keys, which cannot be divided.
        """
        from mrcore.engine.rows.group_layout import layout_of

        grouping = self._grouping
        if not grouping.by:
            return None
        if grouping.is_of_pieces:
            return KeyGroups(len(grouping.by) - len(PIECE_KEY))
        return KeyGroups(len(grouping.by)) if layout_of(grouping).series else KeyGroups()

    def _reduce_spec(self, task: int, source: RunSource) -> TaskSpec:
        groups = GroupRows(self._grouping, projections=self._reducer.projections, first=self._reducer.first)
        operators: tuple[TaskKind, ...] = (groups,)
        if self._grouping.is_of_pieces:
            pieces = self._source.operators[-1]
            assert isinstance(pieces, Pieces)
            operators = (*operators, FindSessions(pieces.gap))
        memory = self.steps.grant.memory - self.stage.writer_bytes
        return TaskSpec(task, source, operators, self.target, memory, self.writes_files)

    @functools.cached_property
    def target(self) -> Target:
        stage = self.stage
        if stage.materialized_columns is not None:
            return PartWrite(columns=stage.materialized_columns, measures_text=decides_parts(self.graph, self.index))
        if not isinstance(stage.emit, Lines):
            return PartWrite("typed lines")
        # If the next stage only merges this stage's groups, write them directly into its shuffle.
        if stage.emit.grouped is not None:
            (reader,) = self.graph.readers[self.index]
            return ShuffleWrite(*shuffle_of(self.graph.stages[reader], self.steps.sizing.partitions[reader]))
        head = b"" if stage.ordered else stage.emit.head  # a concatenated result gets its header when it is delivered
        return PartWrite(stage.emit.format, self.writes_files, head=head, table=stage.table, text=stage.part_options)

    # ---- other ways to run

    def try_run_alternative(self) -> int | None:
        """Groups the rows without a shuffle, if their files are already partitioned by the key.

        Returns the number of output parts, or None if the stage needs its normal shuffle.
        """
        exchange = self.stage.exchange
        if exchange is None or not exchange.is_optional or self.stage.materialized_columns is None:
            return None
        from mrcore.runtime.stages.pipelines import stored_rows
        from mrcore.stages.aggregate.partitioned_groups import run_in_place

        pipeline = self._joined
        read = self._source.read
        if pipeline is None and isinstance(read, MaterializedRows):
            pipeline = stored_rows(self.steps.left.read_by(self.index, read.stage), read.columns, read.stage)
            pipeline = pipeline.then(self._source.leading_steps, self._tables)
        parts = pipeline and run_in_place(self.steps, self.index, pipeline, self._reduce_spec(0, RunSource()))
        if parts is None:
            return None
        self.steps.counters.add_reduces((), native=True)
        return self.joiner.finish(parts)

    def run_own_shuffle(self) -> Reduced | None:
        """Runs the shuffle speculatively: each map task guesses where the first CSV row of its split begins.

        Returns the results of the shuffle, or None if guessing does not apply or a guess was wrong. The caller then
        falls back to the normal shuffle.
        """
        specs = self.map_specs() if self.has_map_tasks else []
        if not specs or specs[0].unaligned_rows is None:
            return None
        from mrcore.engine.scan.row_boundaries import is_cut
        from mrcore.runtime.stages.csv_splits import confirmed, count_verified

        if any(is_cut(span) for spec in specs for span in spec.spans):  # otherwise no task has to guess
            # Rows misparsed after a wrong guess would count against the limit on skipped rows.
            if self.steps.grant.skips:
                return None
            self.steps.execution.record_plan_without_skips(self.index)
        reduces = self.reduce_specs(())

        def reduces_if_right(maps: Sequence[TaskResult]) -> list[TaskSpec]:
            """Returns the reduce tasks, as no-ops if a map task failed or guessed the start of its first row wrong."""
            if count_verified(specs, maps) < len(maps) or maps[-1].doubt:
                # With this target, the tasks do nothing.
                return [replace(spec, target=NumberOnly()) for spec in reduces]
            self.steps.check_skipped(maps)
            return reduces

        def take_if_right(part: TaskResult) -> None:
            """Adds a part to the output, unless its task did nothing because the map tasks must be rerun."""
            if not part.doubt:
                self.joiner.take(part)

        merge = Merge("reduce", len(reduces), reduces_if_right, guess=lambda maps: reduces)
        step = Step("map", specs, merge, reads_input=self.reads_input)
        reduced = run_reduce_step(self, step, reduces[0].target, take_if_right, may_guess=True)
        if not reduced.parts[0].doubt:
            return reduced
        # The speculation failed. Determine whether the cause was a wrong guess or invalid input.
        maps = reduced.maps
        # The journal may have only some of the map results.
        verified = count_verified(specs, maps) if len(maps) == len(specs) else 0
        # This task failed although its guess was right, so the input is invalid. Rerun the task to raise the error.
        if verified and maps[verified - 1].doubt:
            self.steps.run(self.index, Step("map", [confirmed(specs[verified - 1], maps[verified - 1])]))
        return None
