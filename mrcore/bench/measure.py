"""Measures one run of a command, from its start to its exit, under equal conditions for all commands."""

from __future__ import annotations

import json
import mmap
import os
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from mrcore import resources
from mrcore.errors import MrcoreError, shown
from mrcore.storage.filesystem.files import reading

T = TypeVar("T")
BLOCK_BYTES = 1 << 20
_TOUCHED_SHARE = 0.8  # the largest share of available memory that prepare() touches
_ERROR_BYTES = 600


@dataclass(frozen=True, slots=True)
class Usage:
    """The resource usage of a command and all its descendants."""

    status: int  # negative: the signal that killed it
    seconds: float
    cpu_s: float  # user and system
    root_cpu_s: float  # CPU time of the command's root process alone
    other_cpu_s: float  # CPU time of all other work on the same cores
    rss_bytes: int  # the peak of the largest process, with mapped files
    memory_bytes: int  # the sampled peak of all processes together
    processes: int  # process count at the memory peak
    folder_bytes: int  # the sampled peak size of the watched directories


def measure(
    command: Sequence[str | Path],
    *,
    cwd: Path | None = None,
    timeout_s: float | None = None,
    sampling: float = 0,
    folders: Iterable[Path] = (),
    **popen: Any,
) -> Usage:
    """Runs a command and returns its resource usage.

    None of its processes outlives the call, even if the caller is interrupted or killed.

    Args:
        sampling: the share of one core spent on sampling memory. Sampling ``folders`` gets an equal share.
        popen: the standard streams and the environment, as for ``subprocess.Popen``.

    Raises:
        MrcoreError: the command could not be started.
    """
    reader, writer = os.pipe()
    request = {"pipe": writer, "cwd": cwd, "timeout_s": timeout_s, "sampling": sampling, "folders": list(folders)}
    argv = [sys.executable, "-P", "-m", "mrcore.bench.supervisor", json.dumps(request, default=str), *command]
    with open(reader, "rb") as pipe:
        with open(writer, "wb"):
            supervisor = subprocess.Popen(argv, pass_fds=[writer], start_new_session=True, **popen)
        try:
            answer = json.loads(pipe.read() or "null")
        finally:
            pipe.close()  # tells the supervisor to kill whatever still runs
            supervisor.wait()
    if not isinstance(answer, dict):
        reason = answer or f"its supervisor ended with status {supervisor.returncode}"
        raise MrcoreError(f"cannot measure {shown(str(command[0]))}: {reason}: check that the command runs by itself")
    return Usage(**answer)


def prepare(files: Iterable[Path], touch_bytes: int = 0, *, is_cold: bool = False) -> None:
    """Flushes dirty pages, touches and frees memory, and reads the input into the page cache or evicts it.

    Memory is touched because a virtual machine's host takes idle pages back, and is slow to provide them again.
    """
    os.sync()
    if size := touchable(touch_bytes):
        mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE).close()
    for path in files:
        with reading(bytes(path)), path.open("rb", buffering=0) as file:
            if is_cold:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            while not is_cold and file.read(BLOCK_BYTES):
                pass


def touchable(size: int) -> int:
    """Returns ``size``, capped at the number of bytes of memory that :func:`prepare` may touch."""
    return min(size, int(resources.available_memory() * _TOUCHED_SHARE))


def files_in(path: Path) -> list[Path]:
    """Returns the files under a directory, sorted by name, or ``[path]`` if the path is a file."""
    return sorted(filter(Path.is_file, path.rglob("*") if path.is_dir() else [path]))


def environment(tmp: Path) -> dict[str, str]:
    """Returns the environment of a run. Python may cache bytecode, as it does in an ordinary installation."""
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    return inherited | {"TMPDIR": str(tmp)}


def interleaved(items: Sequence[T], rounds: int) -> Iterator[T]:
    """Yields A B C, C B A, A B C and so on, so that a drift in the machine's speed affects all alike."""
    for index in range(rounds):
        yield from reversed(items) if index % 2 else items


def tail_of(errors: Path, size: int = _ERROR_BYTES) -> str:
    """Returns the end of a failed command's standard error."""
    with errors.open("rb") as file:
        file.seek(max(0, errors.stat().st_size - size))
        return file.read().decode(errors="replace").rstrip()
