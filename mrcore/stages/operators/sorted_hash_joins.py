"""Runs a join as an in-memory hash join if one input is small, while keeping the row order of a shuffled join.

The small input, the build side, is written to column files, and every task loads it. With few rows or few slots, one
task does the whole join. Otherwise there are two steps:

1. Each task sorts one split of the probe side by key, and writes it to a file.
2. Each task joins consecutive key ranges of all these files.

If the next stage only transforms and writes the rows, the joining tasks do that too.

The result has the same rows in the same order as the shuffled join, which is the fallback if a task runs out of memory.
The steps thus depend on the memory, so a resumable job always shuffles.
"""

from __future__ import annotations

import bisect
import itertools
import math
import sys

import msgspec
from msgspec.structs import replace

from mrcore.engine.operators.program import RowWriting
from mrcore.engine.operators.row_spec import selection_of
from mrcore.engine.spec import CustomTask, PartWrite, RowSource, TaskResult, TaskSpec
from mrcore.executors.base import Step
from mrcore.formats.row_form import ROW_NUMBER, Columnar, Parquet
from mrcore.plan.physical.fusion import native_map, native_reduce
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows, Shuffled
from mrcore.runtime.stages.pipelines import VALUE_BYTES, Pipeline, stored_rows
from mrcore.runtime.stages.stage_outputs import materialized_part, span_of
from mrcore.stages.operators.adaptive_joins import AdaptiveJoin, adaptive_join, join_input
from mrcore.stages.operators.join_strategy import JoinStrategy
from mrcore.stages.operators.sorted_join_spec import SortedJoin

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.stages.operators.driver import OperatorTasks

PROBE_ROWS_MIN = 20_000  # shuffling fewer rows takes no longer than one extra step
SIZE_RATIO_MIN = 2  # minimum ratio of a task's probe rows to the build rows, which every task loads again
IDLE_ROWS_MAX = 7_000_000  # a single task does the join if its rows times the idle slots do not exceed this
TASK_ROWS_MIN = 100_000  # minimum probe rows per task in the second step
ROW_BYTES = 16  # a task's memory per row, in addition to the row's values

Work = tuple[RowSource, tuple[int, int] | None]  # the probe rows of a task, and the key ranges that it joins


