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
    open_above_stdio,
    read_error,
    read_fully,
    reading,
    sync_output,
    write_error,
    writing,
)
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.run_footer import CHECK, SEGMENT, SEGMENT_SIZE, TRAILER_FIELDS, Segment, encode_footer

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
LZ4_ACCELERATION = 8  # on sorted words: 970 MB/s and 80 % of the size, versus 460 MB/s and 62 % at 1
LZ4_RAW_MAX = 4 << 20  # a larger block is one giant record, whose compressed copy would need as much memory
# A block is stored compressed only if it shrinks below this fraction. For a smaller gain, compression costs more than
# the extra bytes (at most a third more) in the page cache.
LZ4_SIZE_FRACTION_MAX = 0.75
TRY_EVERY = 16  # the number of blocks stored uncompressed after a block that compressed badly

_HEAD = struct.Struct("<6sHQ")
_SIZES = struct.Struct("<QQ")
_TRAILER = struct.Struct("<QQQQ6sH")
BLOCK_HEAD = _SIZES.size + CHECK.size
RECORD_MIN = 2  # the size of the smallest record: an empty key's length, and a value
_LZ4_RATIO_MAX = 255  # in the LZ4 block format, a length byte expands to at most 255 bytes
_WRITE_BUFFER = 128 << 10


class Extent(NamedTuple):
    """The consecutive blocks of a segment that may overlap a key range: bytes ``[start, stop)`` of the file.

    Only the blocks before ``second`` may have keys below the range, and only the blocks at or after ``last`` may have
    keys above it.
    """

    start: int
    second: int  # the offset of its second indexed block, or ``stop`` if it has only one
    last: int
    stop: int


def buffer_size(segment: Segment) -> int:
    """Returns the buffer size for :meth:`RunReader.blocks`, or 0 if the segment is compressed and needs no buffer."""
    return segment.block_max + BLOCK_HEAD if segment.size > segment.raw_bytes else 0


def block_head(raw_size: int, stored: memoryview | bytes) -> bytes:
    """Returns the header of a block: its raw size, stored size and checksum."""
    sizes = _SIZES.pack(raw_size, len(stored))
    check = xxh3_64(sizes)
    check.update(stored)
    return sizes + CHECK.pack(check.intdigest())


