"""Remembers the files that logs were rotated into, as long as they are there.

It is for logs that the user has named: no folder or pattern lists what they become. A batch job up to a cut of the
stream reads them all.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.connectors.files.copies import Match, compare
from mrcore.connectors.files.identity import FileStatus, Key, Position, end_of, status_of
from mrcore.formats.codecs.compressed import has_packed_name
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_SECOND_NS = 1_000_000_000


class RotatedFiles:
    """Knows where they ended. Each takes some 200 bytes.

    Args:
        ends: what :meth:`ends` returned in the program's last life.
    """

    def __init__(self, ends: Iterable[Position]) -> None:
        self._ends = {one.file.key: one for one in ends}  # the oldest first

    def add(self, end: Position) -> None:
        """Adds a file that was read to its end. Cost: a look at the names in its folder."""
        self._ends.pop(end.file.key, None)
        folder = os.path.dirname(end.path)
        beside = [self._ends.pop(key) for key, one in list(self._ends.items()) if os.path.dirname(one.path) == folder]
        self._ends |= _find(beside)  # rotation deletes old files when a new one comes
        self._ends[end.file.key] = end

    def ends(self) -> list[Position]:
        """Returns where the files ended."""
        return list(self._ends.values())

    def present(self) -> list[Position]:
        """Returns where the files end that are there, or their compressed copies, and forgets the others."""
        self._ends = _find(self._ends.values())
        return self.ends()


def _find(ends: Iterable[Position]) -> dict[Key, Position]:
    """Returns those ends whose files are there, under their present names."""
    found: dict[Key, Position] = {}
    folders: dict[bytes, _Folder] = {}
    for end in ends:
        path = os.path.dirname(end.path)
        if path not in folders:
            folders[path] = _Folder(path)
        here = folders[path].find(end)
        if here is not None:
            found[here.file.key] = here
    return found


class _Folder:
    """The files of a folder as they are now."""

    def __init__(self, path: bytes) -> None:
        with reading(path or b"."):
            try:
                names = os.listdir(path or b".")
            except FileNotFoundError:
                names = []
        paths = [os.path.join(path, name) for name in names]
        statuses = [(path, status) for path in paths if (status := status_of(path)) is not None]
        self._files = {status.key: (path, status) for path, status in statuses}
        self._packed: dict[int, list[tuple[bytes, FileStatus]]] = {}  # by the second of the last write
        for path, status in statuses:
            if has_packed_name(path):
                self._packed.setdefault(status.written_ns // _SECOND_NS, []).append((path, status))

    def find(self, end: Position) -> Position | None:
        """Returns the end of a file as it is now, or that of its compressed copy; None: there is neither."""
        path, status = self._files.get(end.file.key, (b"", None))
        if status is not None and status.size >= end.offset:
            return msgspec.structs.replace(end, path=path)
        for path, status in self._packed.get(end.written_ns // _SECOND_NS, []):  # compression keeps that time
            if compare(path, end) is Match.EQUAL:
                return msgspec.structs.replace(
                    end_of(path, status), written_ns=end.written_ns, number=end.number, header=end.header, log=end.log
                )
        return None
