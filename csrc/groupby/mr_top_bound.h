/* Selects the rows that come before a bound in a sort order, column by column and without encoding their keys.
 *
 * The order is that of sort keys (mr_flat.h): a null is the least value, floats are ordered as in mr_ordered.h, and
 * strings by their bytes. Most rows are decided by the first column; only those that tie are compared in the next.
 */
#ifndef MR_TOP_BOUND_H
#define MR_TOP_BOUND_H

#include "base/mr_column.h"

/* One column of the sort key, and the bound's value in that column. */
typedef struct {
    uint32_t column;
    int descends;
    int is_null;
    uint64_t number; /* the value, unless the column is text */
    mr_string text;
} mr_top_bound;

/* Writes the ascending indices of the rows that sort before a bound of `count` columns, and returns their number. With
 * `keeps_ties`, rows equal to the bound are included. `selection` must hold `rows` entries, at most MR_BATCH. */
size_t mr_top_bound_select(const mr_top_bound *bound, uint32_t count, int keeps_ties, const mr_column *columns,
                           size_t rows, uint32_t *selection);

#endif
