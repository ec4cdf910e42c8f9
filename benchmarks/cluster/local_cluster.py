"""Runs coordinators and two workers with one slot each on this machine, with TLS."""

from __future__ import annotations

import contextlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import MRCORE
from tests.distributed.raft.small_group import free_addresses

REPLICAS = {"raft": 3, "pbft": 4}
WORKERS = 2
PATIENCE_S = 60


class LocalCluster:
    """Processes that end with the stack.

    Attributes:
        job_options: what a command says to run here.
    """

    def __init__(self, folder: Path, stack: contextlib.ExitStack, log: str | None, around: Sequence[str]) -> None:
        self._folder = folder
        self._stack = stack
        self._log = log
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        address = self._start_replicas(log) if log else self._start_coordinator()
        for number in range(WORKERS):
            name = f"worker-{number}"
            options = ["--coordinator", address, "--dir", folder / name, "--host", name, "-j", "1"]
            self._start(name, [*around, *MRCORE, "worker", *options, "--token-file", self._secret("worker")])
        for number in range(WORKERS):
            self._wait_for(f"worker-{number}", "connected to ")
        self.job_options = ["--executor", "cluster", "--coordinator", address, "--token-file", self._secret("driver")]

    def kill_leader(self) -> None:
        """Kills the replica that leads, if it is the first to be killed."""
        terms = {(0, "coordinator-1")}  # PBFT begins with this one, and does not say so.
        for name in self._processes:
            notes = self._notes_of(name)
            terms |= {(int(term), name) for term in re.findall(r"Z leads in term (\d+)", notes)}
            for number, view in re.findall(r"coordinator (\d+) leads in view (\d+)", notes):
                terms.add((int(view), f"coordinator-{number}"))
        self._processes[max(terms)[1]].kill()

    def _start_coordinator(self) -> str:
        self._run("token", "new", "--token-file", self._folder / "token")
        self._start_seat("coordinator-1", "--listen", "127.0.0.1:0")
        return self._wait_for("coordinator-1", r"listens at ([^,]+),")[1]

    def _start_replicas(self, log: str) -> str:
        addresses = ",".join(map(str, free_addresses(REPLICAS[log])))
        if log == "pbft":
            self._run("coordinator", "keys", "--peers", addresses, "--out", self._folder)
        else:
            self._run("token", "new", "--token-file", self._folder / "token")
        for number in range(1, REPLICAS[log] + 1):
            self._start_seat(f"coordinator-{number}", "--log", log, "--peers", addresses, "--id", str(number))
        for name in self._processes:
            self._wait_for(name, "leads in term " if log == "raft" else "listens at ")
        return addresses

    def _start_seat(self, name: str, *options: str) -> None:
        files = ["--state", self._folder / name, "--token-file", self._secret(name)]
        self._start(name, [*MRCORE, "coordinator", *options, *files])

    def _secret(self, name: str) -> Path:
        return self._folder / (f"{name}.keys" if self._log == "pbft" else "token")

    def _run(self, *words: str | Path) -> None:
        subprocess.run([*MRCORE, *words], check=True, capture_output=True)

    def _start(self, name: str, command: list[str | Path]) -> None:
        with (self._folder / f"{name}.log").open("wb") as log:
            process = self._stack.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=log))
        self._stack.callback(process.terminate)
        self._processes[name] = process

    def _notes_of(self, name: str) -> str:
        return (self._folder / f"{name}.log").read_text()

    def _wait_for(self, name: str, pattern: str) -> re.Match[str]:
        deadline_s = time.monotonic() + PATIENCE_S
        while not (match := re.search(pattern, self._notes_of(name))):
            if self._processes[name].poll() is not None or time.monotonic() > deadline_s:
                raise SystemExit(f"{name} has not come up:\n{self._notes_of(name)}")
            time.sleep(0.05)
        return match


@contextlib.contextmanager
def local_cluster(scratch: Path, log: str | None = None, around_workers: Sequence[str] = ()) -> Iterator[LocalCluster]:
    """Runs a cluster during a block.

    Args:
        log: ``raft`` or ``pbft`` for replicated coordinators.
        around_workers: a command that runs that of a worker in its own place.
    """
    with tempfile.TemporaryDirectory(prefix="cluster-", dir=scratch) as name, contextlib.ExitStack() as stack:
        yield LocalCluster(Path(name), stack, log, around_workers)
