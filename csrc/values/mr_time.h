/* Dates and timestamps: numbers that count from 1970-01-01, and their text. The usual text is read first:
 *
 *   date      := YYYY-MM-DD
 *   timestamp := date | date ('T' | ' ') HH:MM [:SS [.digits]] [zone]
 *   zone      := 'Z' | ('+' | '-') HH [:] MM | ('+' | '-') HH
 *
 * mr_time_text.c reads the other spellings that mean the same everywhere; docs/reference/types.md lists them. They are
 * the other forms of ISO 8601, and those with the year first or with the name of the month, as logs and mail have.
 *
 * A date counts days, and a timestamp microseconds; digits behind the sixth are cut off. A time with a zone becomes
 * that of UTC. The calendar is the Gregorian one for all years, which are 0001 to 9999 in text.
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
    unsigned month, day; /* from 1 on */
} mr_date;

/* Returns the date of a day. Any number is one: some have years with more than four digits. */
mr_date mr_date_of(int64_t days);

/* Returns the day of a date. */
int64_t mr_date_days(mr_date date);

/* Sets *days to the day of a date. Returns 0 if the calendar has no such date. */
static inline int mr_date_checked(int year, int month, int day, int64_t *days)
{
    static const uint8_t most[] = {0, 31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    if (year < 1 || month < 1 || month > 12 || day < 1 || day > most[month])
        return 0;
    if (month == 2 && day == 29 && !(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)))
        return 0;
    unsigned of_march = (unsigned)year - (month <= 2), months = (unsigned)(month > 2 ? month - 3 : month + 9);
    unsigned before = of_march * 365 + of_march / 4 - of_march / 100 + of_march / 400 + (153 * months + 2) / 5;
    *days = (int64_t)before + day - 1 - MR_DATE_EPOCH;
    return 1;
}

/* Returns the day of a timestamp. */
static inline int64_t mr_time_day(int64_t us)
{
    return us / MR_DAY_US - (us % MR_DAY_US < 0);
}

/* MR_CORRUPT: the text is none. */
mr_status mr_date_parse(const uint8_t *at, size_t len, int64_t *days);
mr_status mr_timestamp_parse(const uint8_t *at, size_t len, int64_t *us);

#define MR_FORMAT_BYTES 255 /* the longest format of an expression */

typedef enum {
    MR_TIME_TIMESTAMP = 0,
    MR_TIME_DATE = 1, /* in a common spelling, it has no time of day */
    MR_TIME_DAY = 2   /* the date of a timestamp */
} mr_time_kind;

/* Reads a time by a format: one of strptime, as Python has it in the C locale, but without directives that stand for
 * several; or "DMY", "MDY" or "YMD", which take the common spellings, and dates of three numbers in that order. */
mr_status mr_time_parse(const uint8_t *at, size_t len, const char *format, mr_time_kind kind, int64_t *value);

/* Reads a common spelling. `first` is the first letter of an order of three numbers; 0: there is none. */
mr_status mr_time_parse_spelled(const uint8_t *at, size_t len, char first, mr_time_kind kind, int64_t *value);

/* Write the text, and return its length. A timestamp has a fraction of six digits unless it is 0. */
#define MR_TIMESTAMP_CHARS 48
size_t mr_date_format(int64_t days, uint8_t *out);
size_t mr_timestamp_format(int64_t us, uint8_t *out);

#endif
