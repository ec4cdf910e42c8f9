"""Simulated disks, which lose unsynced data and fail in the ways that real disks do.

A :class:`SimulatedDisk` belongs to a machine. A process opens a :class:`SimulatedDirectory` on it, which implements
``Disk`` from ``mrcore.storage.journals.disk``, so the real journal runs on it. It gives that module's guarantees and no
more. When a process dies, its directories are closed and no data is lost. When power fails, :meth:`SimulatedDisk.crash`
chooses at random which data survives. All open handles become invalid, and the machine must reopen its directories.

Simulation events are atomic, so no event could cut the power between a write and its sync.
:meth:`SimulatedDisk.cut_power_after` covers that case: a later operation raises :class:`PowerCutError` through its
callers, and the simulation catches it and calls ``crash``.

Faults are sampled from ``rng`` at the rates in :class:`faults.DiskFaults`, and counted as ``disk.KIND``, for the kinds
in :data:`KINDS`.
"""

from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING

from mrcore.testing.world.disk_blocks import BLOCK_BYTES, Content
from mrcore.testing.world.disk_names import Names
from mrcore.testing.world.faults import CALM_DISK, calm

if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Sequence

    from mrcore.testing.world.coverage import Coverage
    from mrcore.testing.world.faults import DiskFaults

KINDS = (
    "crash", "power_cut", "lost_write", "torn_write", "kept_write", "zero_block", "stale_block", "lost_entry",
    "kept_entry", "full", "sync_fails", "sync_directory_fails", "flip",
)  # fmt: skip
"""The events that are counted for coverage, each as ``disk.KIND``."""

STALE_BYTES_MAX = 1 << 16
"""How many bytes of the last deleted file are kept, to reappear in blocks that were never written."""


class PowerCutError(BaseException):
    """Power failed during a disk operation. It bypasses ``except Exception``, as no code runs after a real one."""


class SimulatedDisk:
    """The disk of one machine.

    Args:
        rng: a random generator used only by this disk.
        coverage: counts the faults.
        faults: the fault rates.
        rots: returns whether bits may flip in the file at a path. A simulation cannot recover from a corrupt journal.
        block_bytes: the possible sizes of an atomic write. Small sizes let even small files be torn.
    """

    def __init__(
        self,
        rng: random.Random,
        coverage: Coverage,
        faults: DiskFaults = CALM_DISK,
        rots: Callable[[str], bool] = lambda path: True,
        block_bytes: Sequence[int] = BLOCK_BYTES,
    ) -> None:
        self._block_bytes = block_bytes
        self.rng = rng
        self._coverage = coverage
        self._faults = faults
        self._rots = rots
        self._names = Names()
        self._stale = bytes(range(256))  # old disk contents, which unwritten blocks may expose
        self._locks: dict[str, SimulatedDirectory] = {}
        self._operations_left: int | None = None
        self._boot = 0  # increases with each power failure, which invalidates open handles

    def directory(self, path: bytes) -> SimulatedDirectory:
        """Opens a directory for a process. Directories exist without being created."""
        return SimulatedDirectory(self, path)

    def holds(self, path: str) -> bool:
        """Returns whether a file exists at a path."""
        return path in self._names.live

    def crash(self) -> None:
        """Simulates a power failure: loses random unsynced changes, invalidates open files, and frees all locks."""
        self._operations_left = None
        self._boot += 1
        self._locks.clear()
        self._count("crash")
        self._count(*self._names.crash(self.rng))
        for _, content in sorted(self._names.live.items()):
            self._count(*content.crash(self.rng, self._stale))

    def cut_power_after(self, operations: int) -> None:
        """Lets ``operations`` more modifying operations succeed, and cuts the power partway through the next."""
        self._operations_left = operations

    def calm(self) -> None:
        """Stops injecting faults and cancels a planned power failure. Existing damage remains."""
        self._faults = calm(self._faults)
        self._operations_left = None

    # Operations called by directories and files

    def _open(self, path: str) -> Content:
        """Returns the content of the file at a path, creating the file if needed."""
        content = self._names.live.get(path)
        if content is None:
            self._maybe_cut_power()
            content = Content(self._block_bytes)
            self._names.add(path, content)
        return content

    def _rename(self, source: str, target: str) -> None:
        self._check_exists(source)
        self._maybe_cut_power()
        if source != target:
            self._keep_as_stale_data(target)
            self._names.rename(source, target)

    def _unlink(self, path: str) -> None:
        self._check_exists(path)
        self._maybe_cut_power()
        self._keep_as_stale_data(path)
        self._names.remove(path)

    def _sync_directory(self, directory: str) -> None:
        """Makes a directory's entries durable, unless an I/O error or a power failure is injected."""
        self._maybe_cut_power(self._names.sync, directory)
        if self.rng.random() < self._faults.sync_fails:
            self._count("sync_directory_fails")
            raise _error(errno.EIO)
        self._names.sync(directory)

    def _read(self, path: str, content: Content, offset: int, size: int) -> bytes:
        """Returns a range of a file, occasionally after permanently flipping one of its bits."""
        stop = min(offset + size, len(content.live))
        if self._faults.flip and offset < stop and self._rots(path) and self.rng.random() < self._faults.flip:
            content.flip(self.rng.randrange(8 * offset, 8 * stop))
            self._count("flip")
        return bytes(content.live[offset:stop])

    def _write(self, content: Content, offset: int, data: bytes) -> None:
        """Writes data at an offset. An injected full disk or power failure writes only a prefix."""
        free_bytes = len(data)
        if self.rng.random() < self._faults.full:
            free_bytes = self.rng.randrange(free_bytes + 1)
        if self._operations_left == 0:
            data = data[: self.rng.randint(0, free_bytes)]
        self._maybe_cut_power(self._put, content, offset, data)
        self._put(content, offset, data[:free_bytes])
        if free_bytes < len(data):
            self._count("full")
            raise _error(errno.ENOSPC)

    def _truncate(self, content: Content, size: int) -> None:
        self._maybe_cut_power()
        content.truncate(size)

    def _sync(self, content: Content) -> None:
        """Makes a file durable, unless an I/O error or a power failure is injected."""
        self._maybe_cut_power(content.sync)
        if self.rng.random() < self._faults.sync_fails:
            self._count("sync_fails")
            self._count(*content.fail_sync(self.rng, self._stale))
            raise _error(errno.EIO)
        content.sync()

    def _put(self, content: Content, offset: int, data: bytes) -> None:
        if data:
            content.write(offset, data)

    def _keep_as_stale_data(self, path: str) -> None:
        """Saves the start of a file that is being deleted, so that it can reappear in unwritten blocks."""
        content = self._names.live.get(path)
        if content is not None:
            self._stale = bytes(content.live[:STALE_BYTES_MAX])

    def _check_exists(self, path: str) -> None:
        if path not in self._names.live:
            raise _error(errno.ENOENT)

    def _maybe_cut_power(self, partial_effect: Callable[..., None] | None = None, *args: object) -> None:
        """Raises PowerCutError if a power failure is due, after running ``partial_effect(*args)`` half of the time."""
        if self._operations_left is None:
            return
        self._operations_left -= 1
        if self._operations_left < 0:
            if partial_effect is not None and self.rng.random() < 0.5:
                partial_effect(*args)
            self._boot += 1  # invalidate handles, so that cleanup code cannot change the disk
            self._count("power_cut")
            raise PowerCutError

    def _count(self, *kinds: str) -> None:
        for kind in kinds:
            self._coverage.add(f"disk.{kind}")


