"""The tasks of joins without a shuffle: writing rows to a column file, and building a hash table file."""

from __future__ import annotations

import os
from collections.abc import Callable

from mrcore.base.findings import now_reading
from mrcore.engine.operators.row_spec import Lookup, columns_after
from mrcore.engine.parts import open_part
from mrcore.engine.rows.broadcast_tables import build_side_too_large, table_of
from mrcore.engine.rows.failing_rows import FailingRowSkipper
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
    """Runs a map task that applies the source's steps to its rows and writes them to a part file.

    Args:
        hold: if given, receives each output batch instead of the part file.
        flush: if given, is called with the open part file after the last batch.
    """
    source = spec.source
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(target, PartWrite)
    # This process builds hash tables, so free the memory cached from earlier tasks.
    if any(not isinstance(side.form, TableFile) for side in source.sides):
        env.free_kept()
    memory = spec.memory - held_by_reader(source.form, source.spans, spec.memory)
    tables = tables_of(source.steps, source.sides, memory - held_by_unpacking(source, spec.memory), env)
    reader = reader_of(source, spec.memory, env.progress, env.left_out, env.folder)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env)
    pipeline.begin_task(spec.task)
    pipeline.set_dedup_budget(memory_of_ids(source.steps, memory), os.path.dirname(env.output))
    if isinstance(source.form, Parquet):
        results = [column.name for column in columns_after(source.columns, source.steps)]
        pipeline.push_down(reader, None if source.skips else results)
    skipper = FailingRowSkipper(source, env.left_out)
    bytes_in = 0
    with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
        for span in map(env.located, source.spans):
            is_input = span.document != NO_DOCUMENT
            now_reading(span.path if is_input else None)
            pipeline.begin(span.path, continues=span.continues)
            try:
                with sequential(span, source, env) as readable_span:
                    for columns in skipper.valid_batches(reader, readable_span, span.path):
                        for output_batch in pipeline.run(columns):
                            (hold or part.add)(output_batch)
                bytes_in += readable_span.stop - readable_span.start
            except OverflowError as error:
                is_joined = any(isinstance(step, Lookup) and step.how != FILTER for step in source.steps)
                # The same error type as when the map tasks of a shuffle run these steps.
                error_type = MrcoreError if is_joined else UserCodeError
                raise error_type(f"{error}: {shown(span.path)}" if is_input else str(error)) from error
        if flush is not None:
            flush(part)
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        part.size,
        reader.rows - skipper.skipped,
        part.rows,
        part.check,
        memory=sum(table.memory_bytes for table in tables),
        skipped=reader.skipped + skipper.skipped,
        pruned=reader.pruned,
        raw_bytes=part.raw_bytes,
        counters=pipeline.counters(),
    )


def run_build_table(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs the task that builds a join's hash table file. It writes no file if the table is too large."""
    source = spec.source
    operator = spec.operator
    assert isinstance(source, RowSource) and isinstance(operator, BuildTable)
    env.drop()
    table = table_of(source, operator.join, min(operator.bytes_max, spec.memory), env)
    if table is None:
        # A limit above the task's memory was planned by an earlier run, which had more.
        if operator.is_required or operator.bytes_max > spec.memory:
            raise build_side_too_large(min(operator.bytes_max, spec.memory))
        return TaskResult(spec.task, env.output, 0, 0, 0, 0)
    file = write_table(env.output, table, env.progress, sync=spec.sync, disk=env.disk)
    bytes_in = sum(span.size for span in source.spans)
    return TaskResult(
        spec.task, env.output, bytes_in, file.size, table.rows, table.rows, file.check, memory=table.memory_bytes
    )
