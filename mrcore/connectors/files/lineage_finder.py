"""Finds the files of a rotated log: the file at its path, the files that were there before, and their copies.

The file of a position is recognized by its inode or its content. Its current name and directory then show the log's
rotation scheme, and thus which files came after it.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import time
from typing import NamedTuple

from mrcore.connectors.files.copies import Match, compare, compare_open, is_extended_by, shared_size
from mrcore.connectors.files.identity import HEAD_BYTES, FileStatus, Key, Position, resolved
from mrcore.connectors.files.open_file import OpenFile, names_of, open_file, opened
from mrcore.connectors.files.rotation import (
    TEMPORARY,
    Rotated,
    in_order,
    original_names,
    rotated_file,
    rotated_in,
)
from mrcore.storage.inputs.confinement import is_allowed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

FOLDERS_MAX = 200
"""The maximum number of nearby directories to search for rotated files that are not in the expected directories."""
BANNER_BYTES_MAX = 64 << 10
"""If a log has grown and still matches a position beyond this offset, it is assumed not to have been rewritten."""
_WRITE_S = 0.02  # a write updates a file's mtime before its size
_ARCHIVE = re.compile(rb"(?i)old|archiv|rotat|backup|prev")
# If a rotation number is missing, the search is retried, because logrotate renames the files one by one.
_RENAMING_S = 0.05
_RENAMING_RETRIES = 10


class NextFile(NamedTuple):
    """The result of a search for the next file of a log.

    Attributes:
        file: the next file, or None if there is none yet.
        missing_before: the path of that file if the rotation numbers show that a file before it was deleted; otherwise
            empty.
    """

    file: OpenFile | None
    missing_before: bytes = b""


class LineageFinder:
    """Searches for the current, rotated and copied files of a log. If its path is a link, the target is used.

    Args:
        is_free: returns whether a file may belong to this log, because no other partition is reading or has read it.
        olddirs: additional directories with rotated files. Relative paths start at the log's directory.
        on_skipped_copy: called with a rotated file treated as a copy, although it may hold different rows with the
            same text.

    Raises:
        InputError: from any method, if a directory or file cannot be read.
    """

    def __init__(
        self,
        path: bytes,
        is_free: Callable[[FileStatus], bool],
        olddirs: Sequence[bytes] = (),
        on_skipped_copy: Callable[[bytes], None] | None = None,
    ) -> None:
        self._path = path
        self._is_free = is_free
        self._olddirs = olddirs
        self._on_skipped_copy = on_skipped_copy
        self._scheme: tuple[bytes, bytes] | None = None  # the naming scheme of the last rotated file recognized

    def find(self, position: Position) -> OpenFile | None:
        """Opens the file of a position under any name. Returns None if it is gone or its checksums do not match."""
        file = _open_same(dict.fromkeys([self._path, position.path]), position)  # nearly always succeeds
        if file is None:
            folders = itertools.chain(self.folders(position), self.nearby())
            paths = (path for folder in folders for path in names_of(position.file.key, folder))
            file = _open_same(paths, position)
        return file

    def find_copy(self, position: Position, size_min: int = 0) -> tuple[OpenFile, Match] | None:
        """Opens a plain or compressed copy that holds the data read up to a position.

        Args:
            size_min: the minimum size of an uncompressed copy.

        Returns:
            The copy and whether it ends at or after the position, or None if there is no copy.
        """
        is_long = position.offset >= HEAD_BYTES
        for files in self._copies(position):
            # All files of a log may start with the same lines. Then the first copy since the position is the right one.
            # Copies extend each other only if the log was not truncated, and then the last copy is right.
            best: tuple[OpenFile, Match] | None = None
            for candidate in sorted(files, key=lambda candidate: candidate.status.written_ns, reverse=is_long):
                is_later = candidate.status.written_ns // 10**9 >= position.written_ns // 10**9
                is_short = not candidate.is_packed and candidate.status.size < size_min
                is_older = _mtime_upper_bound_ns(candidate.status) < position.written_ns
                if not is_later or is_short or candidate.is_unfinished or (is_older and (best or not is_long)):
                    continue
                if (file := open_file(candidate.path)) is None:
                    continue
                match = compare_open(file, position)
                if match not in _FULL_MATCHES or (best and is_extended_by(file, best[0])):
                    file.close()
                    continue
                if best is not None:
                    best[0].close()
                best = (file, match)
                self._scheme = candidate.scheme
                if not (is_long and position.written_ns):
                    break
            if best is not None:
                return best
        return None

    def was_truncated(self, position: Position, log: OpenFile) -> bool:
        """Whether the log was copied and truncated since a position, although its bytes up to there match again."""
        status = log.status()
        has_grown = status.size > position.offset > BANNER_BYTES_MAX
        if not 0 < position.written_ns < status.written_ns or has_grown or not position.file.head_bytes:
            return False
        for files in self._rotated_candidates(position):
            files = [
                rotated
                for rotated in files
                if rotated.is_likely and not rotated.is_unfinished and _may_be_copy_of(rotated, status)
            ]
            copies = [rotated for rotated in files if position.written_ns < _mtime_upper_bound_ns(rotated.status)]
            copies = [rotated for rotated in in_order(copies) if rotated.status.written_ns <= status.written_ns]
            if copies and self._is_free(copies[0].status) and compare(copies[0].path, position) in _FULL_MATCHES:
                return not self._is_copy_of(log, copies)
        return False

    def find_first(self, key: Key) -> OpenFile | None:
        """Opens the file with the given key, even if it was renamed. Falls back to the file now at the log's path."""
        live_file = open_file(self._path)
        if live_file is not None and live_file.file.key == key:
            return live_file
        for name in (name for folder in self.folders() for name in names_of(key, folder)):
            file = open_file(name)
            if file is not None and file.file.key == key:
                if live_file is not None:
                    live_file.close()
                return file
            if file is not None:
                file.close()
        return live_file

    def find_next(self, last: Position | None) -> NextFile:
        """Opens the first file that came after the file of ``last``: a rotated file, or else the live log."""
        live_file = open_file(self._path)  # open it first, so that a rotation from now on is detected
        if last is None:
            return NextFile(live_file)
        try:
            successor = self._find_rotated(last, live_file)
        except BaseException:
            if live_file is not None:
                live_file.close()
            raise
        if live_file is None or (successor.file is None and self._is_free(live_file.status())):
            return successor._replace(file=successor.file or live_file)
        live_file.close()
        return successor

    def has_more(self, last: Position) -> bool:
        """Whether the rotated files contain data written after a position."""
        anchor, later = self._successors(last)
        return bool(later) or (anchor is not None and compare(anchor.path, last) is Match.LONGER)

    def is_there(self, position: Position) -> bool:
        """Whether the file of a position, or a copy, is among the rotated files."""
        return self._successors(position)[0] is not None

    def _find_rotated(self, last: Position, live_file: OpenFile | None) -> NextFile:
        """Opens the oldest unread rotated file after ``last``, retrying while a rotation is in progress."""
        for retries_left in range(_RENAMING_RETRIES, -1, -1):
            previous, files = self._successors(last)
            for index, rotated in enumerate(files):
                is_missing = previous is not None and _skips_number(previous, rotated)
                if is_missing and retries_left:
                    time.sleep(_RENAMING_S)
                    break
                file = open_file(rotated.path)
                if file is None or file.file.key != rotated.status.key:  # renamed or compressed just now
                    if file is not None:
                        file.close()
                    break
                is_log = live_file is not None and file.file.key == live_file.file.key
                if (
                    not is_log
                    and self._is_free(rotated.status)
                    and not (live_file and self._is_copy_of(live_file, files[index:]))
                ):
                    return NextFile(file, rotated.path if is_missing else b"")
                file.close()
                previous = previous and rotated
            else:
                break
        return NextFile(None)

    def _is_copy_of(self, log: OpenFile, files: Sequence[Rotated]) -> bool:
        """Whether ``files[0]`` only duplicates the start of the live log, which was copied but not truncated.

        If a later rotated file is not a prefix of the log, the log was truncated after ``files[0]`` was created.
        """
        first = files[0]
        if not first.status.size:
            return _may_be_copy_of(first, log.status())
        later = [rotated for rotated in files[1:] if rotated.scheme == first.scheme and rotated.status.size]
        is_copy = all(_is_beginning_of(rotated, log) for rotated in [first, *later])
        if (
            is_copy
            and self._on_skipped_copy is not None
            and log.status().written_ns > _mtime_upper_bound_ns(first.status)
        ):
            self._on_skipped_copy(first.path)
        return is_copy

    def _successors(self, last: Position) -> tuple[Rotated | None, list[Rotated]]:
        """Returns the rotated file that the file of ``last`` became (or None), and the later files, oldest first."""
        candidates: list[Rotated] = []
        anchor = None
        for files in self._rotated_candidates(last):
            files = [rotated for rotated in files if not rotated.is_unfinished]
            anchor = _anchor_in(files, last)
            candidates = files if anchor is not None else [*candidates, *files]
            if anchor is not None or any(rotated.scheme == self._scheme for rotated in files):
                break
        if anchor is not None:
            self._scheme = anchor.scheme
        elif (
            vanished := rotated_file(self._log_name(last), last.path, _DELETED_FILE_STATUS)
        ) is not None and vanished.numbers:
            self._scheme = vanished.scheme
        later = [
            rotated for rotated in candidates if rotated.status.written_ns >= last.written_ns and rotated is not anchor
        ]
        same_scheme = in_order(
            [rotated for rotated in (later if anchor is None else candidates) if rotated.scheme == self._scheme]
        )
        same_scheme = same_scheme if anchor is None else same_scheme[same_scheme.index(anchor) + 1 :]
        is_known = self._scheme is not None
        other_schemes = [
            rotated
            for rotated in later
            if rotated.scheme != self._scheme and _may_follow(rotated, last, is_known=is_known)
        ]
        files = in_order([*same_scheme, *other_schemes]) if other_schemes else same_scheme
        if anchor is None:  # it was compressed in an unsupported format, or has only just been copied
            files = [
                rotated for rotated in files if rotated.status.written_ns > last.written_ns or not rotated.is_packed
            ]
        return anchor, files

    def _log_name(self, position: Position) -> bytes:
        """Returns the log's file name. If a link now points to a new dated file, returns the name without the date."""
        live_path = resolved(self._path)
        is_switched = live_path != self._path and live_path != position.path
        return os.path.basename(original_names(live_path)[-1] if is_switched else live_path)

    def _rotated_candidates(self, position: Position) -> Iterator[list[Rotated]]:
        """Yields lists of rotated files: first from the expected directories, then from each nearby directory."""
        log = self._log_name(position)
        live_path = resolved(self._path)
        yield [
            rotated
            for folder in self.folders(position)
            for rotated in rotated_in(folder, log)
            if rotated.path != live_path
        ]
        for folder in self.nearby():
            if folder not in self.folders(position) and (files := rotated_in(folder, log)):
                yield files

    def _copies(self, position: Position) -> Iterator[list[Rotated]]:
        """Yields lists of files that may be copies of a position's file.

        These are the log's rotated files, and then further rotations of that file in case it was already rotated.
        """
        yield from self._rotated_candidates(position)
        folder, name = os.path.split(position.path)
        for log in dict.fromkeys([name, original_names(name)[-1]]):
            if log != self._log_name(position):
                yield rotated_in(folder, log)

    def folders(self, position: Position | None = None) -> list[bytes]:
        """Returns the directories in which rotated files are expected, without duplicates."""
        folder = os.path.dirname(resolved(self._path))
        directories = [folder, *[os.path.normpath(os.path.join(folder, olddir)) for olddir in self._olddirs]]
        directories += [self._scheme[0]] if self._scheme else []
        directories += [os.path.dirname(position.path)] if position else []
        return list({os.path.realpath(path): path for path in reversed(directories)}.values())[::-1]

    def nearby(self) -> list[bytes]:
        """Returns the directories that are likely to be logrotate's ``olddir``.

        These are the subdirectories of the log's directory, its siblings with names such as ``archive``, and the
        subdirectories of both.
        """
        folder, name = os.path.split(resolved(self._path))
        siblings = [path for path in _folders_in(os.path.dirname(folder)) if _ARCHIVE.search(os.path.basename(path))]
        first_level = [*_folders_in(folder), *[path for path in siblings if path != folder]][:FOLDERS_MAX]
        candidates = itertools.islice(itertools.chain(first_level, *map(_folders_in, first_level)), FOLDERS_MAX)
        # Skip directories that have their own log with this name.
        return [path for path in candidates if not os.path.lexists(os.path.join(path, name))]


