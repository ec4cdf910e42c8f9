"""The data ports of simulated workers. Each worker has two, on separate networks, which can fail independently.

A failed port either drops all requests (``black``, a black hole) or rejects them immediately (``refuse``). The worker
does not notice, and keeps sending heartbeats. These faults stop with the world's other faults, and are counted for
coverage as ``port.KIND``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import random

    from mrcore.testing.world.world import World

S = 1_000_000_000

KINDS = ("black", "refuse")
_BASE_PORTS = (7000, 8000)  # one per network; the worker's start count is added
_FAILURE_NS_MAX = 25 * S


def addresses_of(worker: str, life: int) -> tuple[str, ...]:
    """Returns the addresses of a worker's two ports, which change with its start count ``life``."""
    return tuple([f"{worker}:{base_port + life}" for base_port in _BASE_PORTS])


class Ports:
    """Injects and tracks the failures of all workers' data ports."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._failing: dict[tuple[str, int], tuple[str, int]] = {}  # (worker, network) -> (kind of fault, end time)

    def start_faults(self, worker: str, interval_ns: int) -> None:
        """Makes a worker's ports fail at random, with a mean time of ``interval_ns`` between failures."""
        rng = self._world.rng_of(f"ports {worker}")
        self._schedule_failure(worker, interval_ns, rng)

    def fault(self, address: str) -> str:
        """Returns a port's current fault, one of ``KINDS``, or an empty string if it works."""
        worker, _, port = address.partition(":")
        kind, until_ns = self._failing.get((worker, int(port) // 1000), ("", 0))
        return kind if until_ns > self._world.clock.now_ns and not self._world.is_calm else ""

    def _schedule_failure(self, worker: str, interval_ns: int, rng: random.Random) -> None:
        self._world.clock.after(rng.randint(1, 2 * interval_ns), self._fail, worker, interval_ns, rng)

    def _fail(self, worker: str, interval_ns: int, rng: random.Random) -> None:
        """Fails one or both of a worker's ports for a random time, and schedules the next failure."""
        if self._world.is_calm:
            return
        kind = rng.choice(KINDS)
        until_ns = self._world.clock.now_ns + rng.randint(1, _FAILURE_NS_MAX)
        self._world.coverage.add(f"port.{kind}")
        self._world.say(worker, "port", kind)
        for base_port in _BASE_PORTS if rng.random() < 0.7 else (rng.choice(_BASE_PORTS),):
            self._failing[worker, base_port // 1000] = (kind, until_ns)
        self._schedule_failure(worker, interval_ns, rng)
