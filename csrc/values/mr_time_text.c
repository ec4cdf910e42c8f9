/* Reads times in the spellings of mr_time.h other than the usual one of ISO 8601, and by the formats of strptime.
 *
 * All readers fill in the same parts, from left to right. They are inlined into the two entry points,
 * so that the cursor and the parts stay in registers.
 */
#include <string.h>

#include "values/mr_missing.h"
#include "values/mr_time.h"

#define INLINE static inline __attribute__((always_inline))
#define SECOND_US ((int64_t)1000000)
#define NAME(a, b, c) ((uint32_t)(a) << 16 | (uint32_t)(b) << 8 | (uint32_t)(c))

typedef struct {
    const uint8_t *at, *end;
} cursor;

typedef struct {
    int year, month, day;
    int64_t days;  /* since 1970, once the date is complete */
    int64_t clock; /* microseconds since midnight */
    int zone;      /* seconds ahead of UTC */
} parts;

/* ---- characters, numbers and names ----------------------------------------------------------- */

/* Returns the byte so far ahead, or 0 behind the end. */
INLINE unsigned peek(const cursor *in, ptrdiff_t ahead)
{
    return in->end - in->at > ahead ? in->at[ahead] : 0;
}

INLINE int is_digit(unsigned byte)
{
    return byte - '0' <= 9;
}
INLINE int is_letter(unsigned byte)
{
    return (byte | 0x20) - 'a' < 26;
}
INLINE int is_blank(unsigned byte)
{
    return byte == ' ' || byte - '\t' <= '\r' - '\t';
}

INLINE int take(cursor *in, unsigned byte)
{
    if (in->at == in->end || *in->at != byte)
        return 0;
    in->at++;
    return 1;
}

INLINE int take_blanks(cursor *in)
{
    const uint8_t *first = in->at;
    take(in, ' ');
    while (__builtin_expect(in->at != in->end && *in->at <= ' ' && is_blank(*in->at), 0))
        in->at++;
    return in->at != first;
}

/* Takes exactly so many digits, from one to four. */
INLINE int take_digits(cursor *in, int count, int *value)
{
    if (in->end - in->at < count)
        return 0;
    uint32_t found = 0; /* the digits side by side, the last one in the highest byte */
    memcpy(&found, in->at, (size_t)count);
    found = (found ^ 0x30303030) << 8 * (4 - count);
    if ((found | (found + 0x06060606)) & 0xF0F0F0F0)
        return 0;
    found = found * 10 + (found >> 8);
    in->at += count;
    *value = (int)((found & 0xFF) * 100 + (found >> 16 & 0xFF));
    return 1;
}

/* Takes two digits if their number is no larger than `most`, and else one. */
INLINE int take_number(cursor *in, int most, int *value)
{
    if (__builtin_expect(in->end - in->at >= 2, 1)) {
        unsigned first = (unsigned)in->at[0] - '0', second = (unsigned)in->at[1] - '0';
        if (__builtin_expect(first <= 9 && second <= 9 && first * 10 + second <= (unsigned)most, 1)) {
            *value = (int)(first * 10 + second);
            in->at += 2;
            return 1;
        }
    }
    return take_digits(in, 1, value);
}

/* Takes the digits of a fraction, of which there is one at least. Returns billionths. */
INLINE int64_t take_fraction(cursor *in)
{
    static const int32_t units[] = {100000000, 10000000, 1000000, 100000, 10000, 1000, 100, 10, 1};
    int64_t found = 0;
    for (size_t place = 0; is_digit(peek(in, 0)); in->at++, place++)
        if (place < 9)
            found += (*in->at - '0') * (int64_t)units[place];
    return found;
}

/* Returns the next three bytes, with letters in lower case. */
INLINE uint32_t three_letters(const cursor *in)
{
    if (in->end - in->at < 3)
        return 0;
    uint32_t found = NAME(in->at[0], in->at[1], in->at[2]);
    return found | (found & 0x404040) >> 1;
}

