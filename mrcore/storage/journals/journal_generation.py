"""Writes one generation of a journal (its file between two compactions), and tracks how much of it is durable.

:mod:`mrcore.storage.journals.journal` provides the locking. An ``OSError`` from the disk propagates.
"""

from __future__ import annotations

from mrcore.storage.journals.journal_file import (
    HEAD_SIZE,
    BadBatchError,
    BatchReader,
    corrupt,
    encode_batch,
    encode_head,
    first_position,
    skip_snapshot,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.journals.disk import Disk, DiskFile
    from mrcore.storage.journals.journal_file import Head, Position

NAME = "journal"
NEW = "journal.new"  # the next generation while it is written; a leftover is deleted on opening


class Generation:
    """An append-only journal file. One thread may write batches while another one syncs.

    Args:
        file: the open file. This object takes ownership of it.
        head: the header of the file.
        position: where the next batch begins.
        durable: the file is durable up to this offset. 0: it was never synced.
        recorded: where the last batch that has records ends; 0 if there is none after the first batch.
    """

    def __init__(self, file: DiskFile, head: Head, position: Position, durable: int = 0, recorded: int = 0) -> None:
        self.head = head
        self.position = position
        self.durable = durable
        self._file = file
        self._recorded = recorded
        self._declared_durable = durable

    @classmethod
    def create(cls, disk: Disk, number: int, salt: int, sequence: int, snapshot: bytes | None) -> Generation:
        """Creates the next journal file as ``journal.new`` and returns it. The caller must sync it before renaming it.

        Args:
            disk: the directory.
            number: the number of the generation.
            salt: a value that no earlier generation with this number on this disk used.
            sequence: the number of the first record after the snapshot.
            snapshot: the state that replaces all earlier records, or None for a new journal.
        """
        data, head = encode_head(number, salt)
        records = [] if snapshot is None else [snapshot]
        pieces, position = encode_batch(first_position(head, sequence), HEAD_SIZE, records)
        file = disk.open(NEW)
        end = 0
        try:
            for piece in (data, *pieces):
                file.write(end, piece)
                end += len(piece)
        except BaseException:
            file.close()
            raise
        return cls(file, head, position if snapshot is None else skip_snapshot(position))

    @property
    def needs_durability_marker(self) -> bool:
        """Whether the last record still needs a later batch that marks it as durable.

        Without one, recovery would mistake corruption of that record for an incomplete last write.
        """
        return self._recorded > self._declared_durable

    def write(self, records: Sequence[bytes]) -> None:
        """Appends a batch. It is in the page cache when this method returns, and so survives the end of the process."""
        # A new file is not read before its first sync, so until then all earlier bytes can be declared durable.
        durable = self.durable or self.position.offset
        pieces, position = encode_batch(self.position, durable, records)
        self._file.write(self.position.offset, b"".join(pieces))
        if records:
            self._recorded = position.offset
        self.position = position
        self._declared_durable = durable

    def copy(self, old: Generation, position: Position, path: bytes) -> Position:
        """Appends the batches of ``old`` that start at ``position``, and returns the position after them in ``old``.

        Raises:
            CorruptionError: a batch of ``old`` is corrupt. The message names ``path``.
        """
        batches = BatchReader(old._file, path, old.head, position, old.position.offset)
        try:
            for records in batches:
                self.write(records)
        except BadBatchError as error:
            raise corrupt(path, error.at, error.what) from None
        return batches.position

    def sync(self) -> None:
        """Makes all batches durable that were written before this call."""
        end = self.position.offset
        if end > self.durable:
            self._file.sync()
            self.durable = end

    def close(self) -> None:
        """Closes the file without syncing it."""
        self._file.close()
