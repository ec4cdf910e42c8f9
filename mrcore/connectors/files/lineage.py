"""A file and all that it is rotated into: one partition of a stream.

A program writes to ``app.log``. Somebody renames that to ``app.log.1``, and the program goes on in a new ``app.log``.
The lineage reads the old file to its end first, then each file that came after it. It leaves a file that still has a
writer when a newer one has rows; :mod:`mrcore.connectors.files.renamed_logs` watches it from then on. If a log is
copied and emptied instead, the lineage looks in the copy for what it has not read yet. What is written between copying
and emptying may be lost: no reader can help that.

Where a file is left depends on timing. So the journal gets these ends, and a replay follows them.
"""

from __future__ import annotations

import enum
import math
import os
from typing import Protocol

import msgspec

from mrcore.base.config import show_size
from mrcore.connectors.files.copies import Match
from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of, resolved, status_of
from mrcore.connectors.files.idle_timer import LONG_AGO_S, IdleTimer
from mrcore.connectors.files.lineage_finder import LineageFinder, Next
from mrcore.connectors.files.open_file import OpenFile, open_file
from mrcore.connectors.files.packed_file import PackedFile
from mrcore.connectors.files.remount import remounted
from mrcore.connectors.files.renamed_logs import log_of, open_handle
from mrcore.connectors.files.rotation import has_log_name, is_rotated_name
from mrcore.connectors.files.writers import Writer
from mrcore.errors import InputError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, large_window, packing_of
from mrcore.formats.codecs.decompression import WINDOW_FREE, memory_of, window_error
from mrcore.formats.discovery.content import TABLES, check_content, content_of, has_binary_name
from mrcore.formats.discovery.paths import Reader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.connectors.files.descriptors import Descriptors
    from mrcore.connectors.files.packed_file import Decompressors

QUIET_S = 0.05
"""Nobody is asked about the writers of a file that was written to within this time, unless it was renamed."""
_FIND_IT = "restore the file, give the folder that it was moved to (olddir='DIR')"


class End(enum.Enum):
    """What it means that a file has no more bytes."""

    WAIT = "more may come"
    AGAIN = "the rest of the file is to be read now, in a copy of it"
    LEFT = "a line without its end is left to another partition; the next file is read from its beginning"
    NEXT = "the file is complete, so a last line without its end is a line; the next file is read from its beginning"
    FINISHED = "the file is complete as with NEXT, and nothing comes after it"
    PAUSED = "a line without its end is left as with LEFT, and nothing comes for now"
    TRUNCATED = "somebody emptied the file; what is there now is read from its beginning"


class Rules(msgspec.Struct, frozen=True):
    """How files are followed: see :class:`mrcore.connectors.files.followed.Followed`."""

    settle_s: float
    rotate_wait_s: float
    skips_gaps: bool
    is_raw: bool
    reader: Reader = "copy"
    memory: int = 0
    idle_s: float | None = None
    olddirs: tuple[bytes, ...] = ()


class Files(Protocol):
    """What a lineage asks and tells those who keep account of all files."""

    decompressors: Decompressors
    descriptors: Descriptors

    def is_free(self, lineage: Lineage, status: FileStatus) -> bool:
        """Whether a file may come next: no other lineage reads it, and none has read it as it is."""

    def take(self, lineage: Lineage) -> None:
        """Called when a lineage has opened a file."""

    def writer(self, lineage: Lineage, device: int) -> Writer:
        """Returns what is known about the writers of the present file of a lineage."""

    def complete(self, lineage: Lineage, position: Position, changed_ns: int) -> None:
        """Called when a lineage has read a file to its end."""

    def leave(self, lineage: Lineage, position: Position, handle: bytes) -> None:
        """Called before that, if the file was renamed and a newer one follows. The handle is valid until it returns."""

    def empty(self, position: Position) -> None:
        """Called when somebody has emptied or replaced a file behind a position."""

    def doubt(self, lineage: Lineage, path: bytes) -> None:
        """Called when a rotated file is left out as a copy, although it may hold other rows with the same text."""

    def lose(self) -> None:
        """Called when something is left out because it was gone before it was read."""

    def replace(self, position: Position) -> None:
        """Called when a lineage goes on behind a position in a compressed copy, because the file is gone."""

    def end(self, lineage: Lineage) -> None:
        """Called when nothing comes any more."""


