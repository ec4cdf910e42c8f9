/* Window functions: compute a result for each row from the rows of its partition.
 *
 * The arrays (mr_array.h) are sorted by partition, then by the function's ordering. Every function scans them
 * sequentially, with at most two additional cursors, so they may be memory-mapped files of any size.
 *
 * Cumulative sums, and row frames of up to MR_OVER_ROUNDED_ROWS_MAX rows, add floats from left to right with ordinary
 * rounding. Longer frames and time frames use exact sums (mr_sum.h). Ints and decimals are summed in 128 bits, and wide
 * numbers (mr_wide.h) in 192 bits, so only a final result can overflow.
 */
#ifndef MR_OVER_H
#define MR_OVER_H

#include "analytic/mr_array.h"
#include "analytic/mr_frame_sums.h"
#include "base/mr_status.h"
#include "values/mr_wide.h"

#define MR_OVER_ROUNDED_ROWS_MAX 10000 /* limited because the cost per row of such sums grows with the frame width */

typedef enum {
    MR_OVER_SHIFT,
    MR_OVER_FILL,
    MR_OVER_FIRST,
    MR_OVER_LEN,
    MR_OVER_CUM_COUNT,
    MR_OVER_CUM_SUM,
    MR_OVER_CUM_MIN, /* CUM_MIN and CUM_MAX skip NaN, unless all values so far are NaN */
    MR_OVER_CUM_MAX,
    MR_OVER_RANK_AVERAGE, /* for ranks, the rows must be sorted by the argument, with nulls first or last */
    MR_OVER_RANK_MIN,
    MR_OVER_RANK_MAX,
    MR_OVER_RANK_DENSE,
    MR_OVER_RANK_ORDINAL,
    MR_OVER_ROLLING_COUNT,
    MR_OVER_ROLLING_SUM,
    MR_OVER_ROLLING_MEAN, /* not supported for wide numbers */
    MR_OVER_ROLLING_MIN,  /* ROLLING_MIN and ROLLING_MAX return NaN if the frame contains a NaN */
    MR_OVER_ROLLING_MAX,
} mr_over_kind;

typedef struct {
    mr_over_kind kind;
    int is_reversed;    /* shift, fill, first and cumulative functions start from the partition's end */
    uint64_t size;      /* the shift distance or frame size in rows, or the duration of a time frame */
    uint64_t min_count; /* a frame with fewer non-null values gives null */
    mr_array argument;  /* for counts, only its null flags are read */
    int is_wide;        /* the argument's strings encode wide numbers; other strings cannot be summed */

    /* A time frame ends at the current row's time, so it may include later rows with the same time. The rows must be
     * sorted by `times` with nulls first; a null time gives a null result. If times.values is NULL, the frame is the
     * last `size` rows. */
    mr_array times;
    const uint64_t *frame_starts; /* start time of each row's frame; if NULL, the row's time minus `size` */
    int includes_start, includes_end;

    /* Must have null flags. String results are offsets into the argument's text, except for sums of wide numbers, which
     * are appended to result.text and need free space there. */
    mr_array result;
    uint64_t *scratch; /* for rolling functions: one word per row of the largest partition */
    mr_frame_sums_fn frame_sums;
} mr_over;

/* Computes the window function for `count` partitions, where partition i is rows [offsets[i], offsets[i + 1]). Returns
 * MR_OVERFLOW if a sum does not fit its type. */
mr_status mr_over_run(mr_over *over, const uint64_t *offsets, size_t count);

#endif
