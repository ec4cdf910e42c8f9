"""Disk budgets: how many bytes of intermediate files a job may have at a time, over all its processes.

The processes share counters in a file of the work directory, which each of them maps and changes by atomic
instructions. A process takes bytes in steps before it writes them, and gives them back when the file is gone. So the
sum of the files never exceeds the limit, and the peak is known afterwards::

    file := held:i64 peak:i64 slot:i64*      in the machine's byte order, SLOTS_MAX slots

A worker that is killed gives nothing back. So each worker has a slot with the bytes that its attempt has taken so far,
and the process that removes a dead worker's files gives these bytes back: :meth:`DiskBudget.reclaim`. ``held`` is
raised before the slot and lowered after it. So a worker that dies between the two leaves too much counted, never too
little, and no more than a step. Slot 0 belongs to the coordinator and counts nothing, because the coordinator's death
ends the job.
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

RAISE = "raise --tmp-limit"
STEP = 1 << 20
"""Bytes taken at a time. Processes would compete for the counter with small steps, and be refused too early with large
ones."""

SLOTS_MAX = 1024 + 1
"""Slots of a counter: one for the coordinator, and one for each of up to 1024 workers."""

# places of the numbers, the last one that of the first slot
_HELD = 0
_PEAK = 1
_SLOTS = 2
_BYTES = 8 * (_SLOTS + SLOTS_MAX)


class DiskQuota(NamedTuple):
    """What a process has to know of a budget to take bytes from it."""

    path: bytes  # of the counter's file
    limit: int | None
    remedy: str = RAISE  # advice for when the limit is too low
    is_machines: bool = False  # the limit is that of one machine, and another one may have room


class DiskBudget:
    """The bytes that a job's intermediate files may take.

    Args:
        path: of the counter's file, made by :meth:`create`.
        limit: bytes, or None to count only.
        slot: the slot of this process, below :data:`SLOTS_MAX`; 0: the process is no worker.
        remedy, is_machines: as in :class:`DiskQuota`.

    Raises:
        InputError: the counter cannot be opened.
    """

    def __init__(
        self, path: bytes, limit: int | None, slot: int = 0, remedy: str = RAISE, *, is_machines: bool = False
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
        remedy: str = RAISE,
        is_machines: bool = False,
    ) -> DiskBudget:
        """Returns a budget whose counter is a new file.

        Args:
            held: bytes of files that a resumed job has already. If they are more than the limit, nothing can be taken
                before some are given back.
            replace: another counter may be at ``path``. Whoever has it open goes on counting in that one.
            remedy, is_machines: as in :class:`DiskQuota`.

        Raises:
            OutputExistsError: the file cannot be made, or it exists and may not be replaced.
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
        """What other processes need to take bytes from this budget."""
        return DiskQuota(self.path, self.limit, self._remedy, self._is_machines)

    def take(self, size: int, path: bytes) -> int:
        """Takes at least ``size`` bytes for the file at ``path``, and returns how many.

        Raises:
            BudgetError: the job would have more than its limit; DiskFullError if that is one machine's.
        """
        step = max(size, STEP)
        if self.limit is None:
            held = self._counter.apply(atomic_add, _HELD, step)
        else:
            limit = max(0, self.limit)
            held = self._counter.apply(atomic_add_below, _HELD, step, limit)
            if held < 0:
                step = size
                held = self._counter.apply(atomic_add_below, _HELD, step, limit)
            if held < 0:
                raise (DiskFullError if self._is_machines else BudgetError)(
                    f"temporary files would take more than {self.limit:,} bytes: {shown(path)}: {self._remedy}"
                )
        if self.slot:
            self._counter.apply(atomic_add, _SLOTS + self.slot, step)
        self._counter.apply(atomic_max, _PEAK, held)
        return step

    def give(self, size: int) -> None:
        """Gives bytes back."""
        if self.slot:
            self._counter.apply(atomic_add, _SLOTS + self.slot, -size)
        self._counter.apply(atomic_add, _HELD, -size)

    def begin(self) -> None:
        """Begins an attempt in this process. What the attempt before it has left stays held, but leaves this slot."""
        self.settle(self.slot)

    def settle(self, slot: int) -> int:
        """Empties a worker's slot after its attempt has ended, so that its bytes stay held even if the worker dies.

        Returns how many these are.
        """
        assert 0 <= slot < SLOTS_MAX, slot
        size = self._counter.apply(atomic_add, _SLOTS + slot, 0)
        self._counter.apply(atomic_add, _SLOTS + slot, -size)
        return size

    def reclaim(self, slot: int) -> int:
        """Gives back what the attempt of a dead worker has taken, once its files are gone, and returns how many bytes.

        If the output of an attempt is kept, :meth:`settle` has to come before its worker dies or begins another
        attempt.
        """
        size = max(0, self.settle(slot))
        self._counter.apply(atomic_add, _HELD, -size)
        return size

    @property
    def held(self) -> int:
        """Bytes taken now."""
        return self._counter.apply(atomic_add, _HELD, 0)

    @property
    def peak(self) -> int:
        """The most bytes that were taken at any time."""
        return self._counter.apply(atomic_add, _PEAK, 0)

    def close(self) -> None:
        """Closes the counter."""
        self._counter.close()


class _MappedCounter:
    def __init__(self, shared: mmap.mmap) -> None:
        self._shared = shared

    def apply(self, operation: Callable[..., T], index: int, *arguments: int) -> T:
        return operation(self._shared, index, *arguments)

    def close(self) -> None:
        self._shared.close()


class _LockedCounter:
    """Reads and writes the numbers under the lock of their file, where the file system has no shared mappings."""

    def __init__(self, fd: int) -> None:
        self._file = io.FileIO(os.dup(fd), "r+")
        self._threads = threading.Lock()  # they share the descriptor, and so its lock

    def apply(self, operation: Callable[..., T], index: int, *arguments: int) -> T:
        fd = self._file.fileno()
        with self._threads:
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
