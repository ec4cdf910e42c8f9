/* A key is the concatenation of its encoded fields. Each encoding is prefix-free, so inverting its bytes reverses its
 * order. Each encoding is described at the function that writes it. */
#include "shuffle/mr_line_key.h"

#include <fenv.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef struct {
    const uint8_t *at, *end;
} span;

static inline int is_digit(uint8_t c)
{
    return (uint8_t)(c - '0') < 10;
}
static inline int is_letter(uint8_t c)
{
    return (uint8_t)((c | 0x20) - 'a') < 26;
}
/* Returns whether `c` separates fields by default. A line can contain LF only with -z. */
static inline int is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\n';
}
static inline uint8_t upper(uint8_t c)
{
    return (uint8_t)(c - 'a') < 26 ? c - 32 : c;
}
static inline size_t size_of(span text)
{
    return (size_t)(text.end - text.at);
}

static inline void invert(uint8_t *cursor, const uint8_t *end)
{
    for (; cursor < end; cursor++)
        *cursor = ~*cursor;
}

static inline uint8_t *put_big_endian(uint8_t *out, uint64_t number, int size)
{
    while (size--)
        *out++ = (uint8_t)(number >> 8 * size);
    return out;
}

/* Fields */

static inline const uint8_t *skip_blanks(const uint8_t *cursor, const uint8_t *end)
{
    while (cursor < end && is_blank(*cursor))
        cursor++;
    return cursor;
}

#define ONES 0x0101010101010101ull

/* Returns the first byte that is below `limit` after an XOR with `mask`, or `end`. The limit is at most 128. */
static inline const uint8_t *find_below(const uint8_t *cursor, const uint8_t *end, uint8_t mask, uint8_t limit)
{
    for (; end - cursor >= 8; cursor += 8) {
        uint64_t word;
        memcpy(&word, cursor, 8);
        word ^= mask * ONES;
        uint64_t matches = (word - limit * ONES) & ~word & ONES << 7; /* false matches occur only after a true match */
        if (matches)
            return cursor + __builtin_ctzll(matches) / 8;
    }
    while (cursor < end && (*cursor ^ mask) >= limit)
        cursor++;
    return cursor;
}

/* Returns the end of the field at `cursor`. If `separator` is -1, a field is any blanks followed by non-blanks. */
static inline const uint8_t *field_end(int separator, const uint8_t *cursor, const uint8_t *end)
{
    if (separator >= 0)
        return find_below(cursor, end, (uint8_t)separator, 1);
    cursor = skip_blanks(cursor, end);
    while ((cursor = find_below(cursor, end, 0, ' ' + 1)) < end && !is_blank(*cursor))
        cursor++;
    return cursor;
}

static inline const uint8_t *skip_fields(int separator, const uint8_t *cursor, const uint8_t *end, size_t count)
{
    for (; count && cursor < end; count--) {
        cursor = field_end(separator, cursor, end);
        cursor += separator >= 0 && cursor < end;
    }
    return cursor;
}

/* Skips `count` bytes, optionally after leading blanks. The result may lie past the field, but not past the line. */
static inline const uint8_t *skip_chars(const uint8_t *cursor, const uint8_t *end, int after_blanks, size_t count)
{
    if (after_blanks)
        cursor = skip_blanks(cursor, end);
    return count < (size_t)(end - cursor) ? cursor + count : end;
}

/* Returns the part of a line that a key field selects. Without `needs_end`, it extends to the end of the line. */
static inline span locate_field(const mr_key_field *field, int separator, const uint8_t *line, const uint8_t *end,
                                int needs_end)
{
    const uint8_t *first = skip_fields(separator, line, end, field->start_field - 1);
    span text = {skip_chars(first, end, field->skip_start_blanks, field->start_char - 1), end};
    if (!field->end_field || !needs_end)
        return text;
    const uint8_t *last = field->end_field >= field->start_field
                              ? skip_fields(separator, first, end, field->end_field - field->start_field)
                              : skip_fields(separator, line, end, field->end_field - 1);
    text.end = field->end_char ? skip_chars(last, end, field->skip_end_blanks, field->end_char)
                               : field_end(separator, last, end);
    if (text.end < text.at)
        text.end = text.at;
    return text;
}

