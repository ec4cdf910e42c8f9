from mrcore.kernels.base._c cimport int64_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby.grouping cimport States
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef class DenseTable:
    cdef _c.mr_dense table
    cdef States states
    cdef Pages groups
    cdef uint64_t rows  # upper bound on the rows added since the last clear()
    cdef bint add_by_time(self, Columns columns, DenseTable older, const uint64_t *times, int64_t border) except -1
