"""The task that aggregates partitions of column files one by one, because no group has rows in two of them."""

from __future__ import annotations

import contextlib

from mrcore.engine.parts import open_part
from mrcore.engine.rows.group_layout import layout_of
from mrcore.engine.rows.row_pipeline import pipeline_of, tables_of
from mrcore.engine.scan.row_reader import held_by_reader
from mrcore.engine.spec import GroupPartitions, GroupRows, PartWrite, RowSource, TaskResult
from mrcore.errors import MrcoreError
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.values.columns import Columns
from mrcore.stages.aggregate.tasks import write_groups
from mrcore.storage.intermediate.column_file import ColumnFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


class _TableFull(Exception):
    """The groups of a partition do not fit the memory."""


def run_partition_groups(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs the task; see :func:`mrcore.engine.task.run_task`. If its table gets full, it only reports a doubt."""
    source = spec.source
    (wanted, operator) = spec.operators
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(wanted, GroupPartitions) and isinstance(operator, GroupRows)
    assert isinstance(target, PartWrite) and target.columns is not None
    env.free_kept()
    grouping = operator.grouping
    layout = layout_of(operator.grouping)
    memory = spec.memory - held_by_reader(source.form, source.spans, spec.memory)
    tables = tables_of(source.steps, source.sides, memory, env)
    held = sum(table.memory_bytes for table in tables)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env)
    by = [grouping.index_of(name) for name in grouping.by]
    states = States(layout.states)
    table = GroupTable(by, states, memory - held, partials=True)
    reader = GroupReader([grouping.columns[at].type for at in by], states, layout.results)
    names = [column.name for column in source.columns]
    batch = Columns([column.type for column in source.columns])
    rows_in = 0
    table_bytes = 0

    def groups(files: list[ColumnFile]) -> Iterator[Columns]:
        nonlocal rows_in, table_bytes
        for partition in range(wanted.start, wanted.stop):
            try:
                for file in files:
                    for rows in file.read_partition(partition):
                        rows_in += rows
                        for made in pipeline.run(batch):
                            if table.add(made) < made.rows:
                                raise _TableFull
                    env.progress(0)
            except OverflowError as error:
                raise MrcoreError(str(error)) from error
            except MemoryError as error:
                raise _TableFull from error
            table_bytes = max(table_bytes, table.memory_bytes)
            yield from reader.read_table(table)
            table.clear()

    try:
        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(ColumnFile(env.file(span.path), names, batch)) for span in source.spans]
            with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
                write_groups(part, groups(files), grouping, memory)
    except _TableFull:
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt="memory")
    return TaskResult(
        spec.task,
        env.output,
        sum(file.bytes_read for file in files),
        part.size,
        rows_in,
        part.rows,
        part.check,
        memory=held + table_bytes,
        payload=part.payload,
        raw_bytes=part.raw_bytes,
    )