/* Text */

/* Copies the bytes that -d or -i keeps, uppercased with -f, and returns their end. With -d or -i, the output contains
 * no NUL. */
static uint8_t *put_filtered(const mr_key_field *field, span text, uint8_t *out)
{
    for (; text.at < text.end; text.at++) {
        uint8_t c = *text.at;
        *out = field->ignore_case ? upper(c) : c;
        /* Always write the byte, but advance only if it is kept. */
        out += field->ignore == MR_IGNORE_NONDICTIONARY ? is_letter(c) | is_digit(c) | is_blank(c)
               : field->ignore == MR_IGNORE_NONPRINTING ? c >= ' ' && c <= '~'
                                                        : 1;
    }
    return out;
}

/* Encodes a text field as its bytes followed by 00, and returns the end of the output.
 *
 * A line never contains its terminator, so bytes below the terminator are incremented, which frees 00 without escaping.
 * A field of a fixed-size record needs no 00.
 */
static inline uint8_t *put_text(const mr_line_order *order, const mr_key_field *field, span text, uint8_t *restrict out)
{
    if (field->ignore) {
        out = put_filtered(field, text, out);
        *out = 0;
        return out + 1;
    }
    const uint8_t absent_byte = order->record_size ? 0 : order->terminator;
    const size_t size = size_of(text);
    if (field->ignore_case)
        for (size_t i = 0; i < size; i++)
            out[i] = upper(text.at[i]) + (upper(text.at[i]) < absent_byte);
    else
        for (size_t i = 0; i < size; i++)
            out[i] = text.at[i] + (text.at[i] < absent_byte);
    out[size] = 0;
    return out + size + !order->record_size;
}

/* -n and -h */

/* The C locale has no thousands separator, but GNU sort 9.1 on x86-64 treats this byte as one. */
#define THOUSANDS 0x80

typedef struct {
    span whole, fraction; /* integer part without leading zeros; fraction without trailing zeros */
    size_t digits;        /* number of digits in `whole`, which may also contain separators */
    const uint8_t *after;
    int is_negative;
} decimal;

/* Parses the number at the start of `text` as sort -n does. Text that is not a number parses as zero. */
static inline decimal read_decimal(span text)
{
    decimal number = {0};
    const uint8_t *cursor = skip_blanks(text.at, text.end), *end = text.end;
    number.is_negative = cursor < end && *cursor == '-';
    cursor += number.is_negative;
    while (cursor < end && (*cursor == '0' || *cursor == THOUSANDS))
        cursor++;
    number.whole.at = cursor;
    for (; cursor < end && (is_digit(*cursor) || *cursor == THOUSANDS); cursor++)
        number.digits += *cursor != THOUSANDS;
    number.whole.end = number.fraction.at = number.fraction.end = cursor;
    if (cursor < end && *cursor == '.')
        for (number.fraction.at = number.fraction.end = ++cursor; cursor < end && is_digit(*cursor); cursor++)
            if (*cursor != '0')
                number.fraction.end = cursor + 1;
    number.after = cursor;
    return number;
}

static inline int is_zero(const decimal *number)
{
    return !number->digits && !size_of(number->fraction);
}

/* Encodes a number for sort -n, and returns the end of the output.
 *
 * Zero is 80. A positive number starts with 81 plus its count of integer digits (for 126 or more, FF and an 8-byte
 * count). Each pair of digits then takes one byte: twice its value, plus one if another pair follows. A negative number
 * has all bytes inverted.
 */
static inline uint8_t *put_decimal(const decimal *number, uint8_t *out)
{
    uint8_t *start = out;
    if (is_zero(number)) {
        *out = 0x80;
        return out + 1;
    }
    *out++ = number->digits < 126 ? 0x81 + number->digits : 0xFF;
    if (number->digits >= 126)
        out = put_big_endian(out, number->digits, 8);
    int is_second = 0;
    for (int part = 0; part < 2; part++) {
        for (span digits = part ? number->fraction : number->whole; digits.at < digits.end; digits.at++) {
            if (*digits.at == THOUSANDS)
                continue;
            if (is_second)
                out[-1] += 2 * (*digits.at - '0');
            else
                *out++ = 20 * (*digits.at - '0') + 1;
            is_second = !is_second;
        }
    }
    out[-1]--;
    if (number->is_negative)
        invert(start, out);
    return out;
}

