"""Namespaces with a first process, with which everything in them ends: processes, network and mounts.

Machines of the lab and their switch are each a room. Its first process reads a pipe of ours until that ends. So when
this process ends, in whatever way, the kernel ends the room.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from namespaces import network_of, new_processes, processes_of

import mrcore

HOME = "/srv"
"""Where programs in a room start, and the only folder besides /tmp where they can write."""

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
SOURCES = os.path.dirname(os.path.dirname(os.path.abspath(mrcore.__file__)))
MRCORE = (sys.executable, "-P", "-m", "mrcore")
PATIENCE_S = 60.0

_FIRST = f"""
mount -n -t proc proc /proc
cd {HOME}
echo ready
exec env --ignore-signal=CHLD cat
"""  # who ignores the signal need not wait for children

_ENTER = ("nsenter", "--mount", "--net", "--uts", "--ipc", "--time", "--wd")
# Not --all, which asks /proc by a number of the new pid namespace what there is to do.


class Room:
    """Runs programs in namespaces of their own.

    Args:
        script: for sh, as root: prepares the room. If a command fails, the room is not made.
        words: $1 and so on, for the script.
        beside: a room whose mounts this one has at its start; None: those of this process.
        clock_ahead_s: what the monotonic clock is ahead of this machine's.

    Attributes:
        pid: of the first process.
        root: the root directory, for whoever is outside.

    Raises:
        OSError: the system refuses it; its text has what the script said.
    """

    def __init__(self, script: str, *words: str, beside: Room | None = None, clock_ahead_s: int = 0) -> None:
        mounts = [] if beside is None else ["nsenter", f"--mount=/proc/{beside.pid}/ns/mnt"]
        ahead = ["--monotonic", str(clock_ahead_s), "--boottime", str(clock_ahead_s)]
        clock = ["unshare", "--time", *ahead] if clock_ahead_s else []
        new = [*clock, *mounts, "unshare", "--mount", "--net", "--uts", "--ipc"]
        self._started: list[subprocess.Popen[bytes]] = []
        with new_processes():
            self._first = subprocess.Popen(
                [*new, "sh", "-euc", script + _FIRST, "sh", *words],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
        self.pid: int = self._first.pid
        self.root = Path(f"/proc/{self.pid}/root")
        self._await_script()

    def start(self, *command: str, fds: Sequence[int] = (), **how: Any) -> subprocess.Popen[bytes]:
        """Starts a program, whose ``pid`` is the one that this process knows it by.

        Args:
            command: the program and its arguments; ``*MRCORE, "wordcount"`` is the command of this package.
            fds: descriptors that it gets.
            how: for :class:`subprocess.Popen`. Standard output and errors are pipes, if it says nothing else.
        """
        how = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | how
        words = [*_ENTER, f"--target={self.pid}", *command]
        with processes_of(self.pid):
            process = subprocess.Popen(words, env=_environment(), pass_fds=fds, **how)
        self._started.append(process)
        return process

    def run(self, *command: str, said: bytes | None = None, status: int = 0) -> bytes:
        """Runs a program to its end, which must be the expected one. Returns what it wrote, errors last."""
        process = self.start(*command, stdin=subprocess.DEVNULL if said is None else subprocess.PIPE)
        out, err = process.communicate(said, PATIENCE_S)
        assert process.returncode == status, f"{command}: {process.returncode}: {err.decode(errors='replace')}"
        return out + err

    def network(self) -> AbstractContextManager[None]:
        """Lets this thread make sockets in this room's network."""
        return network_of(self.pid)

    def configure(self, *command: str, said: str = "") -> None:
        """Runs a program of this machine, such as ip or nft, in the room's network. It must succeed."""
        with self.network():
            done = subprocess.run(command, input=said.encode(), capture_output=True, check=False)
        assert done.returncode == 0, f"{command}: {said}: {done.stderr.decode()}"

    def processes(self) -> dict[int, str]:
        """Returns the living processes but the first one, by the numbers that they have in here."""
        found = {}
        for folder in (self.root / "proc").glob("[0-9]*"):
            words = _read(folder / "cmdline")  # of a dead process: nothing
            if folder.name != "1" and words:
                found[int(folder.name)] = words.replace(b"\0", b" ").decode(errors="replace").strip()
        return found

    def end(self) -> None:
        """Kills all that runs in here. Nobody in here can say goodbye; the kernel closes their connections."""
        self._first.kill()
        for process in (*self._started, self._first):  # the first one has ended when all others are gone
            with process:
                pass
        self._started.clear()

    def _await_script(self) -> None:
        assert self._first.stdout is not None
        said: list[bytes] = []
        while (line := self._first.stdout.readline()) != b"ready\n":
            if not line:
                self.end()
                raise OSError(b"".join(said).decode(errors="replace").strip().replace("\n", "; "))
            said.append(line)


def _environment() -> dict[str, str]:
    """Returns that of this process, but for what names its folders."""
    ours = {name: value for name, value in os.environ.items() if not name.startswith(("XDG_", "MRCORE_TOKEN"))}
    paths = (SOURCES, f"{TESTS}/support", f"{TESTS}/netlab")
    return ours | {"HOME": HOME, "TMPDIR": "/tmp", "PYTHONPATH": os.pathsep.join(paths)}


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:  # the process is gone
        return b""
