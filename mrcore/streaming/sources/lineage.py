"""A file and all that it is rotated into: one partition of a stream.

A program writes to ``app.log``. Somebody renames that to ``app.log.1``, and the program goes on in a new ``app.log``.
The lineage reads the old file to its end first, then each file that came after it. If a log is copied and emptied
instead, the lineage looks in the copy for what it has not read yet. What is written between copying and emptying is
lost, and so is a log that is emptied before anything of it was read. No reader can help that.
"""

from __future__ import annotations

import enum
import os
from typing import Protocol

import msgspec

from mrcore.config import show_size
from mrcore.errors import InputError, shown
from mrcore.formats.compressed import HEAD_BYTES, large_window, packing_of
from mrcore.formats.content import TABLES, check_content, content_of
from mrcore.formats.decompression import WINDOW_FREE, memory_of, window_error
from mrcore.formats.paths import Reader
from mrcore.streaming.sources.identity import FileStatus, Key, Position, name_of, status_of
from mrcore.streaming.sources.open_file import open_file
from mrcore.streaming.sources.packed_file import PackedFile
from mrcore.streaming.sources.stillness import Stillness
from mrcore.streaming.sources.trail import Trail

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.streaming.sources.descriptors import Descriptors
    from mrcore.streaming.sources.open_file import OpenFile
    from mrcore.streaming.sources.packed_file import Decompressors


class End(enum.Enum):
    """What it means that a file has no more bytes."""

    WAIT = "more may come"
    NEXT = "the file is complete, so a last line without its end is a line; the next file is read from its beginning"
    FINISHED = "the file is complete as with NEXT, and nothing comes after it"
    TRUNCATED = "somebody emptied the file; what is there now is read from its beginning"


class Rules(msgspec.Struct, frozen=True):
    """How files are followed: see :class:`mrcore.streaming.sources.followed.Followed`."""

    settle_s: float
    rotate_wait_s: float
    skips_gaps: bool
    is_raw: bool
    reader: Reader = "copy"
    memory: int = 0


class Files(Protocol):
    """What a lineage asks and tells those who keep account of all files."""

    decompressors: Decompressors
    descriptors: Descriptors

    def is_free(self, lineage: Lineage, status: FileStatus) -> bool:
        """Whether a file may come next: no other lineage reads it, and none has read it as it is."""

    def take(self, lineage: Lineage) -> None:
        """Called when a lineage has opened a file."""

    def complete(self, lineage: Lineage, position: Position, changed_ns: int) -> None:
        """Called when a lineage has read a file to its end."""

    def empty(self, position: Position) -> None:
        """Called when somebody has emptied or replaced a file behind a position."""

    def lose(self) -> None:
        """Called when something is left out because it was gone before it was read."""

    def replace(self, position: Position) -> None:
        """Called when a lineage goes on behind a position in a compressed copy, because the file is gone."""

    def end(self, lineage: Lineage) -> None:
        """Called when nothing comes any more."""


