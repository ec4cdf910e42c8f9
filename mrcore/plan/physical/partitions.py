"""Decides into how many partitions a shuffle divides its keys, from the bytes that are read and the plan alone."""

from __future__ import annotations

from mrcore.base import config
from mrcore.plan.physical.outputs import Number, Runs, Top
from mrcore.plan.physical.reducers import Index

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.outputs import Lines
    from mrcore.plan.physical.stages import Stage, StageGraph

RANGE_BYTES = 32 * config.MIB  # input bytes per range partition: small enough to start writing early
RANGES_MAX = 64
STREAM_RANGES = 16
PART_BYTES = 16 * config.MIB  # input bytes per partition that does not become a part file, for functions
ROWS_PART_BYTES = 64 * config.MIB  # the same for native code
FEW_PARTS = 4  # the least number of these partitions, for an input of FEW_BYTES or more
FEW_BYTES = 4 * config.MIB  # input bytes from which several partitions pay off


def python_partitions(graph: StageGraph, index: int, read_bytes: int, *, known: bool, density: int = 1) -> int:
    """Returns the number of partitions of a stage that is not fused.

    The number of part files follows from the bytes alone. Other partitions are as many as keep the workers busy.

    Args:
        read_bytes: that the stage reads; only valid if ``known``.
        density: bytes of text for each of them, about.
    """
    stage = graph.stages[index]
    assert stage.exchange is not None
    if stage.exchange.partitions is not None:
        return stage.exchange.partitions
    if _leaves_merged_rows(stage):
        return 1
    if files := graph.files_of(index):
        return parts_of(files) or config.reducers(read_bytes * density)
    if stage.ordered and stage.exchange.partitioner is not None:
        return 1  # the result must be sorted by key as a whole, not partition by partition
    is_native = _merges_rows(stage)
    if stage.ordered and stage.lines is not None and is_native:
        return 1  # native code writes no keys to merge by; the reduce tasks divide the partition into key ranges
    return _inner_parts(read_bytes, ROWS_PART_BYTES if is_native else PART_BYTES) if known else STREAM_RANGES


def decides_parts(graph: StageGraph, index: int) -> bool:
    """Whether the size of a stage's output may decide the number of a result's part files.

    That number follows from the size of rows as CSV, however they are stored.
    """
    if graph.stages[index].cell is not None:
        return True
    return any(
        graph.stages[reader].cell is not None or (graph.files_of(reader) and parts_of(graph.files_of(reader)) is None)
        for reader in graph.readers[index]
        if _chooses_partitions(graph.stages[reader])
    )


def _chooses_partitions(stage: Stage) -> bool:
    """Whether a stage chooses the number of its partitions by the bytes that it finds."""
    is_open = stage.exchange is not None and stage.exchange.partitions is None and not stage.is_fused
    return is_open and not _leaves_merged_rows(stage)


def _leaves_merged_rows(stage: Stage) -> bool:
    """Whether native code leaves the rows of a shuffle in order. Only Python could merge several partitions."""
    return stage.ordered and stage.left_columns is not None and _merges_rows(stage)


def _merges_rows(stage: Stage) -> bool:
    from mrcore.plan.physical.fusion import native_reduce

    return native_reduce(stage) is not None


def native_partitions(graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool) -> int:
    """Returns the number of partitions of a fused stage.

    Args:
        splits: of the text or the rows that it reads.
        slots: how many tasks run at a time.
        in_process: the job runs in this process, because its input is small.
    """
    stage = graph.stages[index]
    total = splits.size
    work = total if splits.work_bytes is None else min(total, max(FEW_BYTES, splits.work_bytes))
    if stage.is_sketched or (stage.grouping is not None and not stage.grouping.by):
        return 1
    maps = graph.stages[graph.maps_of(index)]
    assert stage.exchange is not None and maps.exchange is not None
    if not maps.sources[0].reads_input and maps.exchange.by == "range" and stage.line_order is None:
        return 1  # nobody can look at the rows before they are there
    if stage.line_order is not None and (files := graph.files_of(index)):
        return parts_of(files) or config.reducers(splits.text_bytes)
    if maps.exchange.by == "range":
        if not total:
            return STREAM_RANGES if is_stream(splits) and not is_index(stage) and stage.line_order is None else 1
        if stage.grouping is not None and work < 2 * slots * RANGE_BYTES and _is_plain_result(graph, index):
            return 1  # the samples of map tasks divide it evenly among the slots, and the driver need not take any
        from mrcore.stages.operators.task_bounds import has_visible_parts

        if has_visible_parts(graph, index):
            return min(RANGES_MAX, max(1, total // RANGE_BYTES))
        return 1 if in_process else min(RANGES_MAX, max(1, work // RANGE_BYTES))
    if stage.exchange.by == "range":
        return 1  # the partitions are by hash, and the result is in order: one task merges them all
    if maps is not stage:
        return native_partitions(graph, graph.maps_of(index), splits, slots, in_process=in_process)
    if files := graph.files_of(index):
        return parts_of(files) or config.reducers(splits.text_bytes)
    emits = [graph.stages[reader].emit for reader in graph.readers[index]] if stage.emit == Runs() else [stage.emit]
    if all(isinstance(emit, Number | Top) for emit in emits):  # no part files: as many as keep the workers busy
        wished = stage.lines.parts if stage.lines is not None else None
        return min(RANGES_MAX, wished or config.reducers(splits.text_bytes))
    if work < total:
        from mrcore.stages.operators.task_bounds import has_visible_parts

        if has_visible_parts(graph, index):
            work = total
        elif work <= config.SMALL_INPUT:
            return 1  # as a rule the job runs in one process; if not, reduce tasks divide the partition by key range
    return _inner_parts(work, ROWS_PART_BYTES)


def _is_plain_result(graph: StageGraph, index: int) -> bool:
    """Whether a stage's output is only concatenated, so that any number of reduce tasks may write it."""
    stage = graph.stages[index]
    is_text = stage.lines is None or (stage.lines.table is None and stage.lines.text is None)
    return is_text and stage.cell is None and not graph.readers[index]


def _inner_parts(size: int, part_bytes: int) -> int:
    """Returns the number of partitions that do not become part files: as many as keep the workers busy."""
    return min(RANGES_MAX, max(FEW_PARTS if size >= FEW_BYTES else 1, size // part_bytes))


def parts_of(files: list[Lines]) -> int | None:
    """Returns the number of part files that one of these ends asks for, if any does."""
    return next((lines.parts for lines in files if lines.parts is not None), None)


def fixed_ranges(graph: StageGraph, index: int) -> int | None:
    """Returns into how many files a stage of window functions has to divide its rows.

    That is 0 if their size has to decide it, and None if no result can tell.
    """
    from mrcore.stages.operators.task_bounds import has_visible_parts

    return (parts_of(graph.files_of(index)) or 0) if has_visible_parts(graph, index) else None


def shuffle_of(stage: Stage, partitions: int) -> tuple[int, tuple[bytes, ...] | None]:
    """Returns the partitions of a stage that merges groups, and their splitters if they are ranges: there is one."""
    assert stage.exchange is not None
    return (1, ()) if stage.exchange.by == "range" else (partitions, None)


def is_stream(splits: Splits) -> bool:
    return len(splits.tasks) == 1 and splits.tasks[0][0].is_stream


def is_index(stage: Stage) -> bool:
    return isinstance(stage.reducer, Index)
