"""Replaces a column's values by lookup in a hash table; see :mod:`mrcore.engine.operators.value_maps`."""
from libc.string cimport memcmp, memcpy

from mrcore.kernels.base._c cimport (
    MR_OK, int64_t, mr_column, mr_hash_xxh3, mr_status, mr_string, uint8_t, uint32_t, uint64_t
)
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values cimport _c

cdef enum:
    SLOTS_PER_KEY = 4  # a minimum; most lookups of an absent key then hit an empty slot at once

cdef uint64_t GOLDEN_RATIO = 0x9E3779B97F4A7C15  # spreads consecutive ints over the slots


cdef struct Scalar:
    uint64_t number
    mr_string text  # empty for numbers


cdef struct entry:
    Scalar key
    Scalar value
    bint is_null  # whether the value is null


cdef class ValueMap(Function):
    """Looks up the first argument in a mapping, and returns the second argument for rows that are not found.

    Args:
        mapping: the keys are ints or bytes; the values are ints, floats, bytes or None. Bools, times and decimals are
            represented as ints.
    """

    cdef dict mapping  # keeps the text alive
    cdef bytearray entry_memory
    cdef bytearray slot_memory
    cdef entry *entries
    cdef uint32_t *slots  # open addressing: 0 is empty, else one more than the index of an entry
    cdef size_t mask
    cdef unsigned shift

    def __init__(self, dict mapping not None):
        cdef size_t index
        cdef size_t slot
        cdef unsigned bits = (SLOTS_PER_KEY * len(mapping) + 1).bit_length()
        self.is_cached = False  # a null key gives the second argument, which need not be null
        self.mapping = dict(mapping)
        self.mask = (<size_t>1 << bits) - 1
        self.shift = 64 - bits
        self.entry_memory = bytearray((len(mapping) + 1) * sizeof(entry))
        self.slot_memory = bytearray((self.mask + 1) * sizeof(uint32_t))
        self.entries = <entry *><uint8_t *>self.entry_memory
        self.slots = <uint32_t *><uint8_t *>self.slot_memory
        for index, (key, value) in enumerate(self.mapping.items()):
            self.entries[index].key = scalar_of(key)
            self.entries[index].value = scalar_of(value)
            self.entries[index].is_null = value is None
            slot = self.slot_of(self.entries[index].key)
            self.slots[slot] = <uint32_t>index + 1

    cdef inline size_t slot_of(self, Scalar key) noexcept nogil:
        """Returns the slot that holds ``key``, or the empty slot where it would be inserted."""
        cdef uint64_t hashed = mr_hash_xxh3(key.text.at, key.text.size, 0) if key.text.size else key.number
        cdef size_t slot = hashed * GOLDEN_RATIO >> self.shift
        while self.slots[slot] and not is_equal(&self.entries[self.slots[slot] - 1].key, &key):
            slot = (slot + 1) & self.mask
        return slot

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        cdef bint gives_text = _c.mr_type_is_text(out.type)
        cdef uint32_t index
        cdef Scalar value
        cdef size_t row
        out.nulls = 0
        for row in range(rows):
            index = 0 if a.nulls and a.null[row] else self.slots[self.slot_of(scalar_at(a, row))]
            if index:
                value = self.entries[index - 1].value
                out.null[row] = self.entries[index - 1].is_null
            else:
                value = scalar_at(b, row)
                out.null[row] = b.nulls and b.null[row]
            out.nulls += out.null[row]
            if gives_text:
                out.strings[row] = value.text
            else:
                out.numbers[row] = value.number
        return MR_OK


cdef Scalar scalar_of(value) except *:
    """Converts a Python int, float, bytes or None to a ``Scalar``. Bytes are referenced, not copied."""
    cdef Scalar result
    cdef double real
    result.number = 0
    result.text.at = <const uint8_t *>""
    result.text.size = 0
    if isinstance(value, bytes):
        result.text.at = <const uint8_t *><const char *>value
        result.text.size = len(value)
    elif isinstance(value, float):
        real = value
        memcpy(&result.number, &real, sizeof(real))
    elif value is not None:
        result.number = <uint64_t><int64_t>value
    return result


cdef inline Scalar scalar_at(const mr_column *column, size_t row) noexcept nogil:
    cdef Scalar result
    if _c.mr_type_is_text(column.type):
        result.number = 0
        result.text = column.strings[row]
    else:
        result.number = column.numbers[row]
        result.text.at = NULL
        result.text.size = 0
    return result


cdef inline bint is_equal(const Scalar *a, const Scalar *b) noexcept nogil:
    if a.number != b.number or a.text.size != b.text.size:
        return False
    return not a.text.size or not memcmp(a.text.at, b.text.at, a.text.size)