typedef struct {
    uint32_t head;
    uint8_t number;
    char rest[7];
} name;

/* The names are at the remainders of their first three letters, which all differ. */
#define MONTH(a, b, c, number, rest) [NAME(a, b, c) % MONTH_PLACES] = {NAME(a, b, c), number, rest}
#define WEEKDAY(a, b, c, number, rest) [NAME(a, b, c) % WEEKDAY_PLACES] = {NAME(a, b, c), number, rest}
#define MONTH_PLACES 31
#define WEEKDAY_PLACES 15

static const name months[MONTH_PLACES] = {
    MONTH('j', 'a', 'n', 1, "uary"),  MONTH('f', 'e', 'b', 2, "ruary"),  MONTH('m', 'a', 'r', 3, "ch"),
    MONTH('a', 'p', 'r', 4, "il"),    MONTH('m', 'a', 'y', 5, ""),       MONTH('j', 'u', 'n', 6, "e"),
    MONTH('j', 'u', 'l', 7, "y"),     MONTH('a', 'u', 'g', 8, "ust"),    MONTH('s', 'e', 'p', 9, "tember"),
    MONTH('o', 'c', 't', 10, "ober"), MONTH('n', 'o', 'v', 11, "ember"), MONTH('d', 'e', 'c', 12, "ember"),
};
static const name weekdays[WEEKDAY_PLACES] = {
    WEEKDAY('m', 'o', 'n', 1, "day"),   WEEKDAY('t', 'u', 'e', 2, "sday"), WEEKDAY('w', 'e', 'd', 3, "nesday"),
    WEEKDAY('t', 'h', 'u', 4, "rsday"), WEEKDAY('f', 'r', 'i', 5, "day"),  WEEKDAY('s', 'a', 't', 6, "urday"),
    WEEKDAY('s', 'u', 'n', 7, "day"),
};

/* Takes an English name, or its first three letters, in any case. */
INLINE int take_name(cursor *in, const name *names, uint32_t places, int *number)
{
    uint32_t head = three_letters(in);
    const name *found = &names[head % places];
    if (found->head != head || !head)
        return 0;
    in->at += 3;
    *number = found->number;
    if (!is_letter(peek(in, 0)))
        return 1;
    ptrdiff_t same = 0;
    while (found->rest[same] && (peek(in, same) | 0x20) == (unsigned)found->rest[same])
        same++;
    in->at += found->rest[same] ? 0 : same;
    return 1;
}

INLINE int take_month(cursor *in, int *month)
{
    return take_name(in, months, MONTH_PLACES, month);
}
INLINE int take_weekday(cursor *in, int *day)
{
    return take_name(in, weekdays, WEEKDAY_PLACES, day);
}

/* ---- dates ----------------------------------------------------------------------------------- */

INLINE int end_date(parts *time)
{
    return mr_date_checked(time->year, time->month, time->day, &time->days);
}

INLINE int64_t new_year(int year)
{
    unsigned before = (unsigned)year + 399; /* years since -399, which is as far from a leap year as the year 1 */
    return MR_DATE_MIN - 146097 + (before * 365 + before / 4 - before / 100 + before / 400);
}

/* Returns how many days a day is behind a Monday. */
INLINE int weekday_of(int64_t days)
{
    return (int)((uint32_t)(days + 7 * 200000 + 3) % 7);
}

/* The first week of ISO 8601 has the 4th of January. */
INLINE int64_t first_monday(int year)
{
    return new_year(year) + 3 - weekday_of(new_year(year) + 3);
}

INLINE int end_week_date(parts *time, int week, int weekday)
{
    time->days = first_monday(time->year) + (week - 1) * 7 + weekday - 1;
    return week >= 1 && weekday >= 1 && weekday <= 7 && (week < 53 || time->days < first_monday(time->year + 1));
}

INLINE int end_ordinal_date(parts *time, int day)
{
    time->days = new_year(time->year) + day - 1;
    return day >= 1 && time->days < new_year(time->year + 1);
}

