"""Run files: sorted records in checksummed blocks, in segments of one partition and one run each.

A map task writes one run file, however often its memory is full: each spill adds a run, with a segment for each
partition that has records in it. A merge of too many runs writes more run files. ``docs/reference/formats/runfile.md``
has a worked example.

Grammar, all integers little-endian::

    file     := head (block+ index?)* footer trailer
    head     := "mrcrun" version:u16 kind:u64
    version  := 3 | 4 (adds kinds 4 to 6; each segment of another kind than 4 and 5 ends with an index)
              | 5 (kind 3 without indexes; as in version 4, a sum may be stored as its limbs)
              | 6 | 7 (kind 2, without and with indexes, whose values may be counted ones: mrcore.kernels.python.groups)
                version 2 has no kind 3, and is read, too
    kind     := 0 (values are sums) | 1 (values are postings) | 2 (values are byte strings)
              | 3 (values are states of aggregates) | 4 (unsorted sums) | 5 (unsorted lines) | 6 (buckets)
    block    := raw_size:u64 stored_size:u64 check:u64 stored
                stored is LZ4-compressed when stored_size < raw_size, else as it is;
                check is XXH3-64 of the two sizes and of stored. A block has about 64 KiB of records
                (csrc/shuffle/mr_record.h); one of over 4 MiB is never compressed
    index    := block size:u64
                the block is not compressed, and has size bytes. Its records of kind 0 describe the first block of the
                segment and every nth later one, 2,048 at most: the first key, truncated to 256 bytes, and the offset in
                the segment. It counts towards the segment's size, but not towards records, raw_bytes or block_max
    footer   := segment*, by partition, those of one partition in the order of their runs
    segment  := partition:u64 offset:u64 size:u64 records:u64 raw_bytes:u64 block_max:u64 check:u64
                its blocks, then its index, fill [offset, offset + size); raw_bytes is the sum of raw_size, and
                block_max the largest; check is XXH3-64 of the six numbers
    trailer  := footer_offset:u64 segments:u64 partitions:u64 check:u64 "mrcend" version
                check is XXH3-64 of the head and of the three numbers

The blocks of kinds 4 and 5 hold chunks of records, which ascend only by key range (``csrc/shuffle/mr_distribute.h``).
Those of kind 6 hold chunks that ascend by a lower bound of their keys (``csrc/shuffle/mr_buckets.h``).

Kind 2 serves Python functions. The values of a key may span consecutive records: a new record starts at 16 KiB, so a
group of any size is read block by block. Combined values stay in one record. Merges are stable, the lower run first,
and never join records. Kind 2 also carries elements between stages, and unmerged output. A value is then about 32 KiB
of encoded elements or lines of text, under the key of its group, or under an empty key without a shuffle. Such a file
has one partition, or one for each task that reads it (at most 16 for ``from_items``).

Invariants: the records of a sorted segment ascend by the bytes of their keys. No key occurs twice, except in kind 2,
where the records of a key are in the order of its values. A block holds whole records, at least one. There are only
segments between head and footer. Readers check every length against the file's size before they use it. They find the
segments of their partition by bisection, so a file of many partitions costs each of them only a few reads.
"""

from __future__ import annotations

import contextlib
import os
import struct
from bisect import bisect_left

import lz4.block
from xxhash import xxh3_64, xxh3_64_intdigest

from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError, shown
from mrcore.kernels.shuffle.merge import decode
from mrcore.kernels.system.process import start_writeback
from mrcore.storage.filesystem.files import (
    WRITEBACK_BYTES,
    is_sync_due,
    open_apart,
    read_error,
    read_fully,
    reading,
    sync_output,
    write_error,
    writing,
)
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.run_footer import CHECK, PLACES, SEGMENT, SEGMENT_SIZE, Segment, encode_footer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from io import BufferedWriter
    from types import TracebackType

    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.storage.intermediate.run_index import RunIndexer

