"""Merges any number of runs within a given amount of memory.

A merge holds one block of each of its runs. The memory, the number of descriptors and FAN_IN_MAX limit how many runs
it can take. If there are more, earlier passes merge them into fewer. They merge only neighbours, so that the order of
the runs is preserved. The first pass merges only as many runs as necessary for the last one to take the rest (Knuth,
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

FAN_IN_MAX = 512  # nine comparisons per record
RUN_BYTES = 4 << 10  # held for each run in addition to its block
OUT_BYTES = 1 << 20  # size of the output buffer, if it fits into an eighth of the memory


class RunSegment(NamedTuple):
    """A segment of a run file: one run of a partition. With ``keys`` only their range of it, which is in ``extent``."""

    path: bytes
    segment: Segment
    keys: KeyRange | None = None
    extent: Extent | None = None

    @property
    def name(self) -> str:
        """What an error calls it."""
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
        CorruptionError, InputError: a file is damaged, or missing.
    """
    found = []
    for path in paths:
        with RunReader(path) as reader:
            found += _runs_in(reader, partition, None)
    return found


def _runs_in(reader: RunReader, partition: int, keys: KeyRange | None) -> list[RunSegment]:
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
    (start, _, last, stop) = run.extent
    keys = run.keys
    if reader.kind == "buckets":  # whose reader drops these records itself
        yield from reader.blocks(run.segment, (start, stop))
        return
    has_begun = False
    is_sum = reader.kind == "sum"
    for between, bound in ((start, last), None), ((last, stop), keys.stop):
        for block in reader.blocks(run.segment, between):
            if not has_begun:
                block = memoryview(block)[find_key(block, keys.start, is_sum) :]
                has_begun = len(block) > 0
            yield block if bound is None else memoryview(block)[: find_key(block, bound, is_sum)]
            del block


def merge_memory(runs: list[RunSegment], limits: Limits, kind: str = "sum") -> int:
    """Returns the bytes that a merge of these runs holds.

    The merge holds one block of each run. While it reads a block, it also holds the block's compressed form. The output
    buffer may hold one record as large as the largest block. A record of postings may be as large as all blocks
    together, and is held three times while its buffer doubles. States of aggregates are folded before they take more
    than twice as much as those of one run. Of buckets, it holds those that it sorts, and the last key before them.
    """
    blocks = [run.segment.block_max for run in runs]
    return _merge_memory(sum(blocks) + RUN_BYTES * len(runs), max(blocks, default=0), len(runs), limits, kind)


def _merge_memory(held: int, largest: int, count: int, limits: Limits, kind: str) -> int:
    if kind == "buckets":
        from mrcore.kernels.shuffle import buckets

        return held + count * buckets.RUN_BYTES + 3 * largest + _load_bytes(count, limits) + limits.out_bytes
    record = {"posting": largest if count == 1 else 3 * held, "states": 3 * largest}.get(kind, largest)
    return held + largest + record + limits.out_bytes


