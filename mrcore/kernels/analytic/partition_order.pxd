from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, Block, Workspace
from mrcore.kernels.values.columns cimport Columns


cdef class PartitionKeys:
    cdef _c.mr_partition_keys keys
    cdef Workspace workspace
    cdef Block scratch
    cdef bytearray by
    cdef tuple types
    cdef readonly tuple key_types
    cdef int encode(self, Columns batch) except -1


cdef class Partitions:
    cdef _c.mr_partition_table table
    cdef Workspace workspace
    cdef PartitionKeys keys
    cdef Block slots, text, numbers, offsets
    cdef readonly size_t rows, added, largest
    cdef int reserve(self) except -1
    cdef uint64_t *bounds(self) except NULL
    cdef int find(self, PartitionKeys keys, Columns batch, uint64_t *numbers) except -1


cdef class RowOrder:
    cdef Partitions partitions
    cdef Block order, within, across
    cdef size_t local_rows
    cdef uint64_t *entries(self) except NULL
    cdef int factor(self) except -1
    cdef int sort(self, keys) except -1
    cdef int drop_factors(self) except -1
    cpdef Array arranged(self, Array array)
