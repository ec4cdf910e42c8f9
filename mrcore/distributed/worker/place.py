"""What the jobs on the machine of a worker share: its files, its budgets and its thread."""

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
    """Has the thread of the worker do something. What fails there ends nothing but itself."""

    def soon(self, call: Callable[[], None]) -> None: ...


class Place(NamedTuple):
    """What the jobs on a machine share.

    Attributes:
        blobs, contexts, puller: have the drivers' files, and get those that are missing.
        disk, share: the budget of all files, and bytes of memory that a task may hold.
        loop, tls, note: has the thread; is for connections to other workers; takes lines for the log.
        nearer: returns a reference to a remote file that reads what is here of it from this disk.
        parts: finds parts of datasets that are not where they were; None: nobody can tell.
        counts: takes what fetchers count.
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
        """Returns a reference by which a remote file can be read best from here, as far as is known."""
        return self.nearer(reference if self.parts is None else self.parts.nearer(reference))
