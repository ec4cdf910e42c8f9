"""Decides which files of folders and patterns are to be read: those that are new, or were written to again.

A file of a folder counts when somebody has closed it or moved it there, or when it has not changed for a while. What is
in a folder when we first see that counts at once, as in a batch job: else a file that was written just now would come
behind an older one, and its rows would be late. One that a pattern names counts at once, too, so that a log to which
somebody always writes is read. A file is not new if it was read under another name, or if it only holds a copy of what
was read.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.errors import InputError, shown
from mrcore.formats.compressed import has_packed_name
from mrcore.streaming.sources.copies import is_copy, may_go_on
from mrcore.streaming.sources.identity import HEAD_BYTES, FileStatus, Key, Position, status_of
from mrcore.streaming.sources.known_files import KnownFiles, Place
from mrcore.streaming.sources.open_file import open_file
from mrcore.streaming.sources.rotation import has_original, original_names
from mrcore.streaming.sources.stillness import Stillness

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from mrcore.streaming.sources.at_work import Partition
    from mrcore.streaming.sources.lineage import Rules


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
    still: Stillness


class Arrivals:
    """Sorts out what looks have found.

    Attributes:
        gaps: files that were left out because nobody knows whether they were read.
        unsettled: how many files are not complete yet.
    """

    def __init__(self, known: KnownFiles, rules: Rules) -> None:
        self.gaps = self.unsettled = 0
        self._known, self._rules = known, rules
        self._stillness: dict[bytes, Stillness] = {}  # of the files that are not complete yet

    def sort_out(
        self, listed: Collection[Listed], at_work: Mapping[bytes, Partition], closed: Collection[bytes], now_s: float
    ) -> tuple[list[Arrival], dict[Place, int]]:
        """Returns the files that are to be read now, and all that were not begun, with the time of their last change.

        Args:
            listed: all files that are there.
            at_work: the partitions that have not ended, by their paths.
            closed: files that somebody closed, or moved to where they are, since the last call.
            now_s: seconds since 1970.

        Raises:
            InputError: nobody knows whether a file was read, or it cannot be read.
        """
        found: list[Arrival] = []
        unread: dict[Place, int] = {}
        before, self._stillness = self._stillness, {}
        taken = {partition.key or partition.found for partition in at_work.values()}
        for each in listed:
            path = each.place[1]
            if path in at_work:
                if at_work[path].key is None:
                    unread[each.place] = each.status.changed_ns
                continue
            if each.key in taken or self._is_read(each):
                continue
            still = before.get(path) or Stillness()
            is_settled = self._is_settled(each, still, at_work, is_closed=path in closed, now_s=now_s)
            if not is_settled or _may_be_wanted(each, at_work.values()):
                self._stillness[path] = still
            elif self._is_copy(each, at_work.values()):
                self._known.assume(each.place, each.folder, each.status, is_covered=False)
                continue
            else:
                found.append(Arrival(each.place, each.folder, each.key, self._start_of(each), still))
            unread[each.place] = each.status.changed_ns
        self.unsettled = len(self._stillness)
        return found, unread

    def _is_read(self, listed: Listed) -> bool:
        """Whether a file was read to its end, and nobody has written to it since."""
        place, folder, status, key = listed[:4]
        known = self._known.find(key)
        if known is not None:
            if known.place != place:
                known.place, known.position = place, msgspec.structs.replace(known.position, path=place[1])
            known.folder, known.changed_ns, known.is_there = folder, status.changed_ns, True
            return known.is_still(status)
        is_covered = self._known.was_begun(place, folder, status)
        if not is_covered:
            if not self._known.is_in_doubt(place, status, is_packed=has_packed_name(place[1])):
                return False
            if not self._rules.skips_gaps:
                raise InputError(
                    f"nobody knows whether it was read: {shown(place[1])}: it is old, and somebody moved or changed it "
                    "while the stream was stopped: put a new copy in its place, or leave it out: on_gap='skip'"
                )
            self.gaps += 1
        self._known.assume(place, folder, status, is_covered=is_covered)
        return True

    def _is_settled(
        self, listed: Listed, still: Stillness, at_work: Mapping[bytes, Partition], *, is_closed: bool, now_s: float
    ) -> bool:
        """Whether a file is complete, as far as can be told, or need not be.

        If it may be a copy of a file that was begun, we wait in any case, until it is known how far that was read.
        """
        may_be_copy = has_original(listed.place[1])
        for name in original_names(listed.place[1]):
            status = None if name == listed.place[1] else status_of(name)
            if status is not None:
                is_begun = name in at_work and at_work[name].key is not None
                may_be_copy |= is_begun or self._known.find(status.key) is not None
        if is_closed and not may_be_copy:
            still.end(listed.status)
        is_still = still.seconds(listed.status, now_s, by_age=False) >= self._rules.settle_s
        return is_still or (listed.counts_at_once and not may_be_copy)

    def _is_copy(self, listed: Listed, at_work: Iterable[Partition]) -> bool:
        """Whether a file only holds what was read of another one."""
        path = listed.place[1]
        names, is_packed = original_names(path), has_packed_name(path)
        if len(names) == 1 and not is_packed:
            return False
        read = [reached for each in at_work if (reached := each.lineage.reached) is not None]
        beside = [(status, self._known.find(status.key)) for name in names if (status := status_of(name)) is not None]
        if is_packed:
            read += [*self._known.last(), *(known.position for _, known in beside if known)]
        else:  # of a log that was emptied after it was copied; many logs begin with the same lines
            read = [position for position in read if position.offset >= HEAD_BYTES]
            read += [known.position for status, known in beside if known and not known.is_still(status)]
        return any(is_copy(path, position) for position in [*read, *self._known.emptied])

    def _start_of(self, listed: Listed) -> Position | None:
        """Returns where to go on. After rotation, a pattern may not name the file any more that was read before."""
        known = self._known.find(listed.key)
        if known is not None:
            return known.position
        if has_packed_name(listed.place[1]):
            gone = [*self._known.gone(), *self._emptied(listed.place[1])]
            behind = [position for position in gone if may_go_on(listed.place[1], position)]
            return max(behind, key=lambda position: position.offset, default=None)
        return self._known.last_at(listed.place[1]) if listed.is_matched else None

    def _emptied(self, packed: bytes) -> Iterator[Position]:
        """Yields where files ended that somebody has copied into a compressed one, and emptied."""
        for name in original_names(packed):
            file = open_file(name)
            if file is not None:
                known = self._known.find(file.file.key)
                if known is not None and not file.goes_on(known.position):
                    yield known.position
                file.close()


def _may_be_wanted(listed: Listed, at_work: Iterable[Partition]) -> bool:
    """Whether a compressed file may be what a partition of the last life is to go on with, which nobody has opened."""
    if not has_packed_name(listed.place[1]):
        return False
    names = original_names(listed.place[1])
    begun = [each for each in at_work if each.key is not None and each.lineage.key is None]
    return any(original_names(each.place[1])[-1] in names for each in begun)
