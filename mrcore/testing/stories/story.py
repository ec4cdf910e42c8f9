"""Runs one simulation (a "story"): a cluster executes a scenario, observers watch, and a :class:`Story` results.

``checkers/laws.py`` runs simulations with the invariant checkers. A test can pass its own :class:`SimulationObserver`.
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


class SimulationObserver(Observer):
    """Observes a simulation: the events of the coordinator, across its restarts, and those of the workers.

    An exception from an observer aborts the simulation. A coordinator may crash before it reports a record as durable.
    ``on_record_durable`` is then called when the next coordinator finds the record, before ``on_recovered``.

    Attributes:
        cluster: the observed cluster.
    """

    cluster: Cluster

    def on_started(self, coordinator: Coordinator) -> None:
        """Called when a coordinator has started and performed its first actions."""

    def on_attempt_started(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Called when a worker has started an attempt and added it to ``process.runs``."""

    def on_attempt_ended(self, process: WorkerProcess, run: SimulatedAttempt) -> None:
        """Called when an attempt finishes, fails, is cancelled or is forgotten, before the coordinator knows."""

    def on_end(self, story: Story) -> None:
        """Called when the simulation ends, whether or not all jobs have ended."""


@dataclasses.dataclass(frozen=True, slots=True)
class Story:
    """The result of one simulation.

    Attributes:
        seed, scenario: the simulation's input.
        trace, coverage: the log and the counts of its events.
        cluster: the cluster in its final state.
        is_over: whether all jobs ended before the deadline.
        ended_ns: the simulated time at the end.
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
        """Each job's outcome according to the coordinator's ledger; empty if the job has not ended."""
        return {plan.name: self.cluster.outcome(plan.name) for plan in self.scenario.jobs}

    def published(self, job: str) -> dict[tuple[int, int], bytes]:
        """Returns a job's published outputs from the shared disk, by stage and task."""
        outputs = {}
        for stage in self.cluster.jobs[job].tasks:
            for spec in stage:
                data = self.cluster.outputs.published(job, spec.stage, spec.task) if spec.is_final else None
                if data is not None:
                    outputs[spec.stage, spec.task] = data
        return outputs


def play(seed: int, witnesses: Sequence[SimulationObserver] = (), trace: Trace | None = None) -> Story:
    """Runs the simulation for a seed and returns its result, which is the same in every process.

    Args:
        seed: determines the scenario and all random choices.
        witnesses: the observers to notify of events.
        trace: receives the trace lines; pass one to keep or write all of them.
    """
    return play_scenario(draw_scenario(seed), witnesses, trace)


def play_scenario(
    scenario: Scenario, witnesses: Sequence[SimulationObserver] = (), trace: Trace | None = None
) -> Story:
    """Runs the simulation of a given scenario and returns its result; see :func:`play`."""
    names = [name for name in dir(SimulationObserver) if name.startswith("on_")]
    callbacks = {name: overridden(witnesses, SimulationObserver, name) for name in names}
    cluster = Cluster(scenario, callbacks, trace)
    for observer in witnesses:
        observer.cluster = cluster
    cluster.run()
    is_over = cluster.is_over
    world = cluster.world
    cluster.node.count_transitions()
    story = Story(scenario.seed, scenario, world.trace, world.coverage, cluster, is_over, world.clock.now_ns)
    for callback in callbacks["on_end"]:
        callback(story)
    return story


def overridden(listeners: Sequence[object], base: type, name: str) -> list[Callable[..., None]]:
    """Returns the listeners' bound methods that override ``base.name``, so that no time is spent calling no-ops."""
    methods = [getattr(listener, name) for listener in listeners]
    return [method for method in methods if getattr(method, "__func__", None) is not getattr(base, name)]
