"""A machine on which nodes run: a disk, a clock, and a power supply that fails for all of them at once."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Protocol

from mrcore.testing.world.disk import PowerCutError

if TYPE_CHECKING:
    from mrcore.testing.world.disk import SimulatedDisk
    from mrcore.testing.world.world import World

PAUSE_NS_MAX = 10_000_000_000
"""A machine is without power for so long at most."""

AGE_NS = 100_000_000_000
"""A machine has run for so long when the story begins, so that its clock does not stand at zero."""


class Resident(Protocol):
    """A node that runs on a host."""

    def die(self, kind: str, pause_ns: int) -> None:
        """The node's process ends, by a cause of this kind, and another one starts after a pause."""


class Host:
    """A machine.

    Attributes:
        name: of the host.
        disk: one for all nodes, each of which has a directory.
        clock: one for all nodes; it drifts.
        is_up: whether it has power, so that processes may start.
        residents: the nodes that run on it.
    """

    def __init__(self, world: World, name: str) -> None:
        self._world = world
        self.name = name
        self.is_up = True
        self.disk = world.disk(name)
        self.clock = world.node_clock(world.rng_of(f"clock {name}"), AGE_NS)
        self.residents: list[Resident] = []

    def write(self, directory: str, name: str, data: bytes) -> None:
        """Writes a file durably, unless power fails meanwhile: then the caller's node is dead when this returns.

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
        """Ends all processes of the host, and what was not synced; they start again when power is back.

        Args:
            kind: the cause that the nodes are told.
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
    """Writes a file and its name.

    Raises:
        OSError: it is not durable.
        PowerCutError: power failed meanwhile.
    """
    opened = disk.directory(directory.encode())
    file = opened.open(name)
    file.write(0, data)
    file.sync()
    opened.sync_directory()


def read_file(disk: SimulatedDisk, directory: str, name: str, size_max: int) -> bytes | None:
    """The first bytes of a file; None if there is no such file."""
    if not disk.holds(f"{directory}/{name}"):
        return None
    return disk.directory(directory.encode()).open(name).read(0, size_max)
