"""Chooses the number of partitions of a shuffle, based only on the input size and the plan."""

from __future__ import annotations

from mrcore.base import config
from mrcore.plan.physical.outputs import Number, Runs, Top

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.outputs import Lines
    from mrcore.plan.physical.stages import Stage, StageGraph

RANGE_BYTES = 32 * config.MIB  # input bytes per range partition: small enough to start writing early
RANGES_MAX = 64
STREAM_RANGES = 16
ROWS_PART_BYTES = 64 * config.MIB  # input bytes per partition that does not become a part file, for native code
FEW_PARTS = 4  # the minimum number of such partitions, for an input of FEW_BYTES or more
FEW_BYTES = 4 * config.MIB  # input bytes from which several partitions pay off


def decides_parts(graph: StageGraph, index: int) -> bool:
    """Whether the size of a stage's output may decide the number of a result's part files.

    That number is derived from the size of the rows as CSV, however they are stored.
    """
    if graph.stages[index].cell is not None:
        return True
    return any(
        graph.stages[reader].cell is not None or (graph.files_of(reader) and parts_of(graph.files_of(reader)) is None)
        for reader in graph.readers[index]
        if _chooses_partitions(graph.stages[reader])
    )


def has_visible_parts(graph: StageGraph, index: int) -> bool:
    """Whether the number of a stage's output files can affect the result of a later stage or job."""
    if graph.stages[index].cell is not None:
        return True
    return any(graph.stages[reader].kind.has_visible_splits(graph, reader) for reader in graph.readers[index])


def _chooses_partitions(stage: Stage) -> bool:
    """Whether a stage chooses its number of partitions at run time, from the size of its input."""
    is_undecided = (
        stage.exchange is not None and stage.exchange.partitions is None and stage.kind.partitions_at_run_time
    )
    return is_undecided and not writes_ordered_rows_natively(stage)


def writes_ordered_rows_natively(stage: Stage) -> bool:
    """Whether a native reduce writes a shuffle's rows to column files in order.

    Such a stage cannot use several partitions, because only Python could merge them.
    """
    if not stage.ordered or stage.materialized_columns is None:
        return False
    from mrcore.plan.physical.fusion import native_reduce

    return native_reduce(stage) is not None


def exchange_partitions(graph: StageGraph, index: int, splits: Splits, *, in_process: bool) -> int:
    """Returns the number of partitions of a stage that combines equal keys natively.

    Args:
        splits: the splits of the stage's input.
        in_process: the job runs in this process, because its input is small.
    """
    stage = graph.stages[index]
    map_stage = graph.stages[graph.maps_of(index)]
    assert stage.exchange is not None and map_stage.exchange is not None
    if map_stage.exchange.by == "range":
        if not map_stage.sources[0].reads_input:
            return 1  # the driver cannot sample rows that do not exist yet
        return range_partitions(graph, index, splits, in_process=in_process)
    if stage.exchange.by == "range":
        return 1  # the partitions are by hash, and the result is in order: one task merges them all
    if map_stage is not stage:
        return exchange_partitions(graph, graph.maps_of(index), splits, in_process=in_process)
    if files := graph.files_of(index):
        return parts_of(files) or config.reducers(splits.text_bytes)
    emits = [graph.stages[reader].emit for reader in graph.readers[index]] if stage.emit == Runs() else [stage.emit]
    # No part files, so use enough partitions to keep the workers busy.
    if all(isinstance(emit, Number | Top) for emit in emits):
        requested_parts = stage.lines.parts if stage.lines is not None else None
        return min(RANGES_MAX, requested_parts or config.reducers(splits.text_bytes))
    work = work_of(splits)
    if work < splits.size:
        if has_visible_parts(graph, index):
            work = splits.size
        elif work <= config.SMALL_INPUT:
            return 1  # usually the job runs in one process; if not, reduce tasks divide the partition by key range
    return intermediate_partitions(work, ROWS_PART_BYTES)


def range_partitions(graph: StageGraph, index: int, splits: Splits, *, in_process: bool) -> int:
    """Returns the number of key ranges of a stage whose input the driver can sample."""
    if splits.size < 2 * RANGE_BYTES:
        return 1
    if has_visible_parts(graph, index):
        return min(RANGES_MAX, splits.size // RANGE_BYTES)
    return 1 if in_process else min(RANGES_MAX, max(1, work_of(splits) // RANGE_BYTES))


def work_of(splits: Splits) -> int:
    """Returns the size of the inputs in bytes, reduced if the scan decodes only part of them."""
    return splits.size if splits.work_bytes is None else min(splits.size, max(FEW_BYTES, splits.work_bytes))


def partitions_in_memory(stage: Stage, partitions: int) -> int:
    """Returns how many partitions a map task buffers separately. Key ranges are cut from a single sorted run."""
    return 1 if stage.exchange is not None and stage.exchange.by == "range" else partitions


def intermediate_partitions(size: int, part_bytes: int) -> int:
    """Returns the partition count for a shuffle that writes no part files: enough to keep the workers busy."""
    return min(RANGES_MAX, max(FEW_PARTS if size >= FEW_BYTES else 1, size // part_bytes))


def parts_of(files: list[Lines]) -> int | None:
    """Returns the first number of part files that any of these outputs requests, or None."""
    return next((lines.parts for lines in files if lines.parts is not None), None)


def shuffle_of(stage: Stage, partitions: int) -> tuple[int, tuple[bytes, ...] | None]:
    """Returns ``(partition count, splitters)`` for a stage that merges groups.

    A range shuffle gets a single partition and so no splitters. For a hash shuffle, the splitters are None.
    """
    assert stage.exchange is not None
    return (1, ()) if stage.exchange.by == "range" else (partitions, None)
