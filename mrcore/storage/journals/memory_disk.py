"""A directory in memory, for the journal of a job whose files are gone anyway when its process ends."""

from __future__ import annotations


class MemoryFile:
    """A file in memory."""

    def __init__(self) -> None:
        self._data = bytearray()

    def size(self) -> int:
        """Returns the size of the file in bytes."""
        return len(self._data)

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes starting at ``offset``, or fewer at the end of the file."""
        return bytes(self._data[offset : offset + size])

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at ``offset``."""
        if data and offset > len(self._data):
            self._data += bytes(offset - len(self._data))
        self._data[offset : offset + len(data)] = data

    def truncate(self, size: int) -> None:
        """Truncates the file to ``size`` bytes."""
        del self._data[size:]

    def sync(self) -> None:
        """Does nothing, because nothing is durable here."""

    def close(self) -> None:
        """Does nothing: the directory keeps the file."""


class MemoryDisk:
    """A :class:`mrcore.storage.journals.disk.Disk` in the memory of one process."""

    path = b"memory"

    def __init__(self) -> None:
        self._files: dict[str, MemoryFile] = {}

    def lock(self) -> None:
        """Does nothing, because no other process can see the directory."""

    def names(self) -> list[str]:
        """Returns the names of the files."""
        return list(self._files)

    def open(self, name: str) -> MemoryFile:
        """Returns the file with this name, creating it if it does not exist."""
        return self._files.setdefault(name, MemoryFile())

    def rename(self, source: str, target: str) -> None:
        """Renames a file, replacing any existing target."""
        self._files[target] = self._files.pop(source)

    def unlink(self, name: str) -> None:
        """Removes a file."""
        del self._files[name]

    def sync_directory(self) -> None:
        """Does nothing, because nothing is durable here."""

    def close(self) -> None:
        """Does nothing: the files are freed with this object."""
