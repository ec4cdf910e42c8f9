from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.shuffle cimport _c


cdef class CountTable:
    cdef _c.mr_table table
    cdef int tokenizer
    cdef bint lower
    cdef list slots  # the Pages of the table's three parts, which hold keys of different lengths
    cdef list arena  # the Pages (chunks) that store long keys, in the order in which they were filled
    cdef size_t arena_used  # number of chunks in use
    cdef public size_t bytes_max
    cdef readonly bint full
    cdef readonly size_t token_bytes_wanted
    cdef unsigned start_bits
    cdef bint small
    cdef public bint long_limited
    cdef list first  # the initial slots, to which a `small` table returns when it is cleared
    cdef dict larger  # (part, bits) -> zeroed slots, cached for the next text that outgrows the initial slots
    cdef void shrink(self) except *
    cdef void start(self) except *
    cdef _c.mr_status add(self, const uint8_t *text, const uint32_t *offset, const int64_t *values, size_t n,
                          size_t *next) except *
    cdef bint grow(self) except -1
    cdef bint grow_part(self, int part, unsigned bits) except -1
    cdef bint grow_arena(self) except -1
