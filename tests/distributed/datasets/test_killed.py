"""Whoever is killed with ``kill -9`` while a dataset is written: afterwards it is there as a whole, or not at all."""

import os
import random
import signal
import subprocess
import sys
import time

import pytest

from tests.net.ports import reserved_port

SIZE = 2_000_000
FILES = 4


class Lab:
    """A coordinator and three workers, each a process of its own on a host of its own."""

    def __init__(self, folder):
        self.folder = folder
        self.env = {**os.environ, "MRCORE_TOKEN_FILE": str(folder / "token")}
        self.env["MRCORE_COORDINATOR"] = f"127.0.0.1:{reserved_port()}"
        self.run("token", "new", "--token-file", folder / "token")
        self.running = {}
        for name in ("coordinator", "a", "b", "c"):
            self.start(name)

    def command(self, *words):
        return [sys.executable, "-P", "-m", "mrcore", *map(str, words)]

    def run(self, *words):
        """Runs a command to its end."""
        return subprocess.run(
            self.command(*words), env=self.env, capture_output=True, text=True, timeout=100, check=False
        )

    def start(self, name):
        words = "worker", "--dir", self.folder / name, "--host", name, "-j", 1, "--patience", 0
        if name == "coordinator":
            words = "coordinator", "--listen", self.env["MRCORE_COORDINATOR"], "--state", self.folder / "state"
        log = self.folder / f"{name}.log"
        before = log.stat().st_size if log.exists() else 0
        with log.open("ab") as file:
            self.running[name] = subprocess.Popen(self.command(*words), env=self.env, stderr=file)
        ready = b"listens at" if name == "coordinator" else b"connected to"
        while ready not in log.read_bytes()[before:]:
            assert self.running[name].poll() is None, log.read_text()
            time.sleep(0.05)

    def kill(self, name):
        self.running[name].kill()
        self.running[name].wait()

    def close(self):
        for one in reversed(self.running.values()):
            one.send_signal(signal.SIGTERM)
        for one in self.running.values():
            one.wait(timeout=30)


@pytest.fixture
def lab(tmp_path):
    lab = Lab(tmp_path)
    yield lab
    lab.close()


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_a_dataset_is_written_atomically_whichever_process_is_killed(lab, tmp_path):
    rng = random.Random(7)
    files = tmp_path / "files"
    files.mkdir()
    for number in range(FILES):
        (files / f"{number}.bin").write_bytes(rng.randbytes(SIZE))
    began = time.monotonic()
    assert lab.run("cluster", "put", "first", files, "--replicas", 2).returncode == 0
    took = time.monotonic() - began
    for victim in ("driver", "coordinator", "a", "b"):
        name = f"while-{victim}"
        put = subprocess.Popen(lab.command("cluster", "put", name, files, "--replicas", 2), env=lab.env)
        time.sleep(rng.uniform(0.3, 0.9) * took)
        if victim == "driver":
            put.kill()
        else:
            lab.kill(victim)
            lab.start(victim)
        is_acknowledged = put.wait(timeout=100) == 0
        assert is_acknowledged or victim == "driver"  # it goes on when the others are back
        while "1 of 2" in (listed := lab.run("cluster", "ls").stdout) or "0 of 2" in listed:
            time.sleep(0.2)  # workers that have just registered say soon what they have
        names = [line.split()[0] for line in listed.splitlines()[1:]]
        assert name in names or not is_acknowledged
        for known in [one for one in ("first", name) if one in names]:
            back = tmp_path / f"{known}-after-{victim}"
            done = lab.run("cluster", "get", known, back)
            assert (done.returncode, done.stderr) == (0, "")
            assert contents(back) == contents(files)


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_a_job_writes_its_whole_dataset_whichever_process_is_killed(lab, tmp_path):
    rng = random.Random(5)
    text = tmp_path / "text"
    text.mkdir()
    for number in range(3):
        (text / f"{number}.txt").write_text(" ".join(f"w{rng.randrange(5000)}" for _ in range(200_000)))

    def count(name):
        how = "--executor", "cluster", "-R", 3, "--replicas", 2, "-q"
        return subprocess.Popen(lab.command("wordcount", text, "-o", f"cluster:{name}", *how), env=lab.env)

    def read(name):
        assert lab.run("cluster", "get", name, tmp_path / name).returncode == 0
        return contents(tmp_path / name)

    began = time.monotonic()
    assert count("first").wait(timeout=100) == 0
    took = time.monotonic() - began
    counts = read("first")
    for victim in ("a", "coordinator"):
        job = count(f"while-{victim}")
        time.sleep(rng.uniform(0.6, 0.9) * took)
        lab.kill(victim)
        lab.start(victim)
        assert job.wait(timeout=100) == 0
        assert read(f"while-{victim}") == counts
