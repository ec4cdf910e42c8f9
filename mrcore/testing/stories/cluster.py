"""A cluster in one process: the real coordinator, journal, codecs and handshake; simulated workers, disks and network.

Faults are injected until ``Scenario.calm_ns``. After that the network and disks are reliable, all workers restart
without faults, and all jobs must end by ``Scenario.bound_ns``. :mod:`story` runs a cluster and reports the result.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.testing.stories.client import Client
from mrcore.testing.stories.collector import Collector
from mrcore.testing.stories.context import COORDINATOR, ClusterContext
from mrcore.testing.stories.coordinator_node import CoordinatorNode
from mrcore.testing.stories.outputs import Outputs
from mrcore.testing.stories.unauthenticated_peer import UnauthenticatedPeer
from mrcore.testing.stories.worker_node import WorkerNode
from mrcore.testing.world.host import Host
from mrcore.testing.world.world import World

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.testing.stories.scenario import JobPlan, Scenario
    from mrcore.testing.world.trace import Trace

S = 1_000_000_000


class Cluster:
    """The coordinator, workers and client of one scenario, in their simulated world.

    Args:
        scenario: the workers, jobs and faults to simulate.
        heard_by: the observer callbacks, by event name; see :class:`context.ClusterContext`.
        trace: receives the trace lines.

    Attributes:
        scenario, jobs: the scenario, and its job plans by name.
        world: the simulated time, network and disks.
        hosts, workers: the machines and worker nodes, by name.
        outputs: the storage of task outputs.
        context: the state that all nodes share.
        node: the coordinator's node.
    """

    def __init__(
        self, scenario: Scenario, heard_by: Mapping[str, Sequence[Callable[..., None]]], trace: Trace | None = None
    ) -> None:
        self.scenario = scenario
        self.jobs: dict[str, JobPlan] = {plan.name: plan for plan in scenario.jobs}
        self.world = World(scenario.seed, scenario.faults, trace)
        self.hosts = {plan.host: Host(self.world, plan.host) for plan in scenario.workers}
        self.outputs = Outputs(self.world)
        context = ClusterContext(self.world, self.outputs, heard_by)
        self.context = context
        self.node = CoordinatorNode(context, scenario)
        self._client = Client(self.world.clock, self.node, self.jobs)
        self._collector = Collector(context, self.node, self.jobs)
        self.workers = {
            plan.name: WorkerNode(context, plan, self.hosts[plan.host], self.node.process_ended)
            for plan in scenario.workers
        }

    @property
    def coordinator(self) -> Coordinator | None:
        """The running coordinator, or None between a crash and the restart."""
        return self.node.coordinator

    @property
    def is_over(self) -> bool:
        """Whether all jobs have ended and the coordinator has no work left."""
        coordinator = self.coordinator
        return coordinator is not None and not coordinator.has_work and all(map(self.outcome, self.jobs))

    def outcome(self, job: str) -> str:
        """Returns a job's outcome from the ledger; empty while the job runs or the coordinator is down."""
        return self.node.outcome(job)

    def run(self) -> None:
        """Starts all nodes, and runs the simulation until all jobs have ended or the time limit is reached."""
        scenario = self.scenario
        clock = self.world.clock
        self._start()
        while clock.now_ns < scenario.bound_ns and not self.is_over:
            if clock.now_ns >= scenario.calm_ns and not self.world.is_calm:
                self._stop_faults()
            clock.run(clock.now_ns + S)

    def _start(self) -> None:
        """Starts the coordinator, and schedules the workers, the jobs and the planned faults."""
        world = self.world
        scenario = self.scenario
        clock = world.clock
        rng = world.rng
        self.node.start()
        for worker in self.workers.values():
            clock.after(rng.randint(0, S), worker.start)
        self._client.schedule()
        for plan in scenario.workers:
            if plan.port_fails_ns:
                self.outputs.ports.start_faults(plan.name, plan.port_fails_ns)
        for time_ns, kind in scenario.crashes:
            clock.at(time_ns, self.node.schedule_crash, kind)
        for time_ns in scenario.shared_crashes_ns:
            clock.at(time_ns, self.outputs.disk.cut_power_after, rng.randrange(8))
        for time_ns in scenario.unauthenticated_peers_ns:
            clock.at(time_ns, UnauthenticatedPeer, world, COORDINATOR, rng)
        world.network.start_faults()

    def _stop_faults(self) -> None:
        """Stops all fault injection, and restarts every worker without faults."""
        world = self.world
        world.calm()
        self.node.calm()
        for host in self.hosts.values():
            host.restore_power()
        for worker in self.workers.values():
            worker.die("die_process", 0)
            world.clock.after(world.rng.randint(0, S), worker.start)