BLOCK_SIZE = 64 << 10  # intended raw bytes of a block; LZ4's window is as large
VERSION = 3
VERSION_INDEXED = 4
VERSION_STATES = 5
VERSION_ONES = 6
VERSION_ONES_INDEXED = 7
READABLE = (2, 3, 4, 5, 6, 7)
KINDS = ("sum", "posting", "values", "states", "unsorted sum", "unsorted lines", "buckets")  # numbered from 0
UNSORTED = KINDS[4:6]
LZ4_ACCELERATION = 8  # on sorted words 970 MB/s and 80 % of the size, against 460 MB/s and 62 % at 1
LZ4_RAW_MAX = 4 << 20  # a larger block is one giant record, whose compressed copy would need as much memory
LZ4_WORTH = 0.75  # compress to this share or less: packing costs more than a third more bytes in the page cache
TRY_EVERY = 16  # so many blocks after one that compressed badly are stored as they are

_HEAD = struct.Struct("<6sHQ")
_SIZES = struct.Struct("<QQ")
_TRAILER = struct.Struct("<QQQQ6sH")
BLOCK_HEAD = _SIZES.size + CHECK.size
RECORD_MIN = 2  # bytes of a record: an empty key's length, and a value
_LZ4_RATIO_MAX = 255  # of the LZ4 block format: a length byte stands for at most 255 bytes
_WRITE_BUFFER = 128 << 10


class Extent(NamedTuple):
    """Consecutive blocks of a segment: bytes ``[start, stop)`` of the file.

    Only the blocks before ``second`` may have keys below the range, and only those from ``last`` on keys above it.
    """

    start: int
    second: int  # of its index entries; ``stop`` if it has only one
    last: int
    stop: int


def buffer_size(segment: Segment) -> int:
    """Returns the bytes of a buffer for :meth:`RunReader.blocks`, or 0 if the segment is compressed and needs none."""
    return segment.block_max + BLOCK_HEAD if segment.size > segment.raw_bytes else 0


def block_head(raw_size: int, stored: memoryview | bytes) -> bytes:
    """Returns what stands before the stored bytes of a block."""
    sizes = _SIZES.pack(raw_size, len(stored))
    check = xxh3_64(sizes)
    check.update(stored)
    return sizes + CHECK.pack(check.intdigest())


