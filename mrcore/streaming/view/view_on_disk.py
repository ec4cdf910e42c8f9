"""Spills a view's blocks to anonymous temporary files, and reads them back on demand.

The oldest windows are spilled first, because most queries are for recent windows. A lookup reads the key's whole block,
and the last block read is cached.
"""

from __future__ import annotations

import os
import tempfile
from array import array

from mrcore.storage.filesystem.files import reading, writing
from mrcore.streaming.view.view_blocks import Block

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.streaming.view.view_rows import RowText

FILE_BYTES = 64 << 20
"""The approximate size of a spill file. Its disk space is freed once none of its blocks is referenced."""
STORED_BYTES = 400
"""The approximate memory used by a spilled block, not counting its first and last key."""


class _File:
    """An anonymous spill file, which is closed when its last block is garbage-collected."""

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self.size = 0
        with writing(folder):
            self._file = tempfile.TemporaryFile(dir=os.fsdecode(folder))  # noqa: SIM115 - see __del__()

    def append(self, text: bytes) -> int:
        """Appends text, and returns its offset."""
        with writing(self._folder):
            self._file.write(text)
            self._file.flush()
        self.size += len(text)
        return self.size - len(text)

    def read(self, at: int, size: int) -> bytes:
        with reading(self._folder):
            return os.pread(self._file.fileno(), size, at)

    def __del__(self) -> None:
        if hasattr(self, "_file"):
            self._file.close()


class StoredBlock(Block):
    """A block whose rows are on disk."""

    __slots__ = ("_at", "_file", "_size", "_store")

    @property
    def size(self) -> int:
        """The size of the text in bytes."""
        return self._size

    def __init__(self, block: Block, store: BlockStore, file: _File) -> None:
        text = block.text
        self._store = store
        self._file = file
        self._count = len(block)
        self._size = len(text)
        self._at = file.append(text)
        self.first = block.first
        self.last = block.last
        self.is_new = block.is_new
        self.least_end = block.least_end
        self.end = block.end
        self.since = block.since
        self._ends = None if self.least_end == self.end else array("q", sorted(block.ends()))
        self.held = _memory_when_spilled(block)

    @property
    def text(self) -> bytes:
        """The CSV lines of the unexpired rows."""
        none_expired = self._ends is None or len(self._ends) == len(self)
        return self.read() if none_expired else self._store.load(self).text

    def read(self) -> bytes:
        """Returns the text as it was spilled, including rows that have expired since."""
        return self._file.read(self._at, self._size)

    def get(self, key: bytes) -> bytes | None:
        """Returns the row of a key, or None if it is absent or has expired."""
        return self._store.load(self).get(key)

    def rows(self, start: bytes | None = None, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yields (key, row) for the unexpired rows with keys in ``[start, stop)``."""
        return self._store.load(self).rows(start, stop)

    def ends(self) -> list[int]:
        """Returns the end of each row's window."""
        return self._store.load(self).ends()


class BlockStore:
    """Spills blocks to disk, and loads them again.

    Args:
        folder: the directory for spill files.
        rows: parses text into blocks. It must not be shared, because other threads use it to answer queries.
    """

    def __init__(self, folder: bytes, rows: RowText) -> None:
        self._folder = folder
        self._rows = rows
        self._file: _File | None = None
        self._last: tuple[StoredBlock, Block] | None = None

    def put(self, block: Block) -> Block:
        """Spills a block and returns its replacement, or returns the block itself if that would save no memory."""
        if isinstance(block, StoredBlock) or block.held <= _memory_when_spilled(block):
            return block
        if self._file is None or self._file.size >= FILE_BYTES:
            self._file = _File(self._folder)
        return StoredBlock(block, self, self._file)

    def read(self, text: bytes) -> list[Block] | None:
        """Parses CSV lines into blocks, or returns None if they are not window rows in key order."""
        return self._rows.blocks(text, has_head=False)

    def load(self, stored: StoredBlock) -> Block:
        """Returns a spilled block as an in-memory block, caching the most recent one."""
        if self._last is None or self._last[0] is not stored:
            self._last = stored, self._rows.block(stored.read())
        self._last[1].forget(stored.since)
        return self._last[1]


def _memory_when_spilled(block: Block) -> int:
    """Returns the bytes of memory that a block uses once its text is on disk."""
    return STORED_BYTES + len(block.first) + len(block.last) + block.ends_held
