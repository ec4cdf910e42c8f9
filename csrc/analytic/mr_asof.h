/* The as-of join: finds for each left row the right row of its partition that is closest in time.
 *
 * The times of the right rows are sorted by partition, and within each by time and then by position. None is null. A
 * search begins where the last one in its partition ended, so left rows in the order of time take constant time each.
 * Others take a binary search.
 *
 * Of right rows with equal times, a forward search takes the first, and the others take the last. The nearest of two
 * times at the same distance is the later one. NaN is the largest float.
 */
#ifndef MR_ASOF_H
#define MR_ASOF_H

#include "analytic/mr_array.h"

typedef enum { MR_ASOF_BACKWARD, MR_ASOF_FORWARD, MR_ASOF_NEAREST } mr_asof_strategy;

typedef struct {
    const uint64_t *offsets;   /* of the partitions, and of their end */
    size_t count;              /* of partitions */
    const uint64_t *order;     /* the position of each sorted row */
    mr_array times;            /* without values: the first row of a partition is the match */
    uint64_t *hints;           /* for each partition, an index within it; zero at first */
    mr_asof_strategy strategy; /* of strings, not the nearest */
    int allows_equal;
    int has_tolerance;  /* not for strings */
    uint64_t tolerance; /* the largest distance; of floats, a float's bits */
} mr_asof;

/* Replaces the partition number of each left row by the position of its match, or by MR_ARRAY_NO_ROW. A number of
 * `count` stands for a key without right rows. `times` are of the type of the right ones, if there are any. */
void mr_asof_match(const mr_asof *asof, const mr_column *times, size_t rows, uint64_t *numbers);

#endif
