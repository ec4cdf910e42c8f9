"""Sorted runs with a part of the state of windows, which are read from their beginning as windows close.

Keys begin with the bounds of their windows, so the records of windows that have ended come first. A run therefore needs
no index: it is read up to the first window that is open, and goes on from there the next time. It may be in memory or
in a run file.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import weakref

from mrcore.kernels.shuffle.merge import Merge, find_key
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from typing_extensions import Buffer


def spill_path(folder: bytes) -> bytes:
    """Returns the path of a file that this process writes for want of memory, and unlinks at once.

    Its name is that of an epoch which never comes. So the next start of a stream removes it, if a crash has left it.
    Each call gives another one, because an operator may spill while it takes the rows of one that does.
    """
    return os.path.join(folder, b"999999999999-%s.run" % os.urandom(8).hex().encode())


def begun(runs: Iterable[StateRun | None]) -> Iterator[StateRun | None]:
    """Returns the same items, of which the first slice has been taken: they have the state of this moment.

    The first item is not enough, because an operator may name one run before it sets the rest of its state aside.
    """
    left = iter(runs)
    taken = []
    for run in left:
        taken.append(run)
        if run is None:
            break
    return itertools.chain(taken, left)


class SpillPaths:
    """Names files that are written between two snapshots for want of memory. The next snapshot may name them, too.

    A file belongs to the epoch behind the last snapshot, so it stays when that snapshot is complete.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self._epoch = 0
        self._count = 0

    def follow(self, path: bytes) -> None:
        """A snapshot is being written into a file."""
        self._epoch = 1 + int(os.path.basename(path).partition(b"-")[0])

    def next(self) -> bytes:
        """Returns the path of another file."""
        while True:
            self._count += 1
            path = os.path.join(self._folder, b"%012d-%d-%d.run" % (self._epoch, os.getpid(), self._count))
            if not os.path.exists(path):
                return path


class RunFile:
    """An open run file. It is closed when nobody needs it any more, and may be removed before."""

    def __init__(self, path: bytes) -> None:
        self.path = path
        self.name = os.path.basename(path).decode()
        self.reader = RunReader(path)
        weakref.finalize(self, self.reader.close)


class SortedRun:
    """Records of which the first ones are taken as time goes on.

    Args:
        blocks: of records; each need only be valid until the next one is taken.
        held: bytes of them that are in memory.

    Attributes:
        held: how many still are.
    """

    def __init__(self, blocks: Iterable[Buffer], held: int = 0) -> None:
        self._blocks = iter(blocks)
        self.held = held
        self._next = self._take_block()

    @property
    def is_empty(self) -> bool:
        """Whether all records were taken."""
        return self._next is None

    def begins_before(self, border: bytes | None) -> bool:
        """Whether there are records before a key; None: any."""
        return self._next is not None and (border is None or find_key(self._next, border) > 0)

    def take(self, border: bytes | None) -> Iterator[bytes]:
        """Yields the records before a key in blocks, and forgets them; None: all. All blocks must be taken."""
        while self._next is not None:
            end = len(self._next) if border is None else find_key(self._next, border)
            taken = self._next[:end]
            self.held = max(0, self.held - end)
            if end < len(self._next):
                self._next = self._next[end:]
                if taken:
                    yield taken
                return
            self._next = self._take_block()
            yield taken

    def _take_block(self) -> bytes | None:
        for block in self._blocks:
            if made := bytes(block):
                return made
        return None


class RunsInMemory:
    """Takes the runs of a sort buffer in the place of a :class:`mrcore.storage.intermediate.runfile.RunWriter`."""

    def __init__(self) -> None:
        self.runs: list[SortedRun] = []

    def segment(self, partition: int, blocks: Iterable[memoryview | bytes], count: Callable[[], int]) -> None:
        """Keeps a copy of a run's blocks."""
        self.runs.append(run_in_memory(blocks))


class RunsWithin:
    """The same for runs that may need more memory than there is. Then a file takes them, and those before.

    Args:
        memory: bytes that they may take.
        path: of the file. It is removed as soon as it is complete, and stays open until the runs were read: after a
            crash, snapshots and the input have all of it.
    """

    def __init__(self, memory: int, path: bytes) -> None:
        self._memory = memory
        self._path = path
        self._runs: list[tuple[SortedRun, int]] = []
        self._file = contextlib.ExitStack()
        self._writer: RunWriter | None = None

    def segment(self, partition: int, blocks: Iterable[Buffer], count: Callable[[], int]) -> None:
        """Takes a run."""
        if self._writer is None:
            run = run_in_memory(blocks)
            self._runs.append((run, count()))
            if sum(one.held for one, _ in self._runs) <= self._memory:
                return
            self._writer = self._file.enter_context(RunWriter(self._path, 1, kind="states", sync=False))
            for one, records in self._runs:
                self._writer.segment(0, one.take(None), functools.partial(int, records))
            self._runs.clear()
        else:
            self._writer.segment(0, blocks, count)  # type: ignore[arg-type]

    def finish(self) -> list[SortedRun]:
        """Returns the runs."""
        if self._writer is None:
            return [run for run, _ in self._runs if not run.is_empty]
        self._file.close()
        found = [run_of(self._path, segment) for segment in range(self._writer.segments)]
        os.unlink(self._path)
        return found


def run_in_memory(blocks: Iterable[Buffer]) -> SortedRun:
    """Returns a run of copies of blocks."""
    kept = [bytes(block) for block in blocks]
    return SortedRun(kept, sum(map(len, kept)))


def run_of(path: bytes, segment: int) -> SortedRun:
    """Returns a run in a run file. The file may be removed while it is read."""
    reader = RunReader(path)

    def blocks() -> Iterator[bytes | memoryview]:
        with reader:
            yield from reader.blocks(reader.segment(segment))

    return SortedRun(blocks())


def write_run(path: bytes, merge: Merge, kind: str) -> list[SortedRun]:
    """Writes merged records into a new run file. Returns its runs: one, or none if there were no records."""
    with RunWriter(path, 1, kind=kind, sync=False) as writer:
        writer.segment(0, merge, lambda: merge.records_out)
    return [run_of(path, segment) for segment in range(writer.segments)]


def runs_in(path: bytes, count: int) -> list[StateRun]:
    """Returns the segments of a run file as a snapshot names them."""
    return [StateRun(os.path.basename(path).decode(), one) for one in range(count)]
