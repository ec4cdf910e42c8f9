"""A cluster in the lab: a coordinator, workers, and jobs that run on them while something happens.

The machine ``centre`` has the coordinator, the input and the driver. Each worker has a machine of its own, runs one
task at a time, and keeps its files in the folder ``work`` of that machine's disk. The monotonic and boot clocks of the
last one are a day ahead, which must change nothing. All have the same time of day.
"""

from __future__ import annotations

import contextlib
import json
import random
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from journal_laws import check_journal, read_records
from lab_machine import Machine
from lab_room import HOME, MRCORE
from network_lab import Lab

from mrcore.scheduler.records import AttemptCharged, OutputLost, Record

PATIENCE_S = 100.0
COUNT_WORDS = ("wordcount", "text", "-R", "3", "--split", "16K")  # 76 map tasks, which take a second together
SHUFFLE_TWICE = ("run", "job.py:job", "seeds", "-R", "3", "--split", "1K")  # 60 map tasks that mostly sleep
SEND_MUCH = ("run", "job.py:bulk", "seeds", "-R", "3", "--split", "1K")  # 60 outputs of 2 MB
WORK_HARD = ("run", "job.py:busy", "seeds", "-R", "3", "--split", "5K", "--speculation", "auto")  # 12 map tasks
_LINES = 30_000
_WORDS = 10
_SEEDS = 60
_DAY_S = 86_400
_DISK_MIB = 200
_PAUSE_FILE = "pause"
_JOB_FILE = f"""
import os, random, time
from operator import add
import mrcore as mr
def sleep(line):
    time.sleep(0.1)
    while os.path.exists("{HOME}/{_PAUSE_FILE}"):
        time.sleep(0.01)
    return random.Random(line).choices(range(5000), k=1000)
def work(line):
    return [sum(random.Random(line).choices(range(5000), k=500_000)) % 5000]
def job(paths, words=sleep):
    counts = mr.read_text(paths).flat_map(words).map(lambda word: (word, 1)).reduce_by_key(add)
    return counts.map(lambda pair: pair[::-1]).group_by_key().map(lambda pair: (pair[0], sum(pair[1])))
def busy(paths):
    return job(paths, work)
def noise(line):
    return [(int(line) * 20 + n, random.Random(int(line) * 20 + n).randbytes(100_000)) for n in range(20)]
def bulk(paths):
    return mr.read_text(paths).flat_map(noise).group_by_key().map(lambda pair: (pair[0], max(pair[1])[:9].hex()))
"""


def until(is_done: Callable[[], object]) -> None:
    """Waits until something is true; a test fails if that takes very long."""
    give_up = time.monotonic() + PATIENCE_S
    while not is_done():
        assert time.monotonic() < give_up, "nothing more happens"
        time.sleep(0.01)


class Job(NamedTuple):
    """A job that runs: its command without options for all, its driver, and how many records the journal had."""

    words: tuple[str, ...]
    process: subprocess.Popen[bytes]
    records: int


class Outcome(NamedTuple):
    """What a job came to, besides the right bytes and counters.

    Attributes:
        repeated: attempts of map tasks beyond the first ones.
        lost: outputs that had to be made again.
        charged: failures that counted against a task.
    """

    repeated: int
    lost: int
    charged: int


