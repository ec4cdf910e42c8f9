"""Which files of folders and patterns were read to their ends, kept so that a year of them takes a few kilobytes.

While a program runs, it knows each file that is there. What it writes down for its next start is a *mark*: a time
before which everything was begun. That is the time of a file's last change, which nobody can set and which covers
renaming. So a file that comes late lies behind the mark, however old it is. Files are begun in the order of their
names, so where very many are found at once, the mark goes through the names. Besides the mark, there are the last
files that were finished, with the place where each ended.
"""

from __future__ import annotations

from collections import deque

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of
from mrcore.connectors.files.rotated_files import RotatedFiles
from mrcore.connectors.files.rotation import has_log_name

LAST_MAX = 100
"""Finished files of which the next start knows where they ended."""
LOGS_MAX = 2000
"""The same for logs that are still there, which rotation renames; and for those that have gone, in memory alone."""

SLACK_NS = 100_000_000
"""More than a tick of any file system's clock."""

Place = tuple[int, bytes]
"""The number of the argument by which a file was found, and its path. Files are begun in this order."""
ALL_INPUTS = 1 << 30


class Mark(msgspec.Struct, array_like=True):
    """Says of a file whether it was begun when the mark was made."""

    before_ns: int = 0  # All whose last change was before this time were,
    listed_before_ns: int = 0  # and of those whose last change was before this time
    through: Place | None = None  # the ones up to here,
    folders: set[Key] = msgspec.field(default_factory=set)  # if they are in one of these folders.
    inputs: int = ALL_INPUTS  # It says nothing of the arguments from this number on, which were added later.

    def covers(self, place: Place, folder: Key | None, changed_ns: int) -> bool:
        """Whether the file was begun."""
        is_listed = self.through is not None and place <= self.through and changed_ns < self.listed_before_ns
        is_in_folders = folder in self.folders or self._has_remounted(folder)
        return (changed_ns < self.before_ns or is_listed) and is_in_folders and place[0] < self.inputs

    def _has_remounted(self, folder: Key | None) -> bool:
        """Whether a folder without a birth time is one of those here, on a device that has another number now."""
        is_unborn = folder is not None and folder[1] <= 0
        return is_unborn and any(folder and one[0] == folder[0] and one[1] <= 0 for one in self.folders)


class Finished(msgspec.Struct, gc=False):
    """A file that was read to its end."""

    position: Position
    place: Place | None = None  # where it was seen last; None: only its lineage has seen it
    folder: Key | None = None
    changed_ns: int = 0
    is_there: bool = True

    def is_still(self, status: FileStatus) -> bool:
        """Whether nobody has written to the file since."""
        return (self.position.offset, self.position.written_ns) == (status.size, status.written_ns)


class Memory(msgspec.Struct, array_like=True):
    """What the next :class:`KnownFiles` is made from."""

    mark: Mark = msgspec.field(default_factory=Mark)
    last: list[Position] = []
    emptied: list[Position] = []
    forgotten_ns: int = 0
    rotated: list[Position] = []
    gone: list[int] = []  # which of the last files were not there any more, by their indexes
    replaced: list[int] = []  # and behind which of them another one was read at the same path


class _Round(msgspec.Struct):
    """Files that were found at once."""

    before_ns: int  # each file whose last change was before this time was found in this round or an earlier one
    places: deque[Place]
    folders: set[Key]
    inputs: int = ALL_INPUTS


