"""Merges the parts of a shuffle into one whole, in the order of their keys.

Tasks merge a large text, each a range of keys. This process merges the rest, block by block: small results, elements,
and the results of clusters and of resumable jobs.
"""

from __future__ import annotations

import os
from typing import Any

from msgspec.structs import replace

from mrcore import config
from mrcore.engine.spec import MergeLines, PartWrite, RunSource, TaskSpec
from mrcore.engine.udf.pickling import loads
from mrcore.executors.base import Step
from mrcore.kernels.output import elements_of, first_elements, lines_of
from mrcore.runtime.stages.left_parts import LeftPart
from mrcore.runtime.stages.reduce_ranges import ALL_COLUMNS, choose_ranges, samples_for

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import Column
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.storage.budget import DiskBudget
    from mrcore.storage.workdir import WorkDir

OPEN_RUNS = 256  # most files that the last merge opens
SLICE_BYTES = 32 * config.MIB  # about as much as a task of the next stage reads


def sampled_for_merge(steps: StageSteps, index: int, specs: Sequence[TaskSpec]) -> Sequence[TaskSpec]:
    """Returns the specs of a stage's reduce tasks, which sample their keys if :func:`merge_in_tasks` may follow."""
    target, slots = specs[0].target, steps.sizing.slots
    if not isinstance(target, PartWrite) or target.form != "keyed lines" or slots < 2:
        return specs
    from mrcore.plan.physical.task_bounds import has_visible_parts

    # On a cluster, every machine would fetch all lines. A resumed job would need the ranges of its first run.
    if steps.options.cluster is not None or steps.execution.is_resumable or has_visible_parts(steps.graph, index):
        return specs
    target = replace(target, samples=samples_for(slots, len(specs)))
    return [replace(spec, target=target) for spec in specs]


def merge_in_tasks(steps: StageSteps, index: int, parts: Sequence[TaskResult]) -> list[TaskResult] | None:
    """Returns the keyed lines of all parts as consecutive pieces of text; None: :class:`PartMerger` has to merge them.

    Raises:
        UserCodeError: the parts have lines of different types.
    """
    samples = [sample for part in parts for sample in part.samples or ()]
    if not samples or len(ranges := choose_ranges(samples, 1, steps.sizing.slots, ALL_COLUMNS)) < 2:
        return None
    from mrcore.engine.python.column_types import differ, merged_types

    types = merged_types([part.types for part in parts])
    if any(differ(part.types, types) for part in parts):
        return None
    names = tuple([os.path.basename(part.output) for part in parts])
    target = PartWrite(columns=steps.graph.stages[index].left_columns)
    specs = [
        TaskSpec(task, RunSource(names=names, keys=keys), (MergeLines(),), target, steps.grant.memory, sync=False)
        for task, keys in enumerate(ranges)
    ]
    steps.executor.grow(min(steps.sizing.workers, len(specs)))
    pieces, _ = steps.run(index, Step("merge", specs))
    steps.executor.remove([part.output for part in parts])
    if target.columns is not None:
        return pieces
    records = sum(part.records_out for part in parts)  # only the sum is known, and needed
    return [
        replace(piece, records_out=0 if piece.task else records, types=types, payload=piece.bytes_out)
        for piece in pieces
    ]


