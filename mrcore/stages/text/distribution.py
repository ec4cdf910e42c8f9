"""Runs the distribution shuffle of a word count or a sort of lines.

Map tasks distribute records to buckets by key range, and reduce tasks sort each bucket once. Each reduce task takes
consecutive buckets, so the number of tasks can match the slots rather than the part files. If several tasks write
pieces of one part file, the driver appends these as they arrive, or tasks concatenate them afterwards.

The text of a column in JSON or Parquet uses this shuffle too. Only the start of a compressed file or a row group can be
sampled, so scripts that the sample lacks get buckets as well. If the sampled rows are sorted by their keys, the sample
says nothing about the rest, and the job uses sorted runs. So does a job with several ordered part files, whose
boundaries must stay those of earlier releases.

A line sort needs no concatenation step. It knows the size of each task's output in advance, so its tasks write directly
at their offsets in the output file.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore import resources
from mrcore.base import config
from mrcore.engine.shuffle.bucket_sampling import (
    OVERSAMPLING,
    Layout,
    buckets_of_hashes,
    buckets_of_lines,
    buckets_of_sample,
    buckets_of_words,
    count_ranges,
)
from mrcore.engine.shuffle.sampling import PLACES
from mrcore.engine.spec import PartWrite, RunSource, ShuffleWrite
from mrcore.executors.base import Merge, Step
from mrcore.formats.discovery.inputs import spread
from mrcore.formats.row_form import Columnar
from mrcore.plan.physical.outputs import Lines, Number, Top
from mrcore.runtime.stages import appended_parts
from mrcore.runtime.stages.reduce_ranges import Reduced
from mrcore.stages.text.plan import LineSort, counts_distinct_lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Buckets, Target, TaskResult, TaskSpec
    from mrcore.formats.discovery.inputs import Input
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.stages.text.driver import TextTasks

TASK_BYTES_MIN = 2 * config.MIB  # the least input that justifies another reduce task
# A compressed file or a row group is sampled for every this many bytes of text, because each takes milliseconds.
START_EVERY = 128 * config.MIB


def run_distribution(tasks: TextTasks) -> Reduced | None:
    """Runs the map and reduce tasks of a text stage with a bucket shuffle, and concatenates any part file pieces.

    Returns None, without running anything, if the keys of a column need sorted runs.
    """
    steps = tasks.steps
    index = tasks.index
    splits = tasks.splits
    delivery = tasks.delivery
    take_part = tasks.joiner.take
    (part_spec,) = tasks.specs_reading(RunSource(), 1)
    order = tasks.reducer.order if isinstance(tasks.reducer, LineSort) else None
    has_parts = keeps_parts(steps, index)
    layout = _layout(steps, index, part_spec.target, has_parts=has_parts)
    # Choose the bucket boundaries: hash ranges if the order is irrelevant, or else key ranges from a sample.
    if counts_distinct_lines(steps.graph):
        buckets = buckets_of_hashes(splits.text_bytes, layout.tasks)
    elif tasks.text.column is not None:
        if (column_buckets := _buckets_of_column(tasks, layout)) is None:
            return None
        buckets = column_buckets
    elif order is None:
        buckets = buckets_of_words(steps.local_inputs(splits), tasks.text.keys, layout)
    else:
        buckets = buckets_of_lines(steps.local_inputs(splits), order, layout, tasks.text.keys.recoding or "")
    task_count = buckets.partitions
    needs_concatenation = has_parts and task_count > layout.parts
    spec = replace(part_spec, source=RunSource(is_unsorted=True))
    if needs_concatenation and isinstance(part_spec.target, PartWrite):
        spec = replace(spec, target=part_spec.target.piece, sync=False)
    # If a sort keeps every line, the map tasks know each partition's output size. The reduce tasks can then write
    # directly at their offsets in the result.
    may_place = delivery is not None and delivery.is_ordered and delivery.may_place
    writes_in_place = may_place and order is not None and not order.unique

    def reduce_specs(maps: Sequence[TaskResult]) -> list[TaskSpec]:
        targets: Sequence[Target] = [spec.target] * task_count
        if writes_in_place and delivery is not None and isinstance(spec.target, PartWrite):
            sizes = [sum(result.sizes[task] for result in maps) for task in range(task_count)]
            targets = delivery.place(spec.target, sizes)
        return [replace(spec, task=task, target=target) for task, target in enumerate(targets)]

    # Blocks that stay in the page cache are not compressed.
    compress = steps.options.cluster is not None or 2 * splits.text_bytes > resources.available_memory()
    compress = compress or steps.options.tmp_limit is not None
    shuffle = ShuffleWrite(task_count, buckets=buckets, compress=compress, reports_sizes=writes_in_place)
    merge = Merge("reduce", task_count, reduce_specs, is_known=not writes_in_place)
    step = Step(
        "map", tasks.specs_writing(shuffle), merge, reads_input=tasks.reads_input, is_interim=needs_concatenation
    )
    steps.executor.grow(min(steps.sizing.workers, task_count))
    # The executor gives the step to the scheduler (mrcore.scheduler.scheduler). Each worker that gets one of its tasks
    # calls run() of mrcore.stages.text.tasks.
    if not needs_concatenation:
        maps, pieces = steps.run(index, step, take_part)
        return Reduced(maps, pieces, pieces)
    assert isinstance(part_spec.target, PartWrite)
    pieces_per_part = task_count // layout.parts
    if appended_parts.can_append(steps, index, part_spec.target, layout.parts):
        with appended_parts.PartAppender(steps, index, part_spec.target, take_part) as appender:
            maps, pieces = steps.run(
                index, step, lambda piece: appender.append(piece, is_last=not (piece.task + 1) % pieces_per_part)
            )
        steps.keep_interim()
        return Reduced(maps, pieces, appender.parts)
    maps, pieces = steps.run(index, step, pieces_of=part_spec.target)
    groups = [pieces[start : start + pieces_per_part] for start in range(0, task_count, pieces_per_part)]
    parts = steps.join(index, groups, part_spec.target, take_part)
    return Reduced(maps, pieces, parts)


def _buckets_of_column(tasks: TextTasks, layout: Layout) -> Buckets | None:
    """Returns the buckets for the keys in a column, or None if its stage must sort runs instead."""
    splits = tasks.splits
    inputs: Sequence[Input] = splits.inputs
    if not layout.is_free or splits.places is not None or any(source.messages is not None for source in inputs):
        return None
    range_count = count_ranges(splits.text_bytes, layout)
    is_columnar = isinstance(tasks.text.form, Columnar)
    is_from_starts = is_columnar or any(source.packing for source in inputs)
    places = min(PLACES, max(2, splits.text_bytes // START_EVERY))
    if is_from_starts:
        inputs = spread([source for source in inputs if source.size], places)
    sample: tuple[bytes, ...] = ()
    if range_count > 1:
        # The start of a sorted file has only its smallest keys, so all others would fall into one bucket.
        key_count = OVERSAMPLING * range_count
        sample = tasks.sample_column(
            inputs, key_count, places if is_columnar else PLACES, refuses_sorted=is_from_starts
        )
        if not sample:
            return None
    return buckets_of_sample(sample, tasks.text.keys, layout, splits.text_bytes, is_from_starts=is_from_starts)


def keeps_parts(steps: StageSteps, index: int) -> bool:
    """Returns whether the planned partitions must be kept, because they become files or determine an order."""
    stage = steps.graph.stages[index]
    delivery = steps.deliveries.get(index)
    if isinstance(stage.emit, Top | Number):
        return False
    assert stage.exchange is not None
    return delivery is None or not delivery.is_ordered or stage.exchange.by != "range"


def _layout(steps: StageSteps, index: int, target: Target, *, has_parts: bool) -> Layout:
    """Returns the number of parts, and enough reduce tasks for each part to fill all slots."""
    sizing = steps.sizing
    exchange = steps.graph.stages[index].exchange
    assert exchange is not None
    part_count = sizing.partitions[index]
    slots = max(1, min(sizing.slots, sizing.splits[index, 0].size // TASK_BYTES_MIN))
    input_bytes = sizing.splits[index, 0].text_bytes
    if not has_parts:
        tasks = (
            max(part_count, appended_parts.task_count(steps, input_bytes)) if _is_appended(steps, index) else part_count
        )
        return Layout(1, False, -(-tasks // slots) * slots, steps.execution.has_fine_tasks)
    tasks = 1
    if isinstance(target, PartWrite) and steps.can_join(target) and part_count < slots:
        tasks = slots
        if appended_parts.can_append(steps, index, target, part_count):
            tasks = max(tasks, appended_parts.task_count(steps, input_bytes))
    by_hash = exchange.by != "range"
    is_free = steps.execution.has_fine_tasks and (by_hash or part_count == 1)
    return Layout(part_count, by_hash, -(-tasks // part_count), is_free)


def _is_appended(steps: StageSteps, index: int) -> bool:
    """Returns whether the driver appends the outputs of a stage's tasks to a single file or pipe."""
    delivery = steps.deliveries.get(index)
    is_lines = delivery is not None and isinstance(steps.graph.stages[index].emit, Lines)
    return is_lines and steps.execution.has_fine_tasks and steps.has_few_slots
