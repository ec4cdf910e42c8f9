"""The driver side of window functions and single joins (joins with at most one match per left row).

:mod:`mrcore.stages.analytic.tasks` describes the three phases. The input is in column files or Parquet, so its row
count is known, and determines which phases the stage needs:

==================================================  ======================================
one range, or a join whose right rows are few       ``attach``
no key, or operands that one task can hold          ``evaluate``, ``attach``
otherwise                                           ``distribute``, ``evaluate``, ``attach``
==================================================  ======================================

Each choice depends only on the plan, the results of earlier steps and :func:`table_limit`, so a resumed job runs the
same steps. The output is one column file per row range. If the number of files can affect a result, it depends only on
the rows. Subsequent row steps may consume the rows without these files; see :mod:`mrcore.stages.analytic.pipelining`.
"""

from __future__ import annotations

import itertools
import os

import msgspec
from msgspec.structs import replace

from mrcore.base import config
from mrcore.engine.analytic.steps import Over
from mrcore.engine.rows.broadcast_tables import TABLES_SHARE
from mrcore.engine.spec import AnalyticTask, PartWrite, RowSource, ShuffleWrite, TaskSpec
from mrcore.executors.base import Step
from mrcore.formats.row_form import ColumnFiles
from mrcore.kernels.analytic.partition_order import TASKS_MAX
from mrcore.runtime.stages.pipelines import stored_rows
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.table_steps import table_limit
from mrcore.stages.analytic.counted_rows import NO_ROWS, count_rows
from mrcore.stages.analytic.pipelining import is_pipelined
from mrcore.stages.analytic.plan import Analytic, fixed_ranges

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span, Target, TaskResult
    from mrcore.runtime.stages.runner import StageRunner

WORD_BYTES = 8
# Words per row that a task needs in addition to operands and results: the partition number and the sort arrays.
WORK_WORDS = 5
MEMORY_MIN = 4 * config.MIB  # the minimum assumed memory of a task, as with the smallest budget
TASK_ROWS_MIN = 1 << 20  # minimum rows per task; fewer rows take less time to process than an extra step costs
PROBE_ROWS_MIN = 1 << 18  # minimum left rows per task of a broadcast join, which needs no extra step
RANGE_BYTES_MIN = 16 * config.MIB  # input bytes that justify another task, for copying the other columns
SHUFFLE_SLOTS_MIN = 4  # with fewer slots, shuffling the operands costs more time than dividing their work saves
CHUNK_BYTES = 18 << 10  # Memory that a distribute task needs per column and partition, including its share of a block.