class SimulatedDirectory:
    """A directory that a process has open.

    Args:
        disk: the disk that holds the directory.
        path: the directory's path.
    """

    def __init__(self, disk: SimulatedDisk, path: bytes) -> None:
        self._disk = disk
        self._path = path
        self._name = os.fsdecode(path).rstrip("/")
        self._boot = disk._boot

    @property
    def path(self) -> bytes:
        """The directory's path, for error messages."""
        return self._path

    def lock(self) -> None:
        """Locks the directory until ``close`` or the next crash.

        Raises:
            BlockingIOError: another handle holds the lock.
        """
        disk = self._checked_disk()
        if disk._locks.setdefault(self._name, self) is not self:
            raise BlockingIOError(errno.EWOULDBLOCK, os.strerror(errno.EWOULDBLOCK))

    def names(self) -> list[str]:
        """Returns the names of the files, sorted."""
        return self._checked_disk()._names.inside(self._name)

    def open(self, name: str) -> SimulatedFile:
        """Opens a file, creating it empty if it does not exist."""
        path = self._path_of(name)
        return SimulatedFile(self._checked_disk(), path, self._disk._open(path))

    def rename(self, source: str, target: str) -> None:
        """Renames a file, replacing any existing target."""
        self._checked_disk()._rename(self._path_of(source), self._path_of(target))

    def unlink(self, name: str) -> None:
        """Deletes a file. Its space is freed immediately."""
        self._checked_disk()._unlink(self._path_of(name))

    def sync_directory(self) -> None:
        """Makes the directory's entries durable."""
        self._checked_disk()._sync_directory(self._name)

    def close(self) -> None:
        """Closes the directory and releases its lock. A second call does nothing."""
        if self._boot == self._disk._boot and self._disk._locks.get(self._name) is self:
            del self._disk._locks[self._name]
        self._boot = -1

    def _checked_disk(self) -> SimulatedDisk:
        """Returns the disk, or raises EBADF if this handle is closed or predates a power failure."""
        if self._boot != self._disk._boot:
            raise _error(errno.EBADF)
        return self._disk

    def _path_of(self, name: str) -> str:
        return f"{self._name}/{name}"


class SimulatedFile:
    """An open file of a simulated disk."""

    def __init__(self, disk: SimulatedDisk, path: str, content: Content) -> None:
        self._disk = disk
        self._path = path
        self._content = content
        self._boot = disk._boot

    def size(self) -> int:
        """Returns the file's size in bytes."""
        self._checked_disk()
        return len(self._content.live)

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes from ``offset``, or fewer at the end of the file."""
        return self._checked_disk()._read(self._path, self._content, offset, size)

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of ``data``.

        Raises:
            OSError: the disk is full. A prefix of the data may have been written.
        """
        self._checked_disk()._write(self._content, offset, bytes(data))

    def append(self, data: bytes | bytearray) -> None:
        """Writes all of ``data`` at the end of the file."""
        self.write(self.size(), data)

    def truncate(self, size: int) -> None:
        """Truncates the file to ``size`` bytes."""
        self._checked_disk()._truncate(self._content, size)

    def sync(self) -> None:
        """Makes the bytes and the size durable.

        Raises:
            OSError: the disk failed. Data written since the last sync may never become durable.
        """
        self._checked_disk()._sync(self._content)

    def close(self) -> None:
        """Closes the file without syncing it."""
        self._boot = -1

    def _checked_disk(self) -> SimulatedDisk:
        """Returns the disk, or raises EBADF if this handle is closed or predates a power failure."""
        if self._boot != self._disk._boot:
            raise _error(errno.EBADF)
        return self._disk


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
