"""The tasks that group rows: map tasks write runs of groups, and reduce tasks bring equal keys together as rows."""

from __future__ import annotations

import contextlib
import os
from typing import cast

from mrcore.base.findings import now_reading
from mrcore.engine.least_memory import MERGE_LEAST, top_filter_bytes
from mrcore.engine.operators.row_spec import columns_after, columns_used
from mrcore.engine.parts import open_part
from mrcore.engine.rows.failing_rows import SoundRows
from mrcore.engine.rows.group_layout import is_distributed, layout_of, overlap_of
from mrcore.engine.rows.grouper import Grouper, GroupScheme
from mrcore.engine.rows.row_pipeline import memory_of_ids, pipeline_of, tables_of
from mrcore.engine.scan.row_reader import Doubt, held_by_reader, reader_of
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


LIST_SHARE = 10  # the lists of a row may take a tenth of the memory
SELECTION_SHARE = 2  # the values of a group whose quantiles are selected may take half of it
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
    """Runs a map task that groups rows; see :func:`mrcore.engine.task.run_task`."""
    source = spec.source
    operator = spec.operator
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(operator, GroupRows) and isinstance(target, ShuffleWrite)
    partitions = target.partitions if target.splitters is None else len(target.splitters) + 1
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
    pipeline.hold_ids(id_bytes, os.path.dirname(env.output))
    if isinstance(source.form, Parquet):  # the search for failing rows takes all steps again
        used = columns_used(operator.grouping.by, operator.grouping.aggregates)
        pipeline.push_down(reader, None if source.skips else used)
    only_counts = isinstance(source.form, Parquet) and not source.columns and not source.steps
    if only_counts:
        cast("ParquetReader", reader).count_from_footers()
    elif _needs_only_extremes(source, operator.grouping):
        cast("ParquetReader", reader).needs_row_group = cast("GroupDistributor", grouper).may_change_extremes
    doubt = ""
    bytes_in = 0
    sound_rows = SoundRows(source, env.left_out)
    with open_runs(spec, env, grouper.scheme) as run:
        grouper.begin(run, spec.task)
        try:
            for span in map(env.located, source.spans):
                now_reading(None if span.document == NO_DOCUMENT else span.path)
                pipeline.begin(span.path, continues=span.continues)
                with sequential(span, source, env) as text:
                    for columns in sound_rows.of(reader, text, span.path):
                        for batch in pipeline.run(columns) if source.steps else (columns,):
                            grouper.add(batch)
                bytes_in += text.stop - text.start
        except Doubt:
            doubt = "row"
        except OverflowError as error:
            if spec.unaligned_rows is None or not source.spans[0].start:
                raise MrcoreError(f"{error}: {shown(source.spans[0].path)}") from error
            doubt = "overflow"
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
        doubt=doubt,
        pruned=reader.pruned,
        counters=pipeline.counters(),
        samples=run.samples,
    )
    env.give(grouper)
    return result


def _needs_only_extremes(source: RowSource, grouping: Grouping) -> bool:
    """Whether all results are the min or max of a whole column, as Parquet files store it."""
    if not isinstance(source.form, Parquet) or grouping.by or source.steps or source.sample is not None:
        return False
    is_stored = not any(column.in_path for column in source.columns)
    return is_stored and all(aggregate.function in ("min", "max") for aggregate in grouping.aggregates)


def take_grouper(env: TaskEnv, scheme: GroupScheme) -> GroupDistributor | Grouper:
    """Returns the grouper for a task's rows. The caller gives it back to ``env`` afterwards."""
    if is_distributed(scheme.grouping, scheme.windows):
        return env.take(GroupDistributor, scheme)
    return env.take(Grouper, scheme)


