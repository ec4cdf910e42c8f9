/* Parses times with a strptime format, or in the common formats that the ISO 8601 fast path of mr_time.c rejects.
 *
 * The take_...() functions consume text from left to right, and fill in one `parts` struct. Unless stated otherwise,
 * they return nonzero on success. They are inlined into the two entry points, so that the cursor and the parts stay in
 * registers.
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
    int64_t days;        /* since 1970, once the date is complete */
    int64_t time_of_day; /* microseconds since midnight */
    int zone;            /* seconds east of UTC */
} parts;

/* ---- characters, numbers and names ----------------------------------------------------------- */

/* Returns the byte `ahead` positions after the cursor, or 0 past the end. */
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

/* Consumes the next byte if it equals `byte`. Returns whether it did. */
INLINE int take(cursor *in, unsigned byte)
{
    if (in->at == in->end || *in->at != byte)
        return 0;
    in->at++;
    return 1;
}

/* Skips whitespace. Returns whether there was any. */
INLINE int take_blanks(cursor *in)
{
    const uint8_t *first = in->at;
    take(in, ' ');
    while (__builtin_expect(in->at != in->end && *in->at <= ' ' && is_blank(*in->at), 0))
        in->at++;
    return in->at != first;
}

/* Parses exactly `count` digits (1 to 4) into *value. Returns 0, and consumes nothing, if they are not there. */
INLINE int take_digits(cursor *in, int count, int *value)
{
    if (in->end - in->at < count)
        return 0;
    uint32_t digits = 0; /* one digit per byte, the last in the highest byte */
    memcpy(&digits, in->at, (size_t)count);
    digits = (digits ^ 0x30303030) << 8 * (4 - count);
    /* Reject any byte above 9, then combine adjacent digits into pairs. */
    if ((digits | (digits + 0x06060606)) & 0xF0F0F0F0)
        return 0;
    digits = digits * 10 + (digits >> 8);
    in->at += count;
    *value = (int)((digits & 0xFF) * 100 + (digits >> 16 & 0xFF));
    return 1;
}

/* Parses two digits if their value is at most `max_value`, and otherwise one. Returns 0 if there is no digit. */
INLINE int take_number(cursor *in, int max_value, int *value)
{
    if (__builtin_expect(in->end - in->at >= 2, 1)) {
        unsigned first = (unsigned)in->at[0] - '0', second = (unsigned)in->at[1] - '0';
        if (__builtin_expect(first <= 9 && second <= 9 && first * 10 + second <= (unsigned)max_value, 1)) {
            *value = (int)(first * 10 + second);
            in->at += 2;
            return 1;
        }
    }
    return take_digits(in, 1, value);
}

/* Consumes the digits after a decimal point, and returns their value in billionths. Ignores digits after the ninth. */
INLINE int64_t take_fraction(cursor *in)
{
    static const int32_t units[] = {100000000, 10000000, 1000000, 100000, 10000, 1000, 100, 10, 1};
    int64_t billionths = 0;
    for (size_t place = 0; is_digit(peek(in, 0)); in->at++, place++)
        if (place < 9)
            billionths += (*in->at - '0') * (int64_t)units[place];
    return billionths;
}

/* Returns the next three bytes packed by NAME(), with letters in lower case, or 0 if fewer remain. */
INLINE uint32_t three_letters(const cursor *in)
{
    if (in->end - in->at < 3)
        return 0;
    uint32_t packed = NAME(in->at[0], in->at[1], in->at[2]);
    return packed | (packed & 0x404040) >> 1;
}

/* The name of a month or weekday: its first three letters packed by NAME(), its number, and its remaining letters. */
typedef struct {
    uint32_t head;
    uint8_t number;
    char rest[7];
} name;

/* Perfect hash tables: a name's index is its packed first three letters modulo the table size. */
#define MONTH(a, b, c, number, rest) [NAME(a, b, c) % MONTH_SLOTS] = {NAME(a, b, c), number, rest}
#define WEEKDAY(a, b, c, number, rest) [NAME(a, b, c) % WEEKDAY_SLOTS] = {NAME(a, b, c), number, rest}
#define MONTH_SLOTS 31
#define WEEKDAY_SLOTS 15

