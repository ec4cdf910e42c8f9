from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.shuffle._c cimport mr_record_decode_bytes, mr_varint_get

from libc.string cimport memcmp


cdef enum:
    WORD = 8  # size of the time or hash with which every key begins
    VARINT_MAX = 10


ctypedef struct Record:
    const uint8_t *key
    size_t key_size
    const uint8_t *value
    size_t value_size


ctypedef struct Entry:
    uint64_t word  # the eight key bytes that the sort currently compares
    const uint8_t *record


cdef class Entries:
    cdef Pages memory
    cdef Entry *entries
    cdef size_t count
    cdef object owner

    cdef int add(self, const uint8_t *record) except -1


cdef class RecordBuffer:
    cdef Scratch records
    cdef size_t count
    cdef uint64_t least

    cdef uint8_t *begin(self, const uint8_t *key, size_t key_size, size_t value_size) except NULL


cdef int raise_corrupt_record() except -1


cdef inline const uint8_t *read_record(const uint8_t *cursor, const uint8_t *end, Record *record) except NULL:
    """Decodes a record from a file or another process, with bounds checks. Returns a pointer to its end."""
    cursor = mr_record_decode_bytes(cursor, end, &record.key, &record.key_size, &record.value, &record.value_size)
    if cursor == NULL or record.key_size < WORD:
        raise_corrupt_record()
    return cursor


cdef inline const uint8_t *read_trusted_record(const uint8_t *cursor, Record *record) noexcept nogil:
    """Decodes a record that this process wrote to memory, without bounds checks. Returns a pointer to its end."""
    cdef uint64_t size = cursor[0]
    record.key = cursor + 1 if size < 0x80 else mr_varint_get(cursor, cursor + VARINT_MAX, &size)
    record.key_size = size
    cursor = record.key + size
    size = cursor[0]
    record.value = cursor + 1 if size < 0x80 else mr_varint_get(cursor, cursor + VARINT_MAX, &size)
    record.value_size = size
    return record.value + size


cdef inline uint64_t get_word(const uint8_t *data) noexcept nogil:
    """Reads a big-endian 64-bit word."""
    return (<uint64_t>data[7] | <uint64_t>data[6] << 8 | <uint64_t>data[5] << 16 | <uint64_t>data[4] << 24
            | <uint64_t>data[3] << 32 | <uint64_t>data[2] << 40 | <uint64_t>data[1] << 48 | <uint64_t>data[0] << 56)


cdef inline uint8_t *put_word(uint8_t *out, uint64_t word) noexcept nogil:
    """Writes a big-endian 64-bit word, and returns a pointer to the byte after it."""
    cdef int byte
    for byte in range(WORD):
        out[byte] = <uint8_t>(word >> (56 - 8 * byte))
    return out + WORD


cdef inline int64_t get_time(const uint8_t *data) noexcept nogil:
    """Reads a time that :func:`put_time` wrote."""
    return <int64_t>(get_word(data) ^ (<uint64_t>1 << 63))


cdef inline uint8_t *put_time(uint8_t *out, int64_t time) noexcept nogil:
    """Writes a time big-endian with its sign bit inverted, so that it sorts as bytes. Returns the end."""
    return put_word(out, <uint64_t>time ^ (<uint64_t>1 << 63))


cdef inline int compare(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept nogil:
    """Compares two byte strings lexicographically, and returns a sign like memcmp."""
    cdef int order = memcmp(a, b, min(a_size, b_size))
    return order if order else (a_size > b_size) - (a_size < b_size)
