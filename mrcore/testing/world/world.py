"""A simulated world: the time, network, disks and clocks that the nodes of a protocol share.

A protocol supplies its own nodes and passes the world to each, as ``mrcore.testing.stories`` does for a cluster that
runs jobs. The world does not interpret their messages. It is built from a seed and a fault profile, and injects faults
until :meth:`World.calm`. Partitions begin with ``network.start_faults``, once the nodes exist.

Each component has its own random generator, seeded with the seed and the component's name. An extra random number in
one component therefore does not affect the others, but renaming a component changes every simulation.
"""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from mrcore.testing.world.clock import Clock, NodeClock
from mrcore.testing.world.coverage import Coverage
from mrcore.testing.world.disk import SimulatedDisk
from mrcore.testing.world.faults import CALM
from mrcore.testing.world.network import Network
from mrcore.testing.world.trace import Trace

if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.testing.world.faults import Faults

SMALL_BLOCKS = (4, 16)
"""The atomic write sizes of a world's disks, small enough that the tiny files of a simulation can be torn."""


class World:
    """The environment that the nodes of one simulation share.

    Args:
        seed: determines all random choices.
        faults: the fault rates of clocks, network and disks.
        trace: receives the trace lines; pass one to keep or write all of them.

    Attributes:
        seed, faults, trace: as passed in.
        clock: the true time and the event queue.
        coverage: the event counters.
        network: the network between all nodes.
        rng: the random generator for events that affect several nodes.
        is_calm: whether fault injection has stopped.
    """

    def __init__(self, seed: int, faults: Faults = CALM, trace: Trace | None = None) -> None:
        self.seed = seed
        self.faults = faults
        self.is_calm = False
        self.clock = Clock()
        self.coverage = Coverage()
        self.trace = Trace() if trace is None else trace
        self.rng = self.rng_of("cluster")
        self.network = Network(self.clock, self.rng_of("network"), self.coverage, faults.network, self.trace)
        self._disks: list[SimulatedDisk] = []
        self._clocks: list[NodeClock] = []

    def rng_of(self, part: str) -> random.Random:
        """Returns a new random generator, seeded with the world's seed and a component's name."""
        return random.Random(f"{self.seed} {part}")

    def disk(self, name: str, rots: Callable[[str], bool] = lambda path: True) -> SimulatedDisk:
        """Creates a disk with this world's fault rates.

        Args:
            name: a name that is unique among this world's disks.
            rots: returns whether bits may flip in the file at a path.
        """
        rng = self.rng_of(f"disk {name}")
        disk = SimulatedDisk(rng, self.coverage, self.faults.disk, rots=rots, block_bytes=SMALL_BLOCKS)
        self._disks.append(disk)
        return disk

    def node_clock(self, rng: random.Random, offset_ns: int = 0) -> NodeClock:
        """Creates a node's clock with random skew, drift and jumps; after :meth:`calm`, with only ``offset_ns``."""
        clock = NodeClock(self.clock, offset_ns)
        if not self.is_calm:
            clock.start_faults(self.faults.clock, rng, self.coverage)
            self._clocks.append(clock)
        return clock

    def say(self, node: str, *words: str | int) -> None:
        """Adds a line to the trace, at the current time."""
        self.trace.add(self.clock.now_ns, node, *words)

    def calm(self) -> None:
        """Stops injecting network, disk and clock faults. Existing damage remains."""
        self.is_calm = True
        self.say("world", "calm")
        self.network.calm()
        for disk in self._disks:
            disk.calm()
        for clock in self._clocks:
            clock.calm()
