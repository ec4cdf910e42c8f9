from mrcore.kernels.shuffle cimport _c


cdef class LineKeys:
    cdef _c.mr_line_order order
    cdef bytearray fields
    cdef bint has_last_resort, reverse
