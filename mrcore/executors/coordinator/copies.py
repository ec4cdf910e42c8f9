"""Replica placement: chooses the workers that copy another worker's outputs.

A job may request several replicas of its outputs (:class:`mrcore.scheduler.spec.JobOptions`). Replicas are created
asynchronously after the commit. All outputs of a worker go to the same partners, so a reader can fetch many of them
from one partner in a single request, and each worker stores about as many replicas as it hands out.
"""

from __future__ import annotations

import heapq
from collections import Counter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

COPY_BYTES_MAX = 64 << 20
"""Larger outputs are not replicated. Their transfer takes so long that latency to the first byte does not matter."""


class Partners:
    """Chooses the workers that replicate each worker's outputs, preferring other hosts."""

    def __init__(self) -> None:
        self._partners: dict[str, tuple[str, ...]] = {}  # by worker

    def of(self, worker: str, count: int, hosts: Mapping[str, str], is_here: Callable[[str], bool]) -> tuple[str, ...]:
        """Returns up to ``count`` workers that should replicate the outputs of ``worker``.

        The choice is cached until a partner disconnects or more partners are needed. A new choice takes time linear in
        the number of workers.

        Args:
            hosts: the host of each worker.
            is_here: returns whether a worker is currently connected.
        """
        partners = self._partners.get(worker, ())
        if len(partners) < count or not all(map(is_here, partners)):
            # Count how many other workers already replicate to each worker.
            load: Counter[str] = Counter()
            for other_partners in self._partners.values():
                if other_partners is not partners:
                    load.update(other_partners)
            candidates = [name for name in hosts if name != worker and is_here(name)]
            host = hosts.get(worker)
            # Prefer a different host, then the lowest load.
            best = heapq.nsmallest(count, candidates, key=lambda name: (hosts[name] == host, load[name], name))
            partners = tuple(best)
            self._partners[worker] = partners
        return partners[:count]
