"""Bytes that have no room in memory, but are still looked at: they are in a file without a name, which is mapped."""

from __future__ import annotations

import mmap
import os
import tempfile

from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.mapping import map_read_only

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

SEGMENT_BYTES = 16 << 20
_ALIGNMENT = 64


def map_out(data: Buffer, folder: bytes) -> mmap.mmap:
    """Writes bytes into a file in a folder, and returns them as its mapping. It is gone with that.

    Raises:
        DiskFullError: no space is left.
    """
    with writing(folder), tempfile.TemporaryFile(dir=os.fsdecode(folder)) as file:
        file.write(data)
        file.flush()
        return map_read_only(file.fileno())


class FileBuffers:
    """Allocates writable buffers in mapped files without a name. A file is gone with the last of its buffers.

    Args:
        folder: for the files; empty: the system's temporary directory.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder or tempfile.gettempdirb()
        self._free = memoryview(b"")  # the rest of the last file; small buffers share one

    def allocate(self, size: int) -> memoryview:
        """Returns a buffer. Its disk space is reserved, because a write into a hole of a full disk raises SIGBUS.

        Raises:
            DiskFullError: no space is left.
        """
        if size > SEGMENT_BYTES // 2:
            return self._map(size)
        if size > len(self._free):
            self._free = self._map(SEGMENT_BYTES)
        made = self._free[:size]
        self._free = self._free[size + -size % _ALIGNMENT :]
        return made

    def _map(self, size: int) -> memoryview:
        with writing(self._folder), tempfile.TemporaryFile(dir=os.fsdecode(self._folder)) as file:
            os.posix_fallocate(file.fileno(), 0, size)
            return memoryview(mmap.mmap(file.fileno(), size))
