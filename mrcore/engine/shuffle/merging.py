"""A multi-pass external merge: merges any number of sorted runs within a memory budget.

A merge holds one block of each run. Its fan-in is limited by the memory, the number of file descriptors and FAN_IN_MAX.
If there are more runs, intermediate passes reduce their number. These merge only adjacent runs, which preserves the
order of the runs. The first pass merges only as many runs as necessary for the final merge to take the rest (Knuth,
TAOCP volume 3, section 5.4.9: the short merges come first). Runs of unsorted buckets are read within the same limits.
"""

from __future__ import annotations

import itertools
import os

from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, shown
from mrcore.kernels.shuffle.merge import Merge, find_key
from mrcore.storage.intermediate.run_footer import Segment
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.spec import KeyRange
    from mrcore.kernels.groupby.grouping import States
    from mrcore.kernels.shuffle.buckets import BucketReader
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.storage.intermediate.runfile import Extent

FAN_IN_MAX = 512  # the maximum number of runs per merge, which costs nine comparisons per record
RUN_BYTES = 4 << 10  # the memory overhead of each run, in addition to its block
OUT_BYTES = 1 << 20  # size of the output buffer, if it fits into an eighth of the memory


class RunSegment(NamedTuple):
    """One run of a partition, stored as a segment of a run file.

    If ``keys`` is set, only that key range is read, from the blocks that ``extent`` locates.
    """

    path: bytes
    segment: Segment
    keys: KeyRange | None = None
    extent: Extent | None = None

    @property
    def name(self) -> str:
        """The run's location, for error messages."""
        return f"{shown(self.path)}, segment at byte {self.segment.offset}"

    @property
    def size(self) -> int:
        """Bytes of the file that a merge reads."""
        return self.segment.size if self.extent is None else self.extent.stop - self.extent.start


