from mrcore.kernels.base._c cimport uint8_t


cdef extern from "strings/mr_normalize.h" nogil:
    ctypedef enum mr_normal_form:
        pass
    const size_t MR_NORMALIZE_NO_ROOM
    size_t mr_normalize_check(mr_normal_form form, const uint8_t *text, size_t size)
    size_t mr_normalize(mr_normal_form form, const uint8_t *text, size_t size, size_t unchanged, uint8_t *out,
                        size_t room)