static const name months[MONTH_SLOTS] = {
    MONTH('j', 'a', 'n', 1, "uary"),  MONTH('f', 'e', 'b', 2, "ruary"),  MONTH('m', 'a', 'r', 3, "ch"),
    MONTH('a', 'p', 'r', 4, "il"),    MONTH('m', 'a', 'y', 5, ""),       MONTH('j', 'u', 'n', 6, "e"),
    MONTH('j', 'u', 'l', 7, "y"),     MONTH('a', 'u', 'g', 8, "ust"),    MONTH('s', 'e', 'p', 9, "tember"),
    MONTH('o', 'c', 't', 10, "ober"), MONTH('n', 'o', 'v', 11, "ember"), MONTH('d', 'e', 'c', 12, "ember"),
};
static const name weekdays[WEEKDAY_SLOTS] = {
    WEEKDAY('m', 'o', 'n', 1, "day"),   WEEKDAY('t', 'u', 'e', 2, "sday"), WEEKDAY('w', 'e', 'd', 3, "nesday"),
    WEEKDAY('t', 'h', 'u', 4, "rsday"), WEEKDAY('f', 'r', 'i', 5, "day"),  WEEKDAY('s', 'a', 't', 6, "urday"),
    WEEKDAY('s', 'u', 'n', 7, "day"),
};

/* Parses an English month or weekday name, full or three-letter, in any case. Returns 0 if it is not in `names`. */
INLINE int take_name(cursor *in, const name *names, uint32_t slots, int *number)
{
    uint32_t head = three_letters(in);
    const name *entry = &names[head % slots];
    if (entry->head != head || !head)
        return 0;
    in->at += 3;
    *number = entry->number;
    if (!is_letter(peek(in, 0)))
        return 1;
    ptrdiff_t matched = 0;
    while (entry->rest[matched] && (peek(in, matched) | 0x20) == (unsigned)entry->rest[matched])
        matched++;
    in->at += entry->rest[matched] ? 0 : matched;
    return 1;
}

INLINE int take_month(cursor *in, int *month)
{
    return take_name(in, months, MONTH_SLOTS, month);
}
INLINE int take_weekday(cursor *in, int *day)
{
    return take_name(in, weekdays, WEEKDAY_SLOTS, day);
}

/* ---- dates ----------------------------------------------------------------------------------- */

/* Computes time->days from the year, month and day. Returns 0 if the date does not exist. */
INLINE int resolve_date(parts *time)
{
    return mr_date_checked(time->year, time->month, time->day, &time->days);
}

/* Returns 1 January of a year, as days since 1970. */
INLINE int64_t year_start(int year)
{
    unsigned years = (unsigned)year + 399; /* years since -399, which starts a 400-year cycle as the year 1 does */
    return MR_DATE_MIN - 146097 + (years * 365 + years / 4 - years / 100 + years / 400);
}

/* Returns the weekday of a day since 1970: 0 for Monday to 6 for Sunday. */
INLINE int weekday_of(int64_t days)
{
    return (int)((uint32_t)(days + 7 * 200000 + 3) % 7);
}

/* Returns the Monday of a year's first ISO 8601 week, which contains 4 January, as days since 1970. */
INLINE int64_t first_monday(int year)
{
    return year_start(year) + 3 - weekday_of(year_start(year) + 3);
}

/* Computes time->days from the ISO year, week and weekday. Returns 0 if the date does not exist. */
INLINE int resolve_week_date(parts *time, int week, int weekday)
{
    time->days = first_monday(time->year) + (week - 1) * 7 + weekday - 1;
    return week >= 1 && weekday >= 1 && weekday <= 7 && (week < 53 || time->days < first_monday(time->year + 1));
}

/* Computes time->days from the year and the 1-based day of the year. Returns 0 if the date does not exist. */
INLINE int resolve_ordinal_date(parts *time, int day)
{
    time->days = year_start(time->year) + day - 1;
    return day >= 1 && time->days < year_start(time->year + 1);
}

/* Parses a year of four or two digits. A two-digit year is placed in the 100 years that start at `first_year`. */
INLINE int take_year(cursor *in, int first_year, int *year)
{
    if (take_digits(in, 4, year))
        return 1;
    if (!take_digits(in, 2, year))
        return 0;
    *year += *year + 1900 < first_year ? 2000 : 1900;
    return 1;
}

INLINE int is_date_separator(unsigned byte)
{
    return byte == '-' || byte == '/' || byte == '.';
}

