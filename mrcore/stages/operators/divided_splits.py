"""Divides the splits of a stage without a shuffle, if there are more task slots than part files.

Such a stage has a part file for each split, whatever the number of workers. To use all workers, several tasks each read
a range of one split and write a piece of its part.
"""

from __future__ import annotations

import heapq

from msgspec.structs import replace

from mrcore.base import config
from mrcore.engine.spec import PartWrite, RowSource, Span, TextSource
from mrcore.formats.discovery.inputs import SNIFF_FILE_BYTES_MIN
from mrcore.plan.physical.input_splits import PYTHON_SPLIT_MIN
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Text
from mrcore.stages.operators.task_bounds import functions_see_tasks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.spec import TaskSpec
    from mrcore.runtime.stages.stage_steps import StageSteps


def divide_splits(steps: StageSteps, index: int, specs: Sequence[TaskSpec]) -> list[list[TaskSpec]] | None:
    """Divides a stage's map tasks into smaller tasks, so that no slot stays idle.

    Returns a list of replacement tasks for each spec, numbered consecutively across all lists, or None if no task is
    divided. Unless the result is ordered, the tasks write pieces that
    :meth:`mrcore.runtime.stages.stage_steps.StageSteps.join` concatenates.
    """
    stage = steps.graph.stages[index]
    if not 0 < len(specs) < steps.sizing.slots or not _is_divisible(steps, index):
        return None
    target = specs[0].target
    assert isinstance(target, PartWrite)
    if not stage.ordered and not steps.can_join(target):
        return None
    task_bytes_min = PYTHON_SPLIT_MIN if stage.calls_user else config.EQUAL_SPLIT_MIN
    counts = _task_counts([_divisible_bytes(spec.spans) for spec in specs], steps.sizing.slots, task_bytes_min)
    if not stage.ordered:
        specs = [replace(spec, target=PartWrite(target.form), sync=False) for spec in specs]
    groups: list[list[TaskSpec]] = []
    task = 0
    for spec, count in zip(specs, counts, strict=True):
        sources = [spec.source]
        if count > 1 and isinstance(spec.source, TextSource | RowSource):
            sources = [replace(spec.source, spans=spans) for spans in _divide_spans(spec.spans, count)]
        groups.append([replace(spec, task=task + number, source=source) for number, source in enumerate(sources)])
        task += len(sources)
    return groups if task > len(specs) else None


def _is_divisible(steps: StageSteps, index: int) -> bool:
    """Returns whether the stage's splits may be subdivided.

    The stage must write a final result from fixed-size splits that neither the user nor a user function relies on.
    """
    stage = steps.graph.stages[index]
    if index not in steps.deliveries or steps.graph.readers[index] or not isinstance(stage.emit, Lines):
        return False
    is_equal = any(splits.is_equal for (reader, _), splits in steps.sizing.splits.items() if reader == index)
    if is_equal or steps.options.split is not None:
        return False
    reads_whole_files = any(
        source.is_in_order or (isinstance(source.read, Text) and source.read.keys.cross_lines)
        for source in stage.sources
    )
    return not reads_whole_files and not functions_see_tasks(stage)


def _divisible_bytes(spans: Sequence[Span]) -> int:
    """Returns the total size of the spans, or 0 if any of them cannot be divided among tasks."""
    if any(span.is_stream or span.piece is not None for span in spans):
        return 0
    return sum(span.stop - span.start for span in spans)


def _task_counts(sizes: Sequence[int], slots: int, task_bytes_min: int) -> list[int]:
    """Returns the number of tasks for each split: each free slot goes to the split whose tasks are largest."""
    counts = [1] * len(sizes)
    # A max-heap of the splits, ordered by bytes per task.
    heap = [(-float(size), split) for split, size in enumerate(sizes)]
    heapq.heapify(heap)
    for _ in range(slots - len(sizes)):
        # Drop the splits whose tasks would become too small.
        while heap and sizes[heap[0][1]] < (counts[heap[0][1]] + 1) * task_bytes_min:
            heapq.heappop(heap)
        if not heap:
            break
        split = heap[0][1]
        counts[split] += 1
        heapq.heapreplace(heap, (-sizes[split] / counts[split], split))
    return counts


def _divide_spans(spans: Sequence[Span], count: int) -> Iterator[tuple[Span, ...]]:
    """Yields at most ``count`` consecutive ranges of about equal size. Compressed and small files stay whole."""
    share_bytes = -(-_divisible_bytes(spans) // count)
    task_spans: list[Span] = []
    bytes_left = share_bytes
    for span in spans:
        can_cut = not span.packing and span.size >= SNIFF_FILE_BYTES_MIN  # a smaller file may turn out to be compressed
        while can_cut and span.stop - span.start > bytes_left:
            yield (*task_spans, replace(span, stop=span.start + bytes_left))
            span = replace(span, start=span.start + bytes_left)
            task_spans = []
            bytes_left = share_bytes
        task_spans.append(span)
        bytes_left -= span.stop - span.start
        if bytes_left <= 0:
            yield tuple(task_spans)
            task_spans = []
            bytes_left = share_bytes
    if task_spans:
        yield tuple(task_spans)
