from mrcore.kernels.base._c cimport mr_column
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.expr cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef class Computer:
    cdef readonly list failures
    cdef tuple watched
    cdef Columns results
    cdef Pages memory, text_pages  # the column buffers, and the arena for computed text
    cdef list keep_alive  # objects that the C structures point into
    cdef bytearray steps, result_indexes
    cdef size_t read, count, columns  # the numbers of input columns, of steps, and of all columns
    cdef _c.mr_computer computer
    cdef int make_caches(self, list steps, set constant_columns) except -1
    cdef int fill_set(self, mr_column *column, values, bint keeps_bits) except -1
    cdef int fill(self, mr_column *column, value) except -1
    cdef int grow(self) except -1
    cdef int record_new_nulls(self, size_t step, const mr_column *argument, const mr_column *result) except -1
    cdef int compute(self, const mr_column *inputs, size_t rows) except -1
    cdef const mr_column *result(self, size_t index) noexcept
