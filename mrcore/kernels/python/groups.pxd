cimport cython

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.chain cimport Calls
from mrcore.kernels.python.codec cimport ValueCodec


@cython.final
cdef class Groups:
    cdef object blocks, view
    cdef const uint8_t *at
    cdef const uint8_t *end
    cdef const uint8_t *value
    cdef const uint8_t *last
    cdef const uint8_t *next_key
    cdef size_t next_size
    cdef Scratch key
    cdef bint ahead, over
    cdef bint busy  # a value is being read, so its bytes must stay
    cdef readonly int64_t records, count
    cdef int64_t turn  # number of calls of next_group(); values of another turn can no longer be read
    cdef int64_t taken  # values of this group that Values have taken
    cdef const uint8_t *record  # the last one that was read
    cdef const uint8_t *unheld  # in the block, the group's first record that is not in `held`; NULL: none are held
    cdef list held  # copies of the group's records
    cdef size_t held_bytes, held_bytes_max
    cdef bint has_counted_ones
    cdef uint8_t[16] repeated  # an encoded int, which next_value() returns `repeats` times before it reads on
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
    cdef object source  # without `groups`: a tuple or an iterator of the values
    cdef bint ended
    cdef int64_t index  # of the next value
    cdef Groups replay  # over the held records, once another function has read further
    cdef bint has_loop  # an iterator has given a value
    cdef object on_second_loop  # called when another iterator goes on from there; may be None
    cdef bint was_advanced  # by next(values)
    cdef int64_t later_loops  # number of iterators that were made after that first value
    cdef Calls calls
    cdef int64_t call  # number of the call whose position this is; 0: nothing has read it yet
    cdef size_t level  # of that call
    cdef dict copies  # by level, the positions of other calls
    cdef inline Values of_caller(self)
    cdef Values find_position(self)
    cdef Values restarted(self)
    cdef inline object take(self)
    cdef object take_from_source(self)
    cdef const uint8_t *replayed(self, const uint8_t **end) except NULL


cdef class ValuesIterator:
    cdef Values values
    cdef bint has_begun
    cdef int64_t later_loops  # of the values, when this loop began


cdef object NO_VALUE  # what take() returns after the last value

cdef Values values_of(Groups groups, ValueCodec codec)
cpdef Values values_from(object source)
