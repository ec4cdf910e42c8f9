cimport cython

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.chain cimport Calls
from mrcore.kernels.python.codec cimport ValueCodec


@cython.final
cdef class Groups:
    cdef object blocks, view
    cdef const uint8_t *at  # the next record in the current block
    cdef const uint8_t *end  # the end of that block
    cdef const uint8_t *value  # the next value in the current record
    cdef const uint8_t *last  # the end of that record's values
    cdef const uint8_t *next_key
    cdef size_t next_size
    cdef Scratch key
    cdef bint ahead, over  # the current record belongs to the next group; the input has ended
    cdef bint busy  # a value is being decoded, so its bytes must stay valid
    cdef readonly int64_t records, count
    cdef int64_t turn  # counts the calls of next_group(), to detect reads of an earlier group's values
    cdef int64_t taken  # the number of this group's values that `Values` objects have read
    cdef const uint8_t *record  # the start of the current record
    cdef const uint8_t *unheld  # the group's first record in the block that is not yet in `held`; NULL if replay is off
    cdef list held  # copies of the group's records, for replay
    cdef size_t held_bytes, held_bytes_max
    cdef bint has_counted_ones
    cdef uint8_t[16] repeated  # an encoded int, which next_value() returns `repeats` times before it continues
    cdef const uint8_t *repeated_end
    cdef int64_t repeats
    cdef int hold(self) except -1
    cdef bint step(self) except -1
    cdef bint next_group(self) except -1
    cdef const uint8_t *next_value(self, const uint8_t **end) except? NULL
    cdef inline bint has_value(self) except -1
    cdef int64_t take_ones(self) except -1
    cdef void repeat(self, int64_t number, int64_t times) noexcept
    cdef bint add_ints(self, int64_t *total) except -1


cdef class Values:
    cdef Groups groups
    cdef ValueCodec codec
    cdef int64_t group
    cdef object source  # a tuple or iterator of the values, used if `groups` is None
    cdef bint ended
    cdef int64_t index  # the index of the next value
    cdef Groups replay  # reads the copied records, once another function has read further
    cdef bint has_loop  # an iterator over these values has started
    cdef object on_second_loop  # called when a second iterator continues from the same position; may be None
    cdef bint was_advanced  # next(values) was called directly
    cdef Calls calls
    cdef int64_t call  # the sequence number of the call that owns this read position; 0 before the first read
    cdef size_t level  # the level of that call
    cdef dict copies  # the read positions of other calls, by level
    cdef inline Values of_caller(self)
    cdef Values find_position(self)
    cdef Values restarted(self)
    cdef inline object take(self)
    cdef object take_from_source(self)
    cdef const uint8_t *replayed(self, const uint8_t **end) except NULL


cdef class ValuesIterator:
    cdef Values values
    cdef bint has_begun


cdef object NO_VALUE  # the sentinel that take() returns after the last value

cdef Values values_of(Groups groups, ValueCodec codec)
cpdef Values values_from(object source, object on_second_loop=*)
