"""All files that the paths of a program name, now and later.

A file that the user names itself is one partition for ever, with all that it is rotated into. Each file of a folder or
a pattern is a partition, too, and ends when no writer has it open. If somebody writes to such a file again, or puts
another one in its place, the partition is found again and goes on where it was.

The caller keeps :meth:`Followed.state` together with the positions of the partitions that have not ended, and gives
both back at the next start. Then each line is read once, whenever the program was killed.
"""

from __future__ import annotations

import glob
import os
import time

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.arrivals import Arrivals, Listed
from mrcore.connectors.files.at_work import AtWork, Begun, Partition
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
from mrcore.connectors.files.unseen_logs import NO_FILE, FirstLook, UnseenLogs, blank_at, decode_look
from mrcore.connectors.files.wake_up import WakeUp
from mrcore.errors import CorruptionError, InputError, UsageError
from mrcore.formats.discovery.content import has_binary_name
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import followed_paths
from mrcore.formats.discovery.skipping import Skipping, check_unversioned
from mrcore.storage.inputs.mapped import STDIN

FILES_FEW = 10_000
PAUSE_S = 0.0002
"""With more files than this in its folders, a program pauses between two looks: so many seconds for each file. A look
takes some 10 µs for each, and thus a small part of the time."""
SKIPPED_S = 10.0
"""A file that comes later is told of when it was skipped for so many seconds: most are renamed before that."""
UNWATCHED_S = 5.0
"""After so long without a look, a new log may have been rotated already."""
_NO_KEY = 0, 0


class _State(msgspec.Struct, array_like=True):
    """What :meth:`Followed.state` encodes."""

    paths: int  # XXH3-64 of the paths
    memory: Memory = msgspec.field(default_factory=Memory)
    begun: list[Begun] = []
    ended: list[tuple[bytes, Position]] = []  # files that the user named, that are not there yet or were drained
    renamed: list[tuple[bytes, Position]] = []  # logs, and how far a renamed file of each was read
    olddirs: tuple[bytes, ...] = ()
    looked_ns: int = 0  # each log that was there at this time has a position; 0: see the stream's first look


