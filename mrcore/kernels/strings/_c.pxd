# Cython declarations for csrc/strings/. The kernels in this directory cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "strings/mr_case.h" nogil:
    size_t MR_CASE_ROOM(size_t size)
    size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper)
