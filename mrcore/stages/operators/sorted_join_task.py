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
    """Runs the task. If only a shuffle can do its work, it leaves no file, and its result has a ``doubt``."""
    try:
        return _join(spec, env)
    except (JoinTooLarge, OverflowError, MrcoreError) as error:
        # The tasks of a shuffle hand an overflow to Python, which has wider ints and names the row.
        if isinstance(error, MrcoreError) and not isinstance(error.__cause__, OverflowError):
            raise
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt=type(error).__name__)


def _join(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    assert isinstance(spec.operator, CustomTask)
    env.drop()
    plan = msgspec.msgpack.decode(spec.operator.arguments, type=SortedJoin)
    join = SortedHashJoin(plan.merging, plan.build, plan.bytes_max, plan.new_keys_max)
    reader = ColumnReader(plan.build_rows, lambda count: env.progress(0))
    for span in plan.build_rows.spans:
        for batch in reader.batches(env.located(span)):
            join.add_build(batch)
    sizes: list[int] = []

    def write_sorted(part: Part) -> None:
        sizes.extend(join.sort(plan.partitions))
        pipeline = RowPipeline(plan.writing.columns, () if plan.ranges is None else plan.writing.steps)
        output = PythonOutput(part, -1)
        write = writer_to(plan.writing, output)
        with contextlib.suppress(Enough):
            for batch in join.probe_rows() if plan.ranges is None else join.joined_rows(*plan.ranges):
                for written in pipeline.run(batch):
                    write(written)
                env.progress(0)
        part.rows = output.records

    result = run_write_rows(spec, env, join.add_probe, write_sorted)
    return msgspec.structs.replace(result, sizes=tuple(sizes), memory=result.memory + join.workspace.peak)
