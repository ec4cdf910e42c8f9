"""Finds the files of a lineage: the one at its path, those that had the path before, and copies of them.

The file of a position is recognized by its inode or its contents. Its present name and folder then show how the log is
rotated, and so which files came after it.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import time
from typing import NamedTuple

from mrcore.connectors.files.confinement import is_allowed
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

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

FOLDERS_MAX = 200
"""In how many folders near a log its rotated files are searched, if they are not where they are expected."""
BANNER_BYTES_MAX = 64 << 10
"""A log that still has more than this of what was read, and has grown, was not emptied and written again."""
_WRITE_S = 0.02  # a write sets the time of a file before its size
_ARCHIVE = re.compile(rb"(?i)old|archiv|rotat|backup|prev")
# a missing number is looked for again, because logrotate renames one by one
_RENAMING_S = 0.05
_RENAMING_LOOKS = 10


class Next(NamedTuple):
    """What follows a file.

    Attributes:
        file: None: there is none yet.
        missing_before: the path of this file if the numbers show that one before it was deleted; else empty.
    """

    file: OpenFile | None
    missing_before: bytes = b""


class LineageFinder:
    """Looks for the files of a path, or of the file to which it leads if it is a link.

    Args:
        is_free: whether a file may belong to this lineage, because no other one reads it or has read it.
        olddirs: more folders with rotated files; a relative one begins at the folder of the log.
        on_doubt: called with a rotated file that is taken for a copy, although it may hold other rows of the same text.

    Raises:
        InputError: from any method, if a folder or file cannot be read.
    """

    def __init__(
        self,
        path: bytes,
        is_free: Callable[[FileStatus], bool],
        olddirs: Sequence[bytes] = (),
        on_doubt: Callable[[bytes], None] | None = None,
    ) -> None:
        self._path = path
        self._is_free = is_free
        self._olddirs = olddirs
        self._on_doubt = on_doubt
        self._scheme: tuple[bytes, bytes] | None = None  # of the last rotated file that was recognized

    def find(self, position: Position) -> OpenFile | None:
        """Opens the file of a position under any name, if it still holds what was read."""
        found = _open_same(dict.fromkeys([self._path, position.path]), position)  # nearly always
        if found is None:
            folders = itertools.chain(self.folders(position), self.nearby())
            paths = (path for folder in folders for path in names_of(position.file.key, folder))
            found = _open_same(paths, position)
        return found

    def find_copy(self, position: Position, size_min: int = 0) -> tuple[OpenFile, Match] | None:
        """Opens a copy, plain or compressed, that holds what was read up to a position.

        Args:
            size_min: of a plain one.
        """
        is_long = position.offset >= HEAD_BYTES
        for files in self._copies(position):
            # Logs may all begin with the same lines. Then the first copy since the position is the right one. Only a
            # log that was not emptied has copies that extend each other, and then the last one is.
            best: tuple[OpenFile, Match] | None = None
            for one in sorted(files, key=lambda one: one.status.written_ns, reverse=is_long):
                is_later = one.status.written_ns // 10**9 >= position.written_ns // 10**9
                is_short = not one.is_packed and one.status.size < size_min
                is_older = _written_by_ns(one.status) < position.written_ns
                if not is_later or is_short or one.is_unfinished or (is_older and (best or not is_long)):
                    continue
                if (file := open_file(one.path)) is None:
                    continue
                match = compare_open(file, position)
                if match not in _WHOLE or (best and is_extended_by(file, best[0])):
                    file.close()
                    continue
                if best is not None:
                    best[0].close()
                best = (file, match)
                self._scheme = one.scheme
                if not (is_long and position.written_ns):
                    break
            if best is not None:
                return best
        return None

    def was_emptied(self, position: Position, log: OpenFile) -> bool:
        """Whether the log was copied and emptied since a position, although it has the same bytes up to there again."""
        status = log.status()
        has_grown = status.size > position.offset > BANNER_BYTES_MAX
        if not 0 < position.written_ns < status.written_ns or has_grown or not position.file.head_bytes:
            return False
        for files in self._relatives(position):
            files = [one for one in files if one.is_likely and not one.is_unfinished and _is_made_of(one, status)]
            since = [one for one in files if position.written_ns < _written_by_ns(one.status)]
            since = [one for one in in_order(since) if one.status.written_ns <= status.written_ns]
            if since and self._is_free(since[0].status) and compare(since[0].path, position) in _WHOLE:
                return not self._is_copy_of(log, since)
        return False

    def find_first(self, key: Key) -> OpenFile | None:
        """Opens the file that was found at the path, even if somebody has renamed it, or else the one that is there."""
        here = open_file(self._path)
        if here is not None and here.file.key == key:
            return here
        for name in (name for folder in self.folders() for name in names_of(key, folder)):
            file = open_file(name)
            if file is not None and file.file.key == key:
                if here is not None:
                    here.close()
                return file
            if file is not None:
                file.close()
        return here

    def find_next(self, last: Position | None) -> Next:
        """Opens the first file that came after the last one."""
        here = open_file(self._path)  # first: if it is rotated from now on, the open file notices
        if last is None:
            return Next(here)
        try:
            found = self._find_rotated(last, here)
        except BaseException:
            if here is not None:
                here.close()
            raise
        if here is None or (found.file is None and self._is_free(here.status())):
            return found._replace(file=found.file or here)
        here.close()
        return found

    def has_more(self, last: Position) -> bool:
        """Whether a rotated file was written to after a position."""
        anchor, later = self._successors(last)
        return bool(later) or (anchor is not None and compare(anchor.path, last) is Match.LONGER)

    def is_there(self, position: Position) -> bool:
        """Whether the file of a position, or a copy, is among the rotated files."""
        return self._successors(position)[0] is not None

    def _find_rotated(self, last: Position, here: OpenFile | None) -> Next:
        for look in range(_RENAMING_LOOKS, -1, -1):
            before, files = self._successors(last)
            for index, one in enumerate(files):
                is_missing = before is not None and _skips_number(before, one)
                if is_missing and look:
                    time.sleep(_RENAMING_S)
                    break
                file = open_file(one.path)
                if file is None or file.file.key != one.status.key:  # renamed or compressed just now
                    if file is not None:
                        file.close()
                    break
                is_log = here is not None and file.file.key == here.file.key
                if not is_log and self._is_free(one.status) and not (here and self._is_copy_of(here, files[index:])):
                    return Next(file, one.path if is_missing else b"")
                file.close()
                before = before and one
            else:
                break
        return Next(None)

    def _is_copy_of(self, log: OpenFile, files: Sequence[Rotated]) -> bool:
        """Whether the first of some rotated files has nothing that the log does not have, because that was not emptied.

        A later file that is no such copy shows that the log was emptied, and so also after the first one was made.
        """
        first = files[0]
        if not first.status.size:
            return _is_made_of(first, log.status())
        later = [one for one in files[1:] if one.scheme == first.scheme and one.status.size]
        is_copy = all(_is_beginning_of(one, log) for one in [first, *later])
        if is_copy and self._on_doubt is not None and log.status().written_ns > _written_by_ns(first.status):
            self._on_doubt(first.path)
        return is_copy

    def _successors(self, last: Position) -> tuple[Rotated | None, list[Rotated]]:
        """Returns the rotated file that the last one has become, if it is there, and those behind it in their order."""
        seen: list[Rotated] = []
        anchor = None
        for files in self._relatives(last):
            files = [one for one in files if not one.is_unfinished]
            anchor = _anchor_in(files, last)
            seen = files if anchor is not None else [*seen, *files]
            if anchor is not None or any(one.scheme == self._scheme for one in files):
                break
        if anchor is not None:
            self._scheme = anchor.scheme
        elif (gone := rotated_file(self._log(last), last.path, _NOWHERE)) is not None and gone.numbers:
            self._scheme = gone.scheme
        later = [one for one in seen if one.status.written_ns >= last.written_ns and one is not anchor]
        own = in_order([one for one in (later if anchor is None else seen) if one.scheme == self._scheme])
        own = own if anchor is None else own[own.index(anchor) + 1 :]
        is_known = self._scheme is not None
        others = [one for one in later if one.scheme != self._scheme and _may_follow(one, last, is_known=is_known)]
        files = in_order([*own, *others]) if others else own
        if anchor is None:  # then it was compressed in a way that we cannot look into, or has only just been copied
            files = [one for one in files if one.status.written_ns > last.written_ns or not one.is_packed]
        return anchor, files

    def _log(self, position: Position) -> bytes:
        """Returns the name of the log. A link may lead to a new file each day, whose names differ by the date."""
        here = resolved(self._path)
        is_switched = here != self._path and here != position.path
        return os.path.basename(original_names(here)[-1] if is_switched else here)

    def _relatives(self, position: Position) -> Iterator[list[Rotated]]:
        """Yields the rotated files in the folders where they are expected, and then those of other folders nearby."""
        log = self._log(position)
        here = resolved(self._path)
        yield [one for folder in self.folders(position) for one in rotated_in(folder, log) if one.path != here]
        for folder in self.nearby():
            if folder not in self.folders(position) and (files := rotated_in(folder, log)):
                yield files

    def _copies(self, position: Position) -> Iterator[list[Rotated]]:
        """Yields the same, and what the file of a position may have become if it was a rotated one already."""
        yield from self._relatives(position)
        folder, name = os.path.split(position.path)
        for log in dict.fromkeys([name, original_names(name)[-1]]):
            if log != self._log(position):
                yield rotated_in(folder, log)

    def folders(self, position: Position | None = None) -> list[bytes]:
        """Returns the folders in which rotated files are expected."""
        folder = os.path.dirname(resolved(self._path))
        found = [folder, *[os.path.normpath(os.path.join(folder, one)) for one in self._olddirs]]
        found += [self._scheme[0]] if self._scheme else []
        found += [os.path.dirname(position.path)] if position else []
        return list({os.path.realpath(one): one for one in reversed(found)}.values())[::-1]

    def nearby(self) -> list[bytes]:
        """Returns where ``olddir`` usually is: up to two levels below the log, or beside it under a telling name."""
        folder, name = os.path.split(resolved(self._path))
        beside = [one for one in _folders_in(os.path.dirname(folder)) if _ARCHIVE.search(os.path.basename(one))]
        first = [*_folders_in(folder), *[one for one in beside if one != folder]][:FOLDERS_MAX]
        found = itertools.islice(itertools.chain(first, *map(_folders_in, first)), FOLDERS_MAX)
        return [one for one in found if not os.path.lexists(os.path.join(one, name))]  # else it has a log of its own


_WHOLE = Match.EQUAL, Match.LONGER
_NOWHERE = FileStatus(0, 0, 0, 0, 0, 0, 0o100000, 0)  # of a regular file that is gone


def _open_same(paths: Iterable[bytes], position: Position) -> OpenFile | None:
    for path in paths:
        file = open_file(path)
        if file is not None:
            if file.file.key == position.file.key and file.goes_on(position):
                return file
            file.close()
    return None


def _anchor_in(files: Sequence[Rotated], position: Position) -> Rotated | None:
    """Returns the file that a position is in, or else the copy of it that was written most nearly at its time."""
    same = [one for one in files if one.status.key == position.file.key and not one.path.endswith(TEMPORARY)]
    if same and (same[0].status.born_ns or not position.offset or compare(same[0].path, position) is not Match.OTHER):
        return same[0]
    if position.offset < HEAD_BYTES:  # too little to tell it from older logs
        files = [one for one in files if one.status.written_ns // 10**9 >= position.written_ns // 10**9]
    nearest = sorted(files, key=lambda one: abs(one.status.written_ns - position.written_ns))
    copies = (one for one in nearest[:8] if not one.path.endswith(TEMPORARY))
    return next((one for one in copies if compare(one.path, position) is not Match.OTHER), None)


def _may_follow(file: Rotated, last: Position, *, is_known: bool) -> bool:
    """Whether a file is a rotated one although it lacks the scheme that is known, or none is."""
    if file.path.endswith(TEMPORARY):
        return file.status.key != last.file.key and not file.numbers
    is_new = not file.status.born_ns or file.status.born_ns >= last.file.born_ns
    return file.is_usual or (not is_known and is_new and (file.is_numbered or file.is_dated))


def _skips_number(before: Rotated, file: Rotated) -> bool:
    return before.scheme == file.scheme and file.is_numbered and before.numbers[0] - file.numbers[0] > 1


def _is_beginning_of(rotated: Rotated, log: OpenFile) -> bool:
    """Whether a file may be a copy of a log that has only been appended to since."""
    if not _is_made_of(rotated, log.status()):
        return False
    with opened(rotated.path) as file:
        size = 0 if file is None else shared_size(file, log)
    status = log.status()
    if size != status.size or status.written_ns <= _written_by_ns(rotated.status):
        return size > 0
    if time.time() - status.written_ns / 1e9 < _WRITE_S:
        time.sleep(_WRITE_S)
    return size > 0 and log.status().size > size  # else it was written to, and has not grown


def _is_made_of(rotated: Rotated, log: FileStatus) -> bool:
    """Whether the times allow that a file is a copy of the log. A compressed one has the last write of its original."""
    is_older = _written_by_ns(rotated.status) < min(log.born_ns, log.written_ns)
    return rotated.status.born_ns >= log.born_ns and not is_older


def _written_by_ns(status: FileStatus) -> int:
    """Returns the latest time that the last write may have had: some programs keep only its second."""
    return status.written_ns if status.written_ns % 10**9 else status.written_ns + 10**9 - 1


def _folders_in(folder: bytes) -> list[bytes]:
    """Returns the first folders in a folder that we may read."""
    with contextlib.suppress(OSError), os.scandir(folder or b".") as entries:
        names = (one.name for one in entries if one.is_dir())
        paths = [os.path.join(folder, name) for name in itertools.islice(names, FOLDERS_MAX)]
        return sorted(one for one in paths if os.access(one, os.R_OK | os.X_OK) and is_allowed(one))
    return []
