/* Branch-free 32-bit calendar arithmetic, so that the compiler vectorizes loops over dates.
 *
 * It is correct for the day of any timestamp. Internally, years begin on 1 March, which puts the leap day last.
 */
#ifndef MR_CALENDAR_H
#define MR_CALENDAR_H

#include "values/mr_time.h"

#define MR_CYCLES 800 /* 400-year cycles that are added to make the day of any timestamp positive */
#define MR_CYCLES_DAYS ((uint32_t)MR_DATE_EPOCH + MR_CYCLES * 146097u)

typedef struct {
    int32_t year;
    uint32_t month, day, of_year; /* month, day of the month and day of the year, each starting at 1 */
    uint32_t is_leap;
} mr_civil;

/* Returns whether a year is a leap year. A multiple of 25 must be divisible by 16 (so by 400), any other year by 4. */
static inline uint32_t mr_is_leap(int32_t year)
{
    uint32_t positive = (uint32_t)year + MR_CYCLES * 400;
    return !(positive & (positive % 25 ? 3 : 15));
}

/* Converts days since 1970 to a calendar date. */
static inline mr_civil mr_civil_of(uint32_t days)
{
    /* In quarter days, a century averages 146097 and a year 1461. From March on, every 5 months have 153 days. */
    uint32_t quarter_days = 4 * (days + MR_CYCLES_DAYS) + 3;
    uint32_t century = quarter_days / 146097, of_century = quarter_days % 146097 | 3;
    uint32_t days_since_march = of_century % 1461 / 4, month = (5 * days_since_march + 2) / 153,
             is_jan_or_feb = month >= 10;
    int32_t year = (int32_t)(100 * century + of_century / 1461 + is_jan_or_feb) - MR_CYCLES * 400;
    uint32_t is_leap = mr_is_leap(year);
    return (mr_civil){year, is_jan_or_feb ? month - 9 : month + 3, days_since_march - (153 * month + 2) / 5 + 1,
                      is_jan_or_feb ? days_since_march - 305 : days_since_march + 60 + is_leap, is_leap};
}

/* Returns the number of months from January 1970 to a date's month. */
static inline int32_t mr_month_of(mr_civil date)
{
    return (date.year - 1970) * 12 + (int32_t)date.month - 1;
}

/* Returns the first day of a month as days since 1970. Months count from January 1970. */
static inline int32_t mr_month_start(int32_t month)
{
    uint32_t months = (uint32_t)month + (MR_CYCLES * 400 + 1970) * 12 - 2, year = months / 12;
    return (int32_t)(year * 365 + year / 4 - year / 100 + year / 400 + (153 * (months % 12) + 2) / 5 - MR_CYCLES_DAYS);
}

/* Returns the number of days in a date's month. */
static inline uint32_t mr_month_days(mr_civil date)
{
    return date.month == 2 ? 28 + date.is_leap : 30 + ((date.month ^ date.month >> 3) & 1);
}

/* Returns the ISO weekday of a day since 1970: 1 for Monday to 7 for Sunday. */
static inline uint32_t mr_weekday(uint32_t days)
{
    return (days + MR_CYCLES_DAYS + 2) % 7 + 1;
}

/* Returns the Thursday of a day's week. Its year is the week's year in ISO 8601. */
static inline mr_civil mr_thursday_of(uint32_t days)
{
    return mr_civil_of(days + 4 - mr_weekday(days));
}

#endif
