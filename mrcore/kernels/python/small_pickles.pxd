from mrcore.kernels.base._c cimport uint8_t

cdef enum:
    SMALL_PICKLE_BYTES = 4096  # beyond this, the fixed cost of Python's pickler no longer matters

cdef Py_ssize_t dump_small(object value, uint8_t *out) except -1
cdef object load_small(const uint8_t *pickled, size_t size)
