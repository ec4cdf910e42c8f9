"""Reads a file while others write to it, and notices when it is emptied, even if it has grown again.

For that, an open file remembers a place and what stands before it.
"""

from __future__ import annotations

import contextlib
import errno
import os

from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.confinement import check_link
from mrcore.connectors.files.identity import (
    HEAD_BYTES,
    UNSEEN,
    FileId,
    FileStatus,
    Key,
    Position,
    not_followed,
    resolved,
    status_of,
)
from mrcore.formats.codecs.compressed import has_packed_name
from mrcore.formats.registry import TRAILERS
from mrcore.kernels.system.process import file_status
from mrcore.storage.filesystem.files import open_apart, read_error, reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from typing_extensions import Buffer

    from mrcore.connectors.files.descriptors import Descriptors

LOOKS = 3
"""How often a file is looked for before it is gone: somebody may rename it at that moment."""
_ZEROS_BYTES = 256 << 10


def open_file(path: bytes) -> OpenFile | None:
    """Opens a regular file; None if there is no file.

    Raises:
        InputError: it cannot be read, or is something else.
    """
    with reading(path):
        try:
            fd = open_apart(path, os.O_RDONLY | os.O_NONBLOCK)  # what became a pipe just now must not stop us
        except FileNotFoundError:
            return None
    try:
        check_link(path, fd)
        return OpenFile(resolved(path), fd)
    except BaseException:
        os.close(fd)
        raise


@contextlib.contextmanager
def opened(path: bytes) -> Iterator[OpenFile | None]:
    """Does what :func:`open_file` does, and closes the file after the block."""
    file = open_file(path)
    try:
        yield file
    finally:
        if file is not None:
            file.close()


def names_of(key: Key, folder: bytes) -> list[bytes]:
    """Returns the names that a file has in a folder."""
    with reading(folder or b"."):
        try:
            entries = os.scandir(folder or b".")
        except FileNotFoundError:
            return []
        with entries:
            paths = [os.path.join(folder, entry.name) for entry in entries if entry.inode() == key[0]]
    return [path for path in paths if (status := status_of(path)) is not None and status.key == key]


