"""Chooses the strategy of a join at run time, from the actual size of its smaller input.

The smaller input is first materialized in column files. If its hash table fits in memory, the join becomes a broadcast
hash join, which the next join or aggregation probes in its own map tasks (the join is *deferred*). Otherwise both
inputs are shuffled, and the keys of the materialized input filter the other input. A semi, anti or left join can build
its table only from the right input. If the left input is smaller, its keys first filter the right input.

Every choice depends only on the plan, the results of earlier steps and :func:`table_limit`, so a resumed job runs the
same steps.

Design notes:

- The graph always has the stages of a shuffled join, because it determines the number of part files, which must not
  depend on memory.
- Building the table of a semi, anti or left join from the left input would require tracking the matched rows across all
  tasks.
- A runtime filter is a table without values, so one mechanism serves scans, shuffles and joins. A small table with a
  composite key also gets a filter for each int or date column: a scan can test one column before it decodes the others,
  whereas the whole key would have to be encoded and hashed for every row.
- A deferred stage keeps its input files, in case the job is resumed. So after several consecutive deferred stages, a
  join materializes its rows. Otherwise a long loop would keep the files of every iteration.
- A shuffle that the joins of a loop share runs only when the first of them needs it, and never if all their tables fit
  in memory.

A resumed job keeps the first run's size limit for join hash tables. A different limit could change the join strategy
and therefore the job's sequence of steps, and the journal identifies steps only by their number.
"""

from __future__ import annotations

import functools

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select, Where, selection_of
from mrcore.engine.spec import PartWrite, RowSource, TaskSpec, WriteRows
from mrcore.executors.base import Step
from mrcore.plan.physical.fusion import scanned
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled
from mrcore.plan.table_statistics import statistics_of_files
from mrcore.runtime.stages.pipelines import VALUE_BYTES, Pipeline, stored_rows
from mrcore.runtime.stages.scan_sources import row_sources
from mrcore.runtime.stages.stage_outputs import materialized_part
from mrcore.runtime.stages.table_steps import build_table, table_limit
from mrcore.stages.operators.adaptive_joins import adaptive_join, join_input, may_defer
from mrcore.stages.operators.presorted_joins import is_presorted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Lookup, RowStep
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.table_steps import Table
    from mrcore.stages.operators.adaptive_joins import AdaptiveJoin, JoinInput
    from mrcore.stages.operators.driver import OperatorTasks

CHAINED_JOINS_MAX = 32  # maximum joins in one pipeline; each needs memory for a batch of all columns
# Maximum number of deferred stages whose files are still kept although their rows have since been materialized.
STALE_STAGES_MAX = 8
# An input whose estimated size exceeds the table limit by more than this factor is not tried as a build side.
BUILD_OVERSIZE_FACTOR_MAX = 8
# A build side in column files is filtered and written again only if it is this many times larger than the other input.
REWRITE_SIZE_RATIO_MIN = 4
SHUFFLE_COST = 3  # the approximate cost of shuffling a row, in units of adding it to a table
TEXT_COST = 6  # the cost of adding a row whose key is text or has several columns, in the same units
# A table of this many rows is built in about the time that a shuffle takes to start.
BROADCAST_ALWAYS_ROWS_MAX = 2_000_000
FILTER_SHARE = 4  # a runtime filter may use a quarter of the memory limit for join tables
STREAM_ROWS = 1e15  # the row count assumed for a pipe, whose size is unknown


