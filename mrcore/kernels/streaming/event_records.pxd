from mrcore.kernels.base._c cimport int64_t, mr_column, mr_type, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.values.columns cimport Columns


cdef enum:
    # What an event is. A record of each side of a join has the side added to its kind.
    ROW = 0
    PARTNER_CHECK = 2  # of a row that comes out depending on whether it has found a partner
    WAKE_UP = 4  # of a key that has timers
    LATE_VERSION = 5  # a late right row of an as-of join
    NULL_KEY = 8  # is added if a column of the key is null
    # The bytes behind the time in the key of a record that is no row. Rows have the number of their input there.
    PARTNER_CHECK_TAG = 0xFE
    WAKE_UP_TAG = 0xFF
    OUTPUT_BYTES = 128 << 10  # at which an operator hands its rows on


ctypedef struct Event:
    int64_t time
    uint64_t hash
    uint8_t kind
    bint has_null_key
    const uint8_t *order
    size_t order_size
    const uint8_t *key  # behind its hash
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


cdef const uint8_t *read_event(const uint8_t *at, const uint8_t *end, Event *event) except NULL
cdef int read_row(const uint8_t *at, size_t size, mr_column *columns, uint32_t count, size_t row) except -1
cdef object key_object(const uint8_t *key, size_t size, Columns scratch)


cdef inline int64_t add_time(int64_t time, int64_t more) noexcept nogil:
    """Returns the sum, or the end of the range that it would leave."""
    cdef int64_t most = 0x7FFFFFFFFFFFFFFF
    if more > 0 and time > most - more:
        return most
    if more < 0 and time < -most - 1 - more:
        return -most - 1
    return time + more
