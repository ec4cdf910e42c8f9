/* Sorts the rows of each partition of a window, one key column after the other.
 *
 * `order` lists the rows, and `starts` divides it into runs of rows that tie so far: at first the partitions. A pass
 * sorts each run by one more column, and marks where its values change. All passes are stable, so the position in the
 * input breaks the remaining ties.
 *
 * A pass is a radix sort of words, most significant digit first. Each digit begins at the highest bit in which the
 * words of a run differ, and a run that is in order already costs one scan. Strings are sorted by their prefix words
 * (mr_key.h), seven bytes deeper wherever these tie. Words move with their rows, so all access is sequential within a
 * bounded number of streams, except that to the strings.
 */
#ifndef MR_OVER_SORT_H
#define MR_OVER_SORT_H

#include "analytic/mr_array.h"

typedef struct {
    size_t rows;
    uint64_t *order;
    uint8_t *starts;                       /* for each entry of `order`, whether a run begins there */
    uint64_t *spare_words, *spare_entries; /* each as long as the longest run */
} mr_over_sorter;

/* Marks the starts of partitions, given `count` + 1 offsets. */
void mr_over_sort_begin(const mr_over_sorter *sorter, const uint64_t *offsets, size_t count);

/* Sorts by whether rows are null. `flags` are in the present order, and `words` has room for all rows. */
void mr_over_sort_nulls(const mr_over_sorter *sorter, const uint8_t *flags, int nulls_last, uint64_t *words);

/* Sorts by the values of a key. `words` are these in the present order, and are overwritten. NaN is the largest
 * float. */
void mr_over_sort_values(const mr_over_sorter *sorter, const mr_array *key, int descends, uint64_t *words);

#endif
