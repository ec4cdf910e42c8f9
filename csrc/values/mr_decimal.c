#include "values/mr_decimal.h"

#include <string.h>

#include "values/mr_number.h"

const uint64_t mr_decimal_units[MR_SCALE_MAX + 1] = {1,
                                                     10,
                                                     100,
                                                     1000,
                                                     10000,
                                                     100000,
                                                     1000000,
                                                     10000000,
                                                     100000000,
                                                     1000000000,
                                                     10000000000,
                                                     100000000000,
                                                     1000000000000,
                                                     10000000000000,
                                                     100000000000000,
                                                     1000000000000000,
                                                     10000000000000000,
                                                     100000000000000000,
                                                     1000000000000000000};

mr_status mr_decimal_parse(const uint8_t *text, size_t len, unsigned scale, int64_t *units)
{
    const uint8_t *end = text + len;
    int negative = len && *text == '-', overflows = 0;
    text += len && (*text == '-' || *text == '+');
    uint64_t magnitude = 0;
    unsigned places = 0, digits = 0, after_point = 0;
    for (; text < end; text++) {
        unsigned digit = (unsigned)*text - '0';
        if (*text == '.' && !after_point) {
            after_point = 1;
            continue;
        }
        if (digit > 9 || (after_point && places == scale && digit))
            return MR_CORRUPT;
        digits++;
        if (after_point && places == scale)
            continue;
        places += after_point;
        overflows |= __builtin_mul_overflow(magnitude, (uint64_t)10, &magnitude);
        overflows |= __builtin_add_overflow(magnitude, (uint64_t)digit, &magnitude);
    }
    if (!digits)
        return MR_CORRUPT;
    overflows |= __builtin_mul_overflow(magnitude, mr_decimal_units[scale - places], &magnitude);
    *units = (int64_t)(negative ? 0 - magnitude : magnitude);
    return overflows || magnitude > (uint64_t)INT64_MAX + (uint64_t)negative ? MR_OVERFLOW : MR_OK;
}

size_t mr_decimal_format(int64_t units, unsigned scale, uint8_t *out)
{
    uint8_t digits[MR_INT64_CHARS];
    uint8_t *dest = out;
    size_t count = mr_int64_format(units, digits), sign_size = units < 0;
    if (!scale) {
        memcpy(out, digits, count);
        return count;
    }
    if (sign_size)
        *dest++ = '-';
    count -= sign_size;
    size_t integer_digits = count > scale ? count - scale : 0;
    if (!integer_digits)
        *dest++ = '0';
    memcpy(dest, digits + sign_size, integer_digits);
    dest += integer_digits;
    *dest++ = '.';
    for (size_t zeros = scale > count ? scale - count : 0; zeros; zeros--)
        *dest++ = '0';
    memcpy(dest, digits + sign_size + integer_digits, count - integer_digits);
    return (size_t)(dest + count - integer_digits - out);
}

double mr_decimal_to_float(int64_t units, unsigned scale)
{
    /* Both operands are exact up to 2^53, so only the division rounds. */
    if (units > -((int64_t)1 << 53) && units < (int64_t)1 << 53)
        return (double)units / (double)mr_decimal_units[scale];
    uint8_t text[MR_DECIMAL_CHARS];
    double nearest = 0;
    mr_float64_parse(text, mr_decimal_format(units, scale, text), &nearest);
    return nearest;
}
