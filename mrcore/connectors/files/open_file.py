"""Reads a file that other processes write to, and detects truncation even if the file has grown again.

To do so, an open file keeps an offset and a checksum of the bytes before it, and verifies the checksum after each read.
"""

from __future__ import annotations

import contextlib
import errno
import os

from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.identity import (
    HEAD_BYTES,
    NO_CHECKSUM,
    FileId,
    FileStatus,
    Key,
    Position,
    not_followed,
    resolved,
    status_of,
)
from mrcore.formats.codecs.compressed import has_compressed_suffix
from mrcore.formats.registry import TRAILERS
from mrcore.kernels.system.process import file_status
from mrcore.storage.filesystem.files import open_above_stdio, read_error, reading
from mrcore.storage.inputs.confinement import check_link

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Iterator

    from mrcore.connectors.files.descriptors import DescriptorPool

REOPEN_ATTEMPTS = 3
"""How many times to search for a file before treating it as deleted, since a search may race with a rename."""
_ZEROS_BYTES = 256 << 10


def open_file(path: bytes) -> OpenFile | None:
    """Opens a regular file. Returns None if it does not exist.

    Raises:
        InputError: the file cannot be read, or is not a regular file.
    """
    with reading(path):
        try:
            fd = open_above_stdio(path, os.O_RDONLY | os.O_NONBLOCK)  # do not block if the path has just become a pipe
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
    """Yields the open file, or None if it does not exist, and closes it after the block."""
    file = open_file(path)
    try:
        yield file
    finally:
        if file is not None:
            file.close()


def names_of(key: Key, folder: bytes) -> list[bytes]:
    """Returns the paths in a directory that refer to the file with the given key."""
    with reading(folder or b"."):
        try:
            entries = os.scandir(folder or b".")
        except FileNotFoundError:
            return []
        with entries:
            paths = [os.path.join(folder, entry.name) for entry in entries if entry.inode() == key[0]]
    return [path for path in paths if (status := status_of(path)) is not None and status.key == key]


