"""Lets a stream follow more files than a process may have open."""

from __future__ import annotations

from mrcore import resources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.files.open_file import OpenFile


class DescriptorPool:
    """Limits the number of open files by closing the least recently read file.

    Args:
        max_open: the limit on open files; by default three quarters of the descriptors that the process can still
            open.
    """

    def __init__(self, max_open: int | None = None) -> None:
        self._capacity = max_open or max(1, (resources.descriptors() - len(resources.open_files())) * 3 // 4)
        self._files: dict[OpenFile, None] = {}

    def use(self, file: OpenFile) -> None:
        """Marks a file as most recently used. If the pool is full, closes the least recently used descriptor."""
        self._files.pop(file, None)
        if len(self._files) >= self._capacity:
            next(iter(self._files)).release_descriptor()
        self._files[file] = None

    def forget(self, file: OpenFile) -> None:
        """Removes a file whose descriptor is closed from the pool."""
        self._files.pop(file, None)
