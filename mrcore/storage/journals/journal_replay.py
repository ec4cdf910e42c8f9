"""Reads a journal file from its head to its end, and decides what the end means: a torn tail, or damage.

A batch may be written when the sync of the one before has not returned, or was never asked for. So each batch says up
to which offset the file was durable when it was written (``durable``). A batch counts as a whole or not at all.

- A bad batch, and anywhere after it a sound head that says that the file was durable beyond the bad one's offset: the
  bad batch was lost after its sync. This is damage, and the reader raises a CorruptionError with file and byte.
- A bad batch and no such head: no batch was written in the knowledge that this one is durable. Power failed, or the
  process was killed in the midst of a write. The blocks of all batches since the last sync may have reached the disk in
  any combination: the first lost and the last there, zeros or garbage in between. The reader drops the bad batch and
  everything after it, also sound batches, because the order of records matters. It counts the bytes.
- A bad head of the file, or a bad first batch: always damage, because both were synced before the file got its name.

The reader cannot see two kinds of damage. A file that lost its end looks like one that never had it. And damage to the
last batches, after which no batch says that they were durable, looks like a torn tail, even if their sync had returned.
A log cannot always tell these two apart, as Alagappan et al. prove in "Protocol-Aware Recovery for Consensus-Based
Distributed Storage", ACM TOS 14(3), 2018. An empty batch at the end narrows the gap: it says that all before it was
durable, and has no records to lose itself.
"""

from __future__ import annotations

from mrcore.storage.journals.journal_file import (
    HEAD_SIZE,
    MARK,
    BadBatchError,
    BatchReader,
    batch_head_size,
    corrupt,
    decode_batch_head,
    decode_head,
    first_position,
    skip_snapshot,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.journals.disk import DiskFile

_READ_BYTES = 1 << 20


class Replay:
    """What a journal file holds. To read it changes nothing. An ``OSError`` of the file passes through.

    Attributes:
        head: the head of the file.
        snapshot: None if the journal was never compacted.
        records: those after the snapshot.
        first: the position of the first of these records.
        position: where the sound batches end.
        durable: all before this offset is durable; the rest may be in the page cache only.
        recorded: where the last batch that has records ends; 0 if there is none after the first batch.
        dropped_bytes: the size of a torn tail.

    Raises:
        CorruptionError: the file is damaged, by the rules in the module's docstring.
    """

    def __init__(self, file: DiskFile, path: bytes) -> None:
        size = file.size()
        self._file = file
        self._path = path
        self.head = decode_head(file.read(0, HEAD_SIZE), path)
        batches = BatchReader(file, path, self.head, first_position(self.head), size)
        self.snapshot = self._read_snapshot(batches)
        self.first = batches.position
        self.records: list[bytes] = []
        self.recorded = 0
        self._read_records(batches)
        self.position = batches.position
        self.durable = max(self.first.offset, batches.durable)
        self.dropped_bytes = size - self.position.offset

    def _read_snapshot(self, batches: BatchReader) -> bytes | None:
        try:
            records = batches.read()
        except BadBatchError as bad:
            raise corrupt(self._path, bad.at, bad.what) from None
        if len(records) > 1:
            raise corrupt(self._path, HEAD_SIZE, "the first batch holds more than a snapshot")
        if records and self.head.version > 1:
            batches.position = skip_snapshot(batches.position)
        return records[0] if records else None

    def _read_records(self, batches: BatchReader) -> None:
        try:
            for records in batches:
                if records:
                    self.records += records
                    self.recorded = batches.position.offset
        except BadBatchError as bad:
            later = self._find_later(bad.at)
            if later is not None:
                what = f"{bad.what}, and a later batch begins at byte {later}: it was damaged after it was written"
                raise corrupt(self._path, bad.at, what) from None

    def _find_later(self, bad: int) -> int | None:
        """Returns the place of a sound head that was written when the bad batch was durable; None if there is none.

        Other sound heads can follow the bad batch too: those of batches after the same sync, those that an earlier loss
        of power left on the same blocks, and those in records that quote their journal. When they were written, the
        file was durable up to the bad batch at most.
        """
        at = bad + 1
        head_size = batch_head_size(self.head.version)
        while len(piece := self._file.read(at, _READ_BYTES)) >= head_size:
            found = piece.find(MARK)
            while found >= 0:
                batch = decode_batch_head(memoryview(piece)[found : found + head_size], self.head)
                if batch is not None and batch.durable > bad:
                    return at + found
                found = piece.find(MARK, found + 1)
            at += len(piece) - head_size + 1  # a head may lie across the end of the piece
        return None