/* Encodes a size such as 2K for sort -h, and returns the end of the output.
 *
 * The first byte is 80 plus the rank of the unit (minus it, for a negative number), and the number follows. The unit is
 * ignored for zero and for numbers with a thousands separator.
 */
static uint8_t *put_human(const mr_key_field *field, span text, uint8_t *out)
{
    static const uint8_t RANKS[256] = {['k'] = 1, ['K'] = 1, ['M'] = 2, ['G'] = 3, ['T'] = 4,
                                       ['P'] = 5, ['E'] = 6, ['Z'] = 7, ['Y'] = 8};
    decimal number = read_decimal(text);
    int rank = 0;
    if (!is_zero(&number) && number.after < text.end)
        rank = RANKS[field->ignore_case ? upper(*number.after) : *number.after];
    if (rank && memchr(text.at, THOUSANDS, (size_t)(number.after - text.at)))
        rank = 0;
    *out = number.is_negative ? 0x80 - rank : 0x80 + rank;
    return put_decimal(&number, out + 1);
}

/* -g */

#define GENERAL_BYTES_MAX 11 /* the maximum size of a number's normalized key under -g */
/* More digits than any midpoint between two long doubles has, even with a 113-bit mantissa. */
#define DIGITS_MAX 11600

/* Returns whether `text` starts with the lower-case letters `lower`, ignoring case. */
static inline int starts_with(span text, const char *lower)
{
    for (; *lower; lower++)
        if (text.at == text.end || (*text.at++ | 0x20) != *lower)
            return 0;
    return 1;
}

static inline int is_digit_of(uint8_t c, int is_hex)
{
    return is_digit(c) || (is_hex && (uint8_t)((c | 0x20) - 'a') < 6);
}

/* Returns the exponent that `letter` introduces, or 0 if there is none. It saturates at a value far larger than any
 * line's digit count. */
static int64_t read_exponent(span text, uint8_t letter)
{
    int64_t exponent = 0;
    if (size_of(text) < 2 || (*text.at++ | 0x20) != letter)
        return 0;
    int is_negative = *text.at == '-';
    for (text.at += is_negative || *text.at == '+'; text.at < text.end && is_digit(*text.at); text.at++)
        if (exponent < INT64_MAX / 100)
            exponent = 10 * exponent + (*text.at - '0');
    return is_negative ? -exponent : exponent;
}

/* Calls strtold() with the given rounding mode. */
static long double strtold_towards(const char *text, int direction)
{
    int saved_mode = fegetround();
    fesetround(direction);
    long double number = strtold(text, NULL);
    fesetround(saved_mode);
    return number;
}

/* Emulates strtold() of x86-64, which rounds to a 64-bit mantissa, where long double is wider, as on Arm. */
static long double strtold_narrowed(const char *text)
{
    const int subnormal_exponent = -16445; /* exponent of the smallest positive long double on x86-64 */
    int exponent = 0;
    long double number = strtold(text, NULL);
    frexpl(number, &exponent);
    int last_bit = exponent - 64 > subnormal_exponent ? exponent - 64 : subnormal_exponent;
    long double mantissa = ldexpl(number, -last_bit);
    if (mantissa - floorl(mantissa) == 0.5L) { /* a tie, unless the first rounding caused it */
        if (strtold_towards(text, FE_UPWARD) > number)
            mantissa += 0.5L;
        else if (strtold_towards(text, FE_DOWNWARD) < number)
            mantissa -= 0.5L;
    }
    return ldexpl(rintl(mantissa), last_bit);
}

/* Parses an unsigned number as strtold() does in the C locale. Returns -1 if there is none.
 *
 * strtold() receives a NUL-terminated copy of bounded size without a decimal point, so the locale of the process has no
 * effect.
 */
static long double read_magnitude(span text, int is_hex)
{
    static const long double POWERS[] = {1e0L,  1e1L,  1e2L,  1e3L,  1e4L,  1e5L,  1e6L,  1e7L,  1e8L,  1e9L,
                                         1e10L, 1e11L, 1e12L, 1e13L, 1e14L, 1e15L, 1e16L, 1e17L, 1e18L, 1e19L,
                                         1e20L, 1e21L, 1e22L, 1e23L, 1e24L, 1e25L, 1e26L, 1e27L};
    char copy[DIGITS_MAX + 32], *digits = copy + 2;
    size_t count = 0;
    uint64_t value = 0;
    int64_t scale = 0;
    int has_digit = 0, has_point = 0, has_more = 0;
    /* Collect the significant digits as an integer, and track the position of the point in `scale`. */
    for (; text.at < text.end; text.at++) {
        uint8_t c = *text.at;
        if (c == '.' && !has_point) {
            has_point = 1;
            continue;
        }
        if (!is_digit_of(c, is_hex))
            break;
        has_digit = 1;
        scale -= has_point;
        if (count == DIGITS_MAX) {
            has_more |= c != '0';
            scale++;
        } else if (count || c != '0') {
            digits[count++] = (char)c;
            value = 10 * value + (c - '0');
        }
    }
    if (!count)
        return has_digit || is_hex ? 0 : -1; /* "0x" alone is the number 0 */
    /* One digit replaces the dropped digits, which can only break a rounding tie. */
    if (has_more) {
        digits[count++] = '1';
        scale--;
    }
    scale = is_hex ? 4 * scale + read_exponent(text, 'p') : scale + read_exponent(text, 'e');
    if (LDBL_MANT_DIG == 64 && !is_hex && count <= 19 && scale >= -27 && scale <= 27) /* both operands are exact */
        return scale < 0 ? value / POWERS[-scale] : value * POWERS[scale];
    memcpy(copy, is_hex ? "0x" : "00", 2);
    snprintf(digits + count, 24, "%c%lld", is_hex ? 'p' : 'e', (long long)scale);
    return LDBL_MANT_DIG > 64 ? strtold_narrowed(copy) : strtold(copy, NULL);
}

/* Encodes a NaN from the text after "nan", and returns the end of the output. GNU sort orders NaNs by their bytes in
 * memory: the payload of "nan(123)", lowest byte first, then the sign. */
static uint8_t *put_nan(span after, int is_negative, uint8_t *out)
{
    uint64_t payload = 0;
    if (after.at < after.end && *after.at++ == '(') {
        unsigned base = after.at < after.end && *after.at == '0' ? 8 : 10;
        if (base == 8 && starts_with((span){after.at + 1, after.end}, "x"))
            base = 16, after.at += 2;
        for (; after.at < after.end && is_digit_of(*after.at, base == 16); after.at++) {
            unsigned digit = is_digit(*after.at) ? *after.at - '0' : (*after.at | 0x20) - 'a' + 10;
            if (digit >= base)
                break;
            payload = payload > (UINT64_MAX - digit) / base ? UINT64_MAX : payload * base + digit;
        }
        if (after.at == after.end || *after.at != ')')
            payload = 0;
    }
    out = put_big_endian(out, __builtin_bswap64(payload & UINT64_MAX >> 2), 8);
    *out = (uint8_t)is_negative;
    return out + 1;
}

/* Encodes a floating-point number for sort -g, and returns the end of the output.
 *
 *   00                          not numeric
 *   01 payload sign             NaN
 *   80                          zero
 *   81 exponent:2 mantissa:8    positive, with a binary exponent below -128
 *   82 exponent:1 mantissa:8    positive, with an exponent from -128 to 127
 *   83 exponent:2 mantissa:8    positive, with a larger exponent
 *   84                          infinity
 *
 * A negative number has all bytes inverted.
 */
