"""The state stores of keyed operators: one value per key, or each key's rows within a span of time.

Both are log-structured merge trees (O'Neil et al., "The log-structured merge-tree", Acta Informatica 33, 1996). The
newest data is in memory, and the rest is in runs that support point lookups
(:mod:`mrcore.kernels.streaming.hashed_runs`). A spill or a checkpoint writes only the data that is not yet in a run. A
new run is merged with the older runs that are not much larger, which also drops expired records. This keeps the runs
few, and rewrites each record only a few times.

A run is also merged once half of its keys are deleted or expired: keys that never recur cause no writes, so size-based
merges would never reach them. ``ttl`` is checked on access, because otherwise results would depend on when runs are
merged. Runs are not compressed, because that would slow down point lookups.
"""

from __future__ import annotations

import functools
import os
import weakref
from abc import ABC, abstractmethod

from mrcore.engine.keyed.runs import VALUES_OR_LEFT_ROWS, Run, merged
from mrcore.kernels.streaming.hashed_runs import HashedRun
from mrcore.kernels.streaming.keyed_table import KeyedTable, ValueCounts, newest_values
from mrcore.kernels.streaming.time_joins import KeptRows, StoredRows, rows_from
from mrcore.storage.filesystem.files import read_error
from mrcore.windowing.times import TIME_MIN, add

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.keyed.runs import RunFile, RunFolder
    from mrcore.kernels.streaming.sorted_records import Entries
    from mrcore.storage.epochs.epoch_records import StateRun

GROWTH = 2
"""A run is merged with all newer runs if its size is at most this factor times their total."""

BLOCK_BYTES = 4 << 10
"""The minimum block size. A lookup reads one block. A huge run gets larger blocks, so that its index fits in memory."""

INDEX_ENTRY_BYTES = 16  # the memory that a run's index needs for each block
INDEX_SHARE = 64  # a run's index and its Bloom filter may each use the store's memory divided by this
FILTER_BYTES_PER_KEY = 2  # gives a false positive rate of 1 in 400
WRITTEN_BYTES = 256 << 10  # bytes written per step of a spill
MERGED_BYTES = 64 << 10  # bytes read from each run per step of a merge

JOIN_RUNS_MIN = 8
"""A join merges only this many runs or more, because its rows never replace each other and runs expire whole."""


class StoredRun:
    """A run file with its index."""

    def __init__(self, file: RunFile, index_bytes: int) -> None:
        self.file = file
        self.size = file.segment.raw_bytes
        filter_bytes = min(FILTER_BYTES_PER_KEY * file.segment.records, index_bytes)
        if 4 * filter_bytes < file.segment.records:  # below two bits per key, the filter would reject almost nothing
            filter_bytes = 0
        fail = functools.partial(_fail, file)
        self.index = HashedRun(file.reader.fileno(), file.segment.offset, filter_bytes, fail)
        self.rows = StoredRows(self.index)  # used by JoinRows
        self.values = ValueCounts()  # used by KeyedValues


def _fail(file: RunFile, offset: int, error_number: int) -> None:
    """Raises the error for a failed block read: an I/O error if ``error_number`` is set, otherwise corruption."""
    if error_number:
        raise read_error(file.path, OSError(error_number, os.strerror(error_number)))
    raise file.reader.corrupt(offset, "a block is truncated, or fails its checksum")


class Store(ABC):
    """Base class of state stores: manages their runs, spills, merges and checkpoints.

    Args:
        number: the number that tags its run files; see :data:`mrcore.engine.keyed.runs.STORES`.
        memory: the memory budget in bytes.
    """

    def __init__(self, number: int, memory: int, folder: RunFolder) -> None:
        self._number = number
        self._index_bytes = max(memory // INDEX_SHARE, BLOCK_BYTES)
        self._folder = folder
        self._runs: list[StoredRun] = []  # the oldest first
        self._merging: Iterator[None] = iter(())  # the incremental merge of a checkpoint in progress

    @property
    @abstractmethod
    def size(self) -> int:
        """The approximate size of the state in bytes."""

    @property
    @abstractmethod
    def expired(self) -> int:
        """The event time up to which state has expired. The subclass decides whether the bound is inclusive."""

    @abstractmethod
    def _take_unsaved(self) -> tuple[Entries, int]:
        """Returns the in-memory records that are not yet in a run, and their size in bytes."""

    @abstractmethod
    def _live_records(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        """Returns the records that a merge must keep. Within a key, the input is ordered newest run first."""

    @abstractmethod
    def _publish_runs(self) -> None:
        """Passes the current list of runs to the kernel."""

    def checkpoint(self) -> Iterator[StateRun | None]:
        """Writes unsaved changes, merges runs if due, and yields the checkpoint entry of each run, oldest first.

        It yields None between the steps of the merge. The runs hold the state as of the generator's first step.
        """
        self._finish_merge()
        self._add(*self._take_unsaved())
        names = [run.file.name() for run in self._runs]
        if count := self._count_to_merge():
            del names[-count:]
            merging = self._merge(count, names)
            self._merging = merging
            yield from _drive_merge(merging)
        yield from names

    def restore(self, file: RunFile) -> None:
        """Adds a run file as the newest run. Restore runs in the order in which :meth:`checkpoint` yielded them."""
        self._runs.append(self._indexed(file))
        self._publish_runs()

    def _spill(self, entries: Entries, size: int) -> None:
        """Writes the entries as a new run, and completes any merge that is in progress or becomes due."""
        self._finish_merge()
        self._add(entries, size)
        if count := self._count_to_merge():
            self._merging = self._merge(count, None)
            self._finish_merge()

    def _finish_merge(self) -> None:
        for _ in self._merging:
            pass

    def _add(self, entries: Entries, size: int) -> None:
        """Writes the live records among the entries as the newest run."""
        if size:
            blocks = entries.blocks(WRITTEN_BYTES)
            older = [run.index for run in self._runs]
            records = (self._live_records(block, self.expired, older) for block in blocks)
            if (file := self._folder.write(self._number, records, self._block_bytes(size))) is not None:
                self.restore(file)

    def _count_to_merge(self) -> int:
        """Returns how many of the newest runs should be merged, or 0 if no merge is due."""
        count = 0
        size = 0
        for run in reversed(self._runs):
            if count and run.size > GROWTH * size:
                break
            count += 1
            size += run.size
        return count if count > 1 else 0

    def _merge(self, count: int, names: list[StateRun] | None) -> Iterator[None]:
        """Merges the newest ``count`` runs into one, yielding between steps.

        During a checkpoint, the new run's entry is appended to ``names``.
        """
        inputs = self._runs[-count:]
        older = [run.index for run in self._runs[:-count]]
        piece_bytes = min(MERGED_BYTES, self._index_bytes)
        pieces = merged([Run(_coalesce_blocks(run.file.blocks(), piece_bytes)) for run in reversed(inputs)])
        # Fixed now: a restart from this checkpoint needs the state that expires during the merge.
        expired = self.expired
        records = (self._live_records(piece, expired, older) for piece in pieces)
        block_bytes = self._block_bytes(sum([run.size for run in inputs]))
        files: list[RunFile] = []
        yield from self._folder.write_in_slices(self._number, records, block_bytes, files.append)
        self._runs = [*[run for run in self._runs if run not in inputs], *map(self._indexed, files)]
        self._publish_runs()
        for run in inputs:
            run.file.discard()
        if names is not None:
            names += [file.name() for file in files]

    def _block_bytes(self, size: int) -> int:
        """Returns the block size at which the index of a run of ``size`` bytes fits its memory share."""
        return max(BLOCK_BYTES, size * INDEX_ENTRY_BYTES // self._index_bytes)

    def _indexed(self, file: RunFile) -> StoredRun:
        """Scans a run file to build its index and statistics."""
        run = StoredRun(file, self._index_bytes)
        for block in file.blocks():
            run.index.add_block(block)
            self._note_block(run, block)
        return run

    @abstractmethod
    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        """Adds a block to the statistics of a run that is being indexed."""


def _coalesce_blocks(blocks: Iterator[bytes | memoryview], min_bytes: int) -> Iterator[bytes]:
    """Concatenates small blocks, because the overhead of a merge step equals that of hundreds of records."""
    joined = bytearray()
    for block in blocks:
        joined += block
        if len(joined) >= min_bytes:
            yield bytes(joined)
            joined.clear()
    yield bytes(joined)


def _drive_merge(merging: Iterator[None]) -> Iterator[None]:
    """Yields the steps of a merge, which a spill may finish in the meantime.

    Unlike with ``yield from``, dropping this generator does not close the merge.
    """
    for _ in merging:
        yield None


class KeyedValues(Store):
    """A value for each key; see :mod:`mrcore.kernels.streaming.keyed_table`.

    Args:
        keep, keep_tombstones: microseconds by which values and tombstones outlast the time of :meth:`expire`.
    """

    def __init__(self, memory: int, folder: RunFolder, keep: int = 0, keep_tombstones: int = 0) -> None:
        super().__init__(VALUES_OR_LEFT_ROWS, memory, folder)
        self._keep = keep
        self._keep_tombstones = keep_tombstones
        # A weak reference, because a cycle would keep the table's memory until the next garbage collection.
        spill = weakref.WeakMethod(self._empty_table)
        self.table = KeyedTable(memory * 7 // 8, lambda: (spill() or _raise_store_freed)())
        self._expired = TIME_MIN

    def expire(self, time: int) -> None:
        """Lets merges drop the values without timers that were last touched up to a time."""
        self._expired = time

    @property
    def expired(self) -> int:
        return self._expired

    @property
    def size(self) -> int:
        return max(self.table.size, sum([run.size for run in self._runs]))

    def _empty_table(self) -> None:
        """Spills the changed values and clears the in-memory table. The kernel calls this when the table is full."""
        self._spill(*self.table.take_changes())
        self.table.clear()

    def _take_unsaved(self) -> tuple[Entries, int]:
        return self.table.take_changes()

    def _count_to_merge(self) -> int:
        """Returns how many of the newest runs to merge, extending to any run that is half deleted or expired."""
        due = super()._count_to_merge()
        # Estimate the dead records of each run by charging the deletions in newer runs to the newest runs before them.
        deletions = 0
        for count, run in enumerate(reversed(self._runs), 1):
            stored = run.file.segment.records - run.values.deletions
            deleted = min(deletions, stored)  # most deletions are of recent keys
            age = self._expired - run.values.last_touched
            expired = run.values.tombstones if age >= self._keep_tombstones else 0
            if age >= self._keep:
                expired = run.values.expiring
            if stored and GROWTH * max(deleted, expired) >= stored:
                due = max(due, count)
            deletions += run.values.deletions + run.values.tombstones - deleted
        return due

    def _live_records(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        return newest_values(records, add(expired, -self._keep), older, add(expired, -self._keep_tombstones))

    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        run.values.add_block(block)

    def _publish_runs(self) -> None:
        self.table.runs = [run.index for run in reversed(self._runs)]


class JoinRows(Store):
    """The rows of one side of an interval join; see :mod:`mrcore.kernels.streaming.time_joins`.

    Args:
        keep: microseconds for which a row is needed.
    """

    def __init__(self, number: int, keep: int, memory: int, folder: RunFolder) -> None:
        super().__init__(number, memory, folder)
        spill = weakref.WeakMethod(self._drop_slice)
        self.rows = KeptRows(keep, memory * 7 // 8, lambda: (spill() or _raise_store_freed)())

    @property
    def size(self) -> int:
        return max(self.rows.size, sum([run.size for run in self._runs]))

    @property
    def expired(self) -> int:
        return self.rows.expired

    def advance(self, watermark: int) -> None:
        """Drops the buffered join rows, in memory and in run files, that no event after the watermark can match."""
        self.rows.advance(watermark)
        if expired := [run for run in self._runs if run.rows.last_time < self.rows.expired]:
            self._runs = [run for run in self._runs if run not in expired]
            self._publish_runs()
            for run in expired:
                run.file.discard()

    def _count_to_merge(self) -> int:
        count = super()._count_to_merge()
        return count if count >= JOIN_RUNS_MIN else 0

    def _drop_slice(self) -> None:
        """Spills the oldest chunk of in-memory rows and frees it. The kernel calls this when its memory is full."""
        self._spill(*self.rows.take_unsaved(of_oldest=True))
        self.rows.drop_oldest()

    def _take_unsaved(self) -> tuple[Entries, int]:
        return self.rows.take_unsaved()

    def _live_records(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        return rows_from(records, expired)

    def _publish_runs(self) -> None:
        self.rows.use_runs([run.rows for run in self._runs])

    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        run.rows.add_block(block)


def _raise_store_freed() -> None:
    raise AssertionError("a kernel requested a spill after its state store was freed")
