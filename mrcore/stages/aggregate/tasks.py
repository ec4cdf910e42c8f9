"""The tasks of an aggregation: map tasks shuffle partial groups, and reduce tasks merge them into result rows."""

from __future__ import annotations

import contextlib
import os
from typing import cast

from mrcore.base.findings import now_reading
from mrcore.base.shell import quote_option
from mrcore.engine.minimum_memory import MERGE_LEAST, top_filter_bytes
from mrcore.engine.operators.row_spec import columns_after, columns_used
from mrcore.engine.parts import open_part
from mrcore.engine.rows.failing_rows import FailingRowSkipper
from mrcore.engine.rows.group_layout import is_distributed, layout_of, overlap_of
from mrcore.engine.rows.grouper import Grouper, GroupScheme
from mrcore.engine.rows.row_pipeline import memory_of_ids, pipeline_of, tables_of
from mrcore.engine.scan.row_reader import UnverifiedRowError, held_by_reader, reader_of
from mrcore.engine.scan.unpacking import held_by_unpacking, sequential
from mrcore.engine.shuffle.reduce_input import kind_of_runs, open_merge
from mrcore.engine.spec import (
    NO_DOCUMENT,
    FindSessions,
    GroupPartitions,
    GroupRows,
    NumberOnly,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    TaskResult,
)
from mrcore.errors import BudgetError, MrcoreError, shown
from mrcore.formats.registry import ARROW_MEMORY
from mrcore.formats.row_form import Parquet
from mrcore.kernels.groupby.gather import GroupReader, Selection
from mrcore.kernels.groupby.group_shuffle import blocks_of
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.values.columns import Columns
from mrcore.stages.aggregate.first_groups import first_groups
from mrcore.stages.aggregate.group_distributor import GroupDistributor
from mrcore.storage.intermediate.runfile import RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.row_spec import Grouping, Select
    from mrcore.engine.parts import Part
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskSpec
    from mrcore.kernels.shuffle.buckets import BucketReader
    from mrcore.storage.intermediate.column_file import ColumnFile


LIST_SHARE = 10  # the list values of one result row may use a tenth of the task's memory
SELECTION_SHARE = 2  # selecting the quantiles of one group may use half of the memory
_VALUES_SUFFIX = b".merge-999999998"  # appended to the attempt's output path to name the file of spilled values


