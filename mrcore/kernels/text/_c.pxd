# Cython declarations for csrc/text/. The kernels in this directory cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "text/mr_postings.h" nogil:
    const int MR_POSTINGS_ONE_MAX
    const int MR_POSTINGS_HEAD
    const int MR_POSTINGS_SPARE
    ctypedef enum mr_postings_fault:
        MR_POSTINGS_SOUND
    ctypedef struct mr_postings_cursor:
        uint64_t left
        uint64_t document
        int64_t count
        mr_postings_fault fault
    ctypedef struct mr_postings_text:
        const uint8_t *paths
        const uint64_t *offset
        uint64_t documents
        int with_counts
        size_t at
        size_t key_at
        size_t key_len
        mr_postings_cursor cursor
    const uint8_t *mr_postings_next(mr_postings_cursor *cursor, const uint8_t *next, const uint8_t *end)
    mr_status mr_postings_pack(const uint8_t *value, size_t size, uint8_t *out, size_t *out_size)
    mr_status mr_postings_format(mr_postings_text *text, const uint8_t *block, size_t size, uint8_t *out, size_t room,
                                 size_t *written)

cdef extern from "text/mr_ngrams.h" nogil:
    const int MR_NGRAMS_MAX
    ctypedef struct mr_ngrams_rule:
        uint32_t n_min
        uint32_t n_max
        uint32_t newlines_break
    mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final, int lower,
                               const mr_ngrams_rule *rule, uint8_t *out, size_t room, size_t *consumed,
                               size_t *written, size_t *want)

cdef extern from "text/mr_unicode.h" nogil:
    int mr_unicode_is_token(uint32_t point)
    uint32_t mr_unicode_fold(uint32_t point)
