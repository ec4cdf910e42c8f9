from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.shuffle cimport _c


cdef class BucketWriter:
    cdef _c.mr_buckets_buffer buffer
    cdef Pages pages, index
    cdef bytearray out
    cdef object run
    cdef size_t room_max, block_bytes
    cdef readonly tuple scheme
    cdef readonly uint64_t records, spills
    cdef readonly size_t memory_peak
    cdef int add(self, const uint8_t *key, size_t key_size, const uint8_t *value, size_t value_size) except -1
    cdef int add_to(self, uint32_t partition, const uint8_t *key, size_t key_size, const uint8_t *value,
                    size_t value_size) except -1
    cdef int make_room(self, size_t key_size, size_t value_size) except -1
    cdef int resize_buffer(self, size_t room) except -1
    cdef int write(self) except -1


cdef class BucketReader:
    cdef _c.mr_buckets_reader reader
    cdef _c.mr_bucket_sorter *sorter  # holds the sorted records of the last load
    cdef Pages data, entries, carry, state
    cdef Scratch last_key
    cdef list runs, views, names
    cdef object keys
    cdef size_t room
    cdef bint as_chunks, is_over
    cdef readonly uint64_t records_in, records_out
    cdef bint load(self) except -1
    cdef int refill(self, size_t run) except -1
    cdef int check(self, _c.mr_status status) except -1
