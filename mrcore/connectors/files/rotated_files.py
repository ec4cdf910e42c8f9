"""Remembers the rotated files of logs for as long as they exist.

This is needed for logs that the user named directly, because no directory or pattern lists their rotated files. A batch
job that reads up to the stream's source offsets reads all of them.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.connectors.files.copies import Match, compare
from mrcore.connectors.files.identity import FileStatus, Key, Position, end_of, status_of
from mrcore.formats.codecs.compressed import has_compressed_suffix
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_SECOND_NS = 1_000_000_000


class RotatedFiles:
    """The end positions of rotated log files. Each takes about 200 bytes.

    Args:
        ends: the result of :meth:`ends` in the previous run.
    """

    def __init__(self, ends: Iterable[Position]) -> None:
        self._ends = {end.file.key: end for end in ends}  # the oldest first

    def add(self, end: Position) -> None:
        """Adds a file that was read to its end. Lists its directory to drop the files that no longer exist."""
        self._ends.pop(end.file.key, None)
        folder = os.path.dirname(end.path)
        siblings = [
            self._ends.pop(key)
            for key, other_end in list(self._ends.items())
            if os.path.dirname(other_end.path) == folder
        ]
        self._ends |= _find(siblings)  # rotation deletes old files when it adds a file
        self._ends[end.file.key] = end

    def ends(self) -> list[Position]:
        """Returns the end positions of the files."""
        return list(self._ends.values())

    def present(self) -> list[Position]:
        """Returns the end positions of the files that still exist, perhaps compressed, and drops the others."""
        self._ends = _find(self._ends.values())
        return self.ends()


def _find(ends: Iterable[Position]) -> dict[Key, Position]:
    """Returns, by file key, the end positions whose files still exist, updated to their current paths."""
    existing: dict[Key, Position] = {}
    folders: dict[bytes, _DirectoryListing] = {}
    for end in ends:
        path = os.path.dirname(end.path)
        if path not in folders:
            folders[path] = _DirectoryListing(path)
        current_end = folders[path].find(end)
        if current_end is not None:
            existing[current_end.file.key] = current_end
    return existing


class _DirectoryListing:
    """A snapshot of the files in a directory."""

    def __init__(self, path: bytes) -> None:
        with reading(path or b"."):
            try:
                names = os.listdir(path or b".")
            except FileNotFoundError:
                names = []
        paths = [os.path.join(path, name) for name in names]
        statuses = [(path, status) for path in paths if (status := status_of(path)) is not None]
        self._files = {status.key: (path, status) for path, status in statuses}
        self._packed: dict[int, list[tuple[bytes, FileStatus]]] = {}  # compressed files, by mtime in seconds
        for path, status in statuses:
            if has_compressed_suffix(path):
                self._packed.setdefault(status.written_ns // _SECOND_NS, []).append((path, status))

    def find(self, end: Position) -> Position | None:
        """Returns an end position updated to the file's current path or its compressed copy; None if neither exists."""
        path, status = self._files.get(end.file.key, (b"", None))
        if status is not None and status.size >= end.offset:
            return msgspec.structs.replace(end, path=path)
        for path, status in self._packed.get(end.written_ns // _SECOND_NS, []):  # compression preserves the mtime
            if compare(path, end) is Match.EQUAL:
                return msgspec.structs.replace(
                    end_of(path, status), written_ns=end.written_ns, number=end.number, header=end.header, log=end.log
                )
        return None