def _load_bytes(runs: int, limits: Limits) -> int:
    from mrcore.kernels.shuffle.buckets import load_bytes

    return load_bytes(runs, limits.memory // 8)


def fan_in(runs: list[RunSegment], limits: Limits, kind: str = "sum") -> int:
    """Returns how many of the runs, from the first on, can be merged at once."""
    files: set[bytes] = set()
    held = 0
    largest = 0
    count = 0
    for run in runs[: limits.runs]:
        held += run.segment.block_max + RUN_BYTES
        largest = max(largest, run.segment.block_max)
        files.add(run.path)
        if _merge_memory(held, largest, count + 1, limits, kind) > limits.memory or len(files) > limits.files:
            break
        count += 1
    return count


class Merging:
    """Merges runs of one partition; a context manager that removes its intermediate files.

    Args:
        name: the intermediate files are called ``name.merge-N``.
        states: what the records of kind ``states`` consist of.
        keeps_first: of records with equal keys, only the first is kept.
        numbers: for ``N``, if a task has several merges at once.

    Attributes:
        bytes_in: of the runs that it was given.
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
        self._temporary: dict[bytes, int] = {}  # path -> bytes
        self._readers: dict[bytes, RunReader] = {}  # the open files
        self.bytes_in = sum(run.size for run in runs)

    def add(self, paths: Sequence[bytes], partition: int, keys: KeyRange | None = None) -> None:
        """Appends the runs of a partition in these files, or a key range of them. Files stay open for the merge.

        Raises:
            CorruptionError, InputError: a file is damaged, or missing.
        """
        for path in paths:
            if len(self._readers) >= min(self.limits.files, self.limits.runs):
                self.close_files()
            was_open = path in self._readers
            found = _runs_in(self._reader(path), partition, keys)
            if not found and not was_open:
                self._readers.pop(path).close()
            self.runs += found
            self.bytes_in += sum(run.size for run in found)

    def restart(self, paths: Sequence[bytes], partition: int) -> None:
        """Replaces the runs, which have been read, by those of another partition."""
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
        """Runs as many passes as are needed, and returns the last merge."""
        self._merge_to_fit()
        return self._merge(self.runs, emit, value_min, out_bytes or self.limits.out_bytes)

    def sorted_buckets(self) -> BucketReader:
        """Does :meth:`final` for runs of the kind ``buckets``."""
        self._merge_to_fit()
        return self._sort(self.runs, min(self.limits.out_bytes, BLOCK_SIZE))

    def _merge_to_fit(self) -> None:
        passes = 1
        while self._over(self.runs):
            self.close_files()
            self._pass()
            passes += 1
        self.passes = max(self.passes, passes)

    def _over(self, runs: list[RunSegment]) -> int:
        """Returns by how many runs these are too many for one merge."""
        return len(runs) - fan_in(runs, self.limits, self.kind)

    def _pass(self) -> None:
        """Merges neighbours into fewer runs, from the first on, and stops when one merge can take what there is."""
        runs = self.runs
        merged = list[RunSegment]()
        while runs and (over := self._over(merged + runs)):
            many = fan_in(runs, self.limits, self.kind)
            if many < min(2, len(runs)):  # merging other runs first would not make a record smaller
                raise self._too_large(runs[:2])
            group = runs[: min(many, 1 + over)]
            merged += self._merge_to_file(group)
            runs = runs[len(group) :]
        self.runs = merged + runs

    def _too_large(self, runs: list[RunSegment]) -> BudgetError:
        run = max(runs, key=lambda run: run.segment.block_max)
        return BudgetError(
            f"not enough memory to merge: {shown(run.path)} and others have records of {run.segment.block_max:,} "
            f"bytes, and the task has {self.limits.memory:,}: raise --memory, or lower -j"
        )

    def next_path(self) -> bytes:
        """Returns an unused name for an intermediate file, of the kind that is removed after a crash."""
        return b"%s.merge-%d" % (self.name, next(self._numbers))

    def _merge_to_file(self, group: list[RunSegment]) -> list[RunSegment]:
        """Returns the merged run; none if the runs had no record in their key range."""
        if len(group) == 1:
            return group
        path = self.next_path()
        # a chunk is a block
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
        from mrcore.kernels.shuffle.buckets import BucketReader

        self.memory_peak = max(self.memory_peak, merge_memory(runs, self.limits, self.kind))
        largest = max([run.segment.block_max for run in runs], default=0)
        start, stop = next(((run.keys.start, run.keys.stop) for run in runs if run.keys is not None), (b"", None))
        return BucketReader(
            self.blocks_of(runs),
            largest,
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
            buffers: none, or one for each run; see :meth:`mrcore.storage.intermediate.runfile.RunReader.blocks`.
        """
        blocks = []
        for index, run in enumerate(runs):
            reader = self._reader(run.path)
            if reader.kind != self.kind:
                raise reader.corrupt(8, f"values of kind {reader.kind} where {self.kind} is merged")
            blocks.append(_blocks_of(reader, run, buffers[index] if buffers else None))
        return blocks

    def _remove(self, path: bytes) -> None:
        """Removes a file if it is an intermediate one of this object, and returns its bytes to the disk budget."""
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
