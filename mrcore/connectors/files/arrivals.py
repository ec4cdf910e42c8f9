"""Decides which files of folders and patterns are to be read: those that are new, or were written to again.

A file of a folder counts when somebody has closed it or moved it there, or a moment after it was first seen. What is in
a folder when we first see that counts at once, as in a batch job: else a file that was written just now would come
behind an older one, and its rows would be late. So do logs, and what a pattern names. A file is not new if it was read
under another name, or if it only holds a copy of what was read.

A file that may be a rotated one of a log waits until the lineage of that log has caught up. The lineage may want it,
and only then is it known how far the log was read.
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
from mrcore.formats.codecs.compressed import has_packed_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from mrcore.connectors.files.at_work import AtWork, Partition
    from mrcore.connectors.files.lineage import Rules

_NUMBER = re.compile(rb"\.\d{1,5}(?=\.|$)")


class Listed(NamedTuple):
    """A file of a folder or a pattern."""

    place: Place
    folder: Key
    status: FileStatus
    key: Key
    is_matched: bool  # by a pattern
    counts_at_once: bool


class Arrival(NamedTuple):
    """A file that is to be read."""

    place: Place
    folder: Key
    key: Key
    start: Position | None  # where the file ended that was read at this path before; None: there was none
    idle_timer: IdleTimer


class _Relative(NamedTuple):
    """A file that is being read or was read, of which a new one may be a rotated copy."""

    path: bytes
    position: Position | None
    partition: Partition | None = None


class _Relatives:
    """Finds them by their names."""

    def __init__(self, files: Iterable[_Relative]) -> None:
        self._by_stem: dict[bytes, list[_Relative]] = {}
        self._by_series: dict[bytes, list[_Relative]] = {}  # app.log.1 may have become app.log.2.gz
        for one in files:
            name = os.path.basename(one.path)
            self._by_stem.setdefault(stem_of(name), []).append(one)
            if _NUMBER.search(name):
                self._by_series.setdefault(_NUMBER.sub(b"/", name), []).append(one)
        self._lengths = sorted({len(stem) for stem in self._by_stem})

    def of(self, listed: Listed) -> list[tuple[_Relative, Rotated]]:
        """Returns the relatives of a file, each with what the file is as a rotated one of that."""
        path = listed.place[1]
        name = os.path.basename(listed.place[1])
        near = [one for length in self._lengths if length <= len(name) for one in self._by_stem.get(name[:length], [])]
        found = [(one, rotated_file(os.path.basename(one.path), path, listed.status)) for one in near]
        plain = os.path.splitext(name)[0]
        if series := self._by_series.get(_NUMBER.sub(b"/", plain)):
            found += [(one, rotated_file(plain, path, listed.status)) for one in series]
        return [(one, new) for one, new in found if new and (new.is_packed or new.numbers) and one.path != path]


class Arrivals:
    """Sorts out what looks have found.

    Attributes:
        gaps: files that were left out because nobody knows whether they were read.
        unsettled: how many files have to wait.
    """

    def __init__(self, known: KnownFiles, at_work: AtWork, rules: Rules) -> None:
        self.gaps = 0
        self.unsettled = 0
        self._known = known
        self._at_work = at_work
        self._rules = rules
        self._waiting: dict[bytes, tuple[IdleTimer, float]] = {}  # with the time at which each was first seen

    def check_inodes(self, listed: Iterable[Listed]) -> None:
        """Takes known files as gone whose inodes belong to other files now. Only birth times would rule that out."""
        for each in listed:
            known = None if each.status.born_ns else self._known.find(each.key)
            if known is not None and not known.is_still(each.status):
                end = known.position
                path = each.place[1]
                if end.file.head_bytes and not has_packed_name(path):
                    is_other = compare(path, end) not in (Match.EQUAL, Match.LONGER)
                else:  # nobody appends to a compressed log
                    is_other = has_packed_name(path) and (end.path != path or has_log_name(path))
                if is_other:
                    self._known.retire(known)

    def sort_out(
        self, listed: Collection[Listed], closed: Collection[bytes], now_s: float, *, is_hurried: bool
    ) -> tuple[list[Arrival], dict[Place, int]]:
        """Returns the files that are to be read now, and all that were not begun, with the time of their last change.

        Args:
            listed: all files that are there.
            closed: files that somebody closed, or moved to where they are, since the last call.
            now_s: seconds since 1970.
            is_hurried: this is the first look or the last one, so that only a file with a writer is given time.

        Raises:
            InputError: nobody knows whether a file was read, or it cannot be read.
        """
        unread, new = self._find_unread(listed)
        found: list[Arrival] = []
        before = self._waiting
        self._waiting = {}
        relatives = _Relatives(self._relatives(new) if new else ())
        for each in new:
            path = each.place[1]
            idle_timer, since_s = before.get(path) or (IdleTimer(), now_s)
            known = self._known.find(each.key)
            others = [] if known is not None and each.status.born_ns else relatives.of(each)
            if path in closed and not others:
                idle_timer.end(each.status)
            idle_for_s = idle_timer.seconds(each.status, now_s, by_age=False)
            has_waited = max(idle_for_s, 0.0 if has_packed_name(path) else now_s - since_s) >= self._rules.settle_s
            if others:
                verdict = self._judge(each, others, idle_for_s, has_waited=has_waited, is_hurried=is_hurried)
            else:
                is_due = has_waited or each.counts_at_once or has_log_name(path) or known is not None
                verdict = (False, None) if is_due else None
            if verdict is None:
                self._waiting[path] = idle_timer, since_s
            elif verdict[0]:
                self._assume(each, is_covered=False)
                del unread[each.place]
            else:
                is_rotated = known is None and any(rotated.is_likely for _, rotated in others)
                start = None if is_rotated else self._start_of(each)
                start = max(filter(None, [start, verdict[1]]), key=lambda one: one.offset, default=None)
                found.append(Arrival(each.place, each.folder, each.key, start, idle_timer))
        self.unsettled = len(self._waiting)
        return found, unread

    def _find_unread(self, listed: Collection[Listed]) -> tuple[dict[Place, int], list[Listed]]:
        """Returns the files that were not begun, with their last change, and those of them that have no partition."""
        at_work = self._at_work.partitions
        unread = dict[Place, int]()
        new = list[Listed]()
        taken = {partition.key or partition.found for partition in at_work.values()}
        for each in listed:
            partition = at_work.get(each.place[1])
            if partition is None:
                is_watched = each.key in self._at_work.renamed
                if is_watched and self._known.find(each.key) is None:
                    self._assume(each, is_covered=True)
                if (each.key in taken and not is_watched) or self._is_read(each) or is_watched:
                    continue
                new.append(each)
            if partition is None or partition.key is None:
                unread[each.place] = each.status.changed_ns
        return unread, new

    def _relatives(self, new: Iterable[Listed]) -> list[_Relative]:
        """Returns the files of which new ones may be copies. At the first start, there are none."""
        known = self._known
        ends = [*known.last(), *known.emptied, *known.recent]
        beside = [status_of(name) for each in new for name in original_names(each.place[1]) if name != each.place[1]]
        ends += [file.position for status in beside if status and (file := known.find(status.key))]
        found = [_Relative(end.path, end) for end in dict.fromkeys(ends)]
        begun = [each for each in self._at_work.partitions.values() if each.key is not None or each.is_continued]
        found += [_Relative(resolved(log_of(one.place[1]) or one.place[1]), one.lineage.reached, one) for one in begun]
        starts = [(each.place[1], self._start_of(each)) for each in new]  # of complete logs that have changed
        return found + [_Relative(path, None) for path, start in starts if start is not None and start.path == path]

    def _is_read(self, listed: Listed) -> bool:
        """Whether a file was read to its end, and nobody has written to it since."""
        place, folder, status, key = listed[:4]
        known = self._known.find(key)
        if known is not None:
            if known.place != place:
                known.place = place
                known.position = msgspec.structs.replace(known.position, path=place[1])
            known.folder = folder
            known.changed_ns = status.changed_ns
            known.is_there = True
            return known.is_still(status)
        is_covered = self._known.was_begun(place, folder, status)
        if not is_covered:
            if not self._known.is_in_doubt(place, status, is_packed=has_packed_name(place[1])):
                return False
            if not self._rules.skips_gaps:
                raise InputError(
                    f"cannot tell whether this file was read: {shown(place[1])}: it is old, and was moved or changed "
                    "while the stream was stopped: replace it with a new copy, or skip it: on_gap='skip'"
                )
            self.gaps += 1
        self._assume(listed, is_covered=is_covered)
        return True

    def _assume(self, listed: Listed, *, is_covered: bool) -> None:
        """Takes a file as read. A log without a birth time gets checksums, because its inode will be given again."""
        path = listed.place[1]
        status = listed.status
        end = end_of(path, status)
        if not status.born_ns and has_log_name(path) and not has_packed_name(path):
            with opened(path) as file:
                if file is not None and file.status() == status:
                    end = file.position(status.size, is_complete=True)
        self._known.assume(Finished(end, listed.place, listed.folder, status.changed_ns), is_covered=is_covered)

    def _judge(
        self,
        listed: Listed,
        others: Sequence[tuple[_Relative, Rotated]],
        idle_for_s: float,
        *,
        has_waited: bool,
        is_hurried: bool,
    ) -> tuple[bool, Position | None] | None:
        """Returns what :func:`_compare_with` does; None: that cannot be told yet."""
        likely = [(one, rotated) for one, rotated in others if rotated.is_likely]
        if not (has_waited or is_hurried or (listed.status.size and not likely)) or _must_wait(likely):
            return None
        with opened(listed.place[1]) as file:
            writer = Writer.NONE if file is None else self._at_work.writers.of(file.fd, file.file.device)
        is_unfinished = writer is Writer.UNKNOWN and any(rotated.is_unfinished for _, rotated in others)
        patience_s = LONG_AGO_S if is_unfinished else 0.0 if is_hurried else self._rules.settle_s
        is_growing = writer is Writer.OPEN or idle_for_s < patience_s
        if is_growing and any(rotated.is_packed for _, rotated in others):
            return None
        verdict = _compare_with(listed, others)
        return None if is_growing and verdict != (False, None) else verdict

    def _start_of(self, listed: Listed) -> Position | None:
        """Returns where to go on. After rotation, the file that was read at the path before may not be listed."""
        path = listed.place[1]
        if (known := self._known.find(listed.key)) is not None:
            return known.position
        last = self._known.last_at(path)
        is_log = last is not None and (listed.is_matched or has_log_name(path)) and not is_rotated_name(path)
        return last if is_log and last is not None and last.file.key not in self._at_work.renamed else None


def _must_wait(others: Iterable[tuple[_Relative, Rotated]]) -> bool:
    """Whether the lineage of a log has yet to come to the present file."""
    for one, rotated in others:
        if one.partition is not None and log_of(one.partition.place[1]) is not None:
            if rotated.is_packed:
                return True
        elif one.position is None or (one.partition is not None and not _is_in_place(one.path, one.position)):
            return True
    return False


def _is_in_place(path: bytes, position: Position) -> bool:
    """Whether the file of a position is at a path, and has not been emptied."""
    with opened(path) as file:
        return file is not None and file.file.key == position.file.key and file.goes_on(position)


def _compare_with(listed: Listed, others: Iterable[tuple[_Relative, Rotated]]) -> tuple[bool, Position | None]:
    """Returns whether a file only holds what was read or will be read elsewhere, and else from where on it is new."""
    path = listed.place[1]
    starts = list[Position]()
    for one, rotated in others:
        if one.position is None:
            continue
        match = compare(path, one.position)
        if rotated.is_packed and match is Match.EQUAL:
            return True, None
        if _is_in_place(one.path, one.position):
            is_likely = has_log_name(one.path) or rotated.is_numbered or one.position.offset >= HEAD_BYTES
            if is_likely and rotated.is_likely and _is_beginning_of(path, one.path):
                return True, None
        elif match is Match.EQUAL or (match is Match.SHORTER and has_log_name(one.path)):
            return True, None
        elif match is Match.LONGER and one.partition is None:
            starts.append(one.position)
    return False, max(starts, key=lambda position: position.offset, default=None)


def _is_beginning_of(path: bytes, log: bytes) -> bool:
    """Whether a file is a copy of a log that was not emptied, as logrotate's ``copy`` makes them."""
    with opened(path) as copy, opened(log) as whole:
        return copy is not None and whole is not None and is_beginning_of(copy, whole)
