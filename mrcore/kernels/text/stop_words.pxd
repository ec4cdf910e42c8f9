from mrcore.kernels.base._c cimport mr_status, mr_tokenize_fn, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages


cdef extern from "text/mr_stop_words.h" nogil:
    ctypedef struct mr_stop_slot:
        pass
    ctypedef struct mr_stop_set:
        mr_stop_slot *slots
        unsigned bits
        const uint8_t *text
    ctypedef struct mr_stop_rule:
        mr_tokenize_fn tokenize
        int lower
        int mark_lines
        mr_stop_set set
    void mr_stop_add(mr_stop_set *set, uint32_t at, uint32_t size)
    mr_status mr_stop_expand(const mr_stop_rule *rule, const uint8_t *text, size_t size, int final, uint8_t *out,
                             size_t room, size_t *consumed, size_t *written, size_t *want)


cdef class StopExpander:
    cdef mr_stop_rule rule
    cdef Pages slots
    cdef bytes text
    cdef readonly size_t want
