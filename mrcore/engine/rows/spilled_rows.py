"""Spills the right rows of one join key to a temporary file if they exceed their share of the memory budget.

The file is read again for each left row. This preserves the row order, and reads no more than the join writes.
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

HELD_SHARE = 16  # the right rows of one key may use 1/16 of a reduce task's memory
BLOCK_ROWS = 16  # the number of Python rows that are pickled together
# The memory of Python rows is estimated as OBJECT_FACTOR times their pickled size, plus ROW_BYTES per row.
OBJECT_FACTOR = 3
ROW_BYTES = 512


class SpilledRows:
    """A spill file whose blocks are all written first, and can then be read any number of times.

    As a context manager, it removes the file on exit.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None) -> None:
        self._path = path
        self._disk = disk
        self._writer: RunWriter | None = None
        self._reader: RunReader | None = None
        self._records = 0

    def add(self, block: bytes, records: int) -> None:
        """Appends a block that contains ``records`` records."""
        from mrcore.storage.intermediate.runfile import RunWriter

        if self._writer is None:
            self._writer = RunWriter(self._path, 1, kind="values", sync=False, disk=self._disk)
            self._records = 0
            self._writer.begin()
        self._writer.block(block)
        self._records += records

    def blocks(self) -> Iterator[bytes | memoryview]:
        """Returns an iterator over all blocks. The first call finishes writing the file."""
        from mrcore.storage.intermediate.runfile import RunReader

        assert self._writer is not None
        if self._reader is None:
            # Detach the writer while it finishes: on failure it removes the file itself, and clear() must not.
            writer = self._writer
            self._writer = None
            with writer:
                writer.end(0, self._records)
            self._writer = writer
            self._reader = RunReader(self._path)
        return self._reader.blocks(self._reader.segment(0))

    def clear(self) -> None:
        """Removes the file and releases its share of the disk budget."""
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
    """Tracks the size of a growing list of Python rows with one join key, and spills it above ``bytes_max``."""

    def __init__(self, spill: SpilledRows, bytes_max: int) -> None:
        self._spill = spill
        self._bytes_max = bytes_max
        self._bytes = 0
        self.is_spilled = False

    def measure(self, rows: list[Any]) -> None:
        """Accounts for the last ``BLOCK_ROWS`` rows of the list. Once over budget, moves all its rows to the file."""
        if not self.is_spilled:
            self._bytes += OBJECT_FACTOR * len(dumps(rows[-BLOCK_ROWS:])) + ROW_BYTES * BLOCK_ROWS
            self.is_spilled = self._bytes > self._bytes_max
        if self.is_spilled:
            for first in range(0, len(rows), BLOCK_ROWS):
                self._spill.add(dumps(rows[first : first + BLOCK_ROWS]), 1)
            rows.clear()

    def before(self, rows: list[Any]) -> Iterator[Any]:
        """Yields the spilled rows, followed by the in-memory ``rows``."""
        for block in self._spill.blocks():
            yield from loads(bytes(block))
        yield from rows

    def clear(self) -> None:
        """Discards the spilled rows and resets the size estimate."""
        self._spill.clear()
        self._bytes = 0
        self.is_spilled = False


class HoldsRows:
    """A mixin for program steps that buffer rows. They can spill only if the reduce task sets ``held``."""

    held: HeldRows | None = None
