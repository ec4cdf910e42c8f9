"""Memory into which a reduce task reads the blocks of its runs and sorts them, and which the next task reuses.

A new ``bytes`` object for each block would touch fresh pages again and again, because the allocator returns the memory
of all blocks to the system when a task ends. These page faults cost more than reading the blocks.
"""

from __future__ import annotations

import contextlib
import itertools
import mmap

from mrcore.kernels.base.memory import Pages

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

KEPT_SHARE = 16  # at most 1/16 of a task's memory is retained between tasks, because the next task may need less
HUGE_BYTES_MIN = 4 << 20  # a smaller mapping would waste much of a huge page


class BlockBuffers:
    """An anonymous mapping that is divided into block buffers for each set of runs, and reused between tasks.

    Args:
        scheme: the task's memory budget in bytes. :meth:`mrcore.engine.environment.TaskEnv.take` uses it as the key for
            reuse.

    Attributes:
        sort_memory: the memory of a :class:`mrcore.kernels.shuffle.bucket_sort.BucketSorter`.
    """

    def __init__(self, scheme: int) -> None:
        self.scheme = scheme
        self._memory = memoryview(b"")
        self.sort_memory = Pages(), Pages()

    def divide(self, sizes: Sequence[int]) -> list[memoryview]:
        """Returns writable buffers of the given sizes. This invalidates the buffers from earlier calls."""
        self.trim()
        if sum(sizes) > len(self._memory):
            self._memory = memoryview(b"")  # so that both mappings are never held at once
            self._memory = _map(sum(sizes) * 9 // 8)  # the next task's blocks may be larger; spare pages stay untouched
        return [self._memory[end - size : end] for size, end in zip(sizes, itertools.accumulate(sizes), strict=True)]

    def trim(self) -> None:
        """Frees the mapping if it is too large to retain while other work uses the whole memory budget."""
        if len(self._memory) > self.scheme // KEPT_SHARE:
            self._memory = memoryview(b"")

    def trim_sort_memory(self, used_bytes: int) -> None:
        """Frees the memory for sorting if a sorter has touched too much of it to retain."""
        if used_bytes > self.scheme // KEPT_SHARE:
            self.sort_memory = Pages(), Pages()


def _map(size: int) -> memoryview:
    """Returns ``size`` bytes of anonymous memory, in huge pages if it is large enough."""
    try:
        mapping = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    except OSError as error:
        raise MemoryError(f"cannot map {size} bytes of memory") from error
    if size >= HUGE_BYTES_MIN:
        with contextlib.suppress(OSError):  # the kernel may have no huge pages
            mapping.madvise(mmap.MADV_HUGEPAGE)
    return memoryview(mapping)