class OpenFile:
    """An open file that detects truncation. It must be closed explicitly.

    Attributes:
        path: the path at which it was opened, with links resolved.
        file: the identity of the file.
        is_gone: whether it was deleted while its descriptor was released, so that it can no longer be read.
        padding: the number of leading NUL bytes. A writer without ``O_APPEND`` leaves them when its log is truncated.
        identified_ns: its mtime when it was identified.
        has_unread_data: whether the last read filled the buffer, which implies unread data.
    """

    def __init__(self, path: bytes, fd: int) -> None:
        self.path = path
        self.is_gone = False
        self._fd = fd
        self._descriptors: DescriptorPool | None = None  # None if the descriptor is not pooled
        self._status_at_release: FileStatus | None = None  # the status when the descriptor was released
        if not self.status().is_regular:
            raise not_followed(path)
        self.padding = 0
        self.has_unread_data = False
        self.identify()

    def identify(self) -> None:
        """Computes the file's identity and checksums from its current content.

        Call it again for a file that was empty, since it had no checksum that could reveal a truncation.
        """
        self.identified_ns = self.status().written_ns
        self.padding = self._count_padding()
        self.file = self._identify()
        self._verified_offset = self.padding + self.file.head_bytes
        # The checksums of the bytes before the verified offset, and before the offset last passed to
        # :meth:`record_offset`.
        self._verified_checksum = self._checksum_before(self._verified_offset)
        self._last_checksum = self._verified_checksum

    @property
    def handle(self) -> bytes:
        """A path by which other processes can open the file while it is open here, even if it is deleted."""
        return b"/proc/%d/fd/%d" % (os.getpid(), self.fd)

    def update_path(self) -> None:
        """Updates ``path`` to the file's current name, or to its last name if it was deleted."""
        with contextlib.suppress(OSError):
            path = os.readlink(b"/proc/self/fd/%d" % self.fd)
            path = path if self.status().links else path.removesuffix(b" (deleted)")
            folder, name = os.path.split(self.path)
            if not self.is_gone and path != os.path.join(os.path.realpath(folder), name):
                is_same_directory = os.path.dirname(path) == os.path.realpath(folder)
                self.path = os.path.join(folder, os.path.basename(path)) if is_same_directory else path

    @property
    def fd(self) -> int:
        """The descriptor, reopened if needed. It is valid only until other files are read."""
        if self._descriptors is not None:
            self._descriptors.use(self)
        if self._fd < 0:
            self._fd = self._open_again()
        return self._fd

    def share(self, descriptors: DescriptorPool) -> None:
        """Adds the file to a pool, which may close its descriptor while other files are read."""
        self._descriptors = descriptors
        descriptors.use(self)

    def release_descriptor(self) -> None:
        """Closes the descriptor. The next read reopens the file."""
        if not self.is_gone:
            self._status_at_release = self._status_of(self._fd)
        self.close()

    def close(self) -> None:
        """Closes the file."""
        if self._descriptors is not None:
            self._descriptors.forget(self)
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def reopen(self) -> OpenFile:
        """Returns a new object for the same file, with fresh checksums and its own descriptor."""
        return OpenFile(self.path, os.dup(self.fd))

    def status(self) -> FileStatus:
        """Returns the status of the file, whatever its name is now."""
        fd = self.fd
        if self.is_gone and self._status_at_release is not None:
            return self._status_at_release._replace(links=0)
        return self._status_of(fd)

    def _status_of(self, fd: int) -> FileStatus:
        try:
            return FileStatus(*file_status(fd))
        except OSError as error:
            raise read_error(self.path, error) from error

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads into a buffer, and returns the number of bytes: 0 at the end, or if the file was truncated."""
        try:
            count = os.preadv(self.fd, [buffer], offset)
        except OSError as error:
            raise read_error(self.path, error) from error
        # Without a checksum, the bytes could not be found again.
        if not self._verified_offset or not self._checksum_matches():
            return 0
        self.has_unread_data = count == len(memoryview(buffer))
        return count

    def record_offset(self, offset: int) -> bool:
        """Saves a checksum of the bytes before an offset.

        Returns False if the file was truncated since the last call.
        """
        checksum = self._checksum_before(offset)
        if self.is_gone:
            return True
        if checksum[1] < min(offset, HEAD_BYTES) or not self._checksum_matches():
            return False
        if offset >= self.padding + self.file.head_bytes:
            # The file was short when it was identified, so hash more of its first bytes.
            if 0 < self.file.head_bytes < min(HEAD_BYTES, offset - self.padding):
                file = self._identify()
                self.file = file if self._checksum_matches() else self.file
            self._verified_offset = offset
            self._verified_checksum = checksum
        self._last_checksum = checksum
        return True

    def reached(self) -> Position:
        """Returns the last position whose checksum was saved, without accessing the file."""
        return Position(self.file, self.path, self._verified_offset, *self._verified_checksum, 0)

    def position(self, offset: int, *, is_complete: bool = False) -> Position:
        """Returns the position at an offset. It has no checksum if the file was truncated or is gone."""
        checksum = NO_CHECKSUM
        if self.record_offset(offset) and not self.is_gone:
            checksum = self._last_checksum
        return Position(self.file, self.path, offset, *checksum, self.status().written_ns, is_complete)

    def matches_position(self, position: Position) -> bool:
        """Whether this file matches both checksums of a position: its first bytes, and the bytes before the offset."""
        return self.has_same_head(position.file) and self._checksum_before(position.offset) == (
            position.check,
            position.checked,
        )

    def has_same_head(self, file: FileId) -> bool:
        """Whether this file starts with the same bytes as ``file``.

        Checksums from release 0.9.0 include NUL padding.
        """
        heads = [self._read(file.head_bytes, offset) for offset in dict.fromkeys([self.padding, 0])]
        return any((xxh3_64_intdigest(head), len(head)) == (file.head, file.head_bytes) for head in heads)

    def can_resume_at(self, position: Position) -> bool:
        """Whether reading can resume at a position that was taken in this file.

        If the position is the end of a complete file and has no checksum, a line must end there.
        """
        if position.is_complete and position.checked < 0:
            is_whole = has_compressed_suffix(self.path) or self.seems_whole(position.offset)
            return position.offset <= self.status().size and is_whole
        return self.matches_position(position)

    def has_more(self, offset: int, status: FileStatus) -> bool:
        """Whether the file has data after an offset."""
        return status.size > offset

    def seems_whole(self, offset: int) -> bool:
        """Whether the file may be complete at an offset: it is 0, or follows a line feed or a format's trailer."""
        return not offset or self._read(8, max(0, offset - 8))[: min(8, offset)].endswith((b"\n", *TRAILERS))

    def has_end_mark(self, offset: int) -> bool:
        """Whether the format shows that the file is complete at an offset."""
        return self._read(8, max(0, offset - 8))[: min(8, offset)].endswith(tuple(TRAILERS))

    def _open_again(self) -> int:
        """Reopens the file, even if renamed, and returns the descriptor; or opens ``/dev/null`` if the file is gone."""
        for attempt in range(REOPEN_ATTEMPTS):
            for path in names_of(self.file.key, os.path.dirname(self.path)) if attempt else [self.path]:
                with reading(path), contextlib.suppress(FileNotFoundError):
                    fd = open_above_stdio(path, os.O_RDONLY | os.O_NONBLOCK)
                    if self._status_of(fd).key == self.file.key:
                        return fd
                    os.close(fd)
        self.is_gone = True
        return open_above_stdio(os.devnull, os.O_RDONLY)

    def _identify(self) -> FileId:
        """Returns the identity of the file, with a checksum of its first bytes after any NUL padding."""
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

    def _checksum_matches(self) -> bool:
        """Whether the saved checksum still matches the file. A mismatch means that it was truncated or overwritten."""
        return self._checksum_before(self._verified_offset) == self._verified_checksum

    def _checksum_before(self, offset: int) -> tuple[int, int]:
        """Returns the checksum of up to ``HEAD_BYTES`` bytes before an offset, and the number of bytes hashed."""
        size = min(offset, HEAD_BYTES)
        data = self._read(size, offset - size)
        return xxh3_64_intdigest(data), len(data)

    def _read(self, size: int, offset: int) -> bytes:
        try:
            return os.pread(self.fd, size, offset)
        except OSError as error:
            raise read_error(self.path, error) from error
