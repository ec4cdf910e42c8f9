"""A cluster in one process: the real coordinator, journal, codecs and handshake; simulated workers, disks and network.

Faults happen until ``Scenario.calm_ns``. Then the network and the disks are good, all workers are honest and start
anew, and all jobs must end by ``Scenario.bound_ns``. :mod:`story` plays a cluster and says how it ended.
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
    """The nodes of a scenario, in their world.

    Args:
        scenario: what is to happen.
        heard_by: who hears of what happens, see :class:`context.ClusterContext`.
        trace: takes the lines.

    Attributes:
        scenario, jobs: what is to happen; jobs by name.
        world: in which the nodes run.
        hosts, workers: by name.
        outputs: of tasks.
        context: that all nodes are given.
        node: of the coordinator.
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
        """The coordinator of the present life; None between two lives."""
        return self.node.coordinator

    @property
    def is_over(self) -> bool:
        """Whether all jobs have ended, and all that follows from that is done."""
        coordinator = self.coordinator
        return coordinator is not None and not coordinator.has_work and all(map(self.outcome, self.jobs))

    def outcome(self, job: str) -> str:
        """The outcome of a job by the ledger; empty while the job runs, and while no coordinator does."""
        return self.node.outcome(job)

    def run(self) -> None:
        """Starts all nodes, and lets everything happen until the story is over or out of time."""
        scenario = self.scenario
        clock = self.world.clock
        self._start()
        while clock.now_ns < scenario.bound_ns and not self.is_over:
            if clock.now_ns >= scenario.calm_ns and not self.world.is_calm:
                self._calm()
            clock.run(clock.now_ns + S)

    def _start(self) -> None:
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

    def _calm(self) -> None:
        """Ends all faults, and starts every worker anew, honest from now on."""
        world = self.world
        world.calm()
        self.node.calm()
        for host in self.hosts.values():
            host.restore_power()
        for worker in self.workers.values():
            worker.die("die_process", 0)
            world.clock.after(world.rng.randint(0, S), worker.start)
