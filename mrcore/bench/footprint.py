"""Samples the memory of a process tree, and the disk space of its directories.

Memory is RssAnon plus RssShmem. Mapped files belong to the page cache and do not count, and a shared page counts in
each process that has touched it. A file that was removed while it was open cannot be seen.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from mrcore import resources

_INTERVAL_S = 0.005


def descendant_memory(pid: int) -> tuple[int, int]:
    """Returns the total memory of a process's descendants in bytes, and how many of them use any memory."""
    sizes = []
    waiting = resources.children(pid)
    while waiting:
        child = waiting.pop()
        waiting += resources.children(child)
        with suppress(OSError), open(f"/proc/{child}/status", "rb") as status:
            sizes.append(sum(int(line.split()[1]) for line in status if line.startswith((b"RssAnon:", b"RssShmem:"))))
    return sum(sizes) << 10, len(sizes) - sizes.count(0)


def folder_bytes(folder: str) -> int:
    """Returns the allocated bytes of all files under a directory, which may change during the scan."""
    total = 0
    with suppress(OSError), os.scandir(folder) as entries:
        for entry in entries:
            with suppress(OSError):
                is_folder = entry.is_dir(follow_symlinks=False)
                total += folder_bytes(entry.path) if is_folder else entry.stat(follow_symlinks=False).st_blocks * 512
    return total


@contextmanager
def peak_of(sample: Callable[[], tuple[int, ...]], share: float) -> Iterator[list[int]]:
    """Calls ``sample`` periodically in a thread during a ``with`` block, and once at its end.

    Yields a list that holds the largest sample after the block.

    Args:
        share: the fraction of one core that the thread may use. With 0, only the final sample is taken.
    """
    peak = list[int]()
    done = threading.Event()

    def sample_until_done() -> None:
        cost_s = 0.0
        while share and not done.wait(max(_INTERVAL_S, cost_s / share)):
            start_s = time.thread_time()
            peak[:] = max(peak, list(sample()))
            cost_s = time.thread_time() - start_s

    thread = threading.Thread(target=sample_until_done)
    thread.start()
    try:
        yield peak
    finally:
        done.set()
        thread.join()
    peak[:] = max(peak, list(sample()))
