"""Part files hold the output of a job. They are written once, checksummed, and synced when closed."""

from __future__ import annotations

import os
import sys

from xxhash import xxh3_64

from mrcore.errors import CorruptionError, shown
from mrcore.kernels.system.process import finish_writeback, start_writeback
from mrcore.storage.filesystem.files import (
    WRITEBACK_BYTES,
    is_sync_due,
    open_above_stdio,
    reading,
    sync_output,
    write_error,
    writing,
)
from mrcore.storage.filesystem.ownership import own_opener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import TracebackType

    from mrcore.storage.intermediate.budget import DiskBudget

CHECK_BYTES = 4 << 20  # bytes read at a time to check or copy a file
CACHED_BYTES = 256 << 10  # the size of a reused buffer that stays in the CPU cache


class PartWriter:
    """Writes a part file; a context manager.

    On a clean exit, the file is synced if ``sync`` is set. On an error, it is removed. Its size counts against the
    budget ``disk``, if there is one.

    Raises:
        OutputExistsError: the file exists already or cannot be written.
        DiskFullError: no space is left.
    """

    def __init__(self, path: bytes, *, sync: bool = True, disk: DiskBudget | None = None) -> None:
        self.path = path
        self.size = 0
        self._check = xxh3_64()
        self._sync = sync
        self._disk = disk
        self._reserved_bytes = 0
        self._writeback_offset = 0  # writeback was started up to this offset
        with writing(path):
            self._file = open(path, "xb", buffering=0, opener=open_above_stdio)  # noqa: SIM115 - closed in __exit__

    @property
    def check(self) -> str:
        """XXH3-64 of all written bytes, as 16 hexadecimal digits."""
        return self._check.hexdigest()

    def write(self, data: bytes | memoryview) -> None:
        """Appends all of ``data``."""
        self._check.update(data)
        view = memoryview(data)
        self.size += len(view)
        if self._disk is not None and self.size > self._reserved_bytes:
            self._reserved_bytes += self._disk.take(self.size - self._reserved_bytes, self.path)
        try:
            while view:
                view = view[self._file.write(view) :]
        except OSError as error:
            raise write_error(self.path, error) from error
        if self._sync and self.size - self._writeback_offset >= WRITEBACK_BYTES and is_sync_due():
            start_writeback(self._file.fileno(), self._writeback_offset, self.size - self._writeback_offset)
            self._writeback_offset = self.size

    def __enter__(self) -> PartWriter:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            if kind is None and self._sync:
                with writing(self.path):
                    sync_output(self._file.fileno())
        except BaseException:
            kind = BaseException
            raise
        finally:
            self._file.close()
            if kind is not None:
                os.unlink(self.path)
            if self._disk is not None:
                self._disk.give(self._reserved_bytes - (self.size if kind is None else 0))


def copy_part(path: bytes, target: bytes) -> None:
    """Copies a file to another file system and syncs the copy. Raises the errors of :class:`PartWriter`."""
    with PartWriter(target) as copy, open(path, "rb", buffering=0) as file:
        while data := file.read(CHECK_BYTES):
            copy.write(data)


def lines_of_part(path: bytes) -> Iterator[bytes]:
    """Yields the lines of a part file owned by the current user."""
    with reading(path), open(path, "rb", opener=own_opener) as file:
        yield from file


def pieces_of_part(path: bytes, start: int = 0, piece_bytes: int = CHECK_BYTES) -> Iterator[bytes]:
    """Yields the bytes of a part file owned by the current user in blocks, starting at ``start``."""
    with reading(path), open(path, "rb", buffering=0, opener=own_opener) as file:
        file.seek(start)
        while data := file.read(piece_bytes):
            yield data


def write_back(path: bytes, *, wait: bool) -> None:
    """Starts the writeback of a file or, with ``wait``, waits for it to finish. This does not make the file durable."""
    with open(path, "rb", buffering=0) as file:
        if wait:
            finish_writeback(file.fileno())
        else:
            start_writeback(file.fileno(), 0, os.fstat(file.fileno()).st_size)


def file_check(path: bytes) -> tuple[int, str]:
    """Returns the size of a part file or run file, and its checksum in the form of its writer's ``check``.

    Raises:
        InputError: the file cannot be read.
    """
    check = xxh3_64()
    return add_to_check(check, path), check.hexdigest()


def add_to_check(check: xxh3_64, path: bytes, start: int = 0, size_max: int = sys.maxsize) -> int:
    """Adds up to ``size_max`` bytes of a file owned by the current user to a checksum, and returns their number."""
    size = 0
    with (
        reading(path),
        open(path, "rb", buffering=0, opener=own_opener) as file,
        memoryview(bytearray(CACHED_BYTES)) as piece,
    ):
        file.seek(start)
        while count := file.readinto(piece[: size_max - size]):
            check.update(piece[:count])
            size += count
    return size


def read_part(path: bytes, size: int, check: str) -> bytes:
    """Returns all of a small part file. It refuses a file of another user, because the content may be unpickled.

    Raises:
        CorruptionError: the file does not have ``size`` bytes, or they fail their checksum.
        InputError: the file cannot be read.
    """
    with reading(path), open(path, "rb", opener=own_opener) as file:
        data = file.read(size + 1)
    if len(data) != size or xxh3_64(data).hexdigest() != check:
        raise CorruptionError(f"corrupt part file: {shown(path)}: its {size} bytes did not read back as written")
    return data


def measure_file(path: bytes) -> tuple[int, str, int]:
    """Returns the size, checksum (as in :func:`file_check`) and newline count of a file of any owner.

    Raises:
        InputError: the file cannot be read.
    """
    size = 0
    check = xxh3_64()
    lines = 0
    with reading(path), open(path, "rb") as file:
        while piece := file.read(CHECK_BYTES):
            check.update(piece)
            size = size + len(piece)
            lines = lines + piece.count(b"\n")
    return size, check.hexdigest(), lines
