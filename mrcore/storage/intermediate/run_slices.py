"""Presents one partition or key range of a run file as a run file of its own, a *slice*, for a remote reducer.

A slice has the header of the original file, the unchanged segments of one partition, and a new footer and trailer. So a
server sends most of it straight from the page cache, and a reader checks it like any other run file. The partition
count and the partition's number are preserved::

    slice := head segment-of-the-partition* footer trailer      see mrcore.storage.intermediate.runfile

In the slice of a key range, a segment has only the blocks of that range, and a new index. Its boundary blocks are
trimmed to the range: with many tasks, a range is smaller than a block, and each byte would otherwise be sent several
times. The records in the other blocks are not counted, so the record count in the footer is an upper bound.

A worker keeps a slice under the name of the whole file and an ``@``: see :func:`mrcore.engine.environment.slice_name`.
"""

from __future__ import annotations

from typing import TypeAlias

import lz4.block

from mrcore.base.tuples import NamedTuple
from mrcore.kernels.shuffle.merge import chunks_in_range, encode_record, find_key, key_at
from mrcore.storage.intermediate.run_footer import CHECK, Segment, encode_footer
from mrcore.storage.intermediate.run_index import KEY_BYTES_MAX
from mrcore.storage.intermediate.runfile import BLOCK_HEAD, LZ4_ACCELERATION, RECORD_MIN, block_head

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.runfile import Extent, RunReader

Piece: TypeAlias = bytes | tuple[int, int]
"""A part of a slice: either literal bytes, or the offset and size of a range of the run file."""
Keys: TypeAlias = tuple[bytes, bytes | None]
"""A key range: the inclusive lower bound, and the exclusive upper bound or None if there is none."""

CUT_BLOCK_MAX = 1 << 20  # a larger block is mostly one record, and is sent untrimmed
CUT_BYTES_MAX = 4 << 20  # the limit on the trimmed blocks that a server keeps in memory for one slice


class RunSlice(NamedTuple):
    """A slice of a run file.

    Attributes:
        head, tail: the header, and the new footer and trailer.
        ranges: the pieces between them, in order. Only the slice of a key range has literal bytes there.
    """

    head: bytes
    ranges: tuple[Piece, ...]
    tail: bytes

    @property
    def size(self) -> int:
        """The size of the slice in bytes."""
        return len(self.head) + sum(map(_size_of, self.ranges)) + len(self.tail)


def slice_of(reader: RunReader, partition: int, keys: Keys | None = None) -> RunSlice:
    """Describes a smaller run file that has only one partition, or one key range of it, to send to a reducer.

    The result consists of byte ranges of the original file and of new bytes. It may have no records.

    Without ``keys``, only the footer is read.

    Raises:
        CorruptionError: the file is corrupt.
    """
    pieces: list[Piece] = []
    segments: list[Segment] = []
    offset = len(reader.head)
    room = CUT_BYTES_MAX
    for segment in reader.segments(partition):
        content: list[Piece] = [(segment.offset, segment.size)]
        if keys is not None:
            trimmed = _TrimmedSegment(reader, segment, keys, room)
            if not trimmed.raw_bytes:
                continue
            content, segment = trimmed.finish()
            room = trimmed.room
        for piece in content:
            _append(pieces, piece)
        segments.append(segment._replace(offset=offset))
        offset += segment.size
    return RunSlice(reader.head, tuple(pieces), encode_footer(reader.head, segments, reader.partitions, offset))


def _size_of(piece: Piece) -> int:
    return len(piece) if isinstance(piece, bytes) else piece[1]


def _append(pieces: list[Piece], piece: Piece) -> None:
    """Appends literal bytes or an (offset, size) range of the file. A range is merged with an adjacent last one."""
    last = pieces[-1] if pieces else b""
    if isinstance(last, tuple) and isinstance(piece, tuple) and sum(last) == piece[0]:
        pieces[-1] = last[0], last[1] + piece[1]
    else:
        pieces.append(piece)


class _TrimmedSegment:
    """The blocks of a segment, trimmed to a key range.

    Attributes:
        raw_bytes: their total uncompressed size, which is 0 if the segment has no records in the range.
        room: the remaining number of bytes that trimmed blocks may take in memory.
    """

    def __init__(self, reader: RunReader, segment: Segment, keys: Keys, room: int) -> None:
        self._reader = reader
        self._segment = segment
        self._start, self._stop = keys
        self.room = room
        self.raw_bytes = 0
        self._pieces: list[Piece] = []
        self._size = 0
        self._block_max = 0
        self._index = [encode_record(b"", 0)]
        self._is_tail_exact = True  # whether no block has a key above the range
        if (extent := reader.find_blocks(segment, *keys)) is not None:
            self._add_blocks(extent)

    def _add_blocks(self, extent: Extent) -> None:
        """Adds the blocks that may overlap the key range.

        Blocks at either boundary are trimmed to the range while the memory budget allows.
        """
        for offset, raw_size, stored_size in self._reader.block_sizes(self._segment, (extent.start, extent.stop)):
            may_be_above = self._stop is not None and offset >= extent.last
            is_boundary = may_be_above or (bool(self._start) and offset < extent.second)
            size = BLOCK_HEAD + stored_size
            if is_boundary and raw_size <= CUT_BLOCK_MAX and self.room > 0:
                (block,) = self._reader.blocks(self._segment, (offset, offset + size))
                self._add_trimmed(memoryview(block), is_compressed=stored_size < raw_size)
            else:
                self._is_tail_exact &= not may_be_above
                self._add((offset, size), raw_size)

    def _add_trimmed(self, block: memoryview, *, is_compressed: bool) -> None:
        """Adds the records of a block that are in the key range, as a new block in memory."""
        records: bytes | memoryview
        is_sum = self._reader.kind == "sum"
        if self._reader.kind == "buckets":
            records = chunks_in_range(block, self._start, self._stop)
        else:
            records = block[find_key(block, self._start, is_sum) :]
            records = records if self._stop is None else records[: find_key(records, self._stop, is_sum)]
        if not records:
            return
        stored = bytes(records)
        if is_compressed:
            compressed = lz4.block.compress(stored, mode="fast", acceleration=LZ4_ACCELERATION, store_size=False)
            stored = min(stored, compressed, key=len)
        first_key = key_at(records, 0, KEY_BYTES_MAX, is_sum)
        if self._size and self._is_tail_exact and first_key >= self._start:
            # A reader checks for keys above the range only from the last index entry onward.
            self._index[1:] = [encode_record(first_key, self._size)]
        self.room -= len(stored)
        self._add(block_head(len(records), stored) + stored, len(records))

    def _add(self, piece: Piece, raw_size: int) -> None:
        self._pieces.append(piece)
        self._size += _size_of(piece)
        self.raw_bytes += raw_size
        self._block_max = max(self._block_max, raw_size)

    def finish(self) -> tuple[list[Piece], Segment]:
        """Returns the blocks with their index, and the entry for the footer."""
        entries = b"".join(self._index)
        index = block_head(len(entries), entries) + entries + CHECK.pack(BLOCK_HEAD + len(entries))
        records_max = min(self._segment.records, self.raw_bytes // RECORD_MIN)
        size = self._size + len(index)
        entry = Segment(self._segment.partition, 0, size, records_max, self.raw_bytes, self._block_max)
        return [*self._pieces, index], entry