/* Parses the rest of a date after its four-digit year, and sets time->days. Returns 0 if it is invalid. */
INLINE int take_after_year(cursor *in, parts *time)
{
    unsigned separator = is_date_separator(peek(in, 0)) ? *in->at++ : 0;
    int is_iso = !separator || separator == '-', number = 0, weekday = 1;
    /* A week date: 2024-W05-3, 2024W053 or 2024-W05. */
    if (is_iso && take(in, 'W')) {
        if (!take_digits(in, 2, &number))
            return 0;
        if ((separator ? take(in, '-') : is_digit(peek(in, 0))) && !take_digits(in, 1, &weekday))
            return 0;
        return resolve_week_date(time, number, weekday);
    }
    /* The basic format: 20240131. */
    if (!separator && take_digits(in, 4, &number)) {
        time->month = number / 100, time->day = number % 100;
        return resolve_date(time);
    }
    /* An ordinal date: 2024-031. */
    if (is_iso && take_digits(in, 3, &number))
        return resolve_ordinal_date(time, number);
    /* Only a month: 2024-01. */
    if (separator == '-' && in->end - in->at == 2) {
        time->day = 1;
        return take_digits(in, 2, &time->month) && resolve_date(time);
    }
    /* Month and day: 2024/1/31 or 2024-Jan-31. */
    return separator && (take_number(in, 99, &time->month) || take_month(in, &time->month)) && take(in, separator) &&
           take_number(in, 99, &time->day) && resolve_date(time);
}

/* Parses a date of three fields in DMY, MDY or YMD order; `first` is the order's first letter. Returns 0 if invalid. */
INLINE int take_ordered_date(cursor *in, unsigned first, parts *time)
{
    int a = 0, b = 0, c = 0;
    if (!(first == 'Y' ? take_year(in, 1969, &a) : take_number(in, 99, &a)) || !is_date_separator(peek(in, 0)))
        return 0;
    unsigned separator = *in->at++;
    if (!(take_number(in, 99, &b) || (first != 'M' && take_month(in, &b))) || !take(in, separator))
        return 0;
    if (!(first == 'Y' ? take_number(in, 99, &c) : take_year(in, 1969, &c)))
        return 0;
    time->year = first == 'Y' ? a : c;
    time->month = first == 'M' ? a : b;
    if (first == 'D')
        time->day = a;
    else
        time->day = first == 'M' ? b : c;
    return resolve_date(time);
}

/* ---- times of day and zones ------------------------------------------------------------------ */

/* Parses AM or PM in any case, and sets *is_pm. Returns 0 if neither is next. */
INLINE int take_am_pm(cursor *in, int *is_pm)
{
    unsigned letter = peek(in, 0) | 0x20;
    if ((letter != 'a' && letter != 'p') || (peek(in, 1) | 0x20) != 'm')
        return 0;
    in->at += 2;
    *is_pm = letter == 'p';
    return 1;
}

/* Parses the common format HH:MM:SS with one 8-byte load, without range checks. Returns 0 for any other text. */
INLINE int take_hh_mm_ss(cursor *in, int *hour, int *minute, int *second)
{
    uint64_t digits = 0;
    if (in->end - in->at < 8)
        return 0;
    memcpy(&digits, in->at, 8);
    /* After XOR with "00:00:00", digits must be at most 9, and colons 0. */
    digits ^= UINT64_C(0x30303A30303A3030);
    if ((digits | (digits + UINT64_C(0x0606000606000606))) & UINT64_C(0xF0F0FFF0F0FFF0F0))
        return 0;
    digits = digits * 10 + (digits >> 8);
    *hour = (int)(digits & 0xFF), *minute = (int)(digits >> 24 & 0xFF), *second = (int)(digits >> 48 & 0xFF);
    in->at += 8;
    return 1;
}

/* Parses a time of day with an optional AM or PM, and skips trailing blanks. The last component may have a fraction.
 * Colons are required unless `is_iso` is set. Returns 0 if the time is invalid. */
