"""The snapshot that workers are writing.

It is the state behind an epoch, and workers write it in slices between rows of the next ones. It counts when the last
slice of the last worker is written. Until then, the snapshot before it counts, and the journal keeps all epochs since.
"""

from __future__ import annotations

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.epochs.epoch_records import Snapshot
    from mrcore.streaming.epochs.events import Sealed


class Sealing:
    """At most one snapshot at a time.

    Attributes:
        is_compacting: whether the last complete snapshot is not in the journal yet.
    """

    def __init__(self, workers: int) -> None:
        self._workers = workers
        self.is_compacting = False
        self._snapshot: Snapshot | None = None  # without runs
        self._sealed: dict[int, Sealed] = {}

    @property
    def is_busy(self) -> bool:
        """Whether the next snapshot should wait."""
        return self._snapshot is not None or self.is_compacting

    def begin(self, snapshot: Snapshot) -> None:
        """Workers begin to write a snapshot, which has no runs yet. It takes the place of the one before."""
        self._snapshot = snapshot
        self._sealed = {}

    def take(self, event: Sealed) -> Snapshot | None:
        """Takes what a worker has written. Returns the snapshot if it is complete."""
        if self._snapshot is None or event.epoch != self._snapshot.epoch:
            return None  # another one has taken its place
        self._sealed[event.worker] = event
        if len(self._sealed) < self._workers:
            return None
        answers = [self._sealed[one] for one in range(self._workers)]
        runs = tuple([msgspec.structs.replace(run, worker=one.worker) for one in answers for run in one.runs])
        complete = msgspec.structs.replace(self._snapshot, runs=runs)
        self._snapshot = None
        self.is_compacting = True
        return complete