/* Takes a year of four digits, or of two, which is one from `first` on. */
INLINE int take_year(cursor *in, int first, int *year)
{
    if (take_digits(in, 4, year))
        return 1;
    if (!take_digits(in, 2, year))
        return 0;
    *year += *year + 1900 < first ? 2000 : 1900;
    return 1;
}

INLINE int is_date_mark(unsigned byte)
{
    return byte == '-' || byte == '/' || byte == '.';
}

/* Takes what follows a year of four digits. */
INLINE int take_behind_year(cursor *in, parts *time)
{
    unsigned mark = is_date_mark(peek(in, 0)) ? *in->at++ : 0;
    int is_iso = !mark || mark == '-', number = 0, weekday = 1;
    if (is_iso && take(in, 'W')) {
        if (!take_digits(in, 2, &number))
            return 0;
        if ((mark ? take(in, '-') : is_digit(peek(in, 0))) && !take_digits(in, 1, &weekday))
            return 0;
        return end_week_date(time, number, weekday);
    }
    if (!mark && take_digits(in, 4, &number)) {
        time->month = number / 100, time->day = number % 100;
        return end_date(time);
    }
    if (is_iso && take_digits(in, 3, &number))
        return end_ordinal_date(time, number);
    if (mark == '-' && in->end - in->at == 2) {
        time->day = 1;
        return take_digits(in, 2, &time->month) && end_date(time);
    }
    return mark && (take_number(in, 99, &time->month) || take_month(in, &time->month)) && take(in, mark) &&
           take_number(in, 99, &time->day) && end_date(time);
}

/* Takes a date of three numbers in an order such as "DMY". */
INLINE int take_ordered(cursor *in, unsigned first, parts *time)
{
    int a = 0, b = 0, c = 0;
    if (!(first == 'Y' ? take_year(in, 1969, &a) : take_number(in, 99, &a)) || !is_date_mark(peek(in, 0)))
        return 0;
    unsigned mark = *in->at++;
    if (!(take_number(in, 99, &b) || (first != 'M' && take_month(in, &b))) || !take(in, mark))
        return 0;
    if (!(first == 'Y' ? take_number(in, 99, &c) : take_year(in, 1969, &c)))
        return 0;
    time->year = first == 'Y' ? a : c, time->month = first == 'M' ? a : b;
    time->day = first == 'D' ? a : first == 'M' ? b : c;
    return end_date(time);
}

/* ---- clocks and zones ------------------------------------------------------------------------ */

/* Takes AM or PM, and says which. */
INLINE int take_half(cursor *in, int *is_pm)
{
    unsigned letter = peek(in, 0) | 0x20;
    if ((letter != 'a' && letter != 'p') || (peek(in, 1) | 0x20) != 'm')
        return 0;
    in->at += 2;
    *is_pm = letter == 'p';
    return 1;
}

/* Takes HH:MM:SS at once, whatever the numbers are. Most times have it. */
INLINE int take_three_pairs(cursor *in, int *hour, int *minute, int *second)
{
    uint64_t found = 0;
    if (in->end - in->at < 8)
        return 0;
    memcpy(&found, in->at, 8);
    found ^= UINT64_C(0x30303A30303A3030);
    if ((found | (found + UINT64_C(0x0606000606000606))) & UINT64_C(0xF0F0FFF0F0FFF0F0))
        return 0;
    found = found * 10 + (found >> 8);
    *hour = (int)(found & 0xFF), *minute = (int)(found >> 24 & 0xFF), *second = (int)(found >> 48 & 0xFF);
    in->at += 8;
    return 1;
}