INLINE int take_time_of_day(cursor *in, int is_iso, parts *time)
{
    int hour = 0, minute = 0, second = 0, last_unit_seconds = 3600, is_pm = 0;
    const uint8_t *first = in->at;
    if (take_hh_mm_ss(in, &hour, &minute, &second)) {
        last_unit_seconds = 1;
    } else if (!take_number(in, 99, &hour)) {
        return 0;
    } else if (take(in, ':')) {
        last_unit_seconds = 60;
        if (!take_digits(in, 2, &minute))
            return 0;
        if (take(in, ':')) {
            last_unit_seconds = 1;
            if (!take_digits(in, 2, &second))
                return 0;
        }
    } else if (!is_iso || in->at - first != 2) {
        return 0;
    } else if (take_digits(in, 2, &minute)) {
        last_unit_seconds = take_digits(in, 2, &second) ? 1 : 60;
    }
    int64_t fraction = 0;
    if ((peek(in, 0) == '.' || peek(in, 0) == ',') && is_digit(peek(in, 1))) {
        in->at++;
        fraction = take_fraction(in) * last_unit_seconds / 1000;
    }
    if (in->at != in->end) {
        take_blanks(in);
        if (take_am_pm(in, &is_pm)) {
            if (hour < 1 || hour > 12)
                return 0;
            hour = hour % 12 + (is_pm ? 12 : 0);
            take_blanks(in);
        }
    }
    time->time_of_day = ((hour * 60 + minute) * 60 + second) * SECOND_US + fraction;
    /* Leap seconds and 24:00:00 are allowed. */
    return minute < 60 && second <= 60 && (hour < 24 || time->time_of_day == MR_DAY_US);
}

