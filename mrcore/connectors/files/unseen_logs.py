"""Finds the start of a log that was rotated before the stream had a position in it.

This applies to a log created while the stream was stopped, and to any log if the stream was killed before its first
epoch. The rotated files are read if they were written after the stream's last scan. Before it reads anything, a stream
stores :func:`first_look`, which supplies that time until a checkpoint has a later time.
"""

from __future__ import annotations

import contextlib
import fnmatch
import glob
import heapq
import os
import time

import msgspec

from mrcore.connectors.files.identity import FileId, FileStatus, Key, Position, status_of
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.open_file import opened
from mrcore.connectors.files.remount import remounted
from mrcore.connectors.files.rotation import has_log_name, is_rotated_name, original_names, rotated_file, stem_of
from mrcore.errors import CorruptionError, InputError
from mrcore.formats.discovery.patterns import find_matches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Sequence

HEADS_MAX = 200
"""How many files per pattern the first scan identifies. It takes the most recently written, which may rotate soon."""
NO_FILE = FileId(0, 0, 0, 0, 0)


class FirstLook(msgspec.Struct, frozen=True, array_like=True):
    """The first scan of a stream: its inputs, the time, and the start position of each log by path."""

    paths: tuple[bytes, ...]
    time_ns: int
    heads: dict[bytes, Position] = {}


def first_look(paths: Sequence[bytes], stored: bytes, *, has_read: bool) -> bytes:
    """Returns the encoded first scan of a stream's inputs: ``stored`` if it is still valid, or else a new scan.

    Args:
        has_read: whether the stream has a journal with records.

    Raises:
        CorruptionError: the stored scan is corrupt.
    """
    if stored and (has_read or decode_first_scan(stored).paths == tuple(paths)):
        return stored
    scan = FirstLook(tuple(paths), time.time_ns())
    for log in () if has_read else [log for path in paths for log in _logs_of(path)]:
        with contextlib.suppress(InputError), opened(log) as file:  # the error is reported when the file is read
            if file is not None and file.file.head_bytes:
                scan.heads[log] = file.position(0)
    return msgspec.msgpack.encode(scan)


def decode_first_scan(stored: bytes) -> FirstLook:
    """Decodes the record of a stream's first scan, as returned by :func:`first_look`.

    Raises:
        CorruptionError: the record is corrupt.
    """
    try:
        return msgspec.msgpack.decode(stored, type=FirstLook)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the state file first-look is damaged: {error}: delete it") from error


def absent_log_position(path: bytes, time_ns: int) -> Position:
    """Returns a position which records that a log did not exist at the given time."""
    return Position(NO_FILE, path, 0, 0, 0, time_ns, True)


