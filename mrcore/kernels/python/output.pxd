from mrcore.kernels.base._c cimport int64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.codec cimport ValueCodec


cdef class Output(Sink):
    cdef object write, literal, enough
    cdef int64_t limit
    cdef ValueCodec codec
    cdef bint text, keyed
    cdef int columns
    cdef list kinds
    cdef Scratch key, payload, block
    cdef readonly int64_t records, blocks, payload_bytes
    cdef bint take_sum(self, char kind, const unsigned char *key, size_t size, int64_t total) except -1
    cdef int end_element(self) except -1
    cdef int put_line(self, object element) except -1
    cdef int put_element(self, object element) except -1
    cdef int put_column(self, object value, int column) except -1
    cdef int put_call(self, object value) except -1
    cdef int put_plain(self, object value) except -1
    cdef int put_literal(self, object value, bint marked) except -1
    cdef bint put_nested(self, object value) except -1
    cdef int begin(self, const unsigned char *key, size_t size) except -1
    cdef int close_record(self) except -1
    cdef int flush(self) except -1