/* Parses a UTC offset such as -07:00 into seconds east of UTC. Returns 0 if it is invalid. */
INLINE int take_offset(cursor *in, int *zone)
{
    int sign = 0, hour = 0, minute = 0, second = 0;
    if (take(in, '+'))
        sign = 1;
    else if (take(in, '-'))
        sign = -1;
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

/* Consumes "UTC", "GMT", "UT" or "Z". Returns its length, or 0 if none of them is next. */
INLINE int take_utc(cursor *in)
{
    uint32_t head = three_letters(in);
    int size = 0;
    if (head == NAME('u', 't', 'c') || head == NAME('g', 'm', 't'))
        size = 3;
    else if ((peek(in, 0) | 0x20) == 'z')
        size = 1;
    else if (peek(in, 0) == 'U' && peek(in, 1) == 'T')
        size = 2;
    in->at += size;
    return size;
}

/* Parses an optional time zone into time->zone. Returns 0 for an invalid offset. US zone names are accepted only in
 * email dates (`is_mail`), because elsewhere CST may mean China Standard Time. */
INLINE int take_zone(cursor *in, int is_mail, parts *time)
{
    if (is_letter(peek(in, 0))) {
        if (take_utc(in) == 3 && (peek(in, 0) == '+' || peek(in, 0) == '-')) /* GMT+0100 */
            return take_offset(in, &time->zone);
        if (!is_mail || peek(in, 2) != 'T' || (peek(in, 1) != 'S' && peek(in, 1) != 'D'))
            return 1;
        const char *letters = "ECMP", *match = strchr(letters, *in->at); /* Eastern, Central, Mountain, Pacific */
        time->zone = match ? -3600 * (5 + (int)(match - letters) - (in->at[1] == 'D')) : 0;
        in->at += match ? 3 : 0;
        return 1;
    }
    return in->at == in->end || is_digit(*in->at) || take_offset(in, &time->zone);
}

/* Parses an optional time zone at the end of the text, and skips a name after it: CET, (CET) or [Europe/Berlin]. */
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

/* ---- the common formats ---------------------------------------------------------------------- */

/* Parses a date such as "Jan 31, 2024", or the asctime() form with the time before the year. Returns 0 if invalid. */
INLINE int take_month_first(cursor *in, parts *time)
{
    if (!take_month(in, &time->month) || !take_blanks(in) || !take_number(in, 99, &time->day))
        return 0;
    take(in, ',');
    if (!take_blanks(in))
        return 0;
    if (peek(in, 2) == ':' && !(take_time_of_day(in, 0, time) && take_zone(in, 0, time)))
        return 0;
    take_blanks(in);
    return take_digits(in, 4, &time->year) && resolve_date(time);
}

/* Parses a date such as "31 Jan 2024" or "31-Jan-2024". Returns 0 if it is invalid. A two-digit year is accepted only
 * with a time zone, as in RFC 2822 and RFC 850, because 01-Feb-03 alone might start with the year. */
INLINE int take_day_first(cursor *in, parts *time)
{
    if (!take_number(in, 99, &time->day))
        return 0;
    unsigned separator = peek(in, 0);
    if (separator == ' ' ? !take_blanks(in) : !is_date_separator(separator) || !take(in, separator))
        return 0;
    if (!take_month(in, &time->month) || !take(in, separator))
        return 0;
    if (take_digits(in, 4, &time->year))
        return resolve_date(time);
    int has_zone =
        in->end - in->at > 8 && (in->end[-1] == 'T' || in->end[-1] == ')' || in->end[-5] == '+' || in->end[-5] == '-');
    return has_zone && take_year(in, 1950, &time->year) && resolve_date(time);
}

/* Converts parsed parts to UTC microseconds or, with `is_date`, days since 1970. Returns MR_CORRUPT outside the years 1
 * to 9999. */
INLINE mr_status resolve_time(const parts *time, int is_date, int64_t *value)
{
    int64_t us = time->days * MR_DAY_US + time->time_of_day - time->zone * SECOND_US;
    *value = is_date ? mr_time_day(us) : us;
    return us < MR_DATE_MIN * MR_DAY_US || us >= (MR_DATE_MAX + 1) * MR_DAY_US ? MR_CORRUPT : MR_OK;
}

mr_status mr_time_parse_common(const uint8_t *text, size_t len, char first, mr_time_kind kind, int64_t *value)
{
    mr_string trimmed = mr_trimmed((mr_string){text, len});
    text = trimmed.at;
    len = trimmed.size;
    if (len < 6)
        return MR_CORRUPT;
    cursor in = {text, text + len};
    parts time = {.time_of_day = -1};
    int is_iso = 0, is_mail = 0, weekday = 0, has_date;
    /* Skip enclosing brackets and a leading weekday. */
    if (*text == '[' && text[len - 1] == ']')
        in.at++, in.end--;
    if (is_letter(*in.at) && take_weekday(&in, &weekday)) {
        take(&in, ',');
        take_blanks(&in);
    }
    /* Parse the date. Its first characters select the format. */
    cursor date_start = in;
    if (take_digits(&in, 4, &time.year)) {
        is_iso = has_date = take_after_year(&in, &time);
    } else if (is_letter(peek(&in, 0))) {
        has_date = take_month_first(&in, &time);
    } else {
        is_mail = has_date = (is_letter(peek(&in, 3)) || !first) && take_day_first(&in, &time);
        if (!has_date) {
            in = date_start;
            has_date = first && take_ordered_date(&in, (unsigned)first, &time);
        }
    }
    if (!has_date)
        return MR_CORRUPT;
    /* Parse the optional time of day, unless the date included it, and then the zone. */
    if (time.time_of_day < 0 && in.at != in.end) {
        int has_separator = take(&in, 'T') || take(&in, 't') || (is_mail && take(&in, ':'));
        if (!has_separator && !take_blanks(&in) && !(take(&in, ',') && take_blanks(&in)))
            return MR_CORRUPT;
        if (!take_time_of_day(&in, is_iso, &time))
            return MR_CORRUPT;
    } else {
        take_blanks(&in);
    }
    if (time.time_of_day < 0)
        time.time_of_day = 0;
    else if (kind == MR_TIME_DATE || !take_last_zone(&in, is_mail, &time))
        return MR_CORRUPT;
    return in.at == in.end ? resolve_time(&time, kind != MR_TIME_TIMESTAMP, value) : MR_CORRUPT;
}

/* Returns 1 for `infinity`, -1 for `-infinity`, and 0 for other text. Case does not matter. */
static int sign_of_infinity(mr_string text)
{
    static const char word[] = "infinity";
    size_t start = text.size && (*text.at == '-' || *text.at == '+');
    if (text.size - start != sizeof word - 1)
        return 0;
    for (size_t i = start; i < text.size; i++)
        if ((text.at[i] | 0x20) != word[i - start])
            return 0;
    return *text.at == '-' ? -1 : 1;
}

mr_status mr_time_parse_clamped(const uint8_t *text, size_t len, char first, mr_time_kind kind, int64_t *value)
{
    *value = 0;
    if (mr_time_parse_common(text, len, first, kind, value) == MR_OK)
        return MR_OK;
    /* After a failure, only resolve_time() has set the value: to a time that is out of range. */
    int64_t side = *value ? *value : sign_of_infinity(mr_trimmed((mr_string){text, len}));
    int64_t unit = kind == MR_TIME_TIMESTAMP ? MR_DAY_US : 1;
    *value = side < 0 ? MR_DATE_MIN * unit : (MR_DATE_MAX + 1) * unit - 1;
    return side ? MR_OK : MR_CORRUPT;
}

/* ---- strptime -------------------------------------------------------------------------------- */

/* The fields that a strptime format can set in addition to `parts`. A date field is -1 if the format lacks it. */
typedef struct {
    int hour, minute, second, is_pm, is_12_hour, weekday, week, day_of_year, iso_year, iso_week;
    int week_start; /* 1 for Monday, 7 for Sunday */
} fields;

/* Parses a Unix time of up to 12 digits (%s), as an offset from the start of 1970. Returns 0 if there are no digits. */
INLINE int take_seconds_since_1970(cursor *in, parts *time)
{
    int sign = take(in, '-') ? -1 : 1, count = 0;
    int64_t seconds = 0;
    for (; count < 12 && is_digit(peek(in, 0)); count++)
        seconds = seconds * 10 + (*in->at++ - '0');
    time->time_of_day = sign * seconds * SECOND_US;
    time->year = 1970;
    return count;
}

/* Parses a fraction of a second, and adds it to the time. Returns whether it has exactly `places` digits or, if
 * `places` is 0, at least one. */
INLINE int take_subseconds(cursor *in, int places, parts *time)
{
    const uint8_t *first = in->at;
    time->time_of_day += take_fraction(in) / 1000;
    return places ? in->at - first == places : in->at != first;
}

/* Parses one of the extra directives that mrcore/formats/schemas/polars_formats.py generates for str.to_datetime().
 * Returns 0 if the text does not match, or the directive is unknown. */
INLINE int take_polars_directive(cursor *in, char letter, parts *time)
{
    int ignored;
    switch (letter) {
    case '_': /* optional blanks */
        take_blanks(in);
        return 1;
    case '.': /* an optional point and fraction */
        return !take(in, '.') || take_subseconds(in, 0, time);
    case 'J': /* an optional point and 3 (J), 6 (K) or 9 (L) digits */
    case 'K':
    case 'L':
        return !take(in, '.') || take_subseconds(in, 3 * (letter - 'I'), time);
    case '3':
    case '6':
    case '9':
        return take_subseconds(in, letter - '0', time);
    case 'o': /* a two-digit year from 1970 to 2069 */
        return take_digits(in, 2, &time->year) && (time->year += time->year < 70 ? 2000 : 1900);
    case 'O': /* a UTC offset, which is ignored */
        return take(in, 'Z') || take_offset(in, &ignored);
    case '1': /* sets the year to 1 */
        return time->year = 1;
    case 'N': /* skips a word */
        while (in->at != in->end && !is_blank(*in->at))
            in->at++;
        return 1;
    default:
        return 0;
    }
}

/* Parses the text for the strptime directive %<letter>. Returns 0 if it does not match. */
INLINE int take_directive(cursor *in, char letter, parts *time, fields *extra)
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
        return take_number(in, 23, &extra->hour);
    case 'M':
        return take_number(in, 59, &extra->minute);
    case 'S':
        return take_number(in, 61, &extra->second) && extra->second <= 60;
    case 'f':
        return take_subseconds(in, 0, time);
    case 'z':
        return take(in, 'Z') || take_offset(in, &time->zone);
    case 'Z':
        return take_utc(in);
    case 'b':
    case 'B':
        return take_month(in, &time->month);
    case 'a':
    case 'A':
        return take_weekday(in, &extra->weekday);
    case 'y':
        return take_digits(in, 2, &time->year) && (time->year += time->year < 69 ? 2000 : 1900);
    case 'I':
        return (extra->is_12_hour = take_number(in, 12, &extra->hour)) && extra->hour;
    case 'p':
        return take_am_pm(in, &extra->is_pm);
    case 'j':
        return take_digits(in, 3, &extra->day_of_year) || take_number(in, 99, &extra->day_of_year);
    case 'G':
        return take_digits(in, 4, &extra->iso_year);
    case 'V':
        return take_number(in, 53, &extra->iso_week);
    case 'u':
        return take_digits(in, 1, &extra->weekday) && extra->weekday >= 1 && extra->weekday <= 7;
    case 'w':
        if (!take_digits(in, 1, &extra->weekday) || extra->weekday >= 7)
            return 0;
        if (extra->weekday == 0) /* Sunday */
            extra->weekday = 7;
        return 1;
    case 'U':
    case 'W':
        extra->week_start = letter == 'U' ? 7 : 1;
        return take_number(in, 53, &extra->week);
    case 's':
        return take_seconds_since_1970(in, time);
    case '%':
        return take(in, '%');
    default:
        return take_polars_directive(in, letter, time);
    }
}

