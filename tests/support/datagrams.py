"""A network of datagrams: each may be lost, late, overtaken or doubled, and nobody is told.

:mod:`mrcore.testing.world.network` is the one for connections.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.testing.world.network import Partition

if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Sequence

    from mrcore.testing.world.clock import Clock


class Datagrams:
    """Carries datagrams between addresses.

    Args:
        clock: when things happen.
        rng: of this network alone.
        loss: the share of datagrams that is lost.
        doubled: the share that comes twice.
        delay_ns: how long one takes, at least and at most.

    Attributes:
        loss: as given; it may be changed.
    """

    def __init__(
        self,
        clock: Clock,
        rng: random.Random,
        loss: float = 0.0,
        doubled: float = 0.0,
        delay_ns: tuple[int, int] = (100_000, 5_000_000),
    ) -> None:
        self.loss = loss
        self._clock = clock
        self._rng = rng
        self._doubled = doubled
        self._delay_ns = delay_ns[0]
        self._delay_range_ns = delay_ns[1] - delay_ns[0]
        self._receivers: dict[str, Callable[[bytes], object]] = {}
        self._partitions: list[Partition] = []

    def attach(self, address: str, receive: Callable[[bytes], object]) -> None:
        """Lets somebody have an address, in the place of whoever had it."""
        self._receivers[address] = receive

    def detach(self, address: str) -> None:
        """Lets datagrams to an address vanish."""
        self._receivers.pop(address, None)

    def partition(self, sources: Sequence[str], targets: Sequence[str], both_ways: bool = True) -> None:
        """Lets nothing pass from one group to the other until :meth:`heal`."""
        self._partitions.append(Partition(frozenset(sources), frozenset(targets), both_ways))

    def heal(self) -> None:
        """Ends all partitions."""
        self._partitions.clear()

    def send(self, source: str, target: str, payload: bytes) -> None:
        """Sends a datagram."""
        rng = self._rng
        if rng.random() < self.loss or any(each.blocks(source, target) for each in self._partitions):
            return
        for _ in range(2 if self._doubled and rng.random() < self._doubled else 1):
            self._clock.after(self._delay_ns + int(rng.random() * self._delay_range_ns), self._deliver, target, payload)

    def _deliver(self, target: str, payload: bytes) -> None:
        receive = self._receivers.get(target)
        if receive is not None:
            receive(payload)
