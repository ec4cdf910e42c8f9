from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef class Block:
    cdef uint8_t *address
    cdef size_t size
    cdef object owner
    cdef bint is_file


cdef class Workspace:
    cdef readonly size_t memory, peak
    cdef size_t held
    cdef object map_file
    cdef list spare
    cdef Block take(self, size_t size, bint is_zeroed=*)
    cdef Block grown(self, Block block, size_t used, size_t size)
    cdef int give(self, Block block) except -1


cdef class Array:
    cdef _c.mr_array array
    cdef Workspace workspace
    cdef Block values, nulls, text
    cdef readonly str type
    cdef readonly size_t rows, filled
    cdef int add_nulls(self, bint is_zeroed) except -1
    cdef int reserve_text(self, size_t size) except -1
    cdef int share_text(self, Array source) except -1
    cdef int check_full(self, size_t rows) except -1
    cdef int put(self, Columns batch, size_t column, const uint64_t *positions) except -1
    cdef Array moved(self, const uint64_t *order, bint is_gather)
    cpdef free(self)


cdef class ArrayReader:
    cdef tuple arrays, carried
    cdef Columns own, joined
    cdef size_t rows
    cdef Columns fill(self, Columns batch, size_t first, const uint64_t *positions, size_t rows)
