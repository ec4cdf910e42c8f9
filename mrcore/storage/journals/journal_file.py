"""The format of journal files: encodes batches, reads them back, and checks them.

:mod:`mrcore.storage.journals.journal` writes the files, and :mod:`mrcore.storage.journals.journal_replay` decides what
the end of a file means. ``docs/reference/formats/journal.md`` has a worked example.

Grammar, all integers little-endian::

    file    := head batch+
    head    := "mrcjnl" version:u16 generation:u64 salt:u64 seed:u64
               seed is XXH3-64 of the 24 bytes before it, and the seed of the checks of all batches
    batch   := "mrcbatch" offset:u64 sequence:u64 records:u64 size:u64 body:u64 durable:u64 check:u64 record*
               offset is where the batch begins, sequence the number of its first record, size the bytes
               of its records, and durable the offset up to which the file was durable when the batch was written;
               body is XXH3-64 of the records, and its seed the check of the batch before, or of the first one the
               file's seed; check is XXH3-64 of the 56 bytes before it
    record  := length:u32 bytes

The first batch holds the snapshot, or nothing. Records are numbered from 0 through all generations; a snapshot has no
number, and its batch has that of the first record which it does not cover.

**What lay on the same blocks before never passes for a part of the file.** Another journal or generation has another
seed. Batches of this file that were dropped after a loss of power, though sound, follow another batch than the one that
took their place, so ``body`` is wrong. A batch has one checksum, and its records have none of their own, because sound
records of a torn batch that was there before could otherwise pass for the new ones with the same numbers.

**Version 1** had no ``durable``: each batch was written when all before it was durable. The seed of each ``body`` was
the file's, and a snapshot had a number like a record.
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

CORRUPT = "corrupt journal"  # with which the error for a damaged one begins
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
    """The head of a file."""

    version: int
    generation: int
    salt: int
    seed: int  # of the checks of all batches


class Position(NamedTuple):
    """Where a batch begins, and what it follows."""

    seed: int  # of the file
    offset: int
    sequence: int  # the number of its first record; -1: any, for the first batch
    previous: int  # the check of the batch before; the file's seed, for the first batch


class BatchHead(NamedTuple):
    """The head of a batch, see the module's docstring."""

    offset: int
    sequence: int
    records: int
    size: int
    body: int
    durable: int
    check: int


class BadBatchError(Exception):
    """A batch is not as it was written. ``at`` is the byte, and ``what`` says what is wrong."""

    def __init__(self, at: int, what: str) -> None:
        self.at = at
        self.what = what


def corrupt(path: bytes, at: int, what: str) -> CorruptionError:
    """Returns the error for a damaged journal."""
    return CorruptionError(f"{CORRUPT}: {shown(path)}, byte {at}: {what}")


def encode_head(generation: int, salt: int) -> tuple[bytes, Head]:
    """Returns the head of a new file. Its first batch begins at :func:`first_position`."""
    numbers = _HEAD.pack(b"mrcjnl", VERSION, generation, salt)
    seed = xxh3_64_intdigest(numbers)
    return numbers + _CHECK.pack(seed), Head(VERSION, generation, salt, seed)


def encode_batch(position: Position, durable: int, records: Sequence[bytes]) -> tuple[list[bytes], Position]:
    """Returns the bytes of a batch in pieces, and the position behind it.

    Args:
        position: where it begins.
        durable: the offset up to which the file is durable.
        records: what it holds.
    """
    pieces = [piece for record in records for piece in (_LENGTH.pack(len(record)), record)]
    if len(records) > 1:  # several are small; a single one may be a large snapshot, which is not copied
        pieces = [b"".join(pieces)]
    body = xxh3_64(seed=position.previous)
    for piece in pieces:
        body.update(piece)
    seed, offset, sequence, _ = position
    size = sum(map(len, pieces))
    numbers = _BATCHES[VERSION].pack(MARK, offset, sequence, len(records), size, body.intdigest(), durable)
    check = xxh3_64_intdigest(numbers, seed)
    end = offset + len(numbers) + _CHECK.size + size
    return [numbers + _CHECK.pack(check), *pieces], Position(seed, end, sequence + len(records), check)


