/* The as-of join: finds, for each left row, the right row in the same partition that is closest in time.
 *
 * The right rows are sorted by partition, then by time, then by input position, and have no null times. Each search
 * starts where the previous search in that partition ended, so left rows that arrive in time order take constant time
 * each. Other rows need a binary search.
 *
 * Among right rows with equal times, the forward strategy picks the first, and the other strategies pick the last. If
 * two times are equally near, the later wins. NaN is the largest float.
 */
#ifndef MR_ASOF_H
#define MR_ASOF_H

#include "analytic/mr_array.h"

typedef enum { MR_ASOF_BACKWARD, MR_ASOF_FORWARD, MR_ASOF_NEAREST } mr_asof_strategy;

typedef struct {
    const uint64_t *offsets;   /* start of each partition in the sorted rows, then the end of the last */
    size_t count;              /* number of partitions */
    const uint64_t *order;     /* input position of each sorted row */
    mr_array times;            /* sorted times; if times.values is NULL, a partition's first row matches */
    uint64_t *hints;           /* per partition, the index within it at which the last search ended; initially 0 */
    mr_asof_strategy strategy; /* string times do not support MR_ASOF_NEAREST */
    int allows_equal;
    int has_tolerance;  /* not supported for string times */
    uint64_t tolerance; /* maximum distance; for float times, the bits of a double */
} mr_asof;

/* Replaces each left row's partition number in `numbers` with the position of the matching right row, or with
 * MR_ARRAY_NO_ROW. The partition number asof->count means that the key has no right rows. `times` must have the same
 * type as asof->times, if the join has times. */
void mr_asof_match(const mr_asof *asof, const mr_column *times, size_t rows, uint64_t *numbers);

#endif
