"""A machine of the lab: a disk, a cable that leads to the switch, and what can happen to them."""

from __future__ import annotations

import contextlib
import glob
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from lab_room import HOME, SOURCES, TESTS, Room

_KEPT = [path for path in (SOURCES, TESTS, sys.prefix, sys.base_prefix) if path.startswith("/tmp/")]

_BOOT = f"""
name=$1
shift
echo "$name" >/proc/sys/kernel/hostname
mount -n -t tmpfs tmp /mnt
for at in "$@"; do
    mkdir -p "/mnt/${{at#/tmp/}}"
    mount -n --rbind "$at" "/mnt/${{at#/tmp/}}"
done
mount -n --move /mnt /tmp
mount -n -t tmpfs shm /dev/shm
mount -n -t tmpfs run /run
mount -n --bind {HOME}/"$name" {HOME}
printf '127.0.0.1 localhost\\n127.0.1.1 %s\\n' "$name" >/run/hosts
mount -n --bind /run/hosts /etc/hosts
"""  # only the package, and Python, if they are in /tmp, are there as well


class Machine:
    """One machine. :class:`network_lab.Lab` makes it.

    Args:
        switch: where its cable leads.
        name: of the machine, and of its port at the switch.
        number: the last one of its address.
        disk_mib: room on its disk.
        clock_ahead_s: what its monotonic clock is ahead of this machine's.

    Attributes:
        address: in the lab's network.
        room: its processes and network; another one after each boot.
    """

    def __init__(self, switch: Room, name: str, number: int, disk_mib: int, clock_ahead_s: int) -> None:
        self.name = name
        self.address = f"10.77.0.{number}"
        self._switch = switch
        self._clock_ahead_s = clock_ahead_s
        self._card = f"02:00:0a:4d:00:{number:02x}"  # the same after each boot, as others remember it
        switch.run("sh", "-euc", f'mkdir "$0"; mount -n -t tmpfs -o size={disk_mib}m disk "$0"', name)
        self.boot()

    @property
    def disk(self) -> Path:
        """The folder where its programs start, for whoever is outside. It outlives the death of the machine."""
        return self._switch.root / HOME[1:] / self.name

    def work_files(self, pattern: str) -> list[str]:
        """Returns files of jobs on the disk of a worker. Folders may go meanwhile."""
        return glob.glob(f"*/{pattern}", root_dir=self.disk / "work/jobs")

    def boot(self) -> None:
        """Starts the machine, with what is on its disk. /tmp is empty."""
        self.room = Room(_BOOT, self.name, *_KEPT, beside=self._switch, clock_ahead_s=self._clock_ahead_s)
        try:
            self._connect()
        except BaseException:
            self.room.end()
            raise

    def die(self) -> None:
        """Ends the machine like a power cut: its cable goes first, so nobody hears that connections are closed."""
        self._switch.configure("ip", "link", "del", self.name)
        self.room.end()

    def unplug(self) -> None:
        """Pulls the cable out. The machine notices that, as with a real cable."""
        self._switch.configure("ip", "link", "set", self.name, "down")

    def plug_in(self) -> None:
        """Puts the cable back."""
        self._switch.configure("ip", "link", "set", self.name, "up")

    def _connect(self) -> None:
        cable = f"link add {self.name} type veth peer name eth0 address {self._card} netns {self.room.pid}"
        self._switch.configure("ip", "-batch", "-", said=f"{cable}\nlink set {self.name} master switch up\n")
        card = f"addr add {self.address}/24 dev eth0\nlink set eth0 gso_max_segs 1 up\nlink set lo up\n"
        self.room.configure("ip", "-batch", "-", said=card)  # packets of 1,500 bytes, as on a real cable

    # ---- programs -------------------------------------------------------------------------------

    def start(self, *command: str, **how: Any) -> subprocess.Popen[bytes]:
        """See :meth:`lab_room.Room.start`."""
        return self.room.start(*command, **how)

    def run(self, *command: str, said: bytes | None = None, status: int = 0) -> bytes:
        """See :meth:`lab_room.Room.run`."""
        return self.room.run(*command, said=said, status=status)

    def kill_all(self) -> None:
        """Kills all processes while the machine lives on, so its kernel closes their connections."""
        self.run("sh", "-c", "kill -9 -1")

    def fill_disk(self) -> Path:
        """Fills the disk, until somebody removes the returned file."""
        self.run("sh", "-c", "cat /dev/zero >ballast", status=1)
        return self.disk / "ballast"

    @contextlib.contextmanager
    def slowed(self) -> Iterator[None]:
        """Lets its processes work for a tenth of the time."""
        pulse = self.start("sh", "-c", "while :; do kill -STOP -1; sleep 0.09; kill -CONT -1; sleep 0.01; done")
        yield
        pulse.kill()
        self.run("sh", "-c", "kill -CONT -1")

    # ---- network --------------------------------------------------------------------------------

    def network(self) -> AbstractContextManager[None]:
        """Lets this thread make sockets as if it ran on the machine."""
        return self.room.network()

    def cap(self, rate: str, to: Machine | None = None) -> None:
        """Caps what the machine sends, to all or to one other, at a rate such as ``100mbit``."""
        if to is None:
            self.room.configure("tc", *f"qdisc add dev eth0 root tbf rate {rate} burst 128kb latency 50ms".split())
            return
        lines = (
            "qdisc add dev eth0 root handle 1: htb default 2",
            "class add dev eth0 parent 1: classid 1:2 htb rate 10gbit",
            f"class add dev eth0 parent 1: classid 1:1 htb rate {rate}",
            f"filter add dev eth0 protocol ip parent 1: u32 match ip dst {to.address}/32 flowid 1:1",
        )
        self.room.configure("tc", "-batch", "-", said="\n".join(lines) + "\n")

    def uncap(self) -> None:
        """Removes the caps."""
        self.room.configure("tc", "qdisc", "del", "dev", "eth0", "root")

    def received(self) -> int:
        """Returns how many bytes have come since it was booted."""
        counts = re.search(r"eth0:\s*(\d+)", Path(f"/proc/{self.room.pid}/net/dev").read_text())
        assert counts is not None
        return int(counts[1])

    def refuse(self, what: str) -> None:
        """Answers some packets with a reset, as a firewall may do.

        Args:
            what: an expression of nft, such as ``tcp dport 7462``.
        """
        chain = f"chain refused {{ type filter hook input priority 0; {what} reject with tcp reset; }}"
        self.room.configure("nft", "-f", "-", said=f"table inet lab {{ {chain}\n}}\n")

    def accept(self) -> None:
        """Refuses nothing any more."""
        self.room.configure("nft", "delete", "table", "inet", "lab")

    def reset_connections(self, *which: str) -> None:
        """Resets connections at both ends, those that a filter of ``ss`` names: ``dst 10.77.0.1``."""
        self.room.configure("ss", "--tcp", "--kill", *which)