/* Parses "%H:%M:%S" or "%I:%M:%S" in one step; `format` points after the first '%'. Returns 0, and consumes nothing, if
 * the format differs or the text is not a valid HH:MM:SS. */
INLINE int take_hms_directives(cursor *in, const char *format, fields *extra)
{
    if ((*format != 'H' && *format != 'I') || format[1] != ':' || format[2] != '%' || format[3] != 'M' ||
        format[4] != ':' || format[5] != '%' || format[6] != 'S')
        return 0;
    cursor lookahead = *in;
    extra->is_12_hour = *format == 'I';
    if (!take_hh_mm_ss(&lookahead, &extra->hour, &extra->minute, &extra->second) || extra->minute > 59 ||
        extra->second > 60 || extra->hour < extra->is_12_hour || extra->hour > (extra->is_12_hour ? 12 : 23))
        return 0;
    *in = lookahead;
    return 1;
}

/* Computes time->days from the first of these that the format provides: the day of the year, a week and weekday, or the
 * month and day. Returns 0 if the date does not exist. */
INLINE int resolve_formatted_date(parts *time, const fields *extra)
{
    if (extra->day_of_year < 0 && extra->weekday < 0)
        return resolve_date(time);
    if (extra->day_of_year >= 0)
        return resolve_ordinal_date(time, extra->day_of_year);
    if (extra->week >= 0) {
        /* Days of week 0 that fall in the previous year. */
        int days_before_year = (weekday_of(year_start(time->year)) + 8 - extra->week_start) % 7;
        int start = extra->week ? (7 - days_before_year) % 7 + 7 * (extra->week - 1) : -days_before_year;
        time->days = year_start(time->year) + start + (extra->weekday + 7 - extra->week_start) % 7;
        return time->year > 0;
    }
    if (extra->iso_year < 0 || extra->iso_week < 0)
        return resolve_date(time);
    time->year = extra->iso_year;
    return resolve_week_date(time, extra->iso_week, extra->weekday);
}

