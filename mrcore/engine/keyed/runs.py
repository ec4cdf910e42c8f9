"""Sorted runs of keyed operators, in memory and in files, and their merge.

The merge goes in steps, between which runs may be added, because a timer may be set while the events before it are
taken.
"""

from __future__ import annotations

import contextlib
import os
import weakref

from mrcore.kernels.shuffle.merge import find_key, first_key
from mrcore.kernels.streaming.sorted_records import cut_blocks, key_range, merge_blocks
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.storage.intermediate.budget import DiskBudget

STORES = 4
ARRIVED, TIMERS, VALUES_OR_LEFT_ROWS, RIGHT_ROWS = range(STORES)
"""What a run file holds. The number is the partition of its segment, so a checkpoint needs no list of its own.

Each file has one segment of uncompressed bytes records. ARRIVED has the rows that wait for the watermark, and TIMERS
the wake-ups of keys: both are events (:mod:`mrcore.kernels.streaming.event_records`), sorted by time. The other two are
sorted by hash. They have the values of ``process`` or an as-of join (:mod:`mrcore.kernels.streaming.keyed_table`), or
the kept rows of an interval join (:mod:`mrcore.kernels.streaming.time_joins`).
"""


class RunFile:
    """An open file with one run. It is closed when nobody needs it any more.

    Args:
        is_named: a checkpoint names it, so it is not ours to remove.
        release: is called when it is closed.
    """

    def __init__(self, path: bytes, *, is_named: bool, release: Callable[[], None] | None = None) -> None:
        self.path = path
        self.is_named = is_named
        self.reader = RunReader(path)
        weakref.finalize(self, self.reader.close)
        if release is not None:
            weakref.finalize(self, release)
        self.segment = self.reader.segment(0)

    def blocks(self) -> Iterator[bytes | memoryview]:
        """Yields the records. The generator keeps the file open."""
        yield from self.reader.blocks(self.segment)

    def name(self) -> StateRun:
        """Returns the entry of a checkpoint for the file, which from now on is the stream's to remove."""
        self.is_named = True
        return StateRun(os.path.basename(self.path).decode(), 0)

    def discard(self) -> None:
        """Removes the file, unless a checkpoint has named it."""
        if not self.is_named:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self.path)


class RunFolder:
    """Writes the run files of an operator.

    Args:
        next_path: returns the path of a new file.
        is_lasting: checkpoints may name the files. Otherwise each is removed at once, and lives while it is open.
        disk: the budget of a batch job.
    """

    def __init__(self, next_path: Callable[[], bytes], *, is_lasting: bool, disk: DiskBudget | None = None) -> None:
        self._next_path = next_path
        self._is_lasting = is_lasting
        self._disk = disk

    def write(self, store: int, records: Iterable[bytes], block_size: int) -> RunFile | None:
        """Writes sorted records. Returns None if there are none."""
        written: list[RunFile] = []
        for _ in self.write_in_slices(store, records, block_size, written.append):
            pass
        return written[0] if written else None

    def write_in_slices(
        self, store: int, records: Iterable[bytes], block_size: int, done: Callable[[RunFile], None]
    ) -> Iterator[None]:
        """Does the same, and yields now and then. It gives the file to ``done`` at last, unless there is none."""
        path = self._next_path()
        total = 0
        # Compression would make the lookup of a single key several times as slow.
        with RunWriter(path, STORES, kind="values", sync=False, disk=self._disk, compress=False) as writer:
            writer.begin()
            for some in records:
                blocks, count = cut_blocks(some, block_size)
                for block in blocks:
                    writer.block(block)
                total += count
                yield None
            writer.end(store, total)
        try:
            if total:
                done(RunFile(path, is_named=False, release=self._release_of(writer.size)))
        finally:
            if not total or not self._is_lasting:
                os.unlink(path)

    def _release_of(self, size: int) -> Callable[[], None] | None:
        disk = self._disk
        return None if disk is None else lambda: disk.give(size)


class Run:
    """Sorted records, of which the first ones are taken as time goes on.

    Args:
        blocks: each need only be valid until the next one is taken.
        size: bytes of all of them, if that is known.
        file: that has them; None: they are in memory, or come from elsewhere.

    Attributes:
        first: the key of the first record that was not taken; None: all were.
        last: the last key of the block with that record; None: no block follows it.
        size: bytes that were not taken.
    """

    def __init__(self, blocks: Iterable[Buffer], size: int = 0, file: RunFile | None = None) -> None:
        self.size = size
        self.file = file
        self.first: bytes | None = None
        self.last: bytes | None = None
        self._blocks = filter(None, map(bytes, blocks))
        self._block = b""
        self._next = next(self._blocks, b"")
        self._greatest = b""
        self._begin_block()

    @staticmethod
    def in_memory(blocks: list[bytes]) -> Run:
        """Returns a run that frees each block when it is taken."""
        size = sum(map(len, blocks))
        blocks.reverse()
        return Run((blocks.pop() for _ in range(len(blocks))), size)

    @staticmethod
    def in_file(file: RunFile) -> Run:
        """Returns the run of a file."""
        return Run(file.blocks(), file.segment.raw_bytes, file)

    def _begin_block(self) -> None:
        self._block = self._next
        if not self._block:
            self.first = None
            self.last = None
            return
        self._next = next(self._blocks, b"")
        self.first, self._greatest = key_range(self._block)
        self.last = self._greatest if self._next else None

    def take(self, limit: bytes | None) -> bytes:
        """Returns the records of the first block whose keys are less than a limit; None: all of them."""
        block = self._block
        if limit is None or self._greatest < limit:
            self._begin_block()
        else:
            end = find_key(block, limit)
            self._block = block[end:]
            self.first = first_key(self._block)
            block = block[:end]
        self.size -= len(block)
        return block


def limit_of(runs: Iterable[Run], border: bytes | None) -> bytes | None:
    """Returns the key before which the first blocks of the runs have all records, at most a border; None: they do."""
    limit = border
    for run in runs:
        if run.last is not None and (limit is None or run.last < limit):
            limit = run.last + b"\0"
    return limit


def take_before(runs: Iterable[Run], limit: bytes | None) -> bytes:
    """Returns the merged records before a key of :func:`limit_of`. Equal keys are in the order of the runs."""
    blocks = [run.take(limit) for run in runs if run.first is not None and (limit is None or run.first < limit)]
    return blocks[0] if len(blocks) == 1 else merge_blocks(blocks)


def merged(runs: Sequence[Run]) -> Iterator[bytes]:
    """Yields all records of some runs. Those of one key come in one piece."""
    while records := take_before(runs, limit_of(runs, None)):
        yield records
