"""Decides which files found through directories and patterns to read: new files, and files that were written again.

A file in a directory is ready when a writer has closed it or moved it there, or shortly after it was first seen. Files
that are present in the first scan of a directory are ready immediately, as in a batch job. Otherwise a recently written
file would be read after an older file, and its rows would be late. Logs and the matches of a pattern are also ready
immediately. A file is not new if it was read under another name, or if it only holds a copy of data that was read.

A file that may be a rotated log waits until the reader of that log (its lineage) has caught up. That reader may need
the file, and only then is it known how far the log was read.
"""

from __future__ import annotations

import os
import re
from typing import NamedTuple

import msgspec

from mrcore.connectors.files.copies import Match, compare, is_beginning_of
from mrcore.connectors.files.identity import HEAD_BYTES, FileStatus, Key, Position, end_of, resolved, status_of
from mrcore.connectors.files.idle_timer import LONG_AGO_S, IdleTimer
from mrcore.connectors.files.known_files import Finished, KnownFiles, Place
from mrcore.connectors.files.open_file import opened
from mrcore.connectors.files.renamed_logs import log_of
from mrcore.connectors.files.rotation import (
    Rotated,
    has_log_name,
    is_rotated_name,
    original_names,
    rotated_file,
    stem_of,
)
from mrcore.connectors.files.writers import Writer
from mrcore.errors import InputError, shown
from mrcore.formats.codecs.compressed import has_compressed_suffix

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from mrcore.connectors.files.active_partitions import ActivePartitions, Partition
    from mrcore.connectors.files.lineage import Rules

_NUMBER = re.compile(rb"\.\d{1,5}(?=\.|$)")


class ListedFile(NamedTuple):
    """A file found by scanning a directory or a pattern."""

    place: Place
    folder: Key
    status: FileStatus
    key: Key
    is_matched: bool  # whether a pattern matched it
    counts_at_once: bool


class Arrival(NamedTuple):
    """A file that is ready to be read."""

    place: Place
    folder: Key
    key: Key
    start: Position | None  # the end of the file previously read at this path, or None if there was none
    idle_timer: IdleTimer


class _CandidateOriginal(NamedTuple):
    """A file that is being read or was read, and of which a new file may be a rotated copy."""

    path: bytes
    position: Position | None
    partition: Partition | None = None


class _CandidateOriginals:
    """An index by name of the files from which a new file may have been rotated."""

    def __init__(self, files: Iterable[_CandidateOriginal]) -> None:
        self._by_stem: dict[bytes, list[_CandidateOriginal]] = {}
        self._by_series: dict[bytes, list[_CandidateOriginal]] = {}  # app.log.1 may have become app.log.2.gz
        for original in files:
            name = os.path.basename(original.path)
            self._by_stem.setdefault(stem_of(name), []).append(original)
            if _NUMBER.search(name):
                self._by_series.setdefault(_NUMBER.sub(b"/", name), []).append(original)
        self._lengths = sorted({len(stem) for stem in self._by_stem})

    def of(self, listed: ListedFile) -> list[tuple[_CandidateOriginal, Rotated]]:
        """Returns the files from which ``listed`` may have been rotated, each with the parsed rotated name."""
        path = listed.place[1]
        name = os.path.basename(listed.place[1])
        same_stem = [
            original
            for length in self._lengths
            if length <= len(name)
            for original in self._by_stem.get(name[:length], [])
        ]
        pairs = [
            (original, rotated_file(os.path.basename(original.path), path, listed.status)) for original in same_stem
        ]
        uncompressed_name = os.path.splitext(name)[0]
        if series := self._by_series.get(_NUMBER.sub(b"/", uncompressed_name)):
            pairs += [(original, rotated_file(uncompressed_name, path, listed.status)) for original in series]
        return [
            (original, rotated)
            for original, rotated in pairs
            if rotated and (rotated.is_packed or rotated.numbers) and original.path != path
        ]


