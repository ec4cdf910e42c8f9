#include "expr/mr_times.h"

#include <math.h>

#include "values/mr_calendar.h"
#include "expr/mr_nulls.h"
#include "streaming/mr_windows.h"

#define INLINE static inline __attribute__((always_inline))
#define SECOND_US 1000000

#define FILL_ROWS(value)              \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(value)

/* Defines mr_times_NAME(), which calls the AVX2 or the baseline build of the inline function NAME, depending on
 * `level`. */
#if defined(__x86_64__)
#define DISPATCHED(name, parameters, ...)                                                  \
    MR_TARGET_AVX2 static mr_status name##_avx2 parameters                                 \
    {                                                                                      \
        (void)level;                                                                       \
        return name(__VA_ARGS__);                                                          \
    }                                                                                      \
    mr_status mr_times_##name parameters                                                   \
    {                                                                                      \
        return level >= MR_CPU_AVX2 ? name##_avx2(level, __VA_ARGS__) : name(__VA_ARGS__); \
    }
#else
#define DISPATCHED(name, parameters, ...) \
    mr_status mr_times_##name parameters  \
    {                                     \
        (void)level;                      \
        return name(__VA_ARGS__);         \
    }
#endif
#define BATCH_PARAMETERS mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows

/* Returns whether all dates or timestamps of a column are within the years 1 to 9999. Columns of other types always
 * pass. */
INLINE int times_in_range(const mr_column *column, size_t rows)
{
    if (column->type != MR_TYPE_DATE && column->type != MR_TYPE_TIMESTAMP)
        return 1;
    int is_date = column->type == MR_TYPE_DATE;
    uint64_t first = (uint64_t)(is_date ? MR_DATE_MIN : MR_TIME_FIRST), last = is_date ? MR_DATE_MAX : MR_TIME_LAST;
    uint64_t signs = 0;
    for (size_t i = 0; i < rows; i++)
        signs |= (column->numbers[i] - first) | (last - column->numbers[i]);
    return !(signs >> 63);
}

/* Zeroes the values of null rows. Returns MR_OVERFLOW if a resulting time is outside the years 1 to 9999. */
INLINE mr_status finish_column(mr_column *out, size_t rows)
{
    mr_nulls_zero_values(out, rows);
    return times_in_range(out, rows) ? MR_OK : MR_OVERFLOW;
}

INLINE int64_t floor_divide(int64_t value, int64_t divisor)
{
    return value / divisor - (value % divisor < 0);
}

#define DIVISOR_MIN 4096 /* the smallest divisor that divide_via_float() supports */

/* Returns value / divisor and sets *modulo to the remainder, using floating point so that loops vectorize. Requires
 * value < 2^61 and divisor >= DIVISOR_MIN.
 *
 * An integer below 2^52 equals the fraction bits of its sum with 2^52, which converts it in both directions. The float
 * quotient is within 0.4 of the exact quotient, so the nearest integer is either correct or 1 too large.
 */
INLINE uint64_t divide_via_float(uint64_t value, uint64_t divisor, uint64_t *modulo)
{
    uint64_t two_to_52 = UINT64_C(0x4330000000000000), bits = value >> 9 | two_to_52;
    double estimate;
    memcpy(&estimate, &bits, sizeof estimate);
    estimate = (estimate - 0x1p52) * (512 / (double)divisor) + 0x1p52;
    memcpy(&bits, &estimate, sizeof bits);
    uint64_t quotient = bits - two_to_52, rest = value - quotient * divisor, is_too_large = rest >> 63;
    *modulo = rest + (divisor & (0 - is_too_large));
    return quotient - is_too_large;
}

/* Returns the days since 1970 of a timestamp in the years 1 to 40,000. */
INLINE int32_t day_of(uint64_t us)
{
    uint64_t time_of_day;
    return (int32_t)(divide_via_float(us - MR_ZONE_FIRST * MR_DAY_US, MR_DAY_US, &time_of_day) + MR_ZONE_FIRST);
}

/* ---- fields ---------------------------------------------------------------------------------- */

