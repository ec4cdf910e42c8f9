/* A direct-indexed aggregation table for a single integer key with a narrow range, as most ids have.
 *
 * Every key in the range has a row of aggregate states (mr_state.h), whether or not the key occurs. The key is the
 * index of its group, so nothing is hashed or compared, and the groups are in key order. A group with a row count of 0
 * is treated as absent.
 *
 * A stream has one table for each pane of its windows. Most batches span two adjacent panes, and are added to both
 * tables in one pass. The states of the older table then allocate their extra memory from the arena of the newer table,
 * so the older table must be emptied first.
 *
 * The caller owns all memory.
 */
#ifndef MR_DENSE_H
#define MR_DENSE_H

#include "groupby/mr_result.h"

typedef struct {
    uint32_t by;             /* index of the key column */
    int64_t first;           /* the smallest key in the range */
    uint64_t range;          /* number of keys in the range, below 2^32 */
    const mr_states *states; /* layout of the aggregate states; must be packed */
    uint64_t *groups;        /* one row of states per key, zeroed by the caller */
    mr_state_arena arena;
} mr_dense;

/* Aggregates a batch. Returns 0, and adds nothing, if a key is null or out of range, or if the arena is too small.
 *
 * If `older` is not NULL, it receives the rows whose value in `times` is less than `border`.
 */
int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                 size_t rows);

/* Returns the number of non-empty groups. If there are any, sets *min_key and *max_key. */
uint64_t mr_dense_count(const mr_dense *table, int64_t *min_key, int64_t *max_key);

/* Merges the groups of `other` into `table`. Afterwards `other` must live as long as `table`. Returns 0 if the groups
 * do not fit, possibly after merging some of them. mr_states_can_combine() must be true for the states. */
int mr_dense_merge(mr_dense *table, const mr_dense *other);

/* Encodes groups as records, starting at group index *next, until `out` is full, and advances *next. Returns the number
 * of bytes written. 0 means that no groups are left or, if *next is less than `range`, that `capacity` is too small. */
size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t capacity);

/* Converts up to MR_BATCH groups to result rows, starting at group index *next. Advances *next and sets *rows. The
 * first two key columns of `results` are the window's start and end, taken from `bounds`. Returns MR_OVERFLOW in the
 * same cases as mr_result_read(). */
mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t bounds[2], mr_result_table *results,
                           size_t *rows);

#endif