class Limits(NamedTuple):
    """The resources that a merge may use."""

    memory: int
    files: int = 256  # run files open at a time
    runs: int = FAN_IN_MAX

    @property
    def out_bytes(self) -> int:
        """Bytes of the output buffer."""
        return min(OUT_BYTES, self.memory // 8)


def find_runs(paths: tuple[bytes, ...], partition: int) -> list[RunSegment]:
    """Returns the partition's runs in all of the files, in the order of the files.

    Raises:
        CorruptionError, InputError: a file is corrupt or missing.
    """
    runs = []
    for path in paths:
        with RunReader(path) as reader:
            runs += _runs_in(reader, partition, None)
    return runs


def _runs_in(reader: RunReader, partition: int, keys: KeyRange | None) -> list[RunSegment]:
    """Returns a partition's runs in one file. With a key range, omits the runs that have no block in that range."""
    segments = reader.segments(partition)
    if keys is None or keys.is_whole:
        return [RunSegment(reader.path, segment) for segment in segments]
    extents = [(segment, reader.find_blocks(segment, keys.start, keys.stop)) for segment in segments]
    return [RunSegment(reader.path, segment, keys, extent) for segment, extent in extents if extent is not None]


def _blocks_of(reader: RunReader, run: RunSegment, buffer: memoryview | None) -> Iterator[bytes | memoryview]:
    """Yields the blocks of a run, without the records outside its key range."""
    if run.keys is None or run.extent is None:
        yield from reader.blocks(run.segment, buffer=buffer)
        return
    (start, _, tail_start, stop) = run.extent
    keys = run.keys
    if reader.kind == "buckets":  # the bucket reader filters by key range itself
        yield from reader.blocks(run.segment, (start, stop))
        return
    has_begun = False
    is_sum = reader.kind == "sum"
    # Trim the leading blocks until the start key is reached. Only the blocks from tail_start on can hold keys past the
    # range.
    for byte_range, stop_key in ((start, tail_start), None), ((tail_start, stop), keys.stop):
        for block in reader.blocks(run.segment, byte_range):
            if not has_begun:
                block = memoryview(block)[find_key(block, keys.start, is_sum) :]
                has_begun = len(block) > 0
            yield block if stop_key is None else memoryview(block)[: find_key(block, stop_key, is_sum)]
            del block


def merge_memory(runs: list[RunSegment], limits: Limits, kind: str = "sum") -> int:
    """Returns the peak bytes of memory that merging these runs needs.

    The merge holds one block of each run, and the compressed form of the block being read. The output buffer may hold
    one record as large as the largest block. Three kinds of runs need more:

    - A record of postings may be as large as all blocks together, and is held three times while its buffer doubles.
    - Aggregate states are combined before they reach twice the size of one run's states.
    - For unsorted buckets, the merge holds the buckets being sorted, and the last key before them.
    """
    block_sizes = [run.segment.block_max for run in runs]
    return _merge_memory(sum(block_sizes) + RUN_BYTES * len(runs), max(block_sizes, default=0), len(runs), limits, kind)


def _merge_memory(input_bytes: int, block_max: int, run_count: int, limits: Limits, kind: str) -> int:
    """Returns the peak memory of a merge whose input buffers total ``input_bytes``; see :func:`merge_memory`."""
    if kind == "buckets":
        from mrcore.kernels.shuffle import buckets

        return (
            input_bytes
            + run_count * buckets.RUN_BYTES
            + 3 * block_max
            + _load_bytes(run_count, limits)
            + limits.out_bytes
        )
    if kind == "posting" and run_count != 1:
        record_bytes = 3 * input_bytes
    elif kind == "states":
        record_bytes = 3 * block_max
    else:
        record_bytes = block_max
    return input_bytes + block_max + record_bytes + limits.out_bytes


def _load_bytes(runs: int, limits: Limits) -> int:
    """Returns the memory into which a bucket reader loads and sorts the buckets of this number of runs."""
    from mrcore.kernels.shuffle.buckets import load_bytes

    return load_bytes(runs, limits.memory // 8)


def fan_in(runs: list[RunSegment], limits: Limits, kind: str = "sum") -> int:
    """Returns how many of the leading runs one merge can read within the limits."""
    files: set[bytes] = set()
    input_bytes = 0
    block_max = 0
    count = 0
    for run in runs[: limits.runs]:
        input_bytes += run.segment.block_max + RUN_BYTES
        block_max = max(block_max, run.segment.block_max)
        files.add(run.path)
        if _merge_memory(input_bytes, block_max, count + 1, limits, kind) > limits.memory or len(files) > limits.files:
            break
        count += 1
    return count


class Merging:
    """Merges the runs of one partition, in several passes if necessary.

    As a context manager, it removes its intermediate files on exit.

    Args:
        name: the path prefix of the intermediate files, which are called ``name.merge-N``.
        states: the layout of the aggregate states, for records of kind ``states``.
        keeps_first: whether to keep only the first of the records with equal keys.
        numbers: a shared counter for ``N``, if a task runs several merges at once.

    Attributes:
        bytes_in: the total size of the input runs.
    """

    def __init__(
        self,
        runs: list[RunSegment],
        limits: Limits,
        name: bytes,
        *,
        kind: str = "sum",
        disk: DiskBudget | None = None,
        states: States | None = None,
        keeps_first: bool = False,
        numbers: Iterator[int] | None = None,
    ) -> None:
        self.runs = runs
        self.limits = limits
        self.kind = kind
        self._states = states
        self._keeps_first = keeps_first
        self.passes = 1
        self.merged_bytes = 0
        self.memory_peak = 0
        self.name = name
        self.disk = disk
        self._numbers = numbers or itertools.count()
        self._temporary: dict[bytes, int] = {}  # the size of each intermediate file, by path
        self._readers: dict[bytes, RunReader] = {}  # the open files
        self.bytes_in = sum(run.size for run in runs)

    def add(self, paths: Sequence[bytes], partition: int, keys: KeyRange | None = None) -> None:
        """Appends a partition's runs from the given files, optionally limited to a key range.

        The files stay open for the merge, as far as the limits allow.

        Raises:
            CorruptionError, InputError: a file is corrupt or missing.
        """
        for path in paths:
            if len(self._readers) >= min(self.limits.files, self.limits.runs):
                self.close_files()
            was_open = path in self._readers
            file_runs = _runs_in(self._reader(path), partition, keys)
            if not file_runs and not was_open:
                self._readers.pop(path).close()
            self.runs += file_runs
            self.bytes_in += sum(run.size for run in file_runs)

    def restart(self, paths: Sequence[bytes], partition: int) -> None:
        """Replaces the current runs, which must have been consumed, with the runs of another partition."""
        if self._temporary:  # else the files can stay open
            self.__exit__()
        self.runs = []
        self.add(paths, partition)

    def _reader(self, path: bytes) -> RunReader:
        if path not in self._readers:
            self._readers[path] = RunReader(path)
        return self._readers[path]

    def close_files(self) -> None:
        """Closes the run files that are open."""
        while self._readers:
            self._readers.popitem()[1].close()

    def final(self, emit: str, value_min: int | None, out_bytes: int | None = None) -> Merge:
        """Runs any intermediate passes that are needed, and returns the final merge as an iterator of chunks.

        Args:
            emit: the output format; see :class:`mrcore.kernels.shuffle.merge.Merge`.
            value_min: keys whose total is below this are dropped. None keeps all keys.
            out_bytes: the size of the output buffer. The default comes from the limits.
        """
        self._merge_to_fit()
        return self._merge(self.runs, emit, value_min, out_bytes or self.limits.out_bytes)

    def sorted_buckets(self) -> BucketReader:
        """Runs any intermediate passes that are needed, and returns a reader that sorts runs of kind ``buckets``."""
        self._merge_to_fit()
        return self._sort(self.runs, min(self.limits.out_bytes, BLOCK_SIZE))

    def _merge_to_fit(self) -> None:
        """Runs intermediate passes until a single merge can read all remaining runs."""
        passes = 1
        while self._excess_runs(self.runs):
            self.close_files()
            self._run_intermediate_pass()
            passes += 1
        self.passes = max(self.passes, passes)

    def _excess_runs(self, runs: list[RunSegment]) -> int:
        """Returns the number of runs in excess of the fan-in of one merge."""
        return len(runs) - fan_in(runs, self.limits, self.kind)

    def _run_intermediate_pass(self) -> None:
        """Merges groups of adjacent runs from the front, and stops as soon as one merge can read all that remain."""
        runs = self.runs
        merged = list[RunSegment]()
        while runs and (excess := self._excess_runs(merged + runs)):
            group_max = fan_in(runs, self.limits, self.kind)
            if group_max < min(2, len(runs)):  # merging other runs first would not make a record smaller
                raise self._too_large(runs[:2])
            # Merging n runs removes n - 1, so a group of 1 + excess is enough.
            group = runs[: min(group_max, 1 + excess)]
            merged += self._merge_to_file(group)
            runs = runs[len(group) :]
        self.runs = merged + runs

    def _too_large(self, runs: list[RunSegment]) -> BudgetError:
        run = max(runs, key=lambda run: run.segment.block_max)
        return BudgetError(
            f"not enough memory to merge: {shown(run.path)} and other sorted runs have records of "
            f"{run.segment.block_max:,} bytes, and the task has {self.limits.memory:,} bytes: raise --memory, or "
            "lower -j"
        )

    def next_path(self) -> bytes:
        """Returns an unused path for an intermediate file, named so that crash cleanup removes it."""
        return b"%s.merge-%d" % (self.name, next(self._numbers))

    def _merge_to_file(self, group: list[RunSegment]) -> list[RunSegment]:
        """Merges a group of runs into an intermediate file, and removes the intermediate files that it replaces.

        Returns a list with the new run, which is empty if the runs had no record in their key range.
        """
        if len(group) == 1:
            return group
        path = self.next_path()
        # Each output chunk of the merge becomes one block of the file.
        size = min(self.limits.out_bytes, BLOCK_SIZE)
        is_sorted = self.kind != "buckets"
        merge = self._merge(group, "records", None, size) if is_sorted else self._sort(group, size, as_chunks=True)
        partition = group[0].segment.partition
        with RunWriter(path, partition + 1, kind=self.kind, sync=False, disk=self.disk) as file:
            file.segment(partition, merge, lambda: merge.records_out)
        self._temporary[path] = file.size
        self.merged_bytes += file.size
        self.close_files()
        for run in group:
            self._remove(run.path)
        with RunReader(path) as reader:
            return _runs_in(reader, partition, None)

    def _merge(self, runs: list[RunSegment], emit: str, value_min: int | None, out_bytes: int) -> Merge:
        """Returns a native merge of sorted runs, and updates the peak memory."""
        self.memory_peak = max(self.memory_peak, merge_memory(runs, self.limits, self.kind))
        return Merge(
            self.blocks_of(runs),
            emit,
            value_min,
            [run.name for run in runs],
            out_bytes,
            kind=self.kind,
            states=self._states,
            keeps_first=self._keeps_first,
        )

    def _sort(self, runs: list[RunSegment], out_bytes: int, *, as_chunks: bool = False) -> BucketReader:
        """Returns a native reader that sorts the buckets of unsorted runs, and updates the peak memory."""
        from mrcore.kernels.shuffle.buckets import BucketReader

        self.memory_peak = max(self.memory_peak, merge_memory(runs, self.limits, self.kind))
        block_max = max([run.segment.block_max for run in runs], default=0)
        start, stop = next(((run.keys.start, run.keys.stop) for run in runs if run.keys is not None), (b"", None))
        return BucketReader(
            self.blocks_of(runs),
            block_max,
            _load_bytes(len(runs), self.limits),
            out_bytes,
            as_chunks=as_chunks,
            start=start,
            stop=stop,
            names=[run.name for run in runs],
        )

    def blocks_of(
        self, runs: list[RunSegment], buffers: Sequence[memoryview] = ()
    ) -> list[Iterator[bytes | memoryview]]:
        """Opens the files of some runs, and returns an iterator over the blocks of each.

        Args:
            buffers: empty, or a read buffer for each run; see
                :meth:`mrcore.storage.intermediate.runfile.RunReader.blocks`.
        """
        blocks = []
        for index, run in enumerate(runs):
            reader = self._reader(run.path)
            if reader.kind != self.kind:
                raise reader.corrupt(
                    8, f"the run has values of kind {reader.kind}, but the merge expects kind {self.kind}"
                )
            blocks.append(_blocks_of(reader, run, buffers[index] if buffers else None))
        return blocks

    def _remove(self, path: bytes) -> None:
        """Removes a file if it is one of this merge's intermediate files, and releases its disk budget."""
        if path in self._temporary:
            os.unlink(path)
            size = self._temporary.pop(path)
            if self.disk is not None:
                self.disk.give(size)

    def __enter__(self) -> Merging:
        return self

    def __exit__(self, *error: object) -> None:
        self.close_files()
        for path in list(self._temporary):
            self._remove(path)