class Arrivals:
    """Selects the files to read from the results of directory scans.

    Attributes:
        gaps: the number of files skipped because it is unknown whether they were already read.
        unsettled: the number of files that are not ready to be read yet.
    """

    def __init__(self, known_files: KnownFiles, active_partitions: ActivePartitions, rules: Rules) -> None:
        self.gaps = 0
        self.unsettled = 0
        self._known_files = known_files
        self._active = active_partitions
        self._rules = rules
        # By path: the idle timer, and when the file was first seen.
        self._waiting: dict[bytes, tuple[IdleTimer, float]] = {}

    def check_inodes(self, listed: Iterable[ListedFile]) -> None:
        """Marks finished files as deleted if a different file has reused their inode.

        Only files without a birth time need this check.
        """
        for entry in listed:
            finished = None if entry.status.born_ns else self._known_files.find(entry.key)
            if finished is not None and not finished.is_unchanged(entry.status):
                end = finished.position
                path = entry.place[1]
                if end.file.head_bytes and not has_compressed_suffix(path):
                    is_inode_reused = compare(path, end) not in (Match.EQUAL, Match.LONGER)
                else:  # compressed logs are never appended to
                    is_inode_reused = has_compressed_suffix(path) and (end.path != path or has_log_name(path))
                if is_inode_reused:
                    self._known_files.retire(finished)

    def select_ready(
        self, listed: Collection[ListedFile], closed: Collection[bytes], now_s: float, *, is_hurried: bool
    ) -> tuple[list[Arrival], dict[Place, int]]:
        """Returns the files that are ready to be read, and the ctime of every file that has not been opened yet.

        Args:
            listed: all files that the scan found.
            closed: the paths that a writer closed, or moved into place, since the last call.
            now_s: the Unix time in seconds.
            is_hurried: whether this is the first or the last scan, in which only files with a writer have to wait.

        Raises:
            InputError: a file cannot be read, or it is unknown whether it was already read.
        """
        unread, new_files = self._find_unread(listed)
        arrivals: list[Arrival] = []
        previously_waiting = self._waiting
        self._waiting = {}
        originals_by_name = _CandidateOriginals(self._candidate_originals(new_files) if new_files else ())
        for entry in new_files:
            path = entry.place[1]
            idle_timer, first_seen_s = previously_waiting.get(path) or (IdleTimer(), now_s)
            finished = self._known_files.find(entry.key)
            originals = [] if finished is not None and entry.status.born_ns else originals_by_name.of(entry)
            if path in closed and not originals:
                idle_timer.end(entry.status)
            idle_for_s = idle_timer.seconds(entry.status, now_s, by_age=False)
            has_waited = (
                max(idle_for_s, 0.0 if has_compressed_suffix(path) else now_s - first_seen_s) >= self._rules.settle_s
            )
            # The verdict is (is a duplicate, position after which its data is new), or None if the file must wait.
            if originals:
                verdict = self._check_rotated_copy(
                    entry, originals, idle_for_s, has_waited=has_waited, is_hurried=is_hurried
                )
            else:
                is_due = has_waited or entry.counts_at_once or has_log_name(path) or finished is not None
                verdict = (False, None) if is_due else None
            if verdict is None:
                self._waiting[path] = idle_timer, first_seen_s
            elif verdict[0]:
                self._mark_as_read(entry, is_covered=False)
                del unread[entry.place]
            else:
                is_rotated = finished is None and any(rotated.is_likely for _, rotated in originals)
                start = None if is_rotated else self._start_of(entry)
                start = max(filter(None, [start, verdict[1]]), key=lambda position: position.offset, default=None)
                arrivals.append(Arrival(entry.place, entry.folder, entry.key, start, idle_timer))
        self.unsettled = len(self._waiting)
        return arrivals, unread

    def _find_unread(self, listed: Collection[ListedFile]) -> tuple[dict[Place, int], list[ListedFile]]:
        """Returns the ctime of each file that has not been opened yet, and the unread files without a partition."""
        partitions = self._active.partitions
        unread = dict[Place, int]()
        new_files = list[ListedFile]()
        active_keys = {partition.key or partition.found for partition in partitions.values()}
        for entry in listed:
            partition = partitions.get(entry.place[1])
            if partition is None:
                is_watched = entry.key in self._active.renamed
                if is_watched and self._known_files.find(entry.key) is None:
                    self._mark_as_read(entry, is_covered=True)
                if (entry.key in active_keys and not is_watched) or self._is_read(entry) or is_watched:
                    continue
                new_files.append(entry)
            if partition is None or partition.key is None:
                unread[entry.place] = entry.status.changed_ns
        return unread, new_files

    def _candidate_originals(self, new_files: Iterable[ListedFile]) -> list[_CandidateOriginal]:
        """Returns the files of which the new files may be copies. On the stream's first start there are none."""
        known_files = self._known_files
        ends = [*known_files.last(), *known_files.emptied, *known_files.recent]
        original_statuses = [
            status_of(name) for entry in new_files for name in original_names(entry.place[1]) if name != entry.place[1]
        ]
        ends += [file.position for status in original_statuses if status and (file := known_files.find(status.key))]
        originals = [_CandidateOriginal(end.path, end) for end in dict.fromkeys(ends)]
        started_partitions = [
            partition
            for partition in self._active.partitions.values()
            if partition.key is not None or partition.is_continued
        ]
        originals += [
            _CandidateOriginal(
                resolved(log_of(partition.place[1]) or partition.place[1]), partition.lineage.reached, partition
            )
            for partition in started_partitions
        ]
        # Resume positions of finished logs that have changed since.
        starts = [(entry.place[1], self._start_of(entry)) for entry in new_files]
        return originals + [
            _CandidateOriginal(path, None) for path, start in starts if start is not None and start.path == path
        ]

    def _is_read(self, listed: ListedFile) -> bool:
        """Whether a file was read to its end and has not been written since. Also updates the record of the file.

        Raises:
            InputError: the answer is unknown, and gaps may not be skipped.
        """
        place, folder, status, key = listed[:4]
        finished = self._known_files.find(key)
        if finished is not None:
            if finished.place != place:
                finished.place = place
                finished.position = msgspec.structs.replace(finished.position, path=place[1])
            finished.folder = folder
            finished.changed_ns = status.changed_ns
            finished.is_there = True
            return finished.is_unchanged(status)
        is_covered = self._known_files.was_begun(place, folder, status)
        if not is_covered:
            if not self._known_files.may_have_been_read(place, status, is_packed=has_compressed_suffix(place[1])):
                return False
            if not self._rules.skips_gaps:
                raise InputError(
                    f"cannot tell whether this file was read: {shown(place[1])}: it is old, and was moved or changed "
                    "while the stream was stopped: replace it with a new copy, or skip it: on_gap='skip'"
                )
            self.gaps += 1
        self._mark_as_read(listed, is_covered=is_covered)
        return True

    def _mark_as_read(self, listed: ListedFile, *, is_covered: bool) -> None:
        """Marks a file as read. A log without a birth time gets checksums, because its inode will be reused."""
        path = listed.place[1]
        status = listed.status
        end = end_of(path, status)
        if not status.born_ns and has_log_name(path) and not has_compressed_suffix(path):
            with opened(path) as file:
                if file is not None and file.status() == status:
                    end = file.position(status.size, is_complete=True)
        self._known_files.mark_as_read(
            Finished(end, listed.place, listed.folder, status.changed_ns), is_covered=is_covered
        )

    def _check_rotated_copy(
        self,
        listed: ListedFile,
        originals: Sequence[tuple[_CandidateOriginal, Rotated]],
        idle_for_s: float,
        *,
        has_waited: bool,
        is_hurried: bool,
    ) -> tuple[bool, Position | None] | None:
        """Compares a possibly rotated file with its candidate originals, once it is safe to do so.

        Returns:
            Whether the file is a duplicate, and the position after which its data is new (see :func:`_compare_with`).
            None if the file may still grow, or the reader of an original has not caught up.
        """
        likely = [(original, rotated) for original, rotated in originals if rotated.is_likely]
        if not (has_waited or is_hurried or (listed.status.size and not likely)) or _must_wait(likely):
            return None
        with opened(listed.place[1]) as file:
            writer = Writer.NONE if file is None else self._active.writers.of(file.fd, file.file.device)
        is_unfinished = writer is Writer.UNKNOWN and any(rotated.is_unfinished for _, rotated in originals)
        if is_unfinished:
            min_idle_s = LONG_AGO_S
        elif is_hurried:
            min_idle_s = 0.0
        else:
            min_idle_s = self._rules.settle_s
        is_growing = writer is Writer.OPEN or idle_for_s < min_idle_s
        if is_growing and any(rotated.is_packed for _, rotated in originals):
            return None
        verdict = _compare_with(listed, originals)
        return None if is_growing and verdict != (False, None) else verdict

    def _start_of(self, listed: ListedFile) -> Position | None:
        """Returns the position from which to resume reading at a file's path, or None to read from the start.

        For a log, this may be the end of the previous file at that path, which rotation has removed from the listing.
        """
        path = listed.place[1]
        if (finished := self._known_files.find(listed.key)) is not None:
            return finished.position
        last = self._known_files.last_at(path)
        is_log = last is not None and (listed.is_matched or has_log_name(path)) and not is_rotated_name(path)
        return last if is_log and last is not None and last.file.key not in self._active.renamed else None