static uint8_t *put_general(span text, uint8_t *out)
{
    uint8_t *start = out;
    while (text.at < text.end && (*text.at == ' ' || (*text.at >= '\t' && *text.at <= '\r')))
        text.at++;
    int is_negative = text.at < text.end && *text.at == '-';
    text.at += is_negative || (text.at < text.end && *text.at == '+');
    if (starts_with(text, "nan")) {
        *out = 1;
        return put_nan((span){text.at + 3, text.end}, is_negative, out + 1);
    }
    int is_hex = size_of(text) >= 2 && text.at[0] == '0' && (text.at[1] | 0x20) == 'x';
    span digits = {is_hex ? text.at + 2 : text.at, text.end};
    long double number = starts_with(text, "inf") ? HUGE_VALL : read_magnitude(digits, is_hex);
    if (number <= 0) {
        *out = number < 0 ? 0 : 0x80;
        return out + 1;
    }
    if (number > LDBL_MAX) {
        *out++ = 0x84;
    } else {
        int exponent;
        number = frexpl(number, &exponent) * 0x1p64L;
        if (exponent >= -128 && exponent < 128) {
            *out = 0x82;
            out = put_big_endian(out + 1, exponent + 128, 1);
        } else {
            *out = exponent < 0 ? 0x81 : 0x83;
            out = put_big_endian(out + 1, exponent + 0x8000, 2);
        }
        out = put_big_endian(out, (uint64_t)number, 8);
    }
    if (is_negative)
        invert(start, out);
    return out;
}

/* -M */

/* Returns the month (1 to 12) whose abbreviation starts the text, or 0. This byte is the whole key for sort -M. */
static uint8_t month_of(span text)
{
    static const char NAMES[12][4] = {"jan", "feb", "mar", "apr", "may", "jun",
                                      "jul", "aug", "sep", "oct", "nov", "dec"};
    text.at = skip_blanks(text.at, text.end);
    for (int month = 0; month < 12; month++)
        if (starts_with(text, NAMES[month]))
            return (uint8_t)(month + 1);
    return 0;
}

/* -V, by "Version sort ordering" in the manual of GNU Coreutils */

#define VERSION_EXTRA 16 /* an encoded version takes at most 1.5 times its length plus this many bytes */

/* Returns the sort rank of a non-digit in a version: 0 for the tilde, then letters from 11, then all other bytes. Ranks
 * 1 to 10 are reserved for numbers. */
static inline uint8_t version_rank(uint8_t c)
{
    if (is_letter(c))
        return c < 'a' ? 11 + c - 'A' : 37 + c - 'a';
    if (c == '~')
        return 0;
    /* The number of digits, letters and tildes below c, which have their ranks elsewhere. */
    const int skipped = c > '~' ? 63 : c > 'z' ? 62 : c > 'Z' ? 36 : c > '9' ? 10 : 0;
    return 63 + c - skipped;
}

/* Consumes and encodes a run of digits in a version, and returns the end of the output.
 *
 * The first byte is 1 plus the digit count without leading zeros (for 9 or more, 10 followed by the count). The digits
 * follow, two per byte.
 */
static inline uint8_t *put_version_number(span *text, uint8_t *out)
{
    while (text->at < text->end && *text->at == '0')
        text->at++;
    const uint8_t *digit = text->at;
    while (text->at < text->end && is_digit(*text->at))
        text->at++;
    size_t count = (size_t)(text->at - digit);
    *out++ = count < 9 ? 1 + count : 10;
    if (count >= 9)
        *out++ = count < 255 ? count : 255;
    if (count >= 255)
        out = put_big_endian(out, count, 8);
    if (count % 2)
        *out++ = *digit++ - '0';
    for (; digit < text->at; digit += 2)
        *out++ = 10 * (digit[0] - '0') + (digit[1] - '0');
    return out;
}

/* Encodes a version as pairs of a non-digit run and a number (0 if missing), and returns the end of the output.
 *
 * A final byte 1 marks the end. It sorts after the tilde and before all other non-digits, so "1~rc" < "1" < "1a".
 */
static uint8_t *put_version_parts(span text, uint8_t *out)
{
    do {
        while (text.at < text.end && !is_digit(*text.at))
            *out++ = version_rank(*text.at++);
        out = put_version_number(&text, out);
    } while (text.at < text.end);
    *out = 1;
    return out + 1;
}

/* Returns the start of the longest match of (\.[A-Za-z~][A-Za-z0-9~]*)*$. */
static const uint8_t *version_suffix(span text)
{
    const uint8_t *suffix = text.end;
    for (const uint8_t *cursor = text.end; cursor > text.at;) {
        uint8_t c = *--cursor;
        if (c == '.' && cursor + 1 < suffix && !is_digit(cursor[1]))
            suffix = cursor;
        else if (!is_letter(c) && !is_digit(c) && c != '~')
            break;
    }
    return suffix;
}

