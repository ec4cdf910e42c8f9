"""Shuffles small records that must be grouped into buckets, but need no order within a bucket.

Many records of a bucket are packed into one value of a run of the kind ``buckets`` (``csrc/shuffle/mr_buckets.h``),
under the bucket's key. The reader's stable sort then moves only these values. It returns the buckets in the order of
their keys, and the records of a bucket in the order in which they were added.
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.shuffle cimport _c

cdef extern from "<endian.h>" nogil:
    uint64_t htobe64(uint64_t number)

cdef enum:
    # The pages of a bucket double in size, so that neither many small buckets nor a few large ones are costly.
    PAGE_MIN = 128
    PAGE_MAX = 8 << 10
    VALUE_MAX = 2 * PAGE_MAX
    VALUE_HEAD_MAX = 16  # the key, its length, a record count of 0, and two lengths of the value
    BLOCK_BYTES = 64 << 10
    BUFFER_MIN = 64 << 10
    BUFFER_MAX = 256 << 20

# Precedes the records of a page.
cdef packed struct PageHead:
    uint32_t next  # the offset of the bucket's next page, or 0
    uint32_t size  # the bytes of records, which is set when the page is closed

RECORD_MAX = PAGE_MAX


cdef inline void close_last_page(uint8_t *data, const PageList *bucket, uint32_t next_page) noexcept:
    (<PageHead *>(data + bucket.last))[0] = PageHead(next_page, bucket.used - bucket.last - sizeof(PageHead))


cdef class PackedWriter:
    """Buffers records by bucket, and writes a run whenever its memory is full. Kernels call ``add_record``.

    Args:
        run: a :class:`mrcore.storage.intermediate.runfile.RunWriter` of the kind ``buckets``.
        partitions: pairs of a partition of the run file and the ascending keys of its buckets, as a range. The buckets
            are numbered in this order.
        memory: the budget in bytes.
    """

    def __init__(self, run, partitions, size_t memory):
        self.run = run
        self.partitions = list(partitions)
        self.bucket_count = sum([len(keys) for _, keys in self.partitions])
        self.index = Pages(max(1, self.bucket_count) * sizeof(PageList))
        self.buckets = <PageList *>self.index.address
        self.block = bytearray(BLOCK_BYTES)
        memory -= min(memory, self.index.size + BLOCK_BYTES)
        self.pages = Pages(min(max(memory, <size_t>BUFFER_MIN), <size_t>BUFFER_MAX))
        self.data = <uint8_t *>self.pages.address
        self.used = sizeof(PageHead)  # offset 0 stands for no page

    def append(self, size_t bucket, bytes record not None):
        """Adds a record. This is the Python wrapper of ``add_record``."""
        if bucket >= self.bucket_count or not record:
            raise ValueError(f"expected a record of 1 byte or more for one of {self.bucket_count} buckets")
        memcpy(add_record(self, bucket, len(record)), <uint8_t *>record, len(record))

    cdef int add_page(self, PageList *bucket, size_t size) except -1:
        """Gives a bucket a new last page with room for ``size`` bytes, after writing a run if the buffer is full."""
        if size > PAGE_MAX:
            raise ValueError(f"a packed record has at most {RECORD_MAX} bytes, got {size}")
        cdef size_t doubled = 2 * (bucket.end - bucket.last - sizeof(PageHead)) if bucket.last else PAGE_MIN
        cdef size_t room = max(size, min(doubled, <size_t>PAGE_MAX))
        if self.used + sizeof(PageHead) + room > self.pages.size:
            self.spills += 1
            self.flush()
        if bucket.last:
            close_last_page(self.data, bucket, self.used)
        else:
            bucket.first = self.used
        bucket.last = self.used
        bucket.used = self.used + sizeof(PageHead)
        bucket.end = bucket.used + room
        self.used = bucket.end
        return 0

    cpdef int flush(self) except -1:
        """Writes the buffered records as a run, and empties the buffer."""
        cdef PageList *bucket = self.buckets
        cdef size_t filled, values
        cdef uint64_t key, key_step
        for partition, keys in self.partitions:
            self.run.begin()
            filled = 0
            values = 0
            key = keys.start
            key_step = keys.step
            for _ in range(len(keys)):
                if bucket.last:
                    close_last_page(self.data, bucket, 0)
                while bucket.first:
                    filled = self.pack(bucket, key, filled)
                    values += 1
                bucket += 1
                key += key_step
            if filled:
                self.run.block(memoryview(self.block)[:filled])
            self.run.end(partition, values)
        self.memory_peak = max(self.memory_peak, self.used + self.index.size + BLOCK_BYTES)
        memset(self.buckets, 0, self.bucket_count * sizeof(PageList))
        self.used = sizeof(PageHead)
        return 0

    cdef size_t pack(self, PageList *bucket, uint64_t key, size_t filled) except? 0:
        """Moves the first pages of a bucket into one value in the block. Returns the bytes that the block then has."""
        cdef PageHead *page
        cdef uint32_t stop = bucket.first
        cdef size_t size = 0
        cdef uint8_t[10] length
        while stop and size + (<PageHead *>(self.data + stop)).size <= VALUE_MAX:
            page = <PageHead *>(self.data + stop)
            size += page.size
            stop = page.next
        if filled + VALUE_HEAD_MAX + size > BLOCK_BYTES:
            self.run.block(memoryview(self.block)[:filled])
            filled = 0
        # The value is a chunk with a single record.
        cdef uint8_t *start = self.block
        cdef uint8_t *out = _c.mr_varint_put(start + filled, sizeof(key))
        key = htobe64(key)
        memcpy(out, &key, sizeof(key))
        out = _c.mr_varint_put(out + sizeof(key), 1 + (_c.mr_varint_put(length, size) - &length[0]) + size)
        out = _c.mr_varint_put(_c.mr_varint_put(out, 0), size)
        while bucket.first != stop:
            page = <PageHead *>(self.data + bucket.first)
            memcpy(out, page + 1, page.size)
            out += page.size
            bucket.first = page.next
        return out - start
