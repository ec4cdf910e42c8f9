"""Runs a join whose rows must come in the order of a shuffle as a hash join in memory, if one input is small.

That input, the build side, is written to column files, and every task loads it. With few rows or few slots, one task
does the whole join. Otherwise each task of a first step sorts a split of the probe side by key, and each task of a
second step joins some key ranges of these files. If the next stage only transforms and writes the rows, the joining
tasks do that, too.

The rows and their order are those of the shuffle, which runs after all if a task runs out of memory. The steps thus
depend on the memory, so a resumable job always shuffles.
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
from mrcore.runtime.stages.left_parts import left_part, span_of
from mrcore.runtime.stages.pipelines import VALUE_BYTES, Pipeline, stored_rows
from mrcore.stages.operators.adaptive_joins import AdaptiveJoin, adaptive_join, join_input
from mrcore.stages.operators.join_strategy import JoinStrategy
from mrcore.stages.operators.sorted_join_spec import SortedJoin

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.stages.operators.driver import OperatorTasks

PROBE_ROWS_MIN = 20_000  # fewer rows are shuffled in the time of one more step
SIZE_RATIO_MIN = 2  # of the probe rows of a task to the build rows, which each task loads again
IDLE_ROWS_MAX = 7_000_000  # one task joins alone if its rows times the slots that it leaves idle are at most so many
TASK_ROWS_MIN = 100_000  # in the second step
ROW_BYTES = 16  # that a task holds for each row, besides its values

Work = tuple[RowSource, tuple[int, int] | None]  # the probe rows of a task, and the key ranges that it joins


class SortedJoinStrategy(JoinStrategy):
    """The strategy of a join stage whose order of rows may show, given the partitions of its shuffle."""

    def __init__(self, tasks: OperatorTasks, partitions: int) -> None:
        super().__init__(tasks)
        self._partitions = partitions

    def run(self) -> int | None:
        """Returns the number of parts written; None if the shuffle has to run."""
        if (join := self._eligible_join()) is None:
            return super().run()
        inputs = {number: rows for number, side in enumerate(join.inputs) if (rows := self._pipeline(number, side))}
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
        steps = self._steps
        stage = self._tasks.stage
        # Only a shuffle compresses its files and sends slices of them. A pipe could not be read again for it.
        needs_shuffle = steps.sizing.compresses_buckets(steps.options) or steps.sizing.has_streams
        if stage.join is None or needs_shuffle or steps.execution.is_resumable or steps.grant.skips:
            return None
        if type(stage.emit) is not Lines or stage.emit.grouped or stage.emit.folders or stage.partition_by:
            return None
        if (stage.left_columns is None and not stage.ordered) or (self._partitions > 1 and self._shows_parts):
            return None  # each partition is a part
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
        return self._tasks.stage.limit is not None or has_visible_parts(self._graph, self._index)

    def _writer(self) -> tuple[OperatorTasks, RowWriting]:
        """Returns the stage whose parts the join writes, and the steps from the joined rows to these."""
        stage = self._tasks.stage
        native = native_reduce(stage)
        assert native is not None
        own = native[1]
        readers = self._graph.readers[self._index]
        if len(readers) != 1 or stage.kept or self._shows_parts:
            return self._tasks, own
        reader = self._tasks.runner.tasks(readers[0])
        source, *others = reader.stage.sources
        if not isinstance(reader, type(self._tasks)) or reader.delivery is None or others or source.sides:
            return self._tasks, own
        later = native_map(reader.stage, source) if type(source.read) is MaterializedRows else None
        if not isinstance(later, RowWriting) or ROW_NUMBER in later.columns:
            return self._tasks, own
        return reader, RowWriting(own.columns, (*own.steps, selection_of(later.columns), *later.steps), later.form)

    def _join(
        self, join: AdaptiveJoin, inputs: dict[int, Pipeline], build: int, writer: OperatorTasks, writing: RowWriting
    ) -> list[TaskResult] | None:
        """Returns the parts; None if a shuffle is better. Inputs that it has written are replaced in ``inputs``."""
        steps = self._steps
        sizing = steps.sizing
        probe = inputs[1 - build]
        spare = min(steps.grant.memory, (sizing.memory - sizing.memory_least) // max(1, sizing.workers))
        sources = probe.sources(sizing.slots)
        is_alone = len(sources) == 1 or (_is_columnar(probe) and _held_bytes(probe) <= spare // 4)
        is_alone = (
            is_alone and probe.rows * (sizing.slots - 1) <= IDLE_ROWS_MAX * probe.fraction * inputs[build].fraction
        )
        tasks = 1 if is_alone else len(sources)
        if probe.rows < max(PROBE_ROWS_MIN, SIZE_RATIO_MIN * max(4, tasks) * inputs[build].rows):
            return None
        if _held_bytes(probe) / tasks > spare // 2 or (not is_alone and self._shows_parts):
            return None
        native = native_reduce(self._tasks.stage)
        assert native is not None
        merging = native[0]
        if any(merging.left[left] != merging.right[right] for left, right in merging.keys):
            return None
        inputs[build] = self._materialize(inputs[build])
        if join.filters == build and isinstance(probe.scan.form, Parquet):  # whose scan can skip rows undecoded
            runtime_filter, table = self._build_filter(join, build, inputs[build])
            probe = probe.then((runtime_filter,), (table,))
        bytes_max = max(0, spare // 2 - probe.table_bytes)
        plan = SortedJoin(merging, build, _whole(inputs[build]), writing, self._partitions, bytes_max)
        if is_alone:
            return self._run(plan, probe, [(_whole(probe), (0, sys.maxsize))], writer)
        if (runs := self._run(plan, probe, [(source, None) for source in probe.sources(sizing.slots)], None)) is None:
            return None
        steps.left.hold(self._index, [run.output for run in runs])
        probe = stored_rows([left_part(run) for run in runs], probe.columns)
        inputs[1 - build] = probe  # the rows of each key are in their order, which is all that a shuffle needs
        tasks = max(1, min(sizing.slots, int(probe.rows) // TASK_ROWS_MIN))
        tasks *= math.ceil((_held_bytes(probe) + 1) / (tasks * spare // 4 + 1))
        return self._run(replace(plan, new_keys_max=sys.maxsize), probe, _divide(runs, probe, tasks), writer)

    def _run(
        self, plan: SortedJoin, probe: Pipeline, work: list[Work], writer: OperatorTasks | None
    ) -> list[TaskResult] | None:
        """Runs a step, which only sorts if there is no writer. Returns None if a task has given up."""
        steps = self._steps
        target = PartWrite(columns=probe.columns) if writer is None else writer.target
        specs = []
        for task, (source, ranges) in enumerate(work):
            operator = CustomTask("operators", msgspec.msgpack.encode(replace(plan, ranges=ranges)))
            specs.append(TaskSpec(task, source, (operator,), target, steps.grant.memory, sync=False))
        step = Step("map", specs, reads_input=probe.reads_input)
        stage = writer or self._tasks
        # A worker would have to send a data frame through a file. This process can use the memory of an idle worker,
        # unless that may still hold the buffers of an earlier task.
        is_frame = stage.delivery is not None and getattr(stage.delivery.sink, "memory_parts", None) is not None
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
    """Divides the key ranges of sorted files among at most so many tasks, with about equal numbers of rows."""
    ends = list(itertools.accumulate(map(sum, zip(*[run.sizes for run in runs], strict=True))))
    cuts = {bisect.bisect_left(ends, probe.rows * task / tasks) + 1 for task in range(1, tasks)}
    work: list[Work] = []
    for first, stop in itertools.pairwise(sorted({0, *cuts, len(ends)})):
        spans = [
            replace(span_of(left_part(run)), row_range=(sum(run.sizes[:first]), sum(run.sizes[:stop]))) for run in runs
        ]
        work.append((replace(probe.scan, spans=tuple(spans)), (first, stop)))
    return work


def _is_columnar(rows: Pipeline) -> bool:
    """Whether the splits need no preparation, such as to find where the rows of CSV begin."""
    return rows.reads_columns or isinstance(rows.scan.form, Columnar)


def _whole(rows: Pipeline) -> RowSource:
    return replace(rows.scan, spans=tuple([span for spans in rows.splits for span in spans]))


def _held_bytes(rows: Pipeline) -> float:
    """Estimates the memory that rows take in a task. The size of text is known only in column files."""
    return rows.rows * ROW_BYTES + max(rows.raw_bytes, rows.rows * VALUE_BYTES * len(rows.columns))
