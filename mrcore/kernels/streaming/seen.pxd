from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef class SpilledIds:
    cdef _c.mr_seen seen
    cdef _c.mr_bloom known
    cdef Pages pages
    cdef const uint8_t[::1] bytes
    cdef int64_t greatest


cdef class SeenIds:
    cdef _c.mr_seen seen
    cdef _c.mr_hash128 partition
    cdef bytearray by
    cdef size_t by_count
    cdef Pages slots, ids, changes
    cdef size_t changed
    cdef list older
    cdef public size_t memory
    cdef public object store
    cdef bint is_alone
    cdef int64_t past
    cdef public uint64_t late, repeated
    cdef public list full
    cdef int make_room(self, uint64_t extra_ids) except -1
    cdef int spill_table(self) except -1
    cdef int fetch(self, const _c.mr_seen_id *ids, size_t rows) except -1
    cdef int keep(self, const _c.mr_seen_id *ids, size_t count) except -1
    cdef size_t take(self, Columns columns, uint32_t *taken, uint64_t *times, uint64_t *watermarks, size_t rows,
                     int64_t watermark) except? 0
