#include "expr/mr_times.h"

#include <math.h>

#include "values/mr_calendar.h"
#include "expr/mr_nulls.h"
#include "streaming/mr_windows.h"

#define INLINE static inline __attribute__((always_inline))
#define SECOND_US 1000000

#define EACH(value)                   \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(value)

/* Defines mr_times_NAME(), which calls the inline function NAME as it is compiled for the level of the processor. */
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
#define BATCH mr_cpu_level level, mr_column *out, const mr_column *a, size_t rows

/* Whether a column has only times of the years 1 to 9999, if it has times. */
INLINE int is_in_years(const mr_column *column, size_t rows)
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

INLINE mr_status finish(mr_column *out, size_t rows)
{
    mr_nulls_clear(out, rows);
    return is_in_years(out, rows) ? MR_OK : MR_OVERFLOW;
}

INLINE int64_t floor_of(int64_t value, int64_t divisor)
{
    return value / divisor - (value % divisor < 0);
}

#define DIVISOR_MIN 4096

/* Divides a value below 2^61 by DIVISOR_MIN or more, with floats, of which the compiler takes several at a time.
 *
 * The bits of an integer below 2^52 are those of the fraction of its sum with 2^52. The float quotient is less than 0.4
 * from the exact one, so the nearest integer is right, or 1 too large. */
INLINE uint64_t quotient_of(uint64_t value, uint64_t divisor, uint64_t *left)
{
    uint64_t power = UINT64_C(0x4330000000000000), bits = value >> 9 | power;
    double real;
    memcpy(&real, &bits, sizeof real);
    real = (real - 0x1p52) * (512 / (double)divisor) + 0x1p52;
    memcpy(&bits, &real, sizeof bits);
    uint64_t found = bits - power, rest = value - found * divisor, is_over = rest >> 63;
    *left = rest + (divisor & (0 - is_over));
    return found - is_over;
}

/* Returns the day of a timestamp of the years 1 to 40,000. */
INLINE int32_t day_of(uint64_t us)
{
    uint64_t clock;
    return (int32_t)(quotient_of(us - MR_ZONE_FIRST * MR_DAY_US, MR_DAY_US, &clock) + MR_ZONE_FIRST);
}

/* ---- parts ----------------------------------------------------------------------------------- */

INLINE mr_status part(mr_column *out, const mr_column *a, size_t rows, mr_time_part wanted)
{
    uint64_t *restrict to = out->numbers;
    const int64_t *from = (const int64_t *)a->numbers;
    uint32_t found[MR_BATCH]; /* days, or microseconds of the second */
    int is_date = a->type == MR_TYPE_DATE, is_usual = is_date || is_in_years(a, rows);
    for (size_t i = 0; i < rows; i++) {
        if (wanted >= MR_MILLISECOND)
            found[i] = is_date ? 0 : (uint32_t)(from[i] % SECOND_US + SECOND_US) % SECOND_US;
        else
            found[i] = is_date ? (uint32_t)from[i] : (uint32_t)day_of((uint64_t)from[i]);
    }
    for (size_t i = 0; !is_usual && wanted < MR_MILLISECOND && i < rows; i++)
        found[i] = (uint32_t)mr_time_day(from[i]);
    switch (wanted) {
    case MR_WEEKDAY:
        EACH(mr_weekday(found[i]));
        break;
    case MR_WEEK:
        EACH((mr_thursday_of(found[i]).of_year + 6) / 7);
        break;
    case MR_ISO_YEAR:
        EACH(mr_thursday_of(found[i]).year);
        break;
    case MR_QUARTER:
        EACH((mr_civil_of(found[i]).month + 2) / 3);
        break;
    case MR_ORDINAL_DAY:
        EACH(mr_civil_of(found[i]).of_year);
        break;
    case MR_DAYS_IN_MONTH:
        EACH(mr_month_days(mr_civil_of(found[i])));
        break;
    case MR_IS_LEAP_YEAR:
        EACH(mr_civil_of(found[i]).is_leap);
        break;
    case MR_MILLISECOND:
        EACH(found[i] / 1000);
        break;
    case MR_MICROSECOND:
        EACH(found[i]);
        break;
    case MR_NANOSECOND:
        EACH(found[i] * 1000);
        break;
    }
    mr_nulls_join(out, a, a, rows);
    mr_nulls_clear(out, rows);
    return MR_OK;
}

DISPATCHED(part, (BATCH, mr_time_part wanted), out, a, rows, wanted)

/* ---- other times ----------------------------------------------------------------------------- */

/* Returns value % divisor without a division. The quotient by `inverse`, UINT64_MAX / divisor, is at most 1 short. */
INLINE uint64_t remainder_by(uint64_t value, uint64_t divisor, uint64_t inverse)
{
    uint64_t left = value - (uint64_t)((unsigned __int128)value * inverse >> 64) * divisor;
    return left >= divisor ? left - divisor : left;
}

INLINE mr_status floor_to(mr_column *out, const mr_column *a, size_t rows, int32_t months, int64_t size, int64_t origin,
                          int64_t ahead)
{
    if (!is_in_years(a, rows))
        return MR_OVERFLOW;
    uint64_t *restrict to = out->numbers;
    const uint64_t *from = a->numbers;
    int is_date = a->type == MR_TYPE_DATE;
    uint64_t divisor = (uint64_t)(months ? months : size), inverse = UINT64_MAX / divisor;
    if (months) {
        int64_t first = floor_of(-1970 * 12, months) * months;
        uint32_t found[MR_BATCH];
        for (size_t i = 0; i < rows; i++)
            found[i] = is_date ? (uint32_t)(from[i] + ahead / MR_DAY_US) : (uint32_t)day_of(from[i] + ahead);
        for (size_t i = 0; i < rows; i++)
            found[i] = (uint32_t)mr_month_of(mr_civil_of(found[i]));
        for (size_t i = 0; months > 1 && i < rows; i++)
            found[i] -= (uint32_t)remainder_by((uint64_t)((int32_t)found[i] - first), divisor, inverse);
        for (size_t i = 0; i < rows; i++)
            found[i] = (uint32_t)mr_month_start((int32_t)found[i]);
        EACH((int32_t)found[i] * (is_date ? 1 : MR_DAY_US));
    } else {
        uint64_t first = (uint64_t)(floor_of(MR_TIME_FIRST - origin, size) * size + origin);
        int is_usual = divisor >= DIVISOR_MIN && size < -MR_ZONE_FIRST * MR_DAY_US / 4;
        for (size_t i = 0; i < rows; i++) {
            uint64_t time = from[i] * (is_date ? MR_DAY_US : 1) + (uint64_t)ahead, left;
            quotient_of(time - first, divisor, &left);
            to[i] = time - (is_usual ? left : remainder_by(time - first, divisor, inverse));
        }
        if (is_date)
            EACH(is_usual ? day_of(to[i]) : mr_time_day((int64_t)to[i]));
    }
    mr_nulls_join(out, a, a, rows);
    return finish(out, rows);
}

DISPATCHED(floor_to, (BATCH, int32_t months, int64_t size, int64_t origin, int64_t ahead), out, a, rows, months, size,
           origin, ahead)

INLINE mr_status move(mr_column *out, const mr_column *a, size_t rows, int32_t months, uint32_t day, int64_t us)
{
    if (!is_in_years(a, rows))
        return MR_OVERFLOW;
    uint64_t *restrict to = out->numbers;
    const int64_t *from = (const int64_t *)a->numbers;
    int is_date = a->type == MR_TYPE_DATE;
    int64_t more = is_date ? mr_time_day(us) : us;
    if (months || day) {
        int32_t days[MR_BATCH];
        for (size_t i = 0; i < rows; i++)
            days[i] = is_date ? (int32_t)from[i] : day_of((uint64_t)from[i]);
        for (size_t i = 0; i < rows; i++) { /* from the days to the number of days by which they move */
            mr_civil date = mr_civil_of((uint32_t)days[i]);
            int32_t month = mr_month_of(date) + months, wanted = (int32_t)(day ? day : date.day);
            int32_t found = mr_month_start(month) + wanted, next = mr_month_start(month + 1);
            days[i] = (found < next ? found : next) - 1 - days[i];
        }
        EACH(from[i] + days[i] * (is_date ? 1 : MR_DAY_US) + more);
    } else {
        EACH(from[i] + more);
    }
    mr_nulls_join(out, a, a, rows);
    return finish(out, rows);
}

DISPATCHED(move, (BATCH, int32_t months, uint32_t day, int64_t us), out, a, rows, months, day, us)

/* ---- counts ---------------------------------------------------------------------------------- */

INLINE double real_at(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Divides in place. The usual divisors are constants here, by which the compiler multiplies instead. */
INLINE void divide_all(uint64_t *to, size_t rows, int64_t divisor, int is_floor)
{
#define DIVIDE(by) EACH(is_floor ? floor_of((int64_t)to[i], by) : (int64_t)to[i] / (by))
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

/* Multiplies ints or floats, and drops the fraction. Returns whether all products are int64. */
INLINE int multiply_all(uint64_t *restrict to, const mr_column *a, size_t rows, int64_t factor)
{
    for (size_t i = 0; a->type == MR_TYPE_FLOAT && i < rows; i++) {
        double real = real_at(a, i) * (double)factor;
        if (!(fabs(real) < 0x1p63))
            return 0;
        to[i] = (uint64_t)(int64_t)real;
    }
    int64_t least = INT64_MIN / factor, most = INT64_MAX / factor, is_lost = 0;
    const int64_t *from = (const int64_t *)a->numbers;
    for (size_t i = 0; a->type != MR_TYPE_FLOAT && i < rows; i++) {
        is_lost |= (from[i] < least) | (from[i] > most);
        to[i] = (uint64_t)from[i] * (uint64_t)factor;
    }
    return !is_lost;
}

INLINE mr_status scale(mr_column *out, const mr_column *a, size_t rows, int64_t multiply, int64_t divide)
{
    if (!multiply_all(out->numbers, a, rows, multiply))
        return MR_OVERFLOW;
    divide_all(out->numbers, rows, divide, 1);
    mr_nulls_join(out, a, a, rows);
    return finish(out, rows);
}

DISPATCHED(scale, (BATCH, int64_t multiply, int64_t divide), out, a, rows, multiply, divide)

INLINE mr_status total(mr_column *out, const mr_column *a, size_t rows, int64_t unit)
{
    uint64_t *to = out->numbers;
    if (a->type != MR_TYPE_FLOAT && !multiply_all(to, a, rows, MR_DAY_US))
        return MR_OVERFLOW;
    for (size_t i = 0; a->type == MR_TYPE_FLOAT && i < rows; i++) {
        double seconds = real_at(a, i);
        if (!(fabs(seconds) < 9e12))
            return MR_OVERFLOW;
        int64_t whole = (int64_t)seconds; /* apart from the fraction, so that the product rounds no digits of it */
        to[i] = (uint64_t)(whole * SECOND_US + (int64_t)((seconds - (double)whole) * 1e6 + copysign(0.5, seconds)));
    }
    if (out->type != MR_TYPE_FLOAT)
        divide_all(to, rows, unit, 0);
    for (size_t i = 0; out->type == MR_TYPE_FLOAT && i < rows; i++) {
        double units = (double)(int64_t)to[i] / (double)unit;
        memcpy(&to[i], &units, sizeof units);
    }
    mr_nulls_join(out, a, a, rows);
    return finish(out, rows);
}

DISPATCHED(total, (BATCH, int64_t unit), out, a, rows, unit)

/* ---- text ------------------------------------------------------------------------------------ */

size_t mr_times_parse(mr_column *out, const mr_column *a, size_t rows, const char *format)
{
    size_t first = rows;
    mr_string last = {0, 0}; /* in a log, most lines have the time of the line before */
    int64_t value = 0;
    int is_date = out->type == MR_TYPE_DATE;
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        if (mr_is_null(a, i))
            continue;
        mr_string text = a->strings[i];
        if (text.size != last.size || !text.size || memcmp(text.at, last.at, text.size)) {
            mr_status status = *format ? mr_time_parse(text.at, text.size, format, is_date ? MR_TIME_DAY : 0, &value)
                                       : mr_timestamp_parse(text.at, text.size, &value);
            value = is_date && !*format ? mr_time_day(value) : value;
            last = status ? (mr_string){0, 0} : text;
            if (status) {
                mr_nulls_add(out, i, rows);
                first = first < i ? first : i;
            }
        }
        out->numbers[i] = (uint64_t)value;
    }
    mr_nulls_clear(out, rows);
    return first;
}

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

INLINE uint8_t *put_name(uint8_t *to, const char name[10], int is_short)
{
    memcpy(to, name, 9);
    return to + (is_short ? 3 : strlen(name));
}

#define DIRECTIVE_BYTES 16 /* that one writes at most */

INLINE uint8_t *put_time(uint8_t *to, int32_t days, uint64_t clock, mr_string pattern)
{
    static const char months[][10] = {"January", "February", "March",     "April",   "May",      "June",
                                      "July",    "August",   "September", "October", "November", "December"};
    static const char weekdays[][10] = {"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"};
    mr_civil date = mr_civil_of((uint32_t)days);
    uint32_t second = (uint32_t)(clock / SECOND_US), us = (uint32_t)(clock % SECOND_US), hour = second / 3600;
    uint32_t weekday = mr_weekday((uint32_t)days);
    for (const uint8_t *at = pattern.at, *end = at + pattern.size; at < end; at += 2) {
        uint8_t pad = at[0], letter = at[1];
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
        case '.': /* a point and three or six digits, or nothing */
            *to = '.';
            to = us % 1000 ? put_number(to + 1, us, 6, '0') : us ? put_number(to + 1, us / 1000, 3, '0') : to;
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
    size_t most = 1; /* bytes of a row, and one so that no text begins behind the arena */
    for (size_t at = 0; at < pattern.size; at += 2)
        most += pattern.at[at] == '=' ? 1 : DIRECTIVE_BYTES;
    if (!is_in_years(a, rows))
        return MR_OVERFLOW;
    for (size_t i = 0; i < rows; i++) {
        if (arena->room - arena->used < most) {
            arena->used += most * (rows - i);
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
    return finish(out, rows);
}

/* ---- zones ----------------------------------------------------------------------------------- */

/* Finds how far clocks are ahead at a time. Returns 0 if the table lacks its day. */
INLINE int find_shift(mr_zone *zone, int64_t time, int64_t *shift)
{
    int32_t day = day_of((uint64_t)time);
    const mr_zone_day *known = &zone->days[(uint32_t)(day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    if (known->day != day - MR_ZONE_FIRST) {
        zone->wanted = day;
        return 0;
    }
    int is_before = time - day * MR_DAY_US < known->change * (int64_t)SECOND_US;
    *shift = (is_before ? known->before : known->after) * (int64_t)SECOND_US;
    return 1;
}

/* Returns the moment at which clocks change, less than a day after a time. The table has the days of both. */
static int64_t change_after(const mr_zone *zone, int64_t time)
{
    int32_t day = day_of((uint64_t)time);
    const mr_zone_day *known = &zone->days[(uint32_t)(day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    if (known->before == known->after)
        known = &zone->days[(uint32_t)(++day - MR_ZONE_FIRST) % MR_ZONE_DAYS];
    return day * MR_DAY_US + known->change * (int64_t)SECOND_US;
}

#define NEAR (MR_DAY_US * 2 / 3) /* clocks are within 16 hours of UTC */

mr_status mr_times_convert(mr_zone *zone, mr_column *out, const mr_column *a, size_t rows)
{
    if (!zone->row) {
        if (!is_in_years(a, rows))
            return MR_OVERFLOW;
        mr_nulls_join(out, a, a, rows);
    }
    for (size_t i = zone->row; i < rows; zone->row = ++i) {
        int64_t time = (int64_t)a->numbers[i], before, after, first, second;
        if (mr_is_null(a, i))
            continue;
        if (!zone->to_utc) {
            if (!find_shift(zone, time, &before))
                return MR_NEED_ROOM;
            out->numbers[i] = (uint64_t)(time + before);
            continue;
        }
        if (!find_shift(zone, time - NEAR, &before) || !find_shift(zone, time + NEAR, &after))
            return MR_NEED_ROOM;
        if (before != after) {
            if (!find_shift(zone, time - before, &first) || !find_shift(zone, time - after, &second))
                return MR_NEED_ROOM;
            mr_zone_choice choice = first == before ? (second == after ? zone->twice : MR_ZONE_EARLIEST)
                                                    : (second == after ? MR_ZONE_LATEST : zone->never);
            if (choice == MR_ZONE_RAISE)
                return MR_CORRUPT;
            if (choice == MR_ZONE_NULL)
                mr_nulls_add(out, i, rows);
            if (choice == MR_ZONE_BY_ORIGIN && (int64_t)zone->origins[i] >= time - after)
                choice = MR_ZONE_LATEST;
            if (choice == MR_ZONE_KEEP_OFFSET && (int64_t)(zone->origin_clocks[i] - zone->origins[i]) <= before)
                choice = MR_ZONE_LATEST;
            if (choice == MR_ZONE_GAP_END)
                before = time - change_after(zone, time - after);
            before = choice == MR_ZONE_LATEST ? after : before;
        }
        out->numbers[i] = (uint64_t)(time - before);
    }
    return finish(out, rows);
}