/* Takes a time of day, and blanks behind it. Its last part may have a fraction. Without `is_iso` it needs colons. */
INLINE int take_clock(cursor *in, int is_iso, parts *time)
{
    int hour = 0, minute = 0, second = 0, unit = 3600, is_pm = 0;
    const uint8_t *first = in->at;
    if (take_three_pairs(in, &hour, &minute, &second)) {
        unit = 1;
    } else if (!take_number(in, 99, &hour)) {
        return 0;
    } else if (take(in, ':')) {
        unit = 60;
        if (!take_digits(in, 2, &minute))
            return 0;
        if (take(in, ':')) {
            unit = 1;
            if (!take_digits(in, 2, &second))
                return 0;
        }
    } else if (!is_iso || in->at - first != 2) {
        return 0;
    } else if (take_digits(in, 2, &minute)) {
        unit = take_digits(in, 2, &second) ? 1 : 60;
    }
    int64_t fraction = 0;
    if ((peek(in, 0) == '.' || peek(in, 0) == ',') && is_digit(peek(in, 1))) {
        in->at++;
        fraction = take_fraction(in) * unit / 1000;
    }
    if (in->at != in->end) {
        take_blanks(in);
        if (take_half(in, &is_pm)) {
            if (hour < 1 || hour > 12)
                return 0;
            hour = hour % 12 + (is_pm ? 12 : 0);
            take_blanks(in);
        }
    }
    time->clock = ((hour * 60 + minute) * 60 + second) * SECOND_US + fraction;
    return minute < 60 && second <= 60 && (hour < 24 || time->clock == MR_DAY_US);
}

/* Takes an offset from UTC, such as -07:00. */
INLINE int take_offset(cursor *in, int *zone)
{
    int sign = take(in, '+') ? 1 : take(in, '-') ? -1 : 0, hour = 0, minute = 0, second = 0;
    if (!sign && in->end - in->at > 3 && !memcmp(in->at, "\xE2\x88\x92", 3)) /* the minus sign that ISO 8601 prefers */
        in->at += 3, sign = -1;
    if (!sign || !take_digits(in, 2, &hour))
        return 0;
    if (take(in, ':')) {
        if (!take_digits(in, 2, &minute) || (take(in, ':') && !take_digits(in, 2, &second)))
            return 0;
    } else if (take_digits(in, 2, &minute)) {
        take_digits(in, 2, &second);
    }
    *zone = sign * ((hour * 60 + minute) * 60 + second);
    return hour < 24 && minute < 60 && second < 60;
}

INLINE int take_utc(cursor *in)
{
    uint32_t head = three_letters(in);
    int size = head == NAME('u', 't', 'c') || head == NAME('g', 'm', 't') ? 3
               : (peek(in, 0) | 0x20) == 'z'                              ? 1
               : peek(in, 0) == 'U' && peek(in, 1) == 'T'                 ? 2
                                                                          : 0;
    in->at += size;
    return size;
}

/* Takes a zone, if there is one. Names of American zones count only with `is_mail`: elsewhere, CST may be China's. */
INLINE int take_zone(cursor *in, int is_mail, parts *time)
{
    if (is_letter(peek(in, 0))) {
        if (take_utc(in) == 3 && (peek(in, 0) == '+' || peek(in, 0) == '-')) /* GMT+0100 */
            return take_offset(in, &time->zone);
        if (!is_mail || peek(in, 2) != 'T' || (peek(in, 1) != 'S' && peek(in, 1) != 'D'))
            return 1;
        const char *letters = "ECMP", *found = strchr(letters, *in->at); /* from east to west */
        time->zone = found ? -3600 * (5 + (int)(found - letters) - (in->at[1] == 'D')) : 0;
        in->at += found ? 3 : 0;
        return 1;
    }
    return in->at == in->end || is_digit(*in->at) || take_offset(in, &time->zone);
}

/* Takes a zone at the end of a text. Behind an offset may stand its name: CET, (CET) or [Europe/Berlin]. */
INLINE int take_last_zone(cursor *in, int is_mail, parts *time)
{
    const uint8_t *first = in->at;
    if (!take_zone(in, is_mail, time))
        return 0;
    if (in->at == in->end || in->at == first)
        return 1;
    int has_blank = take_blanks(in);
    if ((peek(in, 0) == '(' && in->end[-1] == ')') || (peek(in, 0) == '[' && in->end[-1] == ']'))
        in->at = in->end;
    for (int letters = 0; has_blank && letters < 5 && peek(in, 0) - 'A' < 26; letters++)
        in->at++;
    return 1;
}

