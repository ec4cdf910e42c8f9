"""The log of a coordinator that is alone: a journal in a directory."""

from __future__ import annotations

import msgspec

from mrcore.errors import BudgetError, CorruptionError, shown
from mrcore.scheduler.ledger_image import read_ledger
from mrcore.storage.journals import journal as journals
from mrcore.storage.journals.journal_file import LENGTH_SIZE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.storage.journals.disk import Disk


class FileLog:
    """See :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog`.

    Args:
        disk: the directory, which belongs to this object from now on.
        salt: any number below 2**64 that no journal on this disk had before.

    Raises:
        MrcoreError: the journal cannot be opened (:func:`mrcore.storage.journals.journal.open_journal`).
    """

    linger_s = 0.0

    def __init__(self, disk: Disk, salt: int) -> None:
        self._journal, self.recovery = journals.open_journal(disk, salt)
        try:
            self.ledger = read_ledger(self.recovery.snapshot, self.recovery.records)
        except msgspec.DecodeError as error:  # undamaged, but written by another version of mrcore
            self._journal.close()
            what = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{what}: open it with the mrcore that wrote it, or a newer one") from error

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._journal.size

    def append(self, records: Iterable[bytes]) -> None:
        """Makes records durable, in one batch if that is possible.

        Records come in one batch as long as a slow disk keeps the last one, and thousands of tasks with large results
        may end meanwhile. So there may be more than the journal takes at once.
        """
        batch = list[bytes]()
        size = 0
        for record in records:
            size += len(record) + LENGTH_SIZE
            if size > journals.BATCH_BYTES_MAX and batch:
                self._journal.append(batch, sync=False)
                batch = []
                size = len(record) + LENGTH_SIZE
            batch.append(record)
        self._journal.append(batch)

    def compact(self, snapshot: bytes) -> bool:
        """Replaces all records by a snapshot. If it is too large for the journal, the records stay.

        A snapshot has the results of all tasks whose outputs somebody still has to read.
        """
        try:
            self._journal.compact(snapshot)
        except BudgetError:
            return False
        return True

    def close(self) -> None:
        """Closes the journal in order."""
        self._journal.close()

    def abandon(self) -> None:
        """Closes the journal as a crash would."""
        self._journal.abandon()
