"""The task of a sorted hash join (:mod:`mrcore.stages.operators.sorted_hash_joins`)."""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.engine.environment import TaskEnv
from mrcore.engine.parts import Part
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.python.row_output import writer_to
from mrcore.engine.python.user_code import Enough
from mrcore.engine.rows.join_tasks import run_write_rows
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.engine.scan.column_rows import ColumnReader
from mrcore.engine.spec import CustomTask, TaskResult, TaskSpec
from mrcore.errors import MrcoreError
from mrcore.kernels.join.sorted_hash import JoinTooLarge, SortedHashJoin
from mrcore.stages.operators.sorted_join_spec import SortedJoin


def run_sorted_join(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of a sorted hash join.

    If the join is too large or a value overflows, the task writes no file, and sets ``doubt`` in its result so that the
    driver falls back to a shuffle.
    """
    try:
        return _join(spec, env)
    except (JoinTooLarge, OverflowError, MrcoreError) as error:
        # On overflow, a shuffle's tasks fall back to Python, which has wider ints and can name the row.
        if isinstance(error, MrcoreError) and not isinstance(error.__cause__, OverflowError):
            raise
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt=type(error).__name__)


def _join(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Loads both sides into memory, and writes the joined rows, or only the probe rows, in shuffle order."""
    assert isinstance(spec.operator, CustomTask)
    env.drop()
    plan = msgspec.msgpack.decode(spec.operator.arguments, type=SortedJoin)
    join = SortedHashJoin(plan.merging, plan.build, plan.bytes_max, plan.new_keys_max)
    reader = ColumnReader(plan.build_rows, lambda count: env.progress(0))
    for span in plan.build_rows.spans:
        for batch in reader.batches(env.located(span)):
            join.add_build(batch)
    rows_per_range: list[int] = []
    types: list[str | None] = []

    def write_sorted(part: Part) -> None:
        """Sorts the loaded rows, and writes the joined rows to ``part``; without ``plan.ranges``, the probe rows."""
        rows_per_range.extend(join.sort(plan.partitions))
        pipeline = RowPipeline(plan.writing.columns, () if plan.ranges is None else plan.writing.steps)
        # Without ranges, the part is a column file, whatever the form of the job's output.
        writing = plan.writing._replace(form="csv") if plan.ranges is None else plan.writing
        output = PythonOutput(part, 1 if writing.form == "text" else -1)
        write = writer_to(writing, output)
        with contextlib.suppress(Enough):
            for batch in join.probe_rows() if plan.ranges is None else join.joined_rows(*plan.ranges):
                for output_batch in pipeline.run(batch):
                    write(output_batch)
                env.progress(0)
        part.rows = output.records
        types.extend(output.types)

    result = run_write_rows(spec, env, join.add_probe, write_sorted)
    return msgspec.structs.replace(
        result, sizes=tuple(rows_per_range), memory=result.memory + join.workspace.peak, types=tuple(types)
    )