class AnalyticTasks(StageTasks):
    """Chooses the phases of a stage by its number of rows, and runs each of them as a step of map tasks."""

    last_phase = "map"

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        assert isinstance(self.stage.reducer, Analytic)
        self._step = self.stage.reducer.step
        self._encoded_step = msgspec.msgpack.encode(self._step)
        self._left = NO_ROWS
        self._right = NO_ROWS

    @property
    def target(self) -> Target:
        return PartWrite(columns=self.stage.materialized_columns)

    def run_without_shuffle(self) -> list[TaskResult]:
        """Counts the input rows, runs the phases that they need, and returns the task results of the last phase.

        That phase, ``attach``, adds the computed columns to the input rows. Returns an empty list if it is deferred to
        the next stage.
        """
        self._left = count_rows(self.steps, self.index, 0)
        if not isinstance(self._step, Over):
            self._right = count_rows(self.steps, self.index, 1)
        memory = max(MEMORY_MIN, TABLES_SHARE * table_limit(self.steps))
        partitions = self._count_partitions(memory)
        range_count = self._count_ranges(partitions, memory)
        ranges = self._left.ranges(range_count)
        if partitions == 1 and (range_count == 1 or self._is_broadcast()):
            # Each attach task can compute its own results, so the first two phases are skipped.
            (right_spans,) = self._right.ranges(1)
            attach = AnalyticTask("attach", self._encoded_step)
        else:
            right_spans = ()
            attach = AnalyticTask("attach", self._encoded_step, self._evaluate(ranges, partitions))
        # A job with a window always reports the counters of a native shuffle, even if it needed no shuffle.
        self.steps.counters.add_maps((), native=True, reads_input=False)
        self.steps.counters.add_reduces((), native=True)
        tasks = [(attach, spans, right_spans) for spans in ranges]
        if is_pipelined(self.steps, self.index, range_count, self._left.raw_bytes):
            self._defer(self._step_of(tasks, self.target))
            return []
        return self._run(tasks, self.target)

    # ---- choices

    def _count_partitions(self, memory: int) -> int:
        """Returns the number of ``evaluate`` tasks among which the keys are divided, given a task's memory in bytes."""
        step = self._step
        if not step.partition_by:
            return 1
        # Estimate the bytes to load: the operands and results of a window, or the whole right side of a join.
        if isinstance(step, Over):
            loaded_rows = self._left
            names = step.operands
            loaded_bytes = loaded_rows.bytes_of(names) + WORD_BYTES * loaded_rows.rows * (
                WORK_WORDS + len(step.functions)
            )
        else:
            loaded_rows = self._right
            names = max(step.operands, tuple([column.name for column in loaded_rows.columns]), key=len)
            loaded_bytes = loaded_rows.raw_bytes + WORD_BYTES * loaded_rows.rows * WORK_WORDS
        slots = self.steps.sizing.slots
        # Use enough partitions for each to fit in memory, and more if parallelism is worth the shuffle.
        count = -(-loaded_bytes // memory)
        if count > 1 or slots >= SHUFFLE_SLOTS_MIN:
            count = max(count, min(slots, loaded_rows.rows // TASK_ROWS_MIN))
        if count > slots:  # round up, so that all slots finish together
            count += -count % slots
        # A distribute task must be able to buffer every column of every partition.
        return max(1, min(count, TASKS_MAX, memory // (CHUNK_BYTES * (len(names) + 1))))

    def _count_ranges(self, partitions: int, memory: int) -> int:
        """Returns the number of ranges of left rows, each of which becomes one column file."""
        left = self._left
        count = fixed_ranges(self.graph, self.index)
        if count is not None:
            return count or config.reducers(left.raw_bytes)
        is_broadcast = partitions == 1 and self._is_broadcast()
        count = max(left.rows // (PROBE_ROWS_MIN if is_broadcast else TASK_ROWS_MIN), left.raw_bytes // RANGE_BYTES_MIN)
        count = min(count, self.steps.sizing.slots)
        if partitions > 1:  # a task stores the results of its range by random access, so they should fit in memory
            results = self._step.results(left.columns, self._right.columns)
            count = max(count, min(TASKS_MAX, -(-2 * WORD_BYTES * left.rows * len(results) // memory)))
        return max(1, count)

    def _is_broadcast(self) -> bool:
        """Whether each task can load all right rows of a join in less time than it takes to shuffle the results."""
        right_rows_max = max(PROBE_ROWS_MIN, self._left.rows // self.steps.sizing.slots)
        return not isinstance(self._step, Over) and self._right.rows <= right_rows_max

    # ---- steps

    def _defer(self, step: Step) -> None:
        """Defers the last phase to the next stage's tasks, and keeps the input files until these tasks are done."""
        self.runner.deferred_steps[self.index + 1] = step
        self.steps.left.defer(self.index, stored_rows((), self._left.columns))

    def _evaluate(self, ranges: Sequence[tuple[Span, ...]], partitions: int) -> tuple[bytes, ...]:
        """Computes the new columns (phase ``evaluate``), after a shuffle by key if there are several partitions.

        Returns the names of the run files with the results. Each file has one partition per row range.
        """
        evaluate = AnalyticTask("evaluate", self._encoded_step)
        if partitions == 1:
            # A single task reads all ranges directly.
            sizes = tuple([sum(len(range(*span.row_range or (0, 0))) for span in spans) for spans in ranges])
            (right_spans,) = self._right.ranges(1)
            tasks = [(replace(evaluate, sizes=sizes), tuple(itertools.chain(*ranges)), right_spans)]
            return _file_names(self._shuffle(tasks, len(ranges)))
        # Shuffle the left operands, and the right rows of a join, by key.
        distribute = AnalyticTask("distribute", self._encoded_step)
        tasks = [(distribute, spans, ()) for spans in ranges]
        if self._right.columns:
            count = config.split_count(self._right.raw_bytes, self.steps.sizing.slots)
            tasks += [(replace(distribute, is_right=True), (), spans) for spans in self._right.ranges(count)]
        runs = self._shuffle(tasks, partitions)
        left_runs = runs[: len(ranges)]
        right_runs = runs[len(ranges) :]
        # Evaluate each partition, and shuffle the results back to their row ranges.
        evaluate = replace(evaluate, runs=_file_names(left_runs), right_runs=_file_names(right_runs))
        tasks = []
        for partition in range(partitions):
            sizes = tuple([run.sizes[partition] for run in left_runs])
            right_rows = sum(run.sizes[partition] for run in right_runs)
            tasks.append((replace(evaluate, sizes=sizes, right_rows=right_rows), (), ()))
        return _file_names(self._shuffle(tasks, len(ranges)))

    def _shuffle(
        self, tasks: Sequence[tuple[AnalyticTask, tuple[Span, ...], tuple[Span, ...]]], partitions: int
    ) -> list[TaskResult]:
        """Runs tasks that write run files with ``partitions`` partitions, and returns their results."""
        compresses = self.steps.sizing.compresses_buckets(self.steps.options)
        runs = self._run(tasks, ShuffleWrite(partitions, compress=compresses))
        self.steps.left.hold(self.index, [run.output for run in runs])
        return runs

    def _run(
        self, tasks: Sequence[tuple[AnalyticTask, tuple[Span, ...], tuple[Span, ...]]], target: Target
    ) -> list[TaskResult]:
        """Runs ``tasks`` as one step, and returns their results. Each task is (phase, left spans, right spans)."""
        results, _ = self.steps.run(self.index, self._step_of(tasks, target))
        self.steps.counters.add_maps(results, native=False, reads_input=False)
        return results

    def _step_of(
        self, tasks: Sequence[tuple[AnalyticTask, tuple[Span, ...], tuple[Span, ...]]], target: Target
    ) -> Step:
        """Builds a map step from ``tasks``, each of which is (phase, left spans, right spans)."""
        steps = self.steps
        specs = []
        for number, (phase, spans, right_spans) in enumerate(tasks):
            sides = (RowSource(right_spans, ColumnFiles(), self._right.columns),) if self._right.columns else ()
            source = RowSource(spans, self._left.form, self._left.columns, sides=sides)
            specs.append(TaskSpec(number, source, (phase,), target, steps.grant.memory, steps.grant.survives))
        reads_input = isinstance(target, PartWrite) and not isinstance(self._left.form, ColumnFiles)
        return Step("map", specs, reads_input=reads_input, stays=True)


def _file_names(runs: Sequence[TaskResult]) -> tuple[bytes, ...]:
    return tuple([os.path.basename(run.output) for run in runs])
