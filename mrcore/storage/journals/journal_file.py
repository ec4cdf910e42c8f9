"""The format of journal files: encodes batches, reads them back, and checks them.

:mod:`mrcore.storage.journals.journal` writes the files, and :mod:`mrcore.storage.journals.journal_replay` decides
whether an invalid batch is a torn tail or corruption. ``docs/reference/formats/journal.md`` has a worked example.

Grammar, all integers little-endian::

    file    := head batch+
    head    := "mrcjnl" version:u16 generation:u64 salt:u64 seed:u64
               seed is XXH3-64 of the 24 bytes before it, and seeds the check of every batch
    batch   := "mrcbatch" offset:u64 sequence:u64 records:u64 size:u64 body:u64 durable:u64 check:u64 record*
               offset is where the batch begins, sequence the number of its first record, size the bytes
               of its records, and durable the offset up to which the file was durable when the batch was written;
               body is XXH3-64 of the records, seeded with the previous batch's check (the file's seed for the
               first batch); check is XXH3-64 of the 56 bytes before it
    record  := length:u32 bytes

The first batch holds the snapshot, or is empty. Records are numbered from 0 across all generations. A snapshot has no
number: its batch carries the number of the first record that the snapshot does not cover.

**Stale data on reused disk blocks is never accepted as part of the file.** Another journal or generation has a
different seed. Intact batches of this file that were dropped after a power failure are chained to a predecessor that
has since been replaced, so their ``body`` does not match. The checksum covers a whole batch rather than single records,
because intact records of an earlier torn batch could otherwise be mistaken for new records with the same numbers.

**Version 1** had no ``durable``: each batch was written only after all earlier ones were durable. Each ``body`` was
seeded with the file's seed, and a snapshot had a number like a record.
"""

from __future__ import annotations

import struct

from xxhash import xxh3_64, xxh3_64_intdigest

from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.storage.journals.disk import DiskFile

CORRUPT = "corrupt journal"  # the prefix of the error message
VERSION = 2
LENGTH_SIZE = 4
MARK = b"mrcbatch"

_READ_BYTES = 1 << 20
_HEAD = struct.Struct("<6sHQQ")
_BATCHES = {1: struct.Struct("<8s5Q"), 2: struct.Struct("<8s6Q")}  # by version
_CHECK = struct.Struct("<Q")
_LENGTH = struct.Struct("<I")
HEAD_SIZE = _HEAD.size + _CHECK.size


class Head(NamedTuple):
    """The header of a journal file."""

    version: int
    generation: int
    salt: int
    seed: int  # seeds the header checksums of all batches


class Position(NamedTuple):
    """The start of a batch in a journal file, with the values that chain it to the previous batch."""

    seed: int  # the seed from the file's header
    offset: int
    sequence: int  # the number of its first record; -1 accepts any, for the first batch
    previous: int  # the previous batch's check, or the file's seed for the first batch


class BatchHead(NamedTuple):
    """The header of a batch. ``body`` is the checksum of its records, and ``check`` covers the header itself."""

    offset: int
    sequence: int
    records: int
    size: int
    body: int
    durable: int
    check: int


class BadBatchError(Exception):
    """A batch is torn or corrupt. ``at`` is its byte offset, and ``what`` describes the problem."""

    def __init__(self, offset: int, problem: str) -> None:
        self.at = offset
        self.what = problem


def corrupt(path: bytes, offset: int, problem: str) -> CorruptionError:
    """Returns the error for corruption at a byte offset of a journal."""
    return CorruptionError(f"{CORRUPT}: {shown(path)}, byte {offset}: {problem}")


def encode_head(generation: int, salt: int) -> tuple[bytes, Head]:
    """Returns the header of a new file, encoded and decoded. The first batch begins at :func:`first_position`."""
    fields = _HEAD.pack(b"mrcjnl", VERSION, generation, salt)
    seed = xxh3_64_intdigest(fields)
    return fields + _CHECK.pack(seed), Head(VERSION, generation, salt, seed)


def encode_batch(position: Position, durable: int, records: Sequence[bytes]) -> tuple[list[bytes], Position]:
    """Returns the encoded batch as a list of byte strings, and the position after it.

    Args:
        position: where the batch begins.
        durable: the offset up to which the file is durable.
        records: the content of the batch.
    """
    pieces = [piece for record in records for piece in (_LENGTH.pack(len(record)), record)]
    if len(records) > 1:  # join small records, but avoid copying a single one, which may be a large snapshot
        pieces = [b"".join(pieces)]
    body_hasher = xxh3_64(seed=position.previous)
    for piece in pieces:
        body_hasher.update(piece)
    seed, offset, sequence, _ = position
    size = sum(map(len, pieces))
    fields = _BATCHES[VERSION].pack(MARK, offset, sequence, len(records), size, body_hasher.intdigest(), durable)
    check = xxh3_64_intdigest(fields, seed)
    end = offset + len(fields) + _CHECK.size + size
    return [fields + _CHECK.pack(check), *pieces], Position(seed, end, sequence + len(records), check)


def first_position(head: Head, sequence: int = -1) -> Position:
    """Returns where the first batch of a file begins."""
    return Position(head.seed, HEAD_SIZE, sequence, head.seed)