class LabCluster:
    """Makes the machines, starts coordinator and workers, and waits for the workers.

    Args:
        lab: empty.
        workers: how many.

    Attributes:
        centre: the machine of coordinator and driver.
        address: of the coordinator.
        fates: what can happen to a coordinator, see :meth:`strike`.
        workers: the others.
        coordinator: the process.
        last: what the history says of the last job that was checked.
    """

    last: dict[str, Any]
    fates: Sequence[str] = ("killed",)

    def __init__(self, lab: Lab, workers: int = 3) -> None:
        self.lab = lab
        self.centre = lab.add("c")
        self.address = self.centre.address
        ahead = [0] * (workers - 1) + [_DAY_S]
        self.workers = [lab.add(f"w{number + 1}", _DISK_MIB, ahead_s) for number, ahead_s in enumerate(ahead)]
        self._clean = {machine.name: _files_for_a_while(machine) for machine in self.services}
        words = random.Random(1).choices([b"%x" % word for word in range(5000)], k=_LINES * _WORDS)
        lines = (b" ".join(words[at : at + _WORDS]) for at in range(0, len(words), _WORDS))
        (self.centre.disk / "text").write_bytes(b"\n".join(lines))
        (self.centre.disk / "seeds").write_bytes(b"".join(b"%-1023d\n" % seed for seed in range(_SEEDS)))
        (self.centre.disk / "job.py").write_text(_JOB_FILE)
        self.centre.run(*MRCORE, "token", "new")
        self._join = self.centre.run(*MRCORE, "token", "show", "--join")
        self._alone: dict[tuple[str, ...], bytes] = {}  # what commands print without a cluster
        self.start_coordinator()
        for machine in self.workers:
            self.start_worker(machine)
        until(lambda: all(self.connections(machine) for machine in self.workers))

    @property
    def services(self) -> Sequence[Machine]:
        """The machines on which a coordinator or a worker runs."""
        return (*self.workers, self.centre)

    def start_coordinator(self) -> None:
        """Starts the coordinator, with what it has written before."""
        listen = ("--listen", self.centre.address, "--state", "state")
        self.coordinator = self._start(self.centre, "coordinator", *listen)

    def kill_coordinator(self) -> None:
        """Kills the coordinator. Its machine goes on, and so does a driver."""
        self.coordinator.kill()
        self.coordinator.wait()

    def strike(self, machine: Machine, fate: str) -> Callable[[], object]:
        """Does something to the coordinator of a machine; returns what mends it."""
        self.kill_coordinator()
        return self.start_coordinator

    def start_worker(self, machine: Machine, command: Sequence[str] = MRCORE) -> subprocess.Popen[bytes]:
        """Starts the worker of a machine, with what it has written before."""
        (machine.disk / "token").write_bytes(self._join)
        (machine.disk / "token").chmod(0o600)
        where = ("--coordinator", self.address, "--token-file", "token", "--dir", "work")
        return self._start(machine, "worker", *where, "-j", "1", command=command)

    def restart(self, machine: Machine, command: Sequence[str] = MRCORE) -> None:
        """Kills all processes of a worker's machine, and waits until a new worker is connected."""
        machine.kill_all()
        connections = self.connections(machine)
        self.start_worker(machine, command)
        until(lambda: self.connections(machine) > connections)

    def _start(self, machine: Machine, *words: str, command: Sequence[str] = MRCORE) -> subprocess.Popen[bytes]:
        with (machine.disk / "log").open("ab") as log:
            return machine.start(*command, *words, stdout=log, stderr=log)

    def log(self, machine: Machine) -> str:
        """Returns what coordinator or worker of a machine have said, in all their lives."""
        return (machine.disk / "log").read_text()

    def connections(self, machine: Machine) -> int:
        """Returns how often a worker has connected to the coordinator."""
        return self.log(machine).count("connected to coordinator")

    def name(self, machine: Machine) -> str:
        """Returns the name of a machine's worker."""
        return (machine.disk / "work/lock").read_text()

    def outputs(self, machine: Machine) -> int:
        """Returns how many outputs of tasks are on the disk of a worker."""
        return len(machine.work_files("*-p*"))

    # ---- jobs -----------------------------------------------------------------------------------

    def start(self, *words: str, coordinator: str = "", command: Sequence[str] = MRCORE) -> Job:
        """Starts a job.

        Args:
            words: for the command.
            coordinator: its name, if it shall not be called by its number.
            command: of another release.
        """
        records = len(self.records())
        where = ("--executor", "cluster", "--coordinator", coordinator or self.address)
        return Job(words, self.centre.start(*command, *_with_options(words), "-o", "out", *where), records)

    def submit(self) -> Job:
        """Starts a job of two seconds, and waits until each worker has finished a few map tasks."""
        job = self.start(*SHUFFLE_TWICE)
        until(lambda: job.process.poll() is not None or all(self.outputs(machine) > 1 for machine in self.workers))
        assert job.process.poll() is None, f"the job has ended already: {job.process.communicate()}"
        return job

    @contextlib.contextmanager
    def map_tasks_paused(self) -> Iterator[None]:
        """Keeps the map tasks of a job from :meth:`submit` from finishing, however long the block takes."""
        pause_files = [machine.disk / _PAUSE_FILE for machine in self.workers]
        for pause_file in pause_files:
            pause_file.touch()
        try:
            yield
        finally:
            for pause_file in pause_files:
                pause_file.unlink()

    def check(self, job: Job) -> Outcome:
        """Waits for a job, and compares it with one without a cluster."""
        out, err = job.process.communicate(timeout=PATIENCE_S)
        assert job.process.returncode == 0, err.decode()
        self.take_receipt()
        self.last = json.loads(self.centre.run(*MRCORE, "jobs", "show", "last", "--json"))
        words = tuple([word for word in job.words if word != "--resume"])
        alone = f"alone-{words[0]}"
        if words not in self._alone:
            self._alone[words] = self.centre.run(*MRCORE, *_with_options(words), "-o", alone, "-j", "2", "--quiet")
        answer = json.loads(self._alone[words])
        assert json.loads(out)["counters"] == answer["counters"], (out, answer)
        self.centre.run("diff", "-r", "--exclude=_identity", "out", alone)
        modes = [self.centre.run("sh", "-c", f"cd {folder}; stat -c '%n %A' *") for folder in ("out", alone)]
        assert modes[0] == modes[1], modes
        records = self.records()[job.records :]
        counts = [sum(isinstance(record, kind) for record in records) for kind in (OutputLost, AttemptCharged)]
        return Outcome(int(self.last["phases"][0]["retries"]), *counts)

    def take_receipt(self) -> None:
        """Checks what coordinators have signed, if they have."""

    # ---- the end --------------------------------------------------------------------------------

    def mend(self) -> None:
        """Lets the switch lose nothing, and puts all cables back."""
        self.lab.heal()
        for machine in self.workers:
            machine.plug_in()

    def settle(self) -> None:
        """Mends the network, and waits until all workers have removed their outputs."""
        self.mend()
        until(lambda: not any(map(self.outputs, self.workers)))

    def stop(self) -> None:
        """Stops all, looks whether something is left, and checks the journal of all lives of the coordinator."""
        self.settle()
        for machine in self.services:
            machine.run("sh", "-c", "kill -TERM -1")
        until(lambda: not any(machine.room.processes() for machine in self.services))
        assert {machine.name: _files_for_a_while(machine) for machine in self.services} == self._clean
        self.check_journal()

    def records(self) -> list[Record]:
        """Returns what coordinators have decided."""
        return read_records(self.centre.disk / "state")

    def check_journal(self) -> None:
        """Checks what coordinators have decided."""
        check_journal(self.centre.disk / "state")


def _files_for_a_while(machine: Machine) -> list[bytes]:
    """Returns what is in places where nothing should stay. The package and Python may be mounted in one of them."""
    return sorted(machine.run("sh", "-c", "find /tmp work/jobs -xdev -mindepth 1 2>&- || :").splitlines())


def _with_options(words: tuple[str, ...]) -> tuple[str, ...]:
    """Returns the words for the command; what the job says of second attempts counts."""
    how = () if "--resume" in words else ("--overwrite",)
    return (words[0], "--speculation", "off", "--json", *how, *words[1:])