def run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of any phase; see :func:`mrcore.engine.task.run_task`."""
    if isinstance(spec.operator, GroupPartitions):
        return run_partition_groups(spec, env)
    if not isinstance(spec.source, RunSource):
        return run_group_map(spec, env)
    if isinstance(spec.operators[-1], FindSessions):
        from mrcore.stages.aggregate.session_merge import run_session_merge

        return run_session_merge(spec, env)
    return run_group_reduce(spec, env)


def run_group_map(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a map task that scans a split, combines its rows into partial groups, and writes them to a run file.

    If an error may be due to a wrong guess of where the split's first CSV row begins, the task reports it in the
    result's ``doubt`` instead of raising it. See :func:`mrcore.engine.task.run_task`.
    """
    source = spec.source
    operator = spec.operator
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(operator, GroupRows) and isinstance(target, ShuffleWrite)
    partitions = target.partitions if target.splitters is None else len(target.splitters) + 1
    # The grouper gets the memory that the reader, decompression, join tables and the pipeline's IDs leave free.
    memory = spec.memory - held_by_reader(source.form, source.spans, spec.memory)
    memory -= held_by_unpacking(source, spec.memory)
    tables = tables_of(source.steps, source.sides, memory, env)
    memory -= sum(table.memory_bytes for table in tables)
    id_bytes = memory_of_ids(source.steps, memory)
    memory -= id_bytes
    windows = overlap_of(source.steps, operator.grouping)
    grouper = take_grouper(env, GroupScheme(operator.grouping, partitions, target.splitters, memory, windows))
    reader = reader_of(source, spec.memory, env.progress, env.left_out, env.folder)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env, together=windows != (0, 0))
    pipeline.begin_task(spec.task)
    pipeline.set_dedup_budget(id_bytes, os.path.dirname(env.output))
    # With skip_bad, all columns are read, because the search for failing rows reruns all steps.
    if isinstance(source.form, Parquet):
        used_columns = columns_used(operator.grouping.by, operator.grouping.aggregates)
        pipeline.push_down(reader, None if source.skips else used_columns)
    # Parquet metadata can answer a plain row count, and can rule out row groups for a global min or max.
    only_counts = isinstance(source.form, Parquet) and not source.columns and not source.steps
    if only_counts:
        cast("ParquetReader", reader).count_from_footers()
    elif _needs_only_extremes(source, operator.grouping):
        cast("ParquetReader", reader).needs_row_group = cast("GroupDistributor", grouper).may_change_extremes
    abort_reason = ""
    bytes_in = 0
    sound_rows = FailingRowSkipper(source, env.left_out)
    with open_runs(spec, env, grouper.scheme) as run:
        grouper.begin(run, spec.task)
        try:
            for span in map(env.located, source.spans):
                now_reading(None if span.document == NO_DOCUMENT else span.path)
                pipeline.begin(span.path, continues=span.continues)
                with sequential(span, source, env) as text:
                    for columns in sound_rows.valid_batches(reader, text, span.path):
                        for batch in pipeline.run(columns) if source.steps else (columns,):
                            grouper.add(batch)
                bytes_in += text.stop - text.start
        except UnverifiedRowError:
            abort_reason = "row"
        except OverflowError as error:
            # The overflow is certainly real unless the task guessed where its first row begins.
            if spec.unaligned_rows is None or not source.spans[0].start:
                raise MrcoreError(f"{error}: {shown(source.spans[0].path)}") from error
            abort_reason = "overflow"
        if only_counts:
            cast("GroupDistributor", grouper).add_count(cast("ParquetReader", reader).filtered)
        grouper.finish()
    result = TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run.size,
        reader.rows - sound_rows.skipped,
        run.records,
        run.check,
        spills=grouper.spills,
        memory=grouper.memory_peak,
        skipped=reader.skipped + sound_rows.skipped,
        row_ranges=tuple(reader.ranges),
        doubt=abort_reason,
        pruned=reader.pruned,
        counters=pipeline.counters(),
        samples=run.samples,
    )
    env.give(grouper)
    return result


def _needs_only_extremes(source: RowSource, grouping: Grouping) -> bool:
    """Returns whether all aggregates are global minima or maxima of columns that are stored in Parquet files."""
    if not isinstance(source.form, Parquet) or grouping.by or source.steps or source.sample is not None:
        return False
    is_stored = not any(column.in_path for column in source.columns)
    return is_stored and all(aggregate.function in ("min", "max") for aggregate in grouping.aggregates)


def take_grouper(env: TaskEnv, scheme: GroupScheme) -> GroupDistributor | Grouper:
    """Returns a grouper for the task's rows, reusing one from ``env`` if possible.

    The caller returns it with ``env.give()`` when the task is done.
    """
    if is_distributed(scheme.grouping, scheme.windows):
        return env.take(GroupDistributor, scheme)
    return env.take(Grouper, scheme)


def open_runs(spec: TaskSpec, env: TaskEnv, scheme: GroupScheme) -> RunWriter:
    """Opens the run file to which a task writes its partial groups, as unsorted buckets or as sorted runs."""
    target = spec.target
    assert isinstance(target, ShuffleWrite)
    kind = "buckets" if is_distributed(scheme.grouping, scheme.windows) else "states"
    return RunWriter(
        env.output,
        scheme.partitions,
        kind=kind,
        sync=spec.sync,
        disk=env.disk,
        samples=target.samples,
        seed=spec.task,
        compress=target.compress,
    )