/* Extracts one calendar or sub-second field from each date or timestamp. */
INLINE mr_status part(mr_column *out, const mr_column *a, size_t rows, mr_time_part field)
{
    uint64_t *restrict to = out->numbers;
    const int64_t *from = (const int64_t *)a->numbers;
    uint32_t values[MR_BATCH]; /* day numbers, or microseconds within the second */
    int is_date = a->type == MR_TYPE_DATE, is_in_range = is_date || times_in_range(a, rows);
    for (size_t i = 0; i < rows; i++) {
        if (field >= MR_MILLISECOND)
            values[i] = is_date ? 0 : (uint32_t)(from[i] % SECOND_US + SECOND_US) % SECOND_US;
        else
            values[i] = is_date ? (uint32_t)from[i] : (uint32_t)day_of((uint64_t)from[i]);
    }
    /* day_of() has a limited range, so redo a batch with extreme timestamps by exact division. */
    for (size_t i = 0; !is_in_range && field < MR_MILLISECOND && i < rows; i++)
        values[i] = (uint32_t)mr_time_day(from[i]);
    switch (field) {
    case MR_WEEKDAY:
        FILL_ROWS(mr_weekday(values[i]));
        break;
    case MR_WEEK:
        FILL_ROWS((mr_thursday_of(values[i]).of_year + 6) / 7);
        break;
    case MR_ISO_YEAR:
        FILL_ROWS(mr_thursday_of(values[i]).year);
        break;
    case MR_QUARTER:
        FILL_ROWS((mr_civil_of(values[i]).month + 2) / 3);
        break;
    case MR_ORDINAL_DAY:
        FILL_ROWS(mr_civil_of(values[i]).of_year);
        break;
    case MR_DAYS_IN_MONTH:
        FILL_ROWS(mr_month_days(mr_civil_of(values[i])));
        break;
    case MR_IS_LEAP_YEAR:
        FILL_ROWS(mr_civil_of(values[i]).is_leap);
        break;
    case MR_MILLISECOND:
        FILL_ROWS(values[i] / 1000);
        break;
    case MR_MICROSECOND:
        FILL_ROWS(values[i]);
        break;
    case MR_NANOSECOND:
        FILL_ROWS(values[i] * 1000);
        break;
    }
    mr_nulls_join(out, a, a, rows);
    mr_nulls_zero_values(out, rows);
    return MR_OK;
}

DISPATCHED(part, (BATCH_PARAMETERS, mr_time_part field), out, a, rows, field)

/* ---- rounding and shifting ------------------------------------------------------------------- */

/* Returns value % divisor without dividing. `inverse` must be UINT64_MAX / divisor; multiplying by it gives a quotient
 * that is at most 1 too small. */
INLINE uint64_t remainder_by(uint64_t value, uint64_t divisor, uint64_t inverse)
{
    uint64_t rest = value - (uint64_t)((unsigned __int128)value * inverse >> 64) * divisor;
    return rest >= divisor ? rest - divisor : rest;
}

/* Adds `ahead` microseconds to each time, then rounds it down to the start of its period. If `months` is not 0, periods
 * have that many months and are aligned to January 1970. Otherwise they have `size` microseconds and are aligned to
 * `origin`. */
INLINE mr_status floor_to(mr_column *out, const mr_column *a, size_t rows, int32_t months, int64_t size, int64_t origin,
                          int64_t ahead)
{
    if (!times_in_range(a, rows))
        return MR_OVERFLOW;
    uint64_t *restrict to = out->numbers;
    const uint64_t *from = a->numbers;
    int is_date = a->type == MR_TYPE_DATE;
    uint64_t divisor = (uint64_t)(months ? months : size), inverse = UINT64_MAX / divisor;
    if (months) {
        /* Convert to days, then to months, round down, and convert back to days. */
        int64_t first_period = floor_divide(-1970 * 12, months) * months;
        uint32_t values[MR_BATCH];
        for (size_t i = 0; i < rows; i++)
            values[i] = is_date ? (uint32_t)(from[i] + ahead / MR_DAY_US) : (uint32_t)day_of(from[i] + ahead);
        for (size_t i = 0; i < rows; i++)
            values[i] = (uint32_t)mr_month_of(mr_civil_of(values[i]));
        for (size_t i = 0; months > 1 && i < rows; i++)
            values[i] -= (uint32_t)remainder_by((uint64_t)((int32_t)values[i] - first_period), divisor, inverse);
        for (size_t i = 0; i < rows; i++)
            values[i] = (uint32_t)mr_month_start((int32_t)values[i]);
        FILL_ROWS((int32_t)values[i] * (is_date ? 1 : MR_DAY_US));
    } else {
        /* Measure from a period start at or before the earliest time, so that all differences are non-negative. */
        uint64_t first_period = (uint64_t)(floor_divide(MR_TIME_FIRST - origin, size) * size + origin);
        int can_use_float = divisor >= DIVISOR_MIN && size < -MR_ZONE_FIRST * MR_DAY_US / 4;
        for (size_t i = 0; i < rows; i++) {
            uint64_t time = from[i] * (is_date ? MR_DAY_US : 1) + (uint64_t)ahead, time_in_period;
            divide_via_float(time - first_period, divisor, &time_in_period);
            to[i] = time - (can_use_float ? time_in_period : remainder_by(time - first_period, divisor, inverse));
        }
        if (is_date)
            FILL_ROWS(can_use_float ? day_of(to[i]) : mr_time_day((int64_t)to[i]));
    }
    mr_nulls_join(out, a, a, rows);
    return finish_column(out, rows);
}

