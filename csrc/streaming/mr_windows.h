/* Event time in batches of rows: how far time had come before each row, and the windows that a row is in.
 *
 * mrcore/windowing says what all this means, and computes the same, one event at a time. Times are microseconds since
 * 1970, in the years 1 to 9999, and durations are at most 2^60. So no sum here leaves int64.
 */
#ifndef MR_WINDOWS_H
#define MR_WINDOWS_H

#include "base/mr_column.h"
#include "values/mr_time.h"

#define MR_TIME_FIRST (MR_DATE_MIN * MR_DAY_US)
#define MR_TIME_LAST ((MR_DATE_MAX + 1) * MR_DAY_US - 1)
#define MR_TIME_NONE INT64_MIN /* before any event */

/* The clock of a partition, which takes its rows in order. */
typedef struct {
    int64_t multiply, divide; /* microseconds are value * multiply / divide */
    int64_t disorder;         /* by which a row may be behind the greatest time before it; -1: by any time */
    int64_t future;           /* a row that is further ahead moves time if the next one is not as far behind it;
                                 -1: each row moves time */
    int64_t greatest;         /* time so far, or MR_TIME_NONE */
    int64_t ahead;            /* time of the last row, if the next one decides about it, or MR_TIME_NONE */
    int64_t floor;            /* no watermark is less: that of all partitions when this one appeared */
    int64_t horizon;          /* a row with a later time is future-dated: it does not move time */
    const int64_t *horizons;  /* NULL, or pairs: after so many future-dated rows, this is the horizon; 0 ends */
    int64_t rows;             /* that it has met, with a time or without */
    int64_t future_rows;      /* of these, the future-dated ones */
    int64_t future_least;     /* their least time */
} mr_clock;

/* Returns the time up to which no row is expected any more. */
static inline int64_t mr_clock_watermark(const mr_clock *clock)
{
    if (clock->greatest == MR_TIME_NONE || clock->disorder < 0)
        return clock->floor;
    int64_t own = clock->greatest - clock->disorder - 1;
    return own > clock->floor ? own : clock->floor;
}

/* Writes the index of each row that has a time, its time, and the watermark before it. Returns how many there are.
 * Without a disorder, watermarks are the floor. */
size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *taken, uint64_t *times,
                    uint64_t *watermarks);

/* Windows of one size, which begin every so often. */
typedef struct {
    int64_t size, every;
    int64_t offset; /* of a window's start */
    int64_t grace;  /* behind a window's end, for which it takes late rows */
    int together;   /* write one pair for all windows of a row: the ends of the first and the last one */
} mr_windows;

/* The bounds of windows that rows show are in the years 1 to 9999. */
static inline int64_t mr_windows_start(int64_t time)
{
    return time < MR_TIME_FIRST ? MR_TIME_FIRST : time;
}
static inline int64_t mr_windows_end(int64_t time)
{
    return time > MR_TIME_LAST ? MR_TIME_LAST : time;
}

/* Where to go on with a batch. */
typedef struct {
    size_t row;
    int64_t end, last; /* of the next window of that row, and of its last one */
    int inside;        /* whether these are set */
    size_t late;       /* number of rows so far that were late for all of their windows */
} mr_windows_at;

/* Writes up to MR_BATCH pairs of a row and a window: the row's index, and the window's start and end. Returns how many,
 * and 0 at the end of the batch. */
size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                      mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends);

/* Windows of any sizes that do not overlap, such as calendar days. */
typedef struct {
    const int64_t *bounds; /* start and end of each, ascending; there may be gaps between them */
    size_t count;
    int64_t grace;
} mr_days;

/* Does the same as mr_windows_run(). It stops at a row whose window is not among the known ones, which is `at->row`:
 * make that known, then call again. At the end of the batch, `at->row` is `rows`. */
size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                   mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends);

#endif