def run_group_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task that merges the partial groups of its partitions, and writes one row per group.

    See :func:`mrcore.engine.task.run_task`.
    """
    env.drop()
    operator = spec.operator
    target = spec.target
    if isinstance(target, NumberOnly):  # a map task guessed a CSV row boundary wrong, so the map tasks will run again
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt="quotes")
    assert isinstance(operator, GroupRows) and isinstance(target, PartWrite)
    grouping = operator.grouping
    layout = layout_of(operator.grouping)
    states = States(layout.states)
    # Reserve memory for the table writer, list values, the top-N filter and quantiles. The merge gets the rest.
    memory = spec.memory - (ARROW_MEMORY if target.table else 0)
    list_bytes_max = memory // LIST_SHARE
    if layout.has_lists:  # several copies of a list exist while it grows and is written
        memory //= 2
    top_bytes = 0 if operator.first is None else top_filter_bytes(memory - MERGE_LEAST)
    memory -= top_bytes
    key_types = [grouping.columns[grouping.index_of(name)].type for name in grouping.by]
    run_kind = kind_of_runs(spec, env) or "states"
    with contextlib.ExitStack() as stack:
        selection = None
        if layout.selected and run_kind == "buckets":
            from mrcore.stages.aggregate.spilled_values import SpilledValues

            spill_file = SpilledValues(env.output + _VALUES_SUFFIX, env.disk, env.progress)
            selection = Selection(memory // SELECTION_SHARE, stack.enter_context(contextlib.closing(spill_file)))
            memory = max(MERGE_LEAST, memory - memory // SELECTION_SHARE)
        reader = GroupReader(
            key_types,
            states,
            layout.results,
            apart=bool(layout.series),
            text_max=list_bytes_max,
            names=target.form == "typed lines" or target.table is not None or target.columns is not None,
            selection=selection,
        )
        merging = stack.enter_context(open_merge(spec, env, memory, run_kind, states))
        merge, blocks = _sorted_groups(merging, states, folded=target.form == "records")
        earlier_records = 0

        def blocks_of_all_partitions() -> Iterator[memoryview]:
            """Yields the merged blocks of each of the task's partitions in turn."""
            nonlocal merge, blocks, earlier_records
            yield from blocks
            for partition in range(spec.partition + 1, cast("RunSource", spec.source).stop):
                earlier_records += merge.records_in
                del merge, blocks  # free their memory before the next partition allocates as much again
                merging.restart(env.runs, partition)
                merge, blocks = _sorted_groups(merging, states, folded=False)  # noqa: RUF059 - it is nonlocal
                yield from blocks

        with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
            if target.form == "records":
                assert isinstance(blocks, Merge)
                for block in blocks:
                    part.write(block)
                    env.progress(0)
                rows = blocks.records_out
            else:
                batches = _rows_of(blocks_of_all_partitions(), reader, env.progress)
                if operator.first is not None:
                    batches = first_groups(batches, grouping.results, operator.first, top_bytes)
                rows = write_groups(part, batches, grouping, list_bytes_max, operator.projections)
    return TaskResult(
        spec.task,
        env.output,
        merging.bytes_in,
        part.size,
        earlier_records + merge.records_in,
        rows,
        part.check,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
        payload=part.payload,
        raw_bytes=part.raw_bytes,
    )


def _sorted_groups(
    merging: Merging, states: States, *, folded: bool
) -> tuple[Merge | BucketReader, Iterable[memoryview]]:
    """Returns a reader of the shuffled runs, and its blocks of group records in key order.

    Args:
        folded: merge the aggregate states of each key into one state, even if the runs are unsorted buckets.
    """
    if merging.kind == "states":
        merge = merging.final("records", None)
        return merge, merge
    buckets = merging.sorted_buckets()
    if folded:
        return buckets, Merge([buckets], "records", room=merging.limits.out_bytes, kind="states", states=states)
    return buckets, blocks_of(buckets, states)


