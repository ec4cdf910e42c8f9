"""Finds where a log begins that was rotated before the stream had a position in it.

That is a log that was created while the stream was stopped, or any log if the stream was killed before its first epoch.
Its rotated files count if they were written after the stream last looked. Before it reads anything, a stream stores
:func:`first_look`, which stands in for that time until a snapshot has a later one.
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
"""How many files of each pattern the first look identifies: those written last, which rotation may come to soon."""
NO_FILE = FileId(0, 0, 0, 0, 0)


class FirstLook(msgspec.Struct, frozen=True, array_like=True):
    """What was there when a stream began: its inputs, the time, and the beginnings of logs by their paths."""

    paths: tuple[bytes, ...]
    time_ns: int
    heads: dict[bytes, Position] = {}


def first_look(paths: Sequence[bytes], stored: bytes, *, has_read: bool) -> bytes:
    """Returns an encoded :class:`FirstLook`: the stored one if it still holds, or else a new one.

    Args:
        has_read: whether the stream has a journal with records.

    Raises:
        CorruptionError: the stored one is damaged.
    """
    if stored and (has_read or decode_look(stored).paths == tuple(paths)):
        return stored
    look = FirstLook(tuple(paths), time.time_ns())
    for log in () if has_read else [log for path in paths for log in _logs_of(path)]:
        with contextlib.suppress(InputError), opened(log) as file:  # whoever reads it reports the error
            if file is not None and file.file.head_bytes:
                look.heads[log] = file.position(0)
    return msgspec.msgpack.encode(look)


def decode_look(stored: bytes) -> FirstLook:
    """Returns what :func:`first_look` has encoded.

    Raises:
        CorruptionError: it is damaged.
    """
    try:
        return msgspec.msgpack.decode(stored, type=FirstLook)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the state file first-look is damaged: {error}: delete it") from error


def blank_at(path: bytes, time_ns: int) -> Position:
    """Returns the position of a log that was not there at some time."""
    return Position(NO_FILE, path, 0, 0, 0, time_ns, True)


class UnseenLogs:
    """Answers for one look at the inputs. Cost: a listing of each folder near the logs that it is asked about.

    Args:
        since_ns: all logs that were there at this time are known, or are among the heads.
        heads: see :class:`FirstLook`.
        listed: the files that the inputs name, which are read anyway.
        logs: the paths of these and of all files that were read. Their rotated files belong to no other log.
        is_free: whether a file was not read yet.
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
        self._logs: dict[bytes, list[bytes]] = {}  # their names, by folder
        for folder, name in map(os.path.split, logs):
            self._logs.setdefault(folder, []).append(name)

    def start_of(self, log: bytes) -> Position | None:
        """Returns where to begin; None: with the file at the path, because nothing was rotated away."""
        finder = LineageFinder(log, self._is_free, self._olddirs)
        folder = os.path.dirname(log)
        if log in self._heads and self._has_moved(finder, head := remounted(self._heads[log])):
            return head
        if folder not in self._near or os.path.islink(log):
            folders = [*finder.folders(), *finder.nearby()]
            self._near[folder] = [path for one in folders for path in self._recent_in(one)]
        stem = stem_of(os.path.basename(log))
        blank = blank_at(log, self._since_ns)
        alike = [path for path in self._near[folder] if os.path.basename(path).startswith(stem)]
        is_possible = os.path.islink(log) or any(not self._has_owner(path, folder, len(stem)) for path in alike)
        return blank if is_possible and finder.has_more(blank) else None

    def absent(self, pattern: bytes) -> list[bytes]:
        """Returns the logs of a pattern of which only rotated files are left, as after logrotate's ``nocreate``."""
        parent, last = os.path.split(pattern)
        found = [log for log in self._heads if os.path.dirname(log) == parent]
        for folder in find_matches(parent) if glob.has_magic(parent) else [parent]:
            olddirs = [os.path.normpath(os.path.join(folder, one)) for one in self._olddirs]
            paths = [path for one in [folder, *olddirs] for path in self._recent_in(one)]
            names = [os.path.basename(path) for path in paths if not self._has_owner(path, folder, 0)]
            originals = [each[-1] for name in names if len(each := original_names(name)) > 1]
            found += [os.path.join(folder, name) for name in originals if not name.startswith((b".", b"_"))]
        logs = [log for log in dict.fromkeys(found) if fnmatch.fnmatchcase(os.path.basename(log), last)]
        return sorted(log for log in logs if has_log_name(log) and not os.path.lexists(log))

    def _has_owner(self, path: bytes, folder: bytes, stem_size: int) -> bool:
        """Whether a file may be a rotated one of a log of a folder, whose name has a stem above some size."""
        name = os.path.basename(path)
        logs = [log for log in self._logs.get(folder, []) if name.startswith(stem_of(log))]
        return any(rotated_file(log, path) is not None for log in logs if len(stem_of(log)) > stem_size)

    def _has_moved(self, finder: LineageFinder, head: Position) -> bool:
        """Whether the text that a log had at the first look is in a rotated file that nobody else reads."""
        file = finder.find(head)
        if file is not None and file.path == head.path and finder.was_emptied(head, file):
            file.close()
            file = None
        if file is None and (copy := finder.find_copy(head)) is not None:
            file = copy[0]
        if file is None:
            return False
        with contextlib.closing(file):
            return file.file.key not in self._listed and self._is_free(file.status())

    def _recent_in(self, folder: bytes) -> list[bytes]:
        """Returns the files of a folder that no input names, and that were written since the last look."""
        if folder not in self._recent:
            found = list[bytes]()
            self._recent[folder] = found
            with contextlib.suppress(OSError):
                if os.stat(folder or b".").st_ctime_ns >= self._since_ns:
                    paths = [os.path.join(folder, name) for name in os.listdir(folder or b".")]
                    found += filter(self._is_recent, paths)
        return self._recent[folder]

    def _is_recent(self, path: bytes) -> bool:
        status = _regular(path)
        return status is not None and status.written_ns >= self._since_ns and status.key not in self._listed


def _logs_of(path: bytes) -> Iterable[bytes]:
    """Returns the file that an input names, or the newest matches of a pattern. A folder lists its rotated files."""
    if os.path.lexists(path) or not glob.has_magic(path):
        return [path] if _regular(path) else []
    with contextlib.suppress(InputError):
        found = [(status.written_ns, one) for one in find_matches(path) if (status := _regular(one))]
        return [one for _, one in heapq.nlargest(HEADS_MAX, found) if not is_rotated_name(one)]
    return []


def _regular(path: bytes) -> FileStatus | None:
    with contextlib.suppress(InputError):
        status = status_of(path)
        return status if status is not None and status.is_regular else None
    return None