class PartMerger:
    """Merges parts of one stage.

    Args:
        memory: bytes that a merge may hold.
    """

    def __init__(self, work: WorkDir, disk: DiskBudget, memory: int) -> None:
        self._work, self._disk, self._memory = work, disk, memory

    def merging(self, parts: Sequence[TaskResult]) -> Merging:
        """Returns a merge of keyed lines or elements, which is a context manager."""
        from mrcore.engine.shuffle.merging import Limits, Merging, find_runs

        runs = find_runs(tuple(part.output for part in parts), 0)
        limits = Limits(self._memory, OPEN_RUNS)
        return Merging(runs, limits, self._work.file("final"), kind="values", disk=self._disk)

    def elements(self, parts: Sequence[TaskResult], *, by_key: bool) -> Iterator[Any]:
        """Yields the elements of all parts: merged by their keys, or one part after the other."""
        if not by_key:
            for part in parts:
                for block in _blocks_of(part):
                    yield from elements_of(block, loads)
            return
        with self.merging(parts) as merging:
            for chunk in merging.final("records", None):
                yield from elements_of(chunk, loads)

    def merged(self, parts: Sequence[TaskResult], path: bytes, limit: int | None = None) -> LeftPart:
        """Writes the elements of all parts into one run file, in slices that several tasks can read.

        Args:
            limit: write only so many elements, the first ones; None: all.
        """
        slices = 1 + sum(part.bytes_out for part in parts) // SLICE_BYTES
        payload = sum(part.payload for part in parts)
        with self.merging(parts) as merging:
            merge = merging.final("records", None)
            blocks = ((block, merge.records_out, payload) for block in merge)
            return self._write(path, slices, blocks if limit is None else _first(merge, limit))

    def merged_rows(self, parts: Sequence[TaskResult], path: bytes, columns: tuple[Column, ...]) -> LeftPart:
        """Writes the keyed lines of CSV of all parts into one column file."""
        from mrcore.engine.rows.column_part import ColumnPart

        with self.merging(parts) as merging, ColumnPart(path, columns, sync=False, disk=self._disk) as file:
            for chunk in merging.final("records", None):
                file.write(lines_of(chunk))
            file.finish()
        return LeftPart(path, file.size, file.text_bytes, raw_bytes=file.raw_bytes, rows=file.rows)

    def first(self, part: TaskResult, path: bytes, limit: int, columns: tuple[Column, ...] | None = None) -> LeftPart:
        """Copies the first elements of a part, which need not have keys; or the first rows of a column file."""
        if columns is None:
            return self._write(path, 1, _first(_blocks_of(part), limit))
        from mrcore.engine.rows.column_part import ColumnPart
        from mrcore.kernels.columns import Columns
        from mrcore.storage.column_file import read_batches

        batch = Columns([column.type for column in columns])
        with ColumnPart(path, columns, sync=False, disk=self._disk) as file:
            for _ in read_batches(part.output, [column.name for column in columns], batch):
                batch.keep(list(range(min(batch.rows, limit))))
                file.add(batch)
                if not (limit := limit - batch.rows):
                    break
            file.finish()
        return LeftPart(path, file.size, file.raw_bytes, raw_bytes=file.raw_bytes, rows=file.rows)

    def _write(self, path: bytes, slices: int, blocks: Iterable[tuple[Buffer, int, int]]) -> LeftPart:
        """Writes blocks, each with the numbers of records, and bytes of elements, that there are up to its end."""
        from mrcore.storage.runfile import RunWriter

        number = size = told = records = written = 0
        with RunWriter(path, slices, kind="values", sync=False, disk=self._disk) as file:
            file.begin()
            for block, up_to, payload in blocks:
                if size >= SLICE_BYTES and number + 1 < slices:
                    file.end(number, records - told)
                    file.begin()
                    number, size, told = number + 1, 0, records
                file.block(memoryview(block))
                size += len(memoryview(block))
                records, written = up_to, payload
            file.end(number, records - told)
        return LeftPart(path, file.size, written, number + 1)


def _blocks_of(part: TaskResult) -> Iterator[Buffer]:
    from mrcore.storage.runfile import RunReader

    with RunReader(part.output) as reader:
        for segment in reader.segments(0):
            yield from reader.blocks(segment)


def _first(blocks: Iterable[Buffer], limit: int) -> Iterator[tuple[Buffer, int, int]]:
    """Yields what :meth:`PartMerger._write` takes, up to so many elements."""
    records = payload = 0
    for block in blocks if limit else ():
        first, found, more_records, more_payload = first_elements(block, limit)
        records, payload, limit = records + more_records, payload + more_payload, limit - found
        yield first, records, payload
        if not limit:
            return
