from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.counting cimport _c


cdef class LineBuffer:
    cdef _c.mr_line_buffer lines
    cdef Pages undivided, places, part_totals
    cdef size_t chunk_bytes, parts
    cdef readonly size_t entry_max, size
    cdef int begin(self, uint8_t[::1] out, size_t entry_bytes, count_min) except -1
    cdef list finish(self, uint8_t[::1] out)
