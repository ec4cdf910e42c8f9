"""Discovers the present and future files that match the input paths of a stream.

A file that the user names directly is one permanent partition, together with its rotated files. Each file of a
directory or a pattern is also a partition, which ends when no writer has it open. If such a file is written again or
replaced, the partition is rediscovered and resumes where it stopped.

The caller stores :meth:`FileFollower.state` together with the positions of the unfinished partitions, and passes both
back on restart. Then each line is read exactly once, no matter when the process was killed.
"""

from __future__ import annotations

import glob
import os
import time

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.active_partitions import ActivePartitions, Partition, StartedPartition
from mrcore.connectors.files.arrivals import Arrivals, ListedFile
from mrcore.connectors.files.copies import Match
from mrcore.connectors.files.cut import path_now
from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of, not_followed, status_of
from mrcore.connectors.files.idle_timer import IdleTimer
from mrcore.connectors.files.known_files import SLACK_NS, Finished, KnownFiles, Memory, Place
from mrcore.connectors.files.lineage import Lineage, Rules
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.listing import list_files
from mrcore.connectors.files.remount import remounted, remounted_key
from mrcore.connectors.files.renamed_logs import log_of
from mrcore.connectors.files.rotation import has_log_name, is_rotated_name
from mrcore.connectors.files.unseen_logs import NO_FILE, FirstLook, UnseenLogs, absent_log_position, decode_first_scan
from mrcore.connectors.files.wake_up import InotifyWatcher
from mrcore.errors import CorruptionError, InputError, UsageError
from mrcore.formats.discovery.content import has_binary_name
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import followed_paths
from mrcore.formats.discovery.skipping import Skipping, check_unversioned
from mrcore.storage.inputs.mapped import STDIN

UNTHROTTLED_FILES_MAX = 10_000
PAUSE_S = 0.0002
"""The pause between scans, in seconds per file, once there are more than ``UNTHROTTLED_FILES_MAX`` files.

A scan takes about 10 µs per file, and thus a small share of the time.
"""
SKIPPED_S = 10.0
"""The delay before a skipped file that appears after the start is reported. Most are renamed before then."""
UNWATCHED_S = 5.0
"""After this many seconds without a scan, a new log may already have been rotated."""
_NO_KEY = 0, 0


class _State(msgspec.Struct, array_like=True):
    """The persistent state that :meth:`FileFollower.state` encodes."""

    paths: int  # XXH3-64 of the paths
    memory: Memory = msgspec.field(default_factory=Memory)
    begun: list[StartedPartition] = []
    # Files that the user named directly, and that do not exist yet or were drained.
    ended: list[tuple[bytes, Position]] = []
    renamed: list[tuple[bytes, Position]] = []  # for each watched renamed file: its log, and how far it was read
    olddirs: tuple[bytes, ...] = ()
    looked_ns: int = 0  # every log that existed at this time has a position; if 0, the stream's first scan applies


