/* The dense table: groups whose key is one whole number, if these lie close together, as most ids do.
 *
 * Each number of a range has a row of states (mr_state.h), whether it occurs or not. So the key says where its group
 * is: nothing is hashed or compared, and the groups are in the order of their keys. A group without rows is none.
 *
 * A stream has a table for each pane of its windows, and most batches have rows of two neighbouring panes. These are
 * added in one pass. What the states of the older table need besides their rows is then in the arena of the newer one,
 * so the older table must be emptied first.
 *
 * The caller owns all memory.
 */
#ifndef MR_DENSE_H
#define MR_DENSE_H

#include "groupby/mr_result.h"

typedef struct {
    uint32_t by;             /* the column whose numbers are the keys */
    int64_t first;           /* the least key */
    uint64_t range;          /* how many keys there may be, below 2^32 */
    const mr_states *states; /* packed */
    uint64_t *groups;        /* a row of states for each key, which the caller has zeroed */
    mr_state_arena arena;
} mr_dense;

/* Adds a batch. Returns 0, and adds nothing, if a key is null or out of range, or if the arena is too small.
 *
 * With an older table, rows whose value in `times` is less than `border` go there. */
int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                 size_t rows);

/* Returns the number of groups, and sets the least and the greatest key, if there are any. */
uint64_t mr_dense_count(const mr_dense *table, int64_t *least, int64_t *most);

/* Adds the groups of another table, which then must live as long as this one. Returns 0 if they do not fit; it may have
 * added some of them. The states must be those that mr_states_can_join() knows. */
int mr_dense_join(mr_dense *table, const mr_dense *other);

/* Writes the groups from key number *next on as records, until `out` is full, and advances *next. Returns how many
 * bytes. 0: there are no more; or `room` is too small, and *next is not `range`. */
size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t room);

/* Makes rows of the groups from key number *next on, at most MR_BATCH, and advances *next. The table of results has the
 * bounds of a window as the first two columns of its key, and these are given. MR_OVERFLOW as of mr_result_read(). */
mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t bounds[2], mr_result_table *results,
                           size_t *rows);

#endif
