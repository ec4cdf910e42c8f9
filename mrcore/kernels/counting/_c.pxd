# The C interface of csrc/counting.
from mrcore.kernels.shuffle._c cimport *


cdef extern from "counting/mr_shared_table.h" nogil:
    const size_t MR_SHARED_KEY_MAX, MR_SHARED_SLACK, MR_SHARED_ID_BLOCK, MR_SHARED_CHUNK
    ctypedef enum mr_shared_mode:
        MR_SHARED_KEYS, MR_SHARED_COUNTS, MR_SHARED_BIGRAMS, MR_SHARED_DOCUMENTS, MR_SHARED_OCCURRENCES
    ctypedef struct mr_shared_slot:
        uint64_t head
    ctypedef struct mr_shared_amounts:
        size_t ids, arena_bytes, chunks
    ctypedef struct mr_shared_table:
        mr_shared_mode mode
        mr_shared_slot *slots
        uint32_t slot_count
        mr_shared_slot *keys
        uint64_t *totals
        uint8_t *arena
        uint32_t *stream
        mr_shared_amounts limit, used
        size_t rehashed_ids
    ctypedef struct mr_shared_thread:
        mr_tokenizer tokenizer
        mr_tokenize_fn tokenize, find_lines
        int lower, crosses_lines
        uint8_t *bytes
        uint8_t *long_key
        size_t key_max, longest
        uint32_t document
        uint64_t tokens
        mr_shared_amounts missing
    mr_status mr_shared_feed(mr_shared_table *table, mr_shared_thread *thread, const uint8_t *text, size_t size,
                             int final, size_t *consumed)
    double mr_shared_singleton_share(const mr_shared_table *table, const mr_shared_thread *thread)
    void mr_shared_rehash(mr_shared_table *table)
    mr_shared_amounts mr_shared_used(const mr_shared_table *table)
    const uint8_t *mr_shared_text(const mr_shared_table *table, mr_shared_slot key, uint8_t *scratch, size_t *size)

cdef extern from "counting/mr_line_buffer.h" nogil:
    const size_t MR_LINE_SLACK
    ctypedef struct mr_line_place:
        pass
    ctypedef struct mr_line_buffer:
        uint8_t *start
        uint8_t *out
        uint8_t *limit
        mr_line_place *places
        size_t place_count
        uint64_t records, count_min
        int has_counts
    void mr_divide_lines(mr_line_buffer *lines, uint32_t parts, uint8_t *out, uint32_t *sizes, uint32_t *records)

cdef extern from "counting/mr_shared_sort.h" nogil:
    const size_t MR_SHARED_COUNT_CLASSES
    ctypedef struct mr_spelling:
        pass
    ctypedef struct mr_shared_sort:
        const mr_shared_table *table
        mr_splitters splitters
        uint64_t count_min
        uint16_t *bucket_of
        mr_shared_slot *grouped
        uint32_t *rank_of
        mr_spelling *spellings
    void mr_shared_add_up(const mr_shared_table *table, uint8_t **bytes, size_t threads, size_t first, size_t stop,
                          uint32_t *histogram)
    void mr_shared_classify(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *counts, uint64_t *sizes)
    void mr_shared_group(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *positions)
    void mr_shared_sort_bucket(const mr_shared_sort *sort, size_t first, size_t count, mr_bucket_sorter *sorter)
    mr_status mr_shared_write_keys(const mr_shared_sort *sort, mr_bucket_sorter *sorter, mr_line_buffer *lines)
    bint mr_shared_rank(const mr_shared_sort *sort, size_t first, const mr_bucket_sorter *sorter)
    bint mr_sorts_below_space(const uint8_t *longer, size_t longer_size, const uint8_t *key, size_t size)
    const uint8_t *mr_spelling_text(const mr_spelling *spelling, size_t *size)

cdef extern from "counting/mr_shared_pairs.h" nogil:
    ctypedef struct mr_shared_pairs:
        const mr_shared_sort *sort
        unsigned bin_shift, second_bits
        uint32_t bin_count
        uint32_t *pairs
        uint32_t *first_of_rank
        uint32_t *rank_of_first
        const uint8_t *names
        const uint64_t *name_offsets
    ctypedef struct mr_shared_bin:
        size_t count, next
    void mr_shared_order_firsts(const mr_shared_pairs *pairs, size_t count)
    void mr_shared_count_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *counts)
    void mr_shared_group_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *positions)
    void mr_shared_sort_bin(const mr_shared_pairs *pairs, uint32_t number, size_t first, size_t count,
                            uint32_t *scratch, mr_shared_bin *bin)
    mr_status mr_shared_write_bigrams(const mr_shared_pairs *pairs, mr_shared_bin *bin, mr_line_buffer *lines)
    mr_status mr_shared_write_postings(const mr_shared_pairs *pairs, mr_shared_bin *bin, mr_line_buffer *lines)


cdef inline void place_slices(uint32_t *counts, size_t slices, size_t stride, size_t buckets,
                              uint32_t *starts) noexcept nogil:
    """Turns each slice's row of counts into the positions for its items, and sets the starts of the buckets."""
    cdef size_t bucket, row
    cdef uint32_t position = 0
    for bucket in range(buckets):
        starts[bucket] = position
        for row in range(slices):
            position += counts[row * stride + bucket]
            counts[row * stride + bucket] = position - counts[row * stride + bucket]
    starts[buckets] = position
