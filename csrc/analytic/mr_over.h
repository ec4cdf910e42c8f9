/* Window functions: a result for each row, from the rows of its partition.
 *
 * The arrays (mr_array.h) are sorted by partition, and within each by the function's order. Every function scans them
 * from one end to the other, with at most two more cursors, so they may be mapped files of any size.
 *
 * Floats are added from left to right by cumulative sums, and in frames of up to MR_OVER_ROUNDED_ROWS_MAX rows. Longer
 * frames and those of time have exact sums (mr_sum.h). Ints and decimals are added in 128 bits, and wide
 * numbers (mr_wide.h) in 192, so only a result can overflow.
 */
#ifndef MR_OVER_H
#define MR_OVER_H

#include "analytic/mr_array.h"
#include "analytic/mr_frame_sums.h"
#include "base/mr_status.h"
#include "values/mr_wide.h"

#define MR_OVER_ROUNDED_ROWS_MAX 10000 /* the time of such sums grows with the width of a frame */

typedef enum {
    MR_OVER_SHIFT,
    MR_OVER_FILL,
    MR_OVER_FIRST,
    MR_OVER_LEN,
    MR_OVER_CUM_COUNT,
    MR_OVER_CUM_SUM,
    MR_OVER_CUM_MIN, /* these two skip NaN, unless there is no other value so far */
    MR_OVER_CUM_MAX,
    MR_OVER_RANK_AVERAGE, /* the rows are sorted by the argument, with nulls first or last */
    MR_OVER_RANK_MIN,
    MR_OVER_RANK_MAX,
    MR_OVER_RANK_DENSE,
    MR_OVER_RANK_ORDINAL,
    MR_OVER_ROLLING_COUNT,
    MR_OVER_ROLLING_SUM,
    MR_OVER_ROLLING_MEAN, /* not of wide numbers */
    MR_OVER_ROLLING_MIN,  /* these two give NaN for a frame that has one */
    MR_OVER_ROLLING_MAX,
} mr_over_kind;

typedef struct {
    mr_over_kind kind;
    int is_reversed;    /* a shift, a fill, the first row or a cumulative function begins at a partition's end */
    uint64_t size;      /* the rows of a shift or a frame, or the length of a frame of time */
    uint64_t min_count; /* of values in a frame, for a result that is not null */
    mr_array argument;  /* a count needs only its nulls */
    int is_wide;        /* the argument's strings are wide numbers; other strings have no sums */

    /* A frame of time ends at the row's time, and has rows before and after it. The rows are sorted by `times`, with
     * nulls first, whose results are null. Without times, the frame is that of the last `size` rows. */
    mr_array times;
    const uint64_t *frame_starts; /* the time at which each frame begins; NULL: `size` before its end */
    int includes_start, includes_end;

    mr_array result; /* with flags. Strings refer to the argument's text, except for sums, which need room for theirs */
    uint64_t *scratch; /* a word for each row of the largest partition, for rolling functions */
    mr_frame_sums_fn frame_sums;
} mr_over;

/* Computes a function for partitions with `count` + 1 offsets. MR_OVERFLOW: a sum does not fit its type. */
mr_status mr_over_run(mr_over *over, const uint64_t *offsets, size_t count);

#endif
