#include "values/mr_wide.h"

#include "values/mr_decimal.h"

typedef mr_wide_magnitude magnitude;

mr_wide mr_wide_power(unsigned exponent)
{
    mr_wide power = 1;
    for (; exponent > MR_SCALE_MAX; exponent -= MR_SCALE_MAX)
        power *= mr_decimal_units[MR_SCALE_MAX];
    return power * mr_decimal_units[exponent];
}

static magnitude magnitude_of(mr_wide value)
{
    return value < 0 ? 0 - (magnitude)value : (magnitude)value;
}

size_t mr_wide_format(mr_wide units, unsigned scale, uint8_t *out)
{
    uint8_t digits[3 * MR_SCALE_MAX];
    uint8_t *const end = digits + sizeof digits;
    uint8_t *first = end;
    memset(digits, '0', sizeof digits);
    /* A division of 128 bits is slow, so it is done once for 18 digits. */
    magnitude left = magnitude_of(units);
    for (uint8_t *group_end = end; left; group_end -= MR_SCALE_MAX) {
        const magnitude higher = left / mr_decimal_units[MR_SCALE_MAX];
        first = group_end;
        for (uint64_t group = (uint64_t)(left - higher * mr_decimal_units[MR_SCALE_MAX]); group; group /= 10)
            *--first = (uint8_t)('0' + group % 10);
        left = higher;
    }
    const uint8_t *point = end - scale;
    const size_t whole = first < point ? (size_t)(point - first) : 1;
    uint8_t *at = out;
    if (units < 0)
        *at++ = '-';
    memcpy(at, point - whole, whole);
    at += whole;
    if (scale) {
        *at++ = '.';
        memcpy(at, point, scale);
    }
    return (size_t)(at - out) + scale;
}

size_t mr_uuid_format(const uint8_t *bytes, uint8_t *out)
{
    uint8_t *at = out;
    for (unsigned i = 0; i < MR_WIDE_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *at++ = '-';
        *at++ = (uint8_t)"0123456789abcdef"[bytes[i] >> 4];
        *at++ = (uint8_t)"0123456789abcdef"[bytes[i] & 15];
    }
    return (size_t)(at - out);
}

static int bits_of(magnitude value)
{
    return value >> 64 ? 128 - __builtin_clzll((uint64_t)(value >> 64)) : 64 - __builtin_clzll((uint64_t)value);
}

/* The divisor is count * 5^scale * 2^scale, of which the last factor only changes the exponent. The quotient gets at
 * least 55 bits, and its lowest one is set if anything remains, so the one rounding is that of the conversion. */
double mr_wide_quotient(mr_wide units, unsigned scale, uint64_t count)
{
    if (!units)
        return 0;
    const magnitude divisor = ((magnitude)mr_wide_power(scale) >> scale) * count;
    int shift = 128 - bits_of(magnitude_of(units));
    const magnitude dividend = magnitude_of(units) << shift;
    magnitude quotient = dividend / divisor;
    magnitude remainder = dividend - quotient * divisor;
    for (; !(quotient >> 55); shift++) {
        const int fits = 2 * remainder >= divisor;
        remainder = 2 * remainder - (fits ? divisor : 0);
        quotient = 2 * quotient + (unsigned)fits;
    }
    const int dropped = quotient >> 63 ? bits_of(quotient) - 63 : 0;
    const int64_t kept = (int64_t)(quotient >> dropped);
    const double real = (double)(kept | (remainder || (magnitude)kept << dropped != quotient));
    const uint64_t power_bits = (uint64_t)(1023 + dropped - shift - (int)scale) << 52;
    double power;
    memcpy(&power, &power_bits, sizeof power);
    return (units < 0 ? -real : real) * power;
}
