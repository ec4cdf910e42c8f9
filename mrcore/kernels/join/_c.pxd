# Cython declarations for csrc/join/. The kernels in this package cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "join/mr_lookup.h" nogil:
    enum:
        MR_LOOKUP_DIRECT
        MR_LOOKUP_RANKED
        MR_LOOKUP_HASHED
        MR_LOOKUP_BLOOM
        MR_LOOKUP_COUNT_MAX
    ctypedef enum mr_lookup_how:
        MR_LOOKUP_INNER
    ctypedef struct mr_lookup_shape:
        uint64_t kind, has_text_keys, rows, keys, slots, bloom_words, key_bytes, has_starts, columns, width
        uint64_t entries, text_bytes
        int64_t least, most
    ctypedef struct mr_lookup_coding:
        uint32_t first, count
    ctypedef struct mr_lookup_table:
        mr_lookup_shape shape
        mr_lookup_coding *codings
        uint64_t *entries
        uint32_t *key_ends
        uint8_t *text
    ctypedef struct mr_lookup_texts:
        uint32_t *slots
        uint32_t mask, count
        uint64_t *entries
        uint8_t *text
        size_t text_bytes
    ctypedef struct mr_lookup_cursor:
        int is_identity
    size_t mr_lookup_layout(mr_lookup_table *table, uint8_t *base)
    size_t mr_lookup_encoded_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
    void mr_lookup_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *out,
                          mr_column *keys)
    void mr_lookup_intern(mr_lookup_texts *texts, const mr_column *column, size_t rows, uint32_t *codes)
    void mr_lookup_rehash(mr_lookup_texts *texts)
    size_t mr_lookup_text_bytes(const mr_column *column, size_t rows)
    void mr_lookup_measure(mr_lookup_shape *shape, const mr_column *keys, size_t rows)
    mr_status mr_lookup_insert(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count)
    void mr_lookup_rank(const mr_lookup_table *table)
    void mr_lookup_count(const mr_lookup_table *table, const uint32_t *numbers, size_t rows)
    void mr_lookup_sum(const mr_lookup_table *table, int will_place)
    void mr_lookup_place(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *placed,
                         uint32_t *numbers)
    mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from_,
                            const uint32_t *codes, const uint32_t *places, size_t rows, uint64_t *text_end)
    void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *numbers)
    void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                              uint32_t *numbers)
    size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *passes)
    size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *mine)
    size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *numbers, size_t rows,
                           mr_lookup_cursor *cursor, uint32_t *mine, uint32_t *held)
    void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings)
    void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *held, size_t rows,
                       mr_column *into)
    void mr_lookup_take(const mr_column *from_, const uint32_t *rows, size_t count, mr_column *into)
