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
    /* 128-bit division is slow, so it is done only once per 18 digits. */
    magnitude remaining = magnitude_of(units);
    for (uint8_t *group_end = end; remaining; group_end -= MR_SCALE_MAX) {
        const magnitude higher = remaining / mr_decimal_units[MR_SCALE_MAX];
        first = group_end;
        for (uint64_t group = (uint64_t)(remaining - higher * mr_decimal_units[MR_SCALE_MAX]); group; group /= 10)
            *--first = (uint8_t)('0' + group % 10);
        remaining = higher;
    }
    const uint8_t *point = end - scale;
    const size_t integer_digits = first < point ? (size_t)(point - first) : 1;
    uint8_t *dest = out;
    if (units < 0)
        *dest++ = '-';
    memcpy(dest, point - integer_digits, integer_digits);
    dest += integer_digits;
    if (scale) {
        *dest++ = '.';
        memcpy(dest, point, scale);
    }
    return (size_t)(dest - out) + scale;
}

size_t mr_uuid_format(const uint8_t *bytes, uint8_t *out)
{
    uint8_t *dest = out;
    for (unsigned i = 0; i < MR_WIDE_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *dest++ = '-';
        *dest++ = (uint8_t)"0123456789abcdef"[bytes[i] >> 4];
        *dest++ = (uint8_t)"0123456789abcdef"[bytes[i] & 15];
    }
    return (size_t)(dest - out);
}

static int bit_length(magnitude value)
{
    return value >> 64 ? 128 - __builtin_clzll((uint64_t)(value >> 64)) : 64 - __builtin_clzll((uint64_t)value);
}

/* Returns the double nearest to units / 10^scale / count.
 *
 * The divisor is count * 5^scale * 2^scale, and the last factor only changes the exponent. The quotient is computed to
 * at least 55 bits, with its lowest bit set if it is inexact, so the conversion to double is the only rounding.
 */
double mr_wide_quotient(mr_wide units, unsigned scale, uint64_t count)
{
    if (!units)
        return 0;
    const magnitude divisor = ((magnitude)mr_wide_power(scale) >> scale) * count;
    int shift = 128 - bit_length(magnitude_of(units));
    const magnitude dividend = magnitude_of(units) << shift;
    magnitude quotient = dividend / divisor;
    magnitude remainder = dividend - quotient * divisor;
    /* Continue the division bit by bit until the quotient is long enough. */
    for (; !(quotient >> 55); shift++) {
        const int fits = 2 * remainder >= divisor;
        remainder = 2 * remainder - (fits ? divisor : 0);
        quotient = 2 * quotient + (unsigned)fits;
    }
    const int dropped = quotient >> 63 ? bit_length(quotient) - 63 : 0;
    const int64_t significand = (int64_t)(quotient >> dropped);
    const double real = (double)(significand | (remainder || (magnitude)significand << dropped != quotient));
    const uint64_t power_bits = (uint64_t)(1023 + dropped - shift - (int)scale) << 52;
    double power;
    memcpy(&power, &power_bits, sizeof power);
    return (units < 0 ? -real : real) * power;
}
