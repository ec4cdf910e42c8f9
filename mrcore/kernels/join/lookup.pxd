from mrcore.kernels.base._c cimport mr_column, uint8_t
from mrcore.kernels.join cimport _c


cdef class LookupTable:
    cdef _c.mr_lookup_table table
    cdef const uint8_t[::1] data
    cdef object owner
    cdef readonly tuple key_types, value_types
    cdef public size_t memory_bytes
    cdef public dict column_filters


cdef class KeyFilter:
    cdef LookupTable table
    cdef readonly object least, most
    cdef size_t test(self, const mr_column *keys, size_t rows, uint8_t *passes) noexcept nogil
