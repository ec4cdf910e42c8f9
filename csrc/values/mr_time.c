#include "values/mr_time.h"

#include <string.h>

#include "values/mr_number.h"

/* ---- the calendar ------------------------------------------------------------------------ */

/* Both functions count in eras of 400 years, whose days are always 146,097, and let a year begin in March, so that the
 * leap day is its last one (Hinnant, "chrono-Compatible Low-Level Date Algorithms", 2021, days_from_civil). */
#define ERA_DAYS 146097

int64_t mr_date_days(mr_date date)
{
    int64_t year = date.year - (date.month <= 2), era = year / 400 - (year % 400 < 0), of_era = year - era * 400;
    unsigned month = date.month > 2 ? date.month - 3 : date.month + 9;
    unsigned of_year = (153 * month + 2) / 5 + date.day - 1;
    return era * ERA_DAYS + of_era * 365 + of_era / 4 - of_era / 100 + of_year - MR_DATE_EPOCH;
}

mr_date mr_date_of(int64_t days)
{
    int64_t era = days / ERA_DAYS, of_era = days % ERA_DAYS + MR_DATE_EPOCH % ERA_DAYS;
    era += MR_DATE_EPOCH / ERA_DAYS;
    era += of_era / ERA_DAYS - (of_era < 0);
    of_era = of_era % ERA_DAYS + (of_era < 0 ? ERA_DAYS : 0);
    int64_t year = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    unsigned of_year = (unsigned)(of_era - (365 * year + year / 4 - year / 100));
    unsigned month = (5 * of_year + 2) / 153;
    mr_date date = {year + era * 400, month < 10 ? month + 3 : month - 9, of_year - (153 * month + 2) / 5 + 1};
    date.year += date.month <= 2;
    return date;
}

/* ---- from text ----------------------------------------------------------------------------- */

/* Reads some digits. Returns -1 if there are others. */
static int digits(const uint8_t *at, size_t count)
{
    int value = 0;
    for (size_t i = 0; i < count; i++) {
        unsigned digit = (unsigned)at[i] - '0';
        if (digit > 9)
            return -1;
        value = value * 10 + (int)digit;
    }
    return value;
}

static inline int read_date(const uint8_t *at, int64_t *days)
{
    return at[4] == '-' && at[7] == '-' && mr_date_checked(digits(at, 4), digits(at + 5, 2), digits(at + 8, 2), days);
}

mr_status mr_date_parse(const uint8_t *at, size_t len, int64_t *days)
{
    return len == 10 && read_date(at, days) ? MR_OK : mr_time_parse_spelled(at, len, 0, MR_TIME_DATE, days);
}

/* Reads a zone, and sets *minutes to what it is ahead of UTC. */
static int read_zone(const uint8_t *at, size_t len, int *minutes)
{
    *minutes = 0;
    if (!len || (len == 1 && (*at == 'Z' || *at == 'z')) || (len == 4 && !memcmp(at, " UTC", 4)))
        return 1;
    if (*at == ' ' && len > 1)
        at++, len--;
    if ((*at != '+' && *at != '-') || (len != 3 && len != 5 && !(len == 6 && at[3] == ':')))
        return 0;
    int hour = digits(at + 1, 2), minute = len == 3 ? 0 : digits(at + len - 2, 2);
    *minutes = (hour * 60 + minute) * (*at == '-' ? -1 : 1);
    return hour >= 0 && hour < 24 && minute >= 0 && minute < 60;
}

static inline mr_status read_usual(const uint8_t *at, size_t len, int64_t *us)
{
    int64_t days, fraction = 0;
    int zone;
    if (len < 10 || !read_date(at, &days))
        return MR_CORRUPT;
    *us = days * MR_DAY_US;
    if (len == 10)
        return MR_OK;
    if (len < 16 || (at[10] != 'T' && at[10] != ' ' && at[10] != 't') || at[13] != ':')
        return MR_CORRUPT;
    int hour = digits(at + 11, 2), minute = digits(at + 14, 2), second = 0;
    size_t next = 16;
    if (next < len && at[next] == ':') {
        second = len < 19 ? -1 : digits(at + 17, 2);
        next = 19;
        if (next + 1 < len && (at[next] == '.' || at[next] == ',') && (unsigned)at[next + 1] - '0' <= 9) {
            int64_t unit = 100000;
            for (next++; next < len && (unsigned)at[next] - '0' <= 9; next++, unit /= 10)
                fraction += (at[next] - '0') * unit;
        }
    }
    if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59 ||
        !read_zone(at + next, len - next, &zone))
        return MR_CORRUPT;
    *us += ((int64_t)(hour * 60 + minute - zone) * 60 + second) * 1000000 + fraction;
    return *us < MR_DATE_MIN * MR_DAY_US || *us >= (MR_DATE_MAX + 1) * MR_DAY_US ? MR_CORRUPT : MR_OK;
}

mr_status mr_timestamp_parse(const uint8_t *at, size_t len, int64_t *us)
{
    return read_usual(at, len, us) == MR_OK ? MR_OK : mr_time_parse_spelled(at, len, 0, MR_TIME_TIMESTAMP, us);
}

/* ---- to text ------------------------------------------------------------------------------- */

static uint8_t *put_digits(uint8_t *out, unsigned value, unsigned count)
{
    for (unsigned i = count; i-- > 0; value /= 10)
        out[i] = (uint8_t)('0' + value % 10);
    return out + count;
}

size_t mr_date_format(int64_t days, uint8_t *out)
{
    mr_date date = mr_date_of(days);
    uint8_t *at = date.year >= 0 && date.year <= 9999 ? put_digits(out, (unsigned)date.year, 4)
                                                      : out + mr_int64_format(date.year, out);
    *at++ = '-';
    at = put_digits(at, date.month, 2);
    *at++ = '-';
    return (size_t)(put_digits(at, date.day, 2) - out);
}

size_t mr_timestamp_format(int64_t us, uint8_t *out)
{
    int64_t day = mr_time_day(us), left = us - day * MR_DAY_US;
    unsigned seconds = (unsigned)(left / 1000000), fraction = (unsigned)(left % 1000000);
    uint8_t *at = out + mr_date_format(day, out);
    *at++ = 'T';
    at = put_digits(at, seconds / 3600, 2);
    *at++ = ':';
    at = put_digits(at, seconds / 60 % 60, 2);
    *at++ = ':';
    at = put_digits(at, seconds % 60, 2);
    if (fraction) {
        *at++ = '.';
        at = put_digits(at, fraction, 6);
    }
    return (size_t)(at - out);
}
