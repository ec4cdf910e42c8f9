"""The log of an unreplicated coordinator: a journal in a local directory."""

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
    """Implements :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog` with a single journal file.

    Args:
        disk: the journal's directory. This object takes ownership of it.
        salt: a number below 2**64 that no earlier journal on this disk has used.

    Raises:
        MrcoreError: the journal cannot be opened (:func:`mrcore.storage.journals.journal.open_journal`).
    """

    linger_s = 0.0

    def __init__(self, disk: Disk, salt: int) -> None:
        self._journal, self.recovery = journals.open_journal(disk, salt)
        try:
            self.ledger = read_ledger(self.recovery.snapshot, self.recovery.records)
        except msgspec.DecodeError as error:  # intact, but written by another version of mrcore
            self._journal.close()
            problem = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{problem}: open it with the mrcore that wrote it, or a newer one") from error

    @property
    def size(self) -> int:
        """The size of the journal file in bytes."""
        return self._journal.size

    def append(self, records: Iterable[bytes]) -> None:
        """Appends records and syncs once, splitting them into several journal batches if necessary.

        Records accumulate while a slow disk writes the previous batch. Thousands of tasks with large results may finish
        in that time, which can exceed the journal's batch size limit.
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
        """Replaces all records with a snapshot. Returns False, keeping the records, if the snapshot is too large.

        A snapshot can be large, because it contains the result of every task whose output is still needed.
        """
        try:
            self._journal.compact(snapshot)
        except BudgetError:
            return False
        return True

    def close(self) -> None:
        """Closes the journal cleanly."""
        self._journal.close()

    def abandon(self) -> None:
        """Closes the journal as a crash would."""
        self._journal.abandon()
