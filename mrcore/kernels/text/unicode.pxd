from mrcore.kernels.base._c cimport mr_dispatch, mr_status, uint8_t


cdef extern from "text/mr_unicode_runs.h" nogil:
    enum:
        MR_FOLD_DOTTED_I
    ctypedef struct mr_runs_cache:
        pass
    ctypedef struct mr_unicode_rule:
        pass
    void mr_unicode_prepare(mr_unicode_rule *rule, const mr_dispatch *path, int fold, int mark_lines, mr_runs_cache *)
    mr_status mr_unicode_tokenize(const mr_unicode_rule *rule, const uint8_t *text, size_t size, int final,
                                  uint8_t *out, size_t room, size_t *consumed, size_t *written, size_t *want)


cdef class UnicodeExpander:
    cdef mr_unicode_rule rule
    cdef readonly size_t want
