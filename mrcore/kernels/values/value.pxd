from mrcore.kernels.base._c cimport int64_t, mr_type


cdef int number_of_type(str name) except -1
cdef object object_of(mr_type kind, int64_t value)
cdef int count_of(object value, int64_t *count) except -2
