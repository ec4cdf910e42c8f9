# cython: boundscheck=False, wraparound=False, cdivision=True
"""Looks up single keys in a run file whose keys begin with their hash.

The file is an ordinary one (:mod:`mrcore.storage.intermediate.runfile`) of small blocks that are not compressed. Memory
holds the first hash of each block and a Bloom filter. So a key costs one read of a block, and an absent one mostly
none, however large the run is. The file is read and not mapped, because mapped pages would count against the budget.
"""
from libc.errno cimport EINTR, errno
from libc.string cimport memmove
from posix.unistd cimport pread

from mrcore.kernels.base cimport _c
from mrcore.kernels.base.memory cimport room_for
from mrcore.kernels.streaming.sorted_records cimport WORD, compare, get_word, read_record

cdef enum:
    BLOCK_HEAD = 3 * WORD  # two sizes and the checksum
    FILTER_BLOCK = 32


cdef inline uint64_t little_word(const uint8_t *at) noexcept nogil:
    cdef uint64_t word = 0
    cdef int byte
    for byte in range(WORD):
        word |= <uint64_t>at[byte] << 8 * byte
    return word


cdef class HashedRun:
    """One segment of a run file. Its owner keeps the file open, and calls :meth:`add_block` for each block.

    Args:
        fd: of the file.
        offset: of the segment's first block.
        filter_bytes: of the Bloom filter; 0: there is none.
        fail: raises the error for an offset and an ``errno``, which is 0 for damage.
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
        """Notes the next block of the segment, which has a record at least."""
        cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = at + block.shape[0]
        cdef Record record
        read_record(at, end, &record)
        cdef Block entry = Block(get_word(record.key), self.end)
        self.index.put(<const uint8_t *>&entry, sizeof(entry))
        self.count += 1
        self.end += BLOCK_HEAD + block.shape[0]
        while self.filter.blocks and at < end:
            at = read_record(at, end, &record)
            _c.mr_bloom_add(&self.filter, get_word(record.key))

    def first_from(self, bytes key not None):
        """Returns key and value of the first record that is not before a key of eight bytes or more; else None."""
        cdef Record record
        if len(key) < WORD:
            raise ValueError(f"a key of {len(key)} bytes")
        if not self.seek(key, len(key), &record):
            return None
        return (<const char *>record.key)[:record.key_size], (<const char *>record.value)[:record.value_size]

    cdef bint may_have(self, uint64_t hash) noexcept:
        return not self.filter.blocks or _c.mr_bloom_has(&self.filter, hash)

    cdef int load(self, size_t number) except -1:
        """Reads and checks a block, unless it is in the buffer, and goes to its first record."""
        cdef const Block *blocks = <const Block *>self.index.bytes
        cdef uint64_t offset = blocks[number].offset
        cdef size_t size = (blocks[number + 1].offset if number + 1 < self.count else self.end) - offset
        cdef size_t filled = 0
        cdef ssize_t got
        cdef uint64_t check
        cdef uint8_t *data
        if number != self.loaded:
            self.loaded = <size_t>-1
            data = room_for(self.buffer, size)
            while filled < size:
                got = pread(self.fd, data + filled, size - filled, offset + filled)
                if got > 0:
                    filled += got
                elif not got or errno != EINTR:
                    self.fail(offset, errno if got else 0)
                    raise AssertionError("fail() has returned")
            check = little_word(data + 2 * WORD)
            memmove(data + WORD, data, 2 * WORD)  # the checksum covers the sizes and the records, but not itself
            if _c.mr_hash_xxh3(data + WORD, size - WORD, 0) != check:
                self.fail(offset, 0)
                raise AssertionError("fail() has returned")
            self.loaded = number
            self.start = data + BLOCK_HEAD
            self.stop = data + size
        self.at = self.start
        return 0

    cdef bint seek(self, const uint8_t *key, size_t size, Record *record) except -1:
        """Finds the first record that is not before a key. Returns False if there is none."""
        cdef const Block *blocks = <const Block *>self.index.bytes
        cdef uint64_t hash = get_word(key)
        cdef size_t half
        cdef size_t low = 0
        cdef size_t count = self.count
        cdef bint begins_behind
        if not count:
            return False
        while count > 1:
            half = count // 2
            begins_behind = blocks[low + half].hash > hash
            if blocks[low + half].hash == hash:  # the records of one hash may fill many blocks
                self.load(low + half)
                read_record(self.start, self.stop, record)
                begins_behind = compare(record.key, record.key_size, key, size) > 0
            low += 0 if begins_behind else half
            count -= half
        self.load(low)
        while self.next(record):
            if get_word(record.key) >= hash and compare(record.key, record.key_size, key, size) >= 0:
                return True
        return False

    cdef bint next(self, Record *record) except -1:
        """Reads the record behind the last one that was found. Each is valid until the next call."""
        if self.at == self.stop:
            if self.loaded + 1 >= self.count:
                return False
            self.load(self.loaded + 1)
        self.at = read_record(self.at, self.stop, record)
        return True
