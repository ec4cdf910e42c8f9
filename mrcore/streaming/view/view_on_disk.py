"""Blocks of a view that do not fit its memory: their text is in files without names, and is read when somebody asks.

The windows that ended first go there first, because most questions are about the last ones. To answer one for a key,
its block is read again as a whole; the last one that was read stays in memory.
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
"""About how much a file has. Its place on the disk is free when nobody wants any of its blocks."""
STORED_BYTES = 400
"""About what a block takes in memory whose text is on disk, beside its first and its last key."""


class _File:
    """A file without a name, which goes with the last block that is in it."""

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self.size = 0
        with writing(folder):
            self._file = tempfile.TemporaryFile(dir=os.fsdecode(folder))  # noqa: SIM115 - see __del__()

    def append(self, text: bytes) -> int:
        """Appends a text, and returns where it is."""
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
        """Bytes of the text."""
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
        self.held = _bytes_of(block)

    @property
    def text(self) -> bytes:
        """The lines of the rows."""
        is_whole = self._ends is None or len(self._ends) == len(self)
        return self.read() if is_whole else self._store.load(self).text

    def read(self) -> bytes:
        """Returns the text that went to disk."""
        return self._file.read(self._at, self._size)

    def get(self, key: bytes) -> bytes | None:
        """Returns the row of a key."""
        return self._store.load(self).get(key)

    def rows(self, start: bytes | None = None, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yields keys and rows from one key on, up to another one without it."""
        return self._store.load(self).rows(start, stop)

    def ends(self) -> list[int]:
        """Returns the end of each row's window."""
        return self._store.load(self).ends()


class BlockStore:
    """Takes blocks to disk.

    Args:
        folder: for the files.
        rows: makes blocks of text. Nobody else may use it, because several threads may ask a view.
    """

    def __init__(self, folder: bytes, rows: RowText) -> None:
        self._folder = folder
        self._rows = rows
        self._file: _File | None = None
        self._last: tuple[StoredBlock, Block] | None = None

    def put(self, block: Block) -> Block:
        """Returns what takes the place of a block; that is itself if it would not take less memory."""
        if isinstance(block, StoredBlock) or block.held <= _bytes_of(block):
            return block
        if self._file is None or self._file.size >= FILE_BYTES:
            self._file = _File(self._folder)
        return StoredBlock(block, self, self._file)

    def read(self, text: bytes) -> list[Block] | None:
        """Returns rows in blocks; see :meth:`mrcore.streaming.view.view_rows.RowText.blocks`."""
        return self._rows.blocks(text, has_head=False)

    def load(self, stored: StoredBlock) -> Block:
        """Returns the block as it was."""
        if self._last is None or self._last[0] is not stored:
            self._last = stored, self._rows.block(stored.read())
        self._last[1].forget(stored.since)
        return self._last[1]


def _bytes_of(block: Block) -> int:
    """Returns what a block takes in memory when its text is on disk."""
    return STORED_BYTES + len(block.first) + len(block.last) + block.ends_held