class Lineage:
    """Reads a file and its successors.

    Args:
        path: what the user named, what was found in a folder that the user named, or the name of a renamed log.
        found: what the file in a folder is known by; None: the user named the file itself, so more may always come.
        start: where an earlier lineage of this path ended.
        idle_timer: for how long the file has not changed.

    Attributes:
        name: the path as text.
        origin: the path.
        packing: the format in which the present file is compressed; empty: it is not. Offsets are those of the text.
        header: that the reader has found last.
        number: of the present file, or of the next one while there is none.
        passed: where files were left, until the caller empties the list.
        handle: by which the file of ``start`` may be opened; see :class:`mrcore.connectors.files.open_file.OpenFile`.
        expects_start: it is a gap if the file of ``start`` is gone, although that was complete.
        was_unwatched: whether the log may have been copied and emptied since ``start`` without anybody looking.
        is_last: whether :meth:`finish` was called.
    """

    def __init__(
        self,
        path: bytes,
        rules: Rules,
        files: Files,
        found: Key | None,
        start: Position | None = None,
        idle_timer: IdleTimer | None = None,
    ) -> None:
        self.name = name_of(path)
        self.origin = path
        self.packing = ""
        self.number = 0
        self.passed = list[Position]()
        self.header = b""
        self._is_log = found is None or has_log_name(path)
        self.handle = b""
        self.expects_start = False
        self.was_unwatched = False
        self.is_last = False
        self._rules = rules
        self._files = files
        self._found = found
        self._start = start
        self._is_renamed = log_of(path) is not None
        self._has_successors = not self._is_renamed and (found is None or not is_rotated_name(path))
        self._path = log_of(path) or path
        self._finder = LineageFinder(self._path, self._may_take, rules.olddirs, self._doubt)
        self._is_endless = found is None and not self._is_renamed
        self._file: OpenFile | PackedFile | None = None
        self._original: Key | None = None  # of the file of which the present one is a copy
        self._last: Position | None = None  # the end of the file before the present one
        self._began: Position | None = None  # None: nobody has asked for a position yet
        self._is_copy = False  # whether the present file is one, so that nobody writes to it
        self._is_reopened = False  # whether a writer has come back to a file that was complete
        self._written_ns = 0  # the last write to the present file that was seen
        self._rested: tuple[int, int] | None = None  # its size and last write when its end was last reached
        self._newer_s = math.inf  # since when there is a newer file with rows
        self._looked: tuple[object, float] = (), 0.0  # what was at the path when no such file was found, and when
        self._idle_timer = idle_timer or IdleTimer()

    @property
    def fd(self) -> int:
        """The descriptor of the present file; -1 while the next one is not there yet."""
        return -1 if self._file is None else self._file.fd

    @property
    def path(self) -> bytes:
        """Where the present file was opened."""
        return self._path if self._file is None else self._file.path

    @property
    def key(self) -> Key | None:
        """What the present file is known by."""
        return None if self._file is None else self._file.file.key

    @property
    def reached(self) -> Position | None:
        """A position to which the present file was read at least."""
        return None if self._file is None else self._file.reached()

    # ---- opening ------------------------------------------------------------------------------------

    def open(self, position: Position | None = None) -> int:
        """Opens the file of a position, whatever its name is now, and returns the offset from which to read.

        Args:
            position: None: the beginning, or where an earlier lineage of this path ended.

        Raises:
            InputError: what comes behind the position is gone, or a file cannot be read.
        """
        start = self._start if position is None else remounted(position)
        if start is None:
            self._open_first()
            return 0
        self.number = max(0, start.number)
        start = msgspec.structs.replace(start, began=None, passed=None, number=self.number)
        self._began = start
        self._last = start.previous
        self.header = start.header
        is_blank = not start.offset and not start.file.head_bytes
        file = open_handle(self.handle, start) or self._finder.find(start)
        is_unwatched = position is not None or self.was_unwatched
        is_suspect = file is not None and (is_unwatched or file.status().size == start.offset)
        if is_suspect and self._take_first_copy(file, start):
            return start.start
        if file is not None and not (is_blank and self._is_overtaken(file, start)):
            self._take(file)
            self._is_reopened = start.is_complete and file.status().size > start.offset and start.inner < 0
            self._unpack()
            return self._file.go_on(start) if isinstance(self._file, PackedFile) else start.offset
        if is_blank and self._has_successors:
            self._open_behind_blank(start, file)
        elif self._take_copy(start):
            return start.start
        else:
            self._open_behind_lost(start)
        return 0

    def _may_take(self, status: FileStatus) -> bool:
        return self._files.is_free(self, status)

    def _doubt(self, path: bytes) -> None:
        self._files.doubt(self, path)

    def _find_next(self, last: Position | None) -> Next:
        return self._finder.find_next(last) if self._has_successors else Next(None)

    def _open_first(self) -> None:
        if self._is_renamed:  # a replay of a partition that has found nothing
            return
        file = open_file(self._path) if self._found is None else self._finder.find_first(self._found)
        if file is not None:
            if self._found is None or self._files.is_free(self, file.status()):
                self._take(file)
            else:
                file.close()  # it is read under another name
        elif self._found is not None:
            self._lose(f"{shown(self._path)}, byte 0", "the file was deleted before it was read", "restore it")

    def _is_overtaken(self, file: OpenFile, blank: Position) -> bool:
        """Whether a log that was empty may have been written to, copied and emptied again."""
        return file.path == blank.path and file.status().written_ns > blank.written_ns and self._has_successors

    def _open_behind_blank(self, blank: Position, file: OpenFile | None) -> None:
        """Opens the first file with what was written since the log was empty. No checksum can tell which that is."""
        last = _before(blank)
        self._last = last
        if file is not None:
            file.close()
        self._take_next(self._finder.find_next(last))
        if self._file is None and file is not None:
            self._take(open_file(file.path))
        is_all_there = blank.previous is None or self._finder.is_there(last)
        is_rotated = self._file is not None and self.path != blank.path
        is_expected = not blank.is_complete or self.expects_start
        if is_expected and not (is_all_there if is_rotated else file is not None):
            self._lose_behind(blank)

    def _open_behind_lost(self, start: Position) -> None:
        self._files.empty(start)
        self._last = start
        self.number = self.number + 1
        self._take_next(self._find_next(start))
        self._began = start if self._file is None else None
        is_rotated_out = self._file is not None and self.path != resolved(self._path)
        if not start.is_complete or self.expects_start or is_rotated_out:
            self._lose_behind(start)

    def _lose_behind(self, start: Position) -> None:
        there = f"the new file starts at {shown(self.path)}, byte 0" if self._file else "no file is there now"
        why = f"the file was deleted, moved or truncated after the stream read up to there; {there}"
        self._lose(f"{shown(start.path)}, byte {start.offset:,}", why, _FIND_IT)

    def _take_copy(self, position: Position, size_min: int = 0) -> bool:
        """Goes on in a copy of a file, plain or compressed, if there is one."""
        found = self._finder.find_copy(position, size_min)
        if found is None:
            return False
        self._take(found[0])
        self._unpack()
        self._is_copy = True
        self._original = position.file.key
        if found[1] is Match.LONGER:
            self._files.replace(position)
        return True

    def _take_first_copy(self, file: OpenFile | None, position: Position) -> bool:
        """Goes on in a copy, and closes the file, if that was emptied and has got the same bytes again."""
        if file is None or not self._was_emptied(file, position) or not self._take_copy(_after(position)):
            return False
        file.close()
        return True

    def _was_emptied(self, file: OpenFile, position: Position) -> bool:
        is_log = self._has_successors and position.inner < 0 and file.path == resolved(self._path)
        return is_log and self._finder.was_emptied(position, file)

    # ---- reading ------------------------------------------------------------------------------------

    def begin(self, *, is_replay: bool = False) -> int:
        """Returns the offset of the text of the present file, behind NUL padding. Call it before each read at 0.

        Raises:
            InputError: the file is no input of the reader.
        """
        file = self._file
        if isinstance(file, OpenFile) and not file.file.head_bytes:
            status = file.status()
            if status.size > file.padding or status.written_ns > self._written_ns:
                blank = self.position(0)
                file.identify()
                self._written_ns = max(self._written_ns, status.written_ns)
                if blank is not None and not is_replay and (self._is_log or self._last or self._start):
                    self._catch_up(blank)
        self._unpack()
        if self._file is None or not self._file.file.head_bytes or self._rules.is_raw or has_binary_name(self.path):
            return 0
        return self._file.padding

    def _catch_up(self, blank: Position) -> None:
        """Goes on in a copy that was made since the log was last seen empty, if there is one."""
        here = status_of(self._path)
        if here is not None and here.key == self.key:
            found = self._find_next(_before(blank))
            if found.file is not None and found.file.file.key != self.key:
                self._take_next(found)
            elif found.file is not None:
                found.file.close()

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads from the present file, and returns how many bytes. 0: ask :meth:`end`.

        Unlike a read from :attr:`fd`, this never takes bytes from the middle of a file that was emptied and has grown
        again.
        """
        if self._file is None or not (offset or self._file.file.head_bytes or self._rules.is_raw):
            return 0
        return self._file.read_into(buffer, offset)

    def note_unread(self) -> None:
        """Notes that rows of the last read were left for the next one, so that a truncation would lose them."""
        if isinstance(self._file, OpenFile):
            self._file.is_behind = True

    @property
    def is_costly_to_leave(self) -> bool:
        """See :class:`mrcore.connectors.files.packed_file.PackedFile`."""
        return isinstance(self._file, PackedFile) and self._file.is_costly_to_leave

    def offset_of(self, position: Position) -> int:
        """Returns the offset of a position in the present file; -1: it is in another one."""
        if position.number >= 0:
            return position.start if position.number == self.number else -1
        return position.start if remounted(position).file.key in (self.key, self._original) else -1

    def position(self, offset: int, *, is_complete: bool = False) -> Position | None:
        """Returns the position behind what was read of the present file; None: there was nothing to be read yet."""
        if self._file is None:
            return self._last
        position = self._file.position(offset, is_complete=is_complete)
        if position.file.head_bytes and position.checked >= 0:
            self._written_ns = position.written_ns
        else:  # the time must not be that of a write or a truncation which nobody has looked at
            previous = None if offset or self._last is None else msgspec.structs.replace(self._last, previous=None)
            position = msgspec.structs.replace(position, written_ns=self._written_ns, previous=previous)
        position = msgspec.structs.replace(position, number=self.number, header=self.header if self._is_log else b"")
        self._began = self._began or position.head
        return position

    @property
    def beginning(self) -> Position | None:
        """Where the lineage has begun, so that another one can read the same; None: there was no file yet."""
        return self._began

    # ---- at the end of a file -----------------------------------------------------------------------

    def end(self, offset: int, now_s: float, tail: int = 0) -> End:
        """Says what it means that a read at this offset gave no byte. Cost: some system calls.

        Args:
            tail: how many bytes before the offset belong to a line that has not ended.

        Raises:
            InputError: a file cannot be read.
        """
        file = self._file
        if file is None:
            is_due = not self._is_endless or not 0 <= now_s - self._looked[1] < self._rules.rotate_wait_s
            if (self._last is not None or self._is_endless) and (is_due or os.path.exists(self._path)):
                self._looked = (), now_s
                self._take_next(self._find_next(self._last))
            return End.AGAIN if self._file else End.WAIT if self._is_endless else self._finish()
        status = file.status()
        if not file.reach(offset):
            return self._start_again(offset - tail)
        idle_for_s = self._idle_timer.seconds(status, now_s)
        if file.is_gone:
            return self._leave_gone(offset, status)
        if file.has_more(offset if file.file.head_bytes else file.padding, status):
            return End.WAIT
        rested = self._rested
        self._rested = (status.size, status.written_ns)
        if rested is not None and rested[0] == offset and rested != self._rested and isinstance(file, OpenFile):
            before = msgspec.structs.replace(file.reached(), written_ns=rested[1])  # written to, and not grown
            if self._was_emptied(file, before):
                self._written_ns = _after(before).written_ns
                return self._start_again(offset - tail)
        self._written_ns = status.written_ns if offset else self._written_ns
        here = status_of(self._path)
        if here is None or here.key != status.key:
            return self._end_renamed(offset, tail, status, here, now_s)
        if self._is_endless or not (self.is_last or now_s == math.inf or self._is_complete(offset, idle_for_s, now_s)):
            return End.WAIT
        return self._leave(self._end_of(offset), Next(None)) if file.status() == status or self.is_last else End.WAIT

    def _is_complete(self, offset: int, idle_for_s: float, now_s: float) -> bool:
        """Whether a file of a folder or a pattern that has its name is complete, so that it holds no windows."""
        assert self._file is not None
        rules = self._rules
        status = self._file.status()
        if idle_for_s < rules.settle_s or 0 <= now_s - status.written_ns / 1e9 < QUIET_S:
            return False
        writer = self._files.writer(self, status.device)
        is_whole = self._file.seems_whole(offset)
        if writer is Writer.OPEN:
            return False
        if writer is Writer.UNKNOWN and not (is_whole and self._file.has_end_mark(offset)):
            return idle_for_s >= (rules.idle_s or LONG_AGO_S)
        if self._is_reopened and rules.idle_s:  # its writer opens it for each line
            return now_s - status.written_ns / 1e9 >= rules.idle_s
        return is_whole or idle_for_s >= rules.rotate_wait_s

    def _end_renamed(self, offset: int, tail: int, status: FileStatus, here: FileStatus | None, now_s: float) -> End:
        """Decides about a file that was renamed or deleted, or is a copy."""
        assert self._file is not None
        rules = self._rules
        idle_for_s = self._idle_timer.seconds(status, now_s)
        is_over = self.is_last or now_s == math.inf or self._is_copy or isinstance(self._file, PackedFile)
        writer = Writer.NONE if is_over else self._files.writer(self, status.device)
        if writer is not Writer.OPEN and self._file.status().size != status.size:  # it wrote once more, and closed
            return End.AGAIN
        is_closed = writer is Writer.NONE or (writer is Writer.UNKNOWN and idle_for_s >= LONG_AGO_S)
        if isinstance(self._file, OpenFile):
            self._file.update_path()
        if self._is_renamed:
            patience_s = (writer is Writer.OPEN and rules.idle_s) or rules.rotate_wait_s
            if not is_closed and idle_for_s < patience_s:
                return End.WAIT
            return self._leave(self._end_of(offset if is_closed else offset - tail, is_complete=is_closed), Next(None))
        is_ending = is_closed and not (self._is_endless and status.links)
        seen = here and (here.key, here.size), is_closed
        if not is_ending and seen == self._looked[0] and 0 <= now_s - self._looked[1] < rules.settle_s:
            return End.WAIT
        is_complete = is_closed or (writer is Writer.UNKNOWN and not tail)
        end = self._end_of(offset if is_complete else offset - tail, is_complete=is_complete)
        found = self._find_next(end)
        if found.file is None:
            self._looked = seen, now_s
            return self._leave(end, found) if is_ending else End.WAIT
        if not is_closed:
            is_newer = here is None or found.file.file.key != here.key or here.size > 0
            self._newer_s = min(self._newer_s, now_s) if is_newer else math.inf
            # While a writer changes over, its last rows in the old file come before its first ones in the new file.
            waited_s = max(now_s - self._newer_s, now_s - status.written_ns / 1e9)
            if not is_newer or waited_s < rules.settle_s:
                self._looked = ((), 0.0) if is_newer else (seen, now_s)
                found.file.close()
                return End.WAIT
        return self._leave(end, found)

    def _end_of(self, offset: int, *, is_complete: bool = True) -> Position:
        position = self.position(offset, is_complete=is_complete)
        assert position is not None
        return position

    def _leave(self, end: Position, following: Next) -> End:
        """Goes on behind a file."""
        self.pass_by(end, is_followed=following.file is not None)
        self._take_next(following)
        if self._file is None and not self._is_endless:
            self._finish()
            return End.FINISHED if end.is_complete else End.PAUSED
        return End.NEXT if end.is_complete else End.LEFT

    def _leave_gone(self, offset: int, status: FileStatus) -> End:
        """Goes on behind a file that was deleted while it had no descriptor, in its compressed copy if there is one."""
        assert self._file is not None
        has_more = self._file.has_more(offset, status)
        end = self._end_of(offset)
        if not self.packing and self._take_copy(self._file.reached(), offset):
            return End.AGAIN
        if has_more:
            why = "the file was deleted while it was closed to stay within the open file limit (ulimit -n)"
            self._lose(f"{shown(end.path)}, byte {offset:,}", why, "restore it")
        return self._leave(end, self._find_next(end))

    def _start_again(self, offset: int) -> End:
        """Goes on in a copy of the emptied file if there is one, and otherwise with what was written after that."""
        file = self._file
        assert file is not None
        emptied = msgspec.structs.replace(file.reached(), written_ns=self._written_ns)
        end = self._end_of(offset)
        self._files.empty(emptied)
        if not self.packing and not self._is_copy and self._take_copy(emptied, offset):
            return End.AGAIN
        if isinstance(file, OpenFile) and file.is_behind and not self._finder.is_there(emptied):
            self._lose(f"{shown(end.path)}, byte {offset:,}", "the file was truncated before it was read", _FIND_IT)
        if emptied.offset == offset:
            end = msgspec.structs.replace(end, check=emptied.check, checked=emptied.checked)
        again = file.reopen()
        here = status_of(self._path)
        self._pass(end)
        found = self._find_next(end) if here is not None and here.key == again.file.key else Next(None)
        if found.file is not None:
            again.close()
        self._take_next(found if found.file is not None else Next(again))
        return End.TRUNCATED

    def finish(self) -> None:
        """Makes each file complete where it ends now, and the last one the end of the lineage."""
        self._is_endless = False
        self.is_last = True

    def close(self) -> None:
        """Closes the present file."""
        if self._file is not None:
            self._file.close()
            self._file = None

    # ---- replaying ----------------------------------------------------------------------------------

    def go_to(self, end: Position, *, is_at_start: bool) -> bool:
        """Opens the file in which an earlier run has read up to a position. Returns whether that is another one.

        Args:
            is_at_start: nothing was read of the present file, which may thus be another one than in that run.
        """
        if end.number == self.number and self._file is not None and not (is_at_start and end.offset):
            return False
        end = remounted(end)
        self.close()
        self.number = end.number
        self._last = end.previous or self._last
        self.header = end.header or self.header
        file = open_handle(self.handle, end) or self._finder.find(end)
        if self._take_first_copy(file, end):
            return True
        if file is None and not end.offset and not end.is_complete:
            self.open(end)
        elif file is not None and not end.offset and self._is_overtaken(file, end):
            self._open_behind_blank(end, file)
        elif file is not None:
            self._take(file)
        elif end.offset and not self._take_copy(end):
            self._take(self._finder.find(end.head))  # if nobody saw what stood before the end
        return True

    def pass_by(self, end: Position, *, is_followed: bool) -> None:
        """Leaves the present file at a position.

        Args:
            is_followed: by a newer file, and not by the same one after it was emptied.
        """
        file = self._file
        if file is not None:
            status = file.status()
            end = end if end.file.key == status.key else remounted(end)
            if is_followed and end.inner < 0 and not (self._is_copy and end.is_complete):
                self._files.leave(self, end, file.handle if isinstance(file, OpenFile) else b"")
            self._files.complete(self, end, status.changed_ns)
        self._pass(end)

    def end_at(self, position: Position | None) -> None:
        """Ends where an earlier run has found that nothing comes any more. What was written since is found anew."""
        position = position and msgspec.structs.replace(remounted(position), began=None, passed=None)
        self._last = position
        if self._file is not None and position is not None:
            self._files.complete(self, position, self._file.status().changed_ns)
        self.close()
        self._finish()

    # ---- changing files -----------------------------------------------------------------------------

    def _pass(self, end: Position) -> None:
        end = msgspec.structs.replace(end, passed=None)
        self._last = end
        self._began = self._began or end.head
        self.passed.append(end)
        self.number += 1
        self.close()

    def _take_next(self, found: Next) -> None:
        self._take(found.file)
        if found.missing_before:
            why = "the rotated file before this one was deleted or moved before it was read"
            self._lose(f"{shown(found.missing_before)}", why, _FIND_IT)

    def _take(self, file: OpenFile | None) -> None:
        if file is None:
            return
        if self._file is not None or self._last is not None:
            self._idle_timer = IdleTimer()
        self.close()
        file.share(self._files.descriptors)
        self._file = file
        self._is_copy = False
        self._original = None
        self.packing = ""
        self._written_ns = file.identified_ns
        self._newer_s = math.inf
        self._looked = ((), 0.0)
        self._rested = None
        self._files.take(self)

    def _unpack(self) -> None:
        """Finds out whether the present file is compressed, or no input at all. An empty one does not show it."""
        file = self._file
        rules = self._rules
        if rules.is_raw or file is None or isinstance(file, PackedFile) or not file.file.head_bytes:
            return
        head = os.pread(file.fd, HEAD_BYTES, 0)
        if rules.reader != "copy" and (content := content_of(file.path, head, is_text=rules.reader == "text")):
            check_content(file.path, content, rules.reader, is_named=self._found is None or content in TABLES)
            return
        self.packing = packing_of(file.path, head)
        needed = 2 * memory_of(self.packing)
        if large_window(self.packing) > WINDOW_FREE and 0 < rules.memory < needed:
            remedy = f"give the stream one worker and --memory {show_size(needed)}, in Python mr.Local(memory=)"
            raise window_error(file.path, self.packing, remedy)
        if self.packing:
            self._file = PackedFile(file, self.packing, self._files.decompressors)

    def _finish(self) -> End:
        self._files.end(self)
        return End.FINISHED

    def _lose(self, where: str, why: str, remedy: str) -> None:
        if not self._rules.skips_gaps:
            raise InputError(f"data lost: {where}: {why}: {remedy}, or continue without it: on_gap='skip'")
        self._files.lose()


def _before(blank: Position) -> Position:
    """Returns the position behind which the files come that hold what was written since a log was empty."""
    return blank.previous or _after(blank)


def _after(position: Position) -> Position:
    """Returns a position whose time leaves out the rotated files that were written up to its own."""
    return msgspec.structs.replace(position, written_ns=position.written_ns + 1)
