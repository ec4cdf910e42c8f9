/* The `dt.*` operations on date and timestamp columns. A null input gives a null result.
 *
 * MR_OVERFLOW means that a time is outside the years 1 to 9999, or that an int overflowed int64. Durations must not
 * exceed 2^60 microseconds, or the equivalent in months.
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

/* Extracts one calendar or sub-second field from each date or timestamp. */
mr_status mr_times_part(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, mr_time_part field);

/* Adds `ahead` microseconds to each time, then rounds it down to the start of its period. If `months` is not 0, periods
 * have that many months and are aligned to January 1970. Otherwise they have `size` microseconds and are aligned to
 * `origin`. For dates, the result is the day on which the period starts. */
mr_status mr_times_floor_to(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int32_t months,
                            int64_t size, int64_t origin, int64_t ahead);

/* Shifts each time: adds `months`, sets the day of the month to `day` unless that is 0, clamps it to the length of the
 * month, and adds `us` microseconds. */
mr_status mr_times_move(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int32_t months,
                        uint32_t day, int64_t us);

/* Computes value * multiply / divide, rounded down. Either `multiply` or `divide` must be 1. For floats, the product is
 * truncated to an integer first. */
mr_status mr_times_scale(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int64_t multiply,
                         int64_t divide);

/* Converts durations, given as float seconds or int days, to units of `unit` microseconds. An int result is truncated
 * toward zero. */
mr_status mr_times_total(mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows, int64_t unit);

/* Parses strings with an mr_time_parse() format, or with the common formats if `format` is empty. Invalid strings
 * become null. Returns the first invalid row, or `rows`. */
size_t mr_times_parse(mr_column *out, const mr_column *a, size_t rows, const char *format);

/* Formats times with a compiled pattern of byte pairs. A pair is either a padding mode ('0', ' ', or '-' for none) and
 * the letter of a strftime directive, or '=' and a literal byte. */
mr_status mr_times_format(mr_column *out, const mr_column *a, size_t rows, mr_string pattern, mr_arena *arena);

/* A time zone's UTC offsets in seconds during one UTC day, which has at most one transition. */
typedef struct {
    int32_t day; /* days since MR_ZONE_FIRST; 0 marks an empty entry */
    int32_t before, after;
    int32_t change; /* the first second of the day at which the offset `after` applies */
} mr_zone_day;

#define MR_ZONE_DAYS 65536     /* entries in mr_zone.days, a direct-mapped cache indexed by mr_zone_day.day */
#define MR_ZONE_FIRST -1000000 /* a day number before the year 1 */

/* How to convert a local time that is ambiguous (it occurs twice) or nonexistent (a transition skips it). */
typedef enum {
    MR_ZONE_RAISE,
    MR_ZONE_NULL,
    MR_ZONE_EARLIEST,    /* uses the offset before the transition */
    MR_ZONE_LATEST,      /* uses the offset after the transition */
    MR_ZONE_BY_ORIGIN,   /* if ambiguous: the later instant, unless that is after the origin */
    MR_ZONE_KEEP_OFFSET, /* if nonexistent: shifts by the gap's length, to the side with the origin's offset */
    MR_ZONE_KEEP_DATE,   /* if nonexistent: later by the gap's length, or earlier if that would change the date */
    MR_ZONE_GAP_END      /* if nonexistent: the instant of the transition */
} mr_zone_choice;

typedef struct {
    mr_zone_day *days;
    int to_utc;                    /* convert local time to UTC; otherwise UTC to local time */
    mr_zone_choice twice, never;   /* the choices for ambiguous and for nonexistent times */
    const uint64_t *origins;       /* the UTC instants from which the times were derived, if a choice needs them */
    const uint64_t *origin_clocks; /* the local times of those instants */
    size_t row;                    /* the row at which to resume; 0 for a new batch */
    int32_t wanted;                /* after MR_NEED_ROOM: the day that is missing from `days` */
} mr_zone;

/* Converts timestamps between UTC and local time. On MR_NEED_ROOM, add the day zone->wanted to zone->days and call
 * again. With the choice MR_ZONE_RAISE, an ambiguous or nonexistent local time returns MR_CORRUPT, and zone->row is its
 * row. */
mr_status mr_times_convert(mr_zone *zone, mr_column *out, const mr_column *a, size_t rows);

#endif