DISPATCHED(floor_to, (BATCH_PARAMETERS, int32_t months, int64_t size, int64_t origin, int64_t ahead), out, a, rows,
           months, size, origin, ahead)

/* Shifts each time: adds `months`, sets the day of the month to `day` unless that is 0, clamps it to the length of the
 * month, and adds `us` microseconds. */
INLINE mr_status move(mr_column *out, const mr_column *a, size_t rows, int32_t months, uint32_t day, int64_t us)
{
    if (!times_in_range(a, rows))
        return MR_OVERFLOW;
    uint64_t *restrict to = out->numbers;
    const int64_t *from = (const int64_t *)a->numbers;
    int is_date = a->type == MR_TYPE_DATE;
    int64_t delta = is_date ? mr_time_day(us) : us;
    if (months || day) {
        int32_t days[MR_BATCH];
        for (size_t i = 0; i < rows; i++)
            days[i] = is_date ? (int32_t)from[i] : day_of((uint64_t)from[i]);
        for (size_t i = 0; i < rows; i++) { /* replace each day number with its shift in days */
            mr_civil date = mr_civil_of((uint32_t)days[i]);
            int32_t month = mr_month_of(date) + months, day_of_month = (int32_t)(day ? day : date.day);
            int32_t day_end = mr_month_start(month) + day_of_month, month_end = mr_month_start(month + 1);
            days[i] = (day_end < month_end ? day_end : month_end) - 1 - days[i];
        }
        FILL_ROWS(from[i] + days[i] * (is_date ? 1 : MR_DAY_US) + delta);
    } else {
        FILL_ROWS(from[i] + delta);
    }
    mr_nulls_join(out, a, a, rows);
    return finish_column(out, rows);
}

DISPATCHED(move, (BATCH_PARAMETERS, int32_t months, uint32_t day, int64_t us), out, a, rows, months, day, us)

/* ---- unit conversions ------------------------------------------------------------------------ */

