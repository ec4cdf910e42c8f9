from mrcore.kernels._c cimport mr_arena, mr_column, mr_function, mr_status


cdef class Function:
    cdef mr_function function
    cdef bint is_cached
    cdef object error
    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil
