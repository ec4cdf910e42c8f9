"""What keyed operators keep by key: a value of each, or the rows of a span of time.

Both have the newest part in memory, and the rest in runs in which single keys are looked up
(:mod:`mrcore.kernels.streaming.hashed_runs`). A spill or a checkpoint writes only what no run has yet. A run is merged
with the older ones that are not much larger, which drops what has expired. So there are few runs, and a record is
written again only a few times (O'Neil et al., "The log-structured merge-tree", Acta Informatica 33, 1996).

A run is also merged when half of its keys are deleted or have expired: keys that never recur cause no writes, so merges
by size would never reach them. ``ttl`` is checked on access, or results would depend on when runs are merged. Runs are
not compressed, because that would slow down single lookups.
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
"""A run that is at most so many times larger than all newer ones is merged with them."""

BLOCK_BYTES = 4 << 10
"""A lookup reads a block. Those of a huge run are larger, so that its index fits the memory."""

INDEX_ENTRY_BYTES = 16
INDEX_SHARE = 64  # of a store's memory, for the index of one run, and again for its Bloom filter
FILTER_BYTES_A_KEY = 2  # which let 1 of 400 absent keys pass
WRITTEN_BYTES = 256 << 10  # at a time
MERGED_BYTES = 64 << 10  # of each run at a time

JOIN_RUNS_MIN = 8
"""Fewer runs of a join are not merged. No row replaces another there, and each run expires as a whole."""


class StoredRun:
    """A run file with its index."""

    def __init__(self, file: RunFile, index_bytes: int) -> None:
        self.file = file
        self.size = file.segment.raw_bytes
        filter_bytes = min(FILTER_BYTES_A_KEY * file.segment.records, index_bytes)
        if 4 * filter_bytes < file.segment.records:  # with less than two bits a key, nearly all would pass
            filter_bytes = 0
        fail = functools.partial(_fail, file)
        self.index = HashedRun(file.reader.fileno(), file.segment.offset, filter_bytes, fail)
        self.rows = StoredRows(self.index)  # of a join
        self.values = ValueCounts()  # of a store of values


def _fail(file: RunFile, offset: int, number: int) -> None:
    if number:
        raise read_error(file.path, OSError(number, os.strerror(number)))
    raise file.reader.corrupt(offset, "a block is cut off, or fails its checksum")


class Store(ABC):
    """The runs of a store, its spills and its checkpoints.

    Args:
        number: see :data:`mrcore.engine.keyed.runs.STORES`.
        memory: bytes that it may hold.
    """

    def __init__(self, number: int, memory: int, folder: RunFolder) -> None:
        self._number = number
        self._index_bytes = max(memory // INDEX_SHARE, BLOCK_BYTES)
        self._folder = folder
        self._runs: list[StoredRun] = []  # the oldest first
        self._merging: Iterator[None] = iter(())  # for the checkpoint that is being written

    @property
    @abstractmethod
    def size(self) -> int:
        """About how many bytes of state it has."""

    @property
    @abstractmethod
    def expired(self) -> int:
        """The time up to which, or before which, it needs nothing any more."""

    @abstractmethod
    def _take_unsaved(self) -> tuple[Entries, int]:
        """Returns the records in memory that no run has, and their bytes."""

    @abstractmethod
    def _needed(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        """Returns what a merge keeps of some records. Those of one key come with the newest run's first."""

    @abstractmethod
    def _use_runs(self) -> None:
        """Tells the kernel of the runs."""

    def checkpoint(self) -> Iterator[StateRun | None]:
        """Writes what has changed, merges in slices with None between them, and yields the runs, the oldest first.

        They have the state of the moment at which the first item was taken.
        """
        self._finish_merge()
        self._add(*self._take_unsaved())
        names = [run.file.name() for run in self._runs]
        if count := self._count_to_merge():
            del names[-count:]
            merging = self._merge(count, names)
            self._merging = merging
            yield from _unless_finished(merging)
        yield from names

    def restore(self, file: RunFile) -> None:
        """Takes back a run, in the order of :meth:`checkpoint`."""
        self._runs.append(self._indexed(file))
        self._use_runs()

    def _spill(self, entries: Entries, size: int) -> None:
        self._finish_merge()
        self._add(entries, size)
        if count := self._count_to_merge():
            self._merging = self._merge(count, None)
            self._finish_merge()

    def _finish_merge(self) -> None:
        for _ in self._merging:
            pass

    def _add(self, entries: Entries, size: int) -> None:
        if size:
            blocks = entries.blocks(WRITTEN_BYTES)
            older = [run.index for run in self._runs]
            records = (self._needed(block, self.expired, older) for block in blocks)
            if (file := self._folder.write(self._number, records, self._block_bytes(size))) is not None:
                self.restore(file)

    def _count_to_merge(self) -> int:
        """Returns how many of the newest runs are due to be written again."""
        count = 0
        size = 0
        for run in reversed(self._runs):
            if count and run.size > GROWTH * size:
                break
            count += 1
            size += run.size
        return count if count > 1 else 0

    def _merge(self, count: int, names: list[StateRun] | None) -> Iterator[None]:
        """Replaces the newest runs by one, which it adds to the names of a checkpoint if there is one."""
        old = self._runs[-count:]
        older = [run.index for run in self._runs[:-count]]
        piece_bytes = min(MERGED_BYTES, self._index_bytes)
        pieces = merged([Run(_joined(run.file.blocks(), piece_bytes)) for run in reversed(old)])
        expired = self.expired  # of this moment, because a restart from the checkpoint needs what expires meanwhile
        records = (self._needed(piece, expired, older) for piece in pieces)
        block_bytes = self._block_bytes(sum([run.size for run in old]))
        files: list[RunFile] = []
        yield from self._folder.write_in_slices(self._number, records, block_bytes, files.append)
        self._runs = [*[run for run in self._runs if run not in old], *map(self._indexed, files)]
        self._use_runs()
        for run in old:
            run.file.discard()
        if names is not None:
            names += [file.name() for file in files]

    def _block_bytes(self, size: int) -> int:
        return max(BLOCK_BYTES, size * INDEX_ENTRY_BYTES // self._index_bytes)

    def _indexed(self, file: RunFile) -> StoredRun:
        run = StoredRun(file, self._index_bytes)
        for block in file.blocks():
            run.index.add_block(block)
            self._note_block(run, block)
        return run

    @abstractmethod
    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        """Looks at a block of a run that is opened."""


def _joined(blocks: Iterator[bytes | memoryview], least_bytes: int) -> Iterator[bytes]:
    """Yields small blocks as larger ones, because each step of a merge takes as long as hundreds of records."""
    joined = bytearray()
    for block in blocks:
        joined += block
        if len(joined) >= least_bytes:
            yield bytes(joined)
            joined.clear()
    yield bytes(joined)


def _unless_finished(merging: Iterator[None]) -> Iterator[None]:
    """Yields the slices of a merge that a spill may finish meanwhile. It stays open if this generator is dropped."""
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
        self.table = KeyedTable(memory * 7 // 8, lambda: (spill() or _gone)())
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
        self._spill(*self.table.take_changes())
        self.table.clear()

    def _take_unsaved(self) -> tuple[Entries, int]:
        return self.table.take_changes()

    def _count_to_merge(self) -> int:
        """Also merges a run of which half is deleted or has expired, however little has been written since."""
        due = super()._count_to_merge()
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

    def _needed(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        return newest_values(records, add(expired, -self._keep), older, add(expired, -self._keep_tombstones))

    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        run.values.add_block(block)

    def _use_runs(self) -> None:
        self.table.runs = [run.index for run in reversed(self._runs)]


class JoinRows(Store):
    """The rows of one side of an interval join; see :mod:`mrcore.kernels.streaming.time_joins`.

    Args:
        keep: microseconds for which a row is needed.
    """

    def __init__(self, number: int, keep: int, memory: int, folder: RunFolder) -> None:
        super().__init__(number, memory, folder)
        spill = weakref.WeakMethod(self._drop_slice)
        self.rows = KeptRows(keep, memory * 7 // 8, lambda: (spill() or _gone)())

    @property
    def size(self) -> int:
        return max(self.rows.size, sum([run.size for run in self._runs]))

    @property
    def expired(self) -> int:
        return self.rows.expired

    def advance(self, watermark: int) -> None:
        """Drops the slices and the runs that no event after a watermark needs."""
        self.rows.advance(watermark)
        if expired := [run for run in self._runs if run.rows.last_time < self.rows.expired]:
            self._runs = [run for run in self._runs if run not in expired]
            self._use_runs()
            for run in expired:
                run.file.discard()

    def _count_to_merge(self) -> int:
        count = super()._count_to_merge()
        return count if count >= JOIN_RUNS_MIN else 0

    def _drop_slice(self) -> None:
        self._spill(*self.rows.take_unsaved(of_oldest=True))
        self.rows.drop_oldest()

    def _take_unsaved(self) -> tuple[Entries, int]:
        return self.rows.take_unsaved()

    def _needed(self, records: bytes, expired: int, older: list[HashedRun]) -> bytes:
        return rows_from(records, expired)

    def _use_runs(self) -> None:
        self.rows.use_runs([run.rows for run in self._runs])

    def _note_block(self, run: StoredRun, block: bytes | memoryview) -> None:
        run.rows.add_block(block)


def _gone() -> None:
    raise AssertionError("a kernel has outlived its store")
