"""Handles parts on workers' disks that belong to no dataset known to the coordinator.

Parts left by a killed driver are deleted after a delay. Parts that belong to another cluster, or to this cluster with a
different state directory, are kept, because they may be the user's only copy.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

ORPHAN_S = 600.0
"""The parts of a dataset that is neither committed nor being written are deleted after this time."""
FOREIGN_MAX = 10_000


class Orphans:
    """Tracks how long datasets have been orphaned. All times are seconds on the same clock.

    Args:
        note: writes a line to the log.
    """

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._since: dict[str, float] = {}
        self._foreign: dict[tuple[str, str], None] = {}  # (worker, dataset) pairs that were already logged

    def warn_foreign(self, worker: str, dataset: str) -> None:
        """Logs, once, that a worker holds parts of another cluster's dataset."""
        if (worker, dataset) not in self._foreign and len(self._foreign) < FOREIGN_MAX:
            self._foreign[worker, dataset] = None
            self._note(
                f"{worker} has parts of another cluster's dataset {dataset}, and keeps them: if the dataset does "
                "belong to this cluster, start the coordinator with its earlier --state directory"
            )

    def find_expired(self, unknown: Iterable[str], now: float) -> list[str]:
        """Returns the datasets that have been orphaned long enough for their parts to be deleted.

        Args:
            unknown: the datasets that have parts on a worker, but are neither committed nor being written.
        """
        self._since = {dataset: self._since.get(dataset, now) for dataset in unknown}
        expired = [dataset for dataset, since in self._since.items() if now - since >= ORPHAN_S]
        self._since.update(dict.fromkeys(expired, now))  # restart the timer, in case a worker misses the order
        return expired