def _must_wait(originals: Iterable[tuple[_CandidateOriginal, Rotated]]) -> bool:
    """Whether a possibly rotated file must wait, because the reader of an original log has not caught up yet."""
    for original, rotated in originals:
        if original.partition is not None and log_of(original.partition.place[1]) is not None:
            if rotated.is_packed:
                return True
        elif original.position is None or (
            original.partition is not None and not _is_in_place(original.path, original.position)
        ):
            return True
    return False


def _is_in_place(path: bytes, position: Position) -> bool:
    """Whether the file that a position refers to is still at ``path`` and has not been truncated."""
    with opened(path) as file:
        return file is not None and file.file.key == position.file.key and file.can_resume_at(position)


def _compare_with(
    listed: ListedFile, originals: Iterable[tuple[_CandidateOriginal, Rotated]]
) -> tuple[bool, Position | None]:
    """Compares the content of a file with the files from which it may have been rotated.

    Returns:
        Whether the file only duplicates data that was or will be read elsewhere. If it does not, the second value is
        the position after which its data is new, or None if all of it is new.
    """
    path = listed.place[1]
    starts = list[Position]()
    for original, rotated in originals:
        if original.position is None:
            continue
        match = compare(path, original.position)
        if rotated.is_packed and match is Match.EQUAL:
            return True, None
        if _is_in_place(original.path, original.position):
            is_likely = has_log_name(original.path) or rotated.is_numbered or original.position.offset >= HEAD_BYTES
            if is_likely and rotated.is_likely and _is_beginning_of(path, original.path):
                return True, None
        elif match is Match.EQUAL or (match is Match.SHORTER and has_log_name(original.path)):
            return True, None
        elif match is Match.LONGER and original.partition is None:
            starts.append(original.position)
    return False, max(starts, key=lambda position: position.offset, default=None)


def _is_beginning_of(path: bytes, log: bytes) -> bool:
    """Whether a file is a prefix of a log, as after logrotate's ``copy``, which does not truncate the log."""
    with opened(path) as copy, opened(log) as log_file:
        return copy is not None and log_file is not None and is_beginning_of(copy, log_file)
