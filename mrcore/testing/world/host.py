"""A machine on which nodes run: a disk, a clock, and a power supply that fails for all of them at once."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Protocol

from mrcore.testing.world.disk import PowerCutError

if TYPE_CHECKING:
    from mrcore.testing.world.disk import SimulatedDisk
    from mrcore.testing.world.world import World

PAUSE_NS_MAX = 10_000_000_000
"""The maximum duration of a power outage."""

AGE_NS = 100_000_000_000
"""A machine's uptime when the simulation starts, so that its clock is not stuck at zero."""


class Resident(Protocol):
    """A node that runs on a host."""

    def die(self, kind: str, pause_ns: int) -> None:
        """Kills the node's process with the cause ``kind``, and restarts it after a pause."""


class Host:
    """A simulated machine.

    Attributes:
        name: the host's name.
        disk: the disk that its nodes share, each with its own directory.
        clock: the drifting clock that its nodes share.
        is_up: whether the machine has power, so that processes may start.
        residents: the nodes that run on the machine.
    """

    def __init__(self, world: World, name: str) -> None:
        self._world = world
        self.name = name
        self.is_up = True
        self.disk = world.disk(name)
        self.clock = world.node_clock(world.rng_of(f"clock {name}"), AGE_NS)
        self.residents: list[Resident] = []

    def write(self, directory: str, name: str, data: bytes) -> None:
        """Writes a file durably. If power fails during the write, the caller's node is dead when this returns.

        Raises:
            OSError: the file is not durable.
        """
        try:
            write_durably(self.disk, directory, name, data)
        except PowerCutError:
            self.lose_power()

    def remove(self, directory: str, name: str) -> None:
        """Removes a file, if it is there, unless power fails meanwhile."""
        try:
            with contextlib.suppress(FileNotFoundError):
                self.disk.directory(directory.encode()).unlink(name)
        except PowerCutError:
            self.lose_power()

    def lose_power(self, kind: str = "power_cut") -> None:
        """Kills all of the host's processes and crashes its disk. The processes restart when power returns.

        Args:
            kind: the cause of death that is reported to the nodes.
        """
        pause_ns = self._world.rng.randint(1, PAUSE_NS_MAX)
        self.is_up = False
        for node in self.residents:
            node.die(kind, pause_ns)
        self.disk.crash()
        self._world.clock.after(pause_ns - 1, self.restore_power)

    def restore_power(self) -> None:
        """Lets processes start again."""
        self.is_up = True


def write_durably(disk: SimulatedDisk, directory: str, name: str, data: bytes) -> None:
    """Writes a file, and syncs both the file and its directory.

    Raises:
        OSError: the disk failed, so the file is not durable.
        PowerCutError: power failed during the write.
    """
    directory_handle = disk.directory(directory.encode())
    file = directory_handle.open(name)
    file.write(0, data)
    file.sync()
    directory_handle.sync_directory()


def read_file(disk: SimulatedDisk, directory: str, name: str, size_max: int) -> bytes | None:
    """Returns the first ``size_max`` bytes of a file, or None if it does not exist."""
    if not disk.holds(f"{directory}/{name}"):
        return None
    return disk.directory(directory.encode()).open(name).read(0, size_max)