class FileFollower:
    """Discovers the partitions of a file source, and remembers which have ended.

    All calls come from one thread, and none blocks. Hard links count as one file, because they cannot be distinguished
    from a renamed file.

    Args:
        paths: files, directories and patterns, as for a batch job. A file need not exist yet.
        settle_s: a file in a directory is complete once it has no writer and has been unchanged for this long.
        rotate_wait_s: replaces ``settle_s`` for a file that ends in the middle of a line. An idle renamed log also
            holds back the watermark for this long.
        idle_s: how long a file that may have a writer holds back the watermark, or None if the user has not set it.
        olddirs: directories into which logs are rotated, in addition to those found automatically. None keeps the
            setting of the previous run.
        on_gap: what to do when data disappears before it is read: ``fail`` raises an error, and ``skip`` counts it.
        is_raw: whether to read compressed files without decompressing them.
        is_bounded: whether to read only the files that exist now, as a batch job does.
        state: the result of :meth:`state` in the previous run; empty on the first run.
        first_look: the stored first scan (see :func:`mrcore.connectors.files.unseen_logs.first_look`); empty if the
            stream starts now.
        memory: a worker's memory budget in bytes, of which a decompression window may use half; 0 for no limit.

    Attributes:
        is_over: whether :meth:`discover` will find no more partitions.

    Raises:
        UsageError: an argument is invalid, or the state belongs to different paths.
        InputError: a path cannot be followed.
        CorruptionError: the state is corrupt.
    """

    def __init__(
        self,
        paths: tuple[str | bytes, ...],
        settle_s: float = 1.0,
        rotate_wait_s: float = 5.0,
        *,
        on_gap: str = "fail",
        is_raw: bool = False,
        is_bounded: bool = False,
        state: bytes = b"",
        memory: int = 0,
        idle_s: float | None = None,
        olddirs: tuple[bytes, ...] | None = None,
        first_look: bytes = b"",
    ) -> None:
        if on_gap not in ("fail", "skip"):
            raise UsageError(f"on_gap must be 'fail' or 'skip', not {on_gap!r}")
        self._paths = tuple(map(os.fsencode, paths))
        for path in self._paths:
            if path == STDIN or b"\0" in path:
                raise not_followed(path)
        self._options = followed_paths(paths, paths)
        self._skipped: dict[bytes, float] | None = None  # when each path was first skipped; None before the first scan
        self._is_bounded = is_bounded
        self._is_last_scan = is_bounded
        saved_state = _decode(state, xxh3_64_intdigest(b"\0".join(self._paths)))
        self._paths_checksum = saved_state.paths
        olddirs = saved_state.olddirs if olddirs is None else olddirs
        reader = self._options.reader
        self._rules = Rules(settle_s, rotate_wait_s, on_gap == "skip", is_raw, reader, memory, idle_s, olddirs)
        self._first_scan = decode_first_scan(first_look) if first_look else FirstLook(self._paths, time.time_ns())
        # Every log that existed at _since_ns has a position. _started_ns is when the last scan started.
        self._since_ns = saved_state.looked_ns
        self._started_ns = 0
        self._inputs_before = saved_state.memory.mark.inputs  # inputs from this index on were added in this run
        self._known_files = KnownFiles(saved_state.memory)
        self._watcher = InotifyWatcher()
        self._active = ActivePartitions(self._known_files, self._watcher, dict(saved_state.ended), olddirs)
        self._active.renamed.restore(saved_state.renamed)
        self._arrivals = Arrivals(self._known_files, self._active, self._rules)
        self._new_partitions = [self._add(*begun) for begun in saved_state.begun]
        for partition, (_, _, key) in zip(self._new_partitions, saved_state.begun, strict=True):
            partition.key = key
        self._closed: set[bytes] = set()
        self._folders: set[Key] = set()  # the directories seen in the last scan
        self._last_scan_s = 0.0
        self._file_count = 0
        self.is_over = False

    @property
    def files(self) -> ActivePartitions:
        """The tracker of active partitions, for callers that delegate reading to other processes."""
        return self._active

    def complete(self) -> list[Position]:
        """Returns the end positions of the finished files that still exist."""
        listed = [file for file in self._known_files.all() if file.place is not None]
        existing = [file.position for file in listed if file.is_there or path_now(file.position)]
        ends = {end.file.key: end for end in [*existing, *self._known_files.rotated.present()]}
        return list(ends.values())

    def counters(self) -> dict[str, int]:
        """Returns how often files were truncated or replaced, and how often lost data was skipped (``on_gap``)."""
        counts = {
            "files_emptied": self._active.truncation_count,
            "files_lost": self._active.gap_count + self._arrivals.gaps,
        }
        return {name: count for name, count in counts.items() if count}

    @property
    def unsettled(self) -> int:
        """The number of files in directories that were seen but are not ready to be read yet."""
        return self._arrivals.unsettled

    def wants_snapshot(self) -> bool:
        """Whether a file was truncated or deleted since the last call, so that a replay might not find its rows."""
        is_wanted = self._active.wants_snapshot
        self._active.wants_snapshot = False
        return is_wanted

    def fileno(self) -> int:
        """Returns a descriptor that becomes readable when there may be new input, or -1 if there is none.

        The operating system may drop events, so the caller must still scan and read every few seconds.
        """
        return self._watcher.fd

    def clear(self) -> bool:
        """Consumes the pending events of :meth:`fileno`. Call it before reading files.

        Returns:
            Whether :meth:`discover` may find new partitions.
        """
        closed, is_new = self._watcher.read_events()
        self._closed |= closed
        return is_new or self._active.renamed.needs_scan

    def discover(self, now_s: float) -> list[Lineage]:
        """Scans the inputs, and returns the readers of new partitions in the order in which a batch job reads files.

        It takes about 10 µs for each file in the directories and patterns.

        Args:
            now_s: the Unix time in seconds.

        Raises:
            InputError: a directory or file cannot be read, or it is unknown whether a file was already read.
        """
        self.clear()
        is_throttled = (
            self._file_count > UNTHROTTLED_FILES_MAX and 0 <= now_s - self._last_scan_s < self._file_count * PAUSE_S
        )
        self.is_over &= not (self._active.has_early_end or self._active.renamed.needs_scan)
        self._active.has_early_end = False
        if self.is_over or (is_throttled and not self._is_last_scan):
            self._active.renamed.needs_scan = False
            return []
        started_ns = time.time_ns()
        skipping = Skipping(self._options)
        try:
            named, listed = self._list(skipping)
        except InputError as error:
            if isinstance(error.__cause__, FileNotFoundError) and not self._is_bounded:
                return []  # a directory was removed during the scan; the next scan retries
            raise
        is_first = self._skipped is None
        self._check_listed(listed, skipping, now_s)
        self._advance_since()
        is_unwatched = is_first or now_s - self._last_scan_s >= UNWATCHED_S
        log_starts = self._new_logs(named, listed) if is_unwatched else {}
        self._new_partitions += self._begin_named(named, log_starts)
        self._new_partitions += self._begin_renamed(now_s)
        self._new_partitions += self._begin_listed(listed, log_starts, now_s, started_ns, is_first=is_first)
        for partition in self._new_partitions if is_unwatched else ():
            if isinstance(partition.lineage, Lineage):
                partition.lineage.was_unwatched = True
        partitions = sorted(self._new_partitions, key=lambda partition: partition.place)
        self._new_partitions = []
        self._last_scan_s = now_s
        self._file_count = len(listed)
        self._started_ns = started_ns
        self.is_over = self._is_last_scan and not self.unsettled and not self._active.renamed.needs_scan
        # None is delegated yet.
        return [partition.lineage for partition in partitions if isinstance(partition.lineage, Lineage)]

    def find_again(self, name: str) -> Lineage:
        """Returns the reader of a partition that the previous run discovered after it last saved the state.

        Its files may have been renamed since, so the caller must open the reader at the partition's start position.
        """
        partition = next((candidate for candidate in self._new_partitions if name_of(candidate.place[1]) == name), None)
        if partition is None:
            partition = self._add_again(name)
        else:
            self._new_partitions.remove(partition)
        assert isinstance(partition.lineage, Lineage), "the partition must not be delegated to a worker yet"
        return partition.lineage

    def finish(self) -> None:
        """Makes all partitions finish at the current end of their files.

        Call :meth:`discover` until :attr:`is_over` is true, to find the remaining partitions.
        """
        self._is_last_scan = True
        for partition in self._active.partitions.values():
            partition.lineage.finish()

    def state(self) -> bytes:
        """Returns the encoded state that a restart needs in addition to the positions of the unfinished partitions.

        It takes a few kilobytes, plus a few bytes per directory, however many files were read.
        """
        active = self._active
        ended = sorted(active.ended.items())
        renamed = active.renamed.state()
        self._advance_since()
        memory = self._known_files.memory()
        state = _State(
            self._paths_checksum, memory, active.begun(), ended, renamed, self._rules.olddirs, self._since_ns
        )
        return msgspec.msgpack.encode(state, order="deterministic")

    def close(self) -> None:
        """Closes all files."""
        for partition in self._active.partitions.values():
            partition.lineage.close()
        self._active.renamed.close()
        self._watcher.close()

    def _list(self, skipping: Skipping) -> tuple[list[Place], list[ListedFile]]:
        """Lists the inputs. Returns the files named directly, and the files found through directories and patterns."""
        named: list[Place] = []
        listed: list[ListedFile] = []
        folders: dict[bytes, Key] = {}
        previous_folders = self._folders
        seen_keys: set[Key] = set()
        for number, path in enumerate(self._paths):
            is_folder = os.path.isdir(path)
            if not is_folder and (os.path.lexists(path) or not glob.has_magic(path)):
                key = self._watch_named_file(path)
                if key is not None and key not in seen_keys:
                    named.append((number, path))
                    seen_keys.add(key)
                # It may be created and rotated between two scans.
                elif key is None and path not in self._active.partitions:
                    self._active.ended.setdefault(path, self._start_of_absent(path))
                continue
            if is_folder:
                folders[path] = self._watch_directory(path)
            else:
                self._watcher.watch_folder(path)
            for file_path, status in list_files(path, skipping, is_bounded=self._is_bounded):
                key = status.key
                if key in seen_keys:
                    continue
                seen_keys.add(key)
                folder = os.path.dirname(file_path)
                if folder not in folders:
                    folders[folder] = self._watch_directory(folder)
                counts_at_once = not is_folder or self._is_last_scan or folders[folder] not in previous_folders
                listed.append(
                    ListedFile((number, file_path), folders[folder], status, key, not is_folder, counts_at_once)
                )
        self._folders = set(folders.values())
        return named, listed

    def _check_listed(self, listed: list[ListedFile], skipping: Skipping, now_s: float) -> None:
        """Reports skipped files. In the first scan, also rejects the files of a table that has a transaction log."""
        previously_skipped = self._skipped
        options = self._options
        if previously_skipped is None and options.reader == "table" and not options.all_files:
            check_unversioned(filter(has_binary_name, [entry.place[1] for entry in listed]))
        self._skipped = {path: (previously_skipped or {}).get(path, now_s) for path in skipping.skipped}
        if previously_skipped is None or any(now_s - since >= SKIPPED_S for since in self._skipped.values()):
            skipping.report_skipped()
        else:
            skipping.report_uncommitted()

    def _advance_since(self) -> None:
        """Advances ``_since_ns`` to the last scan, once every partition has opened a file.

        Every log that existed at that time has a read position.
        """
        if self._started_ns and all(partition.key is not None for partition in self._active.partitions.values()):
            self._since_ns = max(self._since_ns, self._first_scan.time_ns, self._started_ns - SLACK_NS)

    def _has_only_first_scan(self, path: bytes) -> bool:
        """Whether the stream's first scan is the only information about a file that the user named."""
        return not self._since_ns and path in self._first_scan.paths

    def _start_of_absent(self, path: bytes) -> Position:
        """Returns the start position for a log that the user named and that does not exist now."""
        if self._skipped is not None or not self._has_only_first_scan(path):
            return absent_log_position(path, time.time_ns())
        return self._unseen_logs(set(), set()).start_of(path) or absent_log_position(path, self._first_scan.time_ns)

    def _unseen_logs(self, keys: set[Key], known_logs: set[bytes]) -> UnseenLogs:
        """Returns a finder for logs that were rotated before the stream had a position in them."""

        def is_free(status: FileStatus) -> bool:
            return self._known_files.find(status.key) is None and status.key not in self._active.renamed

        heads = {} if self._since_ns else self._first_scan.heads
        since_ns = self._since_ns or self._first_scan.time_ns
        olddirs = self._rules.olddirs
        return UnseenLogs(since_ns, heads, keys, sorted(known_logs), is_free, olddirs)

    def _new_logs(self, named: list[Place], listed: list[ListedFile]) -> dict[Place, Position]:
        """Returns the start positions of logs that were rotated before any of their data was read."""
        known_files = self._known_files
        active = self._active
        ends = [*[file.position for file in known_files.all()], *known_files.emptied, *known_files.recent]
        tracked_paths = {*active.partitions, *active.ended, *dict(active.renamed.state()), *[end.path for end in ends]}
        keys = {entry.key for entry in listed} | {status.key for _, path in named if (status := status_of(path))}
        keys |= {partition.key for partition in active.partitions.values() if partition.key is not None}
        unseen = self._unseen_logs(
            keys, tracked_paths | {entry.place[1] for entry in listed} | {path for _, path in named}
        )
        logs = [entry.place for entry in listed if entry.is_matched or has_log_name(entry.place[1])]
        for number, path in enumerate(self._paths):
            if glob.has_magic(path) and not os.path.lexists(path):
                logs += [(number, log) for log in unseen.absent(path)]
        logs = [place for place in logs if place[0] < self._inputs_before and place[1] not in tracked_paths]
        logs += [place for place in named if self._has_only_first_scan(place[1]) and place[1] not in tracked_paths]
        starts = {place: start for place in logs if (start := unseen.start_of(place[1])) is not None}
        return {place: start for place, start in starts.items() if place in named or not is_rotated_name(place[1])}

    def _begin_named(self, named: list[Place], log_starts: dict[Place, Position]) -> list[Partition]:
        """Creates and returns partitions for the directly named files that are not being read."""
        ended = self._active.ended
        partitions = list[Partition]()
        for place in named:
            has_ended = place[1] in ended and ended[place[1]].file != NO_FILE and self._is_last_scan
            if place[1] not in self._active.partitions and not has_ended:
                partitions.append(self._add(place, start=log_starts.pop(place, None) or ended.get(place[1])))
        return partitions

    def _begin_renamed(self, now_s: float) -> list[Partition]:
        """Creates and returns partitions for the renamed logs that have grown or may still grow."""
        partitions = list[Partition]()
        for log in self._active.renamed.poll(self._active.partitions, now_s, is_last=self._is_last_scan):
            partitions.append(self._add((0, log.origin), start=log.position))
            if log.file is not None and isinstance(lineage := partitions[-1].lineage, Lineage):
                lineage.handle = log.file.handle
        return partitions

    def _watch_named_file(self, path: bytes) -> Key | None:
        """Watches the directory of a directly named file. Returns the file's key, or None if it does not exist."""
        self._watcher.watch_folder(os.path.dirname(path))
        if self._is_bounded:
            find_inputs((path,))  # raises the same errors as a batch job
        status = status_of(path)
        if status is not None and not status.is_regular:
            raise not_followed(path)
        return None if status is None else status.key

    def _watch_directory(self, folder: bytes) -> Key:
        """Watches a directory for new files. Returns its key, or ``(0, 0)`` if it does not exist."""
        self._watcher.watch_folder(folder)
        status = status_of(folder or b".")
        return (0, 0) if status is None else status.key

    def _begin_listed(
        self,
        listed: list[ListedFile],
        log_starts: dict[Place, Position],
        now_s: float,
        started_ns: int,
        *,
        is_first: bool,
    ) -> list[Partition]:
        """Creates and returns partitions for the files in directories and patterns that are ready to be read."""
        self._arrivals.check_inodes(listed)
        vanished_files = self._known_files.begin_scan({entry.key for entry in listed})
        partitions = self._begin_rotated_away(vanished_files, listed)
        is_hurried = is_first or self._is_last_scan
        arrivals, unread = self._arrivals.select_ready(listed, self._closed, now_s, is_hurried=is_hurried)
        self._closed = set()
        latest_ns = max((entry.status.changed_ns for entry in listed), default=0)
        self._known_files.end_scan({entry.folder for entry in listed}, unread, latest_ns, started_ns)
        for arrival in arrivals:
            partitions.append(self._add(*arrival._replace(start=arrival.start or log_starts.get(arrival.place))))
            # The log was not watched before this scan.
            if is_first and isinstance(lineage := partitions[-1].lineage, Lineage):
                was_there = arrival.start is not None and arrival.start.file.key in self._known_files.expected
                lineage.expects_start = was_there and has_log_name(arrival.place[1])
        for (number, path), start in log_starts.items():
            if path not in self._active.partitions and not os.path.lexists(path):
                partitions.append(
                    self._add((number, path), self._watch_directory(os.path.dirname(path)), _NO_KEY, start)
                )
        return partitions

    def _begin_rotated_away(self, vanished_files: list[Finished], listed: list[ListedFile]) -> list[Partition]:
        """Creates and returns partitions for logs that were read to their end, then grew and were rotated away.

        Only logs whose original path has no new file are handled here.
        """
        partitions = list[Partition]()
        listed_paths = {entry.place[1] for entry in listed} if vanished_files else set()
        for file in vanished_files:
            if file.place is None or file.place[1] in listed_paths or file.place[1] in self._active.partitions:
                continue
            path = file.place[1]
            end = file.position
            if (
                self._known_files.last_at(path) is not end
                or not has_log_name(path)
                or end.file.key in self._active.renamed
            ):
                continue
            finder = LineageFinder(path, lambda status: True, self._rules.olddirs)
            if not is_rotated_name(path):
                has_more = finder.has_more(end)
            elif (copy := finder.find_copy(end)) is None:
                has_more = False
            else:  # it may have grown before it was compressed
                copy[0].close()
                has_more = copy[1] is Match.LONGER and copy[0].path not in listed_paths
            if has_more:
                partitions.append(self._add(file.place, file.folder or _NO_KEY, end.file.key, end))
        return partitions

    def _add_again(self, name: str) -> Partition:
        """Recreates and returns a partition from its name, regardless of which file is at its path now."""
        if log_of(os.fsencode(name)) is not None:
            return self._add((0, os.fsencode(name)))
        for number, path in enumerate(self._paths):
            if name_of(path) == name and not os.path.isdir(path):
                return self._add((number, path), start=self._active.ended.get(path))
        path = os.fsencode(name)
        number = next((number for number, input_path in enumerate(self._paths) if path.startswith(input_path)), 0)
        return self._add((number, path), self._watch_directory(os.path.dirname(path)), _NO_KEY)

    def _add(
        self,
        place: Place,
        folder: Key | None = None,
        key: Key | None = None,
        start: Position | None = None,
        idle_timer: IdleTimer | None = None,
    ) -> Partition:
        """Creates a partition with its reader, registers it as active, and returns it."""
        lineage = Lineage(place[1], self._rules, self._active, None if folder is None else key, start, idle_timer)
        lineage.header = self._known_files.header_of(place[1])
        if self._is_last_scan:
            lineage.finish()
        partition = Partition(lineage, place, folder, key)
        self._active.partitions[place[1]] = partition
        partition.is_continued = start is not None
        return partition


def _decode(state: bytes, paths_checksum: int) -> _State:
    """Decodes the saved state of followed files, and checks that it belongs to the same input paths."""
    if not state:
        return _State(paths_checksum)
    try:
        decoded = msgspec.msgpack.decode(state, type=_State)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the state of followed files is damaged: {error}: start with a new state") from error
    if decoded.paths != paths_checksum:
        raise UsageError(
            "the stream's state was created for other paths: give the same paths in the same order, or use a new state"
        )
    return _remounted(decoded)


def _remounted(state: _State) -> _State:
    """Updates the file keys in a saved state, which a remount may have changed, and returns the state."""
    memory = state.memory
    for ends in (memory.last, memory.emptied, memory.rotated):
        ends[:] = map(remounted, ends)
    for logs in (state.ended, state.renamed):
        logs[:] = [(log, remounted(end)) for log, end in logs]
    state.begun[:] = [
        (place, folder and remounted_key(folder, place[1]), remounted_key(key, place[1]))
        for place, folder, key in state.begun
    ]
    return state
