"""The disk interface that a journal writes to, and its implementation on the real file system.

The simulator implements the same interface, so that the same journal code runs in both. All methods raise plain
``OSError``, and their callers add the context.

After a power failure, the interface guarantees only the following:

1. After ``DiskFile.sync`` has returned, the file has the bytes and the size that it had when ``sync`` was called.
   Before that, written blocks may have reached the disk in any combination and order. The file may have its old size,
   its new size, or any size in between. Bytes within that size that did not reach the disk read as the old content,
   zeros, or stale data from an earlier use of those blocks. (Pillai et al., "All File Systems Are Not Created Equal",
   OSDI 2014: an append is not atomic, and its content and its size reach the disk in either order.)
2. A write never corrupts other synced bytes, even in the same block: a block is replaced atomically, or at least keeps
   its unchanged bytes. SQLite calls this powersafe overwrite; disks and flash with atomic sector writes provide it.
3. Creating, renaming or unlinking a file is durable after ``Disk.sync_directory`` has returned. Before that, the change
   may be undone. A rename is atomic: the target name refers to either the old or the new file. Syncing a file does not
   make its name durable, and syncing the directory does not make file contents durable.
4. If ``sync`` raises, the state of all writes since the previous sync is unknown, and a retry proves nothing. The
   kernel marks pages clean even if it failed to write them, so the second call has nothing to do and succeeds, while
   reads still return the new data (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020).
   To make such bytes durable, the caller has to write them again.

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
# Locking is retried, because a process that tests the lock holds it briefly.
_LOCK_TRIES = 4
_LOCK_AGAIN_S = 0.005


class DiskFile(Protocol):
    """An open file; its owner closes it."""

    def size(self) -> int:
        """Returns the size of the file in bytes."""

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes starting at ``offset``, or fewer at the end of the file."""

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at ``offset``, extending the file if needed. On an error, any part may be written."""

    def truncate(self, size: int) -> None:
        """Truncates the file to ``size`` bytes. Like a write, this is durable after ``sync``."""

    def sync(self) -> None:
        """Makes the file's content and size durable. Must not be called again after it has raised."""

    def close(self) -> None:
        """Closes the file without syncing it."""


class Disk(Protocol):
    """One directory, which one process holds at a time."""

    @property
    def path(self) -> bytes:
        """The directory, for messages."""

    def lock(self) -> None:
        """Locks the directory until ``close`` is called or the process ends for any reason.

        Raises:
            BlockingIOError: another process, or another ``Disk``, holds the lock.
        """

    def names(self) -> list[str]:
        """Returns the names of the files, in any order."""

    def open(self, name: str) -> DiskFile:
        """Opens a file for reading and writing, creating it if it does not exist."""

    def rename(self, source: str, target: str) -> None:
        """Atomically renames a file, replacing any existing target."""

    def unlink(self, name: str) -> None:
        """Removes a file."""

    def sync_directory(self) -> None:
        """Makes all earlier creations, renames and removals of files durable."""

    def close(self) -> None:
        """Closes the directory and releases its lock; a second call does nothing."""


class RealFile:
    """A file of the operating system."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def size(self) -> int:
        """Returns the size of the file in bytes."""
        return os.fstat(self._fd).st_size

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes starting at ``offset``, or fewer at the end of the file."""
        return read_fully(self._fd, size, offset)

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at ``offset``."""
        write_fully(self._fd, data, offset)

    def truncate(self, size: int) -> None:
        """Truncates the file to ``size`` bytes."""
        os.ftruncate(self._fd, size)

    def sync(self) -> None:
        """Makes the file's content and size durable."""
        os.fdatasync(self._fd)

    def close(self) -> None:
        """Closes the file; a second call does nothing."""
        if self._fd >= 0:
            fd = self._fd
            self._fd = -1
            os.close(fd)


class RealDisk:
    """A directory of the operating system.

    It is locked through the file ``journal.lock``, which is never removed. The OS releases the lock when the process
    ends. Programs that the process starts do not inherit it.

    Args:
        path: an existing directory owned by the current user. A symlink is rejected.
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
        """Opens a file for reading and writing, creating it with owner-only permissions if it does not exist."""
        return RealFile(self._open(name))

    def rename(self, source: str, target: str) -> None:
        """Atomically renames a file, replacing any existing target."""
        os.rename(source, target, src_dir_fd=self._fd, dst_dir_fd=self._fd)

    def unlink(self, name: str) -> None:
        """Removes a file."""
        os.unlink(name, dir_fd=self._fd)

    def sync_directory(self) -> None:
        """Makes all earlier creations, renames and removals of files durable."""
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
