from mrcore.kernels.aggregates._c cimport MR_SUM_LIMBS, mr_sum
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport ValueCodec
from mrcore.kernels.python.groups cimport Groups


cdef class Total:
    cdef int64_t whole  # the sum of the ints, excluding `large`
    cdef bint any_float
    cdef list large  # ints and partial sums that overflowed `whole`
    cdef mr_sum sum
    cdef uint64_t[MR_SUM_LIMBS] limbs
    cdef int64_t count
    cdef Scratch parts
    cdef int clear(self) except -1
    cdef int add(self, const uint8_t *start, const uint8_t *end, ValueCodec codec, str name) except -1
    cdef int add_int(self, int64_t number) except -1
    cdef int add_object(self, object number) except -1
    cdef int add_large(self, object number) except -1
    cdef int add_float(self, double number) except -1
    cdef int add_state(self, const uint8_t *start, const uint8_t *end, ValueCodec codec) except -1
    cdef size_t put_sum(self, ValueCodec codec, Scratch out) except 0
    cdef int put_mean(self, ValueCodec codec, Scratch out) except -1
    cdef object result(self)
    cdef object quotient(self, uint64_t count)
    cdef object ratio(self, uint64_t count)


cdef class Folder:
    cdef readonly str kind
    cdef int which  # the index of `kind` in KINDS
    cdef ValueCodec codec
    cdef Total total
    cdef bint has_more  # put_states() has appended only some of the states, and must be called again
    cdef readonly bytes failed_key  # the key of the group at which fold_blocks() failed, or None
    cdef int put_states(self, Groups groups, Scratch out) except -1
    cdef int add_all(self, Groups groups) except -1
    cdef object best(self, Groups groups, Scratch out)
    cdef object result(self, Groups groups)


cdef size_t put_floats(mr_sum *sum, Scratch out) except 0
cdef int put_mean_state(int64_t count, size_t parts, Scratch encoded, Scratch out) except -1