class RunWriter:
    """Writes a run file; a context manager.

    The file is synced on a clean exit and removed on an error.

    Args:
        partitions: the number of partitions. A partition without a segment is empty.
        kind: one of :data:`KINDS`.
        disk: the disk budget that the file counts against.
        samples, seed: if ``samples`` is nonzero, keys are sampled and the segments get indexes; see
            :class:`mrcore.storage.intermediate.run_index.RunIndexer`.
        compress: whether to try LZ4 on the blocks.
        counted_ones: whether repetitions of the value 1 may be stored as a count.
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
        self._skip = 0  # blocks left to store without trying compression
        self._segments: list[Segment] = []
        self.size = 0
        self._offset = 0
        self._reserved_bytes = 0
        self._writeback_offset = 0
        # The start offset, raw size and largest raw block size of the current segment.
        self._start = 0
        self._raw = 0
        self._largest = 0
        with writing(path):
            file = open(path, "xb", _WRITE_BUFFER, opener=open_above_stdio)  # noqa: SIM115 - closed in __exit__
            self._file: BufferedWriter = file  # type: ignore[assignment]  # known for a literal buffer size only
        try:
            unindexed_version = VERSION_STATES if kind == "states" else VERSION
            version = VERSION_INDEXED if samples or kind in UNSORTED else unindexed_version
            if counted_ones:
                version = VERSION_ONES_INDEXED if samples else VERSION_ONES
            self._head = _HEAD.pack(b"mrcrun", version, KINDS.index(kind))
            self._write(self._head)
        except BaseException:
            self.abandon()
            raise

    def _write(self, data: bytes | memoryview) -> None:
        """Appends bytes, reserving disk budget, updating the checksum and starting writeback as needed."""
        self._offset += len(data)
        if self._disk is not None and self._offset > self._reserved_bytes:
            self._reserved_bytes += self._disk.take(self._offset - self._reserved_bytes, self.path)
        try:
            self._file.write(data)
        except OSError as error:
            raise write_error(self.path, error) from error
        self._check.update(data)
        if self._sync and self._offset - self._writeback_offset >= WRITEBACK_BYTES and is_sync_due():
            # Bytes that may still be in the write buffer are left for the next writeback.
            start_writeback(
                self._file.fileno(), self._writeback_offset, self._offset - self._writeback_offset - _WRITE_BUFFER
            )
            self._writeback_offset = self._offset - _WRITE_BUFFER

    def segment(self, partition: int, blocks: Iterable[memoryview | bytes], count: Callable[[], int]) -> None:
        """Adds a run of a partition. ``count`` is called after the last block and returns the number of records."""
        self.begin()
        for block in blocks:
            if len(block):
                self.block(block)
        self.end(partition, count())

    def begin(self) -> None:
        """Begins a run of a partition, whose blocks are then given to :meth:`block`."""
        self._start = self._offset
        self._raw = 0
        self._largest = 0

    def end(self, partition: int, records: int) -> None:
        """Ends the current run, whose blocks hold ``records`` records. An empty run leaves no segment."""
        if self._raw:
            if self._indexer is not None:
                index = self._indexer.end(partition)
                self._store(len(index), index)
                self._write(CHECK.pack(BLOCK_HEAD + len(index)))
            size = self._offset - self._start
            self._segments.append(Segment(partition, self._start, size, records, self._raw, self._largest))

    def block(self, block: memoryview | bytes) -> None:
        """Writes a block of the current run. The block must consist of one or more whole records."""
        if self._indexer is not None:
            self._indexer.add(block, self._offset - self._start)
        self._raw += len(block)
        self._largest = max(self._largest, len(block))
        stored: bytes | memoryview = block
        if self._skip:
            self._skip -= 1
        elif self._compress and len(block) <= LZ4_RAW_MAX:
            compressed = lz4.block.compress(block, mode="fast", acceleration=LZ4_ACCELERATION, store_size=False)
            if len(compressed) < LZ4_SIZE_FRACTION_MAX * len(block):
                stored = compressed
            elif 4 * len(block) >= BLOCK_SIZE:  # a small block does not predict how well others compress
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
        """The number of segments written: one for each run and partition."""
        return len(self._segments)

    @property
    def records(self) -> int:
        """The total number of records in all segments."""
        return sum(segment.records for segment in self._segments)

    @property
    def raw_bytes(self) -> int:
        """The total uncompressed size of all blocks."""
        return sum(segment.raw_bytes for segment in self._segments)

    @property
    def samples(self) -> tuple[tuple[int, bytes, int], ...] | None:
        """The partition, key and represented bytes of each sampled key, or None if no samples were requested."""
        return None if self._indexer is None else self._indexer.samples

    def _finish(self) -> None:
        """Writes the footer, syncs the file if requested, and releases the unused disk reservation."""
        segments = sorted(self._segments, key=lambda segment: segment.partition)
        self._write(encode_footer(self._head, segments, self.partitions, self._offset))
        self._file.flush()
        if self._sync:
            sync_output(self._file.fileno())
        self.size = self._offset
        if self._disk is not None:
            self._disk.give(self._reserved_bytes - self._offset)
            self._reserved_bytes = self._offset  # if closing fails, abandon() releases the rest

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
        """Removes the incomplete file and releases its disk reservation."""
        try:
            self._file.close()
        except OSError:
            self._file.raw.close()  # discard the bytes that could not be flushed
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.path)
        if self._disk is not None:
            self._disk.give(self._reserved_bytes)


class RunReader:
    """Reads a run file, validating its metadata and checksums; a context manager that closes it.

    Args:
        own: whether to reject a file of another user. The content may be unpickled, which can run code.

    Attributes:
        head: the header of the file, up to the first block.
        size, version, kind, partitions: the file's size in bytes, format version, kind of values and partition count.
        segment_count: the number of segments in all partitions.

    Raises:
        CorruptionError: the file is corrupt. The message names the file and the byte offset.
        InputError: the file cannot be opened or read.
    """

    def __init__(self, path: bytes, *, own: bool = True) -> None:
        self.path = path
        with reading(path):
            self._fd = open_own_file(path) if own else open_above_stdio(path, os.O_RDONLY)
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
            raise self.corrupt(6, f"the file has format version {self.version}, but this release reads versions 2 to 7")
        if self.size < _HEAD.size + _TRAILER.size or len(head) < _HEAD.size:
            raise self.corrupt(self.size, "the file ends inside its trailer")
        self.head = head
        kind = _HEAD.unpack(head)[2]
        # The dict has the number of kinds that each version allows.
        if kind >= {2: 3, 3: 4, 5: 4, 6: 3, 7: 3}.get(self.version, len(KINDS)):
            raise self.corrupt(8, f"the header declares values of an unknown kind {kind}")
        self.kind = KINDS[kind]
        self._is_indexed = self.version in (VERSION_INDEXED, VERSION_ONES_INDEXED) and self.kind not in UNSORTED

    def _read_trailer(self) -> None:
        offset = self.size - _TRAILER.size
        trailer = os.pread(self._fd, _TRAILER.size, offset)
        if len(trailer) < _TRAILER.size:
            raise self.corrupt(offset, "the file was truncated while it was read")
        self._footer, self.segment_count, self.partitions, check, magic, version = _TRAILER.unpack(trailer)
        if magic != b"mrcend" or version != self.version:
            raise self.corrupt(offset, "the trailer is missing, so the file is truncated")
        if xxh3_64_intdigest(self.head + trailer[: TRAILER_FIELDS.size]) != check:
            raise self.corrupt(offset, "header and trailer fail their checksum")
        if not _HEAD.size <= self._footer <= offset or self.segment_count * SEGMENT_SIZE != offset - self._footer:
            raise self.corrupt(offset, "the trailer points outside the file")

    def corrupt(self, offset: int, problem: str) -> CorruptionError:
        """Returns the error for corruption at a byte offset of this file."""
        return CorruptionError(f"corrupt run file: {shown(self.path)}, byte {offset}: {problem}")

    def segment(self, index: int) -> Segment:
        """Returns the validated footer entry at ``index``."""
        offset = self._footer + index * SEGMENT_SIZE
        entry = self._read(offset, SEGMENT_SIZE)
        if (
            len(entry) < SEGMENT_SIZE
            or xxh3_64_intdigest(entry[: SEGMENT.size]) != CHECK.unpack_from(entry, SEGMENT.size)[0]
        ):
            raise self.corrupt(offset, "a segment's entry fails its checksum")
        segment = Segment(*SEGMENT.unpack_from(entry))
        if (
            segment.offset < _HEAD.size
            or segment.offset + segment.size > self._footer
            or segment.partition >= self.partitions
        ):
            raise self.corrupt(offset, "a segment lies outside the file")
        if not (
            0 < segment.block_max <= segment.raw_bytes <= segment.size * _LZ4_RATIO_MAX
            and 0 < segment.records <= segment.raw_bytes // RECORD_MIN
        ):
            raise self.corrupt(offset, "a segment's declared sizes and record count are inconsistent")
        return segment

    def segments(self, partition: int) -> list[Segment]:
        """Returns the runs of a partition, in the order in which they were written."""
        low = bisect_left(range(self.segment_count), partition, key=lambda index: self.segment(index).partition)
        runs: list[Segment] = []
        while low < self.segment_count and (segment := self.segment(low)).partition == partition:
            if runs and segment.offset < runs[-1].offset + runs[-1].size:
                raise self.corrupt(self._footer + low * SEGMENT_SIZE, "a segment overlaps another one")
            runs.append(segment)
            low += 1
        return runs

    def check_footer(self) -> list[Segment]:
        """Returns all segments, after checking for disorder, gaps and overlaps, which reading one partition misses."""
        segments = [self.segment(index) for index in range(self.segment_count)]
        for index in range(1, len(segments)):
            if segments[index].partition < segments[index - 1].partition:
                raise self.corrupt(self._footer + index * SEGMENT_SIZE, "the segments are out of order")
        end = _HEAD.size
        for segment in sorted(segments, key=lambda segment: segment.offset):
            if segment.offset != end:
                raise self.corrupt(end, "there is a gap or an overlap between two segments")
            end += segment.size
        if end != self._footer:
            raise self.corrupt(end, "the file has bytes that belong to no segment")
        return segments

    def find_blocks(self, segment: Segment, start: bytes, stop: bytes | None) -> Extent | None:
        """Returns the blocks of an indexed segment that may have keys in ``[start, stop)``; None if none can.

        Args:
            start, stop: keys no longer than the truncated keys of an index. ``stop`` is None for no upper bound.
        """
        if not self._is_indexed:
            raise self.corrupt(
                6, f"reading a key range needs an index, but format version {self.version} has no indexes"
            )
        end = self._blocks_end(segment)
        data = self._read(end, segment.offset + segment.size - CHECK.size - end)
        stored = memoryview(data)[BLOCK_HEAD:]
        index = decode(self._unpack(data[:BLOCK_HEAD], stored, len(stored), end)) if stored else []
        if not index or index[0][1]:
            raise self.corrupt(end, "an index lacks the first block of its segment")
        first = max(0, bisect_left(index, (start,)) - 1)
        after_last = len(index) if stop is None else bisect_left(index, (stop,))
        if after_last <= first:
            return None
        entries = first, first + 1, after_last - 1, after_last
        extent = Extent(*[segment.offset + index[entry][1] if entry < len(index) else end for entry in entries])
        is_ordered = extent.start <= extent.last < extent.stop and extent.start < extent.second <= extent.stop
        if not (is_ordered and segment.offset <= extent.start and extent.stop <= end):
            raise self.corrupt(end, "an index points outside its segment")
        return extent

    def _blocks_end(self, segment: Segment) -> int:
        """Returns the offset after the last block of records in a segment."""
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
        """Yields the verified, decompressed blocks of a segment, or only those between two offsets of an extent.

        The generator releases each block before it reads the next.

        Args:
            buffer: a buffer of :func:`buffer_size` bytes to read into. Each block may then overwrite the previous one.
        """
        offset, end = between or (segment.offset, self._blocks_end(segment))
        remaining_raw_bytes = segment.raw_bytes
        largest = 0
        head = self._read(offset, min(BLOCK_HEAD, end - offset))
        while offset < end:
            if len(head) < BLOCK_HEAD:
                raise self.corrupt(offset, "the segment ends inside a block")
            raw_size, stored_size = self._check_sizes(head, offset, end, segment.block_max)
            body_offset = offset + BLOCK_HEAD
            # Reading the head of the next block as well saves a system call for each block.
            size = min(stored_size + BLOCK_HEAD, end - body_offset)
            data = self._read_into(buffer[:size], body_offset) if buffer else self._read(body_offset, size)
            if len(data) < stored_size:
                raise self.corrupt(offset, "the file ends inside a block")
            block = self._unpack(head, memoryview(data)[:stored_size], raw_size, offset)
            head = bytes(data[stored_size:])
            offset = body_offset + stored_size
            remaining_raw_bytes = remaining_raw_bytes - raw_size
            largest = max(largest, raw_size)
            del data
            yield block
            del block
        if between is None and (remaining_raw_bytes or largest != segment.block_max):
            raise self.corrupt(end, "the segment's sizes do not match its blocks")

    def block_sizes(self, segment: Segment, between: tuple[int, int] | None = None) -> Iterator[tuple[int, int, int]]:
        """Yields the offset, raw size and stored size of each block, reading only the block headers."""
        offset, end = between or (segment.offset, self._blocks_end(segment))
        while offset < end:
            head = self._read(offset, min(BLOCK_HEAD, end - offset))
            if len(head) < BLOCK_HEAD:
                raise self.corrupt(offset, "the segment ends inside a block")
            raw_size, stored_size = self._check_sizes(head, offset, end, segment.block_max)
            yield offset, raw_size, stored_size
            offset += BLOCK_HEAD + stored_size

    def _read(self, offset: int, size: int) -> bytes:
        try:  # a context manager would take as long as the system call
            return read_fully(self._fd, size, offset)
        except OSError as error:
            raise read_error(self.path, error) from error

    def _read_into(self, buffer: memoryview, offset: int) -> memoryview:
        """Fills a buffer, and returns it; at the end of the file, only the part that was read."""
        filled = 0
        try:
            while filled < len(buffer) and (count := os.preadv(self._fd, [buffer[filled:]], offset + filled)):
                filled += count
        except OSError as error:
            raise read_error(self.path, error) from error
        return buffer[:filled]

    def _check_sizes(self, head: bytes, offset: int, end: int, block_max: int) -> tuple[int, int]:
        """Returns the raw and stored sizes from a block header, after checking that they fit the segment."""
        raw_size, stored_size = _SIZES.unpack_from(head)
        if stored_size > end - offset - BLOCK_HEAD or stored_size > raw_size:
            raise self.corrupt(offset, "a block is larger than its segment")
        compressed = stored_size < raw_size
        raw_size_max = min(stored_size * _LZ4_RATIO_MAX, LZ4_RAW_MAX) if compressed else raw_size
        if not 0 < raw_size <= min(block_max, raw_size_max):
            raise self.corrupt(offset, f"a block declares an impossible uncompressed size of {raw_size:,} bytes")
        return raw_size, stored_size

    def _unpack(self, head: bytes, stored: memoryview, raw_size: int, offset: int) -> bytes | memoryview:
        """Verifies a block's checksum and returns its decompressed bytes."""
        check = xxh3_64(head[: _SIZES.size])
        check.update(stored)
        if check.intdigest() != CHECK.unpack_from(head, _SIZES.size)[0]:
            raise self.corrupt(offset, "a block fails its checksum")
        if len(stored) == raw_size:
            return stored
        try:
            block: bytes = lz4.block.decompress(stored, uncompressed_size=raw_size)
        except lz4.block.LZ4BlockError as error:
            raise self.corrupt(offset, f"a block does not decompress ({error})") from error
        if len(block) != raw_size:
            raise self.corrupt(offset, "a block decompresses to the wrong size")
        return block
