"""Slices: a partition of a run file, or a key range of it, as a run file of its own, for a reduce task elsewhere.

A slice has the head of the whole file, the segments of one partition as they are there, and a new footer and trailer.
So a server sends most of it straight from the page cache, and a reader checks it like any other run file. The number of
partitions and that of the partition itself stay the same::

    slice := head segment-of-the-partition* footer trailer      see mrcore.storage.intermediate.runfile

In the slice of a key range, a segment has only the blocks of that range, and a new index. The blocks at its ends are
cut to the range: with many tasks, a range is smaller than a block, and each byte would be sent several times. Nobody
has counted the records of the other blocks, so the footer has an upper bound.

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
"""Bytes that are in no file, or the offset and the size of a range of the run file."""
Keys: TypeAlias = tuple[bytes, bytes | None]
"""The first key of a range, and the first one behind it; None: there is no upper bound."""

CUT_BLOCK_MAX = 1 << 20  # a larger block is mostly one record, and is sent as it is
CUT_BYTES_MAX = 4 << 20  # of cut blocks, which a server holds for one slice


class RunSlice(NamedTuple):
    """A slice of a run file.

    Attributes:
        head, tail: bytes that are not in the file.
        ranges: the pieces between them, in their order. Only a key range has bytes of its own there.
    """

    head: bytes
    ranges: tuple[Piece, ...]
    tail: bytes

    @property
    def size(self) -> int:
        """Bytes of the slice."""
        return len(self.head) + sum(map(_size_of, self.ranges)) + len(self.tail)


def slice_of(reader: RunReader, partition: int, keys: Keys | None = None) -> RunSlice:
    """Returns the slice of a partition, which may have no segments. Without a range, it reads only the footer.

    Raises:
        CorruptionError: the file is damaged.
    """
    pieces: list[Piece] = []
    segments: list[Segment] = []
    at = len(reader.head)
    room = CUT_BYTES_MAX
    for segment in reader.segments(partition):
        content: list[Piece] = [(segment.offset, segment.size)]
        if keys is not None:
            cut = _CutSegment(reader, segment, keys, room)
            if not cut.raw_bytes:
                continue
            content, segment = cut.finish()
            room = cut.room
        for piece in content:
            _append(pieces, piece)
        segments.append(segment._replace(offset=at))
        at += segment.size
    return RunSlice(reader.head, tuple(pieces), encode_footer(reader.head, segments, reader.partitions, at))


def _size_of(piece: Piece) -> int:
    return len(piece) if isinstance(piece, bytes) else piece[1]


def _append(pieces: list[Piece], piece: Piece) -> None:
    last = pieces[-1] if pieces else b""
    if isinstance(last, tuple) and isinstance(piece, tuple) and sum(last) == piece[0]:
        pieces[-1] = last[0], last[1] + piece[1]
    else:
        pieces.append(piece)


class _CutSegment:
    """The blocks of a segment that are in a key range.

    Attributes:
        raw_bytes: of all of them; 0: the range has no records here.
        room: how many bytes of cut blocks may still be made.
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
        for at, raw_size, stored_size in self._reader.block_sizes(self._segment, (extent.start, extent.stop)):
            may_be_above = self._stop is not None and at >= extent.last
            is_at_end = may_be_above or (bool(self._start) and at < extent.second)
            size = BLOCK_HEAD + stored_size
            if is_at_end and raw_size <= CUT_BLOCK_MAX and self.room > 0:
                (block,) = self._reader.blocks(self._segment, (at, at + size))
                self._add_cut(memoryview(block), is_compressed=stored_size < raw_size)
            else:
                self._is_tail_exact &= not may_be_above
                self._add((at, size), raw_size)

    def _add_cut(self, block: memoryview, *, is_compressed: bool) -> None:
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
            packed = lz4.block.compress(stored, mode="fast", acceleration=LZ4_ACCELERATION, store_size=False)
            stored = min(stored, packed, key=len)
        first_key = key_at(records, 0, KEY_BYTES_MAX, is_sum)
        if self._size and self._is_tail_exact and first_key >= self._start:
            # A reader looks for keys above the range only from the last entry on.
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
