"""Measures the CPU time and memory of a local job's driver and worker processes.

Only private resident memory is counted, which excludes mapped inputs and libraries. The sampling interval grows with
the job's age: a job has 200 samples after 20 seconds, 1,250 after an hour and 2,600 after a month. Each sample holds
the peak memory since the previous one.
"""

from __future__ import annotations

import os
import time

SAMPLE_INTERVAL_MIN_NS = 100_000_000  # the minimum time between samples of resource usage
SAMPLE_AGE_DIVISOR = 200  # the sampling interval is at least the job's age divided by this
MEMORY_POLL_INTERVAL_NS = 1_000_000_000  # how often memory is polled between samples
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class Usage:
    """Tracks the CPU time and memory of the driver and its workers. A poll costs 30 microseconds per process.

    Attributes:
        cpu_s: the CPU seconds used so far.
        memory_peak: the highest total memory at any poll, in bytes.
    """

    def __init__(self) -> None:
        self.cpu_s = 0.0
        self.memory_peak = 0
        self._driver_s = time.process_time()
        self._workers: dict[str, tuple[int, int]] = {}  # name -> (process ID, CPU ticks at the last poll)
        self._ticks = 0
        self._memory = 0
        self._next_poll_ns = 0
        self._sample_ns = 0

    def add(self, worker: str, pid: int) -> None:
        """Starts tracking a worker, excluding the CPU time that it spent on earlier jobs."""
        self._workers[worker] = pid, _ticks_of(pid)
        self._next_poll_ns = 0  # poll at once: a short job may end before the next poll is due

    def remove(self, worker: str) -> None:
        """Adds a worker's remaining CPU time and stops tracking it."""
        if worker in self._workers:
            pid, previous_ticks = self._workers.pop(worker)
            self._ticks += max(0, _ticks_of(pid) - previous_ticks)

    def sample(self, t_ns: int, *, is_last: bool = False) -> dict[str, object] | None:
        """Returns the fields of a ``usage`` event at job age ``t_ns``, or None if no sample is due."""
        is_due = is_last or t_ns >= self._sample_ns
        if is_due or t_ns >= self._next_poll_ns:
            self._next_poll_ns = t_ns + MEMORY_POLL_INTERVAL_NS
            self._poll_processes()
        if not is_due:
            return None
        self._sample_ns = t_ns + max(SAMPLE_INTERVAL_MIN_NS, t_ns // SAMPLE_AGE_DIVISOR)
        memory = self._memory
        self._memory = 0
        return {"cpu_s": self.cpu_s, "memory": memory}

    def _poll_processes(self) -> None:
        """Reads the CPU time and memory of all processes, and updates the totals and peaks."""
        memory = _memory_of(os.getpid())
        for worker, (pid, previous_ticks) in list(self._workers.items()):
            ticks = max(previous_ticks, _ticks_of(pid))
            self._workers[worker] = pid, ticks
            self._ticks += ticks - previous_ticks
            memory += _memory_of(pid)
        self.cpu_s = round(time.process_time() - self._driver_s + self._ticks / _TICKS_PER_S, 3)
        self._memory = max(self._memory, memory)
        self.memory_peak = max(self.memory_peak, memory)


def _ticks_of(pid: int) -> int:
    """Returns the user and system time of a process and its reaped children, in clock ticks."""
    return sum(map(int, _fields(pid, "stat")[11:15]))


def _memory_of(pid: int) -> int:
    """Returns the private resident memory of a process in bytes, or 0 if it has exited."""
    pages = _fields(pid, "statm")
    return (int(pages[1]) - int(pages[2])) * _PAGE_BYTES if len(pages) > 2 else 0


def _fields(pid: int, name: str) -> list[bytes]:
    """Returns the fields of ``/proc/PID/NAME`` after the command name, if any; empty if the process has exited."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read(1024).rpartition(b")")[2].split()
    except OSError:
        return []
