cimport cython

from mrcore.kernels.base._c cimport int64_t


cdef enum:
    MAP = 0
    FILTER = 1
    FLAT_MAP = 2
    KEY_BY = 3
    MAP_RECORD = 4  # flat_map with a function that also gets the context
    MAP_RECORD_OR_NONE = 5  # the same, but a result of None gives no elements


cdef class Sink:
    cdef int take(self, object element) except -1
    cdef int take_all(self, object items) except -1


@cython.final
cdef class Calls:
    cdef list arguments  # the argument of the latest call at each level
    cdef int64_t *numbers  # the sequence number of that call
    cdef int64_t count
    cdef size_t level
    cdef object group  # the values of the current group
    cdef int begin(self, size_t level, object argument) except -1
    cdef int forget_last_call(self) except -1
    cdef inline int begin_sink(self, size_t level, object element) except -1
    cdef object flattened(self, object result)


cdef class Chain:
    cdef Calls calls
    cdef size_t level  # of the function before the first step
    cdef bytes kinds
    cdef tuple functions
    cdef object ctx, array, expand
    cdef Sink sink
    cdef size_t steps
    cdef int run(self, object element, size_t step) except -1
    cdef int drain(self, object made, size_t step, str name) except -1
    cdef int loop(self, object items, size_t step) except -1


cdef object END  # the sentinel that next() returns for an exhausted iterator

cdef int check_flattened_pair(object function, object element, tuple pair, object ctx) except -1
cdef object iterator(object result, str name, object ctx)
