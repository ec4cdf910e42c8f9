#include "values/mr_time.h"

#include <string.h>

#include "values/mr_number.h"

/* ---- the calendar ------------------------------------------------------------------------ */

/* Both conversions count in eras of 400 years, which always have 146,097 days. Years begin in March, so that the leap
 * day comes last (Hinnant, "chrono-Compatible Low-Level Date Algorithms", 2021, days_from_civil). */
#define ERA_DAYS 146097

int64_t mr_date_days(mr_date date)
{
    int64_t year = date.year - (date.month <= 2), era = year / 400 - (year % 400 < 0), year_of_era = year - era * 400;
    unsigned month = date.month > 2 ? date.month - 3 : date.month + 9;
    unsigned day_of_year = (153 * month + 2) / 5 + date.day - 1;
    return era * ERA_DAYS + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - MR_DATE_EPOCH;
}

mr_date mr_date_of(int64_t days)
{
    /* Move the epoch to 0000-03-01. Eras and days are shifted separately, so that no sum overflows. */
    int64_t era = days / ERA_DAYS, day_of_era = days % ERA_DAYS + MR_DATE_EPOCH % ERA_DAYS;
    era += MR_DATE_EPOCH / ERA_DAYS;
    era += day_of_era / ERA_DAYS - (day_of_era < 0);
    day_of_era = day_of_era % ERA_DAYS + (day_of_era < 0 ? ERA_DAYS : 0);
    int64_t year = (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    unsigned day_of_year = (unsigned)(day_of_era - (365 * year + year / 4 - year / 100));
    unsigned month = (5 * day_of_year + 2) / 153;
    mr_date date = {year + era * 400, month < 10 ? month + 3 : month - 9, day_of_year - (153 * month + 2) / 5 + 1};
    date.year += date.month <= 2;
    return date;
}

/* ---- from text ----------------------------------------------------------------------------- */

/* Parses exactly `count` digits. Returns their value, or -1 if any byte is not a digit. */
static int parse_digits(const uint8_t *text, size_t count)
{
    int value = 0;
    for (size_t i = 0; i < count; i++) {
        unsigned digit = (unsigned)text[i] - '0';
        if (digit > 9)
            return -1;
        value = value * 10 + (int)digit;
    }
    return value;
}

/* Parses the ten bytes YYYY-MM-DD into days since 1970. Returns 0 if they are not a valid date. */
static inline int read_date(const uint8_t *text, int64_t *days)
{
    return text[4] == '-' && text[7] == '-' &&
           mr_date_checked(parse_digits(text, 4), parse_digits(text + 5, 2), parse_digits(text + 8, 2), days);
}

mr_status mr_date_parse(const uint8_t *text, size_t len, int64_t *days)
{
    return len == 10 && read_date(text, days) ? MR_OK : mr_time_parse_common(text, len, 0, MR_TIME_DATE, days);
}

/* Parses an optional time zone suffix, and sets *minutes to its offset east of UTC. Returns 0 if it is invalid. */
static int read_zone(const uint8_t *text, size_t len, int *minutes)
{
    *minutes = 0;
    if (!len || (len == 1 && (*text == 'Z' || *text == 'z')) || (len == 4 && !memcmp(text, " UTC", 4)))
        return 1;
    if (*text == ' ' && len > 1)
        text++, len--;
    if ((*text != '+' && *text != '-') || (len != 3 && len != 5 && !(len == 6 && text[3] == ':')))
        return 0;
    int hour = parse_digits(text + 1, 2), minute = len == 3 ? 0 : parse_digits(text + len - 2, 2);
    *minutes = (hour * 60 + minute) * (*text == '-' ? -1 : 1);
    return hour >= 0 && hour < 24 && minute >= 0 && minute < 60;
}

/* Parses YYYY-MM-DD[THH:MM[:SS[.digits]][zone]] into microseconds since 1970 in UTC. Returns MR_CORRUPT for any other
 * text, or a time outside the years 1 to 9999. */
static inline mr_status read_iso_timestamp(const uint8_t *text, size_t len, int64_t *us)
{
    int64_t days, fraction = 0;
    int zone;
    if (len < 10 || !read_date(text, &days))
        return MR_CORRUPT;
    *us = days * MR_DAY_US;
    if (len == 10)
        return MR_OK;
    if (len < 16 || (text[10] != 'T' && text[10] != ' ' && text[10] != 't') || text[13] != ':')
        return MR_CORRUPT;
    int hour = parse_digits(text + 11, 2), minute = parse_digits(text + 14, 2), second = 0;
    size_t next = 16;
    if (next < len && text[next] == ':') {
        second = len < 19 ? -1 : parse_digits(text + 17, 2);
        next = 19;
        if (next + 1 < len && (text[next] == '.' || text[next] == ',') && (unsigned)text[next + 1] - '0' <= 9) {
            int64_t unit = 100000;
            for (next++; next < len && (unsigned)text[next] - '0' <= 9; next++, unit /= 10)
                fraction += (text[next] - '0') * unit;
        }
    }
    if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59 ||
        !read_zone(text + next, len - next, &zone))
        return MR_CORRUPT;
    *us += ((int64_t)(hour * 60 + minute - zone) * 60 + second) * 1000000 + fraction;
    return *us < MR_DATE_MIN * MR_DAY_US || *us >= (MR_DATE_MAX + 1) * MR_DAY_US ? MR_CORRUPT : MR_OK;
}

mr_status mr_timestamp_parse(const uint8_t *text, size_t len, int64_t *us)
{
    return read_iso_timestamp(text, len, us) == MR_OK ? MR_OK
                                                      : mr_time_parse_common(text, len, 0, MR_TIME_TIMESTAMP, us);
}

/* ---- to text ------------------------------------------------------------------------------- */

/* Writes a number as exactly `count` digits, padded with zeros. Returns the end of the output. */
static uint8_t *put_digits(uint8_t *out, unsigned value, unsigned count)
{
    for (unsigned i = count; i-- > 0; value /= 10)
        out[i] = (uint8_t)('0' + value % 10);
    return out + count;
}

size_t mr_date_format(int64_t days, uint8_t *out)
{
    mr_date date = mr_date_of(days);
    uint8_t *dest = date.year >= 0 && date.year <= 9999 ? put_digits(out, (unsigned)date.year, 4)
                                                        : out + mr_int64_format(date.year, out);
    *dest++ = '-';
    dest = put_digits(dest, date.month, 2);
    *dest++ = '-';
    return (size_t)(put_digits(dest, date.day, 2) - out);
}

size_t mr_timestamp_format(int64_t us, uint8_t *out)
{
    int64_t day = mr_time_day(us), time_of_day = us - day * MR_DAY_US;
    unsigned seconds = (unsigned)(time_of_day / 1000000), fraction = (unsigned)(time_of_day % 1000000);
    uint8_t *dest = out + mr_date_format(day, out);
    *dest++ = 'T';
    dest = put_digits(dest, seconds / 3600, 2);
    *dest++ = ':';
    dest = put_digits(dest, seconds / 60 % 60, 2);
    *dest++ = ':';
    dest = put_digits(dest, seconds % 60, 2);
    if (fraction) {
        *dest++ = '.';
        dest = put_digits(dest, fraction, 6);
    }
    return (size_t)(dest - out);
}