class Lineage:
    """Reads a file and its successors.

    Args:
        path: what the user named, or what was found in a folder that the user named.
        found: what the file in a folder is known by; None: the user named the file itself, so more may always come.
        start: where an earlier lineage of this path ended.
        still: for how long the file has not changed.

    Attributes:
        name: the path as text.
        origin: the path.
        packing: the format in which the present file is compressed; empty: it is not. Offsets are those of the text.
        truncations: how often a file was emptied while it was read.
        is_last: whether :meth:`finish` was called.
    """

    def __init__(
        self, path: bytes, rules: Rules, files: Files, found: Key | None, start: Position | None = None,
        still: Stillness | None = None,
    ) -> None:  # fmt: skip
        self.name, self.origin = name_of(path), path
        self.packing = ""
        self.truncations = 0
        self.is_last = False
        self._rules, self._files, self._found, self._start = rules, files, found, start
        self._trail = Trail(path, self._may_take)
        self._is_endless = found is None
        self._file: OpenFile | PackedFile | None = None
        self._original: Key | None = None  # of the file of which the present one is a copy
        self._last: Position | None = None  # the end of the file before the present one
        self._began: Position | None = None  # None: nobody has asked for a position yet
        self._is_left = False  # whether nobody writes to the present file any more
        self._still = still or Stillness()

    @property
    def fd(self) -> int:
        """The descriptor of the present file; -1 while the next one is not there yet."""
        return -1 if self._file is None else self._file.fd

    @property
    def path(self) -> bytes:
        """Where the present file was opened."""
        return self.origin if self._file is None else self._file.path

    @property
    def key(self) -> Key | None:
        """What the present file is known by."""
        return None if self._file is None else self._file.file.key

    @property
    def reached(self) -> Position | None:
        """A position to which the present file was read at least."""
        return None if self._file is None else self._file.reached()

    def open(self, position: Position | None = None) -> int:
        """Opens the file of a position, whatever its name is now, and returns the offset from which to read.

        Args:
            position: None: the beginning, or where an earlier lineage of this path ended.

        Raises:
            InputError: what comes behind the position is gone, or a file cannot be read.
        """
        start = position or self._start
        if start is None:
            self._open_first()
            return 0
        self._began = start if start.checked < 0 else msgspec.structs.replace(start, is_complete=False)
        file = self._trail.find(start)
        if file is not None:
            self._take(file)
            self._is_left = start.is_complete or start.file.key != self.key  # nobody writes to a copy
            self._original = start.file.key
            self._unpack()
            return self._file.go_on(start) if isinstance(self._file, PackedFile) else start.offset
        if self._take_packed(start):
            return start.offset
        self._files.empty(start)
        self._last = start
        self._take(self._trail.find_next(start))
        self._began = start if self._file is None else None
        if not start.is_complete:
            there = f"what is there now begins at {shown(self.path)}, byte 0" if self._file else "nothing is there now"
            self._lose(
                f"{shown(start.path)}, byte {start.offset:,}",
                f"the stream was read up to there, and then the file was deleted or emptied; {there}",
                "put the file back",
            )
        return 0

    def _may_take(self, status: FileStatus) -> bool:
        return self._files.is_free(self, status)

    def _take_packed(self, start: Position) -> bool:
        """Goes on in a compressed copy of a file, if there is one."""
        for file in self._trail.find_packed(start):
            self._take(file)
            self._unpack()
            if isinstance(self._file, PackedFile) and self._file.holds(start):
                self._is_left, self._original = True, start.file.key
                self._files.replace(start)
                return True
            self.close()
        return False

    def _open_first(self) -> None:
        file = open_file(self.origin) if self._found is None else self._trail.find_first(self._found)
        if file is not None:
            if self._found is None or self._files.is_free(self, file.status()):
                self._take(file)
            else:
                file.close()  # it is read under another name
        elif self._found is not None:
            self._lose(f"{shown(self.origin)}, byte 0", "the file was deleted before it was read", "put it back")

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads from the present file, and returns how many bytes. 0: ask :meth:`end`.

        Unlike a read from :attr:`fd`, this never takes bytes from the middle of a file that was emptied and has grown
        again.
        """
        if not offset:
            self._unpack()
        return 0 if self._file is None else self._file.read_into(buffer, offset)

    @property
    def is_costly_to_leave(self) -> bool:
        """See :class:`mrcore.streaming.sources.packed_file.PackedFile`."""
        return isinstance(self._file, PackedFile) and self._file.is_costly_to_leave

    def offset_of(self, position: Position) -> int:
        """Returns the offset of a position in the present file; -1: it is in another one."""
        return position.start if position.file.key in (self.key, self._original) else -1

    def position(self, offset: int) -> Position | None:
        """Returns the position behind what was read of the present file; None: there was nothing to be read yet."""
        if self._file is None:
            return self._last
        position = self._file.position(offset)
        self._began = self._began or position.head
        return position

    @property
    def beginning(self) -> Position | None:
        """Where the lineage has begun, so that another one can read the same; None: there was no file yet."""
        return self._began

    def end(self, offset: int, now_s: float) -> End:
        """Says what it means that a read at this offset gave no byte. Cost: some system calls.

        Raises:
            InputError: a file cannot be read.
        """
        if self._file is None:
            if self._last is not None or self._is_endless:
                self._take(self._trail.find_next(self._last))
            return End.WAIT if self._file or self._is_endless else self._finish()
        if not self._file.reach(offset):
            return self._start_again(offset)
        status = self._file.status()
        still_s = self._still.seconds(status, now_s)
        if self._file.is_gone:
            return self._leave_gone(offset, status)
        if self._file.has_more(offset, status):
            return End.WAIT
        here = status_of(self.origin)
        is_here = here is not None and here.key == status.key
        if (is_here and self._is_endless) or still_s < self._patience_s(status, offset, is_here):
            return End.WAIT
        return self._leave(self._file.position(offset, is_complete=True), status, is_last=is_here)

    def end_at(self, position: Position | None) -> None:
        """Ends where an earlier run has found that nothing comes any more. What was written since is found anew."""
        self._last = position
        if self._file is not None and position is not None:
            self._files.complete(self, position, self._file.status().changed_ns)
        self.close()
        self._finish()

    def finish(self) -> None:
        """Makes each file complete where it ends now, and the last one the end of the lineage."""
        self._is_endless, self.is_last = False, True
        self._rules = msgspec.structs.replace(self._rules, settle_s=0.0, rotate_wait_s=0.0)

    def close(self) -> None:
        """Closes the present file."""
        if self._file is not None:
            self._file.close()
            self._file = None

    def _leave(self, end: Position, status: FileStatus, *, is_last: bool) -> End:
        """Goes on behind a complete file."""
        self._last = end
        self._began = self._began or end.head
        self._files.complete(self, end, status.changed_ns)
        self.close()
        if not is_last:
            self._take(self._trail.find_next(end))
            if self._file or self._is_endless:
                return End.NEXT
        return self._finish()

    def _leave_gone(self, offset: int, status: FileStatus) -> End:
        """Goes on behind a file that was deleted while it had no descriptor, in its compressed copy if there is one."""
        assert self._file is not None
        has_more, end = self._file.has_more(offset, status), self._file.position(offset, is_complete=True)
        reached = self._file.reached()
        if not self.packing and reached.offset == offset and self._take_packed(reached):
            return End.WAIT
        if has_more:
            why = "the file was deleted while it was closed, because there are more than may be open (ulimit -n)"
            self._lose(f"{shown(end.path)}, byte {offset:,}", why, "put it back")
        return self._leave(end, status, is_last=False)

    def _patience_s(self, status: FileStatus, offset: int, is_here: bool) -> float:
        """Returns for how long the file must not have changed to be complete."""
        assert self._file is not None
        if self._is_left or not status.links:
            return 0.0
        if is_here and self._file.seems_whole(offset):
            return self._rules.settle_s
        return max(self._rules.settle_s, self._rules.rotate_wait_s)

    def _start_again(self, offset: int) -> End:
        """Goes on in a copy of the emptied file if that holds more than was read, and otherwise at the beginning."""
        assert self._file is not None
        emptied = self._file.reached()
        copy = self._trail.find_copy(emptied, offset + 1)
        if copy is not None:
            self._take(copy)
            self._is_left = True
            return End.WAIT
        self._files.empty(emptied)
        self.truncations += 1
        self._take(self._file.reopen())
        return End.TRUNCATED

    def _take(self, file: OpenFile | None) -> None:
        if file is None:
            return
        if self._file is not None or self._last is not None:
            self._still = Stillness()
        self.close()
        file.share(self._files.descriptors)
        self._file, self._is_left, self._original, self.packing = file, False, None, ""
        self._files.take(self)

    def _unpack(self) -> None:
        """Finds out whether the present file is compressed, or no input at all. An empty one does not show it."""
        file, rules = self._file, self._rules
        if rules.is_raw or file is None or isinstance(file, PackedFile):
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
            raise InputError(f"lost: {where}: {why}: {remedy}, or go on without it: on_gap='skip'")
        self._files.lose()
