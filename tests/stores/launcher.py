"""Starts the programs that ``tests/stores/install`` has installed, each in a temporary folder."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from tests.net.ports import reserved_port

FOLDER_VARIABLE = "MRCORE_TEST_SERVERS"
START_S = 120


def installed(path: str) -> str:
    """Returns the full path of a file that ``tests/stores/install`` has made."""
    advice = f"run `tests/stores/install DIR`, and set {FOLDER_VARIABLE}=DIR"
    if not os.environ.get(FOLDER_VARIABLE):
        raise RuntimeError(f"the servers' folder is unknown: {advice}")
    found = os.path.abspath(os.path.join(os.environ[FOLDER_VARIABLE], path))
    if not os.path.exists(found):
        raise RuntimeError(f"{found} is missing: {advice}")
    return found


def program(name: str) -> str:
    """Returns the installed copy of Node.js or Java, or else that on the PATH."""
    path = os.pathsep.join([installed("conda/bin"), *os.get_exec_path()])
    return shutil.which(name, path=path) or installed(f"conda/bin/{name}")


class Launcher:
    """Runs a server in a temporary folder, which is also its home. The stack ends the one and removes the other.

    Args:
        user: who runs the server, if this is root and the server refuses that.
        last_signal: ends the server at once.
    """

    def __init__(self, stack: contextlib.ExitStack, user: str | None = None, last_signal: int = signal.SIGKILL) -> None:
        self.port = reserved_port()
        self.address = f"127.0.0.1:{self.port}"
        self._user = user if os.getuid() == 0 else None
        parent = None if self._user is None else "/tmp"  # the tests' own temporary folder is private
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="store-", dir=parent)))
        self.data = self.home / "data"
        self.data.mkdir()
        if self._user is not None:
            shutil.chown(self.home, self._user)
            shutil.chown(self.data, self._user)
        self._last_signal = last_signal
        self._process: subprocess.Popen[bytes] | None = None
        stack.callback(self.stop)

    def start(self, command: Sequence[str | Path], **variables: str) -> None:
        """Starts it without the user's settings for such servers. The variables of the tests' own plugins stay."""
        env = {name: value for name, value in os.environ.items() if name == "PATH" or name.startswith("MRCORE_TEST_")}
        env |= {"HOME": os.fspath(self.home), "TMPDIR": os.fspath(self.home), "LANG": "C.UTF-8"} | variables
        with open(self.home / "log", "ab") as log:
            self._process = subprocess.Popen(
                command, cwd=self.home, env=env, stdin=subprocess.PIPE, stdout=log, stderr=log, user=self._user
            )

    def run(self, command: Sequence[str | Path]) -> None:
        """Runs a command that prepares the server."""
        self.start(command)
        status = self._process.wait(START_S)
        self.stop()
        if status:
            raise RuntimeError(f"{command[0]} has failed:\n{self._end_of_log()}")

    def stop(self, number: int | None = None) -> None:
        """Ends the server with a signal; by default without warning, as a crash does."""
        if self._process is not None:
            with self._process:
                self._process.send_signal(number or self._last_signal)
            self._process = None

    @property
    def is_running(self) -> bool:
        return self._process is not None

    def wait_until(self, works: Callable[[], object]) -> None:
        """Calls a function until it raises nothing. If the server ends or takes too long, the error shows its log."""
        end = time.monotonic() + START_S
        while True:
            try:
                works()
                return
            except Exception as error:
                if self._process.poll() is not None or time.monotonic() > end:
                    raise RuntimeError(f"{self._process.args[0]} did not start:\n{self._end_of_log()}") from error
            time.sleep(0.05)

    def _end_of_log(self) -> str:
        return (self.home / "log").read_text(errors="replace")[-4000:]
