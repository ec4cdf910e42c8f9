"""Random access to the bytes of an input, for readers that need only some ranges of it."""

from __future__ import annotations

import os
from typing import Protocol

from mrcore.storage.filesystem.files import read_fully
from mrcore.storage.inputs.mapped import state_of
from mrcore.storage.inputs.remote_files import object_of, read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Hashable


class ByteRanges(Protocol):
    """An input of a known size. Reads return fewer bytes than requested only at its end, and raise ``OSError``.

    Attributes:
        version: equal only for inputs with the same bytes; the key under which their metadata is cached.
    """

    size: int
    version: Hashable

    def read(self, offset: int, size: int) -> bytes:
        """Returns the bytes at an offset."""

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """Fills a buffer with the bytes at an offset, and returns the number of bytes read."""


class FileRanges:
    """The :class:`ByteRanges` of a local file, which the caller closes.

    It uses ``pread``. With a mapping, every decoder would have to survive SIGBUS if the file is truncated.
    """

    def __init__(self, fd: int) -> None:
        state = state_of(os.fstat(fd))
        self._fd = fd
        self.size = state.size
        self.version: Hashable = state

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes at an offset, or fewer at the end of the file."""
        return read_fully(self._fd, size, offset)

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """Fills a buffer with the bytes at an offset, and returns the number of bytes read."""
        filled = os.preadv(self._fd, [buffer], offset)
        while filled < len(buffer) and (count := os.preadv(self._fd, [buffer[filled:]], offset + filled)):
            filled += count
        return filled


class ObjectRanges:
    """The :class:`ByteRanges` of an object in an object store, read through its placeholder descriptor."""

    def __init__(self, fd: int, size: int, version: Hashable) -> None:
        self._fd = fd
        self.size = size
        self.version = version

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes at an offset, or fewer at the end of the object."""
        return read_at(self._fd, size, offset)

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """Fills a buffer with the bytes at an offset, and returns the number of bytes read."""
        filled = 0
        while count := read_into(self._fd, buffer[filled:], offset + filled):
            filled += count
        return filled


def ranges_of(fd: int) -> ByteRanges:
    """Returns a range reader for a file or object opened by :func:`mrcore.storage.inputs.mapped.open_input`."""
    return (
        FileRanges(fd)
        if (stored_object := object_of(fd)) is None
        else ObjectRanges(fd, stored_object.size, stored_object)
    )
