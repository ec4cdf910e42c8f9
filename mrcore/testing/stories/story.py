"""A story: a cluster plays a scenario, witnesses hear what happens, and a :class:`Story` says how it ended.

The laws play stories (``checkers/laws.py``), and so may a test with a :class:`Witness` of its own.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from mrcore.executors.coordinator.observer import Observer
from mrcore.testing.stories.cluster import Cluster
from mrcore.testing.stories.scenario import draw_scenario

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.testing.stories.attempt import SimulatedAttempt
    from mrcore.testing.stories.scenario import Scenario
    from mrcore.testing.stories.worker_process import WorkerProcess
    from mrcore.testing.world.coverage import Coverage
    from mrcore.testing.world.trace import Trace


class Witness(Observer):
    """Hears what happens in a story: what a coordinator says of itself, in all its lives, and what workers do.

    An exception from a witness ends the story. A coordinator may crash before it has said that a record is durable:
    then ``on_record_durable`` is called when the next one finds the record, before ``on_recovered``.

    Attributes:
        cluster: that it watches.
    """

    cluster: Cluster

    def on_started(self, coordinator: Coordinator) -> None:
        """A life of the coordinator has begun, and its first actions are carried out."""

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """A worker has started an attempt, which is in ``process.runs``."""

    def on_attempt_ended(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """An attempt has finished, failed, been cancelled or been forgotten; the coordinator does not know yet."""

    def on_end(self, story: Story) -> None:
        """The story is over, for better or worse."""


@dataclasses.dataclass(frozen=True, slots=True)
class Story:
    """The end of a story.

    Attributes:
        seed, scenario: what was played.
        trace, coverage: what happened.
        cluster: as it was left.
        is_over: whether all jobs ended within the bound.
        ended_ns: when the story was.
    """

    seed: int
    scenario: Scenario
    trace: Trace
    coverage: Coverage
    cluster: Cluster
    is_over: bool
    ended_ns: int

    @property
    def outcomes(self) -> dict[str, str]:
        """The outcome of each job by the coordinator's ledger; empty, if the job has not ended."""
        return {plan.name: self.cluster.outcome(plan.name) for plan in self.scenario.jobs}

    def published(self, job: str) -> dict[tuple[int, int], bytes]:
        """The outputs of a job that have their final names, by stage and task, as they are on the shared disk."""
        found = {}
        for stage in self.cluster.jobs[job].tasks:
            for spec in stage:
                data = self.cluster.outputs.published(job, spec.stage, spec.task) if spec.is_final else None
                if data is not None:
                    found[spec.stage, spec.task] = data
        return found


def play(seed: int, witnesses: Sequence[Witness] = (), trace: Trace | None = None) -> Story:
    """Plays the story of a seed, which is the same in every process.

    Args:
        seed: of the story.
        witnesses: that hear of what happens.
        trace: that lines go to; it may keep or write them all.
    """
    return play_scenario(draw_scenario(seed), witnesses, trace)


def play_scenario(scenario: Scenario, witnesses: Sequence[Witness] = (), trace: Trace | None = None) -> Story:
    """Plays a scenario, see :func:`play`."""
    names = [name for name in dir(Witness) if name.startswith("on_")]
    heard_by = {name: overridden(witnesses, Witness, name) for name in names}
    cluster = Cluster(scenario, heard_by, trace)
    for witness in witnesses:
        witness.cluster = cluster
    cluster.run()
    is_over = cluster.is_over
    world = cluster.world
    cluster.node.count_rows()
    story = Story(scenario.seed, scenario, world.trace, world.coverage, cluster, is_over, world.clock.now_ns)
    for tell in heard_by["on_end"]:
        tell(story)
    return story


def overridden(listeners: Sequence[object], base: type, name: str) -> list[Callable[..., None]]:
    """The methods of this name that listeners have overridden: most override few, and calls cost time."""
    methods = [getattr(listener, name) for listener in listeners]
    return [method for method in methods if getattr(method, "__func__", None) is not getattr(base, name)]