class UnseenLogs:
    """Finds, for one scan of the inputs, the logs that were rotated before the stream had a position in them.

    It lists each directory near the queried logs once.

    Args:
        since_ns: every log that existed at this time is already tracked, or is in ``heads``.
        heads: the start positions of the logs in the stream's first scan; see :class:`FirstLook`.
        listed: the keys of the files that the inputs include, which are read anyway.
        logs: the paths of those files and of all files that were read. Their rotated files belong to no other log.
        is_free: returns whether a file has not been read yet.
    """

    def __init__(
        self,
        since_ns: int,
        heads: dict[bytes, Position],
        listed: Container[Key],
        logs: Iterable[bytes],
        is_free: Callable[[FileStatus], bool],
        olddirs: Sequence[bytes],
    ) -> None:
        self._since_ns = since_ns
        self._heads = heads
        self._listed = listed
        self._is_free = is_free
        self._olddirs = olddirs
        self._recent: dict[bytes, list[bytes]] = {}
        self._near: dict[bytes, list[bytes]] = {}
        self._logs: dict[bytes, list[bytes]] = {}  # the names of the logs, by directory
        for folder, name in map(os.path.split, logs):
            self._logs.setdefault(folder, []).append(name)

    def start_of(self, log: bytes) -> Position | None:
        """Returns a start position that includes a log's unread rotated files, or None if it has no such files."""
        finder = LineageFinder(log, self._is_free, self._olddirs)
        folder = os.path.dirname(log)
        if log in self._heads and self._has_moved(finder, head := remounted(self._heads[log])):
            return head
        if folder not in self._near or os.path.islink(log):
            folders = [*finder.folders(), *finder.nearby()]
            self._near[folder] = [path for directory in folders for path in self._recent_in(directory)]
        stem = stem_of(os.path.basename(log))
        absent_position = absent_log_position(log, self._since_ns)
        same_stem = [path for path in self._near[folder] if os.path.basename(path).startswith(stem)]
        is_possible = os.path.islink(log) or any(not self._has_owner(path, folder, len(stem)) for path in same_stem)
        return absent_position if is_possible and finder.has_more(absent_position) else None

    def absent(self, pattern: bytes) -> list[bytes]:
        """Returns the logs of a pattern of which only rotated files are left, as after logrotate's ``nocreate``."""
        parent, name_pattern = os.path.split(pattern)
        candidates = [log for log in self._heads if os.path.dirname(log) == parent]
        for folder in find_matches(parent) if glob.has_magic(parent) else [parent]:
            olddirs = [os.path.normpath(os.path.join(folder, olddir)) for olddir in self._olddirs]
            paths = [path for directory in [folder, *olddirs] for path in self._recent_in(directory)]
            names = [os.path.basename(path) for path in paths if not self._has_owner(path, folder, 0)]
            originals = [earlier_names[-1] for name in names if len(earlier_names := original_names(name)) > 1]
            candidates += [os.path.join(folder, name) for name in originals if not name.startswith((b".", b"_"))]
        logs = [log for log in dict.fromkeys(candidates) if fnmatch.fnmatchcase(os.path.basename(log), name_pattern)]
        return sorted(log for log in logs if has_log_name(log) and not os.path.lexists(log))

    def _has_owner(self, path: bytes, folder: bytes, stem_size: int) -> bool:
        """Whether ``path`` may be a rotated file of a known log in ``folder``.

        Only logs whose name without extension is longer than ``stem_size`` count.
        """
        name = os.path.basename(path)
        logs = [log for log in self._logs.get(folder, []) if name.startswith(stem_of(log))]
        return any(rotated_file(log, path) is not None for log in logs if len(stem_of(log)) > stem_size)

    def _has_moved(self, finder: LineageFinder, head: Position) -> bool:
        """Whether a log's content from the first scan is now in a rotated file that no other partition reads."""
        file = finder.find(head)
        if file is not None and file.path == head.path and finder.was_truncated(head, file):
            file.close()
            file = None
        if file is None and (copy := finder.find_copy(head)) is not None:
            file = copy[0]
        if file is None:
            return False
        with contextlib.closing(file):
            return file.file.key not in self._listed and self._is_free(file.status())

    def _recent_in(self, folder: bytes) -> list[bytes]:
        """Returns the files in a directory that no input includes, and that were written since the last scan."""
        if folder not in self._recent:
            recent_paths = list[bytes]()
            self._recent[folder] = recent_paths
            with contextlib.suppress(OSError):
                if os.stat(folder or b".").st_ctime_ns >= self._since_ns:
                    paths = [os.path.join(folder, name) for name in os.listdir(folder or b".")]
                    recent_paths += filter(self._is_recent, paths)
        return self._recent[folder]

    def _is_recent(self, path: bytes) -> bool:
        """Whether ``path`` is a regular file that no input includes, and that was written since the last scan."""
        status = _regular(path)
        return status is not None and status.written_ns >= self._since_ns and status.key not in self._listed


def _logs_of(path: bytes) -> Iterable[bytes]:
    """Returns the file that an input names, or the newest matches of a pattern.

    Returns nothing for a directory, because its listing includes the rotated files anyway.
    """
    if os.path.lexists(path) or not glob.has_magic(path):
        return [path] if _regular(path) else []
    with contextlib.suppress(InputError):
        matches = [(status.written_ns, match) for match in find_matches(path) if (status := _regular(match))]
        return [match for _, match in heapq.nlargest(HEADS_MAX, matches) if not is_rotated_name(match)]
    return []


def _regular(path: bytes) -> FileStatus | None:
    """Returns the status of a regular file, or None if the path is missing, inaccessible or of another type."""
    with contextlib.suppress(InputError):
        status = status_of(path)
        return status if status is not None and status.is_regular else None
    return None
