from mrcore.kernels.base._c cimport uint16_t


cdef class Filter:
    cdef list conditions
    cdef size_t windows
    cdef Py_ssize_t narrow(self, list cursors, size_t rows, size_t rows_left, uint16_t *selection,
                           size_t count) except -1
