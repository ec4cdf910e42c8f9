"""Streams in processes of their own, as a user's program would run them."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple


def start(program: str, folder: Path, *arguments: object, **how: Any) -> subprocess.Popen[str]:
    """Starts a program in Python.

    Args:
        folder: takes what Python compiles, so that only the first start in it takes the time for that.
        how: more for :class:`subprocess.Popen`.
    """
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    environment["PYTHONPYCACHEPREFIX"] = str(folder / "compiled")
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    command = [sys.executable, "-P", "-c", program, *map(str, arguments)]
    return subprocess.Popen(command, env=environment, text=True, **how)


class Took(NamedTuple):
    """What a process took: seconds by the clock and of the processor, and its peak resident memory in bytes.

    Of that memory, ``mapped`` are the files of Python and its libraries, which a budget does not count.
    """

    seconds: float
    processor: float
    memory: int
    mapped: int

    def __str__(self) -> str:
        memory = f"{self.memory / 2**20:.0f} MiB ({(self.memory - self.mapped) / 2**20:.0f} private)"
        return f"{self.seconds:.2f} s, {self.processor:.2f} s of the processor, {memory}"


# The peak that wait4() gives may be that of the parent, which the child had before it ran its program.
_TELL_PEAK = """
print(*[line.split()[1] for line in open("/proc/self/status") if line.startswith(("VmHWM:", "RssFile:"))])
"""


def measure(program: str, folder: Path, *arguments: object) -> Took:
    """Runs a program to its end; the arguments are those of :func:`start`."""
    began_s, before = time.perf_counter(), os.times()
    with start(program + _TELL_PEAK, folder, *arguments, stdout=subprocess.PIPE) as process:
        printed, _ = process.communicate()
    took_s, now = time.perf_counter() - began_s, os.times()
    if process.returncode:
        raise SystemExit("a program has failed")
    processor_s = now.children_user + now.children_system - before.children_user - before.children_system
    return Took(took_s, processor_s, *[1024 * int(kib) for kib in printed.split()[-2:]])
