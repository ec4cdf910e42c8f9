"""The backend of a PBFT coordinator, all of whose actions must follow from the ordered requests.

:class:`mrcore.distributed.coordinator.server.ClusterServer` runs here as on a machine of its own. But the time is that
of the last request, nothing is written, because the requests are final already, and nobody is dialled.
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
    from mrcore.net.greeting import Known
    from mrcore.scheduler.ledger import Ledger
    from mrcore.wire.view_messages import SeenLog


class LocalBlobs(Protocol):
    """Has the files of jobs on this machine. What it does changes nothing that others see."""

    def settle(self, step: str, blobs: Sequence[TaskBlob]) -> None:
        """Gets what is missing of a step's files."""
        ...

    def pin(self, owner: str, names: Sequence[str]) -> None: ...
    def unpin(self, owner: str) -> None: ...


class OrderTime:
    """The time of the last request, in nanoseconds since 1970; see
    :class:`mrcore.distributed.coordinator.machine.Time`.
    """

    def __init__(self, now_ns: int) -> None:
        self.now_ns = now_ns

    def monotonic(self) -> float:
        """Seconds."""
        return self.now_ns / 1e9

    def monotonic_ns(self) -> int:
        """Nanoseconds."""
        return self.now_ns

    def time_ns(self) -> int:
        """Nanoseconds since 1970."""
        return self.now_ns


class NoPorts:
    """Believes workers that others can fetch from them: each coordinator may see another thing."""

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        """Says that somebody can."""
        then("")

    def doubt(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None:
        """Does nothing: other readers say the same if a worker is not to be reached."""


class TaskReferences:
    """Has workers find their tasks in the driver's files themselves: a coordinator may not have these yet."""

    def task(self, step: str, payload: bytes, stage: int, number: int) -> bytes:
        """Returns where a task is."""
        blob = decode_payload(payload).tasks[stage]
        return encode_reference(blob.name, blob.size, number)

    def forget(self, step: str) -> None:
        """Does nothing."""


class NoJournal:
    """Has nothing to write."""

    is_writing = False
    took_ns = 0

    def __init__(
        self, loop: EventLoop, write: Callable[[Batch], None], done: Callable[[Batch, Exception | None], None]
    ) -> None:
        self._done = done

    def write(self, batch: Batch) -> None:
        """Says that it is done."""
        self._done(batch, None)

    def close(self) -> None:
        """Does nothing."""


class OrderedLog:
    """See :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog`.

    All that follows from requests is final.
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
    """Says that all files are here. A driver asks for nothing before enough coordinators have them."""

    def __init__(self, files: LocalBlobs) -> None:  # that of the base class looks into a directory
        self._files = files

    def __contains__(self, name: str) -> bool:
        return True

    def size(self, name: str) -> int:
        """Returns enough bytes for a million tasks: nobody here knows how many there are, and each takes memory."""
        return 8 << 20

    def path(self, name: str) -> bytes:
        """Raises KeyError: workers ask each coordinator by itself."""
        raise KeyError(name)

    def pin(self, owner: str, names: Iterable[str]) -> None:
        """Keeps files."""
        self._files.pin(owner, list(names))

    def unpin(self, owner: str) -> None:
        """Lets files go."""
        self._files.unpin(owner)


class OrderedBackend:
    """See :class:`mrcore.distributed.coordinator.backend.CoordinatorBackend`.

    Attributes:
        admit: takes a new connection.
    """

    addresses: tuple[str, ...] = ()

    def __init__(self, ledger: bytes, secret: bytes, size: int, files: LocalBlobs) -> None:
        self.secret = secret
        self._ledger = ledger
        self._files = files
        self.blobs: BlobStore = ClaimedBlobs(files)
        self.safe = f"while at most {(size - 1) // 3} of {size} coordinators are faulty, down or cut off"
        self.admit: Callable[[Known], None]

    def open_log(self) -> OrderedLog:
        """Returns what earlier lives have come to."""
        return OrderedLog(self._ledger)

    def listen(self, loop: EventLoop, admit: Callable[[Known], None]) -> None:
        """Takes what is to be done with connections."""
        self.admit = admit

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Gets what is missing here. The driver has seen to it that enough coordinators have the files."""
        self._files.settle(step, blobs)
        told()

    def confirm(self, told: Callable[[SeenLog | None], None]) -> None:
        """All that is said here was agreed on."""
        told(None)

    def stop_listening(self) -> None:
        """Does nothing."""

    def leave(self) -> None:
        """Does nothing."""
