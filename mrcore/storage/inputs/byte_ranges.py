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
        """Fills a buffer with the bytes at an offset, and returns their number."""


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
        """See :meth:`ByteRanges.read`."""
        return read_fully(self._fd, size, offset)

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """See :meth:`ByteRanges.read_into`."""
        done = os.preadv(self._fd, [buffer], offset)
        while done < len(buffer) and (more := os.preadv(self._fd, [buffer[done:]], offset + done)):
            done += more
        return done


class ObjectRanges:
    """The :class:`ByteRanges` of a descriptor that stands for an object."""

    def __init__(self, fd: int, size: int, version: Hashable) -> None:
        self._fd = fd
        self.size = size
        self.version = version

    def read(self, offset: int, size: int) -> bytes:
        """See :meth:`ByteRanges.read`."""
        return read_at(self._fd, size, offset)

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """See :meth:`ByteRanges.read_into`."""
        done = 0
        while more := read_into(self._fd, buffer[done:], offset + done):
            done += more
        return done


def ranges_of(fd: int) -> ByteRanges:
    """Returns the bytes of a descriptor from :func:`mrcore.storage.inputs.mapped.open_input`: a local file or an
    object.
    """
    return FileRanges(fd) if (one := object_of(fd)) is None else ObjectRanges(fd, one.size, one)
