from mrcore.kernels.base._c cimport int64_t, mr_column, mr_type, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.values.columns cimport Columns


cdef enum:
    # The kinds of events. In a join, the side (0 for left, 1 for right) is added to ROW and PARTNER_CHECK.
    ROW = 0
    PARTNER_CHECK = 2  # a deferred check for a row whose output depends on whether it has found a match
    WAKE_UP = 4  # wakes a key that has timers
    LATE_VERSION = 5  # a late right row of an as-of join
    NULL_KEY = 8  # a flag, set if a column of the key is null
    # The byte after the time in the record key of an event that is not a row. Rows have their input number there.
    PARTNER_CHECK_TAG = 0xFE
    WAKE_UP_TAG = 0xFF
    OUTPUT_BYTES = 128 << 10  # an operator flushes its output rows when they reach this size


ctypedef struct Event:
    int64_t time
    uint64_t hash
    uint8_t kind
    bint has_null_key
    const uint8_t *order
    size_t order_size
    const uint8_t *key  # the encoded key, without its hash
    size_t key_size
    const uint8_t *row
    size_t row_size


cdef class OutputRows:
    cdef Scratch rows
    cdef Columns columns
    cdef uint32_t left_count, right_count

    cdef int add(self, int64_t time, const uint8_t *order, size_t order_size, const uint8_t *later_order,
                 size_t later_size, const uint8_t *left, size_t left_size, const uint8_t *right,
                 size_t right_size) except -1


cdef const uint8_t *read_event(const uint8_t *cursor, const uint8_t *end, Event *event) except NULL
cdef int read_row(const uint8_t *cursor, size_t size, mr_column *columns, uint32_t count, size_t row) except -1
cdef object key_object(const uint8_t *key, size_t size, Columns scratch)


cdef inline int64_t add_time(int64_t time, int64_t delta) noexcept nogil:
    """Returns ``time + delta``, saturating at the limits of int64."""
    cdef int64_t int64_max = 0x7FFFFFFFFFFFFFFF
    if delta > 0 and time > int64_max - delta:
        return int64_max
    if delta < 0 and time < -int64_max - 1 - delta:
        return -int64_max - 1
    return time + delta
