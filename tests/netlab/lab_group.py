"""A cluster in the lab with several coordinators, each on a machine of its own, of which one leads."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Callable, Sequence

import msgspec
from journal_laws import check_records
from lab_cluster import LabCluster, until
from lab_machine import Machine
from lab_room import MRCORE
from network_lab import Lab

from mrcore.cluster.raft.entries import Entry, Kind
from mrcore.cluster.raft.log import RaftLog
from mrcore.distributed.raft.raft_disk import Kept, Written
from mrcore.distributed.raft.replica import Decided
from mrcore.scheduler.records import Record, decode_record
from mrcore.storage.journals.disk import RealFile
from mrcore.storage.journals.journal_replay import Replay as Reader

_LEADS = re.compile(r"Z leads in term ([0-9]+)$", re.MULTILINE)


class LabGroup(LabCluster):
    """See :class:`lab_cluster.LabCluster`. The machine ``centre`` has only the driver.

    Args:
        lab: empty.
        workers: how many.
        size: how many coordinators.

    Attributes:
        seats: the machines of the coordinators.
        command: that starts a coordinator.
    """

    fates: tuple[str, ...] = ("killed", "stopped", "cut off", "deaf", "mute")
    command: Sequence[str] = MRCORE

    def __init__(self, lab: Lab, workers: int = 3, size: int = 3) -> None:
        self.seats = [lab.add(f"k{number + 1}") for number in range(size)]
        super().__init__(lab, workers)

    @property
    def services(self) -> Sequence[Machine]:
        """The machines on which a coordinator or a worker runs."""
        return (*self.workers, *self.seats)

    def start_coordinator(self) -> None:
        """Starts all coordinators."""
        self.address = ",".join([machine.address for machine in self.seats])
        token = (self.centre.disk / ".config/mrcore/token").read_bytes()
        for machine in self.seats:
            (machine.disk / "token").write_bytes(token)
            (machine.disk / "token").chmod(0o600)
            self.start_seat(machine)
        until(self.leader)

    def start_seat(self, machine: Machine) -> None:
        """Starts the coordinator of a machine, with what it has written before."""
        number = str(self.seats.index(machine) + 1)
        how = ("--log", "raft", "--peers", self.address, "--id", number, "--state", "state", "--token-file", "token")
        self._start(machine, "coordinator", *how, command=self.command)

    def kill_seat(self, machine: Machine) -> None:
        """Kills the coordinator of a machine."""
        machine.run("sh", "-c", "kill -9 -1 || :")

    def strike(self, machine: Machine, fate: str) -> Callable[[], object]:
        """Kills the coordinator of a machine, stops it for a while, or cuts it off, perhaps in one direction only."""
        match fate:
            case "killed":
                self.kill_seat(machine)
                return lambda: self.start_seat(machine)
            case "stopped":
                machine.run("sh", "-c", "kill -STOP -1")
                return lambda: machine.run("sh", "-c", "kill -CONT -1")
            case "cut off":
                machine.unplug()
                return machine.plug_in
            case "deaf":
                self.lab.drop(None, machine)
            case _:
                self.lab.drop(machine, None)
        return self.lab.heal

    def leader(self) -> Machine | None:
        """Returns the machine whose coordinator was the last to say that it leads; None: none has."""
        terms = {machine: max(map(int, _LEADS.findall(self.log(machine))), default=0) for machine in self.seats}
        last = max(self.seats, key=lambda machine: terms[machine])
        return last if terms[last] else None

    def records(self) -> list[Record]:
        """Returns what coordinators have decided: the entries that most of them have on their disks."""
        entries = Counter[tuple[int, Entry]]()
        for machine in self.seats:
            entries.update(enumerate(entries_of(os.fsencode(machine.disk / "state/raft/journal"))))
        final = sorted([one for one, count in entries.items() if count > len(self.seats) // 2], key=lambda one: one[0])
        decided = [msgspec.msgpack.decode(one.data, type=Decided) for _, one in final if one.kind is Kind.DATA]
        return [decode_record(record) for one in decided for record in one.records]

    def check_journal(self) -> None:
        """Checks what coordinators have decided."""
        check_records(self.records())


def entries_of(path: bytes) -> list[Entry]:
    """Returns the entries on the disk of a coordinator that has never compacted its log."""
    found = Reader(RealFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC)), path)
    assert found.snapshot is not None
    log = RaftLog(msgspec.msgpack.decode(found.snapshot, type=Kept).snapshot)
    assert not log.last, "compacted: the first entries are gone"
    for record in found.records:
        written = msgspec.msgpack.decode(record, type=Written)
        if written.start:
            log.put(written.start, written.entries)
    return log.entries(1, log.last + 1)