def first_position(head: Head, sequence: int = -1) -> Position:
    """Returns where the first batch of a file begins."""
    return Position(head.seed, HEAD_SIZE, sequence, head.seed)


def skip_snapshot(position: Position) -> Position:
    """Returns the position behind a first batch that holds a snapshot, which has no number."""
    return position._replace(sequence=position.sequence - 1)


def decode_head(data: bytes, path: bytes) -> Head:
    """Returns the head of a file, of which ``data`` is the beginning.

    Raises:
        CorruptionError: the file is no journal, is damaged, or has a version that is not known.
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
    """Returns the head of a batch, with which ``data`` begins; None if it is not sound."""
    layout = _BATCHES[head.version]
    if len(data) < layout.size + _CHECK.size or data[: len(MARK)] != MARK:
        return None
    check = _CHECK.unpack_from(data, layout.size)[0]
    if xxh3_64_intdigest(data[: layout.size], head.seed) != check:
        return None
    _, offset, sequence, records, size, body, *durable = layout.unpack_from(data)
    return BatchHead(offset, sequence, records, size, body, durable[0] if durable else offset, check)


class BatchReader:
    """Reads the batches of a file one after the other, and checks them. An ``OSError`` of the file passes through.

    Args:
        file: the journal.
        path: its path, for messages.
        head: its head.
        position: where the first of the batches begins.
        stop: where the last one ends. Nothing behind it is read, because somebody may be writing there.

    Attributes:
        position: where the next batch begins.
        durable: the offset up to which the file was durable when the last of them was written.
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
        """Yields the records of each batch that is left. Errors are those of :meth:`read`."""
        while self.position.offset < self._stop:
            yield self.read()

    def read(self) -> list[bytes]:
        """Returns the records of the next batch.

        Raises:
            BadBatchError: the batch is not as it was written.
            CorruptionError: it is, but its numbers are wrong.
        """
        seed, at, sequence, previous = self.position
        found = decode_batch_head(self._take(at, self._head_size), self._head)
        if found is None or found.offset != at:
            raise BadBatchError(at, "no valid batch starts here")
        start = at + self._head_size
        end = start + found.size
        if end > self._stop:
            raise BadBatchError(at, "the file ends inside a batch")
        body = self._take(start, found.size)
        if xxh3_64_intdigest(body, previous) != found.body:
            raise BadBatchError(at, "a batch fails its checksum")
        # From here on the bytes are those that were written.
        if sequence not in (-1, found.sequence):
            raise corrupt(self._path, at, f"a batch starts with record {found.sequence}, expected {sequence}")
        if found.durable > at:
            raise corrupt(self._path, at, "a batch is marked durable before it was written")
        records = _decode_records(body)
        if records is None or len(records) != found.records:
            raise corrupt(self._path, start, "the records of a batch do not fill it")
        chained = found.check if self._head.version > 1 else seed
        self.position = Position(seed, end, found.sequence + found.records, chained)
        self.durable = found.durable
        return records

    def _take(self, at: int, size: int) -> memoryview:
        """Returns bytes of the file, fewer only where it ends. It reads the file forward, in large pieces."""
        begin = at - self._window_at
        if begin < 0 or begin + size > len(self._window):
            wanted = min(max(size, _READ_BYTES), self._stop - at)
            self._window = memoryview(self._file.read(at, wanted))
            self._window_at = at
            begin = 0
        return self._window[begin : begin + size]


def _decode_records(body: memoryview) -> list[bytes] | None:
    """Returns the records of a batch; None if they do not fill it."""
    at = 0
    size = len(body)
    unpack = _LENGTH.unpack_from
    records = []
    while at + _LENGTH.size <= size:
        begin = at + _LENGTH.size
        at = begin + unpack(body, at)[0]
        records.append(bytes(body[begin:at]))
    return records if at == size else None
