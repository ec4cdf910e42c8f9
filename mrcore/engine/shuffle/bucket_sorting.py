"""Sorts the unsorted runs of a distribution shuffle within a given amount of memory.

Normally each bucket is sorted once, in memory, and written. If a bucket is too large, or if there are too many runs to
hold a block of each, the rest of the partition goes to a temporary file as sorted runs, which are then merged.
The kernel :mod:`mrcore.kernels.shuffle.bucket_sort` sorts a bucket, and adds up the counts of its equal keys.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.shuffle.block_buffers import BlockBuffers
from mrcore.engine.shuffle.merging import RUN_BYTES, Merging, fan_in, merge_memory
from mrcore.kernels.shuffle.bucket_sort import BucketSorter, lines_of
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter, buffer_size

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.shuffle.merging import RunSegment
    from mrcore.formats.text.line_order import LineOrder
    from mrcore.kernels.shuffle.line_key import LineKeys

OUT_BYTES = 256 << 10  # with the bucket, it stays in the cache
RUNS_MAX = 4096  # read at once; each bucket looks at all of them
ENTRY_BYTES = 32  # to sort a record


class BucketSorting:
    """The sorted records of a partition, as chunks of bytes. It can be iterated once, and must be closed.

    Args:
        source: has the runs, their files and the limits. Its figures are updated.
        emit, value_min, out_bytes: as for :meth:`Merging.final`. The minimum may be raised between chunks.
        order: of lines; None: the records are counts.
        buffers: take the blocks; None: it makes its own.
    """

    def __init__(
        self,
        source: Merging,
        emit: str,
        value_min: int,
        out_bytes: int | None = None,
        order: LineOrder | None = None,
        buffers: BlockBuffers | None = None,
    ) -> None:
        self._buffers = buffers or BlockBuffers(source.limits.memory)
        self._source = source
        self._emit = emit
        self.value_min = value_min
        self._out_bytes = out_bytes or min(OUT_BYTES, source.limits.out_bytes)
        self._lines: LineKeys | None = None
        if order is not None:
            from mrcore.kernels.shuffle import line_key

            self._lines = line_key.LineKeys(order)
        self._is_unique = order is not None and order.unique
        self._merging = Merging(
            [],
            source.limits,
            source.name,
            kind="sum" if order is None else "values",
            disk=source.disk,
            keeps_first=self._is_unique,
        )
        self._path = self._merging.next_path()  # of the sorted runs, if there are any
        self._exit = contextlib.ExitStack()
        self.records_in = 0
        self.records_out = 0

    def __iter__(self) -> Iterator[bytes | memoryview]:
        groups = list(self._groups())
        spill = None
        if len(groups) > 1:
            self._source.close_files()
        with contextlib.ExitStack() as writing:
            for group in groups:
                sorter = self._sorter(group)
                while spill is None and sorter.load():
                    if sorter.is_partial or len(groups) > 1:
                        self.records_out = sorter.records_out
                        spill = writing.enter_context(self._open_spill())
                        self._write_runs(sorter, spill)
                    else:
                        yield from sorter.chunks(self._emit, self._out_bytes, self.value_min)
                if spill is None:
                    self.records_out = sorter.records_out
                elif sorter.load():
                    self._write_runs(sorter, spill)
                self._count(sorter, group)
                del sorter
        self._buffers.trim()
        if spill is not None:
            self._exit.callback(self._remove_spill, spill.size)
            yield from self._merged(spill)

    def close(self) -> None:
        """Removes the temporary files."""
        self._exit.close()

    def _groups(self) -> Iterator[list[RunSegment]]:
        """Yields consecutive runs, as many at a time as a merge could read with half the memory."""
        runs = self._source.runs
        limits = self._source.limits
        limits = limits._replace(memory=limits.memory // 2, runs=RUNS_MAX)
        at = 0
        while at < len(runs):
            count = max(1, fan_in(runs[at : at + RUNS_MAX], limits))
            yield runs[at : at + count]
            at += count

    def _sorter(self, runs: list[RunSegment]) -> BucketSorter:
        source = self._source
        largest = max(run.segment.block_max for run in runs)
        needed = max(sum(run.segment.raw_bytes for run in runs), ENTRY_BYTES * sum(run.segment.records for run in runs))
        held = merge_memory(runs, source.limits)
        memory = min(2 * needed + 2 * ENTRY_BYTES * BLOCK_SIZE, source.limits.memory - held - largest)
        blocks = source.blocks_of(runs, self._buffers.divide([buffer_size(run.segment) for run in runs]))
        names = [run.name for run in runs]
        return BucketSorter(blocks, max(0, memory), largest, lines=self._lines, unique=self._is_unique, names=names)

    def _count(self, sorter: BucketSorter, runs: list[RunSegment]) -> None:
        source = self._source
        source.close_files()
        self.records_in += sorter.records_in
        held = sum(run.segment.block_max + RUN_BYTES for run in runs)
        source.memory_peak = max(source.memory_peak, held + sorter.memory_bytes)

    def _open_spill(self) -> RunWriter:
        return RunWriter(self._path, 1, kind=self._merging.kind, sync=False, disk=self._source.disk)

    def _write_runs(self, sorter: BucketSorter, spill: RunWriter) -> None:
        """Writes what is loaded and all that follows. Buckets ascend, so only a partial load ends a run."""
        is_loaded = True
        while is_loaded:
            before = sorter.records_out
            is_open = True
            spill.begin()
            while is_loaded and is_open:
                for block in sorter.chunks("records", BLOCK_SIZE):
                    spill.block(block)
                is_open = not sorter.is_partial
                is_loaded = sorter.load()
            spill.end(0, sorter.records_out - before)

    def _merged(self, spill: RunWriter) -> Iterable[bytes | memoryview]:
        source = self._source
        lines = self._lines
        merging = self._merging
        self._exit.enter_context(merging).add([self._path], 0)
        is_text = lines is not None and self._emit == "lines"
        merge = merging.final("records" if is_text else self._emit, self.value_min, self._out_bytes)
        for chunk in merge:
            yield lines_of(lines, chunk) if lines is not None and is_text else chunk
            merge.value_min = self.value_min
        self.records_out += merge.records_out
        source.passes += merging.passes
        source.merged_bytes = spill.size + merging.merged_bytes
        source.memory_peak = max(source.memory_peak, merging.memory_peak)

    def _remove_spill(self, size: int) -> None:
        os.unlink(self._path)
        if self._source.disk is not None:
            self._source.disk.give(size)