/* ---- the common spellings -------------------------------------------------------------------- */

/* Takes a date that begins with the name of its month. In that of asctime(), the time of day stands before the year. */
INLINE int take_month_first(cursor *in, parts *time)
{
    if (!take_month(in, &time->month) || !take_blanks(in) || !take_number(in, 99, &time->day))
        return 0;
    take(in, ',');
    if (!take_blanks(in))
        return 0;
    if (peek(in, 2) == ':' && !(take_clock(in, 0, time) && take_zone(in, 0, time)))
        return 0;
    take_blanks(in);
    return take_digits(in, 4, &time->year) && end_date(time);
}

/* Takes a date in which the month's name stands behind the day. Only one with a zone may have a short year,
 * as in RFC 2822 and RFC 850, because 01-Feb-03 alone may begin with its year. */
INLINE int take_day_first(cursor *in, parts *time)
{
    if (!take_number(in, 99, &time->day))
        return 0;
    unsigned mark = peek(in, 0);
    if (mark == ' ' ? !take_blanks(in) : !is_date_mark(mark) || !take(in, mark))
        return 0;
    if (!take_month(in, &time->month) || !take(in, mark))
        return 0;
    if (take_digits(in, 4, &time->year))
        return end_date(time);
    int has_zone =
        in->end - in->at > 8 && (in->end[-1] == 'T' || in->end[-1] == ')' || in->end[-5] == '+' || in->end[-5] == '-');
    return has_zone && take_year(in, 1950, &time->year) && end_date(time);
}

INLINE mr_status end_time(const parts *time, int is_date, int64_t *value)
{
    int64_t us = time->days * MR_DAY_US + time->clock - time->zone * SECOND_US;
    *value = is_date ? mr_time_day(us) : us;
    return us < MR_DATE_MIN * MR_DAY_US || us >= (MR_DATE_MAX + 1) * MR_DAY_US ? MR_CORRUPT : MR_OK;
}

mr_status mr_time_parse_spelled(const uint8_t *at, size_t len, char first, mr_time_kind kind, int64_t *value)
{
    mr_string text = mr_trimmed((mr_string){at, len});
    at = text.at;
    len = text.size;
    if (len < 6)
        return MR_CORRUPT;
    cursor in = {at, at + len};
    parts time = {.clock = -1};
    int is_iso = 0, is_mail = 0, weekday = 0, is_read;
    if (*at == '[' && at[len - 1] == ']')
        in.at++, in.end--;
    if (is_letter(*in.at) && take_weekday(&in, &weekday)) {
        take(&in, ',');
        take_blanks(&in);
    }
    cursor date = in;
    if (take_digits(&in, 4, &time.year))
        is_iso = is_read = take_behind_year(&in, &time);
    else if (is_letter(peek(&in, 0)))
        is_read = take_month_first(&in, &time);
    else if (!(is_mail = is_read = (is_letter(peek(&in, 3)) || !first) && take_day_first(&in, &time)))
        in = date, is_read = first && take_ordered(&in, (unsigned)first, &time);
    if (!is_read)
        return MR_CORRUPT;
    if (time.clock < 0 && in.at != in.end) {
        int is_marked = take(&in, 'T') || take(&in, 't') || (is_mail && take(&in, ':'));
        if (!is_marked && !take_blanks(&in) && !(take(&in, ',') && take_blanks(&in)))
            return MR_CORRUPT;
        if (!take_clock(&in, is_iso, &time))
            return MR_CORRUPT;
    } else {
        take_blanks(&in);
    }
    if (time.clock < 0)
        time.clock = 0;
    else if (kind == MR_TIME_DATE || !take_last_zone(&in, is_mail, &time))
        return MR_CORRUPT;
    return in.at == in.end ? end_time(&time, kind != MR_TIME_TIMESTAMP, value) : MR_CORRUPT;
}

