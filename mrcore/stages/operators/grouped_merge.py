"""A reduce task that groups the rows that it makes, as the map tasks of the next stage would.

So nobody has to write these rows for that stage to read. Its reduce tasks merge the groups.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.engine.least_memory import GROUPS_SHARE
from mrcore.engine.operators.row_spec import columns_after, selection_of
from mrcore.engine.python.program_input import open_input
from mrcore.engine.rows.group_layout import overlap_of
from mrcore.engine.rows.grouper import GroupScheme
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.engine.spec import GroupRows, PartWrite, RowSource, ShuffleWrite, Span, TaskResult
from mrcore.engine.task_plan import read_plan
from mrcore.formats.row_form import ColumnFiles
from mrcore.kernels.python.rows import NotRows
from mrcore.stages.aggregate.tasks import open_runs, run_group_map, take_grouper
from mrcore.stages.operators.reduce_task import write_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec
    from mrcore.engine.task_plan import TaskPlan

_ROWS = b".merge-999999999"  # the name of the file with rows, behind that of the attempt


def run_grouped_merge(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task with two operators; see :func:`mrcore.engine.task.run_task`."""
    env.drop()
    groups = spec.operators[1]
    target = spec.target
    assert spec.code is not None and isinstance(groups, GroupRows) and isinstance(target, ShuffleWrite)
    plan = read_plan(spec.code, env.file(spec.code.name), env.definitions)
    assert plan.merging is not None
    writing = plan.merging[1]
    try:
        return _group(spec, groups, target, plan, env)
    except (NotRows, OverflowError):  # functions make the rows, or the better error
        env.drop()
    path = env.output + _ROWS
    try:
        rows = PartWrite(columns=columns_after(writing.columns, writing.steps))
        made = write_rows(spec, rows, msgspec.structs.replace(plan, merging=None), env, path)
        span = Span(path, 0, made.bytes_out, made.bytes_out, raw=True)
        source = RowSource((span,), ColumnFiles(), groups.columns, steps=groups.steps)
        operators = (GroupRows(groups.grouping),)
        grouped = run_group_map(msgspec.structs.replace(spec, source=source, operators=operators), env)
        return msgspec.structs.replace(grouped, bytes_in=made.bytes_in, records_in=made.records_in)
    finally:
        if os.path.exists(path):
            os.unlink(path)


def _group(spec: TaskSpec, groups: GroupRows, target: ShuffleWrite, plan: TaskPlan, env: TaskEnv) -> TaskResult:
    assert plan.merging is not None
    rows, writing = plan.merging
    taken = selection_of(groups.columns)
    windows = overlap_of(groups.steps, groups.grouping)  # as in a map task, so that all runs are of one kind
    pipeline = RowPipeline(writing.columns, (*writing.steps, taken, *groups.steps), together=windows != (0, 0))
    memory = spec.memory // GROUPS_SHARE
    groups_of = take_grouper(env, GroupScheme(groups.grouping, target.partitions, target.splitters, memory, windows))
    with (
        open_input(spec, env, spec.memory - memory, plan.row_shuffle) as records,
        open_runs(spec, env, groups_of.scheme) as run,
    ):
        groups_of.begin(run, spec.task)
        read = records.rows(rows)
        merged = records.merging
        while read.read():
            for batch in pipeline.run(read.columns):
                groups_of.add(batch)
            env.progress(0)
        groups_of.finish()
    result = TaskResult(
        spec.task,
        env.output,
        merged.bytes_in,
        run.size,
        records.records,
        run.records,
        run.check,
        spills=groups_of.spills,
        passes=merged.passes,
        merged_bytes=merged.merged_bytes,
        memory=merged.memory_peak + groups_of.memory_peak,
        samples=run.samples,
    )
    env.give(groups_of)
    return result
