from mrcore.kernels.base._c cimport mr_column, mr_status
from mrcore.kernels.expr._c cimport mr_arena, mr_function


cdef class Function:
    cdef mr_function function
    cdef bint is_cached
    cdef object error
    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil
