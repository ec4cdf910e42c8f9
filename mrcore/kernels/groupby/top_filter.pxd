from mrcore.kernels.base._c cimport mr_column, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.shuffle.flat_rows cimport RowLayout
from mrcore.kernels.values.columns cimport Columns


cdef class TopFilter:
    cdef RowLayout layout
    cdef Columns kept
    cdef Pages memory, scratch
    cdef _c.mr_top_bound *bound
    cdef uint32_t key_count
    cdef bint has_bound
    cdef list candidates, bound_values
    cdef size_t limit, credit, rows_to_wait, held_bytes, bytes_max
    cdef uint32_t[1024] selection
    cdef readonly tuple key_types
    cdef int offer(self, Columns columns, size_t row) except -1
    cdef int tighten(self) except -1
    cdef void test_leading(self, const mr_column *columns, uint32_t count, size_t rows, uint64_t *truths) noexcept
