"""What a worker says of itself in heartbeats, because it has no port for metrics: its transfers, and its disk.

Counts are totals of one generation, so a heartbeat that is lost or comes twice does no harm. They begin anew with each
generation, because a new coordinator would otherwise take all that a worker has ever done for news.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.transfer.transfer_counts import TransferCounts


class ToldCounts:
    """See the module.

    Args:
        counts: of the worker's data port and fetchers.
        disk: the budget of its files, which has a file on the same disk.
    """

    def __init__(self, counts: TransferCounts, disk: DiskBudget) -> None:
        self._counts = counts
        self._disk = disk
        self._told: dict[str, int] = {}
        self._before: dict[str, int] = {}  # what earlier generations have told

    def tell(self, *, anew: bool) -> tuple[dict[str, int], tuple[int, int]]:
        """Returns the fields ``counts`` and ``disk`` of the next heartbeat; with ``anew``, a generation begins."""
        self._before = self._told if anew else self._before
        self._told = self._counts.totals()
        counts = {name: total - self._before.get(name, 0) for name, total in self._told.items()}
        held = max(0, self._disk.held)
        limit = self._disk.limit
        try:
            found = os.statvfs(self._disk.path)
            room = min(found.f_bavail * found.f_frsize, 1 << 62)
        except OSError:  # nothing depends on this number
            room = 0
        return counts, (held, room if limit is None else max(0, min(room, limit - held)))
