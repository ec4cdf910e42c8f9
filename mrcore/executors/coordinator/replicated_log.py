"""The interface of the log in which a coordinator records its decisions, so that its successor can resume.

- :mod:`mrcore.executors.coordinator.file_log`: a record is durable once it is on disk. The log survives a crash if the
  coordinator restarts on the same machine.
- :mod:`mrcore.distributed.raft.raft_backend`: a record is durable once a quorum has it on disk. The log survives
  crashes as long as a quorum is up.
"""

from __future__ import annotations

from typing import Protocol

from mrcore.errors import MrcoreError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.scheduler.ledger import Ledger
    from mrcore.storage.journals.journal import Recovery


class DeposedError(MrcoreError):
    """Another coordinator has become the leader."""


class ReplicatedLog(Protocol):
    """An open log, owned by one coordinator.

    Attributes:
        ledger: the state recovered from the log. The coordinator takes ownership of it.
        recovery: the snapshot and records found when the log was opened, for observers.
        linger_s: how long task results may be delayed in order to batch them, if each write is expensive.
    """

    ledger: Ledger
    recovery: Recovery
    linger_s: float

    @property
    def size(self) -> int:
        """The size in bytes of the records that no snapshot has replaced."""
        ...

    def append(self, records: Iterable[bytes]) -> None:
        """Appends records and blocks until they are durable. Any thread may call this, one at a time.

        Raises:
            DeposedError: another coordinator is the leader. It may or may not have the records.
            MrcoreError: the write failed, which is fatal to this coordinator. Its successor may still find the records.
        """
        ...

    def compact(self, snapshot: bytes) -> bool:
        """Tries to replace all records with a snapshot, and returns whether it did. No append may run concurrently.

        Raises:
            MrcoreError: the log failed, which is fatal to this coordinator.
        """
        ...

    def close(self) -> None:
        """Closes the log cleanly."""
        ...

    def abandon(self) -> None:
        """Closes the log as a crash would."""
        ...