def write_groups(
    part: Part, batches: Iterable[Columns], grouping: Grouping, list_max: int, projections: tuple[Select, ...] = ()
) -> int:
    """Writes the result rows to ``part``, and returns their number.

    The merge cannot supply this number, because it also counts the records that hold a group's individual values.

    Args:
        list_max: the limit in bytes on the lists of one row, for the error message.
    """
    form = "tsv" if part.target.form == "typed lines" else part.target.form
    part.line_format = (form, [column.name for column in columns_after(grouping.results, projections)])
    if not grouping.by:
        from mrcore.stages.aggregate.scalar_aggregates import scalar_row

        batches = scalar_row(batches, grouping, projections)
    rows = 0
    try:
        for columns in batches:
            part.add(columns)
            rows += columns.rows
    except OverflowError as error:
        if isinstance(error.args[0], str):  # raised by a projection; an aggregate gives its column index instead
            raise MrcoreError(str(error)) from error
        raise _overflow_error(grouping, error.args[0]) from error
    except MemoryError as error:
        if not error.args or not isinstance(error.args[0], int):
            raise
        raise _list_size_error(grouping, error.args[0], list_max) from error
    return rows


def _rows_of(blocks: Iterable[memoryview], reader: GroupReader, progress: Callable[[int], None]) -> Iterator[Columns]:
    """Decodes blocks of merged group records, and yields them as batches of result rows."""
    for block in blocks:
        yield from reader.read(block)
        progress(0)
    yield from reader.finish()


def _overflow_error(grouping: Grouping, result_index: int) -> MrcoreError:
    """Returns the error for an overflowed sum in the result column at ``result_index``."""
    aggregate = grouping.aggregates[result_index - len(grouping.by)]
    if aggregate.column.startswith(("value ", "inner ")):  # a temporary column, to which --type cannot apply
        return MrcoreError(f"a sum overflowed int64: {aggregate.name}: convert its values with cast(float)")
    return MrcoreError(
        f"a sum overflowed int64: {aggregate.name}: read its column as floats, with "
        f"{quote_option('--type', f'{aggregate.column}=float')}, or convert it with cast(float)"
    )


def _list_size_error(grouping: Grouping, result_index: int, bytes_max: int) -> BudgetError:
    """Returns the error for a row whose lists exceed ``bytes_max`` at the result column ``result_index``."""
    return BudgetError(
        f"lists and strings exceed {bytes_max:,} bytes in one row: {grouping.results[result_index].name}: a task "
        f"needs {LIST_SHARE} times the size of such a row in memory: raise --memory, or lower -j"
    )


# ---- tasks without a shuffle


class _TableFull(Exception):
    """The groups of a partition do not fit in memory."""


def run_partition_groups(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Aggregates column files that are partitioned by the key, one partition at a time and without a shuffle.

    This is correct because no group has rows in two partitions. If the group table fills up, the task returns a result
    with ``doubt="memory"``, and the driver falls back to a shuffle.
    """
    from mrcore.storage.intermediate.column_file import ColumnFile

    source = spec.source
    partition_range, operator = spec.operators
    target = spec.target
    assert isinstance(partition_range, GroupPartitions) and isinstance(operator, GroupRows)
    assert isinstance(source, RowSource) and isinstance(target, PartWrite) and target.columns is not None
    env.free_kept()
    grouping = operator.grouping
    layout = layout_of(operator.grouping)
    memory = spec.memory - held_by_reader(source.form, source.spans, spec.memory)
    tables = tables_of(source.steps, source.sides, memory, env)
    lookup_bytes = sum(table.memory_bytes for table in tables)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env)
    key_columns = [grouping.index_of(name) for name in grouping.by]
    states = States(layout.states)
    table = GroupTable(key_columns, states, memory - lookup_bytes, partials=True)
    reader = GroupReader([grouping.columns[position].type for position in key_columns], states, layout.results)
    names = [column.name for column in source.columns]
    batch = Columns([column.type for column in source.columns])
    rows_in = 0
    table_bytes = 0

    def groups(files: list[ColumnFile]) -> Iterator[Columns]:
        """Aggregates each partition across all ``files``, and yields its result rows."""
        nonlocal rows_in, table_bytes
        for partition in range(partition_range.start, partition_range.stop):
            try:
                for file in files:
                    for rows in file.read_partition(partition):
                        rows_in += rows
                        for output_batch in pipeline.run(batch):
                            if table.add(output_batch) < output_batch.rows:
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
        memory=lookup_bytes + table_bytes,
        payload=part.payload,
        raw_bytes=part.raw_bytes,
    )
