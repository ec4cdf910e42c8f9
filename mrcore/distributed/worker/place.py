"""The resources that all jobs on a worker share: its files, budgets and thread."""

from __future__ import annotations

from typing import NamedTuple, Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable

    from mrcore.distributed.blob_puller import BlobPuller
    from mrcore.distributed.datasets.part_locations import PartLocations
    from mrcore.distributed.worker.step_contexts import StepContextCache
    from mrcore.storage.inputs.blobs import BlobStore
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.transfer.transfer_counts import TransferCounts


class Soon(Protocol):
    """Schedules calls on the worker's thread. An error in one call does not affect the others."""

    def soon(self, call: Callable[[], None]) -> None: ...


class Place(NamedTuple):
    """The resources that all jobs on a worker share.

    Attributes:
        blobs, contexts, puller: store the drivers' files, cache decoded step contexts, and download missing blobs.
        disk: the disk budget for all files.
        share: the memory budget of one task in bytes.
        loop: runs calls on the worker's thread.
        tls: the context for connections to other workers.
        note: writes a line to the log.
        nearer: rewrites a remote file reference to prefer a replica on this disk.
        parts: locates dataset parts that have moved, or None if the ring is not available.
        counts: collects the fetchers' counters.
    """

    blobs: BlobStore
    contexts: StepContextCache
    puller: BlobPuller
    disk: DiskBudget | None
    share: int
    loop: Soon
    tls: ssl.SSLContext | None
    note: Callable[[str], None]
    nearer: Callable[[bytes], bytes] = bytes
    parts: PartLocations | None = None
    counts: TransferCounts | None = None

    def nearest(self, reference: bytes) -> bytes:
        """Rewrites a remote file reference to try a local replica first, and then workers found in the hash ring."""
        return self.nearer(reference if self.parts is None else self.parts.add_found_holders(reference))
