/* The index of a group table: an array with the group of each key, for keys that have few possible values.
 *
 * Each column of the key gives a digit: its code, or its int less the first of a range. The position of a row is the
 * number with these digits, in a mixed radix. So a key is hashed once for each dictionary instead of once for each row,
 * and keys of ints are never hashed. Ranges are learned from the rows and widened as needed.
 *
 * An index costs the time to zero it. It is made only if the rows so far pay for that, and if it is not much larger
 * than the groups. Private to mr_grouping*.c.
 */
#ifndef MR_GROUPING_INDEX_H
#define MR_GROUPING_INDEX_H

#include "groupby/mr_grouping.h"

/* Discards the index. */
void mr_group_index_clear(mr_group_index *index);

/* Notes that rows were added. */
void mr_group_index_credit(mr_group_index *index, size_t rows);

/* Writes the positions of `count` rows from `from` on, after replacing the index if that is needed and pays. Returns 0
 * if the rows have to be hashed. */
int mr_group_index_locate(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                          uint32_t *positions);

#endif
