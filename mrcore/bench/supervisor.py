"""The program that runs one command for :func:`mrcore.bench.measure.measure`, and reports what its processes used.

It is a child subreaper, so it accounts for processes that outlive their parents, and can kill them. That flag applies
to a whole process and must not be set on the caller's, which is why this is a separate program.
"""

from __future__ import annotations

import json
import os
import resource
import select
import subprocess
import sys
import threading
import time
from contextlib import suppress

from mrcore.bench.footprint import descendant_memory, folder_bytes, peak_of
from mrcore.kernels.system.process import adopt_orphans, end_children

_TICK_S = 1 / os.sysconf("SC_CLK_TCK")


def supervise(
    command: list[str], pipe: int, cwd: str | None, timeout_s: float | None, sampling: float, folders: list[str]
) -> dict[str, float]:
    """Runs the command and returns the fields of a ``Usage``.

    Kills the command after ``timeout_s``, or when the read end of ``pipe`` is closed.
    """

    def guard() -> None:
        poller = select.poll()
        poller.register(pipe, select.POLLERR)
        poller.poll(None if timeout_s is None else timeout_s * 1000)
        process.kill()

    adopt_orphans()
    with (
        peak_of(lambda: descendant_memory(os.getpid()), sampling) as memory,
        peak_of(lambda: (sum(map(folder_bytes, folders)),), sampling) as disk,
    ):
        busy_s = _busy_s()
        start_s = time.perf_counter()
        process = subprocess.Popen(command, cwd=cwd, process_group=0)  # so that a script's `kill 0` spares us
        try:
            threading.Thread(target=guard, daemon=True).start()
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # leaves its times in /proc
            seconds = time.perf_counter() - start_s
            with open(f"/proc/{process.pid}/stat", "rb") as stat:
                root_ticks = sum(map(int, stat.read().rpartition(b")")[2].split()[11:13]))
            status = process.wait()
        finally:
            end_children()
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu_s = usage.ru_utime + usage.ru_stime
    return {
        "status": status,
        "seconds": seconds,
        "cpu_s": cpu_s,
        "root_cpu_s": root_ticks * _TICK_S,
        "other_cpu_s": max(0.0, _busy_s() - busy_s - cpu_s),
        "rss_bytes": usage.ru_maxrss << 10,
        "memory_bytes": memory[0],
        "processes": memory[1],
        "folder_bytes": disk[0],
    }


def _busy_s() -> float:
    """Returns how long the cores that we may use have worked for other processes or virtual machines."""
    names = {f"cpu{core}" for core in os.sched_getaffinity(0)}
    with open("/proc/stat") as stat:
        rows = [row for row in map(str.split, stat) if row[0] in names]
    ticks = sum(int(row[column]) for row in rows for column in (1, 2, 3, 8))  # user, nice, system, steal
    return ticks * _TICK_S - time.process_time()


if __name__ == "__main__":
    request = json.loads(sys.argv[1])
    try:
        answer: object = supervise(sys.argv[2:], **request)
    except OSError as error:
        answer = str(error)
    with suppress(BrokenPipeError):
        os.write(request["pipe"], json.dumps(answer).encode())