/* ---- strptime -------------------------------------------------------------------------------- */

/* What a format may give besides the parts of a date; -1: it does not. */
typedef struct {
    int hour, minute, second, is_pm, is_half, weekday, week, of_year, iso_year, iso_week;
    int week_start; /* 1 for Monday, 7 for Sunday */
} fields;

INLINE int take_seconds_since_1970(cursor *in, parts *time)
{
    int sign = take(in, '-') ? -1 : 1, count = 0;
    int64_t seconds = 0;
    for (; count < 12 && is_digit(peek(in, 0)); count++)
        seconds = seconds * 10 + (*in->at++ - '0');
    time->clock = sign * seconds * SECOND_US;
    time->year = 1970;
    return count;
}

/* Takes a fraction of so many digits, or of any number of them. */
INLINE int take_places(cursor *in, int places, parts *time)
{
    const uint8_t *first = in->at;
    time->clock += take_fraction(in) / 1000;
    return places ? in->at - first == places : in->at != first;
}

/* Takes the directives that only the formats of str.to_datetime() have; mrcore/formats/schemas/polars_formats.py makes
 * them. */
INLINE int take_own_directive(cursor *in, char letter, parts *time)
{
    int ignored;
    switch (letter) {
    case '_':
        take_blanks(in);
        return 1;
    case '.':
        return !take(in, '.') || take_places(in, 0, time);
    case 'J':
    case 'K':
    case 'L':
        return !take(in, '.') || take_places(in, 3 * (letter - 'I'), time);
    case '3':
    case '6':
    case '9':
        return take_places(in, letter - '0', time);
    case 'o':
        return take_digits(in, 2, &time->year) && (time->year += time->year < 70 ? 2000 : 1900);
    case 'O':
        return take(in, 'Z') || take_offset(in, &ignored);
    case '1':
        return time->year = 1;
    case 'N':
        while (in->at != in->end && !is_blank(*in->at))
            in->at++;
        return 1;
    default:
        return 0;
    }
}

INLINE int take_directive(cursor *in, char letter, parts *time, fields *more)
{
    switch (letter) {
    case 'Y':
        return take_digits(in, 4, &time->year);
    case 'm':
        return take_number(in, 12, &time->month);
    case 'd':
        take(in, ' ');
        return take_number(in, 31, &time->day);
    case 'H':
        return take_number(in, 23, &more->hour);
    case 'M':
        return take_number(in, 59, &more->minute);
    case 'S':
        return take_number(in, 61, &more->second) && more->second <= 60;
    case 'f':
        return take_places(in, 0, time);
    case 'z':
        return take(in, 'Z') || take_offset(in, &time->zone);
    case 'Z':
        return take_utc(in);
    case 'b':
    case 'B':
        return take_month(in, &time->month);
    case 'a':
    case 'A':
        return take_weekday(in, &more->weekday);
    case 'y':
        return take_digits(in, 2, &time->year) && (time->year += time->year < 69 ? 2000 : 1900);
    case 'I':
        return (more->is_half = take_number(in, 12, &more->hour)) && more->hour;
    case 'p':
        return take_half(in, &more->is_pm);
    case 'j':
        return take_digits(in, 3, &more->of_year) || take_number(in, 99, &more->of_year);
    case 'G':
        return take_digits(in, 4, &more->iso_year);
    case 'V':
        return take_number(in, 53, &more->iso_week);
    case 'u':
        return take_digits(in, 1, &more->weekday) && more->weekday >= 1 && more->weekday <= 7;
    case 'w':
        if (!take_digits(in, 1, &more->weekday) || more->weekday >= 7)
            return 0;
        if (more->weekday == 0) /* Sunday */
            more->weekday = 7;
        return 1;
    case 'U':
    case 'W':
        more->week_start = letter == 'U' ? 7 : 1;
        return take_number(in, 53, &more->week);
    case 's':
        return take_seconds_since_1970(in, time);
    case '%':
        return take(in, '%');
    default:
        return take_own_directive(in, letter, time);
    }
}

