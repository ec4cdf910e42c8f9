"""One generation of a journal while it is written: the file, where its next batch begins, and what of it is durable.

:mod:`mrcore.storage.journals.journal` says who may call what when. An ``OSError`` of the disk passes through.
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
NEW = "journal.new"  # the next generation while it is written; garbage if it is there on opening


class Generation:
    """A journal file that grows. One thread may write batches while another one syncs.

    Args:
        file: belongs to this object from now on.
        head: the head of the file.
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
        self._said = durable

    @classmethod
    def create(cls, disk: Disk, number: int, salt: int, sequence: int, snapshot: bytes | None) -> Generation:
        """Writes the beginning of a generation to the file ``NEW``. It has to be synced before it gets its name.

        Args:
            disk: the directory.
            number: the number of the generation.
            salt: no generation of this number on this disk had it before.
            sequence: the number of the first record after the snapshot.
            snapshot: what replaces the records before that one; None in a new journal.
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
    def is_exposed(self) -> bool:
        """Whether no batch says yet that the last record is durable: damage to it would look like a torn tail."""
        return self._recorded > self._said

    def write(self, records: Sequence[bytes]) -> None:
        """Appends a batch. It is in the page cache when this method returns, and so survives the end of the process."""
        # Nobody reads a new file before its first sync, so what is written until then is durable for all its readers.
        durable = self.durable or self.position.offset
        pieces, position = encode_batch(self.position, durable, records)
        self._file.write(self.position.offset, b"".join(pieces))
        if records:
            self._recorded = position.offset
        self.position = position
        self._said = durable

    def copy(self, old: Generation, position: Position, path: bytes) -> Position:
        """Appends the batches that another generation has from a position on, and returns the position behind them.

        Raises:
            CorruptionError: they did not read back as written. ``path`` names the file.
        """
        batches = BatchReader(old._file, path, old.head, position, old.position.offset)
        try:
            for records in batches:
                self.write(records)
        except BadBatchError as bad:
            raise corrupt(path, bad.at, bad.what) from None
        return batches.position

    def sync(self) -> None:
        """Returns when all batches are durable whose ``write`` had returned before this call."""
        end = self.position.offset
        if end > self.durable:
            self._file.sync()
            self.durable = end

    def close(self) -> None:
        """Closes the file; makes nothing durable."""
        self._file.close()
