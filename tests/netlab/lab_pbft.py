"""A cluster in the lab with four coordinators that check each other, each on a machine of its own."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Sequence

import msgspec
import two_faced
from lab_cluster import until
from lab_group import LabGroup
from lab_machine import Machine
from lab_room import MRCORE
from network_lab import Lab

from mrcore.distributed.pbft.pbft_disk import Changed, Kept
from mrcore.scheduler.records import Record
from mrcore.storage.journals.disk import RealFile
from mrcore.storage.journals.journal_replay import Replay

_LEADS = re.compile(r"Z coordinator ([0-9]+) leads in view ([0-9]+)$", re.MULTILINE)


class LabPbft(LabGroup):
    """See :class:`lab_group.LabGroup`."""

    fates = (*LabGroup.fates, "two-faced")

    def __init__(self, lab: Lab, workers: int = 3, size: int = 4) -> None:
        super().__init__(lab, workers, size)

    def start_coordinator(self) -> None:
        """Makes the keys, gives each machine its own, and starts all coordinators."""
        self.address = ",".join([f"{machine.address}:7461" for machine in self.seats])
        self.centre.run(*MRCORE, "coordinator", "keys", "--peers", self.address, "--out", "keys")
        keys = self.centre.disk / "keys"
        (self.centre.disk / ".config/mrcore/token").write_bytes((keys / "driver.keys").read_bytes())
        self._join = (keys / "worker.keys").read_bytes()
        for number, machine in enumerate(self.seats, 1):
            (machine.disk / "token").write_bytes((keys / f"coordinator-{number}.keys").read_bytes())
            (machine.disk / "token").chmod(0o600)
            self.start_seat(machine)
        until(lambda: all("listens at" in self.log(machine) for machine in self.seats))

    def start_seat(self, machine: Machine) -> None:
        """Starts the coordinator of a machine, with what it has written before."""
        how = ("--log", "pbft", "--state", "state", "--token-file", "token")
        self._start(machine, "coordinator", *how, command=(sys.executable, "-P", two_faced.__file__))

    def strike(self, machine: Machine, fate: str) -> Callable[[], object]:
        """Does the same as with Raft, or has the coordinator of a machine propose another batch to each other one."""
        if fate != "two-faced":
            return super().strike(machine, fate)
        switch = machine.disk / two_faced.SWITCH
        switch.touch()
        return switch.unlink

    def connections(self, machine: Machine) -> int:
        """Returns how often a worker has connected to the coordinators."""
        return len(re.findall(r"connected to [0-9]+ coordinators", self.log(machine)))

    def leader(self) -> Machine:
        """Returns the machine whose coordinator leads, as far as the others have said."""
        logs = "".join([self.log(machine) for machine in self.seats])
        said = [(int(view), int(number)) for number, view in _LEADS.findall(logs)]
        return self.seats[max(said, default=(0, 1))[1] - 1]

    def take_receipt(self) -> None:
        """Checks the receipt of the last job, and removes it: a job without a cluster has none."""
        self.centre.run(*MRCORE, "verify", "out/_receipt.json", "out")
        self.centre.run("rm", "out/_receipt.json")

    def records(self) -> list[Record]:
        """Returns nothing: decisions are not written, but requests, from which they follow."""
        return []

    def check_journal(self) -> None:
        """Checks that all coordinators have come to the same states, as far as jobs were long enough for some."""
        found: dict[str, bytes] = {}
        for machine in self.seats:
            for name, value in _kept(os.fsencode(machine.disk / "state/pbft/journal")).items():
                assert found.setdefault(name, value) == value, (machine, name)


def _kept(path: bytes) -> dict[str, bytes]:
    """Returns all states that were ever written into a journal."""
    found = Replay(RealFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC)), path)
    kept = {} if found.snapshot is None else msgspec.msgpack.decode(found.snapshot, type=Kept).values
    changes: Sequence[Changed] = [msgspec.msgpack.decode(record, type=Changed) for record in found.records]
    written = [*kept.items(), *[pair for change in changes for pair in change.keep]]
    return {name: value for name, value in written if name.startswith("state/")}