def open_runs(spec: TaskSpec, env: TaskEnv, scheme: GroupScheme) -> RunWriter:
    """Opens the output of a task that groups rows."""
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
    """Runs a reduce task that makes lines of groups; see :func:`mrcore.engine.task.run_task`."""
    env.drop()
    operator = spec.operator
    target = spec.target
    if isinstance(target, NumberOnly):  # the map tasks run again, because they guessed wrong where their rows begin
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt="quotes")
    assert isinstance(operator, GroupRows) and isinstance(target, PartWrite)
    grouping = operator.grouping
    layout = layout_of(operator.grouping)
    states = States(layout.states)
    memory = spec.memory - (ARROW_MEMORY if target.table else 0)
    list_max = memory // LIST_SHARE
    if layout.has_lists:  # a list is held several times while it grows and is written
        memory //= 2
    top_bytes = 0 if operator.first is None else top_filter_bytes(memory - MERGE_LEAST)
    memory -= top_bytes
    key_types = [grouping.columns[grouping.index_of(name)].type for name in grouping.by]
    kind = kind_of_runs(spec, env) or "states"
    with contextlib.ExitStack() as stack:
        selection = None
        if layout.selected and kind == "buckets":
            from mrcore.stages.aggregate.spilled_values import SpilledValues

            spilled = SpilledValues(env.output + _VALUES_SUFFIX, env.disk, env.progress)
            selection = Selection(memory // SELECTION_SHARE, stack.enter_context(contextlib.closing(spilled)))
            memory = max(MERGE_LEAST, memory - memory // SELECTION_SHARE)
        reader = GroupReader(
            key_types,
            states,
            layout.results,
            apart=bool(layout.series),
            text_max=list_max,
            names=target.form == "typed lines" or target.table is not None or target.columns is not None,
            selection=selection,
        )
        merging = stack.enter_context(open_merge(spec, env, memory, kind, states))
        merge, blocks = _sorted_groups(merging, states, folded=target.form == "records")
        earlier_records = 0

        def blocks_of_all_partitions() -> Iterator[memoryview]:
            nonlocal merge, blocks, earlier_records
            yield from blocks
            for partition in range(spec.partition + 1, cast("RunSource", spec.source).stop):
                earlier_records += merge.records_in
                del merge, blocks  # their memory must be free before the next ones take as much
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
                rows = write_groups(part, batches, grouping, list_max, operator.projections)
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
    """Returns the reader of the runs, and blocks with a record for each key. ``folded`` merges each key's states."""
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
    """Writes all rows and returns their number, which the merge cannot tell: it also counts the records of series."""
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
        if isinstance(error.args[0], str):  # of an expression on the results
            raise MrcoreError(str(error)) from error
        raise _overflow_error(grouping, error.args[0]) from error
    except MemoryError as error:
        if not error.args or not isinstance(error.args[0], int):
            raise
        raise _list_size_error(grouping, error.args[0], list_max) from error
    return rows


def _rows_of(merge: Iterable[memoryview], reader: GroupReader, progress: Callable[[int], None]) -> Iterator[Columns]:
    for block in merge:
        yield from reader.read(block)
        progress(0)
    yield from reader.finish()


def _overflow_error(grouping: Grouping, result: int) -> MrcoreError:
    column = grouping.aggregates[result - len(grouping.by)]
    if column.column.startswith(("value ", "inner ")):  # a temporary column, which no reader knows
        return MrcoreError(f"a sum overflowed int64: {column.name}: convert its values with cast(float)")
    return MrcoreError(
        f"a sum overflowed int64: {column.name}: read its column as floats, with --type {column.column}=float, "
        "or convert it with cast(float)"
    )


def _list_size_error(grouping: Grouping, result: int, bytes_max: int) -> BudgetError:
    return BudgetError(
        f"lists and strings exceed {bytes_max:,} bytes in one row: {grouping.results[result].name}: a task needs "
        f"{LIST_SHARE} times as much memory: raise --memory, or lower -j"
    )


# ---- tasks without a shuffle


class _TableFull(Exception):
    """The groups of a partition do not fit the memory."""


def run_partition_groups(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Aggregates partitions of column files one by one, because no group has rows in two of them.

    If its table gets full, the task only reports a doubt.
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
    by = [grouping.index_of(name) for name in grouping.by]
    states = States(layout.states)
    table = GroupTable(by, states, memory - lookup_bytes, partials=True)
    reader = GroupReader([grouping.columns[position].type for position in by], states, layout.results)
    names = [column.name for column in source.columns]
    batch = Columns([column.type for column in source.columns])
    rows_in = 0
    table_bytes = 0

    def groups(files: list[ColumnFile]) -> Iterator[Columns]:
        nonlocal rows_in, table_bytes
        for partition in range(partition_range.start, partition_range.stop):
            try:
                for file in files:
                    for rows in file.read_partition(partition):
                        rows_in += rows
                        for processed in pipeline.run(batch):
                            if table.add(processed) < processed.rows:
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