def skip_snapshot(position: Position) -> Position:
    """Returns the position after a snapshot batch, corrected because a snapshot takes no sequence number."""
    return position._replace(sequence=position.sequence - 1)


def decode_head(data: bytes, path: bytes) -> Head:
    """Returns the file header at the start of ``data``.

    Raises:
        CorruptionError: the file is not a journal, is corrupt, or has an unknown version.
    """
    if data[:6] != b"mrcjnl" or len(data) < 8:
        raise corrupt(path, 0, "not a journal")
    version = struct.unpack_from("<H", data, 6)[0]
    if version not in _BATCHES:
        raise corrupt(path, 6, f"unknown version {version}: open it with the mrcore that wrote it")
    if len(data) < HEAD_SIZE:
        raise corrupt(path, len(data), "the file ends inside its header")
    seed = _CHECK.unpack_from(data, _HEAD.size)[0]
    if xxh3_64_intdigest(data[: _HEAD.size]) != seed:
        raise corrupt(path, 0, "its header fails its checksum")
    _, _, generation, salt = _HEAD.unpack_from(data)
    return Head(version, generation, salt, seed)


def batch_head_size(version: int) -> int:
    """Returns the size of a batch without its records."""
    return _BATCHES[version].size + _CHECK.size


def decode_batch_head(data: bytes | memoryview, head: Head) -> BatchHead | None:
    """Returns the batch header at the start of ``data``, or None if it is invalid."""
    layout = _BATCHES[head.version]
    if len(data) < layout.size + _CHECK.size or data[: len(MARK)] != MARK:
        return None
    check = _CHECK.unpack_from(data, layout.size)[0]
    if xxh3_64_intdigest(data[: layout.size], head.seed) != check:
        return None
    _, offset, sequence, records, size, body, *durable = layout.unpack_from(data)
    return BatchHead(offset, sequence, records, size, body, durable[0] if durable else offset, check)


class BatchReader:
    """Reads and verifies the batches of a journal file in order. An ``OSError`` propagates.

    Args:
        file: the journal.
        path: its path, for messages.
        head: its header.
        position: where to start reading.
        stop: the offset at which to stop. Nothing after it is read, because another thread may be appending.

    Attributes:
        position: where the next batch begins.
        durable: the durable offset recorded in the last batch read.
    """

    def __init__(self, file: DiskFile, path: bytes, head: Head, position: Position, stop: int) -> None:
        self.position = position
        self.durable = 0
        self._file = file
        self._path = path
        self._head = head
        self._stop = stop
        self._head_size = batch_head_size(head.version)
        self._window = memoryview(b"")
        self._window_at = 0

    def __iter__(self) -> Iterator[list[bytes]]:
        """Yields the records of each remaining batch. Raises as :meth:`read` does."""
        while self.position.offset < self._stop:
            yield self.read()

    def read(self) -> list[bytes]:
        """Returns the records of the next batch.

        Raises:
            BadBatchError: the batch is incomplete or fails a checksum.
            CorruptionError: its checksums match, but its fields are inconsistent.
        """
        seed, offset, sequence, previous = self.position
        header = decode_batch_head(self._read_buffered(offset, self._head_size), self._head)
        if header is None or header.offset != offset:
            raise BadBatchError(offset, "no valid batch starts here")
        start = offset + self._head_size
        end = start + header.size
        if end > self._stop:
            raise BadBatchError(offset, "the file ends inside a batch")
        body = self._read_buffered(start, header.size)
        if xxh3_64_intdigest(body, previous) != header.body:
            raise BadBatchError(offset, "a batch fails its checksum")
        # The checksums match, so a problem from here on cannot be a torn write.
        if sequence not in (-1, header.sequence):
            raise corrupt(self._path, offset, f"a batch starts with record {header.sequence}, expected {sequence}")
        if header.durable > offset:
            raise corrupt(self._path, offset, "a batch is marked durable before it was written")
        records = _decode_records(body)
        if records is None or len(records) != header.records:
            raise corrupt(self._path, start, "the records of a batch do not match its declared size and record count")
        next_body_seed = header.check if self._head.version > 1 else seed
        self.position = Position(seed, end, header.sequence + header.records, next_body_seed)
        self.durable = header.durable
        return records

    def _read_buffered(self, offset: int, size: int) -> memoryview:
        """Returns ``size`` bytes at ``offset``, or fewer at the end of the file, through a read-ahead buffer."""
        begin = offset - self._window_at
        if begin < 0 or begin + size > len(self._window):
            read_size = min(max(size, _READ_BYTES), self._stop - offset)
            self._window = memoryview(self._file.read(offset, read_size))
            self._window_at = offset
            begin = 0
        return self._window[begin : begin + size]


def _decode_records(body: memoryview) -> list[bytes] | None:
    """Splits a batch body into its length-prefixed records, or returns None if the lengths do not add up."""
    offset = 0
    size = len(body)
    unpack = _LENGTH.unpack_from
    records = []
    while offset + _LENGTH.size <= size:
        begin = offset + _LENGTH.size
        offset = begin + unpack(body, offset)[0]
        records.append(bytes(body[begin:offset]))
    return records if offset == size else None