/* Encodes a version or file name for sort -V, and returns the end of the output.
 *
 * "", "." and ".." are 0, 1 and 2. Other text is 3 if it starts with a dot and 4 otherwise, followed by its parts
 * without the suffix (such as .tar.gz). Ties are broken by the whole text, of which only the suffix can still differ.
 * So the next byte is 0 for no suffix, 1 for a suffix after a digit, or 2 for a suffix that continues a non-digit run,
 * and the parts of the suffix follow.
 */
static uint8_t *put_version(const mr_key_field *field, span text, uint8_t *out)
{
    /* Filter into the end of the buffer; the output never overtakes this copy. */
    if (field->ignore || field->ignore_case) {
        uint8_t *copy = out + size_of(text) / 2 + VERSION_EXTRA;
        text = (span){copy, put_filtered(field, text, copy)};
    }
    size_t size = size_of(text);
    if (size <= 2 && (!size || (text.at[0] == '.' && text.end[-1] == '.'))) {
        *out = (uint8_t)size;
        return out + 1;
    }
    const uint8_t *suffix = version_suffix(text);
    uint8_t suffix_kind = 0;
    if (suffix != text.end)
        suffix_kind = suffix > text.at && is_digit(suffix[-1]) ? 1 : 2;
    *out = *text.at == '.' ? 3 : 4;
    out = put_version_parts((span){text.at, suffix}, out + 1);
    *out++ = suffix_kind;
    return suffix_kind ? put_version_parts((span){suffix, text.end}, out) : out;
}

/* Keys */

/* Returns the maximum encoded size of a key field of `size` bytes. */
static inline size_t field_bound(const mr_key_field *field, size_t size)
{
    switch (field->ordering) {
    case MR_ORDERING_TEXT:
        return size + 1;
    case MR_ORDERING_GENERAL:
        return GENERAL_BYTES_MAX;
    case MR_ORDERING_MONTH:
        return 1;
    case MR_ORDERING_VERSION:
        return size + size / 2 + VERSION_EXTRA;
    default:
        return size / 2 + 11;
    }
}

size_t mr_line_key_bound(const mr_line_order *order, size_t len)
{
    size_t bound = 0;
    for (const mr_key_field *field = order->fields; field < order->fields + order->field_count; field++) {
        size_t end = len, start = field->start_char - 1;
        if (field->end_field == 1 && field->end_char && !field->skip_end_blanks && field->end_char < len)
            end = field->end_char;
        bound += field_bound(field, end > start ? end - start : 0);
    }
    return bound;
}

size_t mr_line_key_tight_bound(const mr_line_order *order, const uint8_t *line, size_t len)
{
    size_t bound = 0;
    for (const mr_key_field *field = order->fields; field < order->fields + order->field_count; field++)
        bound += field_bound(field, size_of(locate_field(field, order->separator, line, line + len, 1)));
    return bound;
}

size_t mr_line_key(const mr_line_order *order, const uint8_t *line, size_t len, uint8_t *out)
{
    uint8_t *cursor = out;
    for (const mr_key_field *field = order->fields; field < order->fields + order->field_count; field++) {
        /* Parsing a number at the start of a field stops at the next blank anyway, so the field's end is not needed. */
        int is_self_delimiting = field->ordering == MR_ORDERING_NUMERIC && order->separator < 0 &&
                                 field->start_char == 1 && !field->end_char && field->end_field >= field->start_field;
        span text = locate_field(field, order->separator, line, line + len, !is_self_delimiting);
        uint8_t *start = cursor;
        switch (field->ordering) {
        case MR_ORDERING_TEXT:
            cursor = put_text(order, field, text, cursor);
            break;
        case MR_ORDERING_NUMERIC: {
            decimal number = read_decimal(text);
            cursor = put_decimal(&number, cursor);
            break;
        }
        case MR_ORDERING_GENERAL:
            cursor = put_general(text, cursor);
            break;
        case MR_ORDERING_HUMAN:
            cursor = put_human(field, text, cursor);
            break;
        case MR_ORDERING_MONTH:
            *cursor++ = month_of(text);
            break;
        case MR_ORDERING_VERSION:
            cursor = put_version(field, text, cursor);
            break;
        }
        if (field->reverse)
            invert(start, cursor);
    }
    return (size_t)(cursor - out);
}
