"""A cluster of the installed mrcore in one folder: the coordinators of a log, and a worker."""

import contextlib
import os
import subprocess
import sys

from tests.net.ports import reserved_port

COORDINATORS = {"file": 1, "raft": 3, "pbft": 4}
DETACHED = {
    "done": "wordcount cluster:texts -R 2 --split file --executor cluster",
    "waiting": "wordcount text -R 2 --split file --executor cluster",
}
"""Jobs that the release leaves to its cluster, by their outputs. The worker is gone when the second one comes."""


class Cluster:
    """Starts the processes on free ports, with what the folder has of an earlier cluster; a context manager."""

    def __init__(self, folder, log, variables=()):
        self._folder = folder
        self._log = log
        self._processes = []
        self._addresses = [f"127.0.0.1:{reserved_port()}" for _ in range(COORDINATORS[log])]
        self._variables = (
            os.environ
            | dict(variables)
            | {
                "MRCORE_COORDINATOR": ",".join(self._addresses),
                "XDG_STATE_HOME": str(folder / "state"),
                "MRCORE_TOKEN_FILE": "keys/driver.keys" if log == "pbft" else "token",
            }
        )

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            self._start()
            undo.pop_all()
        return self

    def _start(self):
        peers = ",".join(self._addresses)
        if self._log == "pbft":  # the keys name the addresses
            self.run(
                f"coordinator keys --peers {peers} --out keys"
                + (" --replace" if (self._folder / "keys").exists() else "")
            )
        elif not (self._folder / "token").exists():
            self.run("token new")
        for number, address in enumerate(self._addresses, 1):
            options = {
                "file": f"--listen {address}",
                "raft": f"--peers {peers} --id {number}",
                "pbft": f"--token-file keys/coordinator-{number}.keys",
            }
            self._spawn(f"coordinator --log {self._log} --state coordinator-{number} {options[self._log]}")
        self._spawn(
            "worker --dir worker --host one -j 1" + (" --token-file keys/worker.keys" if self._log == "pbft" else "")
        )

    def _spawn(self, words):
        words = [sys.executable, "-P", "-m", "mrcore", *words.split()]
        self._processes.append(subprocess.Popen(words, cwd=self._folder, env=self._variables, stdin=subprocess.DEVNULL))

    def run(self, words, check=True):
        """Runs the command as a driver."""
        words = [sys.executable, "-P", "-m", "mrcore", *words.split()]
        done = subprocess.run(words, cwd=self._folder, env=self._variables, capture_output=True, text=True, check=False)
        assert not (check and done.returncode), done
        return done

    def kill_worker(self):
        self._processes[-1].kill()

    def __exit__(self, *error):
        for process in reversed(self._processes):
            process.kill()
        for process in self._processes:
            process.wait()
