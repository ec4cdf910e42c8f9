# cython: boundscheck=False, wraparound=False, cdivision=True
"""Looks up single keys in a run file whose keys begin with their hash.

The file is an ordinary run file (:mod:`mrcore.storage.intermediate.runfile`) with small uncompressed blocks. The first
hash of each block and a Bloom filter are kept in memory. However large the run is, a lookup therefore reads one block,
and usually none if the key is absent. The file is read instead of mapped, because mapped pages would count against the
memory budget.
"""
from libc.errno cimport EINTR, errno
from libc.string cimport memmove
from posix.unistd cimport pread

from mrcore.kernels.base cimport _c
from mrcore.kernels.base.memory cimport reserve_scratch
from mrcore.kernels.streaming.sorted_records cimport WORD, compare, get_word, read_record

cdef enum:
    BLOCK_HEAD = 3 * WORD  # size of a block header: two sizes and the checksum
    # Bytes in one block of the Bloom filter.
    FILTER_BLOCK = 32


cdef inline uint64_t load_little_endian(const uint8_t *data) noexcept nogil:
    cdef uint64_t word = 0
    cdef int byte
    for byte in range(WORD):
        word |= <uint64_t>data[byte] << 8 * byte
    return word


cdef class HashedRun:
    """An index for key lookups in one segment of a run file.

    The caller must keep the file open, and call :meth:`add_block` for each block.

    Args:
        fd: the file descriptor.
        offset: the file offset of the segment's first block.
        filter_bytes: the size of the Bloom filter, or 0 for no filter.
        fail: called with a file offset and an ``errno`` (0 for corruption) if a read fails. It must raise.
    """

    def __init__(self, int fd, uint64_t offset, size_t filter_bytes, fail):
        self.fd = fd
        self.end = offset
        self.fail = fail
        self.index = Scratch()
        self.buffer = Scratch()
        self.loaded = <size_t>-1
        self.filter.blocks = min(-(-<object>filter_bytes // FILTER_BLOCK), 1 << 32)
        self.filter_memory = Pages(self.filter.blocks * FILTER_BLOCK)
        self.filter.words = <_c.uint32_t *>self.filter_memory.address

    def add_block(self, const uint8_t[::1] block not None):
        """Adds the segment's next block, which must not be empty, to the index and the Bloom filter."""
        cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = cursor + block.shape[0]
        cdef Record record
        read_record(cursor, end, &record)
        cdef Block entry = Block(get_word(record.key), self.end)
        self.index.put(<const uint8_t *>&entry, sizeof(entry))
        self.count += 1
        self.end += BLOCK_HEAD + block.shape[0]
        while self.filter.blocks and cursor < end:
            cursor = read_record(cursor, end, &record)
            _c.mr_bloom_add(&self.filter, get_word(record.key))

    def first_from(self, bytes key not None):
        """Returns ``(key, value)`` of the first record whose key is ``>= key``, or None.

        ``key`` must start with its 8-byte hash.
        """
        cdef Record record
        if len(key) < WORD:
            raise ValueError(f"a lookup key must start with an 8-byte hash, got a key of {len(key)} bytes")
        if not self.seek(key, len(key), &record):
            return None
        return (<const char *>record.key)[:record.key_size], (<const char *>record.value)[:record.value_size]

    cdef bint may_have(self, uint64_t hash) noexcept:
        """Returns False if the Bloom filter proves that no key of the run has this hash."""
        return not self.filter.blocks or _c.mr_bloom_has(&self.filter, hash)

    cdef int load(self, size_t number) except -1:
        """Reads a block and verifies its checksum, unless it is already loaded, and moves to its first record."""
        cdef const Block *blocks = <const Block *>self.index.bytes
        cdef uint64_t offset = blocks[number].offset
        cdef size_t size = (blocks[number + 1].offset if number + 1 < self.count else self.end) - offset
        cdef size_t filled = 0
        cdef ssize_t bytes_read
        cdef uint64_t checksum
        cdef uint8_t *data
        if number != self.loaded:
            self.loaded = <size_t>-1
            data = reserve_scratch(self.buffer, size)
            while filled < size:
                bytes_read = pread(self.fd, data + filled, size - filled, offset + filled)
                if bytes_read > 0:
                    filled += bytes_read
                elif not bytes_read or errno != EINTR:
                    self.fail(offset, errno if bytes_read else 0)
                    raise AssertionError("the fail() callback returned instead of raising a read error")
            checksum = load_little_endian(data + 2 * WORD)
            memmove(data + WORD, data, 2 * WORD)  # the checksum covers the sizes and the records, but not itself
            if _c.mr_hash_xxh3(data + WORD, size - WORD, 0) != checksum:
                self.fail(offset, 0)
                raise AssertionError("the fail() callback returned instead of raising a checksum error")
            self.loaded = number
            self.start = data + BLOCK_HEAD
            self.stop = data + size
        self.at = self.start
        return 0

    cdef bint seek(self, const uint8_t *key, size_t size, Record *record) except -1:
        """Reads the first record whose key is ``>= key`` into ``record``. Returns False if there is none."""
        cdef const Block *blocks = <const Block *>self.index.bytes
        cdef uint64_t hash = get_word(key)
        cdef size_t half
        cdef size_t low = 0
        cdef size_t count = self.count
        cdef bint starts_after_key
        if not count:
            return False
        # Binary search for the last block that starts at or before the key, then scan from there.
        while count > 1:
            half = count // 2
            starts_after_key = blocks[low + half].hash > hash
            if blocks[low + half].hash == hash:  # the records of one hash may fill many blocks
                self.load(low + half)
                read_record(self.start, self.stop, record)
                starts_after_key = compare(record.key, record.key_size, key, size) > 0
            low += 0 if starts_after_key else half
            count -= half
        self.load(low)
        while self.next(record):
            if get_word(record.key) >= hash and compare(record.key, record.key_size, key, size) >= 0:
                return True
        return False

    cdef bint next(self, Record *record) except -1:
        """Reads the next record, which is valid until the next call. Returns False at the end of the run."""
        if self.at == self.stop:
            if self.loaded + 1 >= self.count:
                return False
            self.load(self.loaded + 1)
        self.at = read_record(self.at, self.stop, record)
        return True
