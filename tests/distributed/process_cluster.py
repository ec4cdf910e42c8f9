"""Coordinators and two workers with one slot each, as processes on this machine. Benchmarks use it too."""

from __future__ import annotations

import contextlib
import json
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from tests.distributed.raft.small_group import free_addresses

REPLICAS = {"raft": 3, "pbft": 4}
WORKERS = 2
PATIENCE_S = 60


class ProcessCluster:
    """Processes that end with the stack.

    Args:
        log: ``raft`` or ``pbft`` for replicated coordinators.
        around: a command that runs that of a worker in its own place.
        python: the interpreter, which decides the release.

    Attributes:
        job_options: what a command says to run here.
        processes: by their names, which are also those of their directories in ``folder``.
    """

    def __init__(
        self,
        folder: Path,
        stack: contextlib.ExitStack,
        log: str | None,
        around: Sequence[str] = (),
        python: str = sys.executable,
    ) -> None:
        self.mrcore = (python, "-P", "-m", "mrcore")
        self.folder = folder
        self._stack = stack
        self._log = log
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        address = self._start_replicas(log) if log else self._start_coordinator()
        for number in range(WORKERS):
            name = f"worker-{number}"
            options = ["--coordinator", address, "--dir", folder / name, "--host", name, "-j", "1"]
            self._start(name, [*around, *self.mrcore, "worker", *options, "--token-file", self._secret("worker")])
        for number in range(WORKERS):
            self._wait_for(f"worker-{number}", "connected to ")
        self._driver_options = ["--coordinator", address, "--token-file", self._secret("driver")]
        self.job_options = ["--executor", "cluster", *self._driver_options]

    @property
    def coordinators(self) -> list[str]:
        return [name for name in self.processes if name.startswith("coordinator")]

    def show(self, *options: str) -> str:
        """Returns the output of ``mrcore cluster show``."""
        return self._run("cluster", "show", *options, *self._driver_options)

    def wait_until_healthy(self) -> None:
        """Waits until all replicas answer, and all workers take tasks."""
        while True:
            with contextlib.suppress(subprocess.CalledProcessError):  # an election may be under way
                view = json.loads(self.show("--json"))
                live_workers = sum(worker["state"] == "live" for worker in view["workers"])
                if live_workers == WORKERS and all(row["behind"] is not None for row in view["coordinators"]):
                    return
            time.sleep(0.2)

    def leader(self) -> str:
        """Returns the name of the replica that has last been logged as the leader."""
        terms = {(0, "coordinator-1")}  # PBFT begins with this one, and does not say so.
        for name in self.processes:
            notes = self.notes_of(name)
            terms |= {(int(term), name) for term in re.findall(r"Z leads in term (\d+)", notes)}
            for number, view in re.findall(r"coordinator (\d+) leads in view (\d+)", notes):
                terms.add((int(view), f"coordinator-{number}"))
        return max(terms)[1]

    def _start_coordinator(self) -> str:
        self._run("token", "new", "--token-file", self.folder / "token")
        self._start_seat("coordinator-1", "--listen", "127.0.0.1:0")
        return self._wait_for("coordinator-1", r"listens at ([^,]+),")[1]

    def _start_replicas(self, log: str) -> str:
        addresses = ",".join(map(str, free_addresses(REPLICAS[log])))
        if log == "pbft":
            self._run("coordinator", "keys", "--peers", addresses, "--out", self.folder)
        else:
            self._run("token", "new", "--token-file", self.folder / "token")
        for number in range(1, REPLICAS[log] + 1):
            self._start_seat(f"coordinator-{number}", "--log", log, "--peers", addresses, "--id", str(number))
        for name in self.processes:
            self._wait_for(name, "leads in term " if log == "raft" else "listens at ")
        return addresses

    def _start_seat(self, name: str, *options: str) -> None:
        files = ["--state", self.folder / name, "--token-file", self._secret(name)]
        self._start(name, [*self.mrcore, "coordinator", *options, *files])

    def _secret(self, name: str) -> Path:
        return self.folder / (f"{name}.keys" if self._log == "pbft" else "token")

    def _run(self, *words: str | Path) -> str:
        return subprocess.run([*self.mrcore, *words], check=True, capture_output=True, text=True).stdout

    def _start(self, name: str, command: list[str | Path]) -> None:
        with (self.folder / f"{name}.log").open("wb") as log:
            process = self._stack.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=log))
        self._stack.callback(process.terminate)
        self.processes[name] = process

    def notes_of(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def _wait_for(self, name: str, pattern: str) -> re.Match[str]:
        deadline_s = time.monotonic() + PATIENCE_S
        while not (match := re.search(pattern, self.notes_of(name))):
            if self.processes[name].poll() is not None or time.monotonic() > deadline_s:
                raise SystemExit(f"{name} has not come up:\n{self.notes_of(name)}")
            time.sleep(0.05)
        return match
