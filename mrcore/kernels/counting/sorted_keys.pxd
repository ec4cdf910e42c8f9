from mrcore.kernels.base._c cimport uint32_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.counting cimport _c
from mrcore.kernels.counting.shared_table cimport SharedTable


cdef class KeySort:
    cdef SharedTable table
    cdef _c.mr_shared_sort sort
    cdef list splitter_keys
    cdef Pages splitters, histograms, counts, sizes, bucket_starts, bucket_of, rank_of
    cdef uint32_t *starts
    cdef size_t ids, stride, longest_key
    cdef bint has_control
    cdef readonly size_t slices, bucket_count, key_count, sorter_bytes
    cdef size_t first_id(self, size_t number) except? 0
    cdef size_t data_bytes(self, size_t bucket) noexcept
    cdef bint has_reordered_firsts(self) noexcept
