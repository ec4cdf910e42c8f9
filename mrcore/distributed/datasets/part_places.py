"""The coordinator's index of which workers hold which dataset parts."""

from __future__ import annotations

from collections import Counter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.wire.dataset_messages import HeldPart, PartFacts


class PartPlaces:
    """Maps dataset parts to their holders. It relies on workers' reports, so a listed replica may be lost by now.

    Attributes:
        counts: the number of parts on each worker.
    """

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        # Maps dataset, part and worker (oldest first) to the reported replica, or to None if it matches the journal.
        self._holders: dict[str, dict[int, dict[str, HeldPart | None]]] = {}

    def holders(self, dataset: str, part: int) -> tuple[str, ...]:
        """Returns the names of the workers that have a replica of a part, intact or not."""
        return tuple(self._holders.get(dataset, {}).get(part, ()))

    def intact_holders(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> tuple[str, ...]:
        """Returns the workers with an intact replica of a part. ``parts`` has the expected sizes and checksums."""
        holders = self._holders.get(dataset, {}).get(part, {})
        return tuple(
            [worker for worker, replica in holders.items() if replica is None or replica_matches(replica, parts)]
        )

    def readable_holders(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> tuple[str, ...]:
        """Returns the workers to read a part from: first those with intact replicas, then those with corrupt ones.

        If all replicas are corrupt, each may have the only good copy of some block. A worker whose replica has
        different contents altogether is excluded, because it would serve wrong bytes.
        """
        holders = self._holders.get(dataset, {}).get(part, {})
        intact = self.intact_holders(dataset, part, parts)
        damaged = [
            worker
            for worker, replica in holders.items()
            if replica is not None and replica_matches(replica, parts, is_damaged=True)
        ]
        return *intact, *damaged

    def datasets(self) -> tuple[str, ...]:
        """Returns the datasets that have parts on any worker."""
        return tuple(self._holders)

    def workers(self, dataset: str) -> tuple[str, ...]:
        """Returns all workers that hold parts of a dataset."""
        return tuple(
            dict.fromkeys([worker for workers in self._holders.get(dataset, {}).values() for worker in workers])
        )

    def add(self, worker: str, dataset: str, part: int, replica: HeldPart | None = None) -> None:
        """Records that a worker has a replica of a part. None stands for a replica that matches the journal."""
        workers = self._holders.setdefault(dataset, {}).setdefault(part, {})
        self.counts[worker] += worker not in workers
        workers[worker] = replica

    def drop(self, worker: str, dataset: str, part: int) -> None:
        """Records that a worker no longer has a part."""
        parts = self._holders.get(dataset, {})
        workers = parts.get(part, {})
        if worker in workers:
            del workers[worker]
            self.counts[worker] -= 1
        if not workers:
            parts.pop(part, None)
        if not parts:
            self._holders.pop(dataset, None)

    def forget(self, worker: str) -> None:
        """Removes all of a worker's replicas from the index."""
        for dataset, parts in list(self._holders.items()):
            for part in [part for part, workers in parts.items() if worker in workers]:
                self.drop(worker, dataset, part)
        del self.counts[worker]


def replica_matches(replica: HeldPart, parts: Sequence[PartFacts], *, is_damaged: bool = False) -> bool:
    """Returns whether a replica has the expected size and checksum, and its corruption flag equals ``is_damaged``."""
    expected = parts[replica.part]
    return (replica.size_bytes, replica.check, replica.is_damaged) == (expected.size_bytes, expected.check, is_damaged)
