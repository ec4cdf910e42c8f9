/* The first rows of each group in some order, through the distribution shuffle.
 *
 * A record is a flat row (mr_flat.h) under the key of its group. Its first field is its sort key. Python functions
 * write the pair of both instead (mr_rows.h).
 *
 * A map task keeps a heap for each group, with the ranks of its best rows so far. A rank is the first 16 bytes of a
 * sort key, inverted, so that the worst rank is the least and zeros are an empty heap. A row that is worse than the
 * root is dropped at once; of n rows in random order, about limit * (1 + ln(n / limit)) pass. Records that better rows
 * have displaced since are removed from the buffer from time to time, so little is shuffled in any order.
 *
 * A reduce task sorts the records of each group by their sort keys, and keeps the first ones.
 */
#ifndef MR_TOP_ROWS_H
#define MR_TOP_ROWS_H

#include "shuffle/mr_flat.h"

#define MR_TOP_ROWS_NO_GROUP 0xFFFFFFFFu
#define MR_TOP_ROWS_RANK_BYTES 16

typedef struct {
    void *heaps;          /* `limit` ranks for each group */
    size_t limit, groups; /* groups with higher numbers have no heap */
} mr_top_bounds;

/* Removes the rows that cannot be among the first from a batch of sort keys. Row i is in group numbers[i]. */
void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *numbers, mr_flat_batch *batch);

/* Copies some rows of columns into others. Strings stay where they are. */
void mr_top_rows_take(const mr_column *from, uint32_t columns, const uint32_t *rows, size_t count, mr_column *to);

/* Removes displaced records from a buffer. The first *known ones have the groups in `owners`, which move with them, and
 * the layout; MR_TOP_ROWS_NO_GROUP and the others stay. */
void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *known,
                       mr_buckets_buffer *buffer);

typedef struct {
    size_t limit;
    /* for each tag less MR_FLAT_TAG, the bytes of sizes in its first section; 0: no layout has it */
    uint32_t heads[128];
    uint8_t *keys;            /* room for the bytes of all records, 4 more for each, and MR_BUCKET_SLACK */
    mr_bucket_entry *scratch; /* room for two entries for each record */
} mr_top_selector;

/* Reduces *count sorted records to the first ones of each key, in their order. MR_CORRUPT: one has no sort key. */
mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                             size_t *count);

/* Copies records to out[at...], to which their entries refer afterwards. Returns the offset behind them. */
size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t at);

#endif
