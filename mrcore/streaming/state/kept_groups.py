"""Groups of which readers have seen rows that may change: sorted runs, of which a part is read again whenever it does.

A run is a row of chunks, each with its first key. So nobody reads more than the windows that have changed. What does
not fit in memory goes to files that have no name once they are written: after a crash, snapshots and the input have it.
"""

from __future__ import annotations

import functools
import itertools
import os
from bisect import bisect_right
from typing import NamedTuple

from mrcore.kernels.shuffle.merge import Merge, find_key, first_key
from mrcore.storage.intermediate.run_footer import Segment
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter
from mrcore.streaming.state.sorted_runs import RunFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.kernels.groupby.grouping import States

RUNS_MAX = 8
"""Most runs in memory, and most in files. More are merged into one."""
CHUNK_BYTES = 1 << 20  # about, of a chunk in a file


class _Chunk(NamedTuple):
    """Some records, in memory or in a file."""

    start: bytes
    records: bytes = b""
    file: RunFile | None = None
    segment: Segment | None = None

    def blocks(self) -> Iterator[bytes]:
        if self.file is None or self.segment is None:
            yield self.records
        else:
            yield from map(bytes, self.file.reader.blocks(self.segment))


class KeptGroups:
    """Groups by the bounds of their windows and their keys.

    Args:
        memory: bytes that they may hold.
        path: of a file that is being written.
    """

    def __init__(self, states: States, memory: int, path: bytes) -> None:
        self._states = states
        self._memory = memory
        self._path = path
        self._held: list[list[_Chunk]] = []
        self._filed: list[list[_Chunk]] = []
        self._border = b""

    @property
    def is_empty(self) -> bool:
        """Whether there are no groups."""
        return not self._held and not self._filed

    @property
    def start(self) -> bytes:
        """The first key, or one before it."""
        return min([run[0].start for run in (*self._held, *self._filed)], default=b"")

    def add(self, blocks: Iterable[Buffer]) -> None:
        """Adds groups, sorted by key. If they were there before, both are parts of them."""
        run = list[_Chunk]()
        left = filter(None, map(bytes, blocks))
        room = self._memory - sum(len(chunk.records) for one in self._held for chunk in one)
        for block in left:
            run.append(_Chunk(first_key(block), block))
            room -= len(block)
            if room < 0:
                self._file(itertools.chain([chunk.records for chunk in run], left))
                return
        if run:
            self._held.append(run)
        if len(self._held) > RUNS_MAX:
            runs = [self._read(run, b"", None) for run in self._held]
            self._held = []
            self.add([bytes(block) for block in self._merge(runs)])

    def read(self, low: bytes, high: bytes | None) -> list[Iterator[bytes]]:
        """Returns runs of the records from a key on, and before another one; None: up to the last."""
        low = max(low, self._border)
        return [self._read(run, low, high) for run in (*self._filed, *self._held)]

    def behind(self, key: bytes | None) -> KeptGroups:
        """Returns the groups from a key on, as others; None: there are none."""
        found = KeptGroups(self._states, self._memory, self._path)
        if key is not None:
            found.add(self._merge(self.read(key, None)))
        return found

    def forget(self, border: bytes | None) -> None:
        """Forgets all groups before a key; None: all."""
        if border is None:
            self._held = []
            self._filed = []
            return
        self._border = max(self._border, border)
        for runs in (self._held, self._filed):
            for run in runs:
                del run[: max(0, bisect_right(run, border, key=lambda chunk: chunk.start) - 1)]
            runs[:] = [run for run in runs if len(run) > 1 or any(self._read(run, border, None))]

    def _read(self, run: list[_Chunk], low: bytes, high: bytes | None) -> Iterator[bytes]:
        first = max(0, bisect_right(run, low, key=lambda chunk: chunk.start) - 1)
        for chunk in run[first:]:
            if high is not None and chunk.start >= high:
                return
            for block in chunk.blocks():
                begin = find_key(block, low) if chunk.start < low else 0
                if begin < (end := len(block) if high is None else find_key(block, high)):
                    yield block[begin:end]

    def _file(self, new: Iterator[bytes]) -> None:
        """Moves a new run and those in memory into a file, with those in files if these are many."""
        kept = self._filed if len(self._filed) < RUNS_MAX else []
        runs = [self._read(run, self._border, None) for run in (*self._held, *([] if kept else self._filed))]
        starts = list[bytes]()
        merge = self._merge([*runs, new])
        written = 0
        with RunWriter(self._path, 1, kind="states", sync=False) as writer:
            for chunk in _chunks(merge):
                before = written
                written = merge.records_out
                writer.segment(0, chunk, functools.partial(int, written - before))
                starts.append(first_key(chunk[0]))
        file = RunFile(self._path)
        os.unlink(self._path)
        made = [_Chunk(start, b"", file, file.reader.segment(number)) for number, start in enumerate(starts)]
        self._held = []
        self._filed = [*kept, made]

    def _merge(self, runs: list[Iterator[bytes]]) -> Merge:
        return Merge(runs, "records", room=BLOCK_SIZE, kind="states", states=self._states)


def _chunks(blocks: Iterable[Buffer]) -> Iterator[list[bytes]]:
    """Yields blocks, some at a time."""
    chunk = list[bytes]()
    size = 0
    for block in map(bytes, blocks):
        chunk.append(block)
        size += len(block)
        if size >= CHUNK_BYTES:
            yield chunk
            chunk = []
            size = 0
    if chunk:
        yield chunk
