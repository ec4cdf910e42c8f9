/* Batches keys of up to 15 bytes for the combiner table (mr_table.h), for callers that produce one key at a time.
 *
 * A key is stored as two words, without calling memcpy and without branching on its length, which is unpredictable in
 * text. Short and middle keys have separate lists, so inserting them needs no such branch either. All slots are
 * prefetched together just before insertion. Prefetching each slot as its key arrives is slower, because the TLB misses
 * do not overlap.
 */
#ifndef MR_TABLE_BATCH_H
#define MR_TABLE_BATCH_H

#include "shuffle/mr_table.h"

#define MR_TABLE_BATCH 192        /* keys per list; with their slots, they fill half of an L1 cache */
#define MR_TABLE_BATCH_KEY_MAX 15 /* maximum key length */

typedef struct {
    uint64_t first, second; /* the key's bytes, zero-padded, and its length as the 16th */
    int64_t value;
} mr_table_pair;

/* Pairs waiting to be added to a table. A zeroed batch is empty. */
typedef struct {
    mr_table_pair pairs[2][MR_TABLE_BATCH]; /* indexed by mr_table_part */
    size_t count[2];
} mr_table_batch;

static inline size_t mr_table_pair_len(const mr_table_pair *pair)
{
    return (size_t)(pair->second >> 56);
}

/* Appends a key, given as two zero-padded words, to the list for its length. Returns whether that list is now full. */
static inline int mr_table_batch_put_words(mr_table_batch *batch, uint64_t first, uint64_t second, size_t len,
                                           int64_t value)
{
    size_t part = len > MR_WORD_BYTES, count = batch->count[part]++;
    batch->pairs[part][count] = (mr_table_pair){first, second | (uint64_t)len << 56, value};
    return count + 1 == MR_TABLE_BATCH;
}

/* Appends a key and value to a batch that is not full, and returns whether it is now full. Reads key[0, 16). */
static inline int mr_table_batch_put(mr_table_batch *batch, const uint8_t *key, size_t len, int64_t value)
{
    static const uint64_t ones_then_zeros[4] = {UINT64_MAX, UINT64_MAX};
    const uint8_t *mask = (const uint8_t *)ones_then_zeros + 16 - len;
    uint64_t first = mr_load64(key) & mr_load64(mask);
    return mr_table_batch_put_words(batch, first, mr_load64(key + 8) & mr_load64(mask + 8), len, value);
}

/* Like mr_table_batch_put(), but reads key[-8, len) instead of past the key, for text stored at the end of an object
 * that has a header. */
static inline int mr_table_batch_put_last(mr_table_batch *batch, const uint8_t *key, size_t len, int64_t value)
{
    uint64_t middle_mask = 0 - (uint64_t)(len > MR_WORD_BYTES);
    uint64_t partial = mr_load64(key + len - 8) >> 8 >> (56 - 8 * (len & 7)); /* the bytes after a whole word */
    uint64_t whole = mr_load64(key - (8 & ~middle_mask));
    return mr_table_batch_put_words(batch, (whole & middle_mask) | (partial & ~middle_mask), partial & middle_mask, len,
                                    value);
}

/* Moves the pairs of a batch into the table, in any order.
 *
 * On MR_NEED_ROOM, grow the part named by table->want. On MR_OVERFLOW, a pair whose sum would overflow int64 was moved
 * to *overflow_pair instead. In both cases, call again for the remaining pairs.
 */
mr_status mr_table_add_batch(mr_table *table, mr_table_batch *batch, mr_table_pair *overflow_pair);

#endif
