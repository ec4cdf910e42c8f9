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

mr_status mr_decimal_parse(const uint8_t *at, size_t len, unsigned scale, int64_t *units)
{
    const uint8_t *end = at + len;
    int negative = len && *at == '-', overflows = 0;
    at += len && (*at == '-' || *at == '+');
    uint64_t found = 0;
    unsigned places = 0, digits = 0, after = 0;
    for (; at < end; at++) {
        unsigned digit = (unsigned)*at - '0';
        if (*at == '.' && !after) {
            after = 1;
            continue;
        }
        if (digit > 9 || (after && places == scale && digit))
            return MR_CORRUPT;
        digits++;
        if (after && places == scale)
            continue;
        places += after;
        overflows |= __builtin_mul_overflow(found, (uint64_t)10, &found);
        overflows |= __builtin_add_overflow(found, (uint64_t)digit, &found);
    }
    if (!digits)
        return MR_CORRUPT;
    overflows |= __builtin_mul_overflow(found, mr_decimal_units[scale - places], &found);
    *units = (int64_t)(negative ? 0 - found : found);
    return overflows || found > (uint64_t)INT64_MAX + (uint64_t)negative ? MR_OVERFLOW : MR_OK;
}

size_t mr_decimal_format(int64_t units, unsigned scale, uint8_t *out)
{
    uint8_t digits[MR_INT64_CHARS];
    uint8_t *at = out;
    size_t count = mr_int64_format(units, digits), first = units < 0;
    if (!scale) {
        memcpy(out, digits, count);
        return count;
    }
    if (first)
        *at++ = '-';
    count -= first;
    size_t whole = count > scale ? count - scale : 0;
    if (!whole)
        *at++ = '0';
    memcpy(at, digits + first, whole);
    at += whole;
    *at++ = '.';
    for (size_t zeros = scale > count ? scale - count : 0; zeros; zeros--)
        *at++ = '0';
    memcpy(at, digits + first + whole, count - whole);
    return (size_t)(at + count - whole - out);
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
