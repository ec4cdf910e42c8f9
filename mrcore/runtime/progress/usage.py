"""Measures the processor time and the memory of a job on this machine: of its driver and its worker processes.

Memory is resident and private, so it leaves out mapped input and libraries. Samples get rarer as the job gets older: a
job has 200 after 20 seconds, 1,250 after an hour and 2,600 after a month. Each has the peak since the one before.
"""

from __future__ import annotations

import os
import time

GAP_LEAST_NS = 100_000_000
GAPS = 200  # the gap between two samples is at least the job's age divided by this
LOOK_NS = 1_000_000_000  # between two looks at the memory, where samples are rarer
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class Usage:
    """See the module. Cost: 30 microseconds for each process at each look.

    Attributes:
        cpu_s: processor time so far.
        memory_peak: the most bytes at any look.
    """

    def __init__(self) -> None:
        self.cpu_s = 0.0
        self.memory_peak = 0
        self._driver_s = time.process_time()
        self._workers: dict[str, tuple[int, int]] = {}  # by name: process ID, and its ticks at the last look
        self._ticks = 0
        self._memory = 0
        self._look_ns = 0
        self._sample_ns = 0

    def add(self, worker: str, pid: int) -> None:
        """Counts a worker from now on. It may have worked for earlier jobs."""
        self._workers[worker] = pid, _ticks_of(pid)
        self._look_ns = 0  # a short job may end before the next look is due

    def remove(self, worker: str) -> None:
        """Counts a worker no longer."""
        if worker in self._workers:
            pid, before = self._workers.pop(worker)
            self._ticks += max(0, _ticks_of(pid) - before)

    def sample(self, t_ns: int, *, is_last: bool = False) -> dict[str, object] | None:
        """Returns the fields of the event ``usage`` at this age of the job; None if none is due."""
        is_due = is_last or t_ns >= self._sample_ns
        if is_due or t_ns >= self._look_ns:
            self._look_ns = t_ns + LOOK_NS
            self._look()
        if not is_due:
            return None
        self._sample_ns = t_ns + max(GAP_LEAST_NS, t_ns // GAPS)
        memory = self._memory
        self._memory = 0
        return {"cpu_s": self.cpu_s, "memory": memory}

    def _look(self) -> None:
        memory = _memory_of(os.getpid())
        for worker, (pid, before) in list(self._workers.items()):
            ticks = max(before, _ticks_of(pid))
            self._workers[worker] = pid, ticks
            self._ticks += ticks - before
            memory += _memory_of(pid)
        self.cpu_s = round(time.process_time() - self._driver_s + self._ticks / _TICKS_PER_S, 3)
        self._memory = max(self._memory, memory)
        self.memory_peak = max(self.memory_peak, memory)


def _ticks_of(pid: int) -> int:
    """Returns the user and system time of a process, with that of the children for which it has waited."""
    return sum(map(int, _fields(pid, "stat")[11:15]))


def _memory_of(pid: int) -> int:
    pages = _fields(pid, "statm")
    return (int(pages[1]) - int(pages[2])) * _PAGE_BYTES if len(pages) > 2 else 0


def _fields(pid: int, name: str) -> list[bytes]:
    """Returns the fields of a file of proc(5), behind the name of the process if it has that; none if it has ended."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read(1024).rpartition(b")")[2].split()
    except OSError:
        return []
