from mrcore.kernels.base._c cimport uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.values cimport _c


cdef class Columns:
    cdef _c.mr_column *column  # an array of `count` columns
    cdef readonly uint32_t count
    cdef readonly tuple types
    cdef public size_t rows
    cdef Pages memory
    cdef object decode
    cdef tuple formats  # keeps the columns' date and time format strings alive
    cdef object owner  # keeps alive the memory that the strings point into


cdef class TextReader:
    cdef Columns columns
    cdef const uint8_t[::1] data
    cdef Pages spare
    cdef readonly size_t next, fault_at, fault_end
    cdef readonly object fault, fault_column
    cdef int open(self, const uint8_t[::1] data, size_t at) except -1
    cdef int check(self, size_t size) except -1
    cdef int set_outcome(self, size_t next, str fault, size_t at, uint32_t column, size_t end) except -1


cdef object decoder_at(Columns columns, uint32_t column)
cdef object value_at(_c.mr_column *column, size_t row, object decode)
