"""Lets a stream follow more files than a process may have open."""

from __future__ import annotations

from mrcore import resources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.files.open_file import OpenFile


class Descriptors:
    """Lets the files that were read last keep their descriptors.

    Args:
        most: how many there may be; by default three quarters of those that the process may still open.
    """

    def __init__(self, most: int | None = None) -> None:
        self._most = most or max(1, (resources.descriptors() - len(resources.open_files())) * 3 // 4)
        self._files: dict[OpenFile, None] = {}

    def use(self, file: OpenFile) -> None:
        """Says that a file is read. Another one may lose its descriptor for that."""
        self._files.pop(file, None)
        if len(self._files) >= self._most:
            next(iter(self._files)).rest()
        self._files[file] = None

    def forget(self, file: OpenFile) -> None:
        """Says that a file has no descriptor any more."""
        self._files.pop(file, None)
