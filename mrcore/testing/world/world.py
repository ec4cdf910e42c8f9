"""A world: the time, the network, the disks and the clocks that the nodes of a simulated protocol share.

A protocol brings nodes of its own and gives each of them the world (``mrcore.testing.stories`` does so for a cluster
that runs jobs); the world knows nothing of what they say to each other. It is made from a seed and a profile of faults,
which happen until :meth:`World.calm`; partitions begin with ``network.start_faults``, when the nodes are there.

Every part draws from random numbers of its own, seeded by the seed and the part's name: one more draw in one part
shifts nothing in another, so a story changes only where its code does. The names are therefore part of every story.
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
"""Bytes that the disks of a world write whole: files of stories are small, and must be able to tear all the same."""


class World:
    """The things that the nodes of one story share.

    Args:
        seed: of the story.
        faults: how often clocks, network and disks fail.
        trace: takes the lines; it may keep or write them all.

    Attributes:
        seed, faults, trace: as given.
        clock: the true time, and what happens when.
        coverage: counts what happened.
        network: of all nodes.
        rng: for what happens to several nodes at once.
        is_calm: whether faults have ended.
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
        """The random numbers of a part, from the first one on."""
        return random.Random(f"{self.seed} {part}")

    def disk(self, name: str, rots: Callable[[str], bool] = lambda path: True) -> SimulatedDisk:
        """A new disk.

        Args:
            name: no other disk of this world has it.
            rots: whether a bit of the file at a path may flip.
        """
        rng = self.rng_of(f"disk {name}")
        disk = SimulatedDisk(rng, self.coverage, self.faults.disk, rots=rots, block_bytes=SMALL_BLOCKS)
        self._disks.append(disk)
        return disk

    def node_clock(self, rng: random.Random, offset_ns: int = 0) -> NodeClock:
        """A new clock of a node, which is wrong as ``rng`` draws it; after the calm it is wrong by the offset only."""
        clock = NodeClock(self.clock, offset_ns)
        if not self.is_calm:
            clock.start_faults(self.faults.clock, rng, self.coverage)
            self._clocks.append(clock)
        return clock

    def say(self, node: str, *words: str | int) -> None:
        """Adds a line to the trace, at the present time."""
        self.trace.add(self.clock.now_ns, node, *words)

    def calm(self) -> None:
        """Ends the faults of the network, of all disks and of all clocks. What is damaged stays so."""
        self.is_calm = True
        self.say("world", "calm")
        self.network.calm()
        for disk in self._disks:
            disk.calm()
        for clock in self._clocks:
            clock.calm()
