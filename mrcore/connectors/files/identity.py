"""Which file it is, and how far it was read, whatever happens to its name and to its bytes meanwhile.

A file is known by its inode and the time of its birth, because file systems give the inode of a deleted file to the
next one. Neither these nor size and time of writing tell that a file was emptied and has grown again. So a position
also says what stands before it, and reading goes on only where that is still so.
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
"""Bytes at the beginning of a file, and before an offset, by which they are recognized."""

UNSEEN = 0, -1
"""The check before a position, and the number of checked bytes, if nobody has seen these."""

Key = tuple[int, int]
"""What no other file has while this one exists, nor later if the file system keeps times of birth."""


class FileStatus(NamedTuple):
    """What the system knows of a file; times are nanoseconds since 1970."""

    device: int
    inode: int
    born_ns: int  # 0: the file system does not keep it
    size: int
    written_ns: int  # the last write
    changed_ns: int  # the last change of bytes, name, owner or rights: a time that nobody can set
    mode: int
    links: int  # how many names it has; 0: deleted

    @property
    def key(self) -> Key:
        """What the file is known by."""
        return self.inode, self.born_ns or -self.device

    @property
    def is_regular(self) -> bool:
        """Whether it is a file that can be read at any place."""
        return stat.S_ISREG(self.mode)


class FileId(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Identifies a file."""

    device: int
    inode: int
    born_ns: int  # 0: unknown
    head: int  # XXH3-64 of its first bytes, behind any NUL padding
    head_bytes: int  # how many these were, at most HEAD_BYTES

    @property
    def key(self) -> Key:
        """What the file is known by. For the number of the device, see :mod:`mrcore.connectors.files.remount`."""
        return self.inode, self.born_ns or -self.device


_NOTHING = xxh3_64_intdigest(b"")


class Position(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How far a file was read. It is small, so that it can go into a journal."""

    file: FileId
    path: bytes  # where the file was then
    offset: int
    check: int  # XXH3-64 of the bytes before the offset
    checked: int  # how many these were, at most HEAD_BYTES; see UNSEEN
    written_ns: int  # the last write to the file before then; 0: it was not asked for
    is_complete: bool = False  # whether the file was read to its end, and nobody writes to it any more
    inner: int = -1  # how much text of a compressed file, or rows of a table, were read; -1: the offset says it
    began: Position | None = None  # where the partition has begun; said only by the first position that a journal has
    number: int = -1  # of the file within its partition; -1: not counted
    passed: tuple[Position, ...] | None = None  # in a journal: where the partition has left files since its last cut
    previous: Position | None = None  # of a file that is still empty, and so has no checksums: the end of the last one
    header: bytes = b""  # of a log of CSV, for its files that have none
    log: str = ""  # of a file that was left: the partition that has read it; empty if another one has read more

    @property
    def head(self) -> Position:
        """The beginning of the same file."""
        return Position(
            self.file,
            self.path,
            0,
            _NOTHING,
            0,
            self.written_ns,
            number=self.number,
            previous=self.previous,
            header=self.header,
        )

    @property
    def start(self) -> int:
        """Where to go on, as readers of the file count."""
        return self.offset if self.inner < 0 else self.inner


def status_of(path: bytes) -> FileStatus | None:
    """Returns the status of a file, whose links are followed; None if there is none.

    Raises:
        InputError: the system does not tell.
    """
    try:
        return FileStatus(*file_status(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise read_error(path, error) from error


def end_of(path: bytes, status: FileStatus) -> Position:
    """Returns the end of a file that nobody has read in this life of the program."""
    file = FileId(status.device, status.inode, status.born_ns, 0, 0)
    return Position(file, path, status.size, *UNSEEN, status.written_ns, True)


def name_of(path: bytes) -> str:
    """Returns the name of the partition that is found at a path."""
    return path.decode("utf-8", "backslashreplace")


def resolved(path: bytes) -> bytes:
    """Returns where a link leads. Any other path stays as it is."""
    return os.path.realpath(path) if os.path.islink(path) else path


def not_followed(path: bytes) -> InputError:
    """Returns the error for a path that is neither a file nor a folder."""
    return InputError(f"cannot follow: {shown(path)}: not a regular file: give a file, a folder or a pattern")
