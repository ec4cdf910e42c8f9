from libc.string cimport memcpy

from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch


cdef inline int put_number(uint64_t number, size_t size, Scratch out) except -1:
    """Appends the lowest 1 to 8 bytes of a number, big-endian."""
    cdef uint8_t *cursor = reserve_scratch(out, 8)
    cdef int index
    number <<= 64 - 8 * size
    for index in range(8):  # always write eight bytes, which compilers turn into one store
        cursor[index] = <uint8_t>(number >> (56 - 8 * index))
    out.used += size
    return 0


cdef inline int put_double(double number, Scratch out) except -1:
    """Appends a float, which must not be NaN, as 8 bytes that sort in numeric order."""
    cdef uint64_t word
    number += 0.0  # turns -0.0 into 0.0
    memcpy(&word, &number, 8)
    return put_number(word ^ (~<uint64_t>0 if word >> 63 else <uint64_t>1 << 63), 8, out)


cdef uint64_t get_number(const uint8_t **cursor, const uint8_t *end, size_t size) except? 0
cdef int put_ended_text(const uint8_t *text, size_t size, Scratch out) except -1
cdef bytes get_ended_text(const uint8_t **cursor, const uint8_t *end)
cdef char put_temporal(object key, Scratch out) except -1
cdef object get_temporal(char kind, const uint8_t **cursor, const uint8_t *end)
cdef int put_decimal(object key, Scratch out) except -1
cdef object get_decimal(const uint8_t **cursor, const uint8_t *end)
cdef void invert(Scratch out, size_t start) noexcept
cdef object nan_error()
