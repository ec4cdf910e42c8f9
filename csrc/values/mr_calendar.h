/* The calendar in 32 bits and without branches, so that the compiler vectorizes loops over days.
 *
 * It is right for the day of any timestamp. Years begin on 1 March inside, which puts the leap day last.
 */
#ifndef MR_CALENDAR_H
#define MR_CALENDAR_H

#include "values/mr_time.h"

#define MR_CYCLES 800 /* of 400 years, added so that the day of any timestamp is positive */
#define MR_CYCLES_DAYS ((uint32_t)MR_DATE_EPOCH + MR_CYCLES * 146097u)

typedef struct {
    int32_t year;
    uint32_t month, day, of_year; /* from 1 on */
    uint32_t is_leap;
} mr_civil;

static inline uint32_t mr_is_leap(int32_t year)
{
    uint32_t positive = (uint32_t)year + MR_CYCLES * 400;
    return !(positive & (positive % 25 ? 3 : 15));
}

static inline mr_civil mr_civil_of(uint32_t days)
{
    uint32_t quarters = 4 * (days + MR_CYCLES_DAYS) + 3;
    uint32_t century = quarters / 146097, of_century = quarters % 146097 | 3;
    uint32_t of_year = of_century % 1461 / 4, month = (5 * of_year + 2) / 153, is_next = month >= 10;
    int32_t year = (int32_t)(100 * century + of_century / 1461 + is_next) - MR_CYCLES * 400;
    uint32_t is_leap = mr_is_leap(year);
    return (mr_civil){year, is_next ? month - 9 : month + 3, of_year - (153 * month + 2) / 5 + 1,
                      is_next ? of_year - 305 : of_year + 60 + is_leap, is_leap};
}

/* Months count from January 1970. */
static inline int32_t mr_month_of(mr_civil date)
{
    return (date.year - 1970) * 12 + (int32_t)date.month - 1;
}

/* Returns the first day of a month. */
static inline int32_t mr_month_start(int32_t month)
{
    uint32_t months = (uint32_t)month + (MR_CYCLES * 400 + 1970) * 12 - 2, year = months / 12;
    return (int32_t)(year * 365 + year / 4 - year / 100 + year / 400 + (153 * (months % 12) + 2) / 5 - MR_CYCLES_DAYS);
}

static inline uint32_t mr_month_days(mr_civil date)
{
    return date.month == 2 ? 28 + date.is_leap : 30 + ((date.month ^ date.month >> 3) & 1);
}

/* Monday is 1, and Sunday 7. */
static inline uint32_t mr_weekday(uint32_t days)
{
    return (days + MR_CYCLES_DAYS + 2) % 7 + 1;
}

/* Returns the Thursday of a day's week, whose year is that of the week in ISO 8601. */
static inline mr_civil mr_thursday_of(uint32_t days)
{
    return mr_civil_of(days + 4 - mr_weekday(days));
}

#endif
