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

OUT_BYTES = 256 << 10  # the size of an output chunk, which stays in the CPU cache together with the bucket
RUNS_MAX = 4096  # the maximum number of runs read at once; loading each bucket visits all of them
HUGE_PAGES_BYTES = 4 << 20  # what a sorter can occupy beyond the bytes that it has used
ENTRY_BYTES = 32  # the memory needed to sort one record


class BucketSorting:
    """Yields the sorted records of a partition as chunks of bytes. It can be iterated once, and must be closed.

    Args:
        source: provides the runs, their files and the limits. Its statistics are updated.
        emit, value_min, out_bytes: see :meth:`Merging.final`. The caller may raise ``value_min`` between chunks.
        order: the sort order if the records are lines, or None if they are counts.
        buffers: the memory into which blocks are read. If None, it is allocated here.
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
        self._path = self._merging.next_path()  # the spill file for sorted runs, if one is needed
        self._exit = contextlib.ExitStack()
        self.records_in = 0
        self.records_out = 0

    def __iter__(self) -> Iterator[bytes | memoryview]:
        """Sorts and yields one bucket at a time. Once a bucket does not fit, spills the rest and merges it."""
        groups = list(self._groups())
        spill = None
        if len(groups) > 1:
            self._source.close_files()
        with contextlib.ExitStack() as writing:
            for group in groups:
                sorter = self._sorter(group)
                while spill is None and sorter.load():
                    # A bucket can be emitted directly only if it is loaded completely, from all runs.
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
                self._finish_group(sorter, group)
                del sorter
        self._buffers.trim()
        if spill is not None:
            self._exit.callback(self._remove_spill, spill.size)
            yield from self._merge_spill(spill)

    def close(self) -> None:
        """Removes the temporary files."""
        self._exit.close()

    def _groups(self) -> Iterator[list[RunSegment]]:
        """Yields groups of consecutive runs, each as large as a merge could read with half the memory."""
        runs = self._source.runs
        limits = self._source.limits
        limits = limits._replace(memory=limits.memory // 2, runs=RUNS_MAX)
        start = 0
        while start < len(runs):
            count = max(1, fan_in(runs[start : start + RUNS_MAX], limits))
            yield runs[start : start + count]
            start += count

    def _sorter(self, runs: list[RunSegment]) -> BucketSorter:
        """Returns a bucket sorter for ``runs``, sized for their data within the memory that their buffers leave."""
        source = self._source
        block_max = max(run.segment.block_max for run in runs)
        data_bytes = max(
            sum(run.segment.raw_bytes for run in runs), ENTRY_BYTES * sum(run.segment.records for run in runs)
        )
        buffer_bytes = merge_memory(runs, source.limits)
        memory = min(2 * data_bytes + 2 * ENTRY_BYTES * BLOCK_SIZE, source.limits.memory - buffer_bytes - block_max)
        blocks = source.blocks_of(runs, self._buffers.divide([buffer_size(run.segment) for run in runs]))
        names = [run.name for run in runs]
        return BucketSorter(
            blocks,
            max(0, memory),
            block_max,
            lines=self._lines,
            unique=self._is_unique,
            names=names,
            memory=self._buffers.sort_memory,
        )

    def _finish_group(self, sorter: BucketSorter, runs: list[RunSegment]) -> None:
        """Closes the files of a group of runs, and records the sorter's record count and peak memory."""
        source = self._source
        source.close_files()
        self.records_in += sorter.records_in
        self._buffers.trim_sort_memory(sorter.memory_bytes + HUGE_PAGES_BYTES)
        buffer_bytes = sum(run.segment.block_max + RUN_BYTES for run in runs)
        source.memory_peak = max(source.memory_peak, buffer_bytes + sorter.memory_bytes)

    def _open_spill(self) -> RunWriter:
        return RunWriter(self._path, 1, kind=self._merging.kind, sync=False, disk=self._source.disk)

    def _write_runs(self, sorter: BucketSorter, spill: RunWriter) -> None:
        """Spills the sorter's loaded bucket and all later ones as sorted runs.

        Buckets are in key order, so a run continues across buckets, and ends only after a partially loaded bucket.
        """
        is_loaded = True
        while is_loaded:
            records_before = sorter.records_out
            run_continues = True
            spill.begin()
            while is_loaded and run_continues:
                for block in sorter.chunks("records", BLOCK_SIZE):
                    spill.block(block)
                run_continues = not sorter.is_partial
                is_loaded = sorter.load()
            spill.end(0, sorter.records_out - records_before)

    def _merge_spill(self, spill: RunWriter) -> Iterable[bytes | memoryview]:
        """Merges the spilled runs and yields the output chunks. Then updates the statistics."""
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