/* Takes what "%H:%M:%S" or "%I:%M:%S" stands for in one step, if the format goes on so and the text is regular. */
INLINE int take_whole_clock(cursor *in, const char *format, fields *more)
{
    if ((*format != 'H' && *format != 'I') || format[1] != ':' || format[2] != '%' || format[3] != 'M' ||
        format[4] != ':' || format[5] != '%' || format[6] != 'S')
        return 0;
    cursor behind = *in;
    more->is_half = *format == 'I';
    if (!take_three_pairs(&behind, &more->hour, &more->minute, &more->second) || more->minute > 59 ||
        more->second > 60 || more->hour < more->is_half || more->hour > (more->is_half ? 12 : 23))
        return 0;
    *in = behind;
    return 1;
}

/* Finds the day by the first of these that the format has: the day of the year, a week with its day, or the month. */
INLINE int end_formatted_date(parts *time, const fields *more)
{
    if (more->of_year < 0 && more->weekday < 0)
        return end_date(time);
    if (more->of_year >= 0)
        return end_ordinal_date(time, more->of_year);
    if (more->week >= 0) {
        int before = (weekday_of(new_year(time->year)) + 8 - more->week_start) % 7; /* of week 0 in the last year */
        int start = more->week ? (7 - before) % 7 + 7 * (more->week - 1) : -before;
        time->days = new_year(time->year) + start + (more->weekday + 7 - more->week_start) % 7;
        return time->year > 0;
    }
    if (more->iso_year < 0 || more->iso_week < 0)
        return end_date(time);
    time->year = more->iso_year;
    return end_week_date(time, more->iso_week, more->weekday);
}

static mr_status parse_formatted(const uint8_t *at, size_t len, const char *format, int is_date, int64_t *value)
{
    cursor in = {at, at + len};
    parts time = {.year = 1900, .month = 1, .day = 1};
    fields more = {.weekday = -1, .week = -1, .of_year = -1, .iso_year = -1, .iso_week = -1};
    for (unsigned byte; (byte = (uint8_t)*format++);) {
        if (byte == '%' && take_whole_clock(&in, format, &more)) {
            format += sizeof "H:%M:%S" - 1;
        } else if (byte == '%' && *format) {
            if (!take_directive(&in, *format++, &time, &more))
                return MR_CORRUPT;
            if (*format > '%' && take(&in, (unsigned)*format)) /* most have a mark or a blank behind them */
                format++;
            else if (*format == ' ' && format[1] == '%' && take_blanks(&in))
                format++;
        } else if (byte <= ' ' && is_blank(byte)) {
            while (is_blank((uint8_t)*format))
                format++;
            if (!take_blanks(&in))
                return MR_CORRUPT;
        } else if (!take(&in, byte) && !(is_letter(byte) && take(&in, byte ^ 0x20))) {
            return MR_CORRUPT;
        }
    }
    if (in.at != in.end || !end_formatted_date(&time, &more))
        return MR_CORRUPT;
    if (more.is_half)
        more.hour = more.hour % 12 + (more.is_pm ? 12 : 0);
    time.clock += ((more.hour * 60 + more.minute) * 60 + more.second) * SECOND_US;
    return end_time(&time, is_date, value);
}

static int is_order(const char *format)
{
    if (*format == '%' || !format[0] || !format[1] || !format[2] || format[3])
        return 0;
    uint32_t found = NAME(format[0], format[1], format[2]);
    return found == NAME('D', 'M', 'Y') || found == NAME('M', 'D', 'Y') || found == NAME('Y', 'M', 'D');
}

mr_status mr_time_parse(const uint8_t *at, size_t len, const char *format, mr_time_kind kind, int64_t *value)
{
    if (!len)
        return MR_CORRUPT;
    if (is_order(format))
        return mr_time_parse_spelled(at, len, format[0], kind, value);
    return parse_formatted(at, len, format, kind != MR_TIME_TIMESTAMP, value);
}
