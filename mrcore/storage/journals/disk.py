"""The directory that a journal writes to: a small protocol, and the real disk behind it.

The simulator has another disk behind the protocol, so that the same journal runs in both. All methods raise plain
``OSError``, as the system does, and their callers say what they tried to do.

The contract says what survives a loss of power, and promises no more than this:

1. After ``DiskFile.sync`` has returned, the file has the bytes and the size that it had when ``sync`` was called.
   Before that, each block that was written may have reached the disk or not, in any combination and order. The file may
   have its old size, its new one, or one in between. Bytes inside its size that did not reach the disk are the old
   ones, zeros, or whatever those blocks held when they belonged to something else. (Pillai et al., "All File Systems
   Are Not Created Equal", OSDI 2014: an append is not atomic, and its content and its size reach the disk in either
   order.)
2. Synced bytes stay what they are when others are written, even in the same block: a block is replaced as a whole or
   not at all, or at least its unchanged bytes stay. SQLite calls this powersafe overwrite; disks and flash with sectors
   that are written atomically have it.
3. A name that was created, renamed or unlinked is durable after ``Disk.sync_directory`` has returned. Before that, the
   change may be undone. A rename is atomic: the target's name stands for the old file or for the new one. To sync a
   file says nothing about its name, and to sync the directory says nothing about the bytes of its files.
4. When ``sync`` raises, nothing is known about what was written since the last one, and to call it again proves
   nothing. The kernel marks pages clean even if it failed to write them, so the second call has nothing to do and
   succeeds, while the file still reads as if all were well (Rebello et al., "Can Applications Recover from fsync
   Failures?", USENIX ATC 2020). To make such bytes durable, the caller has to write them again.

If only the process dies and not the machine, nothing that it wrote is lost.
"""

from __future__ import annotations

import os
import time
from typing import Protocol

from mrcore.storage.filesystem.files import read_fully, sync_descriptor, write_fully
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder

LOCK = "journal.lock"
# because whoever asks whether the lock is held takes it for a moment
_LOCK_TRIES = 4
_LOCK_AGAIN_S = 0.005


class DiskFile(Protocol):
    """An open file; its owner closes it."""

    def size(self) -> int:
        """Returns how many bytes the file has."""

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes from ``offset`` on; fewer only at the end of the file."""

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at ``offset``, over old bytes and beyond. If it raises, any part may be written."""

    def truncate(self, size: int) -> None:
        """Cuts the file off after ``size`` bytes. Like a write, this is durable after ``sync``."""

    def sync(self) -> None:
        """Returns when the file's bytes and its size are durable. Callers never call it again after it raised."""

    def close(self) -> None:
        """Closes the file; makes nothing durable."""


class Disk(Protocol):
    """One directory, which one process holds at a time."""

    @property
    def path(self) -> bytes:
        """The directory, for messages."""

    def lock(self) -> None:
        """Takes the lock of the directory until ``close`` or the end of the process, however that comes.

        Raises:
            BlockingIOError: another process, or another ``Disk``, holds the lock.
        """

    def names(self) -> list[str]:
        """Returns the names of the files, in any order."""

    def open(self, name: str) -> DiskFile:
        """Returns the file of that name, for reading and writing; a new and empty one if there is none."""

    def rename(self, source: str, target: str) -> None:
        """Gives the file another name, at once, in place of the file that has it."""

    def unlink(self, name: str) -> None:
        """Removes a file."""

    def sync_directory(self) -> None:
        """Returns when all changes of names are durable."""

    def close(self) -> None:
        """Closes the directory and releases its lock; a second call does nothing."""


class RealFile:
    """A file of the operating system."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def size(self) -> int:
        """Returns how many bytes the file has."""
        return os.fstat(self._fd).st_size

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes from ``offset`` on; fewer only at the end of the file."""
        return read_fully(self._fd, size, offset)

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at ``offset``."""
        write_fully(self._fd, data, offset)

    def truncate(self, size: int) -> None:
        """Cuts the file off after ``size`` bytes."""
        os.ftruncate(self._fd, size)

    def sync(self) -> None:
        """Makes the content durable, and with it the metadata that reading it back needs: the size."""
        os.fdatasync(self._fd)

    def close(self) -> None:
        """Closes the file; a second call does nothing."""
        if self._fd >= 0:
            fd = self._fd
            self._fd = -1
            os.close(fd)


class RealDisk:
    """A directory of the operating system.

    The lock is that of the file ``journal.lock``, which is never removed. The system releases it when the process
    ends. Programs that the process starts do not inherit it.

    Args:
        path: a directory of ours that exists; a link to one is refused.
    """

    def __init__(self, path: bytes) -> None:
        self._path = path
        self._lock = -1
        self._fd = open_own_folder(path)

    @property
    def path(self) -> bytes:
        """The directory, for messages."""
        return self._path

    def lock(self) -> None:
        """Takes the lock of the directory until ``close`` or the end of the process."""
        fd = self._open(LOCK)
        try:
            for tries_left in reversed(range(_LOCK_TRIES)):
                try:
                    lock_file(fd)
                    break
                except BlockingIOError:
                    if not tries_left:
                        raise
                    time.sleep(_LOCK_AGAIN_S)
        except BaseException:
            os.close(fd)
            raise
        self._lock = fd

    def names(self) -> list[str]:
        """Returns the names in the directory."""
        return os.listdir(self._fd)

    def open(self, name: str) -> RealFile:
        """Returns the file of that name, made if there is none, which only its owner may read."""
        return RealFile(self._open(name))

    def rename(self, source: str, target: str) -> None:
        """Gives the file another name, in place of the file that has it."""
        os.rename(source, target, src_dir_fd=self._fd, dst_dir_fd=self._fd)

    def unlink(self, name: str) -> None:
        """Removes a file."""
        os.unlink(name, dir_fd=self._fd)

    def sync_directory(self) -> None:
        """Makes changes of names durable."""
        sync_descriptor(self._fd)

    def close(self) -> None:
        """Closes the directory and releases its lock; a second call does nothing."""
        for fd in (self._lock, self._fd):
            if fd >= 0:
                os.close(fd)
        self._lock = -1
        self._fd = -1

    def _open(self, name: str) -> int:
        return open_own_file(name.encode(), os.O_RDWR | os.O_CREAT, dir_fd=self._fd)
