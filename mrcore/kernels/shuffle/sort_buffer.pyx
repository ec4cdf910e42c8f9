"""The sort buffer: the map-side sort. It partitions the output of a map task, and turns it into sorted runs.

Records are scattered into buckets by partition and key range, and each bucket is sorted in the cache
(``csrc/shuffle/mr_radix.h``). Reduce tasks merge the runs (:mod:`mrcore.kernels.shuffle.merge`), which completes the
external sort.

The buffer receives the keys of the combiner (:mod:`mrcore.kernels.shuffle.combiner`) whenever the combiner is full. If
nearly all tokens of a text are distinct, it receives the tokens directly, because a hash table would only add cache
misses.

The order of calls is:

1. :meth:`SortBuffer.choose_ranges`, while the buffer is empty.
2. ``feed`` and ``take``, until it is full.
3. While :meth:`SortBuffer.begin_run` returns True, ``blocks`` for each partition in order.
4. ``clear``.

Keys with a common prefix of more than seven bytes share a bucket, which may then exceed the L2 cache.
"""
from libc.string cimport memset

from mrcore.errors import MrcoreError
from mrcore.kernels.base._c cimport mr_entry, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.combiner cimport CountTable

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef enum:
    BUCKET_RECORDS = 8192       # target size of a bucket, so that its records and entries are sorted in the L2 cache
    SORT_RECORDS_MAX = 1 << 19  # maximum number of records sorted at once, for buckets that outgrow the target
    SORT_RECORDS_MIN = 1 << 11  # minimum capacity of the sort arrays
    CHUNKS_PER_BUCKET = 4       # minimum, so that partly filled chunks take less than half of the pool
    SAMPLE_WORDS = 8192         # number of key prefixes that are sampled to choose the key ranges
    OUT_BYTES = 64 << 10        # initial size of the output buffer
    # The range lookup table, the sample, the output buffer, and an allowance for partly used pages.
    FIXED_BYTES = 65536 * 2 + SAMPLE_WORDS * 8 + OUT_BYTES + (16 << 10)

cdef uint32_t ALL_BUCKETS = 0xFFFFFFFF

KINDS = ("sum", "posting", "values")

cdef struct feed_call:
    _c.mr_radix *radix
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    size_t consumed


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    """Calls ``mr_radix_feed`` with the arguments in a ``feed_call``. This is a callback for ``guard_call``."""
    cdef feed_call *call = <feed_call *>context
    return _c.mr_radix_feed(call.radix, call.tokenize, call.text, call.size, call.final, call.lower, &call.consumed)