class RunWriter:
    """Writes a run file; a context manager.

    The file is synced on a clean exit and removed on an error.

    Args:
        partitions: how many there are; those without a segment are empty.
        kind: one of :data:`KINDS`.
        disk: the budget from which the bytes of the file are taken.
        samples, seed: with samples, the segments get indexes; see
            :class:`mrcore.storage.intermediate.run_index.RunIndexer`.
        compress: whether to try LZ4 on the blocks.
        counted_ones: whether a value may stand for several values 1.
    """

    def __init__(
        self,
        path: bytes,
        partitions: int,
        *,
        kind: str = "sum",
        sync: bool = True,
        disk: DiskBudget | None = None,
        samples: int = 0,
        seed: int = 0,
        compress: bool = True,
        counted_ones: bool = False,
    ) -> None:
        self._indexer: RunIndexer | None = None
        samples = max(samples, kind == "buckets")  # this kind always has indexes
        if samples:
            from mrcore.storage.intermediate import run_index

            self._indexer = run_index.RunIndexer(samples, seed, is_sum=kind == "sum")
        self.path = path
        self.partitions = partitions
        self._sync = sync
        self._disk = disk
        self._compress = compress
        self._check = xxh3_64()
        self._skip = 0  # how many blocks to store without a try at compression
        self._segments: list[Segment] = []
        self.size = 0
        self._at = 0
        self._taken = 0
        self._sent = 0
        # numbers of the run that was begun
        self._start = 0
        self._raw = 0
        self._largest = 0
        with writing(path):
            file = open(path, "xb", _WRITE_BUFFER, opener=open_apart)  # noqa: SIM115 - closed in __exit__
            self._file: BufferedWriter = file  # type: ignore[assignment]  # known for a literal buffer size only
        try:
            plain = VERSION_STATES if kind == "states" else VERSION
            version = VERSION_INDEXED if samples or kind in UNSORTED else plain
            if counted_ones:
                version = VERSION_ONES_INDEXED if samples else VERSION_ONES
            self._head = _HEAD.pack(b"mrcrun", version, KINDS.index(kind))
            self._write(self._head)
        except BaseException:
            self.abandon()
            raise

    def _write(self, data: bytes | memoryview) -> None:
        self._at += len(data)
        if self._disk is not None and self._at > self._taken:
            self._taken += self._disk.take(self._at - self._taken, self.path)
        try:
            self._file.write(data)
        except OSError as error:
            raise write_error(self.path, error) from error
        self._check.update(data)
        if self._sync and self._at - self._sent >= WRITEBACK_BYTES and is_sync_due():
            # What the buffer still holds is sent with the next piece.
            start_writeback(self._file.fileno(), self._sent, self._at - self._sent - _WRITE_BUFFER)
            self._sent = self._at - _WRITE_BUFFER

    def segment(self, partition: int, blocks: Iterable[memoryview | bytes], count: Callable[[], int]) -> None:
        """Adds a run of a partition. ``count`` is called after the last block and returns the number of records."""
        self.begin()
        for block in blocks:
            if len(block):
                self.block(block)
        self.end(partition, count())

    def begin(self) -> None:
        """Begins a run of a partition, whose blocks are then given to :meth:`block`."""
        self._start = self._at
        self._raw = 0
        self._largest = 0

    def end(self, partition: int, records: int) -> None:
        """Ends the run that was begun. Its blocks held this number of records."""
        if self._raw:
            if self._indexer is not None:
                index = self._indexer.end(partition)
                self._store(len(index), index)
                self._write(CHECK.pack(BLOCK_HEAD + len(index)))
            size = self._at - self._start
            self._segments.append(Segment(partition, self._start, size, records, self._raw, self._largest))

    def block(self, block: memoryview | bytes) -> None:
        """Writes a block of the run that was begun: whole records, at least one."""
        if self._indexer is not None:
            self._indexer.add(block, self._at - self._start)
        self._raw += len(block)
        self._largest = max(self._largest, len(block))
        stored: bytes | memoryview = block
        if self._skip:
            self._skip -= 1
        elif self._compress and len(block) <= LZ4_RAW_MAX:
            packed = lz4.block.compress(block, mode="fast", acceleration=LZ4_ACCELERATION, store_size=False)
            if len(packed) < LZ4_WORTH * len(block):
                stored = packed
            elif 4 * len(block) >= BLOCK_SIZE:  # a small block says nothing about others
                self._skip = TRY_EVERY
        self._store(len(block), stored)

    def _store(self, raw_size: int, stored: memoryview | bytes) -> None:
        self._write(block_head(raw_size, stored))
        self._write(stored)

    @property
    def check(self) -> str:
        """XXH3-64 of all written bytes, as 16 hexadecimal digits."""
        return self._check.hexdigest()

    @property
    def segments(self) -> int:
        """How many segments were written: one for each run and partition."""
        return len(self._segments)

    @property
    def records(self) -> int:
        """How many records all segments have."""
        return sum(segment.records for segment in self._segments)

    @property
    def raw_bytes(self) -> int:
        """How many bytes all blocks have before they are compressed."""
        return sum(segment.raw_bytes for segment in self._segments)

    @property
    def samples(self) -> tuple[tuple[int, bytes, int], ...] | None:
        """See :attr:`mrcore.storage.intermediate.run_index.RunIndexer.samples`; None if none were requested."""
        return None if self._indexer is None else self._indexer.samples

    def _finish(self) -> None:
        segments = sorted(self._segments, key=lambda segment: segment.partition)
        self._write(encode_footer(self._head, segments, self.partitions, self._at))
        self._file.flush()
        if self._sync:
            sync_output(self._file.fileno())
        self.size = self._at
        if self._disk is not None:
            self._disk.give(self._taken - self._at)
            self._taken = self._at  # if closing fails, abandon() gives back the rest

    def __enter__(self) -> RunWriter:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            if kind is None:
                with writing(self.path):
                    self._finish()
                    self._file.close()
                return
        except BaseException:
            self.abandon()
            raise
        self.abandon()

    def abandon(self) -> None:
        """Removes the file, which is not complete."""
        try:
            self._file.close()
        except OSError:
            self._file.raw.close()  # what could not be flushed is not wanted any more
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.path)
        if self._disk is not None:
            self._disk.give(self._taken)


