/* Sorts the rows within each window partition, one key column at a time.
 *
 * `order` lists the row indices, and `starts` divides it into runs of rows that are tied so far. Initially the runs are
 * the partitions. A pass sorts each run by one more column and splits it wherever the value changes. All passes are
 * stable, so input order breaks the remaining ties.
 *
 * A pass is an MSD radix sort of 64-bit normalized keys ("words"). Each digit starts at the highest bit of the run's
 * range of words, and an already sorted run costs one scan. Strings are sorted by their prefix words (mr_key.h), and
 * ties are resolved with the next seven bytes. Words move together with their row indices, so all memory access, except
 * to string bytes, is sequential in a bounded number of streams.
 */
#ifndef MR_OVER_SORT_H
#define MR_OVER_SORT_H

#include "analytic/mr_array.h"

typedef struct {
    size_t rows;
    uint64_t *order;
    uint8_t *starts;                       /* for each entry of `order`, whether a run begins there */
    uint64_t *spare_words, *spare_entries; /* scratch arrays, each as long as the longest run */
} mr_over_sorter;

/* Starts a sort by marking each partition as one run of tied rows. `offsets` has count + 1 entries. */
void mr_over_sort_begin(const mr_over_sorter *sorter, const uint64_t *offsets, size_t count);

/* Sorts each run of tied rows by null flag. `flags` must be arranged like sorter->order. `words` is scratch space, one
 * word per row. */
void mr_over_sort_nulls(const mr_over_sorter *sorter, const uint8_t *flags, int nulls_last, uint64_t *words);

/* Sorts each run of tied rows by a key column. `words` holds the key's values arranged like sorter->order, and is
 * overwritten. NaN is the largest float. */
void mr_over_sort_values(const mr_over_sorter *sorter, const mr_array *key, int descends, uint64_t *words);

#endif
