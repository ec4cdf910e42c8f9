/* The operations of the namespace dt on columns of dates and timestamps. What is made of a null is null.
 *
 * MR_OVERFLOW: a time is outside the years 1 to 9999, or an int outside int64. Durations are at most 2^60 microseconds,
 * or as many months.
 */
#ifndef MR_TIMES_H
#define MR_TIMES_H

#include "expr/mr_convert.h"
#include "base/mr_cpu.h"

typedef enum {
    MR_WEEKDAY,
    MR_WEEK,
    MR_ISO_YEAR,
    MR_QUARTER,
    MR_ORDINAL_DAY,
    MR_DAYS_IN_MONTH,
    MR_IS_LEAP_YEAR,
    MR_MILLISECOND,
    MR_MICROSECOND,
    MR_NANOSECOND
} mr_time_part;

mr_status mr_times_part(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, mr_time_part wanted);

/* Finds the start of the period that has each time plus `ahead`. Periods have so many months and begin in January 1970,
 * or without months, they have `size` microseconds, and one begins at `origin`. A date gives the day of that start. */
mr_status mr_times_floor_to(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int32_t months,
                            int64_t size, int64_t origin, int64_t ahead);

/* Adds months, goes to a day of the month unless that is 0 (or to the last of a shorter month), and adds `us`. */
mr_status mr_times_move(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int32_t months,
                        uint32_t day, int64_t us);

/* Computes value * multiply / divide, of which one is 1, rounded down. A product of floats loses its fraction. */
mr_status mr_times_scale(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int64_t multiply,
                         int64_t divide);

/* Counts the units of so many microseconds in a float of seconds or an int of days. An int result has no fraction. */
mr_status mr_times_total(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int64_t unit);

/* Reads texts in a format of mr_time_parse(), or if that is empty, in the common spellings. Others become null.
 * Returns the first row of such a text, or `rows`. */
size_t mr_times_parse(mr_column *out, const mr_column *a, size_t rows, const char *format);

/* Writes times by a pattern of pairs of bytes. The first is how a number is padded ('0', ' ' or '-' for none), and
 * the second the letter of a directive of strftime; or the first is '=', and the second stands for itself. */
mr_status mr_times_format(mr_column *out, const mr_column *a, size_t rows, mr_string pattern, mr_arena *arena);

/* By how many seconds the clocks of a zone are ahead of UTC on one day, in which they change once at most. */
typedef struct {
    int32_t day; /* 0 for none: it counts from MR_ZONE_FIRST */
    int32_t before, after;
    int32_t change; /* the first second of the day that has `after` */
} mr_zone_day;

#define MR_ZONE_DAYS 65536     /* of a table, which has a day at its remainder */
#define MR_ZONE_FIRST -1000000 /* before the year 1 */

/* What becomes of a time that clocks show twice, or never. */
typedef enum {
    MR_ZONE_RAISE,
    MR_ZONE_NULL,
    MR_ZONE_EARLIEST,    /* subtracts the offset that holds before the change */
    MR_ZONE_LATEST,      /* subtracts the one after it */
    MR_ZONE_BY_ORIGIN,   /* shown twice: the later moment, unless that is after the origin */
    MR_ZONE_KEEP_OFFSET, /* skipped: moves by the length of the gap, to the side that has the offset of the origin */
    MR_ZONE_GAP_END      /* skipped: the moment of the change */
} mr_zone_choice;

typedef struct {
    mr_zone_day *days;
    int to_utc; /* from what clocks show; else the other way */
    mr_zone_choice twice, never;
    const uint64_t *origins;       /* the moments from which the times were computed, if a choice needs them */
    const uint64_t *origin_clocks; /* what clocks show at those moments */
    size_t row;                    /* where to go on; 0 for a new batch */
    int32_t wanted;                /* the day that the table lacks */
} mr_zone;

/* Converts timestamps. MR_NEED_ROOM: add the wanted day, and call again. MR_CORRUPT: `row` is shown twice, or never. */
mr_status mr_times_convert(mr_zone *zone, mr_column *out, const mr_column *a, size_t rows);

#endif
