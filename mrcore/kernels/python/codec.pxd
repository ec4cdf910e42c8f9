cimport cython

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch

cdef enum:  # the tags that other kernels read and write
    INT_TAG = 3
    STATE_TAG = 10


cdef inline bint may_imitate_none(const char *text) noexcept:
    """Returns whether a bytes key starts like the encoding of None, so that a :class:`KeyCodec` must check it.

    Even an empty bytes object has a first byte, its terminating NUL.
    """
    return <uint8_t>text[0] == 0xFF


cdef class KeyCodec:
    cdef str kinds  # the type code of the keys; empty until the first key
    cdef const char *letters  # `kinds` as a C string
    cdef bytes descending  # a flag for each leading tuple element; None if all are ascending
    cdef Scratch inverted  # holds a descending element while it is decoded
    cdef size_t first_size  # the encoded size of the latest key's first element, if it was a non-empty tuple
    # The state while one key is encoded or decoded:
    cdef const char *letter  # the next letter of the type code
    cdef size_t begun  # the number of values and tuples started so far
    cdef size_t nones  # the number of these that are None
    cdef size_t high_bytes  # the size of the latest run of INT64_MAX values, whose bytes are all FF
    cdef size_t high_end  # the offset at which that run ends
    cdef bint may_imitate  # a value starts like the encoding of None
    cdef bint has_other_forms  # an equal key may have another representation, as with 0.0 and -0.0
    cdef int set_kinds(self, str kinds) except -1
    cdef int encode(self, object key, Scratch out) except -1
    cdef int widen(self, str kinds) except -1
    cdef int check_fixed(self, str kinds) except -1

    @cython.final
    cdef inline bint put_whole(self, object key, Scratch out) except -1

    @cython.final
    cdef bint put(self, object key, Scratch out) except -1

    @cython.final
    cdef inline int put_text(self, const uint8_t *text, size_t size, Scratch out) except -1

    @cython.final
    cdef inline int put_int(self, object key, Scratch out) except -1

    @cython.final
    cdef inline bint put_elements(self, tuple key, Scratch out) except -1
    cdef int orient(self, Py_ssize_t index, size_t start, Scratch out) except -1
    cdef int put_none(self, Scratch out) except -1
    cdef bint put_other(self, char kind, object key, Scratch out) except -1
    cdef object decode(self, const uint8_t *key, size_t size)

    @cython.final
    cdef object get(self, const uint8_t **cursor, const uint8_t *end)
    cdef bint get_none(self, const uint8_t **cursor, const uint8_t *end) except -1
    cdef object get_text(self, char kind, const uint8_t **cursor, const uint8_t *end)
    cdef tuple get_elements(self, const uint8_t **cursor, const uint8_t *end)
    cdef bint descends(self, Py_ssize_t index) except -1
    cdef object get_inverted(self, const uint8_t **cursor, const uint8_t *end)


@cython.final
cdef class ValueCodec:
    cdef object dumps, loads
    cdef bint has_small_pickles
    cdef int depth
    cdef int encode(self, object value, Scratch out) except -1
    cdef int put_pickle(self, object value, Scratch out) except -1
    cdef object decode(self, const uint8_t **cursor, const uint8_t *end)
    cdef tuple elements(self, Py_ssize_t count, const uint8_t **cursor, const uint8_t *end)


cdef int put_int_value(Scratch out, int64_t number) except -1
cdef bint is_none_key(const uint8_t *key, size_t size) noexcept
cdef const uint8_t *value_end(const uint8_t *cursor, const uint8_t *end) noexcept
