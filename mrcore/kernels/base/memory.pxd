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


cdef bytearray numbers_of(numbers)


cdef inline uint8_t *room_for(Scratch scratch, size_t more) except NULL:
    """Does :meth:`Scratch.reserve`, mostly without a call. Returns where the room is."""
    if scratch.room - scratch.used <= more:
        scratch.reserve(more)
    return scratch.bytes + scratch.used
