/* Converts dates and timestamps, counted from 1970-01-01, to and from text. The parser first tries this ISO form:
 *
 *   date      := YYYY-MM-DD
 *   timestamp := date | date ('T' | ' ') HH:MM [:SS [.digits]] [zone]
 *   zone      := 'Z' | ('+' | '-') HH [:] MM | ('+' | '-') HH
 *
 * mr_time_text.c parses the other unambiguous formats, which docs/reference/types.md lists: the remaining forms of ISO
 * 8601, and formats with the year first or with a month name, as in logs and email.
 *
 * A date counts days, and a timestamp microseconds; fractional digits after the sixth are truncated. A time with a zone
 * is converted to UTC. The calendar is proleptic Gregorian, and years in text are 0001 to 9999.
 */
#ifndef MR_TIME_H
#define MR_TIME_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

#define MR_DAY_US ((int64_t)86400000000)
#define MR_DATE_MIN ((int64_t)-719162) /* 0001-01-01 */
#define MR_DATE_MAX ((int64_t)2932896) /* 9999-12-31 */
#define MR_DATE_EPOCH 719468           /* days from 0000-03-01 to 1970-01-01 */

typedef struct {
    int64_t year;
    unsigned month, day; /* both start at 1 */
} mr_date;

/* Converts days since 1970 to a calendar date. Accepts any number, so the year may have more than four digits. */
mr_date mr_date_of(int64_t days);

/* Converts a calendar date to days since 1970. */
int64_t mr_date_days(mr_date date);

/* Converts a calendar date to days since 1970 in *days. Returns 0 if the date does not exist. */
static inline int mr_date_checked(int year, int month, int day, int64_t *days)
{
    static const uint8_t month_days_max[] = {0, 31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    if (year < 1 || month < 1 || month > 12 || day < 1 || day > month_days_max[month])
        return 0;
    if (month == 2 && day == 29 && !(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)))
        return 0;
    /* Count years from March, so that the leap day comes last. */
    unsigned march_year = (unsigned)year - (month <= 2), months = (unsigned)(month > 2 ? month - 3 : month + 9);
    unsigned month_start =
        march_year * 365 + march_year / 4 - march_year / 100 + march_year / 400 + (153 * months + 2) / 5;
    *days = (int64_t)month_start + day - 1 - MR_DATE_EPOCH;
    return 1;
}

/* Converts a timestamp to days since 1970, rounding down. */
static inline int64_t mr_time_day(int64_t us)
{
    return us / MR_DAY_US - (us % MR_DAY_US < 0);
}

/* These parse a date or a timestamp in any unambiguous format. They return MR_CORRUPT if the text is not valid. */
mr_status mr_date_parse(const uint8_t *text, size_t len, int64_t *days);
mr_status mr_timestamp_parse(const uint8_t *text, size_t len, int64_t *us);

#define MR_FORMAT_BYTES 255 /* maximum length of a format string in an expression */

typedef enum {
    MR_TIME_TIMESTAMP = 0,
    MR_TIME_DATE = 1, /* a date; without a strptime format, the text must not have a time of day */
    MR_TIME_DAY = 2   /* the date of a timestamp */
} mr_time_kind;

/* Parses a time with an explicit format. The format is either that of Python's strptime in the C locale, without
 * composite directives, or "DMY", "MDY" or "YMD". These three accept the unambiguous formats, and dates of three
 * numbers in the given order. */
mr_status mr_time_parse(const uint8_t *text, size_t len, const char *format, mr_time_kind kind, int64_t *value);

/* Parses a time in any of the common formats. `first` is 'D', 'M' or 'Y', the first field of a date of three numbers,
 * or 0 to accept only unambiguous dates. */
mr_status mr_time_parse_common(const uint8_t *text, size_t len, char first, mr_time_kind kind, int64_t *value);

/* Parses a time like mr_time_parse_common(), but clamps it to the years 1 to 9999. `infinity` and `-infinity`, and
 * times that an offset moves out of these years, give the last and the first value of the type. */
mr_status mr_time_parse_clamped(const uint8_t *text, size_t len, char first, mr_time_kind kind, int64_t *value);

/* These write ISO 8601 text, and return its length. A timestamp has six fractional digits unless the fraction is 0. */
#define MR_TIMESTAMP_CHARS 48
size_t mr_date_format(int64_t days, uint8_t *out);
size_t mr_timestamp_format(int64_t us, uint8_t *out);

#endif
