from mrcore.kernels.base._c cimport uint8_t


cdef class Pages:
    cdef void *address
    cdef readonly size_t size
    cdef void reserve(self, size_t size) except *
    cdef void release(self) noexcept


cdef class Scratch:
    cdef uint8_t *bytes
    cdef size_t used, room
    cdef int reserve(self, size_t more) except -1
    cdef int put(self, const uint8_t *data, size_t size) except -1


cdef bytearray pack_uint32_array(numbers)


cdef inline uint8_t *reserve_scratch(Scratch scratch, size_t size) except NULL:
    """Reserves ``size`` more bytes in ``scratch``, usually without a call, and returns their address."""
    if scratch.room - scratch.used <= size:
        scratch.reserve(size)
    return scratch.bytes + scratch.used
