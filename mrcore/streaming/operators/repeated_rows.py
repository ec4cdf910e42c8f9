"""Streams that leave out events that come again: the ids that they know outlive a restart.

The clock of the rows does the work (:class:`mrcore.kernels.streaming.seen.SeenIds`). Here are its changes, in blocks as
they came. A block is written when it is full, so a snapshot only writes the last one, and names all that have an id
which is still known. After a restart, the same ids are in the table.
"""

from __future__ import annotations

import functools
import os
from typing import Any, NamedTuple

from mrcore.kernels.streaming.seen import BLOCK
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.filesystem.mapped_out import map_out
from mrcore.streaming.operators.base import Wrapper
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.kernels.streaming.windows import Clock
    from mrcore.streaming.operators.base import Operator

ENDING = ".ids"


class _Block(NamedTuple):
    """A full block of ids in a file, and the greatest time in it."""

    path: bytes
    greatest: int


class WithoutRepeats(Wrapper):
    """An operator around another one, whose clocks leave out events that come again.

    It is that of the only worker: whoever reads a partition must know its ids, and it may be another worker when the
    partition is found again.

    Args:
        operator: the other one.
        clocks: of its rows. If there are two, both see the same rows.
        within: for how many microseconds an id is known.
        memory: bytes that the ids may take.
        folder: takes what does not fit.
    """

    def __init__(self, operator: Operator, clocks: Sequence[Clock], within: int, memory: int, folder: bytes) -> None:
        super().__init__(operator)
        self._clocks, self._within, self._folder = clocks, within, folder
        self._ids = [clock.seen for clock in clocks if clock.seen is not None]
        for ids in self._ids:
            ids.memory, ids.store = memory // len(clocks), functools.partial(map_out, folder=folder)
        self._blocks: list[_Block] = []
        self._last = b"", b""  # the file with the block that is not full, and what is in it
        self._closed, self._written = TIME_MIN, 0

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other methods."""
        return self._clocks[0].state

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        for clock in self._clocks:
            clock.state = times

    @property
    def source(self) -> str:
        return self._operator.source

    @source.setter
    def source(self, source: str) -> None:
        self._operator.source = source
        for ids in self._ids:
            ids.turn(source.encode(errors="surrogateescape"))

    @property
    def watermark(self) -> int:
        return self._clocks[0].watermark

    def take(self, batch: Any, partition: int, first: int) -> None:
        self._operator.take(batch, partition, first)
        for block, greatest in self._ids[0].full:
            self._written += 1  # the name is that of an epoch which never comes, until the snapshot
            path = os.path.join(self._folder, b"999999999999-%d-%d.ids" % (os.getpid(), self._written))
            write_state(path, block)
            self._blocks.append(_Block(path, greatest))
        for ids in self._ids:
            ids.full = []

    def counters(self) -> dict[str, int]:
        found = {"rows_late": self._ids[0].late, "rows_repeated": self._ids[0].repeated}
        for ids in self._ids:
            ids.late = ids.repeated = 0
        for name, count in self._operator.counters().items():
            found[name] = found.get(name, 0) + count
        return {name: count for name, count in found.items() if count}

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        self._closed = watermark
        for ids in self._ids:
            ids.forget(watermark)
        return self._operator.close(watermark, is_early=is_early)

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        yield from self._write_ids(os.path.splitext(path)[0])  # in the first slice, because no rows may come before
        yield from self._operator.write(path)

    def _write_ids(self, stem: bytes) -> list[StateRun]:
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
        if not path.endswith(ENDING.encode()):
            self._operator.restore(path, segment, watermark)
            return
        block = read_state(path)
        for ids in self._ids:
            greatest = ids.put(block, goes_on=len(block) < BLOCK)
        if len(block) < BLOCK:
            self._last = path, block
        else:
            self._blocks.append(_Block(path, greatest))