class OpenFile:
    """An open file, which it closes only if it is told to.

    Attributes:
        path: where it was opened, without links.
        file: which file it is.
        is_gone: whether it was deleted while it had no descriptor. Nobody can read it any more.
        padding: how many NUL bytes it begins with. A writer without ``O_APPEND`` leaves them when its log is emptied.
        identified_ns: the last write to it before it was identified.
        is_behind: whether the last read has filled its buffer, so that there was more.
    """

    def __init__(self, path: bytes, fd: int) -> None:
        self.path = path
        self.is_gone = False
        self._fd = fd
        self._descriptors: Descriptors | None = None  # None: it keeps its own
        self._rested: FileStatus | None = None  # as it was when it gave up its descriptor
        if not self.status().is_regular:
            raise not_followed(path)
        self.padding = 0
        self.is_behind = False
        self.identify()

    def identify(self) -> None:
        """Takes the file as it is now. For one that was empty, so that nothing would show that it is emptied again."""
        self.identified_ns = self.status().written_ns
        self.padding = self._count_padding()
        self.file = self._identify()
        self._place = self.padding + self.file.head_bytes
        # the second: before the last offset that was reached
        self._before = self._check(self._place)
        self._seen = self._before

    @property
    def handle(self) -> bytes:
        """A path by which other processes can open the file while it is open here, even if it is deleted."""
        return b"/proc/%d/fd/%d" % (os.getpid(), self.fd)

    def update_path(self) -> None:
        """Takes the name that the file has now, or had last."""
        with contextlib.suppress(OSError):
            path = os.readlink(b"/proc/self/fd/%d" % self.fd)
            path = path if self.status().links else path.removesuffix(b" (deleted)")
            folder, name = os.path.split(self.path)
            if not self.is_gone and path != os.path.join(os.path.realpath(folder), name):
                is_beside = os.path.dirname(path) == os.path.realpath(folder)
                self.path = os.path.join(folder, os.path.basename(path)) if is_beside else path

    @property
    def fd(self) -> int:
        """Its descriptor, which is good until other files are read."""
        if self._descriptors is not None:
            self._descriptors.use(self)
        if self._fd < 0:
            self._fd = self._open_again()
        return self._fd

    def share(self, descriptors: Descriptors) -> None:
        """Lets others have its descriptor while it is not read."""
        self._descriptors = descriptors
        descriptors.use(self)

    def rest(self) -> None:
        """Gives up the descriptor until the next read."""
        if not self.is_gone:
            self._rested = self._status_of(self._fd)
        self.close()

    def close(self) -> None:
        """Closes the file."""
        if self._descriptors is not None:
            self._descriptors.forget(self)
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def reopen(self) -> OpenFile:
        """Returns the same file as it is now, with a descriptor of its own."""
        return OpenFile(self.path, os.dup(self.fd))

    def status(self) -> FileStatus:
        """Returns the status of the file, whatever its name is now."""
        fd = self.fd
        if self.is_gone and self._rested is not None:
            return self._rested._replace(links=0)
        return self._status_of(fd)

    def _status_of(self, fd: int) -> FileStatus:
        try:
            return FileStatus(*file_status(fd))
        except OSError as error:
            raise read_error(self.path, error) from error

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads bytes into a buffer, and returns how many: 0 at the end, or if the file was emptied."""
        try:
            count = os.preadv(self.fd, [buffer], offset)
        except OSError as error:
            raise read_error(self.path, error) from error
        if not self._place or not self._is_sound():  # bytes that are not identified could not be found again
            return 0
        self.is_behind = count == len(memoryview(buffer))
        return count

    def reach(self, offset: int) -> bool:
        """Remembers what stands before an offset. Returns False if the file was emptied since the last call."""
        before = self._check(offset)
        if self.is_gone:
            return True
        if before[1] < min(offset, HEAD_BYTES) or not self._is_sound():
            return False
        if offset >= self.padding + self.file.head_bytes:
            if 0 < self.file.head_bytes < min(HEAD_BYTES, offset - self.padding):
                file = self._identify()
                self.file = file if self._is_sound() else self.file
            self._place = offset
            self._before = before
        self._seen = before
        return True

    def reached(self) -> Position:
        """Returns the place that is remembered, without a look at the file."""
        return Position(self.file, self.path, self._place, *self._before, 0)

    def position(self, offset: int, *, is_complete: bool = False) -> Position:
        """Returns the position behind what was read."""
        before = UNSEEN
        if self.reach(offset) and not self.is_gone:
            before = self._seen
        return Position(self.file, self.path, offset, *before, self.status().written_ns, is_complete)

    def has(self, position: Position) -> bool:
        """Whether this file begins as the one of a position did, and the same bytes stand before the offset."""
        return self.begins_as(position.file) and self._check(position.offset) == (position.check, position.checked)

    def begins_as(self, file: FileId) -> bool:
        """Whether this file has the first bytes of another one. Those of 0.9.0 include the padding."""
        heads = [self._read(file.head_bytes, offset) for offset in dict.fromkeys([self.padding, 0])]
        return any((xxh3_64_intdigest(head), len(head)) == (file.head, file.head_bytes) for head in heads)

    def goes_on(self, position: Position) -> bool:
        """Whether reading may go on behind a position in this same file.

        If nobody has seen what stands before the end of a complete file, a line must have ended there.
        """
        if position.is_complete and position.checked < 0:
            is_whole = has_packed_name(self.path) or self.seems_whole(position.offset)
            return position.offset <= self.status().size and is_whole
        return self.has(position)

    def has_more(self, offset: int, status: FileStatus) -> bool:
        """Whether there is something behind an offset."""
        return status.size > offset

    def seems_whole(self, offset: int) -> bool:
        """Whether the file may be complete: a line, a table, or nothing at all ends at an offset."""
        return not offset or self._read(8, max(0, offset - 8))[: min(8, offset)].endswith((b"\n", *TRAILERS))

    def has_end_mark(self, offset: int) -> bool:
        """Whether the format shows that the file is complete at an offset."""
        return self._read(8, max(0, offset - 8))[: min(8, offset)].endswith(tuple(TRAILERS))

    def _open_again(self) -> int:
        """Returns a new descriptor; that of an empty file if this one is gone."""
        for look in range(LOOKS):
            for path in names_of(self.file.key, os.path.dirname(self.path)) if look else [self.path]:
                with reading(path), contextlib.suppress(FileNotFoundError):
                    fd = open_apart(path, os.O_RDONLY | os.O_NONBLOCK)
                    if self._status_of(fd).key == self.file.key:
                        return fd
                    os.close(fd)
        self.is_gone = True
        return open_apart(os.devnull, os.O_RDONLY)

    def _identify(self) -> FileId:
        status = self.status()
        head = self._read(HEAD_BYTES, self.padding)
        return FileId(status.device, status.inode, status.born_ns, xxh3_64_intdigest(head), len(head))

    def _count_padding(self) -> int:
        """Returns the offset of the first byte that is not NUL, or the size. Holes are skipped, not read."""
        if self._read(1, 0) != b"\0":
            return 0
        offset = 0
        zeros = bytes(_ZEROS_BYTES)
        while True:
            size = self.status().size
            try:
                offset = os.lseek(self.fd, offset, os.SEEK_DATA)
            except OSError as error:
                if error.errno == errno.ENXIO:  # the hole reaches to the end
                    return size
            piece = self._read(_ZEROS_BYTES, offset)
            if piece != zeros:
                return offset + len(piece) - len(piece.lstrip(b"\0"))
            offset += len(piece)

    def _is_sound(self) -> bool:
        return self._check(self._place) == self._before

    def _check(self, offset: int) -> tuple[int, int]:
        """Returns the check of the bytes before an offset, and how many bytes there are."""
        size = min(offset, HEAD_BYTES)
        before = self._read(size, offset - size)
        return xxh3_64_intdigest(before), len(before)

    def _read(self, size: int, offset: int) -> bytes:
        try:
            return os.pread(self.fd, size, offset)
        except OSError as error:
            raise read_error(self.path, error) from error