_FULL_MATCHES = Match.EQUAL, Match.LONGER
# A placeholder for a regular file that no longer exists.
_DELETED_FILE_STATUS = FileStatus(0, 0, 0, 0, 0, 0, 0o100000, 0)


def _open_same(paths: Iterable[bytes], position: Position) -> OpenFile | None:
    """Opens the first path whose file has the key and the checksums of a position. Returns None if none does."""
    for path in paths:
        file = open_file(path)
        if file is not None:
            if file.file.key == position.file.key and file.can_resume_at(position):
                return file
            file.close()
    return None


def _anchor_in(files: Sequence[Rotated], position: Position) -> Rotated | None:
    """Returns the rotated file that a position refers to, or else its copy with the closest mtime, or None."""
    same_key = [
        rotated for rotated in files if rotated.status.key == position.file.key and not rotated.path.endswith(TEMPORARY)
    ]
    if same_key and (
        same_key[0].status.born_ns or not position.offset or compare(same_key[0].path, position) is not Match.OTHER
    ):
        return same_key[0]
    if position.offset < HEAD_BYTES:  # too few bytes to distinguish it from older logs
        files = [rotated for rotated in files if rotated.status.written_ns // 10**9 >= position.written_ns // 10**9]
    nearest = sorted(files, key=lambda rotated: abs(rotated.status.written_ns - position.written_ns))
    copies = (rotated for rotated in nearest[:8] if not rotated.path.endswith(TEMPORARY))
    return next((rotated for rotated in copies if compare(rotated.path, position) is not Match.OTHER), None)


def _may_follow(file: Rotated, last: Position, *, is_known: bool) -> bool:
    """Whether a file may be a later rotation of a log, although its name does not match a known naming scheme.

    ``is_known`` is whether the log's naming scheme has been determined.
    """
    if file.path.endswith(TEMPORARY):
        return file.status.key != last.file.key and not file.numbers
    is_new = not file.status.born_ns or file.status.born_ns >= last.file.born_ns
    return file.is_usual or (not is_known and is_new and (file.is_numbered or file.is_dated))


def _skips_number(previous: Rotated, file: Rotated) -> bool:
    """Whether a rotation number is missing between two files, as between ``app.log.3`` and ``app.log.1``."""
    return previous.scheme == file.scheme and file.is_numbered and previous.numbers[0] - file.numbers[0] > 1


def _is_beginning_of(rotated: Rotated, log: OpenFile) -> bool:
    """Whether a file may be a copy of a log that has only been appended to since."""
    if not _may_be_copy_of(rotated, log.status()):
        return False
    with opened(rotated.path) as file:
        size = 0 if file is None else shared_size(file, log)
    status = log.status()
    if size != status.size or status.written_ns <= _mtime_upper_bound_ns(rotated.status):
        return size > 0
    if time.time() - status.written_ns / 1e9 < _WRITE_S:
        time.sleep(_WRITE_S)
    return size > 0 and log.status().size > size  # a later write without growth means that it was rewritten


def _may_be_copy_of(rotated: Rotated, log: FileStatus) -> bool:
    """Whether the timestamps allow a file to be a copy of the log. A compressed file has its original's mtime."""
    is_older = _mtime_upper_bound_ns(rotated.status) < min(log.born_ns, log.written_ns)
    return rotated.status.born_ns >= log.born_ns and not is_older


def _mtime_upper_bound_ns(status: FileStatus) -> int:
    """Returns the latest possible time of a file's last write, since some programs truncate the mtime to seconds."""
    return status.written_ns if status.written_ns % 10**9 else status.written_ns + 10**9 - 1


def _folders_in(folder: bytes) -> list[bytes]:
    """Returns the readable and allowed directories among the first ``FOLDERS_MAX`` subdirectories, sorted."""
    with contextlib.suppress(OSError), os.scandir(folder or b".") as entries:
        names = (entry.name for entry in entries if entry.is_dir())
        paths = [os.path.join(folder, name) for name in itertools.islice(names, FOLDERS_MAX)]
        return sorted(path for path in paths if os.access(path, os.R_OK | os.X_OK) and is_allowed(path))
    return []
