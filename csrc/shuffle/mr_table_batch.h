/* A batch of keys of up to 15 bytes for the combiner table (mr_table.h), for a caller that gets them one at a time.
 *
 * A key is stored as two words, without a call of memcpy and without a branch on its length, which the words of a text
 * would mispredict. Short and middle keys have a list each, so adding them needs no such branch either. Their slots are
 * prefetched together just before that: to prefetch each slot when its key arrives is slower, because the misses of the
 * TLB then do not overlap.
 */
#ifndef MR_TABLE_BATCH_H
#define MR_TABLE_BATCH_H

#include "shuffle/mr_table.h"

#define MR_TABLE_BATCH 192        /* keys in a list; with their slots they take half of an L1 cache */
#define MR_TABLE_BATCH_KEY_MAX 15 /* most bytes of a key */

typedef struct {
    uint64_t first, second; /* the key's bytes, zero-padded, and its length as the 16th */
    int64_t value;
} mr_table_pair;

/* Zeroed, it is empty. */
typedef struct {
    mr_table_pair pairs[2][MR_TABLE_BATCH]; /* indexed by mr_table_part */
    size_t count[2];
} mr_table_batch;

static inline size_t mr_table_pair_len(const mr_table_pair *pair)
{
    return (size_t)(pair->second >> 56);
}

static inline int mr_table_batch_put_words(mr_table_batch *batch, uint64_t first, uint64_t second, size_t len,
                                           int64_t value)
{
    size_t part = len > MR_WORD_BYTES, count = batch->count[part]++;
    batch->pairs[part][count] = (mr_table_pair){first, second | (uint64_t)len << 56, value};
    return count + 1 == MR_TABLE_BATCH;
}

/* Puts a key into a batch that is not full, and returns whether it is full now. Reads key[0, 16). */
static inline int mr_table_batch_put(mr_table_batch *batch, const uint8_t *key, size_t len, int64_t value)
{
    static const uint64_t ones_then_zeros[4] = {UINT64_MAX, UINT64_MAX};
    const uint8_t *mask = (const uint8_t *)ones_then_zeros + 16 - len;
    uint64_t first = mr_load64(key) & mr_load64(mask);
    return mr_table_batch_put_words(batch, first, mr_load64(key + 8) & mr_load64(mask + 8), len, value);
}

/* The same, but reads key[-8, len): for text that is the end of an object with a header. */
static inline int mr_table_batch_put_last(mr_table_batch *batch, const uint8_t *key, size_t len, int64_t value)
{
    uint64_t middle = 0 - (uint64_t)(len > MR_WORD_BYTES);
    uint64_t partial = mr_load64(key + len - 8) >> 8 >> (56 - 8 * (len & 7)); /* the bytes after a whole word */
    uint64_t whole = mr_load64(key - (8 & ~middle));
    return mr_table_batch_put_words(batch, (whole & middle) | (partial & ~middle), partial & middle, len, value);
}

/* Moves the pairs of a batch into the table, in any order. MR_NEED_ROOM: as for mr_table_feed(). MR_OVERFLOW: a sum
 * would leave int64, so that pair was moved to *left instead. In both cases, call it again for the rest. */
mr_status mr_table_add_batch(mr_table *table, mr_table_batch *batch, mr_table_pair *left);

#endif
