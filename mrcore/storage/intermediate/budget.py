"""Disk budgets, which limit the total size of a job's intermediate files across all its processes.

The processes share counters in a file in the work directory, which they map and update with atomic instructions. A
process reserves bytes in steps before it writes them, and releases them when the file is deleted. So the total size
never exceeds the limit, and the peak is known afterwards::

    file := held:i64 peak:i64 slot:i64*      in the machine's byte order, SLOTS_MAX slots

A killed worker cannot release its bytes. So each worker has a slot that counts the bytes reserved by its current
attempt, and the process that removes a dead worker's files releases them with :meth:`DiskBudget.reclaim`. ``held`` is
increased before the slot and decreased after it. If a worker dies between the two updates, the total is therefore too
high by at most one step, and never too low. Slot 0 belongs to the coordinator and is not updated, because the
coordinator's death ends the job.
"""

from __future__ import annotations

import contextlib
import io
import os
import sys
import threading
from typing import TypeVar

from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, DiskFullError, shown
from mrcore.kernels.system.process import atomic_add, atomic_add_below, atomic_max
from mrcore.storage.filesystem.files import closing_fd, reading, writing
from mrcore.storage.filesystem.locks import lock_file, unlock_file
from mrcore.storage.filesystem.mapping import map_shared
from mrcore.storage.filesystem.ownership import open_own_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap
    from collections.abc import Callable

T = TypeVar("T")

TMP_LIMIT_REMEDY = "raise --tmp-limit"
STEP = 1 << 20
"""The number of bytes reserved at a time.

Smaller steps would cause contention on the counter, and larger steps would hit the limit too early.
"""

SLOTS_MAX = 1024 + 1
"""Slots of a counter: one for the coordinator, and one for each of up to 1024 workers."""

# Indexes of the 64-bit numbers in the counter file. _SLOTS is the index of the first slot.
_HELD = 0
_PEAK = 1
_SLOTS = 2
_BYTES = 8 * (_SLOTS + SLOTS_MAX)


class DiskQuota(NamedTuple):
    """The parameters that another process needs to open a disk budget."""

    path: bytes  # the path of the counter file
    limit: int | None
    remedy: str = TMP_LIMIT_REMEDY  # advice for when the limit is too low
    is_machines: bool = False  # the limit applies to one machine, so another machine may have space