class KnownFiles:
    """Knows the files that were read to their ends. Each that is still there takes some 500 bytes.

    Attributes:
        emptied: the last positions behind which somebody emptied or replaced a file, perhaps after copying it.
        recent: the ends of logs that have gone and are not written down. Their compressed copies may still come.
        expected: the finished files that were there at the end of the program's last life.
        rotated: the files that the user named and that were left, so that no look finds them.
    """

    def __init__(self, memory: Memory) -> None:
        self.emptied = deque(memory.emptied, LAST_MAX)
        self.recent = deque[Position](maxlen=LOGS_MAX)
        self.rotated = RotatedFiles(memory.rotated)
        self._files = {each.file.key: Finished(each, (0, each.path)) for each in memory.last}
        self.expected = {one.file.key for index, one in enumerate(memory.last) if index not in memory.gone}
        replaced = set(memory.replaced)
        self._latest = {one.path: one.file.key for index, one in enumerate(memory.last) if index not in replaced}
        self._last = dict.fromkeys(self._files)  # those that are written down, the latest last
        self._logs: dict[Key, None] = {}  # those that are written down besides
        self._mark = memory.mark
        self._forgotten_ns = memory.forgotten_ns  # the last write to any finished file that is not written down
        self._is_first_look = True
        self._unread: dict[Place, int] = {}  # files that were not begun, with their last change
        self._rounds: deque[_Round] = deque()  # at most two; the mark goes through the first one

    def find(self, key: Key) -> Finished | None:
        """Returns what is known of a file; None: it was not read to its end."""
        return self._files.get(key)

    def last(self) -> list[Position]:
        """Returns where the last files ended."""
        return [self._files[key].position for key in (*self._logs, *self._last)]

    def all(self) -> list[Finished]:
        """Returns all files of folders and patterns, and some of those that are :attr:`rotated`."""
        return list(self._files.values())

    def last_at(self, path: bytes) -> Position | None:
        """Returns where the file ended that was read last at a path, if it is not there any more."""
        file = self._files.get(self._latest.get(path, (0, 0)))
        is_gone = file is not None and not file.is_there and file.place is not None and file.place[1] == path
        return file.position if is_gone and file is not None else None

    def header_of(self, log: bytes) -> bytes:
        """Returns the header of CSV with which a log was read last, whatever its file is called now."""
        name = name_of(log)
        ends = [one for one in self.last() if one.log == name and one.header] if has_log_name(log) else []
        return max(ends, key=lambda one: one.written_ns).header if ends else b""

    def add(self, finished: Finished) -> None:
        """Adds a file that was read to its end."""
        self._put(finished)
        if finished.place is None:
            self.rotated.add(finished.position)
        else:
            self._latest[finished.place[1]] = finished.position.file.key
        self._write_down(finished.position.file.key)

    def forget(self, end: Position) -> None:
        """Removes a file that is gone or was emptied, and whose copy is read from its end on."""
        file = self._files.get(end.file.key)
        if file is not None and (file.position.offset, file.position.check) == (end.offset, end.check):
            del self._files[end.file.key]
            self._last.pop(end.file.key, None)
            self._logs.pop(end.file.key, None)

    def assume(self, file: Finished, *, is_covered: bool) -> None:
        """Adds a file that need not be read, although nobody in this life of the program has read it.

        Args:
            is_covered: whether the mark says so for the next start, too.
        """
        self._put(file)
        self._latest[file.position.path] = file.position.file.key
        if not is_covered:
            self._write_down(file.position.file.key)

    def retire(self, file: Finished) -> None:
        """Gives a file a key that no other one has: it was deleted, and a new file has its inode."""
        end = file.position
        self.forget(end)
        identity = msgspec.structs.replace(end.file, born_ns=max(1, end.written_ns))
        file.position = msgspec.structs.replace(end, file=identity)
        self._files[identity.key] = file
        self._write_down(identity.key)
        if end.file.key in self.expected:
            self.expected.add(identity.key)
        if self._latest.get(end.path) == end.file.key:
            self._latest[end.path] = identity.key

    def begin(self, place: Place) -> None:
        """Says that a file is read from now on, and that the caller writes down which it is until it is finished."""
        self._unread.pop(place, None)

    def was_begun(self, place: Place, folder: Key, status: FileStatus) -> bool:
        """Whether a file was begun in the program's last life. This is known until the first look has ended."""
        return self._is_first_look and self._mark.covers(place, folder, status.changed_ns)

    def is_in_doubt(self, place: Place, status: FileStatus, *, is_packed: bool) -> bool:
        """Whether a file may have been read in the program's last life, and got another name or owner after that.

        Compression makes a new file of an old one, and keeps the time of its last write.
        """
        made_ns = status.written_ns if is_packed else status.born_ns or status.written_ns
        has_changed = status.changed_ns >= self._mark.listed_before_ns
        return self._is_first_look and has_changed and made_ns <= self._forgotten_ns and place[0] < self._mark.inputs

    def begin_look(self, present: set[Key]) -> list[Finished]:
        """Takes note of which files are there, and returns those that have gone since the last look."""
        gone = [file for key, file in self._files.items() if file.is_there and key not in present]
        for file in gone:
            file.is_there = False
            self._write_down(file.position.file.key)  # it may come back soon, renamed or compressed
        if len(self._latest) > 2 * len(self._files):
            self._latest = {path: key for path, key in self._latest.items() if key in self._files}
        return gone

    def end_look(self, folders: set[Key], unread: dict[Place, int], latest_ns: int, started_ns: int) -> None:
        """Takes note of what is to be read.

        Args:
            folders: those in which files are.
            unread: the files that were not begun, with the time of their last change.
            latest_ns: the last change of any file.
            started_ns: when the look began.
        """
        # What changes while we look, or within the same tick, must lie behind the mark. So must what changes later on
        # another machine, whose clock may be slow.
        before_ns = min(latest_ns + 1, started_ns - SLACK_NS)
        new = sorted(place for place in unread if place not in self._unread)
        self._unread = unread
        if self._is_first_look:
            new = self._go_on_with_round(new, folders)
            self._is_first_look = False
        if len(self._rounds) > 1:
            new = sorted([*self._rounds.pop().places, *new])
        self._rounds.append(_Round(before_ns, deque(new), folders))
        self._advance()

    def memory(self) -> Memory:
        """Returns what the next start has to know."""
        self._advance()
        gone = [index for index, key in enumerate((*self._logs, *self._last)) if not self._files[key].is_there]
        last = self.last()
        replaced = [index for index, one in enumerate(last) if self._latest.get(one.path) != one.file.key]
        return Memory(self._mark, last, list(self.emptied), self._forgotten_ns, self.rotated.ends(), gone, replaced)

    def _put(self, finished: Finished) -> None:
        file = finished.position.file
        before = self._files.get(finished.position.file.key)
        if before is not None and not file.born_ns and before.position.file.head_bytes and before.position.file != file:
            self.emptied.append(before.position)  # it may be another file, whose inode was given again
        self._files[file.key] = finished

    def _write_down(self, key: Key) -> None:
        self._logs.pop(key, None)
        self._last.pop(key, None)
        self._last[key] = None

    def _go_on_with_round(self, new: list[Place], folders: set[Key]) -> list[Place]:
        """Takes up the round that the program's last life did not complete; returns what was not found in it."""
        mark = self._mark
        if mark.through is None:
            mark.folders = mark.folders or folders
            return new
        rest = deque(place for place in new if self._unread[place] < mark.listed_before_ns)
        self._rounds.append(_Round(mark.listed_before_ns, rest, mark.folders, mark.inputs))
        return [place for place in new if self._unread[place] >= mark.listed_before_ns]

    def _advance(self) -> None:
        """Moves the mark over all files that were begun, and forgets where those ended that it covers."""
        mark = self._mark
        while self._rounds:
            current = self._rounds[0]
            mark.listed_before_ns = current.before_ns
            while current.places and current.places[0] not in self._unread:
                mark.through = max(mark.through or current.places[0], current.places.popleft())
            if current.places:
                break
            mark.before_ns = current.before_ns
            mark.through = None
            mark.folders = current.folders
            mark.inputs = current.inputs
            self._rounds.popleft()
        while len(self._last) > LAST_MAX and not self._is_first_look:
            key = next(iter(self._last))
            file = self._files[key]
            if not file.is_there or file.place is None:
                del self._files[key]
                if has_log_name(file.position.path):
                    self.recent.append(file.position)
            elif len(self._logs) < LOGS_MAX and has_log_name(file.place[1]):
                self._logs[key] = None
            elif mark.covers(file.place, file.folder, file.changed_ns):
                self._forgotten_ns = max(self._forgotten_ns, file.position.written_ns, file.position.file.born_ns)
            else:
                break  # it changed after the mark
            del self._last[key]
