from mrcore.kernels.base._c cimport int64_t, mr_string


cdef extern from "expr/mr_elements.h" nogil:
    ctypedef struct mr_list_fault:
        int kind
        mr_string text
        int64_t number


cdef object error_of(const mr_list_fault *fault, str kind, str operation)
