"""Where a coordinator writes what it has decided, so that the next one can go on: the protocol of all such logs.

==============================================  ===========================  =======================================
log                                             is final when                survives
==============================================  ===========================  =======================================
:mod:`mrcore.executors.coordinator.file_log`          it is on the disk            a crash, on the same machine
:mod:`mrcore.distributed.raft.raft_backend`         a quorum has it on disk      crashes, as long as a quorum is up
==============================================  ===========================  =======================================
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
    """Another coordinator has taken the place of this one."""


class ReplicatedLog(Protocol):
    """A log that is open. It belongs to one coordinator.

    Attributes:
        ledger: what the records up to now have come to. It belongs to the coordinator from now on.
        recovery: what was found when the log was opened, for those who want to know.
        linger_s: how long results of tasks may wait for others, because it is dear to write each alone.
    """

    ledger: Ledger
    recovery: Recovery
    linger_s: float

    @property
    def size(self) -> int:
        """Bytes of the records that no snapshot has replaced."""
        ...

    def append(self, records: Iterable[bytes]) -> None:
        """Returns when the records are final. Any thread may call this, one at a time.

        Raises:
            DeposedError: another coordinator leads. It may have them or not.
            MrcoreError: they may not be, which ends this coordinator. The next one may find them all the same.
        """
        ...

    def compact(self, snapshot: bytes) -> bool:
        """Replaces all records by a snapshot; returns whether it did. Nobody may append meanwhile.

        Raises:
            MrcoreError: the log has failed, which ends this coordinator.
        """
        ...

    def close(self) -> None:
        """Closes the log in order."""
        ...

    def abandon(self) -> None:
        """Closes the log as a crash would."""
        ...
