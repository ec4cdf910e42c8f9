"""The transfer and disk statistics that a worker sends in heartbeats, because it has no metrics port.

Counts are cumulative within a generation, so a lost or duplicated heartbeat does no harm. They restart with each
generation, because a new coordinator would otherwise count the worker's whole history as new.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.transfer.transfer_counts import TransferCounts


class HeartbeatCounts:
    """Computes the counters and the disk usage for a worker's heartbeats.

    Args:
        counts: the counters of the worker's data port and fetchers.
        disk: the worker's disk budget, whose file identifies the file system to measure.
    """

    def __init__(self, counts: TransferCounts, disk: DiskBudget) -> None:
        self._counts = counts
        self._disk = disk
        self._reported_totals: dict[str, int] = {}
        self._baseline: dict[str, int] = {}  # the totals that earlier generations reported

    def for_heartbeat(self, *, anew: bool) -> tuple[dict[str, int], tuple[int, int]]:
        """Returns the transfer counters and the (used, free) disk bytes for a heartbeat.

        Args:
            anew: the worker has registered again, so the counters exclude everything that was reported before.
        """
        self._baseline = self._reported_totals if anew else self._baseline
        self._reported_totals = self._counts.totals()
        counts = {name: total - self._baseline.get(name, 0) for name, total in self._reported_totals.items()}
        used_bytes = max(0, self._disk.held)
        limit = self._disk.limit
        try:
            stats = os.statvfs(self._disk.path)
            free_bytes = min(stats.f_bavail * stats.f_frsize, 1 << 62)
        except OSError:  # the number is only informational
            free_bytes = 0
        return counts, (used_bytes, free_bytes if limit is None else max(0, min(free_bytes, limit - used_bytes)))
