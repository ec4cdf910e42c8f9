"""The spill file for selecting a quantile from a group whose values do not fit in memory.

The selection algorithm is in ``csrc/aggregates/mr_select.h``.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.storage.intermediate.budget import DiskBudget

BLOCK_BYTES = 256 << 10  # the maximum size of a block of spilled values


class SpilledValues:
    """A temporary file that is written once in chunks, and then read any number of times in the same chunks.

    It is stored as a run file, so it has checksums and counts against the disk budget. The caller must close it.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None, progress: Callable[[int], None]) -> None:
        self._path = path
        self._disk = disk
        self._progress = progress
        self._writing = contextlib.ExitStack()
        self._reading = contextlib.ExitStack()
        self._writer: RunWriter
        self._reader: RunReader | None = None
        self._blocks: Iterator[bytes | memoryview]

    def write(self, piece: memoryview, is_first: bool) -> None:
        """Appends ``piece`` to the file. If ``is_first``, discards the previous content first."""
        if is_first:
            self.close()
            self._writer = RunWriter(self._path, 1, kind="values", sync=False, disk=self._disk, compress=False)
            self._writing.enter_context(self._writer).begin()
            self._reading.callback(self._remove)
        for start in range(0, len(piece), BLOCK_BYTES):
            self._writer.block(piece[start : start + BLOCK_BYTES])
        self._progress(0)

    def read(self, piece: memoryview, is_first: bool) -> None:
        """Fills ``piece`` with the next bytes of the file. If ``is_first``, rewinds to the start first."""
        if self._reader is None:
            self._writer.end(0, 1)
            self._writing.close()
            self._reader = self._reading.enter_context(RunReader(self._path))
        if is_first:
            self._blocks = self._reader.blocks(self._reader.segment(0))
        for start in range(0, len(piece), BLOCK_BYTES):
            piece[start : start + BLOCK_BYTES] = next(self._blocks)
        self._progress(0)

    def close(self) -> None:
        """Removes the file."""
        self._reader = None
        with self._reading:
            self._writing.close()

    def _remove(self) -> None:
        """Deletes the file, and returns its size to the disk budget."""
        with contextlib.suppress(FileNotFoundError):  # a writer that fails removes its file
            os.unlink(self._path)
            if self._disk is not None:
                self._disk.give(self._writer.size)
