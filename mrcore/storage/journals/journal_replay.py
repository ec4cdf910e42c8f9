"""Reads a whole journal file, and decides whether an invalid batch is a torn tail or corruption.

A batch may be written before the previous one is synced. So each batch records the offset up to which the file was
durable when it was written (``durable``). A batch is accepted as a whole or not at all.

- An invalid batch is followed anywhere by a valid batch header whose ``durable`` exceeds the invalid batch's offset.
  Then the batch was corrupted after its sync, and the reader raises a CorruptionError with the file and offset.
- An invalid batch is followed by no such header. Then nothing shows that it was ever durable: power failed, or the
  process was killed during a write. The blocks written since the last sync may have reached the disk in any
  combination, with zeros or garbage in the gaps. The reader drops the invalid batch and everything after it, including
  valid batches, because the order of records matters. It reports the number of dropped bytes.
- An invalid file header or first batch is always corruption, because both were synced before the file was renamed into
  place.

Two kinds of corruption cannot be detected. A truncated file looks like one that was never longer. And corruption of the
last batches, which no later batch marks as durable, looks like a torn tail even if their sync had returned. A log
cannot always distinguish the two, as Alagappan et al. prove in "Protocol-Aware Recovery for Consensus-Based Distributed
Storage", ACM TOS 14(3), 2018. An empty batch at the end narrows the gap: it marks everything before it as durable, and
has no records of its own to lose.

Streams do not wait for every sync, so several batches may be unsynced at once.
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
    """Loads the content of a journal file without modifying it. An ``OSError`` propagates.

    Attributes:
        head: the header of the file.
        snapshot: the snapshot, or None if the journal was never compacted.
        records: the records after the snapshot.
        first: the position of the first of these records.
        position: the end of the valid batches.
        durable: the offset up to which the file is known to be durable. The rest may be only in the page cache.
        recorded: where the last batch that has records ends; 0 if there is none after the first batch.
        dropped_bytes: the size of a torn tail.

    Raises:
        CorruptionError: a part of the file that is known to have been durable is invalid.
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
        except BadBatchError as error:
            raise corrupt(self._path, error.at, error.what) from None
        if len(records) > 1:
            raise corrupt(self._path, HEAD_SIZE, "the first batch must hold only the snapshot, but has several records")
        if records and self.head.version > 1:
            batches.position = skip_snapshot(batches.position)
        return records[0] if records else None

    def _read_records(self, batches: BatchReader) -> None:
        """Reads records up to the end or a torn tail. Raises CorruptionError if an invalid batch had been durable."""
        try:
            for records in batches:
                if records:
                    self.records += records
                    self.recorded = batches.position.offset
        except BadBatchError as error:
            later = self._find_proof_of_durability(error.at)
            if later is not None:
                problem = f"{error.what}, and a later batch begins at byte {later}: it was damaged after it was written"
                raise corrupt(self._path, error.at, problem) from None

    def _find_proof_of_durability(self, bad_offset: int) -> int | None:
        """Returns the offset of a valid batch header that marks the batch at ``bad_offset`` as durable, or None.

        Other valid headers can follow the invalid batch too: from batches written since the same sync, from stale
        blocks of an earlier power failure, and inside records that contain journal bytes. Their ``durable`` field is at
        most ``bad_offset``.
        """
        offset = bad_offset + 1
        head_size = batch_head_size(self.head.version)
        while len(piece := self._file.read(offset, _READ_BYTES)) >= head_size:
            mark_index = piece.find(MARK)
            while mark_index >= 0:
                batch = decode_batch_head(memoryview(piece)[mark_index : mark_index + head_size], self.head)
                if batch is not None and batch.durable > bad_offset:
                    return offset + mark_index
                mark_index = piece.find(MARK, mark_index + 1)
            offset += len(piece) - head_size + 1  # overlap the reads, because a header may span two of them
        return None
