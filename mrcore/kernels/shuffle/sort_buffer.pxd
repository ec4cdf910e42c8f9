from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.shuffle cimport _c


cdef class SortBuffer:
    cdef _c.mr_radix radix
    cdef _c.mr_partitioner by
    cdef readonly bint full          # whether the last feed() or take() ran out of space
    cdef readonly size_t long_size   # length of the token where feed() stopped, if the table must count it
    cdef readonly size_t records     # number of records in the partition that blocks() read last
    cdef int tokenizer
    cdef bint lower
    cdef size_t pool_bytes, sort_records
    cdef uint32_t buckets_max, high  # `high` is the peak number of chunks in use
    cdef Pages pool, buckets, entries, scratch, cursors, splitter_entries, splitter_words, first_range
    cdef list splitter_keys
    cdef _c.mr_table_cursor taken    # where take() continues in a table that did not fit
    cdef bytearray out
    cdef uint32_t only               # the bucket to which choose_largest() restricted the runs, or ALL_BUCKETS
    cdef uint32_t bucket             # the bucket that is loaded next
    cdef size_t at, end              # the entries [at, end) are loaded but not written yet
    cdef bint writing                # whether blocks() has started a partition and not finished it
    cdef void set_splitters(self, list splitters) except *
    cdef uint64_t *sample_buffer(self) except NULL
    cdef void set_ranges(self, size_t n, uint64_t records) except *
    cdef void divide(self, size_t bytes_max) except *
    cdef bint add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1
    cdef void load(self) except *
    cdef void check_taken(self) except *
    cdef _c.mr_status encode(self, size_t stop, uint8_t *out, size_t room, size_t *written, size_t *want) noexcept