class SortedJoinStrategy(JoinStrategy):
    """Chooses the strategy of a join whose row order can affect the result.

    Args:
        partitions: the number of partitions of the planned shuffle, whose order must be reproduced.
    """

    def __init__(self, tasks: OperatorTasks, partitions: int) -> None:
        super().__init__(tasks)
        self._partitions = partitions

    def run(self) -> int | None:
        """Tries the in-memory join. Returns the number of parts written, or None if the shuffle has to run."""
        if (join := self._eligible_join()) is None:
            return super().run()
        inputs: dict[int, Pipeline] = {}
        for number, side in enumerate(join.inputs):
            if rows := self._pipeline(number, side):
                inputs[number] = rows
        build = min(inputs, key=lambda number: inputs[number].rows)
        writer, writing = self._writer()
        if (parts := self._join(join, inputs, build, writer, writing)) is None:
            self._prepare_shuffle(join, inputs)
            return None
        self._steps.counters.add_own({"adaptive_broadcasts": 1})
        if writer is self._tasks:
            return writer.joiner.finish(parts)
        writer.written_parts = parts
        return 0

    def _eligible_join(self) -> AdaptiveJoin | None:
        """Returns the stage's join if its inputs, output and options allow a sorted hash join, or else None."""
        steps = self._steps
        stage = self._tasks.stage
        # Only a shuffle compresses its files and sends slices of them. A pipe could not be reread for the fallback.
        needs_shuffle = steps.sizing.compresses_buckets(steps.options) or steps.sizing.has_streams
        if stage.join is None or needs_shuffle or steps.execution.is_resumable or steps.grant.skips:
            return None
        if type(stage.emit) is not Lines or stage.emit.grouped or stage.emit.folders or stage.partition_by:
            return None
        if (stage.materialized_columns is None and not stage.ordered) or (self._partitions > 1 and self._shows_parts):
            return None  # each shuffle partition must become its own part
        if native_reduce(stage) is None or any(key.as_float for key in stage.join.left.by):
            return None
        if any(isinstance(source.read, Shuffled) for source in stage.sources):
            return None
        right, left = [join_input(stage, source) for source in stage.sources]
        if right is None or left is None or not (right.is_native and left.is_native):
            return None
        return adaptive_join(self._graph, self._index) or AdaptiveJoin(stage.join, (right, left), None, None)

    @property
    def _shows_parts(self) -> bool:
        """Whether the result depends on how the stage's output is divided into parts."""
        return self._tasks.stage.limit is not None or has_visible_parts(self._graph, self._index)

    def _writer(self) -> tuple[OperatorTasks, RowWriting]:
        """Returns the stage whose output the join tasks write, and the steps from the joined rows to that output.

        This is the next stage if it only transforms and writes the rows, and otherwise the join's own stage.
        """
        stage = self._tasks.stage
        native = native_reduce(stage)
        assert native is not None
        join_writing = native[1]
        readers = self._graph.readers[self._index]
        if len(readers) != 1 or stage.kept or self._shows_parts:
            return self._tasks, join_writing
        reader = self._tasks.runner.tasks(readers[0])
        source, *other_sources = reader.stage.sources
        if not isinstance(reader, type(self._tasks)) or reader.delivery is None or other_sources or source.sides:
            return self._tasks, join_writing
        reader_writing = native_map(reader.stage, source) if type(source.read) is MaterializedRows else None
        if not isinstance(reader_writing, RowWriting) or ROW_NUMBER in reader_writing.columns:
            return self._tasks, join_writing
        return reader, RowWriting(
            join_writing.columns,
            (*join_writing.steps, selection_of(reader_writing.columns), *reader_writing.steps),
            reader_writing.form,
        )

    def _join(
        self, join: AdaptiveJoin, inputs: dict[int, Pipeline], build: int, writer: OperatorTasks, writing: RowWriting
    ) -> list[TaskResult] | None:
        """Runs the sorted hash join, and returns its parts, or None if the stage must fall back to a shuffle.

        Any input that is materialized here is replaced in ``inputs``, so that the shuffle can reuse it.
        """
        steps = self._steps
        sizing = steps.sizing
        probe = inputs[1 - build]
        spare_bytes = min(steps.grant.memory, (sizing.memory - sizing.memory_least) // max(1, sizing.workers))
        sources = probe.sources(sizing.slots)
        # Use one task if the probe side fits in its memory, and too little parallelism is lost to justify two steps.
        is_single_task = len(sources) == 1 or (_is_columnar(probe) and _held_bytes(probe) <= spare_bytes // 4)
        is_single_task = (
            is_single_task
            and probe.rows * (sizing.slots - 1) <= IDLE_ROWS_MAX * probe.fraction * inputs[build].fraction
        )
        task_count = 1 if is_single_task else len(sources)
        # Give up if the build side is relatively large, the probe rows do not fit, or the key types differ.
        if probe.rows < max(PROBE_ROWS_MIN, SIZE_RATIO_MIN * max(4, task_count) * inputs[build].rows):
            return None
        if _held_bytes(probe) / task_count > spare_bytes // 2 or (not is_single_task and self._shows_parts):
            return None
        native = native_reduce(self._tasks.stage)
        assert native is not None
        merging = native[0]
        if any(merging.left[left] != merging.right[right] for left, right in merging.keys):
            return None
        inputs[build] = self._materialize(inputs[build])
        # A Parquet scan can skip filtered rows without decoding them.
        if join.filters == build and isinstance(probe.scan.form, Parquet):
            runtime_filter, table = self._build_filter(join, build, inputs[build])
            probe = probe.then((runtime_filter,), (table,))
        bytes_max = max(0, spare_bytes // 2 - probe.table_bytes)
        plan = SortedJoin(merging, build, _whole(inputs[build]), writing, self._partitions, bytes_max)
        if is_single_task:
            return self._run(plan, probe, [(_whole(probe), (0, sys.maxsize))], writer)
        # Step 1: sort each split of the probe side by key.
        if (runs := self._run(plan, probe, [(source, None) for source in probe.sources(sizing.slots)], None)) is None:
            return None
        steps.left.hold(self._index, [run.output for run in runs])
        probe = stored_rows([materialized_part(run) for run in runs], probe.columns)
        # A fallback shuffle can read these files, because the rows of each key are still in order.
        inputs[1 - build] = probe
        # Step 2: join by key range, with enough tasks that each needs at most a quarter of its spare memory.
        task_count = max(1, min(sizing.slots, int(probe.rows) // TASK_ROWS_MIN))
        task_count *= math.ceil((_held_bytes(probe) + 1) / (task_count * spare_bytes // 4 + 1))
        return self._run(replace(plan, new_keys_max=sys.maxsize), probe, _divide(runs, probe, task_count), writer)

    def _run(
        self, plan: SortedJoin, probe: Pipeline, work: list[Work], writer: OperatorTasks | None
    ) -> list[TaskResult] | None:
        """Runs one task per entry of ``work``, and returns their results, or None if any task gave up.

        Without a ``writer``, the tasks only sort their probe rows.
        """
        steps = self._steps
        target = PartWrite(columns=probe.columns) if writer is None else writer.target
        specs = []
        for task, (source, ranges) in enumerate(work):
            operator = CustomTask("operators", msgspec.msgpack.encode(replace(plan, ranges=ranges)))
            specs.append(TaskSpec(task, source, (operator,), target, steps.grant.memory, sync=False))
        step = Step("map", specs, reads_input=probe.reads_input)
        stage = writer or self._tasks
        # Build a data frame in this process, because a worker would have to send it through a file. This process can
        # use the memory of an idle worker, unless that worker may still hold the buffers of an earlier task.
        sink = None if stage.delivery is None else stage.delivery.sink
        is_frame = sink is not None and sink.memory_parts is not None
        is_limited = steps.counters.memory_peak > plan.bytes_max // 2 or steps.options.retries.timeout_s
        if is_frame and len(specs) == 1 and _is_columnar(probe) and not is_limited:
            results = steps.run_here(stage.index, step, None)
        else:
            results, _ = steps.run(stage.index, step)
        if any(result.doubt for result in results):
            steps.executor.remove([result.output for result in results if not result.doubt])
            return None
        steps.counters.add_maps(results, native=False, reads_input=not probe.reads_columns)
        return results


def _divide(runs: list[TaskResult], probe: Pipeline, tasks: int) -> list[Work]:
    """Divides the key ranges of the sorted files among at most ``tasks`` tasks, with similar numbers of rows."""
    rows_per_range = map(sum, zip(*[run.sizes for run in runs], strict=True))
    cumulative_rows = list(itertools.accumulate(rows_per_range))
    boundaries = {bisect.bisect_left(cumulative_rows, probe.rows * task / tasks) + 1 for task in range(1, tasks)}
    work: list[Work] = []
    for start, stop in itertools.pairwise(sorted({0, *boundaries, len(cumulative_rows)})):
        spans = [
            replace(span_of(materialized_part(run)), row_range=(sum(run.sizes[:start]), sum(run.sizes[:stop])))
            for run in runs
        ]
        work.append((replace(probe.scan, spans=tuple(spans)), (start, stop)))
    return work


def _is_columnar(rows: Pipeline) -> bool:
    """Returns whether the input is columnar, so that its splits need no preparation, unlike those of CSV."""
    return rows.reads_columns or isinstance(rows.scan.form, Columnar)


def _whole(rows: Pipeline) -> RowSource:
    """Returns one source that reads all splits of a pipeline."""
    return replace(rows.scan, spans=tuple([span for spans in rows.splits for span in spans]))


def _held_bytes(rows: Pipeline) -> float:
    """Estimates the bytes needed to hold all ``rows`` in memory. String sizes are known only for column files."""
    return rows.rows * ROW_BYTES + max(rows.raw_bytes, rows.rows * VALUE_BYTES * len(rows.columns))