class RunReader:
    """Reads a run file and checks its owner and all that it says about itself; a context manager that closes it.

    Attributes:
        head: the first bytes of the file, up to the first block.
        size, version, kind, partitions: of the file.
        segment_count: how many segments it has, over all partitions.

    Raises:
        CorruptionError: the file is not as it was written. The error names file and byte.
        InputError: the file cannot be opened or read.
    """

    def __init__(self, path: bytes, *, own: bool = True) -> None:  # own: its content may be unpickled, which runs it
        self.path = path
        with reading(path):
            self._fd = open_own_file(path) if own else open_apart(path, os.O_RDONLY)
        try:
            with reading(path):
                self.size = os.fstat(self._fd).st_size
                self._read_head()
                self._read_trailer()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Closes the file."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def fileno(self) -> int:
        """Returns the descriptor of the file."""
        return self._fd

    def __enter__(self) -> RunReader:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _read_head(self) -> None:
        head = os.pread(self._fd, _HEAD.size, 0)
        if head[:6] != b"mrcrun" or len(head) < 8:
            raise self.corrupt(0, "not a run file")
        self.version = struct.unpack_from("<H", head, 6)[0]
        if self.version not in READABLE:
            raise self.corrupt(6, f"version {self.version}, but this release reads versions 2 to 7")
        if self.size < _HEAD.size + _TRAILER.size or len(head) < _HEAD.size:
            raise self.corrupt(self.size, "the file ends inside its trailer")
        self.head = head
        kind = _HEAD.unpack(head)[2]
        if kind >= {2: 3, 3: 4, 5: 4, 6: 3, 7: 3}.get(self.version, len(KINDS)):
            raise self.corrupt(8, f"values of an unknown kind {kind}")
        self.kind = KINDS[kind]
        self._is_indexed = self.version in (VERSION_INDEXED, VERSION_ONES_INDEXED) and self.kind not in UNSORTED

    def _read_trailer(self) -> None:
        at = self.size - _TRAILER.size
        trailer = os.pread(self._fd, _TRAILER.size, at)
        if len(trailer) < _TRAILER.size:
            raise self.corrupt(at, "the file was truncated while it was read")
        self._footer, self.segment_count, self.partitions, check, magic, version = _TRAILER.unpack(trailer)
        if magic != b"mrcend" or version != self.version:
            raise self.corrupt(at, "no trailer: the file is cut off")
        if xxh3_64_intdigest(self.head + trailer[: PLACES.size]) != check:
            raise self.corrupt(at, "header and trailer fail their checksum")
        if not _HEAD.size <= self._footer <= at or self.segment_count * SEGMENT_SIZE != at - self._footer:
            raise self.corrupt(at, "the trailer points outside the file")

    def corrupt(self, at: int, what: str) -> CorruptionError:
        """Returns the error for damage in this file."""
        return CorruptionError(f"corrupt run file: {shown(self.path)}, byte {at}: {what}")

    def segment(self, index: int) -> Segment:
        """Returns the segment at a position of the footer."""
        at = self._footer + index * SEGMENT_SIZE
        entry = self._read(at, SEGMENT_SIZE)
        if (
            len(entry) < SEGMENT_SIZE
            or xxh3_64_intdigest(entry[: SEGMENT.size]) != CHECK.unpack_from(entry, SEGMENT.size)[0]
        ):
            raise self.corrupt(at, "a segment's entry fails its checksum")
        found = Segment(*SEGMENT.unpack_from(entry))
        if found.offset < _HEAD.size or found.offset + found.size > self._footer or found.partition >= self.partitions:
            raise self.corrupt(at, "a segment lies outside the file")
        if not (
            0 < found.block_max <= found.raw_bytes <= found.size * _LZ4_RATIO_MAX
            and 0 < found.records <= found.raw_bytes // RECORD_MIN
        ):
            raise self.corrupt(at, "a segment declares sizes that it cannot hold")
        return found

    def segments(self, partition: int) -> list[Segment]:
        """Returns the runs of a partition, in the order in which they were written."""
        low = bisect_left(range(self.segment_count), partition, key=lambda index: self.segment(index).partition)
        found: list[Segment] = []
        while low < self.segment_count and (segment := self.segment(low)).partition == partition:
            if found and segment.offset < found[-1].offset + found[-1].size:
                raise self.corrupt(self._footer + low * SEGMENT_SIZE, "a segment overlaps another one")
            found.append(segment)
            low += 1
        return found

    def check_footer(self) -> list[Segment]:
        """Checks order, gaps and overlaps of the segments, which a partition's reader cannot see; returns them all."""
        found = [self.segment(index) for index in range(self.segment_count)]
        for index in range(1, len(found)):
            if found[index].partition < found[index - 1].partition:
                raise self.corrupt(self._footer + index * SEGMENT_SIZE, "the segments are out of order")
        end = _HEAD.size
        for segment in sorted(found, key=lambda segment: segment.offset):
            if segment.offset != end:
                raise self.corrupt(end, "a gap or an overlap between two segments")
            end += segment.size
        if end != self._footer:
            raise self.corrupt(end, "bytes that belong to no segment")
        return found

    def find_blocks(self, segment: Segment, start: bytes, stop: bytes | None) -> Extent | None:
        """Returns the blocks of an indexed segment that may have keys in ``[start, stop)``; None if none can.

        Args:
            start, stop: no longer than the keys of an index; None: there is no upper bound.
        """
        if not self._is_indexed:
            raise self.corrupt(6, f"version {self.version} has no indexes, which a range of keys needs")
        end = self._blocks_end(segment)
        data = self._read(end, segment.offset + segment.size - CHECK.size - end)
        stored = memoryview(data)[BLOCK_HEAD:]
        index = decode(self._unpack(data[:BLOCK_HEAD], stored, len(stored), end)) if stored else []
        if not index or index[0][1]:
            raise self.corrupt(end, "an index lacks the first block of its segment")
        first = max(0, bisect_left(index, (start,)) - 1)
        behind = len(index) if stop is None else bisect_left(index, (stop,))
        if behind <= first:
            return None
        entries = first, first + 1, behind - 1, behind
        found = Extent(*[segment.offset + index[at][1] if at < len(index) else end for at in entries])
        is_ordered = found.start <= found.last < found.stop and found.start < found.second <= found.stop
        if not (is_ordered and segment.offset <= found.start and found.stop <= end):
            raise self.corrupt(end, "an index points outside its segment")
        return found

    def _blocks_end(self, segment: Segment) -> int:
        """Returns the offset behind the last block of records in a segment."""
        end = segment.offset + segment.size
        if not self._is_indexed:
            return end
        size = int.from_bytes(self._read(end - CHECK.size, CHECK.size), "little")
        if not BLOCK_HEAD < size < segment.size - CHECK.size:
            raise self.corrupt(end - CHECK.size, "an index does not fit into its segment")
        return end - CHECK.size - size

    def blocks(
        self, segment: Segment, between: tuple[int, int] | None = None, buffer: memoryview | None = None
    ) -> Iterator[bytes | memoryview]:
        """Yields the blocks of a segment, or those between two offsets of an extent, checked and decompressed.

        It holds none while it reads the next.

        Args:
            buffer: of :func:`buffer_size` bytes. Blocks are read into it, so each may overwrite the one before.
        """
        at, end = between or (segment.offset, self._blocks_end(segment))
        left = segment.raw_bytes
        largest = 0
        head = self._read(at, min(BLOCK_HEAD, end - at))
        while at < end:
            if len(head) < BLOCK_HEAD:
                raise self.corrupt(at, "the segment ends inside a block")
            raw_size, stored_size = self._check_sizes(head, at, end, segment.block_max)
            body = at + BLOCK_HEAD
            # Reading the head of the next block as well saves a system call for each block.
            size = min(stored_size + BLOCK_HEAD, end - body)
            data = self._read_into(buffer[:size], body) if buffer else self._read(body, size)
            if len(data) < stored_size:
                raise self.corrupt(at, "the file ends inside a block")
            block = self._unpack(head, memoryview(data)[:stored_size], raw_size, at)
            head = bytes(data[stored_size:])
            at = body + stored_size
            left = left - raw_size
            largest = max(largest, raw_size)
            del data
            yield block
            del block
        if between is None and (left or largest != segment.block_max):
            raise self.corrupt(end, "the segment's sizes do not match its blocks")

    def block_sizes(self, segment: Segment, between: tuple[int, int] | None = None) -> Iterator[tuple[int, int, int]]:
        """Yields offset, raw bytes and stored bytes of the blocks that :meth:`blocks` would, without reading them."""
        at, end = between or (segment.offset, self._blocks_end(segment))
        while at < end:
            head = self._read(at, min(BLOCK_HEAD, end - at))
            if len(head) < BLOCK_HEAD:
                raise self.corrupt(at, "the segment ends inside a block")
            raw_size, stored_size = self._check_sizes(head, at, end, segment.block_max)
            yield at, raw_size, stored_size
            at += BLOCK_HEAD + stored_size

    def _read(self, at: int, size: int) -> bytes:
        try:  # a context manager would take as long as the system call
            return read_fully(self._fd, size, at)
        except OSError as error:
            raise read_error(self.path, error) from error

    def _read_into(self, buffer: memoryview, at: int) -> memoryview:
        """Fills a buffer, and returns it; at the end of the file, only the part that was read."""
        filled = 0
        try:
            while filled < len(buffer) and (count := os.preadv(self._fd, [buffer[filled:]], at + filled)):
                filled += count
        except OSError as error:
            raise read_error(self.path, error) from error
        return buffer[:filled]

    def _check_sizes(self, head: bytes, at: int, end: int, block_max: int) -> tuple[int, int]:
        raw_size, stored_size = _SIZES.unpack_from(head)
        if stored_size > end - at - BLOCK_HEAD or stored_size > raw_size:
            raise self.corrupt(at, "a block is larger than its segment")
        compressed = stored_size < raw_size
        most = min(stored_size * _LZ4_RATIO_MAX, LZ4_RAW_MAX) if compressed else raw_size
        if not 0 < raw_size <= min(block_max, most):
            raise self.corrupt(at, "a block declares more than it can hold")
        return raw_size, stored_size

    def _unpack(self, head: bytes, stored: memoryview, raw_size: int, at: int) -> bytes | memoryview:
        check = xxh3_64(head[: _SIZES.size])
        check.update(stored)
        if check.intdigest() != CHECK.unpack_from(head, _SIZES.size)[0]:
            raise self.corrupt(at, "a block fails its checksum")
        if len(stored) == raw_size:
            return stored
        try:
            block: bytes = lz4.block.decompress(stored, uncompressed_size=raw_size)
        except lz4.block.LZ4BlockError as error:
            raise self.corrupt(at, f"a block does not decompress ({error})") from error
        if len(block) != raw_size:
            raise self.corrupt(at, "a block decompresses to the wrong size")
        return block
