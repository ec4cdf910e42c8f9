"""Keeps the right rows of one join key in a temporary file, if they exceed their share of the memory.

They are read again for each left row. That keeps the order of the rows, and reads no more than the join writes.
"""

from __future__ import annotations

import contextlib
import os
from typing import Any

from mrcore.engine.value_pickles import dumps, loads

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.storage.intermediate.runfile import RunReader, RunWriter

HELD_SHARE = 16  # of a reduce task's memory, for the right rows of a key
BLOCK_ROWS = 16  # of Python rows
# objects take about so many times their pickle, and so much more for each row
OBJECT_FACTOR = 3
ROW_BYTES = 512


class SpilledRows:
    """Blocks that are all added first, and then read any number of times; a context manager that removes the file."""

    def __init__(self, path: bytes, disk: DiskBudget | None) -> None:
        self._path = path
        self._disk = disk
        self._writer: RunWriter | None = None
        self._reader: RunReader | None = None
        self._records = 0

    def add(self, block: bytes, records: int) -> None:
        """Appends a block of so many records."""
        from mrcore.storage.intermediate.runfile import RunWriter

        if self._writer is None:
            self._writer = RunWriter(self._path, 1, kind="values", sync=False, disk=self._disk)
            self._records = 0
            self._writer.begin()
        self._writer.block(block)
        self._records += records

    def blocks(self) -> Iterator[bytes | memoryview]:
        """Returns the blocks from the first on."""
        from mrcore.storage.intermediate.runfile import RunReader

        assert self._writer is not None
        if self._reader is None:
            # it removes the file if it fails
            writer = self._writer
            self._writer = None
            with writer:
                writer.end(0, self._records)
            self._writer = writer
            self._reader = RunReader(self._path)
        return self._reader.blocks(self._reader.segment(0))

    def clear(self) -> None:
        """Removes the file."""
        writer = self._writer
        reader = self._reader
        self._writer = None
        self._reader = None
        if writer is not None and reader is None:
            writer.abandon()
        elif writer is not None and reader is not None:
            reader.close()
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self._path)
            if self._disk is not None:
                self._disk.give(writer.size)

    def __enter__(self) -> SpilledRows:
        return self

    def __exit__(self, *error: object) -> None:
        self.clear()


class HeldRows:
    """The same for the rows of Python functions. It measures a list of them as it grows, and spills it if necessary."""

    def __init__(self, spill: SpilledRows, bytes_max: int) -> None:
        self._spill = spill
        self._bytes_max = bytes_max
        self._bytes = 0
        self.is_spilled = False

    def measure(self, rows: list[Any]) -> None:
        """Takes a list that has grown by ``BLOCK_ROWS`` rows. It may move all of them to the file."""
        if not self.is_spilled:
            self._bytes += OBJECT_FACTOR * len(dumps(rows[-BLOCK_ROWS:])) + ROW_BYTES * BLOCK_ROWS
            self.is_spilled = self._bytes > self._bytes_max
        if self.is_spilled:
            for first in range(0, len(rows), BLOCK_ROWS):
                self._spill.add(dumps(rows[first : first + BLOCK_ROWS]), 1)
            rows.clear()

    def before(self, rows: list[Any]) -> Iterator[Any]:
        """Yields the rows in the file, and then those of the list."""
        for block in self._spill.blocks():
            yield from loads(bytes(block))
        yield from rows

    def clear(self) -> None:
        """Forgets the rows."""
        self._spill.clear()
        self._bytes = 0
        self.is_spilled = False


class HoldsRows:
    """A step of a program that holds rows. A reduce task sets ``held``; otherwise all rows stay in memory."""

    held: HeldRows | None = None
