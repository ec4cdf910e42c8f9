"""The ports where workers serve their outputs. Each worker has two, on two networks, and a port may fail alone.

A port that is black answers nothing, and one that refuses says so at once. The worker does not notice, and its
heartbeats go on. Faults end with the calm of the world. They are counted as ``port.KIND``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import random

    from mrcore.testing.world.world import World

S = 1_000_000_000

KINDS = ("black", "refuse")
_FIRST = (7000, 8000)  # the numbers of the ports in a worker's first life
_FAILURE_NS_MAX = 25 * S


def addresses_of(worker: str, life: int) -> tuple[str, ...]:
    """The addresses of a worker's ports; each life has others."""
    return tuple([f"{worker}:{first + life}" for first in _FIRST])


class Ports:
    """The ports of all workers."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._failing: dict[tuple[str, int], tuple[str, int]] = {}  # by worker and network, how and until when

    def start_faults(self, worker: str, interval_ns: int) -> None:
        """Lets ports of a worker fail now and then, with this mean time between."""
        rng = self._world.rng_of(f"ports {worker}")
        self._plan(worker, interval_ns, rng)

    def fault(self, address: str) -> str:
        """What is wrong with a port: one of ``KINDS``, or nothing."""
        worker, _, port = address.partition(":")
        kind, until_ns = self._failing.get((worker, int(port) // 1000), ("", 0))
        return kind if until_ns > self._world.clock.now_ns and not self._world.is_calm else ""

    def _plan(self, worker: str, interval_ns: int, rng: random.Random) -> None:
        self._world.clock.after(rng.randint(1, 2 * interval_ns), self._fail, worker, interval_ns, rng)

    def _fail(self, worker: str, interval_ns: int, rng: random.Random) -> None:
        if self._world.is_calm:
            return
        kind = rng.choice(KINDS)
        until_ns = self._world.clock.now_ns + rng.randint(1, _FAILURE_NS_MAX)
        self._world.coverage.add(f"port.{kind}")
        self._world.say(worker, "port", kind)
        for first in _FIRST if rng.random() < 0.7 else (rng.choice(_FIRST),):
            self._failing[worker, first // 1000] = (kind, until_ns)
        self._plan(worker, interval_ns, rng)
