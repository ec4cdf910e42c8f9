"""Tracks the checkpoint that workers are writing ("sealing").

A checkpoint is the state after one epoch. Workers write it in slices while they process later epochs, and it is
complete when every worker has written its last slice. Until then, recovery uses the previous checkpoint, and the
journal keeps all epochs since that one.
"""

from __future__ import annotations

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.epochs.epoch_records import Snapshot
    from mrcore.streaming.epochs.events import Sealed


class PendingCheckpoint:
    """Collects the workers' parts of the checkpoint in progress. There is at most one at a time.

    Attributes:
        is_compacting: whether the latest complete checkpoint has yet to be written to the journal.
    """

    def __init__(self, workers: int) -> None:
        self._workers = workers
        self.is_compacting = False
        self._snapshot: Snapshot | None = None  # without runs
        self._sealed: dict[int, Sealed] = {}

    @property
    def is_busy(self) -> bool:
        """Whether a checkpoint is being written or journaled, so that the next one should wait."""
        return self._snapshot is not None or self.is_compacting

    def begin(self, snapshot: Snapshot) -> None:
        """Starts tracking a checkpoint that has no runs yet, superseding any incomplete one."""
        self._snapshot = snapshot
        self._sealed = {}

    def take(self, event: Sealed) -> Snapshot | None:
        """Records a worker's runs. Returns the checkpoint once all workers have reported, and otherwise None."""
        if self._snapshot is None or event.epoch != self._snapshot.epoch:
            return None  # a newer checkpoint has superseded it
        self._sealed[event.worker] = event
        if len(self._sealed) < self._workers:
            return None
        answers = [self._sealed[worker] for worker in range(self._workers)]
        runs = tuple([msgspec.structs.replace(run, worker=answer.worker) for answer in answers for run in answer.runs])
        complete = msgspec.structs.replace(self._snapshot, runs=runs)
        self._snapshot = None
        self.is_compacting = True
        return complete