/* Parses text with a strptime format into microseconds or, with `is_date`, days since 1970. Whitespace in the format
 * matches any run of whitespace, and letters match in either case. */
static mr_status parse_formatted(const uint8_t *text, size_t len, const char *format, int is_date, int64_t *value)
{
    cursor in = {text, text + len};
    parts time = {.year = 1900, .month = 1, .day = 1};
    fields extra = {.weekday = -1, .week = -1, .day_of_year = -1, .iso_year = -1, .iso_week = -1};
    for (unsigned byte; (byte = (uint8_t)*format++);) {
        if (byte == '%' && take_hms_directives(&in, format, &extra)) {
            format += sizeof "H:%M:%S" - 1;
        } else if (byte == '%' && *format) {
            if (!take_directive(&in, *format++, &time, &extra))
                return MR_CORRUPT;
            /* Fast path: a separator or blank follows most directives. */
            if (*format > '%' && take(&in, (unsigned)*format))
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
    if (in.at != in.end || !resolve_formatted_date(&time, &extra))
        return MR_CORRUPT;
    if (extra.is_12_hour)
        extra.hour = extra.hour % 12 + (extra.is_pm ? 12 : 0);
    time.time_of_day += ((extra.hour * 60 + extra.minute) * 60 + extra.second) * SECOND_US;
    return resolve_time(&time, is_date, value);
}

/* Returns whether a format is "DMY", "MDY" or "YMD". */
static int is_field_order(const char *format)
{
    if (*format == '%' || !format[0] || !format[1] || !format[2] || format[3])
        return 0;
    uint32_t letters = NAME(format[0], format[1], format[2]);
    return letters == NAME('D', 'M', 'Y') || letters == NAME('M', 'D', 'Y') || letters == NAME('Y', 'M', 'D');
}

mr_status mr_time_parse(const uint8_t *text, size_t len, const char *format, mr_time_kind kind, int64_t *value)
{
    if (!len)
        return MR_CORRUPT;
    if (is_field_order(format))
        return mr_time_parse_common(text, len, format[0], kind, value);
    return parse_formatted(text, len, format, kind != MR_TIME_TIMESTAMP, value);
}
