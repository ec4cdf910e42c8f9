"""The partitioner: appends the output of a map task to buckets by key range (``csrc/shuffle/mr_distribute.h``).

It is the map side of the distribution shuffle. Its runs are not sorted: reduce tasks sort them, a bucket at a time
(:mod:`mrcore.engine.shuffle.bucket_sorting`).

Call ``feed`` and ``take`` until ``full`` is set, then read the ``blocks`` of each partition, then call ``clear``.

These alternatives were measured, and are no faster: prefetching the target chunk for words as is done for lines, and
prefetching lines while they are copied instead of while they are scanned.

A sorted line is copied seven times: to its chunk, to a block, into and out of the page cache, to its bucket, to the
output buffer, and to the output's page cache. These copies, their checksums and fresh pages take most of a sort's time.
Saving more of them needs runs in shared memory, which neither a resumed job nor another machine could read.
"""
from libc.string cimport memchr, memset

from mrcore.kernels.base._c cimport uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.line_key cimport LineKeys
from mrcore.kernels.shuffle.combiner cimport CountTable

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef extern from "shuffle/mr_record.h" nogil:
    uint8_t *mr_varint_put(uint8_t *out, uint64_t value)

cdef enum:
    CHUNKS_PER_BUCKET = 4     # chunks are sized to allow this many, so that partly filled chunks waste little memory
    CHUNK_MIN = 64            # chunk sizes are multiples of this many bytes
    POOL_MIN = 64 << 10       # minimum size of the pool from which all chunks are allocated
    POOL_MAX = 1 << 30  # the maximum bytes in the pool of chunks that hold the buckets' records
    SCRATCH_BYTES = 64 << 10  # size of the buffer for the records of a batch of lines, unless one record needs more
    BLOCK_MIN = 64 << 10      # minimum size of the buffer for an output block
    BLOCK_MAX = 256 << 10     # each block costs the writer and the reader a few Python calls

cdef struct feed_call:
    _c.mr_distributor *native
    _c.mr_line_feed *lines  # NULL if the text is split into tokens instead of lines
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    size_t consumed


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    """Distributes the lines or tokens of a ``feed_call``. This is a callback for ``guard_call``."""
    cdef feed_call *call = <feed_call *>context
    if call.lines != NULL:
        return _c.mr_distribute_lines(call.native, call.lines, call.text, call.size, call.final, &call.consumed)
    return _c.mr_distribute_tokens(call.native, call.tokenize, call.text, call.size, call.final, call.lower,
                                   &call.consumed)


cdef _c.mr_status find_line_end(void *context) noexcept nogil:
    """Sets ``consumed`` of a ``feed_call`` to the offset after the first line terminator, or to the text's size."""
    cdef feed_call *call = <feed_call *>context
    cdef const uint8_t *end = <const uint8_t *>memchr(call.text, call.lines.format.order.terminator, call.size)
    call.consumed = call.size if end == NULL else end + 1 - call.text
    return _c.MR_OK


cdef bytes with_prefix(bytes record, size_t key_size, bytes prefix):
    """Returns a copy of an encoded record with ``prefix`` prepended to its key."""
    cdef uint8_t[10] length
    cdef size_t key_start = mr_varint_put(length, key_size) - &length[0]
    cdef size_t length_size = mr_varint_put(length, len(prefix) + key_size) - &length[0]
    return b"".join([(<char *>length)[:length_size], prefix, memoryview(record)[key_start:]])


