/* The direct index of a group table: an array of group ids, for keys with few possible values.
 *
 * Each key column contributes a digit: its dictionary code, or its int minus the start of a range. A row's position is
 * the mixed-radix number with these digits. A dictionary-encoded key is therefore hashed once per dictionary instead of
 * once per row, and int keys are never hashed. Ranges are learned from the rows and widened as needed.
 *
 * Building an index costs the time to zero it. It is built only if the rows added so far amortize that cost, and if it
 * is not much larger than the number of groups. Private to mr_grouping*.c.
 */
#ifndef MR_GROUPING_INDEX_H
#define MR_GROUPING_INDEX_H

#include "groupby/mr_grouping.h"

/* Discards the index. */
void mr_group_index_clear(mr_group_index *index);

/* Increases the budget for rebuilding the index, in proportion to the rows that were added. */
void mr_group_index_credit(mr_group_index *index, size_t rows);

/* Computes the index positions of rows [from, from + count), rebuilding the index first if that is necessary and
 * worthwhile. Returns 0 if the rows must be hashed instead. */
int mr_group_index_locate(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                          uint32_t *positions);

#endif
