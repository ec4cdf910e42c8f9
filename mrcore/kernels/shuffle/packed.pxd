from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages

cdef extern from "base/mr_bytes.h" nogil:
    void mr_bytes_prefetch(const void *at)


# The list of a bucket's pages. All fields are offsets in the writer's buffer, and 0 while the bucket is empty.
cdef struct PageList:
    uint32_t first, last
    uint32_t used, end  # the free part of the last page


cdef class PackedWriter:
    cdef object run
    cdef list partitions
    cdef Pages pages, index
    cdef bytearray block
    cdef uint8_t *data
    cdef PageList *buckets
    cdef size_t used
    cdef readonly size_t bucket_count, memory_peak
    cdef readonly uint64_t records, spills
    cdef int add_page(self, PageList *bucket, size_t size) except -1
    cdef size_t pack(self, PageList *bucket, uint64_t key, size_t filled) except? 0
    cpdef int flush(self) except -1


cdef inline uint8_t *add_record(PackedWriter writer, size_t number, size_t size) except NULL:
    """Returns the address at which to store a record of ``size`` bytes. ``number`` must be below ``bucket_count``."""
    cdef PageList *bucket = writer.buckets + number
    if bucket.end - bucket.used < size:
        writer.add_page(bucket, size)
    bucket.used += size
    mr_bytes_prefetch(writer.data + bucket.used + 64)  # the processor cannot follow this many streams of writes itself
    writer.records += 1
    return writer.data + bucket.used - size
