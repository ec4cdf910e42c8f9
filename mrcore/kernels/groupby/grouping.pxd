from mrcore.kernels.aggregates._c cimport mr_state_folder, mr_states
from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer


cdef class States:
    cdef mr_states states  # the layout used when merging
    cdef mr_states packed  # the layout used in group tables
    cdef mr_state_folder folder
    cdef readonly tuple kinds
    cdef readonly bint can_join
    cdef Pages memory, folded


cdef class GroupTable:
    cdef _c.mr_grouping_table table
    cdef States states
    cdef Pages groups, key_room, columns
    cdef size_t bytes_max
    cdef bytearray value
    cdef uint64_t moved  # the group at which move() continues
    cdef readonly bint full
    cdef readonly uint64_t rows  # added since the last clear()
    cdef int open(self, by, const mr_states *states, size_t bytes_max, bint apart) except -1
    cdef int grow_key_buffer(self) except -1
    cdef bint take(self, SortBuffer buffer, uint64_t *group, uint64_t stop) except -1
