"""The things that all nodes of a simulated cluster share: the world, the outputs of tasks, and the witnesses."""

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
"""With this the coordinator and its workers prove who they are."""

SECRET = b"a secret of the simulator"
"""The coordinator makes the keys of jobs from it."""

BEGAN_NS = 1_772_000_000_000_000_000
"""The time since 1970 at which stories begin: a day in February 2026."""

WRONG_NS_MAX = 200_000_000
"""By how much the time of a machine is wrong at most, either way. Its stamps have that time."""


@dataclasses.dataclass(frozen=True, slots=True)
class ClusterContext:
    """Every node of a cluster is given this.

    Attributes:
        world: in which the nodes run.
        outputs: of tasks.
        heard_by: by the name of an event, such as ``on_started``, the functions that are called when it happens.
    """

    world: World
    outputs: Outputs
    heard_by: Mapping[str, Sequence[Callable[..., None]]]
    _clocks: dict[str, ProcessClock] = dataclasses.field(default_factory=dict)

    def clock_of(self, machine: str) -> ProcessClock:
        """Returns what gives the stamps of a machine, through all lives of its nodes."""
        if machine not in self._clocks:
            wrong_ns = self.world.rng_of(f"stamps {machine}").randint(-WRONG_NS_MAX, WRONG_NS_MAX)
            self._clocks[machine] = ProcessClock(lambda: BEGAN_NS + self.world.clock.now_ns + wrong_ns)
        return self._clocks[machine]

    def tell(self, name: str, *args: object) -> None:
        """Calls all functions that are to hear of an event."""
        for hear in self.heard_by[name]:
            hear(*args)
