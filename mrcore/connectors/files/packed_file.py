"""Reads the text of a compressed file, to which others may still write.

Nobody can begin in the middle of compressed data. So whoever leaves such a file in order to read others must keep a
decompressor with its memory, or begin anew later. :class:`Decompressors` keeps as many as fit.
"""

from __future__ import annotations

import msgspec

from mrcore.connectors.files.copies import Text
from mrcore.formats.codecs.decompression import Decompressor, memory_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.connectors.files.identity import FileId, FileStatus, Position
    from mrcore.connectors.files.open_file import OpenFile

MEMORY_MAX = 64 << 20
"""Bytes that the decompressors of a stream take, unless a single one needs more."""


class Decompressors:
    """Lets the files that were read last keep their decompressors.

    Attributes:
        is_short: whether a file has had to give up its own.
    """

    def __init__(self, memory: int = MEMORY_MAX) -> None:
        self._memory = memory
        self._files = dict[PackedFile, int]()
        self.is_short = False

    def use(self, file: PackedFile, memory: int) -> None:
        """Says that a file is read. Others may lose their decompressors for that."""
        self._files.pop(file, None)
        while self._files and sum(self._files.values()) + memory > self._memory:
            next(iter(self._files)).leave()
            self.is_short = True
        self._files[file] = memory

    def forget(self, file: PackedFile) -> None:
        """Says that a file has no decompressor any more."""
        self._files.pop(file, None)


class PackedFile:
    """An open compressed file, with the members of :class:`mrcore.connectors.files.open_file.OpenFile`.

    All offsets are those of the text. A position also has that in the file, for those who do not decompress.
    """

    def __init__(self, file: OpenFile, packing: str, decompressors: Decompressors) -> None:
        self._packed = file
        self._packing = packing
        self._decompressors = decompressors
        self._text: Decompressor | None = None
        # compressed bytes that the decompressor has taken, and those that any one has
        self._taken = 0
        self._seen = 0
        # text of the last read, because the next one may want a part of it again
        self._held = b""
        self._at = 0
        self._again = 0  # text that was decompressed a second time

    @property
    def path(self) -> bytes:
        """Where it was opened."""
        return self._packed.path

    @property
    def file(self) -> FileId:
        """Which file it is."""
        return self._packed.file

    @property
    def fd(self) -> int:
        """Its descriptor, which is good until other files are read."""
        return self._packed.fd

    @property
    def is_gone(self) -> bool:
        """Whether it was deleted while it had no descriptor."""
        return self._packed.is_gone

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to read on here, although others are behind.

        Where decompressors are short, each return costs all of the text up to here. With as much text read on as was
        read again, the sum of these costs is no more than that of reading the file a few times.
        """
        is_behind = self._at + len(self._held) < 2 * self._again
        return self._text is not None and self._decompressors.is_short and is_behind

    def close(self) -> None:
        """Closes the file."""
        self.leave()
        self._packed.close()

    def leave(self) -> None:
        """Gives up the decompressor. The next read begins at the beginning."""
        self._decompressors.forget(self)
        self._text = None
        self._held = b""
        self._at = 0

    def reopen(self) -> OpenFile:
        """Returns the same file as it is now, with a descriptor of its own."""
        return self._packed.reopen()

    def status(self) -> FileStatus:
        """Returns the status of the file, whatever its name is now."""
        return self._packed.status()

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads text into a buffer, and returns how many bytes: 0 at the end, or if the file was emptied.

        Raises:
            InputError: the data is damaged.
        """
        if self._text is None or offset < self._at:
            self._text = Decompressor(self._take, self._packing, self.path, may_grow=True)
            self._again = offset
            self._taken = 0
            self._held = b""
            self._at = 0
        self._decompressors.use(self, memory_of(self._packing))
        with memoryview(buffer) as view:
            self._pass(view, offset)
            if self._at != offset:
                return 0
            count = len(self._held)
            view[:count] = self._held
            while count < len(view) and (more := self._text.readinto(view[count:])):
                count += more
            self._held = bytes(view[:count])
        return count

    def _pass(self, view: memoryview, offset: int) -> None:
        """Goes on to an offset, and leaves in memory what was read behind it."""
        assert self._text is not None
        while self._at + len(self._held) < offset:
            self._at += len(self._held)
            count = self._text.readinto(view[: offset - self._at])
            self._held = bytes(view[:count])
            if not count:
                return
        self._held = self._held[offset - self._at :]
        self._at = offset

    def _take(self, view: memoryview) -> int:
        count = self._packed.read_into(view, self._taken)
        self._taken += count
        self._seen = max(self._seen, self._taken)
        return count

    def has_more(self, offset: int, status: FileStatus) -> bool:
        """Whether there is more than was read when there was no text behind an offset."""
        return status.size > (self._taken if self.is_gone else self._seen)

    def seems_whole(self, offset: int) -> bool:
        """Whether the file may be complete as it is. If its data ends too early, it is not."""
        return self._text is None or not self._text.is_cut

    def has_end_mark(self, offset: int) -> bool:
        """Whether the format shows that the file is complete."""
        return self.seems_whole(offset)

    def reach(self, offset: int) -> bool:
        """Remembers what was read. Returns False if the file was emptied since the last call."""
        return self._packed.reach(self._seen)

    def reached(self) -> Position:
        """Returns the place that is remembered, without a look at the file."""
        return self._packed.reached()

    def position(self, offset: int, *, is_complete: bool = False) -> Position:
        """Returns the position behind what was read.

        Raises:
            InputError: the file is complete, but its data ends too early.
        """
        if is_complete and self._text is not None and self._text.is_cut:
            raise self._text.damaged(EOFError())
        return msgspec.structs.replace(self._packed.position(self._seen, is_complete=is_complete), inner=offset)

    def go_on(self, position: Position) -> int:
        """Returns the offset at which to go on behind a position in this file."""
        self._seen = position.offset
        if position.inner >= 0 or not position.offset:
            return max(0, position.inner)
        # nobody has seen the text before it
        left = position.offset
        size = 0
        buffer = bytearray(1 << 20)

        def read(view: memoryview) -> int:
            nonlocal left
            count = self._packed.read_into(view[:left], position.offset - left)
            left -= count
            return count

        text = Decompressor(read, self._packing, self.path, may_grow=True)
        while count := text.readinto(memoryview(buffer)):
            size += count
        return size

    @property
    def padding(self) -> int:
        """How many NUL bytes the text begins with. Cost: these are decompressed."""
        if self._text is not None and not self._at and self._held[:1] not in (b"", b"\0"):
            return 0
        self.leave()  # so that only one decompressor takes memory
        return Text(self._packed, self._packing).measure_padding()