class DiskBudget:
    """Tracks and limits the disk space of a job's intermediate files.

    Args:
        path: the counter file, created by :meth:`create`.
        limit: the limit in bytes, or None to only count.
        slot: the slot of this process, below :data:`SLOTS_MAX`. It is 0 if the process is not a worker.
        remedy, is_machines: as in :class:`DiskQuota`.

    Raises:
        InputError: the counter cannot be opened.
    """

    def __init__(
        self,
        path: bytes,
        limit: int | None,
        slot: int = 0,
        remedy: str = TMP_LIMIT_REMEDY,
        *,
        is_machines: bool = False,
    ) -> None:
        assert 0 <= slot < SLOTS_MAX, slot
        self.path = path
        self.limit = limit
        self.slot = slot
        self._remedy = remedy
        self._is_machines = is_machines
        with reading(path), closing_fd(open_own_file(path, os.O_RDWR)) as fd:
            shared = map_shared(fd, _BYTES)
            self._counter = _LockedCounter(fd) if shared is None else _MappedCounter(shared)

    @classmethod
    def create(
        cls,
        path: bytes,
        limit: int | None,
        held: int = 0,
        *,
        replace: bool = False,
        remedy: str = TMP_LIMIT_REMEDY,
        is_machines: bool = False,
    ) -> DiskBudget:
        """Creates a counter file and returns a budget that uses it.

        Args:
            held: the size of the files that a resumed job already has. If it exceeds the limit, reservations fail until
                enough bytes are released.
            replace: whether to replace an existing counter file. Processes that have the old file open keep using it.
            remedy, is_machines: as in :class:`DiskQuota`.

        Raises:
            OutputExistsError: the file cannot be created, or it exists and ``replace`` is false.
        """
        with writing(path):
            if replace:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
            with open(path, "xb") as file:
                file.write(held.to_bytes(8, sys.byteorder) * 2 + bytes(_BYTES - 16))
        return cls(path, limit, remedy=remedy, is_machines=is_machines)

    @property
    def quota(self) -> DiskQuota:
        """The parameters that other processes need to open this budget."""
        return DiskQuota(self.path, self.limit, self._remedy, self._is_machines)

    def take(self, size: int, path: bytes) -> int:
        """Reserves at least ``size`` bytes for the file at ``path``, and returns the number of bytes reserved.

        Raises:
            BudgetError: the job's limit would be exceeded.
            DiskFullError: the limit would be exceeded, and it applies to this machine only.
        """
        step = max(size, STEP)
        if self.limit is None:
            total = self._counter.apply(atomic_add, _HELD, step)
        else:
            limit = max(0, self.limit)
            total = self._counter.apply(atomic_add_below, _HELD, step, limit)
            if total < 0:
                # A whole step does not fit, so try the exact size.
                step = size
                total = self._counter.apply(atomic_add_below, _HELD, step, limit)
            if total < 0:
                raise (DiskFullError if self._is_machines else BudgetError)(
                    f"temporary files would take more than {self.limit:,} bytes: {shown(path)}: {self._remedy}"
                )
        if self.slot:
            self._counter.apply(atomic_add, _SLOTS + self.slot, step)
        self._counter.apply(atomic_max, _PEAK, total)
        return step

    def give(self, size: int) -> None:
        """Releases ``size`` reserved bytes."""
        if self.slot:
            self._counter.apply(atomic_add, _SLOTS + self.slot, -size)
        self._counter.apply(atomic_add, _HELD, -size)

    def begin(self) -> None:
        """Resets this process's count of reserved bytes for a new attempt. The earlier bytes stay reserved."""
        self.settle(self.slot)

    def settle(self, slot: int) -> int:
        """Resets a worker's slot, which counts the bytes that its attempt reserved, and returns the old count.

        Call it after the attempt has ended. These bytes then stay reserved even if the worker dies.
        """
        assert 0 <= slot < SLOTS_MAX, slot
        size = self._counter.apply(atomic_add, _SLOTS + slot, 0)
        self._counter.apply(atomic_add, _SLOTS + slot, -size)
        return size

    def reclaim(self, slot: int) -> int:
        """Releases the bytes reserved by a dead worker's attempt, and returns their number.

        Call it after deleting the attempt's files. If the output of an attempt is kept, :meth:`settle` must be called
        before its worker dies or begins another attempt.
        """
        size = max(0, self.settle(slot))
        self._counter.apply(atomic_add, _HELD, -size)
        return size

    @property
    def held(self) -> int:
        """The number of bytes currently reserved."""
        return self._counter.apply(atomic_add, _HELD, 0)

    @property
    def peak(self) -> int:
        """The highest number of bytes reserved at any time."""
        return self._counter.apply(atomic_add, _PEAK, 0)

    def close(self) -> None:
        """Closes the counter."""
        self._counter.close()


class _MappedCounter:
    """Updates the budget's counters with atomic instructions on a shared mapping."""

    def __init__(self, shared: mmap.mmap) -> None:
        self._shared = shared

    def apply(self, operation: Callable[..., T], index: int, *arguments: int) -> T:
        """Applies an atomic operation to the counter at ``index``, and returns its result."""
        return operation(self._shared, index, *arguments)

    def close(self) -> None:
        self._shared.close()


class _LockedCounter:
    """Updates the budget's counters under a file lock, for file systems without shared mappings."""

    def __init__(self, fd: int) -> None:
        self._file = io.FileIO(os.dup(fd), "r+")
        self._thread_lock = threading.Lock()  # threads share the descriptor, so the file lock does not exclude them

    def apply(self, operation: Callable[..., T], index: int, *arguments: int) -> T:
        """Applies an operation to the counter at ``index`` under the file lock, and returns its result."""
        fd = self._file.fileno()
        with self._thread_lock:
            try:
                lock_file(fd, wait=True)
                number = bytearray(os.pread(fd, 8, 8 * index))
                result = operation(number, 0, *arguments)
                os.pwrite(fd, number, 8 * index)
            finally:
                unlock_file(fd)
        return result

    def close(self) -> None:
        self._file.close()
