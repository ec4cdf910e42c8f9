from mrcore.kernels.base._c cimport uint8_t, uint16_t, uint32_t, uint64_t

# The record of a document, line or paragraph.
cdef packed struct HashRecord:
    uint64_t low, high  # the hash
    uint64_t position
    uint32_t detail  # a document's size in bytes, or the number of a line or paragraph; and the bit TAIL_BIT

# Follows a record whose TAIL_BIT is set, and is followed by the rank and the id.
cdef packed struct Tail:
    uint16_t id_size
    uint8_t rank_size
    uint8_t is_reference  # the document ranks before all others, and is never removed

cdef enum:
    TAIL_BIT = 31
    DETAIL_MAX = 0x7FFFFFFF
