from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.memory cimport Scratch


cdef class KeyCodec:
    cdef str kinds  # the type, with one letter for each element; empty: no key was seen yet
    cdef size_t at  # position in kinds, while a key is encoded or decoded
    cdef int encode(self, object key, Scratch out) except -1
    cdef int put(self, object key, Scratch out, bint inner) except -1
    cdef int put_text(self, const uint8_t *text, size_t size, Scratch out, bint inner) except -1
    cdef object decode(self, const uint8_t *key, size_t size)
    cdef object get(self, const uint8_t **at, const uint8_t *end, bint inner)


cdef class ValueCodec:
    cdef object dumps, loads
    cdef int depth
    cdef int encode(self, object value, Scratch out) except -1
    cdef object decode(self, const uint8_t **at, const uint8_t *end)
    cdef tuple elements(self, Py_ssize_t count, const uint8_t **at, const uint8_t *end)


cdef const uint8_t *value_end(const uint8_t *at, const uint8_t *end) noexcept