class Followed:
    """Finds the partitions of a stream of files, and remembers which have ended.

    All calls come from one thread, and none waits for anything. Hard links are one file here, because they look like a
    file that was renamed.

    Args:
        paths: files, folders and patterns, as batch jobs take them. A file may not be there yet.
        settle_s: a file of a folder without a writer is complete when it has not changed for so long.
        rotate_wait_s: the same for one that ends within a line. A renamed log that rests holds windows for so long.
        idle_s: a file that may have a writer holds windows for so long; None: the user has not said.
        olddirs: folders into which logs are rotated, besides those that are found; None: as in the last life.
        on_gap: ``fail``: an error when something is gone before it was read; ``skip``: it is counted.
        is_raw: the bytes of compressed files are taken as they are.
        is_bounded: take the files that are there now, as a batch job does, and nothing that comes later.
        state: what :meth:`state` returned in the program's last life; empty: this is the first.
        first_look: see :func:`mrcore.connectors.files.unseen_logs.first_look`; empty: the stream begins now.
        memory: bytes of a worker, of which the window of a compressed file may take half; 0: any.

    Attributes:
        is_over: whether :meth:`look` will find nothing any more.

    Raises:
        UsageError: an argument makes no sense, or the state is that of other paths.
        InputError: a path cannot be followed.
        CorruptionError: the state is damaged.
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
        self._skipped: dict[bytes, float] | None = None  # since when; None before the first look
        self._is_bounded = is_bounded
        self._is_last_look = is_bounded
        last_life = _decode(state, xxh3_64_intdigest(b"\0".join(self._paths)))
        self._check = last_life.paths
        olddirs = last_life.olddirs if olddirs is None else olddirs
        reader = self._options.reader
        self._rules = Rules(settle_s, rotate_wait_s, on_gap == "skip", is_raw, reader, memory, idle_s, olddirs)
        self._first = decode_look(first_look) if first_look else FirstLook(self._paths, time.time_ns())
        # as in the state, and of the last look
        self._since_ns = last_life.looked_ns
        self._started_ns = 0
        self._inputs_before = last_life.memory.mark.inputs  # those from this number on were added just now
        self._known = KnownFiles(last_life.memory)
        self._wake_up = WakeUp()
        self._at_work = AtWork(self._known, self._wake_up, dict(last_life.ended), olddirs)
        self._at_work.renamed.restore(last_life.renamed)
        self._arrivals = Arrivals(self._known, self._at_work, self._rules)
        self._found = [self._add(*begun) for begun in last_life.begun]
        for partition, (_, _, key) in zip(self._found, last_life.begun, strict=True):
            partition.key = key
        self._closed: set[bytes] = set()
        self._folders: set[Key] = set()  # that were there at the last look
        self._looked_s = 0.0
        self._count = 0
        self.is_over = False

    @property
    def files(self) -> AtWork:
        """Keeps account of the files that are read, for whoever lets other processes read them."""
        return self._at_work

    def complete(self) -> list[Position]:
        """Returns where the files ended that are still there."""
        listed = [file for file in self._known.all() if file.place is not None]
        here = [file.position for file in listed if file.is_there or path_now(file.position)]
        ends = {end.file.key: end for end in [*here, *self._known.rotated.present()]}
        return list(ends.values())

    def counters(self) -> dict[str, int]:
        """Returns how often files were emptied or replaced, and how often something was left out: see ``on_gap``."""
        counts = {"files_emptied": self._at_work.emptied, "files_lost": self._at_work.lost + self._arrivals.gaps}
        return {name: count for name, count in counts.items() if count}

    @property
    def unsettled(self) -> int:
        """How many files of folders were seen, and have to wait before they are read."""
        return self._arrivals.unsettled

    def wants_snapshot(self) -> bool:
        """Whether a file was emptied or deleted since the last call, so that its rows might not be read again."""
        is_wanted = self._at_work.wants_snapshot
        self._at_work.wants_snapshot = False
        return is_wanted

    def fileno(self) -> int:
        """Returns a descriptor that can be read when there may be something new; -1: there is none.

        The system may drop what it has to say. So look and read every few seconds in any case.
        """
        return self._wake_up.fd

    def clear(self) -> bool:
        """Makes :meth:`fileno` wait for what happens from now on. Call it before you read files.

        Returns:
            Whether :meth:`look` may find something.
        """
        closed, is_new = self._wake_up.take()
        self._closed |= closed
        return is_new or self._at_work.renamed.has_news

    def look(self, now_s: float) -> list[Lineage]:
        """Returns the partitions found since the last call, in the order in which a batch job reads their files.

        Cost: some 10 µs for each file of the folders and patterns.

        Args:
            now_s: seconds since 1970.

        Raises:
            InputError: a folder or file cannot be read, or nobody knows whether a file was read.
        """
        self.clear()
        is_early = self._count > FILES_FEW and 0 <= now_s - self._looked_s < self._count * PAUSE_S
        self.is_over &= not (self._at_work.has_early_end or self._at_work.renamed.has_news)
        self._at_work.has_early_end = False
        if self.is_over or (is_early and not self._is_last_look):
            self._at_work.renamed.has_news = False
            return []
        started_ns = time.time_ns()
        skipping = Skipping(self._options)
        try:
            named, listed = self._list(skipping)
        except InputError as error:
            if isinstance(error.__cause__, FileNotFoundError) and not self._is_bounded:
                return []  # a folder was removed while we went through it: the next look tells
            raise
        is_first = self._skipped is None
        self._check_listed(listed, skipping, now_s)
        self._advance_since()
        is_unwatched = is_first or now_s - self._looked_s >= UNWATCHED_S
        new = self._new_logs(named, listed) if is_unwatched else {}
        self._found += self._begin_named(named, new)
        self._found += self._begin_renamed(now_s)
        self._found += self._sort_out(listed, new, now_s, started_ns, is_first=is_first)
        for partition in self._found if is_unwatched else ():
            if isinstance(partition.lineage, Lineage):
                partition.lineage.was_unwatched = True
        found = sorted(self._found, key=lambda partition: partition.place)
        self._found = []
        self._looked_s = now_s
        self._count = len(listed)
        self._started_ns = started_ns
        self.is_over = self._is_last_look and not self.unsettled and not self._at_work.renamed.has_news
        return [partition.lineage for partition in found if isinstance(partition.lineage, Lineage)]  # nobody has it yet

    def find_again(self, name: str) -> Lineage:
        """Returns a partition that the program's last life has found since it wrote down the state.

        Its files may have other names by now. So its lineage is to be opened with the place where it has begun.
        """
        partition = next((one for one in self._found if name_of(one.place[1]) == name), None)
        if partition is None:
            partition = self._add_again(name)
        else:
            self._found.remove(partition)
        assert isinstance(partition.lineage, Lineage), "nobody has it yet"
        return partition.lineage

    def finish(self) -> None:
        """Lets all partitions end where their files end now. Look until :attr:`is_over`, to find the last ones."""
        self._is_last_look = True
        for partition in self._at_work.partitions.values():
            partition.lineage.finish()

    def state(self) -> bytes:
        """Returns what the next start has to know, besides the positions of the partitions that have not ended.

        It takes some kilobytes, and some bytes for each folder, however many files were read.
        """
        work = self._at_work
        ended = sorted(work.ended.items())
        renamed = work.renamed.state()
        self._advance_since()
        memory = self._known.memory()
        state = _State(self._check, memory, work.begun(), ended, renamed, self._rules.olddirs, self._since_ns)
        return msgspec.msgpack.encode(state, order="deterministic")

    def close(self) -> None:
        """Closes all files."""
        for partition in self._at_work.partitions.values():
            partition.lineage.close()
        self._at_work.renamed.close()
        self._wake_up.close()

    def _list(self, skipping: Skipping) -> tuple[list[Place], list[Listed]]:
        """Returns the files that the user named themselves, and those of folders and patterns."""
        named: list[Place] = []
        listed: list[Listed] = []
        folders: dict[bytes, Key] = {}
        before = self._folders
        seen: set[Key] = set()
        for number, path in enumerate(self._paths):
            is_folder = os.path.isdir(path)
            if not is_folder and (os.path.lexists(path) or not glob.has_magic(path)):
                key = self._look_at(path)
                if key is not None and key not in seen:
                    named.append((number, path))
                    seen.add(key)
                elif key is None and path not in self._at_work.partitions:  # it may come and be rotated unseen
                    self._at_work.ended.setdefault(path, self._start_of_absent(path))
                continue
            if is_folder:
                folders[path] = self._look_into(path)
            else:
                self._wake_up.watch_folder(path)
            for each, status in list_files(path, skipping, is_bounded=self._is_bounded):
                key = status.key
                if key in seen:
                    continue
                seen.add(key)
                folder = os.path.dirname(each)
                if folder not in folders:
                    folders[folder] = self._look_into(folder)
                counts_at_once = not is_folder or self._is_last_look or folders[folder] not in before
                listed.append(Listed((number, each), folders[folder], status, key, not is_folder, counts_at_once))
        self._folders = set(folders.values())
        return named, listed

    def _check_listed(self, listed: list[Listed], skipping: Skipping, now_s: float) -> None:
        """Tells what is skipped, and refuses at the start the files of a table that has a log of its own."""
        before = self._skipped
        options = self._options
        if before is None and options.reader == "table" and not options.all_files:
            check_unversioned(filter(has_binary_name, [one.place[1] for one in listed]), options, are_named=False)
        self._skipped = {path: (before or {}).get(path, now_s) for path in skipping.skipped}
        if before is None or any(now_s - since >= SKIPPED_S for since in self._skipped.values()):
            skipping.tell()
        else:
            skipping.tell_uncommitted()

    def _advance_since(self) -> None:
        """Notes the time of the last look, once all that it has found is open."""
        if self._started_ns and all(one.key is not None for one in self._at_work.partitions.values()):
            self._since_ns = max(self._since_ns, self._first.time_ns, self._started_ns - SLACK_NS)

    def _is_since_first_look(self, path: bytes) -> bool:
        """Whether the stream's first look is all that is known of a file that the user named."""
        return not self._since_ns and path in self._first.paths

    def _start_of_absent(self, path: bytes) -> Position:
        """Returns where a named log begins that is not there."""
        if self._skipped is not None or not self._is_since_first_look(path):
            return blank_at(path, time.time_ns())
        return self._unseen_logs(set(), set()).start_of(path) or blank_at(path, self._first.time_ns)

    def _unseen_logs(self, keys: set[Key], known_logs: set[bytes]) -> UnseenLogs:
        def is_free(status: FileStatus) -> bool:
            return self._known.find(status.key) is None and status.key not in self._at_work.renamed

        heads = {} if self._since_ns else self._first.heads
        since_ns = self._since_ns or self._first.time_ns
        olddirs = self._rules.olddirs
        return UnseenLogs(since_ns, heads, keys, sorted(known_logs), is_free, olddirs)

    def _new_logs(self, named: list[Place], listed: list[Listed]) -> dict[Place, Position]:
        """Returns where those logs begin of which nothing was read, and that have been rotated already."""
        known = self._known
        work = self._at_work
        ends = [*[file.position for file in known.all()], *known.emptied, *known.recent]
        seen = {*work.partitions, *work.ended, *dict(work.renamed.state()), *[end.path for end in ends]}
        keys = {each.key for each in listed} | {status.key for _, path in named if (status := status_of(path))}
        keys |= {one.key for one in work.partitions.values() if one.key is not None}
        unseen = self._unseen_logs(keys, seen | {each.place[1] for each in listed} | {path for _, path in named})
        logs = [each.place for each in listed if each.is_matched or has_log_name(each.place[1])]
        for number, path in enumerate(self._paths):
            if glob.has_magic(path) and not os.path.lexists(path):
                logs += [(number, log) for log in unseen.absent(path)]
        logs = [place for place in logs if place[0] < self._inputs_before and place[1] not in seen]
        logs += [place for place in named if self._is_since_first_look(place[1]) and place[1] not in seen]
        starts = {place: start for place in logs if (start := unseen.start_of(place[1])) is not None}
        return {place: start for place, start in starts.items() if place in named or not is_rotated_name(place[1])}

    def _begin_named(self, named: list[Place], new: dict[Place, Position]) -> list[Partition]:
        """Returns the partitions of files that the user named and nobody reads."""
        ended = self._at_work.ended
        made = list[Partition]()
        for place in named:
            has_ended = place[1] in ended and ended[place[1]].file != NO_FILE and self._is_last_look
            if place[1] not in self._at_work.partitions and not has_ended:
                made.append(self._add(place, start=new.pop(place, None) or ended.get(place[1])))
        return made

    def _begin_renamed(self, now_s: float) -> list[Partition]:
        """Returns the partitions of renamed logs that have grown, or may grow."""
        made = list[Partition]()
        for log in self._at_work.renamed.look(self._at_work.partitions, now_s, is_last=self._is_last_look):
            made.append(self._add((0, log.origin), start=log.position))
            if log.file is not None and isinstance(lineage := made[-1].lineage, Lineage):
                lineage.handle = log.file.handle
        return made

    def _look_at(self, path: bytes) -> Key | None:
        """Returns what a file is known by that the user named itself; None if it is not there yet."""
        self._wake_up.watch_folder(os.path.dirname(path))
        if self._is_bounded:
            find_inputs((path,))  # has the errors of batch jobs
        status = status_of(path)
        if status is not None and not status.is_regular:
            raise not_followed(path)
        return None if status is None else status.key

    def _look_into(self, folder: bytes) -> Key:
        """Returns what a folder is known by."""
        self._wake_up.watch_folder(folder)
        status = status_of(folder or b".")
        return (0, 0) if status is None else status.key

    def _sort_out(
        self, listed: list[Listed], new: dict[Place, Position], now_s: float, started_ns: int, *, is_first: bool
    ) -> list[Partition]:
        """Returns the new partitions among the files of folders and patterns."""
        self._arrivals.check_inodes(listed)
        gone = self._known.begin_look({each.key for each in listed})
        made = self._follow_gone(gone, listed)
        is_hurried = is_first or self._is_last_look
        arrivals, unread = self._arrivals.sort_out(listed, self._closed, now_s, is_hurried=is_hurried)
        self._closed = set()
        latest_ns = max((each.status.changed_ns for each in listed), default=0)
        self._known.end_look({each.folder for each in listed}, unread, latest_ns, started_ns)
        for arrival in arrivals:
            made.append(self._add(*arrival._replace(start=arrival.start or new.get(arrival.place))))
            if is_first and isinstance(lineage := made[-1].lineage, Lineage):  # nobody saw what happened to the log
                was_there = arrival.start is not None and arrival.start.file.key in self._known.expected
                lineage.expects_start = was_there and has_log_name(arrival.place[1])
        for (number, path), start in new.items():
            if path not in self._at_work.partitions and not os.path.lexists(path):
                made.append(self._add((number, path), self._look_into(os.path.dirname(path)), _NO_KEY, start))
        return made

    def _follow_gone(self, gone: list[Finished], listed: list[Listed]) -> list[Partition]:
        """Returns partitions for complete logs that were written to and rotated, if nothing is at their path now."""
        made = list[Partition]()
        present = {each.place[1] for each in listed} if gone else set()
        for file in gone:
            if file.place is None or file.place[1] in present or file.place[1] in self._at_work.partitions:
                continue
            path = file.place[1]
            end = file.position
            if self._known.last_at(path) is not end or not has_log_name(path) or end.file.key in self._at_work.renamed:
                continue
            finder = LineageFinder(path, lambda status: True, self._rules.olddirs)
            if not is_rotated_name(path):
                has_more = finder.has_more(end)
            elif (copy := finder.find_copy(end)) is None:
                has_more = False
            else:  # it may have grown before it was compressed
                copy[0].close()
                has_more = copy[1] is Match.LONGER and copy[0].path not in present
            if has_more:
                made.append(self._add(file.place, file.folder or _NO_KEY, end.file.key, end))
        return made

    def _add_again(self, name: str) -> Partition:
        """Adds a partition by its name, whatever is at its path now."""
        if log_of(os.fsencode(name)) is not None:
            return self._add((0, os.fsencode(name)))
        for number, path in enumerate(self._paths):
            if name_of(path) == name and not os.path.isdir(path):
                return self._add((number, path), start=self._at_work.ended.get(path))
        path = os.fsencode(name)
        number = next((number for number, one in enumerate(self._paths) if path.startswith(one)), 0)
        return self._add((number, path), self._look_into(os.path.dirname(path)), _NO_KEY)

    def _add(
        self,
        place: Place,
        folder: Key | None = None,
        key: Key | None = None,
        start: Position | None = None,
        idle_timer: IdleTimer | None = None,
    ) -> Partition:
        lineage = Lineage(place[1], self._rules, self._at_work, None if folder is None else key, start, idle_timer)
        lineage.header = self._known.header_of(place[1])
        if self._is_last_look:
            lineage.finish()
        partition = Partition(lineage, place, folder, key)
        self._at_work.partitions[place[1]] = partition
        partition.is_continued = start is not None
        return partition


def _decode(state: bytes, paths: int) -> _State:
    if not state:
        return _State(paths)
    try:
        found = msgspec.msgpack.decode(state, type=_State)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the state of followed files is damaged: {error}: start with a new state") from error
    if found.paths != paths:
        raise UsageError("the state is for other paths: give the same ones in the same order, or use a new state")
    return _remounted(found)


def _remounted(state: _State) -> _State:
    """Returns a state with the keys that its files have now."""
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
