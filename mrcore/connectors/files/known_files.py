"""Remembers which files of directories and patterns were read, so that a year of files takes a few kilobytes.

A running stream tracks every existing file in memory. For a restart it persists a high-water *mark*: a time such that
every file changed before it has been started. The mark uses the ctime, which programs cannot set and which a rename
updates. So a file that arrives late is after the mark, however old it is. Files are started in name order, so when very
many are found at once, the mark also advances through their names. In addition to the mark, the end positions of the
most recently finished files are persisted.
"""

from __future__ import annotations

from collections import deque

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of
from mrcore.connectors.files.rotated_files import RotatedFiles
from mrcore.connectors.files.rotation import has_log_name

LAST_MAX = 100
"""The number of recently finished files whose end positions are persisted."""
LOGS_MAX = 2000
"""The number of existing logs whose end positions are also persisted, because rotation renames them.

The same limit applies to vanished logs, which are remembered only in memory.
"""

SLACK_NS = 100_000_000
"""More than a tick of any file system's clock."""

Place = tuple[int, bytes]
"""The index of the input through which a file was found, and its path. Files are started in this order."""
ALL_INPUTS = 1 << 30


class Mark(msgspec.Struct, array_like=True):
    """A high-water mark that determines whether the stream had started reading a file when the mark was saved."""

    before_ns: int = 0  # all files with an earlier ctime were started
    listed_before_ns: int = 0  # files with an earlier ctime were started if they sort at or before `through`
    through: Place | None = None  # the last file started in name order
    folders: set[Key] = msgspec.field(default_factory=set)  # the mark covers only these directories
    inputs: int = ALL_INPUTS  # the mark does not cover inputs from this index on, which were added later

    def covers(self, place: Place, folder: Key | None, changed_ns: int) -> bool:
        """Whether the stream had started reading a file, given its path, its directory and its ctime."""
        is_listed = self.through is not None and place <= self.through and changed_ns < self.listed_before_ns
        is_in_folders = folder in self.folders or self._has_remounted(folder)
        return (changed_ns < self.before_ns or is_listed) and is_in_folders and place[0] < self.inputs

    def _has_remounted(self, folder: Key | None) -> bool:
        """Whether a directory without a birth time matches a covered directory except for its device number."""
        lacks_birth_time = folder is not None and folder[1] <= 0
        return lacks_birth_time and any(
            folder and covered[0] == folder[0] and covered[1] <= 0 for covered in self.folders
        )


class Finished(msgspec.Struct, gc=False):
    """A file that was read to its end."""

    position: Position
    place: Place | None = None  # where a scan last found it, or None if only its reader has seen it
    folder: Key | None = None
    changed_ns: int = 0
    is_there: bool = True

    def is_unchanged(self, status: FileStatus) -> bool:
        """Whether the file has the same size and mtime as when it was finished."""
        return (self.position.offset, self.position.written_ns) == (status.size, status.written_ns)


class Memory(msgspec.Struct, array_like=True):
    """The persistent state from which :class:`KnownFiles` is restored."""

    mark: Mark = msgspec.field(default_factory=Mark)
    last: list[Position] = []
    emptied: list[Position] = []
    forgotten_ns: int = 0
    rotated: list[Position] = []
    gone: list[int] = []  # indexes into `last` of the files that no longer existed
    replaced: list[int] = []  # indexes into `last` of the files after which another file was read at the same path


class _Round(msgspec.Struct):
    """The files that one scan discovered."""

    before_ns: int  # every file with an earlier ctime was found in this or an earlier round
    places: deque[Place]
    folders: set[Key]
    inputs: int = ALL_INPUTS


