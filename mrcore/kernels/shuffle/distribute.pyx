"""The partitioner: appends the output of a map task to buckets by key range (``csrc/shuffle/mr_distribute.h``).

It is the map side of the distribution shuffle. Its runs are not sorted: reduce tasks sort them, a bucket at a time
(:mod:`mrcore.engine.shuffle.bucket_sorting`).

The order of calls: ``feed`` and ``take`` until it is ``full``; then the blocks of each partition; then ``clear``.

These alternatives were measured, and are no faster: prefetching the chunk of a word as that of a line is, and
prefetching lines while they are copied instead of while they are found.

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
    CHUNKS_A_BUCKET = 4       # at least, so that partly filled chunks take little of the pool
    CHUNK_MIN = 64
    POOL_MIN = 64 << 10
    POOL_MAX = 1 << 30
    SCRATCH_BYTES = 64 << 10  # for the records of a batch of lines, unless one needs more
    BLOCK_MIN = 64 << 10
    BLOCK_MAX = 256 << 10     # each block costs a few calls in Python, on both sides

cdef struct feed_call:
    _c.mr_distributor *to
    _c.mr_line_feed *lines  # NULL: the text is cut into tokens
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    size_t consumed


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    cdef feed_call *call = <feed_call *>context
    if call.lines != NULL:
        return _c.mr_distribute_lines(call.to, call.lines, call.text, call.size, call.final, &call.consumed)
    return _c.mr_distribute_tokens(call.to, call.tokenize, call.text, call.size, call.final, call.lower, &call.consumed)


cdef _c.mr_status find_end(void *context) noexcept nogil:
    cdef feed_call *call = <feed_call *>context
    cdef const uint8_t *end = <const uint8_t *>memchr(call.text, call.lines.format.order.terminator, call.size)
    call.consumed = call.size if end == NULL else end + 1 - call.text
    return _c.MR_OK


cdef bytes with_prefix(bytes record, size_t key_size, bytes prefix):
    """Returns a record whose key has a prefix."""
    cdef uint8_t[10] length
    cdef size_t key_start = mr_varint_put(length, key_size) - &length[0]
    cdef size_t length_size = mr_varint_put(length, len(prefix) + key_size) - &length[0]
    return b"".join([(<char *>length)[:length_size], prefix, memoryview(record)[key_start:]])


cdef class Distributor:
    """Counted tokens, or the lines of a sort, in buckets.

    Args:
        bytes_max: the memory that it may hold. A record that is larger than the pool gets one of its own size.
        buckets: a :class:`mrcore.engine.spec.Buckets`.
        tokenizer, lower: how fed text is cut into tokens, and whether ``A-Z`` is folded.
        lines: if given, fed text is lines, with these keys.
        line_max: the most bytes that the record of a line may need.

    Attributes:
        full: the last call of ``feed`` or ``take`` stopped because the pool has no room.
        long_size: ``feed`` stopped at a token of at least this size, which a table must count, or at a line whose
            record needs this size, which exceeds ``line_max``; else 0.
        records, text_bytes: of the partition whose blocks were taken last. The bytes are those of its lines.
    """

    cdef _c.mr_distributor to
    cdef _c.mr_line_feed lines
    cdef _c.mr_table_cursor taken  # where take() continues in a table that did not fit
    cdef LineKeys keys
    cdef Pages pool, index, scratch
    cdef tuple splitters, firsts
    cdef bytearray out
    cdef size_t pool_bytes, block_bytes, line_max, high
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
        cdef size_t count = self.to.hashed * (self.to.splitters.count + 1)
        self.block_bytes = min(max(bytes_max // 256, <size_t>BLOCK_MIN), <size_t>BLOCK_MAX)
        cdef size_t fixed = self.index.size + SCRATCH_BYTES + self.block_bytes
        self.pool_bytes = max(POOL_MIN, min(bytes_max - min(fixed, bytes_max), buckets.run_bytes, POOL_MAX))
        self.to.chunk_bytes = min(max(self.pool_bytes // count // CHUNKS_A_BUCKET // CHUNK_MIN, 1) * CHUNK_MIN,
                                  <size_t>_c.MR_CHUNK_MAX)
        self.line_max = min(line_max, <size_t>2 * POOL_MAX)
        if lines is not None:
            self.lines.format = _c.mr_line_format(&lines.order, lines.has_last_resort, lines.reverse)
        self.release()

    cdef void set_buckets(self, buckets) except *:
        cdef size_t i
        cdef size_t count = buckets.hash_ranges - 1 if buckets.hash_ranges else len(buckets.splitters)
        cdef size_t hashed = buckets.hashed
        cdef bytes key
        self.splitters = tuple(buckets.splitters)
        self.firsts = (0, *buckets.cuts, count + 1)
        positions = buckets.positions or ((0, 0),) * len(self.splitters)
        ordered = list(zip(self.splitters, positions, strict=True))
        if ordered != sorted(ordered) or list(self.firsts) != sorted(self.firsts):
            raise ValueError("splitters and cuts must ascend")
        if not (0 < hashed < 1 << 16 and count < 1 << 16):
            raise ValueError(f"too many or too few buckets: {hashed} partitions of {count + 1}")
        if buckets.hash_ranges and (self.splitters or hashed > 1 or self.keys is not None):
            raise ValueError("hash ranges exclude splitters, hash partitions and the lines of a sort")
        cdef size_t chains = hashed * (count + 1)
        cdef size_t words = _c.MR_SPLITTER_LEVELS * count
        self.index = Pages(chains * (sizeof(_c.mr_chain) + sizeof(_c.mr_chain_tail)) + count * sizeof(_c.mr_splitter)
                           + words * sizeof(_c.mr_splitter_word) + (count + _c.MR_SPLITTER_PAD) * sizeof(uint64_t)
                           + _c.MR_SPLITTER_TABLE * sizeof(uint16_t))
        self.to.hashed = hashed
        self.to.chains = <_c.mr_chain *>self.index.address
        self.to.tails = <_c.mr_chain_tail *>(self.to.chains + chains)
        self.to.splitters.count = count
        if buckets.hash_ranges:
            self.to.splitters.keys = NULL
            return
        cdef _c.mr_splitter *splitters = <_c.mr_splitter *>(self.to.tails + chains)
        for i in range(count):
            key = self.splitters[i]
            splitters[i] = _c.mr_splitter(key, len(key), positions[i][0], positions[i][1])
        self.to.splitters.keys = splitters
        self.to.splitters.words = <_c.mr_splitter_word *>(splitters + count)
        self.to.splitters.top = <uint64_t *>(self.to.splitters.words + words)
        self.to.splitters.below = <uint16_t *>(self.to.splitters.top + count + _c.MR_SPLITTER_PAD)
        _c.mr_splitters_index(&self.to.splitters)

    cdef void set_pool(self, size_t size) except *:
        self.pool = None
        self.pool = Pages(size + _c.MR_DISTRIBUTE_SLACK)
        self.to.pool = <uint8_t *>self.pool.address
        self.to.room = size

    cdef void set_scratch(self, size_t size) except *:
        self.scratch = None
        self.scratch = Pages(size)
        self.lines.scratch = <uint8_t *>self.scratch.address
        self.lines.room = size

    @property
    def partitions(self):
        """The number of partitions."""
        return self.to.hashed * (len(self.firsts) - 1)

    @property
    def tokens(self):
        """The number of tokens or lines that were fed since the last ``clear``."""
        return self.to.tokens

    @property
    def empty(self):
        """Whether it holds no record."""
        return not self.to.used

    @property
    def memory_bytes(self):
        """The most bytes that were in use since the memory was released."""
        return max(self.high, self.to.used) + self.index.size + self.scratch.size + len(self.out)

    def locate(self, uint64_t document, uint64_t base):
        """Says that the data fed next is of this input, and that its byte 0 is the input's byte ``base``."""
        self.lines.document = document
        self.base = base

    def align(self, const uint8_t[::1] data, size_t start):
        """Returns the first offset from ``start`` on at which a line begins, or the size of the data.

        Raises:
            TruncatedError: ``data`` is a mapping whose file became shorter.
        """
        if self.keys is None:
            raise ValueError("the text is not cut into lines")
        if not 0 < start < <size_t>data.shape[0]:
            return min(start, <size_t>data.shape[0])
        cdef feed_call call = feed_call(NULL, &self.lines, NULL, &data[start - 1], data.shape[0] - start + 1, 0, 0, 0)
        if guard_call(find_end, &call, call.text, call.size) == _c.MR_FAULT:
            raise TruncatedError
        return start - 1 + call.consumed

    cdef bint has_grown(self) except -1:
        """After a kernel found no room: enlarges what is too small for a single record."""
        if self.to.long_size:
            if self.keys is None or self.to.long_size > self.line_max:
                return False
            self.set_scratch(self.to.long_size)
        elif self.to.used:
            return False
        else:
            self.set_pool(self.to.wanted)
        return True

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Adds the tokens or lines that end in ``data[start:stop]``, and returns the offset to continue from.

        It stops early if it is :attr:`full`, or has set :attr:`long_size`.

        Raises:
            TruncatedError: ``data`` is a mapping whose file became shorter.
        """
        cdef feed_call call
        cdef _c.mr_status status = _c.MR_OK
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes")
        self.to.long_size = 0
        while start < stop:
            self.lines.offset = self.base + start
            call = feed_call(&self.to, NULL, dispatch().tokenize[self.tokenizer], &data[start], stop - start, final,
                             self.lower, 0)
            if self.keys is not None:
                call.lines = &self.lines
            with nogil:
                status = guard_call(run_feed, &call, call.text, call.size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            start += call.consumed
            if status == _c.MR_OK or not self.has_grown():
                break
        self.long_size = self.to.long_size
        self.full = status == _c.MR_NEED_ROOM and not self.long_size
        return start

    def take(self, CountTable table not None, *, bint long_only=False):
        """Adds the table's keys with their counts. If that leaves it :attr:`full`, clear it and repeat the call."""
        cdef _c.mr_status status
        if long_only:
            self.taken.part = _c.MR_PART_LONG
        self.to.long_size = 0
        while True:
            with nogil:
                status = _c.mr_distribute_table(&self.to, &table.table, &self.taken)
            if status == _c.MR_OK or not self.has_grown():
                break
        self.full = status == _c.MR_NEED_ROOM
        if not self.full:
            memset(&self.taken, 0, sizeof(_c.mr_table_cursor))

    def block_of(self, bytes key not None, bytes record not None):
        """Returns the partition of a key, and a block with only this record of it."""
        cdef _c.mr_splitter sought = _c.mr_splitter(key, len(key), 0, 0)
        cdef uint64_t prefix
        if self.to.splitters.keys == NULL:  # as add_prefixed() of mr_distribute.c
            prefix = _c.mr_hash_xxh3(key, len(key), 0) >> 32
            found = prefix * (self.to.splitters.count + 1) >> 32
            record = with_prefix(record, len(key), int(prefix).to_bytes(4, "big"))
        else:
            found = _c.mr_splitters_find(&self.to.splitters, &sought)
        within = sum([first <= found for first in self.firsts]) - 1
        head = int(found).to_bytes(4, "little") + len(record).to_bytes(4, "little")
        return _c.mr_hash_xxh3(key, len(key), 0) % self.to.hashed * (len(self.firsts) - 1) + within, head + record

    def begin_run(self):
        """Returns whether there are records whose blocks were not requested yet. They all make one run."""
        is_due = self.to.used and not self.is_begun
        self.is_begun = True
        return bool(is_due)

    def blocks(self, uint32_t partition):
        """Yields the blocks of a partition, once. Each is a view of one buffer, which the next block overwrites."""
        cdef size_t size
        cdef size_t want = 0
        cdef size_t room = self.block_bytes
        cdef uint32_t bucket, stop, i
        cdef uint8_t *out
        if partition >= self.partitions:
            raise IndexError(f"partition {partition} of {self.partitions}")
        part, within = divmod(partition, len(self.firsts) - 1)
        bucket = part * (self.to.splitters.count + 1) + self.firsts[within]
        stop = part * (self.to.splitters.count + 1) + self.firsts[within + 1]
        self.records = 0
        self.text_bytes = 0
        for i in range(bucket, stop):
            self.records += self.to.chains[i].records + self.to.tails[i].records
            self.text_bytes += self.to.chains[i].text_bytes
        while bucket < stop:
            if <size_t>len(self.out) < room:
                self.out = bytearray(room)
            out = self.out
            with nogil:
                size = _c.mr_distribute_block(&self.to, &bucket, stop, out, room, &want)
            room = self.block_bytes if size else want
            if size:
                yield memoryview(self.out)[:size]

    def clear(self):
        """Empties all buckets, and keeps the memory, except what a large record needed."""
        self.high = min(max(self.high, self.to.used), self.pool_bytes)
        self.full = False
        self.is_begun = False
        _c.mr_distribute_clear(&self.to)
        if self.to.room != self.pool_bytes or self.lines.room != SCRATCH_BYTES or len(self.out) != self.block_bytes:
            self.release()

    def release(self):
        """Gives the memory of the records back to the system. It must be empty."""
        if self.to.used:
            raise ValueError("the buckets hold records")
        self.out = bytearray(self.block_bytes)
        self.high = 0
        self.set_scratch(SCRATCH_BYTES)
        self.set_pool(self.pool_bytes)