INLINE double float_at(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Divides signed values in place, rounding down if `is_floor` and otherwise toward zero. The common divisors are
 * spelled out as constants, so that the compiler can use multiplication. */
INLINE void divide_all(uint64_t *to, size_t rows, int64_t divisor, int is_floor)
{
#define DIVIDE(by) FILL_ROWS(is_floor ? floor_divide((int64_t)to[i], by) : (int64_t)to[i] / (by))
    switch (divisor) {
    case 1:
        break;
    case 1000:
        DIVIDE(1000);
        break;
    case SECOND_US:
        DIVIDE(SECOND_US);
        break;
    case 60 * SECOND_US:
        DIVIDE(60 * SECOND_US);
        break;
    case MR_DAY_US / 24:
        DIVIDE(MR_DAY_US / 24);
        break;
    case MR_DAY_US:
        DIVIDE(MR_DAY_US);
        break;
    default:
        DIVIDE(divisor);
    }
}

/* Multiplies ints or floats by `factor`, and truncates the products to int64. Returns 0 on overflow. */
INLINE int multiply_all(uint64_t *restrict to, const mr_column *a, size_t rows, int64_t factor)
{
    for (size_t i = 0; a->type == MR_TYPE_FLOAT && i < rows; i++) {
        double product = float_at(a, i) * (double)factor;
        if (!(fabs(product) < 0x1p63))
            return 0;
        to[i] = (uint64_t)(int64_t)product;
    }
    int64_t min_value = INT64_MIN / factor, max_value = INT64_MAX / factor, overflows = 0;
    const int64_t *from = (const int64_t *)a->numbers;
    for (size_t i = 0; a->type != MR_TYPE_FLOAT && i < rows; i++) {
        overflows |= (from[i] < min_value) | (from[i] > max_value);
        to[i] = (uint64_t)from[i] * (uint64_t)factor;
    }
    return !overflows;
}

/* Converts between time units: computes value * multiply / divide for each row, rounded down. */
INLINE mr_status scale(mr_column *out, const mr_column *a, size_t rows, int64_t multiply, int64_t divide)
{
    if (!multiply_all(out->numbers, a, rows, multiply))
        return MR_OVERFLOW;
    divide_all(out->numbers, rows, divide, 1);
    mr_nulls_join(out, a, a, rows);
    return finish_column(out, rows);
}

DISPATCHED(scale, (BATCH_PARAMETERS, int64_t multiply, int64_t divide), out, a, rows, multiply, divide)

/* Converts durations, given as float seconds or int days, to units of `unit` microseconds. */
INLINE mr_status total(mr_column *out, const mr_column *a, size_t rows, int64_t unit)
{
    uint64_t *to = out->numbers;
    if (a->type != MR_TYPE_FLOAT && !multiply_all(to, a, rows, MR_DAY_US))
        return MR_OVERFLOW;
    for (size_t i = 0; a->type == MR_TYPE_FLOAT && i < rows; i++) {
        double seconds = float_at(a, i);
        if (!(fabs(seconds) < 9e12))
            return MR_OVERFLOW;
        int64_t whole_seconds = (int64_t)seconds; /* scale the fraction separately, so that it loses no digits */
        to[i] = (uint64_t)(whole_seconds * SECOND_US +
                           (int64_t)((seconds - (double)whole_seconds) * 1e6 + copysign(0.5, seconds)));
    }
    if (out->type != MR_TYPE_FLOAT)
        divide_all(to, rows, unit, 0);
    for (size_t i = 0; out->type == MR_TYPE_FLOAT && i < rows; i++) {
        double units = (double)(int64_t)to[i] / (double)unit;
        memcpy(&to[i], &units, sizeof units);
    }
    mr_nulls_join(out, a, a, rows);
    return finish_column(out, rows);
}

DISPATCHED(total, (BATCH_PARAMETERS, int64_t unit), out, a, rows, unit)

/* ---- text ------------------------------------------------------------------------------------ */

size_t mr_times_parse(mr_column *out, const mr_column *a, size_t rows, const char *format)
{
    size_t first_invalid = rows;
    mr_string previous_text = {0, 0}; /* reuse the last result: most log lines repeat the previous line's time */
    int64_t value = 0;
    int is_date = out->type == MR_TYPE_DATE;
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        if (mr_is_null(a, i))
            continue;
        mr_string text = a->strings[i];
        if (text.size != previous_text.size || !text.size || memcmp(text.at, previous_text.at, text.size)) {
            mr_status status = *format ? mr_time_parse(text.at, text.size, format, is_date ? MR_TIME_DAY : 0, &value)
                                       : mr_timestamp_parse(text.at, text.size, &value);
            value = is_date && !*format ? mr_time_day(value) : value;
            previous_text = status ? (mr_string){0, 0} : text;
            if (status) {
                mr_nulls_add(out, i, rows);
                first_invalid = first_invalid < i ? first_invalid : i;
            }
        }
        out->numbers[i] = (uint64_t)value;
    }
    mr_nulls_zero_values(out, rows);
    return first_invalid;
}

/* Writes a number, padded to `width` digits with `pad` ('0' or ' '; '-' means no padding). Returns the end of the
 * output. */
INLINE uint8_t *put_number(uint8_t *to, uint64_t value, int width, uint8_t pad)
{
    if (width == 2 && pad == '0') {
        to[0] = (uint8_t)('0' + (uint32_t)value / 10), to[1] = (uint8_t)('0' + (uint32_t)value % 10);
        return to + 2;
    }
    int digits = pad == '0' ? width : 1;
    for (uint64_t limit = 10; pad != '0' && value >= limit; limit *= 10)
        digits++;
    for (int i = digits; pad == ' ' && i < width; i++)
        *to++ = ' ';
    for (int i = digits; i-- > 0; value /= 10)
        to[i] = (uint8_t)('0' + value % 10);
    return to + digits;
}

/* Writes a month or weekday name, or its first three letters, and returns the end. Always stores nine bytes. */
INLINE uint8_t *put_name(uint8_t *to, const char name[10], int is_short)
{
    memcpy(to, name, 9);
    return to + (is_short ? 3 : strlen(name));
}

#define DIRECTIVE_BYTES 16 /* maximum bytes written by one directive */

/* Formats one time with a compiled strftime pattern, which consists of (padding, directive) byte pairs. Returns the end
 * of the output. */