class JoinStrategy:
    """Runs a join stage as a broadcast hash join if possible, and otherwise prepares its shuffle.

    It also defers a shuffle that several joins share, until one of them needs it.
    """

    def __init__(self, tasks: OperatorTasks) -> None:
        self._tasks = tasks
        self._steps = tasks.steps
        self._graph = tasks.graph
        self._index = tasks.index

    def run(self) -> int | None:
        """Chooses and runs the strategy of the stage.

        Returns the number of parts written (0 if the stage is deferred), or None if the caller must run the shuffle.
        """
        stage = self._tasks.stage
        intermediates = self._steps.left
        # Defer a shared shuffle, because all joins that read it may turn out to be broadcast.
        if isinstance(stage.emit, Runs) and may_defer(self._graph, self._index):
            side = join_input(stage, stage.sources[0])
            rows = side and self._pipeline(0, side)
            assert rows is not None
            intermediates.defer(self._index, self._materialize(rows))
            return 0
        join = adaptive_join(self._graph, self._index)
        if join is None:
            return None
        inputs: dict[int, Pipeline] = {}
        for number, side in enumerate(join.inputs):
            is_wanted = bool(join.build_sides) or number == join.filters
            if is_wanted and (rows := self._pipeline(number, side)) is not None:
                inputs[number] = rows
        joined = self._broadcast(join, inputs) if len(inputs) == len(join.inputs) else None
        if joined is None:
            self._prepare_shuffle(join, inputs)
            return None
        self._steps.counters.add_own({"adaptive_broadcasts": 1})
        is_deferred = may_defer(self._graph, self._index) and not self._ends_chain(joined)
        if is_deferred or is_presorted(self._graph, self._index, joined):
            intermediates.defer(self._index, joined)  # the next stage probes the table in its own map tasks
            return 0
        parts = self._write(joined)
        intermediates.put(self._index, parts)
        return len(parts)

    @functools.cached_property
    def _table_limit(self) -> int:
        return table_limit(self._steps)

    def _ends_chain(self, joined: Pipeline) -> bool:
        """Returns whether to write the joined rows to files now, instead of deferring the join to the next stage.

        Each deferred stage keeps its input files. Once there are too many such stages, writing the rows allows these
        files to be deleted.
        """
        intermediates = self._steps.left
        lines = self._tasks.stage.lines
        deferred_stages = sum(
            intermediates.deferred(stage) is not None for stage in dict.fromkeys(intermediates.inputs_of(self._index))
        )
        return (
            lines is not None and lines.grouped is None and deferred_stages >= len(joined.scan.sides) + STALE_STAGES_MAX
        )

    def _broadcast(self, join: AdaptiveJoin, inputs: dict[int, Pipeline]) -> Pipeline | None:
        """Returns the pipeline of a broadcast hash join; None if no table fits in memory or a shuffle is faster.

        Any input that is materialized here is replaced in ``inputs``, so that a shuffle need not compute it again.
        """
        # Choose the build side from the estimated sizes.
        small = min(inputs, key=lambda number: _estimated_bytes(inputs[number]))
        limit = self._table_limit
        if _estimated_bytes(inputs[small]) > BUILD_OVERSIZE_FACTOR_MAX * limit:
            return None
        build = small if small in join.build_sides else 1 - small
        factor = REWRITE_SIZE_RATIO_MIN if inputs[build].is_plain else 1
        if build != small and factor * _estimated_bytes(inputs[small]) < _estimated_bytes(inputs[build]):
            # The join's kind rules out the smaller input as the build side, but its keys can shrink the other.
            inputs[small] = self._materialize(inputs[small])
            runtime_filter, table = self._build_filter(join, small, inputs[small])
            inputs[build] = inputs[build].then((runtime_filter,), (table,))
        holds_only_keys = join.join.how in ("semi", "anti")
        if not holds_only_keys and _estimated_bytes(inputs[build]) > BUILD_OVERSIZE_FACTOR_MAX * limit:
            return None
        if not self._is_broadcast_faster(join, inputs[build], inputs[1 - build]):
            return None
        # Materializing the build side reveals its actual size, which may call for swapping the sides.
        inputs[build] = self._materialize(inputs[build])
        probe_bytes = _estimated_bytes(inputs[1 - build])
        if len(join.build_sides) > 1 and REWRITE_SIZE_RATIO_MIN * probe_bytes < _estimated_bytes(inputs[build]):
            inputs[1 - build] = self._materialize(inputs[1 - build])  # the estimate was wrong
            build = min(inputs, key=lambda number: _estimated_bytes(inputs[number]))
        # Build the table, and append the lookup to the probe side's pipeline.
        lookup, after = join.broadcast(build)
        hash_table = build_table(self._steps, self._index, inputs[build], lookup, limit)
        if hash_table is None:
            return None
        probe = inputs[1 - build]
        is_chain_full = probe.table_bytes + hash_table.size > limit or len(probe.scan.sides) >= CHAINED_JOINS_MAX
        if probe.scan.sides and is_chain_full:
            probe = self._materialize(probe)  # start a new chain, because a task holds all tables of a chain at once
        return probe.then((lookup, *after), (hash_table,))

    def _is_broadcast_faster(self, join: AdaptiveJoin, build: Pipeline, probe: Pipeline) -> bool:
        """Whether one task builds a table in less time than all slots take to shuffle both inputs."""
        cost = SHUFFLE_COST if join.has_number_key else SHUFFLE_COST / TEXT_COST
        return build.rows <= max(BROADCAST_ALWAYS_ROWS_MAX, cost * (build.rows + probe.rows) / self._steps.sizing.slots)

    def _prepare_shuffle(self, join: AdaptiveJoin, inputs: dict[int, Pipeline]) -> None:
        """Redirects the shuffle's map tasks to any already materialized inputs, and adds the runtime filter."""
        sources = self._tasks.stage.sources
        intermediates = self._steps.left
        runtime_filter = None
        if join.filters is not None and not join.inputs[join.filters].is_native:
            runtime_filter = self._build_filter_from_keys(join, join.filters, inputs.pop(join.filters))
        elif join.filters is not None:
            inputs[join.filters] = self._materialize(inputs[join.filters])
            runtime_filter = self._build_filter(join, join.filters, inputs[join.filters])
        for number, rows in inputs.items():
            read = sources[number].read
            if isinstance(read, Shuffled):
                if not intermediates.has(read.stage):
                    self._tasks.run_shared_shuffle(read.stage, rows)
            elif (rows.is_plain and rows.origin is None) or (
                isinstance(read, MaterializedRows) and not intermediates.has(read.stage)
            ):
                # The input was materialized by this stage, or comes from a deferred stage, which has no files.
                self._tasks.read_written(number, self._materialize(rows))
        if runtime_filter is not None and join.filters is not None:
            self._tasks.add_filter(1 - join.filters, *runtime_filter)

    def _build_filter(self, join: AdaptiveJoin, number: int, rows: Pipeline) -> tuple[Lookup, Table]:
        """Builds a runtime filter from the keys of an input; returns the step that applies it, and its table."""
        lookup = join.runtime_filter(number)
        table = build_table(self._steps, self._index, rows, lookup, self._table_limit // FILTER_SHARE)
        assert table is not None  # a filter is shrunk to fit any memory limit
        return lookup, table

    def _build_filter_from_keys(self, join: AdaptiveJoin, number: int, rows: Pipeline) -> tuple[Lookup, Table] | None:
        """Builds a runtime filter from an input that cannot be stored in column files, by writing only its keys.

        The shuffle then reads the input a second time, so there is no filter if it may come from a pipe.
        """
        if rows.reads_input and self._steps.sizing.has_streams:
            return None
        names = {name for _, name in join.runtime_filter(number).on}
        keys = selection_of(tuple([column for column in rows.columns if column.name in names]))
        rows = rows._replace(scan=replace(rows.scan, whole=False)).then((keys,))
        return self._build_filter(join, number, self._materialize(rows, is_counted=False))

    def _pipeline(self, number: int, side: JoinInput) -> Pipeline | None:
        """Returns a pipeline that produces the rows of input ``number``, or None if they are already shuffled."""
        intermediates = self._steps.left
        source = self._tasks.stage.sources[number]
        read = source.read
        if isinstance(read, Shuffled):
            return intermediates.deferred(read.stage)
        statistics = None
        if isinstance(read, Rows):
            reads = row_sources(self._steps, self._index, number)
            splits = self._steps.sizing.splits[self._index, number]
            row_count = _rows_in(splits, read)
            if source.reads_input and any(isinstance(step, Where) for step in side.steps):
                statistics = statistics_of_files(splits.inputs, read.form)
            scan = replace(reads[0], spans=(), sides=()) if reads else RowSource((), read.form, scanned(source).columns)
            rows = Pipeline(scan, tuple([task_source.spans for task_source in reads]), row_count)
        else:
            assert isinstance(read, MaterializedRows)
            columns = scanned(source).columns
            deferred = intermediates.deferred(read.stage)
            if deferred is not None:
                rows = deferred.then((selection_of(columns),))
            elif all(map(_is_selection, side.steps)):
                return stored_rows(intermediates.read_by(self._index, read.stage), side.columns, read.stage)
            else:
                rows = stored_rows(intermediates.read_by(self._index, read.stage), columns, read.stage)
        return rows.then(side.steps, intermediates.tables.get((self._index, number), ()), statistics)

    def _materialize(self, rows: Pipeline, *, is_counted: bool = True) -> Pipeline:
        """Writes the rows to column files, unless they are already stored, and returns a pipeline that scans the files.

        The files are kept until the stage ends.
        """
        if rows.is_plain:
            return rows
        parts = self._write(rows, is_counted=is_counted)
        self._steps.left.hold(self._index, [part.path for part in parts])
        stored = stored_rows(parts, rows.columns)
        return stored._replace(fraction=min(1.0, rows.fraction * stored.rows / max(1.0, rows.rows)))

    def _write(self, rows: Pipeline, *, is_counted: bool = True) -> list[MaterializedPart]:
        """Runs a pipeline as a map step that writes column files, and returns these files.

        Args:
            is_counted: whether the step counts toward the job's progress and counters.
        """
        steps = self._steps
        target = PartWrite(columns=rows.columns)
        specs = [
            TaskSpec(task, source, (WriteRows(),), target, steps.grant.memory, steps.grant.survives)
            for task, source in enumerate(rows.sources(steps.sizing.slots))
        ]
        maps, _ = steps.run(self._index, Step("map", specs, reads_input=rows.reads_input and is_counted, stays=True))
        if is_counted:
            steps.counters.add_maps(maps, native=False, reads_input=not rows.reads_columns)
        return [materialized_part(result) for result in maps]


def _rows_in(splits: Splits, read: Rows) -> float:
    """Returns the number of rows in input files, or an estimate."""
    if splits.scan is not None and splits.scan.rows:
        return splits.scan.rows
    return splits.text_bytes / (VALUE_BYTES * max(1, len(read.columns))) if splits.is_known else STREAM_ROWS


def _is_selection(step: RowStep) -> bool:
    """Returns whether a step only drops or reorders columns."""
    return isinstance(step, Select) and all(expression == Col(name) for name, expression in step.columns)


def _estimated_bytes(rows: Pipeline) -> float:
    """Returns the approximate size of the values of a pipeline's rows."""
    return rows.rows * VALUE_BYTES * len(rows.columns)
