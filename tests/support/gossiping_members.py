"""Members that gossip over a network of datagrams, each with a clock of its own.

``tests/cluster/membership`` plays stories with them.
"""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from datagrams import Datagrams

from mrcore.cluster.membership.config import MembershipConfig
from mrcore.cluster.membership.member import Member, MemberStatus
from mrcore.cluster.membership.membership import Membership, SendMessage
from mrcore.testing.world.clock import Clock, NodeClock

if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.cluster.membership.membership import Action
    from mrcore.testing.world.clock import Timer

SECOND_NS = 1_000_000_000


class MemberProcess:
    """A process that is a member. It listens at ``@NAME`` if no other address is given.

    Attributes:
        core: what is tried.
        address: where it is reached.
        sent_messages: how many it has sent.
        sent_bytes: their bytes.
    """

    def __init__(self, cluster: MemberCluster, core: Membership, address: str, clock: NodeClock) -> None:
        self.core = core
        self.address = address
        self.sent_messages = 0
        self.sent_bytes = 0
        self._cluster = cluster
        self._clock = clock
        self._timer: Timer | None = None
        self._timer_ns = 0
        self._inbox: list[bytes] | None = None
        cluster.network.attach(address, self.receive)
        self._await()

    def receive(self, payload: bytes) -> None:
        """Takes a message, or leaves it where it is while the process is stopped."""
        if self._inbox is not None:
            self._inbox.append(payload)
            return
        self.perform(self.core.receive(payload, self._clock.now_ns))

    def perform(self, actions: Iterable[Action]) -> None:
        """Does what the core says."""
        for action in actions:
            if isinstance(action, SendMessage):
                self.sent_messages += 1
                self.sent_bytes += len(action.payload)
                self._cluster.network.send(self.address, action.address, action.payload)
            elif action.member.status is MemberStatus.DEAD:
                self._cluster.deaths.append((self._cluster.clock.now_ns, self.core.name, action.member))
        if self._timer is None or self._timer_ns > self.core.due_ns:
            self._await()

    def pause(self) -> None:
        """Stops the process, as a debugger does."""
        self._inbox = []

    def go_on(self, reads_first: bool = False) -> None:
        """Lets it run again: its timers first and then what has come, or the other way round."""
        inbox = self._inbox or []
        self._inbox = None
        if not reads_first:
            self._wake()
        for payload in inbox:
            self.receive(payload)
        if reads_first:
            self._wake()

    def end(self) -> None:
        """Ends the process. Nobody is told."""
        if self._timer is not None:
            self._timer.cancel()
        self._cluster.network.detach(self.address)

    def _await(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_ns = self.core.due_ns
        self._timer = self._clock.after(max(0, self._timer_ns - self._clock.now_ns), self._wake)

    def _wake(self) -> None:
        if self._inbox is not None:
            return
        self._timer = None
        if self.core.due_ns > self._clock.now_ns:  # something has come since, and there is less to do
            self._await()
        else:
            self.perform(self.core.pass_time(self._clock.now_ns))


class MemberCluster:
    """All members, and the network between them.

    Args:
        seed: of all that is random.
        loss: the share of datagrams that is lost.
        doubled: the share that comes twice.
        config: settings of all members.
        is_alike: whether all members draw the same random numbers, so that they do the same at the same time.

    Attributes:
        running: the processes, by name.
        deaths: when, by whom and who was thought dead.
    """

    def __init__(
        self,
        seed: int = 0,
        loss: float = 0.0,
        doubled: float = 0.0,
        config: MembershipConfig | None = None,
        is_alike: bool = False,
    ) -> None:
        self.clock = Clock()
        self.network = Datagrams(self.clock, random.Random(f"network {seed}"), loss, doubled)
        self.running: dict[str, MemberProcess] = {}
        self.deaths: list[tuple[int, str, Member]] = []
        self._config = config or MembershipConfig()
        self._seed = seed
        self._lives = 0
        self._is_alike = is_alike

    def start(
        self,
        name: str,
        seeds: Iterable[str] = (),
        *,
        known: Iterable[Member] = (),
        address: str = "",
        incarnation: int = 0,
        drift_ppm: int = 0,
    ) -> MemberProcess:
        """Starts a process, also one that has ended. It knows nothing but the seeds."""
        self._lives += 1
        clock = NodeClock(self.clock, self._lives * SECOND_NS, drift_ppm)
        rng = random.Random(self._seed if self._is_alike else f"{name} {self._lives} {self._seed}")
        address = address or f"@{name}"
        core = Membership(
            name, address, rng, clock.now_ns, seeds=seeds, known=known, incarnation=incarnation, config=self._config
        )
        self.running[name] = MemberProcess(self, core, address, clock)
        return self.running[name]

    def start_all(self, count: int, drift_ppm: int = 0) -> list[str]:
        """Starts so many that know each other, without the messages that it would take; returns their names.

        Their clocks are too fast or too slow by ``drift_ppm``, by turns.
        """
        known = [Member(f"node{number}", 0, MemberStatus.ALIVE, f"@node{number}") for number in range(count)]
        names = [member.name for member in known]
        for number, name in enumerate(names):
            self.start(name, ["@node0", "@node1"], known=known, drift_ppm=-drift_ppm if number % 2 else drift_ppm)
        return names

    def end(self, name: str) -> None:
        """Ends a process without a word."""
        self.running.pop(name).end()

    def run(self, seconds: float) -> None:
        """Lets time pass."""
        self.clock.run(self.clock.now_ns + int(seconds * SECOND_NS))

    def believed(self, name: str) -> dict[str, MemberStatus | None]:
        """Returns what each running process believes of a member; None: it does not know it."""
        known = {each: process.core.members.get(name) for each, process in self.running.items()}
        return {each: None if member is None else member.status for each, member in known.items()}
