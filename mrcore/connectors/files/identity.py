"""Identifies files and read positions across renames, truncation and inode reuse.

A file is identified by its inode and its birth time, because file systems reuse the inodes of deleted files. Neither
these nor the size and mtime reveal that a file was truncated and has grown again. So a position also holds a checksum
of the bytes before it, and reading resumes only if that checksum still matches.
"""

from __future__ import annotations

import os
import stat
from typing import NamedTuple

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.errors import InputError, shown
from mrcore.kernels.system.process import file_status
from mrcore.storage.filesystem.files import read_error

HEAD_BYTES = 1024
"""The number of bytes that are checksummed at the start of a file, and before an offset."""

NO_CHECKSUM = 0, -1
"""The ``check`` and ``checked`` values of a position whose preceding bytes were never checksummed."""

Key = tuple[int, int]
"""Identifies a file among all existing files, and among future files too if the file system keeps birth times."""


class FileStatus(NamedTuple):
    """The file system's metadata of a file. Times are nanoseconds since 1970."""

    device: int
    inode: int
    born_ns: int  # the birth time, or 0 if the file system does not keep it
    size: int
    written_ns: int  # the mtime
    changed_ns: int  # the ctime: the last change of content, name, owner or mode, which programs cannot set
    mode: int
    links: int  # the number of hard links; 0 if the file is deleted

    @property
    def key(self) -> Key:
        """The identity of the file: its inode and birth time, or the negated device number without a birth time."""
        return self.inode, self.born_ns or -self.device

    @property
    def is_regular(self) -> bool:
        """Whether it is a regular file, and so can be read at any offset."""
        return stat.S_ISREG(self.mode)


class FileId(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Identifies a file."""

    device: int
    inode: int
    born_ns: int  # the birth time, or 0 if unknown
    head: int  # XXH3-64 of the first bytes, after any NUL padding
    head_bytes: int  # the number of bytes hashed, at most HEAD_BYTES

    @property
    def key(self) -> Key:
        """The identity of the file: its inode and birth time, or the negated device number without a birth time.

        Device numbers can change; see :mod:`mrcore.connectors.files.remount`.
        """
        return self.inode, self.born_ns or -self.device


_EMPTY_CHECKSUM = xxh3_64_intdigest(b"")


class Position(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How far a file was read. It is small, so that it can go into a journal."""

    file: FileId
    path: bytes  # the path of the file when the position was taken
    offset: int
    check: int  # XXH3-64 of the bytes before the offset
    checked: int  # the number of bytes hashed, at most HEAD_BYTES; -1 if there is no checksum
    written_ns: int  # the file's mtime when the position was taken, or 0 if it was not queried
    is_complete: bool = False  # whether the file was read to its end and has no writer any more
    inner: int = -1  # the uncompressed bytes, or the rows of a table, that were read; -1 if offset applies
    began: Position | None = None  # where the partition started; set only in its first position in a journal
    number: int = -1  # the index of the file within its partition, or -1 if not counted
    # In a journal: the end positions of the files that the partition has left since the previous epoch.
    passed: tuple[Position, ...] | None = None
    # For a file that is still empty, and so has no checksums: the end of the previous file.
    previous: Position | None = None
    header: bytes = b""  # the header of a CSV log, for its files that lack a header
    log: str = ""  # for a finished file, the partition that read it; empty if another partition has read further

    @property
    def head(self) -> Position:
        """The position at the start of the same file."""
        return Position(
            self.file,
            self.path,
            0,
            _EMPTY_CHECKSUM,
            0,
            self.written_ns,
            number=self.number,
            previous=self.previous,
            header=self.header,
        )

    @property
    def start(self) -> int:
        """Where reading resumes, in the reader's unit: file bytes, uncompressed bytes or table rows."""
        return self.offset if self.inner < 0 else self.inner


def status_of(path: bytes) -> FileStatus | None:
    """Returns the status of a file, following symbolic links, or None if it does not exist.

    Raises:
        InputError: the status cannot be read.
    """
    try:
        return FileStatus(*file_status(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise read_error(path, error) from error


def end_of(path: bytes, status: FileStatus) -> Position:
    """Returns the end position, without checksums, of a file that this run has not read."""
    file = FileId(status.device, status.inode, status.born_ns, 0, 0)
    return Position(file, path, status.size, *NO_CHECKSUM, status.written_ns, True)


def name_of(path: bytes) -> str:
    """Returns the name of the partition that is found at a path."""
    return path.decode("utf-8", "backslashreplace")


def resolved(path: bytes) -> bytes:
    """Returns the real path of a symbolic link, and any other path unchanged."""
    return os.path.realpath(path) if os.path.islink(path) else path


def not_followed(path: bytes) -> InputError:
    """Returns the error for a path that is neither a regular file nor a directory."""
    return InputError(f"cannot follow: {shown(path)}: not a regular file: give a file, a folder or a pattern")
