"""The state that all nodes of a simulated cluster share: the world, the task outputs, and the observers."""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from mrcore.net.process_clock import ProcessClock

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.testing.stories.outputs import Outputs
    from mrcore.testing.world.world import World

COORDINATOR = "coordinator"
"""The name of the coordinator's node."""

TOKEN = b"a token of the simulator"
"""The token with which the coordinator and its workers authenticate."""

SECRET = b"a secret of the simulator"
"""The secret from which the coordinator derives each job's key."""

BEGAN_NS = 1_772_000_000_000_000_000
"""The wall-clock time at which simulations start: a day in February 2026."""

CLOCK_SKEW_NS_MAX = 200_000_000
"""The maximum error, in either direction, of the wall clock from which a machine takes its timestamps."""


@dataclasses.dataclass(frozen=True, slots=True)
class ClusterContext:
    """The state that every node of a simulated cluster receives.

    Attributes:
        world: the simulated time, network and disks.
        outputs: the storage of task outputs.
        heard_by: the observer callbacks, by event name, such as ``on_started``.
    """

    world: World
    outputs: Outputs
    heard_by: Mapping[str, Sequence[Callable[..., None]]]
    _clocks: dict[str, ProcessClock] = dataclasses.field(default_factory=dict)

    def clock_of(self, machine: str) -> ProcessClock:
        """Returns a machine's hybrid clock, which has a random skew and survives restarts of its nodes."""
        if machine not in self._clocks:
            skew_ns = self.world.rng_of(f"stamps {machine}").randint(-CLOCK_SKEW_NS_MAX, CLOCK_SKEW_NS_MAX)
            self._clocks[machine] = ProcessClock(lambda: BEGAN_NS + self.world.clock.now_ns + skew_ns)
        return self._clocks[machine]

    def notify_observers(self, name: str, *args: object) -> None:
        """Calls all observer callbacks that are registered for an event name."""
        for callback in self.heard_by[name]:
            callback(*args)