INLINE uint8_t *put_time(uint8_t *to, int32_t days, uint64_t us_of_day, mr_string pattern)
{
    static const char months[][10] = {"January", "February", "March",     "April",   "May",      "June",
                                      "July",    "August",   "September", "October", "November", "December"};
    static const char weekdays[][10] = {"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"};
    mr_civil date = mr_civil_of((uint32_t)days);
    uint32_t second = (uint32_t)(us_of_day / SECOND_US), us = (uint32_t)(us_of_day % SECOND_US), hour = second / 3600;
    uint32_t weekday = mr_weekday((uint32_t)days);
    for (const uint8_t *pair = pattern.at, *end = pair + pattern.size; pair < end; pair += 2) {
        uint8_t pad = pair[0], letter = pair[1];
        if (pad == '=') {
            *to++ = letter;
            continue;
        }
        switch (letter) {
        case 'Y':
            to = put_number(to, (uint32_t)date.year, 4, pad);
            break;
        case 'C':
            to = put_number(to, (uint32_t)date.year / 100, 2, pad);
            break;
        case 'y':
            to = put_number(to, (uint32_t)date.year % 100, 2, pad);
            break;
        case 'q':
            *to++ = (uint8_t)('0' + (date.month + 2) / 3);
            break;
        case 'm':
            to = put_number(to, date.month, 2, pad);
            break;
        case 'b':
        case 'B':
            to = put_name(to, months[date.month - 1], letter == 'b');
            break;
        case 'd':
            to = put_number(to, date.day, 2, pad);
            break;
        case 'j':
            to = put_number(to, date.of_year, 3, pad);
            break;
        case 'a':
        case 'A':
            to = put_name(to, weekdays[weekday - 1], letter == 'a');
            break;
        case 'u':
            *to++ = (uint8_t)('0' + weekday);
            break;
        case 'w':
            *to++ = (uint8_t)('0' + weekday % 7);
            break;
        case 'U':
            to = put_number(to, (date.of_year + 6 - weekday % 7) / 7, 2, pad);
            break;
        case 'W':
            to = put_number(to, (date.of_year + 7 - weekday) / 7, 2, pad);
            break;
        case 'G':
            to = put_number(to, (uint32_t)mr_thursday_of((uint32_t)days).year, 4, pad);
            break;
        case 'g':
            to = put_number(to, (uint32_t)mr_thursday_of((uint32_t)days).year % 100, 2, pad);
            break;
        case 'V':
            to = put_number(to, (mr_thursday_of((uint32_t)days).of_year + 6) / 7, 2, pad);
            break;
        case 'H':
            to = put_number(to, hour, 2, pad);
            break;
        case 'I':
            to = put_number(to, (hour + 11) % 12 + 1, 2, pad);
            break;
        case 'p':
        case 'P':
            *to++ = (hour < 12 ? 'A' : 'P') | (letter == 'P') << 5;
            *to++ = 'M' | (letter == 'P') << 5;
            break;
        case 'M':
            to = put_number(to, second / 60 % 60, 2, pad);
            break;
        case 'S':
            to = put_number(to, second % 60, 2, pad);
            break;
        case '3':
            to = put_number(to, us / 1000, 3, pad);
            break;
        case '6':
            to = put_number(to, us, 6, pad);
            break;
        case '9':
            to = put_number(to, us * 1000, 9, pad);
            break;
        case '.': /* a dot and three or six digits, or nothing for a whole second */
            *to = '.';
            if (us % 1000)
                to = put_number(to + 1, us, 6, '0');
            else if (us)
                to = put_number(to + 1, us / 1000, 3, '0');
            break;
        case 's': {
            int64_t seconds = days * (int64_t)86400 + second;
            *to = '-';
            to = put_number(to + (seconds < 0), (uint64_t)(seconds < 0 ? -seconds : seconds), 1, '-');
        }
        }
    }
    return to;
}

mr_status mr_times_format(mr_column *out, const mr_column *a, size_t rows, mr_string pattern, mr_arena *arena)
{
    size_t row_bytes_max = 1; /* one extra byte, so that even an empty string points into the arena */
    for (size_t offset = 0; offset < pattern.size; offset += 2)
        row_bytes_max += pattern.at[offset] == '=' ? 1 : DIRECTIVE_BYTES;
    if (!times_in_range(a, rows))
        return MR_OVERFLOW;
    for (size_t i = 0; i < rows; i++) {
        if (arena->room - arena->used < row_bytes_max) {
            arena->used += row_bytes_max * (rows - i);
            return MR_NEED_ROOM;
        }
        int is_date = a->type == MR_TYPE_DATE;
        int32_t days = is_date ? (int32_t)a->numbers[i] : day_of(a->numbers[i]);
        uint8_t *to = arena->at + arena->used;
        size_t size = (size_t)(put_time(to, days, is_date ? 0 : a->numbers[i] - days * MR_DAY_US, pattern) - to);
        out->strings[i] = (mr_string){to, size};
        arena->used += size;
    }
    mr_nulls_join(out, a, a, rows);
    return finish_column(out, rows);
}

