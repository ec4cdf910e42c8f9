"""Checkpoints the event ids that ``distinct(within=)`` has seen, so that they survive a restart.

The event-time clock does the deduplication (:class:`mrcore.kernels.streaming.seen.SeenIds`). This module stores its
changes as a log of blocks. Each block is written when it is full, so a checkpoint writes only the last block, and lists
all blocks that still contain an unexpired id. A restart rebuilds the same table from them.
"""

from __future__ import annotations

import functools
import os
from typing import NamedTuple

from mrcore.kernels.streaming.seen import BLOCK
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.filesystem.mapped_out import map_out
from mrcore.streaming.state.sorted_runs import spill_path
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.kernels.streaming.windows import Clock

ENDING = ".ids"


class _Block(NamedTuple):
    """A full block of ids in a file, and the greatest time in it."""

    path: bytes
    greatest: int


class KnownIds:
    """The checkpointed ids that a source's clocks use to drop repeated events.

    This requires a single worker: the reader of a partition needs its ids, and with several workers a rediscovered
    partition could be assigned to a different one.

    Args:
        clocks: the source's event-time clocks, which all see the same rows.
        within: the microseconds for which an id is remembered.
        memory: the memory budget for the ids, in bytes.
        folder: the spill directory.
    """

    def __init__(self, clocks: Sequence[Clock], within: int, memory: int, folder: bytes) -> None:
        self._within = within
        self._folder = folder
        self._ids = [clock.seen for clock in clocks if clock.seen is not None]
        for ids in self._ids:
            ids.memory = memory // len(clocks)
            ids.store = functools.partial(map_out, folder=folder)
        self._blocks: list[_Block] = []
        self._last = b"", b""  # the path and the contents of the last partial block written
        self._closed = TIME_MIN

    def switch_partition(self, partition: str) -> None:
        """Selects the partition that is read next."""
        for ids in self._ids:
            ids.turn(partition.encode(errors="surrogateescape"))

    def write_full_blocks(self) -> None:
        """Writes the blocks that the last batch has filled."""
        for block, greatest in self._ids[0].full:
            path = spill_path(self._folder)  # a temporary name until the next checkpoint
            write_state(path, block)
            self._blocks.append(_Block(path, greatest))
        for ids in self._ids:
            ids.full = []

    def counters(self) -> dict[str, int]:
        """Returns the counts of late and repeated rows since the last call."""
        counts = {"rows_late": self._ids[0].late, "rows_repeated": self._ids[0].repeated}
        for ids in self._ids:
            ids.late = 0
            ids.repeated = 0
        return counts

    def forget(self, watermark: int) -> None:
        """Forgets the ids that no row after a watermark can repeat."""
        self._closed = watermark
        for ids in self._ids:
            ids.forget(watermark)

    def write(self, path: bytes) -> list[StateRun]:
        """Writes the partial block, gives new full blocks permanent names, and returns all unexpired blocks."""
        stem = os.path.splitext(path)[0]
        self._blocks = [block for block in self._blocks if block.greatest + self._within > self._closed]
        for number, block in enumerate(self._blocks):
            if os.path.basename(block.path).startswith(b"999999999999-"):
                name = b"%s-%d.ids" % (stem, number)
                os.rename(block.path, name)
                self._blocks[number] = block._replace(path=name)
        partial_block = self._ids[0].changes_left()
        if partial_block != self._last[1]:
            self._last = b"%s-last.ids" % stem, partial_block
            write_state(*self._last)
        files = [*[block.path for block in self._blocks], *([self._last[0]] if partial_block else [])]
        return [StateRun(os.path.basename(file).decode(), 0) for file in files]

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        block = read_state(path)
        for ids in self._ids:
            greatest = ids.put(block, goes_on=len(block) < BLOCK)
        if len(block) < BLOCK:
            self._last = path, block
        else:
            self._blocks.append(_Block(path, greatest))
