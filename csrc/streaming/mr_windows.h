/* Event time for batches of rows: computes the watermark before each row, and assigns rows to windows.
 *
 * mrcore/windowing defines the semantics, and implements them one event at a time. Times are microseconds since 1970,
 * in the years 1 to 9999, and durations are at most 2^60, so no sum here overflows int64.
 */
#ifndef MR_WINDOWS_H
#define MR_WINDOWS_H

#include "base/mr_column.h"
#include "values/mr_time.h"

#define MR_TIME_FIRST (MR_DATE_MIN * MR_DAY_US)
#define MR_TIME_LAST ((MR_DATE_MAX + 1) * MR_DAY_US - 1)
#define MR_TIME_NONE INT64_MIN /* before any event */

/* The event-time clock of one partition. It must see the partition's rows in order. */
typedef struct {
    int64_t multiply, divide; /* microseconds are value * multiply / divide */
    int64_t disorder;         /* out-of-orderness bound; -1: unbounded */
    /* A row more than this far ahead advances the clock only if the next row trails it by at most this much; -1: no
     * such check. */
    int64_t future;
    int64_t greatest; /* the latest accepted time, or MR_TIME_NONE */
    int64_t ahead;    /* the last row's time if the next row must confirm it, or MR_TIME_NONE */
    int64_t floor;    /* minimum watermark: the stream's watermark when this partition appeared */
    int64_t horizon;  /* a row with a later time is future-dated, and does not advance the clock */
    /* NULL, or 0-terminated pairs: a count of future-dated rows, and the horizon after them. */
    const int64_t *horizons;
    int64_t rows;         /* number of rows seen, including rows without a time */
    int64_t future_rows;  /* number of future-dated rows seen */
    int64_t future_least; /* the earliest time of a future-dated row */
} mr_clock;

/* Returns the watermark: the time up to which no more rows are expected. */
static inline int64_t mr_clock_watermark(const mr_clock *clock)
{
    if (clock->greatest == MR_TIME_NONE || clock->disorder < 0)
        return clock->floor;
    int64_t watermark = clock->greatest - clock->disorder - 1;
    return watermark > clock->floor ? watermark : clock->floor;
}

/* Advances the clock over a batch. For each row with a valid time, writes its index, its time, and the watermark before
 * it. Returns the number of such rows. With unbounded disorder, every watermark is clock->floor. */
size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *selection, uint64_t *times,
                    uint64_t *watermarks);

/* Tumbling or sliding windows of length `size`, which start at intervals of `every`. */
typedef struct {
    int64_t size, every;
    int64_t offset; /* windows start at this time plus multiples of `every` */
    int64_t grace;  /* allowed lateness after a window's end */
    int together;   /* write one result for all windows of a row: the ends of its first and last window */
} mr_windows;

/* Clamps a window's start to the year 1, for output. */
static inline int64_t mr_windows_start(int64_t time)
{
    return time < MR_TIME_FIRST ? MR_TIME_FIRST : time;
}
/* Clamps a window's end to the year 9999, for output. */
static inline int64_t mr_windows_end(int64_t time)
{
    return time > MR_TIME_LAST ? MR_TIME_LAST : time;
}

/* The position in a batch at which window assignment resumes. */
typedef struct {
    size_t row;
    int64_t end, last; /* ends of that row's next window and last window */
    int inside;        /* whether `end` and `last` are set */
    size_t late;       /* number of rows so far that were late for all of their windows */
} mr_windows_cursor;

/* Assigns rows to windows. Writes up to MR_BATCH results, each a row index with a window's start and end. Returns their
 * count, or 0 at the end of the batch. */
size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                      mr_windows_cursor *cursor, uint32_t *selection, uint64_t *starts, uint64_t *ends);

/* Non-overlapping windows of varying size, such as calendar days. */
typedef struct {
    const int64_t *bounds; /* start and end of each window, ascending; there may be gaps between windows */
    size_t count;
    int64_t grace;
} mr_days;

/* Assigns rows to calendar windows, with the same outputs as mr_windows_run(). Stops at a row whose window is not in
 * `days`, and leaves its index in cursor->row: add the window, then call again. At the end of the batch, cursor->row
 * equals `rows`. */
size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                   mr_windows_cursor *cursor, uint32_t *selection, uint64_t *starts, uint64_t *ends);

#endif