cdef class SortBuffer:
    """Buffers records, and emits them sorted by partition and key.

    Args:
        bytes_max: the total memory budget, at least :func:`bytes_min`.
        partitions: the number of partitions by ``xxh3_64(key) % partitions``, if no splitters are given.
        splitters: ascending keys; partition ``p`` holds ``splitters[p-1] <= key < splitters[p]``.
        tokenizer, lower: how the text is split into tokens, and whether ``A-Z`` is folded to lower case.
        kind: with ``"sum"``, the counts of equal keys are summed. With ``"posting"``, each key gets one group of
            (document, count) pairs (``csrc/text/mr_postings.h``). With ``"values"``, each key keeps all its values in
            insertion order.
        tag: for the kind ``"values"``, the byte that is written before each count taken from a table.

    Cost: about 15 ns per token to feed, and 30 ns to sort and encode; two bytes per record in addition to its key.
    """

    def __init__(self, size_t bytes_max, uint32_t partitions=1, list splitters=None, *, str tokenizer="whitespace",
                 bint lower=False, str kind="sum", uint8_t tag=0):
        if partitions < 1:
            raise ValueError("partitions must be at least 1")
        required_bytes = bytes_min(partitions if splitters is None else 1)
        if bytes_max < required_bytes:
            raise ValueError(f"bytes_max must be at least {required_bytes}")
        cdef int value_kind = KINDS.index(kind)
        guard_install()
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        memset(&self.radix, 0, sizeof(_c.mr_radix))
        self.radix.kind = <_c.mr_value_kind>value_kind
        self.radix.tag = tag
        self.radix.hashed = partitions if splitters is None else 1
        self.by.count = partitions if splitters is None else len(splitters) + 1
        self.by.splitters = NULL
        self.set_splitters(splitters)
        self.divide(bytes_max)
        self.radix.ranges = 1
        self.only = ALL_BUCKETS
        _c.mr_radix_clear(&self.radix)  # mr_radix_index() is not needed: zeroed pages are a valid index for one range

    cdef void set_splitters(self, list splitters) except *:
        """Copies the splitter keys, and builds the sort entries that the range partitioner compares keys with."""
        cdef mr_entry *entry
        cdef const uint8_t[::1] key
        self.splitter_keys = []
        if splitters is None:
            return
        self.splitter_entries = Pages(max(len(splitters), 1) * sizeof(mr_entry))
        entry = <mr_entry *>self.splitter_entries.address
        for i, splitter in enumerate(splitters):
            # An entry refers to its key by address and length. A long key's length is stored just before the key.
            stored_key = len(splitter).to_bytes(8, "little") + splitter
            self.splitter_keys.append(stored_key)
            key = stored_key
            entry[i] = _c.mr_entry_of(&key[0] + 8, len(splitter), 0)
        self.by.splitters = entry

    cdef void divide(self, size_t bytes_max) except *:
        """Divides the budget among the sort arrays, the range tables and the chunk pool, and allocates them."""
        cdef size_t overhead, chunks
        # The two sort arrays get an eighth of the budget. The pool gets whatever remains after the tables.
        self.sort_records = min(max(bytes_max // 8 // (2 * sizeof(mr_entry)), SORT_RECORDS_MIN), SORT_RECORDS_MAX)
        overhead = 2 * self.sort_records * sizeof(mr_entry) + FIXED_BYTES
        chunks = (bytes_max - overhead) // (
            _c.MR_RADIX_CHUNK + (sizeof(_c.mr_bucket) + sizeof(_c.mr_radix_cursor)) // 2
        )
        chunks = min(chunks, <size_t>0xFFFFFFFE)  # because chunks are counted in 32 bits
        self.buckets_max = max(min(chunks // CHUNKS_PER_BUCKET, <size_t>self.radix.hashed * _c.MR_RADIX_RANGES_MAX),
                               <size_t>self.radix.hashed)
        self.pool_bytes = chunks * _c.MR_RADIX_CHUNK
        self.pool = Pages(self.pool_bytes + _c.MR_RADIX_SLACK)
        self.buckets = Pages(self.buckets_max * sizeof(_c.mr_bucket))
        self.cursors = Pages(self.buckets_max * sizeof(_c.mr_radix_cursor))
        self.entries = Pages(self.sort_records * sizeof(mr_entry))
        self.scratch = Pages(self.sort_records * sizeof(mr_entry))
        self.first_range = Pages(65536 * sizeof(uint16_t))
        self.splitter_words = Pages(max(SAMPLE_WORDS, _c.MR_RADIX_RANGES_MAX) * sizeof(uint64_t))
        self.radix.pool = <uint8_t *>self.pool.address
        self.radix.chunks = chunks
        self.radix.buckets = <_c.mr_bucket *>self.buckets.address
        self.radix.first_range = <uint16_t *>self.first_range.address
        self.radix.splitters = <uint64_t *>self.splitter_words.address
        self.out = bytearray(OUT_BYTES)

    @property
    def partitions(self):
        """The number of partitions."""
        return self.by.count

    @property
    def tokens(self):
        """The number of tokens added by ``feed`` (not by ``take``) since the buffer was cleared."""
        return self.radix.tokens

    @property
    def empty(self):
        """Whether the buffer holds no record."""
        return self.radix.used == self.radix.spares

    @property
    def memory_bytes(self):
        """The peak memory use in bytes since the last ``release``. The rest of the budget was never touched."""
        self.high = max(self.high, self.radix.used)
        arrays = self.buckets.size + self.cursors.size + self.entries.size + self.scratch.size + self.first_range.size
        return arrays + self.splitter_words.size + <size_t>self.high * _c.MR_RADIX_CHUNK + len(self.out)

    def choose_ranges(self, CountTable table, uint64_t records):
        """Chooses the key ranges as quantiles of the table's keys, for about ``records`` records.

        The buffer must be empty.
        """
        self.set_ranges(_c.mr_table_sample(&table.table, self.sample_buffer(), SAMPLE_WORDS), records)

    cdef uint64_t *sample_buffer(self) except NULL:
        """Returns the array to fill with sampled key prefixes for :meth:`set_ranges`. The buffer must be empty."""
        if not self.empty:
            raise ValueError("cannot change the key ranges while the buffer holds records")
        return <uint64_t *>self.splitter_words.address

    cdef void set_ranges(self, size_t n, uint64_t records) except *:
        """Chooses the key ranges for about ``records`` records, as quantiles of ``n`` sampled key prefixes."""
        cdef uint64_t *words = <uint64_t *>self.splitter_words.address
        cdef size_t i, splitter_count = 0
        cdef uint64_t ranges = min(records // min(BUCKET_RECORDS, self.sort_records) // self.radix.hashed + 1,
                                   self.buckets_max // self.radix.hashed, <uint64_t>_c.MR_RADIX_RANGES_MAX)
        sample = sorted([words[i] for i in range(n)]) if ranges > 1 else []
        # Overwrite the start of the array with the distinct quantiles, which become the splitters.
        for i in range(1, ranges if sample else 0):
            word = sample[n * i // ranges]
            if not splitter_count or word != words[splitter_count - 1]:
                words[splitter_count] = word
                splitter_count += 1
        is_unchanged = not splitter_count and self.radix.ranges == 1
        self.radix.ranges = splitter_count + 1
        _c.mr_radix_clear(&self.radix)
        if not is_unchanged:  # a needless rebuild would take much of a small task's time
            _c.mr_radix_index(&self.radix)

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Adds the tokens that end in ``data[start:stop]``, and returns the offset to continue from.

        With ``final``, a token that reaches ``stop`` is added too.

        It stops early if the buffer is :attr:`full`, or at a long token that a ``CountTable`` must count instead.
        :attr:`long_size` is the length of that token, or 0 if there is none. With the tokenizer ``lines``, the caller
        must resume after the token's LF.

        Raises:
            TruncatedError: ``data`` maps a file that has been truncated.
            ValueError: the buffer's kind is not ``"sum"``.
        """
        cdef feed_call call
        cdef _c.mr_status status
        self.full = False
        self.long_size = 0
        if self.radix.kind != _c.MR_VALUE_SUM:
            raise ValueError("feed() counts tokens, so it needs a sort buffer of kind 'sum'")
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        if start == stop:
            return start
        call = feed_call(&self.radix, dispatch().tokenize[self.tokenizer], &data[start], stop - start, final,
                         self.lower, 0)
        with nogil:
            status = guard_call(run_feed, &call, call.text, call.size)
        if status == _c.MR_FAULT:
            raise TruncatedError
        self.long_size = self.radix.long_size
        self.full = status == _c.MR_NEED_ROOM and not self.long_size
        return start + call.consumed

    def take(self, CountTable table, uint32_t document=0):
        """Adds the table's keys with their counts. Postings are attributed to the document number ``document``.

        If the buffer becomes :attr:`full`, clear it and repeat the call, which then continues where this one stopped.
        Until then the table must not change.

        Raises:
            MemoryError: a key is larger than the whole buffer.
            ValueError: the table has more than 2^32 - 1 tokens, and the buffer is for postings, whose records hold
                counts of 32 bits.
        """
        cdef uint32_t chunks_needed = 0
        cdef _c.mr_status status
        if self.radix.kind == _c.MR_VALUE_POSTING and table.table.tokens > 0xFFFFFFFFu:
            raise ValueError(
                f"{table.table.tokens} tokens of one document exceed the 32-bit count of a posting: take the table's "
                "keys earlier"
            )
        with nogil:
            status = _c.mr_radix_add_table(&self.radix, &table.table, document, &self.taken, &chunks_needed)
        self.full = status == _c.MR_NEED_ROOM
        if not self.full:
            memset(&self.taken, 0, sizeof(_c.mr_table_cursor))
        elif chunks_needed > self.radix.chunks:
            memset(&self.taken, 0, sizeof(_c.mr_table_cursor))
            raise MemoryError(f"a key needs {<uint64_t>chunks_needed * _c.MR_RADIX_CHUNK} bytes, but the sort buffer "
                              f"has only {self.pool_bytes}")

    cdef bint add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1:
        """Adds a record to a buffer of kind ``"values"``. Returns False if the buffer is full.

        MR_RADIX_ADD_SLACK bytes must be readable at ``key``.

        Raises:
            MemoryError: the record is larger than the whole buffer.
        """
        cdef uint32_t chunks_needed = 0
        if _c.mr_radix_add(&self.radix, key, size, NULL, value, value_size, &chunks_needed) == _c.MR_OK:
            return True
        if chunks_needed > self.radix.chunks:
            raise MemoryError(f"a record needs {<uint64_t>chunks_needed * _c.MR_RADIX_CHUNK} bytes, but the sort "
                              f"buffer has only {self.pool_bytes}")
        return False

    def begin_run(self):
        """Starts the next sorted run of the buffer's records. Returns False if all of them are written.

        If a bucket has more records than are sorted at once, it is written in several runs.

        Raises:
            ValueError: the caller has not consumed all blocks of the previous run.
        """
        cdef uint32_t bucket
        self.check_taken()
        cdef _c.mr_radix_cursor *cursors = <_c.mr_radix_cursor *>self.cursors.address
        self.bucket = 0
        self.at = 0
        self.end = 0
        for bucket in range(self.radix.hashed * self.radix.ranges):
            if self.only in (bucket, ALL_BUCKETS) and not _c.mr_radix_at_end(&self.radix, bucket, &cursors[bucket]):
                return True
        return False

    def choose_largest(self):
        """Restricts the next runs to the bucket that takes more than half of the buffer, if there is one.

        Until :meth:`clear`, only this bucket is written and cleared, and the others continue to fill.
        """
        cdef uint32_t bucket, largest = 0
        for bucket in range(1, self.radix.hashed * self.radix.ranges):
            if _c.mr_radix_size(&self.radix, bucket) > _c.mr_radix_size(&self.radix, largest):
                largest = bucket
        used_bytes = <size_t>(self.radix.used - self.radix.spares) * _c.MR_RADIX_CHUNK
        if self.radix.hashed * self.radix.ranges > 1 and 2 * _c.mr_radix_size(&self.radix, largest) > used_bytes:
            self.only = largest

    cdef void load(self) except *:
        """Loads, sorts and combines the next bucket."""
        cdef _c.mr_radix_cursor *cursor = <_c.mr_radix_cursor *>self.cursors.address + self.bucket
        cdef mr_entry *entries = <mr_entry *>self.entries.address
        cdef _c.mr_status status = _c.MR_OK
        with nogil:
            if self.only == self.bucket or self.only == ALL_BUCKETS:
                self.end = _c.mr_radix_load(&self.radix, self.bucket, cursor, entries, self.sort_records)
            else:
                self.end = 0
            _c.mr_sort_entries(entries, self.end, <mr_entry *>self.scratch.address)
            if self.radix.kind == _c.MR_VALUE_SUM:
                status = _c.mr_record_combine(entries, &self.end)
        if status == _c.MR_OVERFLOW:
            raise MrcoreError("an integer sum overflowed int64")
        self.at = 0
        self.bucket += 1

    cdef void check_taken(self) except *:
        """Raises ValueError if the caller abandoned ``blocks`` in the middle of a partition."""
        if self.writing:
            raise ValueError(
                "not all blocks of a partition were consumed, so its records are lost: call clear() before reusing "
                "the buffer"
            )

    cdef _c.mr_status encode(self, size_t stop, uint8_t *out, size_t room, size_t *written, size_t *want) noexcept:
        """Encodes the loaded entries before index ``stop`` into the ``room`` bytes at ``out``, and sets ``written``.

        Returns MR_NEED_FLUSH if the next record does not fit. It then needs ``want`` bytes.
        """
        cdef mr_entry *entries = <mr_entry *>self.entries.address
        cdef size_t next = self.at
        cdef size_t records = 0
        cdef _c.mr_status status
        with nogil:
            if self.radix.kind == _c.MR_VALUE_SUM:
                status = _c.mr_record_encode(entries, stop, &next, out, room, written, want)
                records = next - self.at
            elif self.radix.kind == _c.MR_VALUE_POSTING:
                status = _c.mr_record_encode_postings(entries, stop, &next, out, room, written, want, &records)
            else:
                status = _c.mr_record_encode_values(entries, stop, &next, out, room, written, want, &records)
        self.records += records
        self.at = next
        return status

    def blocks(self, uint32_t partition, size_t block_size):
        """Yields a partition's records of this run as blocks of up to ``block_size`` encoded bytes.

        The partitions must be requested in order. A record that is larger than a block gets a block of its own. Each
        block is a view of one buffer, which the next block overwrites.

        Raises:
            IndexError: there is no such partition.
            ValueError: the caller has not consumed all blocks of an earlier partition.
        """
        cdef size_t filled = 0
        cdef size_t written = 0
        cdef size_t needed = 0
        cdef size_t capacity = max(block_size, 64)
        cdef size_t stop
        cdef _c.mr_status status
        cdef uint32_t bucket_stop = self.radix.ranges
        if partition >= self.by.count:
            raise IndexError(f"partition {partition} of {self.by.count} is out of range")
        self.check_taken()
        self.writing = True
        if <size_t>len(self.out) < capacity:
            self.out = bytearray(capacity)
        self.records = 0
        # A hash partition has its own buckets. A range partition resumes where the previous one ended, which may be in
        # the middle of a bucket.
        if self.radix.hashed > 1:
            bucket_stop *= partition + 1
            self.bucket = bucket_stop - self.radix.ranges
            self.at = 0
            self.end = 0
        while True:
            if self.at == self.end:
                if self.bucket == bucket_stop:
                    break
                self.load()
                continue
            stop = self.at + _c.mr_partition_end(&self.by, partition, <mr_entry *>self.entries.address + self.at,
                                                 self.end - self.at)
            if stop == self.at:
                break  # the rest of the bucket belongs to the next partition
            status = self.encode(stop, <uint8_t *>self.out + filled, capacity - filled, &written, &needed)
            filled += written
            if status == _c.MR_NEED_FLUSH and filled:
                yield memoryview(self.out)[:filled]
                filled = 0
                capacity = max(block_size, 64)  # in case a larger record raised it
            elif status == _c.MR_NEED_FLUSH:
                # A single record is larger than a block.
                if needed > <size_t>len(self.out):
                    self.out = bytearray(needed)
                capacity = needed
        self.writing = False
        if filled:
            yield memoryview(self.out)[:filled]
        if <size_t>len(self.out) > max(block_size, <size_t>OUT_BYTES):
            self.out = bytearray(max(block_size, <size_t>OUT_BYTES))

    def clear(self):
        """Empties the buffer, or only the bucket from :meth:`choose_largest`. Keeps the memory and the ranges."""
        cdef uint32_t n = self.radix.hashed * self.radix.ranges
        self.full = False
        self.writing = False
        self.at = 0
        self.end = 0
        self.high = max(self.high, self.radix.used)
        memset(<void *>self.cursors.address, 0, n * sizeof(_c.mr_radix_cursor))
        if self.only == ALL_BUCKETS:
            _c.mr_radix_clear(&self.radix)
        else:
            _c.mr_radix_clear_bucket(&self.radix, self.only)
        self.only = ALL_BUCKETS

    def release(self):
        """Returns the memory of the records to the operating system. The buffer must be empty."""
        if not self.empty:
            raise ValueError("cannot release memory while the buffer holds records: call clear() first")
        _c.mr_radix_clear(&self.radix)  # because the chain of spare chunks is in the pool
        self.pool.release()
        self.entries.release()
        self.scratch.release()
        self.high = 0


def bytes_min(size_t hashed):
    """Returns the minimum ``bytes_max`` for a sort buffer with ``hashed`` hash partitions."""
    cdef size_t chunk = _c.MR_RADIX_CHUNK + sizeof(_c.mr_bucket) + sizeof(_c.mr_radix_cursor)
    return FIXED_BYTES + 2 * SORT_RECORDS_MIN * sizeof(mr_entry) + max(CHUNKS_PER_BUCKET * hashed, <size_t>128) * chunk
