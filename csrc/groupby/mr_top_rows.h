/* Selects the top `limit` rows of each group, using the distribution shuffle.
 *
 * A record is a flat row (mr_flat.h) keyed by its group, with the sort key as its first field. Python functions write a
 * (sort key, row) pair instead (mr_rows.h).
 *
 * A map task keeps one min-heap per group, with the ranks of its best rows so far. A rank is the first 16 bytes of the
 * sort key, inverted, so that the worst rank is the smallest and zeroed memory is an empty heap. A row worse than the
 * root is dropped immediately; of n rows in random order, about limit * (1 + ln(n / limit)) pass. Records that better
 * rows have since displaced are periodically removed from the buffer, so little data is shuffled for any input order.
 *
 * A reduce task sorts each group's records by sort key, and keeps the first `limit`.
 */
#ifndef MR_TOP_ROWS_H
#define MR_TOP_ROWS_H

#include "shuffle/mr_flat.h"

#define MR_TOP_ROWS_NO_GROUP 0xFFFFFFFFu
#define MR_TOP_ROWS_RANK_BYTES 16 /* the leading bytes of a sort key that form a row's rank */

typedef struct {
    void *heaps;          /* `limit` ranks for each group */
    size_t limit, groups; /* only groups with an id below `groups` have a heap */
} mr_top_bounds;

/* Removes the rows that cannot be in their group's top `limit` from a batch of sort keys, and updates the heaps. Row i
 * is in group group_ids[i]. */
void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *group_ids, mr_flat_batch *batch);

/* Copies the listed rows of the columns in `from` to the columns in `to`. String contents are not copied. */
void mr_top_rows_take(const mr_column *from, uint32_t columns, const uint32_t *rows, size_t count, mr_column *to);

/* Removes the records that better rows have displaced, and compacts the buffer.
 *
 * The first *owner_count records use `layout` and have their group ids in `owners`, which is compacted with them. Later
 * records, and records with MR_TOP_ROWS_NO_GROUP, are always kept.
 */
void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *owner_count,
                       mr_buckets_buffer *buffer);

typedef struct {
    size_t limit;
    /* Indexed by tag - MR_FLAT_TAG: the bytes of field sizes in the layout's first section, or 0 for an unused tag. */
    uint32_t heads[128];
    uint8_t *keys;            /* capacity: the bytes of all records, plus 4 per record, plus MR_BUCKET_SLACK */
    mr_bucket_entry *scratch; /* capacity: two entries per record */
} mr_top_selector;

/* Keeps the top `limit` records of each group, in sort-key order, and updates *count. The entries must be sorted by
 * group key. Returns MR_CORRUPT if a record has no sort key. */
mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                             size_t *count);

/* Copies records to `out`, starting at `offset`, and points their entries at the copies. Returns the end offset. */
size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t offset);

#endif
