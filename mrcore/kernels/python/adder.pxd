cimport cython

from mrcore.kernels.aggregates._c cimport mr_accumulate_table
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.pairs cimport PairWriter

cdef enum:
    BATCH = 256  # the maximum number of buffered pairs


@cython.final
cdef class AccumulatorTable:
    cdef mr_accumulate_table table
    cdef Pages slots
    cdef list arena  # Pages, in the order in which they were filled
    cdef int grow(self) except -1
    cdef int clear(self) except -1
    cdef void allocate_from(self, Pages chunk) noexcept


@cython.final
cdef class FloatAdder(Sink):
    cdef PairWriter writer
    cdef AccumulatorTable table
    cdef size_t room, waiting, used  # the table's memory limit, the buffered pairs, and the size of their keys
    cdef Py_UCS4 plain  # the keys' type code if they can be encoded without the writer; otherwise 0
    cdef int64_t added  # pairs added to the table since it was last flushed
    cdef int64_t bypass, bypass_next  # pairs still to bypass the table, and the length of the next bypass
    cdef Pages pages
    cdef Scratch terms  # the encoded sum, while the state of a mean is being written
    cdef uint8_t *text
    cdef const uint8_t *keys[BATCH]
    cdef uint32_t[BATCH] sizes
    cdef double[BATCH] values
    cdef int take_other(self, object element) except -1
    cdef int take_float(self, const uint8_t *key, size_t size, double value) except -1
    cdef inline int make_room(self) except -1
    cdef inline int buffer_pair(self, const uint8_t *key, size_t size, double value) except -1
    cdef int flush_buffer(self) except -1
    cdef int flush_table(self) except -1