/* ---- zones ----------------------------------------------------------------------------------- */

/* Sets *offset to the zone's UTC offset in microseconds at the UTC instant `time`. If that day is not cached, sets
 * zone->wanted and returns 0. */
INLINE int find_utc_offset(mr_zone *zone, int64_t time, int64_t *offset)
{
    int32_t day = day_of((uint64_t)time);
    const mr_zone_day *entry = &zone->days[(uint32_t)(day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    if (entry->day != day - MR_ZONE_FIRST) {
        zone->wanted = day;
        return 0;
    }
    int is_before = time - day * MR_DAY_US < entry->change * (int64_t)SECOND_US;
    *offset = (is_before ? entry->before : entry->after) * (int64_t)SECOND_US;
    return 1;
}

/* Returns the instant of the zone's offset transition that follows `time` by less than a day. The days of both instants
 * must be cached. */
static int64_t next_transition(const mr_zone *zone, int64_t time)
{
    int32_t day = day_of((uint64_t)time);
    const mr_zone_day *entry = &zone->days[(uint32_t)(day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    if (entry->before == entry->after)
        entry = &zone->days[(uint32_t)(++day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    return day * MR_DAY_US + entry->change * (int64_t)SECOND_US;
}

#define UTC_OFFSET_MAX (MR_DAY_US * 2 / 3) /* UTC offsets are less than 16 hours */

mr_status mr_times_convert(mr_zone *zone, mr_column *out, const mr_column *a, size_t rows)
{
    if (!zone->row) {
        if (!times_in_range(a, rows))
            return MR_OVERFLOW;
        mr_nulls_join(out, a, a, rows);
    }
    for (size_t i = zone->row; i < rows; zone->row = ++i) {
        int64_t time = (int64_t)a->numbers[i], offset, later_offset, actual_offset, actual_later_offset;
        if (mr_is_null(a, i))
            continue;
        if (!zone->to_utc) {
            if (!find_utc_offset(zone, time, &offset))
                return MR_NEED_ROOM;
            out->numbers[i] = (uint64_t)(time + offset);
            continue;
        }
        /* Look up the offsets on both sides of the local time. They differ only near a transition. */
        if (!find_utc_offset(zone, time - UTC_OFFSET_MAX, &offset) ||
            !find_utc_offset(zone, time + UTC_OFFSET_MAX, &later_offset))
            return MR_NEED_ROOM;
        if (offset != later_offset) {
            if (!find_utc_offset(zone, time - offset, &actual_offset) ||
                !find_utc_offset(zone, time - later_offset, &actual_later_offset))
                return MR_NEED_ROOM;
            /* An offset is valid if it is in effect at the instant that it produces. */
            mr_zone_choice choice;
            if (actual_offset == offset)
                choice = actual_later_offset == later_offset ? zone->twice : MR_ZONE_EARLIEST;
            else
                choice = actual_later_offset == later_offset ? MR_ZONE_LATEST : zone->never;
            if (choice == MR_ZONE_RAISE)
                return MR_CORRUPT;
            if (choice == MR_ZONE_NULL)
                mr_nulls_add(out, i, rows);
            if (choice == MR_ZONE_BY_ORIGIN && (int64_t)zone->origins[i] >= time - later_offset)
                choice = MR_ZONE_LATEST;
            if (choice == MR_ZONE_KEEP_OFFSET && (int64_t)(zone->origin_clocks[i] - zone->origins[i]) <= offset)
                choice = MR_ZONE_LATEST;
            if (choice == MR_ZONE_KEEP_DATE &&
                day_of((uint64_t)(time + later_offset - offset)) != day_of((uint64_t)time))
                choice = MR_ZONE_LATEST;
            if (choice == MR_ZONE_GAP_END)
                offset = time - next_transition(zone, time - later_offset);
            offset = choice == MR_ZONE_LATEST ? later_offset : offset;
        }
        out->numbers[i] = (uint64_t)(time - offset);
    }
    return finish_column(out, rows);
}
