/* Sorts and writes the bigrams or postings in the stream of a shared table, as pairs of integers.
 *
 * A bigram is the ranks of its words (mr_shared_sort.h), and a posting is a rank and a document's number. The upper
 * bits of the first number select the pair's bin. The rest of the pair has 32 bits, and is radix-sorted within its bin.
 * A pair becomes text only in the output.
 */
#ifndef MR_SHARED_PAIRS_H
#define MR_SHARED_PAIRS_H

#include "counting/mr_shared_sort.h"

typedef struct {
    const mr_shared_sort *sort;
    unsigned bin_shift;   /* the bits of the first number that are stored in a pair */
    unsigned second_bits; /* less than 32, and at most 32 together with bin_shift */
    uint32_t bin_count;
    uint32_t *pairs; /* by bin */
    /* Both are NULL if the first words of bigrams are in the order of their ranks; see mr_shared_order_firsts(). */
    uint32_t *first_of_rank, *rank_of_first;
    const uint8_t *names;         /* of the documents, one after another, and MR_SHARED_SLACK more bytes */
    const uint64_t *name_offsets; /* where each name starts, and where the last one ends */
} mr_shared_pairs;

/* The distinct pairs of a sorted bin. */
typedef struct {
    uint32_t first; /* the first number of a pair whose stored bits are all 0 */
    const uint32_t *pairs;
    const uint32_t *ends; /* for each, the total count of the pairs up to it */
    size_t count, next;
} mr_shared_bin;

/* Orders `count` ranked words as if a space followed each, as it does in a bigram. A word then comes after those that
 * continue it with a control character. Fills `first_of_rank` and `rank_of_first`. */
void mr_shared_order_firsts(const mr_shared_pairs *pairs, size_t count);

/* Replaces the ids in chunks [first, stop) of the stream with ranks, and adds the pairs to their bins' `counts`, which
 * needs one more entry than there are bins. */
void mr_shared_count_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *counts);

/* Stores the pairs of those chunks, each at its bin's entry of `positions`, which it advances. */
void mr_shared_group_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *positions);

/* Sorts the bin `number`, which is pairs[first, first + count). `scratch` needs `count` entries, which `bin` uses. */
void mr_shared_sort_bin(const mr_shared_pairs *pairs, uint32_t number, size_t first, size_t count, uint32_t *scratch,
                        mr_shared_bin *bin);

/* Write lines for a sorted bin, from `bin->next` on. They return MR_NEED_FLUSH if pairs remain. A line of an index may
 * continue in the next buffer. */
mr_status mr_shared_write_bigrams(const mr_shared_pairs *pairs, mr_shared_bin *bin, mr_line_buffer *lines);
mr_status mr_shared_write_postings(const mr_shared_pairs *pairs, mr_shared_bin *bin, mr_line_buffer *lines);

#endif
