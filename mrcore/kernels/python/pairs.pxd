from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.python.chain cimport Chain, Sink
from mrcore.kernels.python.codec cimport KeyCodec, ValueCodec
from mrcore.kernels.shuffle.radix cimport SortBuffer
from mrcore.kernels.shuffle.table cimport CountTable


cdef class PairWriter(Sink):
    cdef object owner, place, fold
    cdef int wanted     # which values the fold takes
    cdef readonly KeyCodec keys
    cdef ValueCodec values
    cdef SortBuffer buffer
    cdef CountTable table, samples
    cdef int64_t sampling
    cdef Scratch key, value, past
    cdef Pages pages
    cdef uint8_t *text
    cdef uint32_t *offset
    cdef int64_t *number
    cdef size_t waiting
    cdef bint ones
    cdef uint32_t partitions
    cdef public int64_t bypass
    cdef readonly int64_t pairs, added
    cdef bint plain     # keys are bytes, which wait without being encoded
    cdef object last    # the int that was added last, and
    cdef int64_t last_number  # its value in C
    cdef int wait(self, const uint8_t *key, size_t size, int64_t number) except -1
    cdef int pass_on(self) except -1
    cdef int add_sample(self, const uint8_t *key, size_t size) except -1
    cdef int add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1
    cdef int encode_key(self, object key) except -1
    cdef int put_partition(self, object key) except -1
    cdef int add_value(self, object value) except -1
    cdef int add_number(self, const uint8_t *key, size_t size, int64_t number) except -1


cdef class RecordFeed:
    cdef Chain chain
    cdef int tokenizer
    cdef bint lower
    cdef str encoding
    cdef readonly bytes undecoded
    cdef readonly size_t offset
    cdef public size_t base
    cdef readonly int64_t records, skipped
    cdef public object skip
    cdef int64_t[::1] cell
    cdef int run(self, const uint8_t *text, size_t size, size_t at) except -1


cdef class ElementFeed:
    cdef Chain chain
    cdef readonly int64_t offset, records, skipped
    cdef public object skip
    cdef int64_t[::1] cell
