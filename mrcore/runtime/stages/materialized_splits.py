"""Splits an earlier stage's output among map tasks, unless the task boundaries could affect a result."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.operators.row_spec import Clock
from mrcore.plan.physical.input_splits import equal_count, is_read_natively
from mrcore.runtime.stages.stage_outputs import ranges_of, span_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span
    from mrcore.plan.physical.stages import Source, StageGraph
    from mrcore.runtime.stages.stage_outputs import MaterializedPart


def split_materialized_lines(
    files: Sequence[Span], graph: StageGraph, index: int, source: Source, slots: int
) -> list[Span]:
    """Splits materialized text files into one span per map task, in order.

    Args:
        files: the whole-file spans.
        index: the index of the stage that reads them.
    """
    total = sum(file.size for file in files)
    count = min(slots, equal_count(total, slots, is_native=is_read_natively(graph.stages[index], source)))
    if count == 1 or not may_divide(graph, index, source):
        return list(files)
    spans = []
    for file in files:
        pieces = max(1, round(file.size * count / total))
        ends = [file.size * piece // pieces for piece in range(pieces + 1)]
        spans += [replace(file, start=ends[piece], stop=ends[piece + 1]) for piece in range(pieces)]
    return spans


def split_rows(
    parts: Sequence[MaterializedPart], graph: StageGraph, index: int, source: Source, slots: int
) -> list[tuple[Span, ...]]:
    """Returns the spans of each map task of a source that reads column files, in order."""
    files = [span_of(part) for part in parts]
    if not may_divide(graph, index, source):
        return [(file,) for file in files]
    is_native = is_read_natively(graph.stages[index], source)
    return equal_splits(files, sum(part.raw_bytes for part in parts), slots, is_native=is_native)


def equal_splits(files: Sequence[Span], work_bytes: int, slots: int, *, is_native: bool) -> list[tuple[Span, ...]]:
    """Splits column files into consecutive ranges of equal size, one per task. Small files share a task.

    Args:
        work_bytes: the estimated work that determines the task count; larger than the size of the files.
    """
    count = min(max(slots, len(files)), equal_count(work_bytes, slots, is_native=is_native))
    return list(ranges_of(files, -(-sum(file.size for file in files) // count)))


def even_ranges(
    files: Sequence[tuple[Span, int]], count: int, *, narrows_bytes: bool = False
) -> list[tuple[Span, ...]]:
    """Divides files into ``count`` ranges with equal row counts, and returns the spans of each range.

    The ``rows`` field of each span is the number of rows in the preceding files.

    Args:
        files: the span of each whole file, and its number of rows.
        narrows_bytes: also give each span its proportional share of the file's bytes. For Parquet, these bytes only
            measure progress.
    """
    total = sum(rows for _, rows in files)
    bounds = [total * range_index // count for range_index in range(count + 1)]
    ranges: list[list[Span]] = [[] for _ in range(count)]
    range_index = 0
    rows_before = 0
    for file, rows in files:
        start = 0
        while start < rows:
            while bounds[range_index + 1] <= rows_before + start:
                range_index += 1
            stop = min(bounds[range_index + 1] - rows_before, rows)
            span = replace(file, rows=rows_before, row_range=(start, stop))
            if narrows_bytes:
                span = replace(span, start=file.size * start // rows, stop=file.size * stop // rows)
            ranges[range_index].append(span)
            start = stop
        rows_before += rows
    return [tuple(spans) for spans in ranges]


def may_divide(graph: StageGraph, index: int, source: Source) -> bool:
    """Whether a source's input can be split freely, because no result depends on its file or task boundaries."""
    kind = graph.stages[index].kind
    has_clock = any(isinstance(operator, Clock) for operator in source.operators)
    is_in_order = source.is_in_order or (has_clock and kind.steps_run_in_scan)
    return not is_in_order and not kind.has_visible_splits(graph, index)
