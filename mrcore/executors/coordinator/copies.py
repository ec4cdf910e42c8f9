"""Which worker is told to copy the outputs of which other one.

A job may want its outputs on several workers (:class:`mrcore.scheduler.spec.JobOptions`). The copies are made when an
output is committed, and nothing waits for them. All outputs of a worker go to the same partners. So a reader can ask a
partner for many of them in one request, and each worker has as many copies as others have of its own outputs.
"""

from __future__ import annotations

import heapq
from collections import Counter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

COPY_BYTES_MAX = 64 << 20
"""Larger outputs are not copied. Their transfer takes so long that a late first byte does not matter."""


class Partners:
    """Chooses who copies the outputs of a worker: workers of other hosts if there are any."""

    def __init__(self) -> None:
        self._partners: dict[str, tuple[str, ...]] = {}  # by worker

    def of(self, worker: str, count: int, hosts: Mapping[str, str], is_here: Callable[[str], bool]) -> tuple[str, ...]:
        """Returns the partners of a worker, ``count`` of them or as many as there are.

        They change only when one of them is gone. Cost: as many steps as there are workers, if they have changed.

        Args:
            hosts: by name, where workers run.
            is_here: whether a worker is there now.
        """
        known = self._partners.get(worker, ())
        if len(known) < count or not all(map(is_here, known)):
            load = Counter(one for some in self._partners.values() for one in some if some is not known)
            others = [one for one in hosts if one != worker and is_here(one)]
            host = hosts.get(worker)
            known = tuple(heapq.nsmallest(count, others, key=lambda one: (hosts[one] == host, load[one], one)))
            self._partners[worker] = known
        return known[:count]