cdef class Distributor:
    """Distributes counted tokens, or the lines of a sort, to in-memory buckets.

    Each bucket is a linked list of chunks, which are allocated from one pool.

    Args:
        bytes_max: the memory budget. For a record that is larger than the pool, the pool is temporarily enlarged.
        buckets: a :class:`mrcore.engine.spec.Buckets`.
        tokenizer, lower: how the text is split into tokens, and whether ``A-Z`` is folded to lower case.
        lines: if given, the text is split into lines, which have these sort keys.
        line_max: the maximum size of a line's record in bytes.

    Attributes:
        full: whether the last call of ``feed`` or ``take`` stopped because the pool was full.
        long_size: normally 0. If ``feed`` stopped at a long token, which a ``CountTable`` must count instead, a lower
            bound on the token's size. If it stopped at a line whose record exceeds ``line_max``, the record's size.
        records, text_bytes: the number of records and the total size of the lines in the partition that ``blocks`` read
            last.
    """

    cdef _c.mr_distributor native
    cdef _c.mr_line_feed lines
    cdef _c.mr_table_cursor table_cursor  # where take() continues in a table that did not fit
    cdef LineKeys keys
    cdef Pages pool, index, scratch
    cdef tuple splitters, range_starts
    cdef bytearray out
    cdef size_t pool_bytes, block_bytes, line_max, peak_used
    cdef uint64_t base
    cdef int tokenizer
    cdef bint lower, is_begun
    cdef readonly bint full
    cdef readonly size_t long_size
    cdef readonly uint64_t records, text_bytes

    def __init__(self, size_t bytes_max, buckets, *, str tokenizer="whitespace", bint lower=False, LineKeys lines=None,
                 size_t line_max=POOL_MAX):
        guard_install()
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        self.keys = lines
        self.set_buckets(buckets)
        cdef size_t bucket_count = self.native.hashed * (self.native.splitters.count + 1)
        self.block_bytes = min(max(bytes_max // 256, <size_t>BLOCK_MIN), <size_t>BLOCK_MAX)
        cdef size_t overhead = self.index.size + SCRATCH_BYTES + self.block_bytes
        self.pool_bytes = max(POOL_MIN, min(bytes_max - min(overhead, bytes_max), buckets.run_bytes, POOL_MAX))
        self.native.chunk_bytes = min(
            max(self.pool_bytes // bucket_count // CHUNKS_PER_BUCKET // CHUNK_MIN, 1) * CHUNK_MIN,
            <size_t>_c.MR_CHUNK_MAX,
        )
        self.line_max = min(line_max, <size_t>2 * POOL_MAX)
        if lines is not None:
            self.lines.format = _c.mr_line_format(&lines.order, lines.has_last_resort, lines.reverse)
        self.release()

    cdef void set_buckets(self, buckets) except *:
        """Validates a bucket specification, allocates the buckets' chunk lists, and indexes the splitters."""
        cdef size_t i
        cdef size_t count = buckets.hash_ranges - 1 if buckets.hash_ranges else len(buckets.splitters)
        cdef size_t hash_partitions = buckets.hashed
        cdef bytes key
        self.splitters = tuple(buckets.splitters)
        # Within each hash partition, output partition i has the key ranges [range_starts[i], range_starts[i + 1]).
        self.range_starts = (0, *buckets.cuts, count + 1)
        positions = buckets.positions or ((0, 0),) * len(self.splitters)
        boundaries = list(zip(self.splitters, positions, strict=True))
        if boundaries != sorted(boundaries) or list(self.range_starts) != sorted(self.range_starts):
            raise ValueError("the splitter keys and the partition boundaries of the buckets must ascend")
        if not (0 < hash_partitions < 1 << 16 and count < 1 << 16):
            raise ValueError(
                f"too many or too few buckets: got {hash_partitions} partitions (1 to 65,535 allowed) of {count + 1} "
                "key ranges each (at most 65,536 allowed)"
            )
        if buckets.hash_ranges and (self.splitters or hash_partitions > 1 or self.keys is not None):
            raise ValueError(
                "hash ranges cannot be combined with splitters, hash partitions or the lines of a sort"
            )
        cdef size_t chains = hash_partitions * (count + 1)
        cdef size_t words = _c.MR_SPLITTER_LEVELS * count
        # One allocation holds the chunk lists, their tails, the splitters and the three arrays that index them.
        self.index = Pages(chains * (sizeof(_c.mr_chain) + sizeof(_c.mr_chain_tail)) + count * sizeof(_c.mr_splitter)
                           + words * sizeof(_c.mr_splitter_word) + (count + _c.MR_SPLITTER_PAD) * sizeof(uint64_t)
                           + _c.MR_SPLITTER_TABLE * sizeof(uint16_t))
        self.native.hashed = hash_partitions
        self.native.chains = <_c.mr_chain *>self.index.address
        self.native.tails = <_c.mr_chain_tail *>(self.native.chains + chains)
        self.native.splitters.count = count
        if buckets.hash_ranges:
            self.native.splitters.keys = NULL
            return
        cdef _c.mr_splitter *splitters = <_c.mr_splitter *>(self.native.tails + chains)
        for i in range(count):
            key = self.splitters[i]
            splitters[i] = _c.mr_splitter(key, len(key), positions[i][0], positions[i][1])
        self.native.splitters.keys = splitters
        self.native.splitters.words = <_c.mr_splitter_word *>(splitters + count)
        self.native.splitters.top = <uint64_t *>(self.native.splitters.words + words)
        self.native.splitters.below = <uint16_t *>(self.native.splitters.top + count + _c.MR_SPLITTER_PAD)
        _c.mr_splitters_index(&self.native.splitters)

    cdef void set_pool(self, size_t size) except *:
        """Replaces the chunk pool with one of ``size`` bytes, freeing the old pool first."""
        self.pool = None
        self.pool = Pages(size + _c.MR_DISTRIBUTE_SLACK)
        self.native.pool = <uint8_t *>self.pool.address
        self.native.room = size

    cdef void set_scratch(self, size_t size) except *:
        """Replaces the scratch buffer for line records with one of ``size`` bytes, freeing the old buffer first."""
        self.scratch = None
        self.scratch = Pages(size)
        self.lines.scratch = <uint8_t *>self.scratch.address
        self.lines.room = size

    @property
    def partitions(self):
        """The number of partitions."""
        return self.native.hashed * (len(self.range_starts) - 1)

    @property
    def tokens(self):
        """The number of tokens or lines that were fed since the last ``clear``."""
        return self.native.tokens

    @property
    def empty(self):
        """Whether all buckets are empty."""
        return not self.native.used

    @property
    def memory_bytes(self):
        """The peak memory use in bytes since the last ``release``."""
        return max(self.peak_used, self.native.used) + self.index.size + self.scratch.size + len(self.out)

    def locate(self, uint64_t document, uint64_t base):
        """Records the origin of the data that is fed next: input number ``document``, from byte offset ``base`` on."""
        self.lines.document = document
        self.base = base

    def align(self, const uint8_t[::1] data, size_t start):
        """Returns the first offset at or after ``start`` at which a line begins, or else the size of the data.

        Raises:
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        if self.keys is None:
            raise ValueError("align() needs a distributor of lines, but this one splits text into tokens")
        if not 0 < start < <size_t>data.shape[0]:
            return min(start, <size_t>data.shape[0])
        cdef feed_call call = feed_call(NULL, &self.lines, NULL, &data[start - 1], data.shape[0] - start + 1, 0, 0, 0)
        if guard_call(find_line_end, &call, call.text, call.size) == _c.MR_FAULT:
            raise TruncatedError
        return start - 1 + call.consumed

    cdef bint grow_for_record(self) except -1:
        """Enlarges the scratch buffer or the empty pool if a single record did not fit. Returns whether to retry."""
        if self.native.long_size:
            if self.keys is None or self.native.long_size > self.line_max:
                return False
            self.set_scratch(self.native.long_size)
        elif self.native.used:
            return False
        else:
            self.set_pool(self.native.wanted)
        return True

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Adds the tokens or lines that end in ``data[start:stop]``, and returns the offset to continue from.

        If it stops early, it sets :attr:`full` or :attr:`long_size`.

        Raises:
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef feed_call call
        cdef _c.mr_status status = _c.MR_OK
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        self.native.long_size = 0
        while start < stop:
            self.lines.offset = self.base + start
            call = feed_call(&self.native, NULL, dispatch().tokenize[self.tokenizer], &data[start], stop - start, final,
                             self.lower, 0)
            if self.keys is not None:
                call.lines = &self.lines
            with nogil:
                status = guard_call(run_feed, &call, call.text, call.size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            start += call.consumed
            if status == _c.MR_OK or not self.grow_for_record():
                break
        self.long_size = self.native.long_size
        self.full = status == _c.MR_NEED_ROOM and not self.long_size
        return start

    def take(self, CountTable table not None, *, bint long_only=False):
        """Adds the keys of a table with their counts, or with ``long_only`` only its long keys.

        If :attr:`full` is set afterwards, drain and clear the distributor, and repeat the call to add the rest.
        """
        cdef _c.mr_status status
        if long_only:
            self.table_cursor.part = _c.MR_PART_LONG
        self.native.long_size = 0
        while True:
            with nogil:
                status = _c.mr_distribute_table(&self.native, &table.table, &self.table_cursor)
            if status == _c.MR_OK or not self.grow_for_record():
                break
        self.full = status == _c.MR_NEED_ROOM
        if not self.full:
            memset(&self.table_cursor, 0, sizeof(_c.mr_table_cursor))

    def block_of(self, bytes key not None, bytes record not None):
        """Returns the partition of ``key``, and a block that contains only its encoded ``record``."""
        cdef _c.mr_splitter search_key = _c.mr_splitter(key, len(key), 0, 0)
        cdef uint64_t prefix
        if self.native.splitters.keys == NULL:  # hash ranges: must match add_with_hash_prefix() in mr_distribute.c
            prefix = _c.mr_hash_xxh3(key, len(key), 0) >> 32
            key_range = prefix * (self.native.splitters.count + 1) >> 32
            record = with_prefix(record, len(key), int(prefix).to_bytes(4, "big"))
        else:
            key_range = _c.mr_splitters_find(&self.native.splitters, &search_key)
        range_partition = sum([first <= key_range for first in self.range_starts]) - 1
        header = int(key_range).to_bytes(4, "little") + len(record).to_bytes(4, "little")
        cdef uint64_t hash_partition = _c.mr_hash_xxh3(key, len(key), 0) % self.native.hashed
        return hash_partition * (len(self.range_starts) - 1) + range_partition, header + record

    def begin_run(self):
        """Starts a run of all buffered records.

        Returns False if there are none, or if their run was already started.
        """
        has_new_run = self.native.used and not self.is_begun
        self.is_begun = True
        return bool(has_new_run)

    def blocks(self, uint32_t partition):
        """Drains a partition, and yields its blocks. Each is a view of one buffer, which the next block overwrites."""
        cdef size_t size
        cdef size_t needed = 0
        cdef size_t capacity = self.block_bytes
        cdef uint32_t bucket, stop, i
        cdef uint8_t *out
        if partition >= self.partitions:
            raise IndexError(f"partition {partition} of {self.partitions} is out of range")
        hash_partition, range_partition = divmod(partition, len(self.range_starts) - 1)
        bucket = hash_partition * (self.native.splitters.count + 1) + self.range_starts[range_partition]
        stop = hash_partition * (self.native.splitters.count + 1) + self.range_starts[range_partition + 1]
        self.records = 0
        self.text_bytes = 0
        for i in range(bucket, stop):
            self.records += self.native.chains[i].records + self.native.tails[i].records
            self.text_bytes += self.native.chains[i].text_bytes
        while bucket < stop:
            if <size_t>len(self.out) < capacity:
                self.out = bytearray(capacity)
            out = self.out
            with nogil:
                size = _c.mr_distribute_block(&self.native, &bucket, stop, out, capacity, &needed)
            capacity = self.block_bytes if size else needed
            if size:
                yield memoryview(self.out)[:size]

    def clear(self):
        """Empties all buckets. Keeps the buffers, unless one was enlarged for a large record."""
        self.peak_used = min(max(self.peak_used, self.native.used), self.pool_bytes)
        self.full = False
        self.is_begun = False
        _c.mr_distribute_clear(&self.native)
        if self.native.room != self.pool_bytes or self.lines.room != SCRATCH_BYTES or len(self.out) != self.block_bytes:
            self.release()

    def release(self):
        """Returns the memory of the records to the operating system. The buckets must be empty."""
        if self.native.used:
            raise ValueError("cannot release memory while the buckets hold records: call clear() first")
        self.out = bytearray(self.block_bytes)
        self.peak_used = 0
        self.set_scratch(SCRATCH_BYTES)
        self.set_pool(self.pool_bytes)
