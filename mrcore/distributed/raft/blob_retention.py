"""Keeps the blobs of running jobs on a follower, which may become the next leader."""

from __future__ import annotations

from mrcore.distributed.driver.submissions import blobs_of, decode_payload
from mrcore.distributed.raft.replica import Replica
from mrcore.scheduler.records import JobAdmitted, JobEnded, OptionsChanged

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.raft.log import Snapshot
    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.scheduler.records import Record
    from mrcore.storage.inputs.blobs import BlobStore


class BlobRetention:
    """Pins and fetches the blobs of a step when it is admitted, and unpins them when it ends.

    Args:
        blobs: the local blob store.
        get: downloads any of a step's blobs that are missing.
    """

    def __init__(self, blobs: BlobStore, get: Callable[[str, Sequence[TaskBlob]], None]) -> None:
        self._blobs = blobs
        self._get = get

    def replica_of(self, snapshot: Snapshot) -> Replica:
        """Returns a replica restored from a snapshot, and retains the blobs of its current and future steps."""
        replica = Replica(snapshot.data, self._on_record)
        for job in replica.ledger.jobs.values():
            if not job.outcome:
                self._pin_and_fetch(job.name, job.payload)
        return replica

    def _on_record(self, record: Record) -> None:
        if isinstance(record, JobAdmitted) or (isinstance(record, OptionsChanged) and record.stages):
            self._pin_and_fetch(record.job, record.payload)
        elif isinstance(record, JobEnded):
            self._blobs.unpin(record.job)

    def _pin_and_fetch(self, step: str, payload: bytes) -> None:
        blobs = blobs_of(decode_payload(payload))
        self._blobs.pin(step, [blob.name for blob in blobs])
        self._get(step, blobs)