class KnownFiles:
    """Tracks the files that were read to their ends. Each file that still exists takes about 500 bytes.

    Attributes:
        emptied: the most recent positions after which a file was truncated or replaced, perhaps after being copied.
        recent: the end positions of vanished logs, which are not persisted. Their compressed copies may still appear.
        expected: the finished files that existed at the end of the previous run.
        rotated: the finished files of logs that the user named directly, which no scan lists.
    """

    def __init__(self, memory: Memory) -> None:
        self.emptied = deque(memory.emptied, LAST_MAX)
        self.recent = deque[Position](maxlen=LOGS_MAX)
        self.rotated = RotatedFiles(memory.rotated)
        self._files = {end.file.key: Finished(end, (0, end.path)) for end in memory.last}
        self.expected = {end.file.key for index, end in enumerate(memory.last) if index not in memory.gone}
        replaced = set(memory.replaced)
        self._latest = {end.path: end.file.key for index, end in enumerate(memory.last) if index not in replaced}
        self._last = dict.fromkeys(self._files)  # the files whose ends are persisted, oldest first
        self._logs: dict[Key, None] = {}  # older logs whose ends are also persisted
        self._mark = memory.mark
        self._forgotten_ns = memory.forgotten_ns  # the latest mtime of any finished file that is not persisted
        self._is_first_scan = True
        self._unread: dict[Place, int] = {}  # the ctime of each file that has not been started
        self._rounds: deque[_Round] = deque()  # at most two; the mark is advancing through the first

    def find(self, key: Key) -> Finished | None:
        """Returns the record of a finished file, or None if the file was not read to its end."""
        return self._files.get(key)

    def last(self) -> list[Position]:
        """Returns the end positions that are persisted: those of logs and of the most recently finished files."""
        return [self._files[key].position for key in (*self._logs, *self._last)]

    def all(self) -> list[Finished]:
        """Returns all finished files of directories and patterns, and some of the files in :attr:`rotated`."""
        return list(self._files.values())

    def last_at(self, path: bytes) -> Position | None:
        """Returns the end position of the last file read at a path if that file has vanished, and otherwise None."""
        file = self._files.get(self._latest.get(path, (0, 0)))
        is_gone = file is not None and not file.is_there and file.place is not None and file.place[1] == path
        return file.position if is_gone and file is not None else None

    def header_of(self, log: bytes) -> bytes:
        """Returns the CSV header with which a log was last read, even if its file has been renamed; empty if none."""
        name = name_of(log)
        ends = [end for end in self.last() if end.log == name and end.header] if has_log_name(log) else []
        return max(ends, key=lambda end: end.written_ns).header if ends else b""

    def add(self, finished: Finished) -> None:
        """Adds a file that was read to its end."""
        self._put(finished)
        if finished.place is None:
            self.rotated.add(finished.position)
        else:
            self._latest[finished.place[1]] = finished.position.file.key
        self._mark_for_persistence(finished.position.file.key)

    def forget(self, end: Position) -> None:
        """Removes a deleted or truncated file, because reading continues from its end position in a copy."""
        file = self._files.get(end.file.key)
        if file is not None and (file.position.offset, file.position.check) == (end.offset, end.check):
            del self._files[end.file.key]
            self._last.pop(end.file.key, None)
            self._logs.pop(end.file.key, None)

    def mark_as_read(self, file: Finished, *, is_covered: bool) -> None:
        """Adds a file that need not be read, although this run has not read it.

        Args:
            is_covered: whether the persisted high-water mark already covers the file. If not, its end position is
                persisted.
        """
        self._put(file)
        self._latest[file.position.path] = file.position.file.key
        if not is_covered:
            self._mark_for_persistence(file.position.file.key)

    def retire(self, file: Finished) -> None:
        """Moves a deleted file's record to a unique key, because a new file has reused its inode."""
        end = file.position
        self.forget(end)
        identity = msgspec.structs.replace(end.file, born_ns=max(1, end.written_ns))
        file.position = msgspec.structs.replace(end, file=identity)
        self._files[identity.key] = file
        self._mark_for_persistence(identity.key)
        if end.file.key in self.expected:
            self.expected.add(identity.key)
        if self._latest.get(end.path) == end.file.key:
            self._latest[end.path] = identity.key

    def begin(self, place: Place) -> None:
        """Records that reading a file has started. The caller must persist its identity until it is finished."""
        self._unread.pop(place, None)

    def was_begun(self, place: Place, folder: Key, status: FileStatus) -> bool:
        """Whether an earlier run started reading a file. After the first scan has ended, it is always False."""
        return self._is_first_scan and self._mark.covers(place, folder, status.changed_ns)

    def may_have_been_read(self, place: Place, status: FileStatus, *, is_packed: bool) -> bool:
        """Whether an earlier run may have read a file whose name or owner has changed since.

        A compressed file is judged by its mtime, because compression creates a new file but preserves that time.
        """
        created_ns = status.written_ns if is_packed else status.born_ns or status.written_ns
        has_changed = status.changed_ns >= self._mark.listed_before_ns
        return self._is_first_scan and has_changed and created_ns <= self._forgotten_ns and place[0] < self._mark.inputs

    def begin_scan(self, present: set[Key]) -> list[Finished]:
        """Records which files exist, and returns the finished files that have vanished since the last scan."""
        vanished_files = [file for key, file in self._files.items() if file.is_there and key not in present]
        for file in vanished_files:
            file.is_there = False
            self._mark_for_persistence(file.position.file.key)  # it may come back soon, renamed or compressed
        if len(self._latest) > 2 * len(self._files):
            self._latest = {path: key for path, key in self._latest.items() if key in self._files}
        return vanished_files

    def end_scan(self, folders: set[Key], unread: dict[Place, int], latest_ns: int, started_ns: int) -> None:
        """Records the unread files that a scan found, and advances the high-water mark.

        Args:
            folders: the directories that contain files.
            unread: the ctime of each file that has not been started.
            latest_ns: the latest ctime of any file.
            started_ns: when the scan started.
        """
        # A file that changes during the scan, or within the same clock tick, must fall after the mark. So must a file
        # that changes later on another machine, whose clock may be slow.
        before_ns = min(latest_ns + 1, started_ns - SLACK_NS)
        new_places = sorted(place for place in unread if place not in self._unread)
        self._unread = unread
        if self._is_first_scan:
            new_places = self._resume_round(new_places, folders)
            self._is_first_scan = False
        if len(self._rounds) > 1:
            new_places = sorted([*self._rounds.pop().places, *new_places])
        self._rounds.append(_Round(before_ns, deque(new_places), folders))
        self._advance()

    def memory(self) -> Memory:
        """Returns the state that a restart needs."""
        self._advance()
        gone = [index for index, key in enumerate((*self._logs, *self._last)) if not self._files[key].is_there]
        last = self.last()
        replaced = [index for index, end in enumerate(last) if self._latest.get(end.path) != end.file.key]
        return Memory(self._mark, last, list(self.emptied), self._forgotten_ns, self.rotated.ends(), gone, replaced)

    def _put(self, finished: Finished) -> None:
        """Stores the record of a finished file. A different file with the same key is remembered as replaced."""
        file = finished.position.file
        previous = self._files.get(finished.position.file.key)
        if (
            previous is not None
            and not file.born_ns
            and previous.position.file.head_bytes
            and previous.position.file != file
        ):
            self.emptied.append(previous.position)  # it may be a different file whose inode was reused
        self._files[file.key] = finished

    def _mark_for_persistence(self, key: Key) -> None:
        """Makes a file the newest of the files whose end positions are persisted."""
        self._logs.pop(key, None)
        self._last.pop(key, None)
        self._last[key] = None

    def _resume_round(self, new_places: list[Place], folders: set[Key]) -> list[Place]:
        """Requeues the files that the previous run discovered but did not start. Returns the other new files."""
        mark = self._mark
        if mark.through is None:
            mark.folders = mark.folders or folders
            return new_places
        remaining = deque(place for place in new_places if self._unread[place] < mark.listed_before_ns)
        self._rounds.append(_Round(mark.listed_before_ns, remaining, mark.folders, mark.inputs))
        return [place for place in new_places if self._unread[place] >= mark.listed_before_ns]

    def _advance(self) -> None:
        """Advances the high-water mark, which summarizes the started files by ctime and name.

        Older files that the mark covers then no longer have their end positions persisted.
        """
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
        while len(self._last) > LAST_MAX and not self._is_first_scan:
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
