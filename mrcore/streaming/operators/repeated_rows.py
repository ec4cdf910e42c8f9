"""Streams that leave out events that come again: the ids that they know outlive a restart.

The clock of the rows does the work (:class:`mrcore.kernels.streaming.seen.SeenIds`). Here are its changes, in blocks as
they came. A block is written when it is full, so a snapshot only writes the last one, and names all that have an id
which is still known. After a restart, the same ids are in the table.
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
    """The state of the clocks of a source.

    It is that of the only worker: whoever reads a partition must know its ids, and it may be another worker when the
    partition is found again.

    Args:
        clocks: of the source. All see the same rows.
        within: for how many microseconds an id is known.
        memory: bytes that the ids may take.
        folder: takes what does not fit.
    """

    def __init__(self, clocks: Sequence[Clock], within: int, memory: int, folder: bytes) -> None:
        self._within = within
        self._folder = folder
        self._ids = [clock.seen for clock in clocks if clock.seen is not None]
        for ids in self._ids:
            ids.memory = memory // len(clocks)
            ids.store = functools.partial(map_out, folder=folder)
        self._blocks: list[_Block] = []
        self._last = b"", b""  # the file with the block that is not full, and what is in it
        self._closed = TIME_MIN

    def turn(self, partition: str) -> None:
        """Says which partition is read next."""
        for ids in self._ids:
            ids.turn(partition.encode(errors="surrogateescape"))

    def write_full_blocks(self) -> None:
        """Writes the blocks that the last batch has filled."""
        for block, greatest in self._ids[0].full:
            path = spill_path(self._folder)  # until the snapshot names it
            write_state(path, block)
            self._blocks.append(_Block(path, greatest))
        for ids in self._ids:
            ids.full = []

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the last call."""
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
        """See :class:`mrcore.streaming.operators.base.StatefulOperator`, as for the next method."""
        stem = os.path.splitext(path)[0]
        self._blocks = [one for one in self._blocks if one.greatest + self._within > self._closed]
        for number, block in enumerate(self._blocks):
            if os.path.basename(block.path).startswith(b"999999999999-"):
                name = b"%s-%d.ids" % (stem, number)
                os.rename(block.path, name)
                self._blocks[number] = block._replace(path=name)
        left = self._ids[0].changes_left()
        if left != self._last[1]:
            self._last = b"%s-last.ids" % stem, left
            write_state(*self._last)
        files = [*[one.path for one in self._blocks], *([self._last[0]] if left else [])]
        return [StateRun(os.path.basename(one).decode(), 0) for one in files]

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        block = read_state(path)
        for ids in self._ids:
            greatest = ids.put(block, goes_on=len(block) < BLOCK)
        if len(block) < BLOCK:
            self._last = path, block
        else:
            self._blocks.append(_Block(path, greatest))
