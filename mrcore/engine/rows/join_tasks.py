"""The tasks of joins that need no shuffle: one kind writes rows to a column file, and the other builds a table file."""

from __future__ import annotations

import os
from collections.abc import Callable

from mrcore.base.findings import now_reading
from mrcore.engine.operators.row_spec import Lookup, columns_after
from mrcore.engine.parts import open_part
from mrcore.engine.rows.broadcast_tables import table_of, too_large
from mrcore.engine.rows.failing_rows import SoundRows
from mrcore.engine.rows.row_pipeline import memory_of_ids, pipeline_of, tables_of
from mrcore.engine.scan.row_reader import held_by_reader, reader_of
from mrcore.engine.scan.unpacking import held_by_unpacking, sequential
from mrcore.engine.spec import NO_DOCUMENT, BuildTable, PartWrite, RowSource, TaskResult
from mrcore.errors import MrcoreError, UserCodeError, shown
from mrcore.formats.row_form import Parquet, TableFile
from mrcore.kernels.join.lookup import FILTER
from mrcore.storage.intermediate.table_file import write_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


def run_write_rows(
    spec: TaskSpec, env: TaskEnv, hold: Callable[..., None] | None = None, flush: Callable[..., None] | None = None
) -> TaskResult:
    """Runs a map task that writes its rows after their steps. Or ``hold`` gets these, and then ``flush`` the part."""
    source = spec.source
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(target, PartWrite)
    if any(not isinstance(side.form, TableFile) for side in source.sides):  # this process builds tables
        env.free_kept()
    memory = spec.memory - held_by_reader(source.form, source.spans, spec.memory)
    tables = tables_of(source.steps, source.sides, memory - held_by_unpacking(source, spec.memory), env)
    reader = reader_of(source, spec.memory, env.progress, env.left_out, env.folder)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env)
    pipeline.begin_task(spec.task)
    pipeline.hold_ids(memory_of_ids(source.steps, memory), os.path.dirname(env.output))
    if isinstance(source.form, Parquet):
        results = [column.name for column in columns_after(source.columns, source.steps)]
        pipeline.push_down(reader, None if source.skips else results)
    sound = SoundRows(source, env.left_out)
    bytes_in = 0
    with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
        for span in map(env.located, source.spans):
            is_input = span.document != NO_DOCUMENT
            now_reading(span.path if is_input else None)
            pipeline.begin(span.path, continues=span.continues)
            try:
                with sequential(span, source, env) as text:
                    for columns in sound.of(reader, text, span.path):
                        for made in pipeline.run(columns):
                            (hold or part.add)(made)
                bytes_in += text.stop - text.start
            except OverflowError as error:
                is_joined = any(isinstance(step, Lookup) and step.how != FILTER for step in source.steps)
                kind = MrcoreError if is_joined else UserCodeError  # as when the map tasks of a shuffle take the steps
                raise kind(f"{error}: {shown(span.path)}" if is_input else str(error)) from error
        if flush is not None:
            flush(part)
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        part.size,
        reader.rows - sound.skipped,
        part.rows,
        part.check,
        memory=sum(table.memory_bytes for table in tables),
        skipped=reader.skipped + sound.skipped,
        pruned=reader.pruned,
        raw_bytes=part.raw_bytes,
        counters=pipeline.counters(),
    )


def run_build_table(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs the task that builds a table file. It leaves no file if the table is too large."""
    source = spec.source
    operator = spec.operator
    assert isinstance(source, RowSource) and isinstance(operator, BuildTable)
    env.drop()
    table = table_of(source, operator.join, min(operator.bytes_max, spec.memory), env)
    if table is None:
        if operator.bytes_max > spec.memory:  # the limit is that of an earlier run, which had more memory
            raise too_large(spec.memory)
        return TaskResult(spec.task, env.output, 0, 0, 0, 0)
    file = write_table(env.output, table, env.progress, sync=spec.sync, disk=env.disk)
    bytes_in = sum(span.size for span in source.spans)
    return TaskResult(
        spec.task, env.output, bytes_in, file.size, table.rows, table.rows, file.check, memory=table.memory_bytes
    )
