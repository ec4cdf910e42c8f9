"""A simulated network: connections between named nodes, with injected faults and partitions.

One node listens, another connects, and each holds one end of the connection (:mod:`connection`). As with TCP, messages
are lost, duplicated or reordered only across connections: a node resends on a new connection while the broken one is
still delivering. The faults ``late`` and ``half_open``, and any partition, can cause this.

Faults are sampled from ``rng`` at the rates in :class:`faults.NetworkFaults`, and counted as ``network.KIND``, for the
kinds in :data:`KINDS`.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from mrcore.testing.world.connection import End
from mrcore.testing.world.faults import CALM_NETWORK, calm

if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Sequence

    from mrcore.testing.world.clock import Clock, Timer
    from mrcore.testing.world.connection import Receiver, _Pipe
    from mrcore.testing.world.coverage import Coverage
    from mrcore.testing.world.faults import NetworkFaults
    from mrcore.testing.world.trace import Trace

DELIVERY_KINDS = ("cut", "slow", "clog", "break_lost", "break_delivered", "half_open", "late")
"""The faults that can affect a delivery, named after their rate fields in ``NetworkFaults``."""

KINDS = (
    *DELIVERY_KINDS,
    "refuse",
    "overflow",
    "partition",
    "partition_one_way",
    "heal",
    "unreachable",
    "nobody_listens",
    "crash",
    "crash_silent",
)
"""The events counted for coverage, each as ``network.KIND``. Those up to ``refuse`` are sampled per operation."""

CONNECT_TIMEOUT_NS = 5_000_000_000
"""The time after which a connection attempt across a partition fails."""


@dataclasses.dataclass(frozen=True, slots=True, eq=False)
class Partition:
    """A network partition that blocks traffic from ``side`` to ``other_side``, and back if ``both_ways``."""

    side: frozenset[str]
    other_side: frozenset[str]
    both_ways: bool

    def blocks(self, source: str, target: str) -> bool:
        """Returns whether this partition blocks traffic from ``source`` to ``target``."""
        return (source in self.side and target in self.other_side) or (
            self.both_ways and source in self.other_side and target in self.side
        )


class Network:
    """All connections and partitions of a simulated world.

    Args:
        clock: the simulation's clock.
        rng: a random generator used only by the network.
        coverage: counts the faults.
        faults: the fault rates. They apply immediately, except that partitions begin with :meth:`start_faults`.
        trace: records connections, breaks and partitions, but not each delivery.
    """

    def __init__(
        self,
        clock: Clock,
        rng: random.Random,
        coverage: Coverage,
        faults: NetworkFaults = CALM_NETWORK,
        trace: Trace | None = None,
    ) -> None:
        self.clock = clock
        self.rng = rng
        self.coverage = coverage
        self.faults = faults
        self._trace = trace
        self._connections = 0
        self._listeners: dict[str, Callable[[End], Receiver]] = {}
        self._ends: dict[str, dict[int, End]] = {}  # the open endpoints, by node and connection ID
        self._partitions: list[Partition] = []
        self._stalled: dict[_Pipe, None] = {}
        self._timer: Timer | None = None
        self._rates: list[tuple[float, str]] = []
        self._compute_fault_thresholds()

    def listen(self, node: str, accept: Callable[[End], Receiver]) -> None:
        """Makes a node accept connections. ``accept`` is called with each new endpoint and returns its receiver."""
        self._ends.setdefault(node, {})
        self._listeners[node] = accept

    def connect(self, node: str, peer: str, receiver: Receiver) -> End:
        """Starts connecting to a peer, and returns an endpoint that can send at once. The receiver gets the outcome."""
        self._connections += 1
        near = End(self, self._connections, node, peer)
        far = End(self, self._connections, peer, node)
        near.other = far
        far.other = near
        near.receiver = receiver
        self._ends.setdefault(node, {})[near.number] = near
        self.clock.after(self._delay_ns(), self._establish, near)
        return near

    def crash(self, node: str, silent: bool = False) -> None:
        """Ends all connections of a crashed node, and stops it listening.

        Args:
            node: the name of the node.
            silent: whether its machine died too. Peers then notice only after up to ``silence_ns_max``, and bytes in
                flight may be lost. Otherwise the operating system closes each connection after the last byte.
        """
        self._count(node, "crash_silent" if silent else "crash")
        self._listeners.pop(node, None)
        ends = list(self._ends.get(node, {}).values())
        self._ends[node] = {}
        for end in ends:
            arrives = not silent or self.rng.random() < 0.5
            end.vanish(arrives, self.faults.silence_ns_max if silent else 0)

    def partition(self, sources: Sequence[str], targets: Sequence[str], both_ways: bool = True) -> Partition:
        """Creates and returns a partition between two groups, until :meth:`heal`. Partitions may overlap."""
        partition = Partition(frozenset(sources), frozenset(targets), both_ways)
        self._partitions.append(partition)
        self._count(",".join(sources), "partition" if both_ways else "partition_one_way", ",".join(targets))
        return partition

    def heal(self, partition: Partition) -> None:
        """Removes a partition if it is still active, and resumes the deliveries that no other partition blocks."""
        if partition not in self._partitions:
            return
        self._partitions.remove(partition)
        self._count("network", "heal")
        stalled = self._stalled
        self._stalled = {}
        for pipe in stalled:
            pipe.held = False
            pipe.wake()  # stalls again if another partition blocks it

    def start_faults(self) -> None:
        """Starts creating and healing random partitions among the nodes that have listened or connected."""
        if self.faults.partition_interval_ns and self._timer is None:
            self._timer = self.clock.after(
                self.rng.randint(1, 2 * self.faults.partition_interval_ns), self._create_random_partition
            )

    def calm(self) -> None:
        """Stops injecting faults and heals all partitions. Broken connections stay broken, even if unnoticed yet."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self.faults = calm(self.faults)
        self._compute_fault_thresholds()
        for partition in list(self._partitions):
            self.heal(partition)

    # Called by connections (connection.NetworkState)

    def blocked(self, source: str, target: str) -> bool:
        """Returns whether any partition blocks traffic from ``source`` to ``target``."""
        for partition in self._partitions:  # noqa: SIM110 - called for each delivery, and this is half the cost
            if partition.blocks(source, target):
                return True
        return False

    def draw_fault(self) -> str:
        """Returns a random fault for the next delivery, or an empty string for none."""
        roll = self.rng.random()
        for threshold, kind in self._rates:
            if roll < threshold:
                return kind
        return ""

    def count_fault(self, end: End, fault: str) -> None:
        """Counts a fault injected into a delivery, for coverage, and adds the rarer kinds to the trace."""
        if fault in ("cut", "slow"):  # too frequent and uninformative to trace
            self.coverage.add(f"network.{fault}")
        else:
            self._count(end.node, fault, end.peer, end.number)

    def stall(self, pipe: _Pipe) -> None:
        """Registers a blocked pipe, to be woken when a partition heals."""
        self._stalled[pipe] = None

    def ended(self, end: End, why: str) -> None:
        """Unregisters a closed endpoint, and traces the reason."""
        if self._ends.get(end.node, {}).pop(end.number, None) is not None:
            self._add_to_trace(end.node, why, end.peer, end.number)

    # Creating connections and partitions

    def _establish(self, near: End) -> None:
        """Completes a connection attempt, or fails it because of a partition, a missing listener or a fault."""
        far = near.other
        if not near.open or not far.open:
            return
        if self.blocked(near.node, far.node) or self.blocked(far.node, near.node):
            self._count(near.node, "unreachable", far.node, near.number)
            self.clock.after(CONNECT_TIMEOUT_NS, near.notify_closed, "timeout")
        elif far.node not in self._listeners:
            self._count(near.node, "nobody_listens", far.node, near.number)
            near.notify_closed("refused")
        elif self.rng.random() < self.faults.refuse:
            self._count(near.node, "refuse", far.node, near.number)
            near.notify_closed("refused")
        else:
            self._ends[far.node][far.number] = far
            self._add_to_trace(near.node, "connected", far.node, near.number)
            far.receiver = self._listeners[far.node](far)
            near.established()
            far.established()
            if near.open and near.receiver is not None:
                near.receiver.on_connected(near)

    def _create_random_partition(self) -> None:
        """Splits the nodes into two random groups for a random time, and schedules the next partition."""
        nodes = list(self._ends)
        rng = self.rng
        self._timer = None
        if len(nodes) > 1:
            rng.shuffle(nodes)
            # Isolating a single node is an important special case.
            size = 1 if rng.random() < 0.5 else rng.randrange(1, len(nodes))
            partition = self.partition(nodes[:size], nodes[size:], rng.random() < 0.5)
            self.clock.after(rng.randint(1, self.faults.partition_ns_max), self.heal, partition)
        self.start_faults()

    def _delay_ns(self) -> int:
        return self.rng.randint(self.faults.delay_ns_min, self.faults.delay_ns_max)

    def _compute_fault_thresholds(self) -> None:
        """Computes the cumulative fault rates, so that a single random number selects a delivery's fault."""
        self._rates.clear()
        threshold = 0.0
        for kind in DELIVERY_KINDS:
            rate = getattr(self.faults, kind)
            threshold += rate
            if rate:
                self._rates.append((threshold, kind))

    def _count(self, node: str, kind: str, *words: str | int) -> None:
        """Counts a network event for coverage, and adds it to the trace."""
        self.coverage.add(f"network.{kind}")
        self._add_to_trace(node, kind, *words)

    def _add_to_trace(self, node: str, *words: str | int) -> None:
        if self._trace is not None:
            self._trace.add(self.clock.now_ns, node, "network", *words)
