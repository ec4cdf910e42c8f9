"""The backend of a PBFT coordinator, all of whose actions must follow from the ordered requests.

:class:`mrcore.distributed.coordinator.server.ClusterServer` runs unchanged on these deterministic substitutes. The time
is that of the last request, nothing is written because the requests are already committed, and no connection is
dialled.
"""

from __future__ import annotations

from typing import Protocol

from mrcore.distributed.driver.submissions import decode_payload
from mrcore.distributed.sent_tasks import encode_reference
from mrcore.scheduler.ledger_image import read_ledger
from mrcore.storage.inputs.blobs import BlobStore
from mrcore.storage.journals.journal import Recovery

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.base.ids import AttemptId, LossReason
    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.executors.coordinator.coordinator import Batch, Coordinator
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.scheduler.ledger import Ledger
    from mrcore.wire.view_messages import SeenLog


class LocalBlobs(Protocol):
    """This replica's store of job files. Its actions do not affect the replicated state."""

    def fetch_missing_blobs(self, step: str, blobs: Sequence[TaskBlob]) -> None:
        """Downloads any of a step's files that are missing here."""
        ...

    def pin(self, owner: str, names: Sequence[str]) -> None: ...
    def unpin(self, owner: str) -> None: ...


class OrderTime:
    """A :class:`mrcore.distributed.coordinator.machine.Time` whose clocks show the time of the last request."""

    def __init__(self, now_ns: int) -> None:
        self.now_ns = now_ns

    def monotonic(self) -> float:
        """Returns the time of the last request in seconds."""
        return self.now_ns / 1e9

    def monotonic_ns(self) -> int:
        """Returns the time of the last request in nanoseconds."""
        return self.now_ns

    def time_ns(self) -> int:
        """Returns the time of the last request in nanoseconds since 1970."""
        return self.now_ns


class NoPorts:
    """Assumes that workers' data ports are reachable, because a real probe could differ between replicas."""

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        """Reports success without probing the port."""
        then("")

    def verify_unreachable(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None:
        """Does nothing. If a worker is really unreachable, other readers will report it too."""


class TaskReferences:
    """Sends workers references to tasks instead of the tasks, because a replica may not have the blobs yet."""

    def task(self, step: str, payload: bytes, stage: int, number: int) -> bytes:
        """Returns an encoded reference to a task in its step's blob."""
        blob = decode_payload(payload).tasks[stage]
        return encode_reference(blob.name, blob.size, number)

    def forget(self, step: str) -> None:
        """Does nothing."""


class NoJournal:
    """A journal writer that writes nothing, because the ordered requests are already durable."""

    is_writing = False
    took_ns = 0

    def __init__(
        self, loop: EventLoop, write: Callable[[Batch], None], done: Callable[[Batch, Exception | None], None]
    ) -> None:
        self._done = done

    def write(self, batch: Batch) -> None:
        """Reports the batch as written immediately."""
        self._done(batch, None)

    def close(self) -> None:
        """Does nothing."""


class OrderedLog:
    """A :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog` that stores nothing.

    Every record follows from committed requests, so it is committed already.
    """

    size = 0
    linger_s = 0.0

    def __init__(self, ledger: bytes) -> None:
        self.ledger: Ledger = read_ledger(ledger or None, ())
        self.recovery = Recovery(1, None, [], 0)

    def append(self, records: Iterable[bytes]) -> None:
        """Does nothing."""

    def compact(self, snapshot: bytes) -> bool:
        """Does nothing: :mod:`mrcore.distributed.pbft.cluster_machine` has snapshots of its own."""
        return False

    def close(self) -> None:
        """Does nothing."""

    def abandon(self) -> None:
        """Does nothing."""


class ClaimedBlobs(BlobStore):
    """A blob store that claims to have every blob. A driver submits a step only after a quorum has its files."""

    def __init__(self, files: LocalBlobs) -> None:  # skips the base constructor, which scans a directory
        self._files = files

    def __contains__(self, name: str) -> bool:
        return True

    def size(self, name: str) -> int:
        """Returns a fixed size that allows a million tasks. The real size is unknown, and each task costs memory."""
        return 8 << 20

    def path(self, name: str) -> bytes:
        """Raises KeyError, because workers request blobs from individual replicas, outside of consensus."""
        raise KeyError(name)

    def pin(self, owner: str, names: Iterable[str]) -> None:
        """Protects blobs in the local store from eviction."""
        self._files.pin(owner, list(names))

    def unpin(self, owner: str) -> None:
        """Releases the blobs that ``owner`` pinned in the local store."""
        self._files.unpin(owner)


class OrderedBackend:
    """The :class:`mrcore.distributed.coordinator.backend.CoordinatorBackend` inside the PBFT state machine.

    Attributes:
        admit: hands a new connection to the server.
    """

    addresses: tuple[str, ...] = ()

    def __init__(self, ledger: bytes, secret: bytes, size: int, files: LocalBlobs) -> None:
        self.secret = secret
        self._ledger = ledger
        self._files = files
        self.blobs: BlobStore = ClaimedBlobs(files)
        self.durability = f"while at most {(size - 1) // 3} of {size} coordinators are faulty, down or cut off"
        self.admit: Callable[[AuthenticatedConnection], None]

    def open_log(self) -> OrderedLog:
        """Returns a log that starts with the ledger of the previous incarnation."""
        return OrderedLog(self._ledger)

    def listen(self, loop: EventLoop, admit: Callable[[AuthenticatedConnection], None]) -> None:
        """Stores the server's connection handler, which the state machine calls."""
        self.admit = admit

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Starts downloading missing blobs, and calls back at once: the driver has ensured that a quorum has them."""
        self._files.fetch_missing_blobs(step, blobs)
        on_done()

    def confirm_leadership(self, on_done: Callable[[SeenLog | None], None]) -> None:
        """Calls back immediately, because every request that runs here has gone through consensus."""
        on_done(None)

    def stop_listening(self) -> None:
        """Does nothing."""

    def leave(self) -> None:
        """Does nothing."""
