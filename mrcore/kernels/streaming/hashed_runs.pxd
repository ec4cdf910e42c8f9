from mrcore.kernels.base._c cimport mr_bloom, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.streaming.sorted_records cimport Record


ctypedef struct Block:
    uint64_t hash  # the hash of the block's first key
    uint64_t offset


cdef class HashedRun:
    cdef int fd
    cdef object fail
    cdef Scratch index, buffer
    cdef size_t count
    cdef uint64_t end
    cdef Pages filter_memory
    cdef mr_bloom filter
    cdef size_t loaded
    cdef const uint8_t *start
    cdef const uint8_t *at
    cdef const uint8_t *stop

    cdef bint may_have(self, uint64_t hash) noexcept
    cdef int load(self, size_t number) except -1
    cdef bint seek(self, const uint8_t *key, size_t size, Record *record) except -1
    cdef bint next(self, Record *record) except -1
