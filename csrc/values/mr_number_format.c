#include "values/mr_number_format.h"

#include "values/mr_powers.h"

typedef unsigned __int128 uint128;

#define FRACTION_BITS 52
#define TEN8 ((uint64_t)100000000)
#define TEN16 (TEN8 * TEN8)

/* ---- digits ---------------------------------------------------------------------------- */

/* Returns the eight digits of a number below 10^8, the first in the lowest byte. Each step splits all parts at once.
 * Multiplying them by 10486 / 2^20 or 103 / 2^10 gives the same quotients as dividing by 100 or 10. */
static uint64_t split_digits(uint64_t number)
{
    uint64_t fours = number / 10000 | number % 10000 << 32;
    uint64_t hundreds = fours * 10486 >> 20 & 0x0000007F0000007F;
    uint64_t pairs = hundreds | (fours - hundreds * 100) << 16;
    uint64_t tens = pairs * 103 >> 10 & 0x000F000F000F000F;
    return tens | (pairs - tens * 10) << 8;
}

/* Writes eight digit values, one per byte and the first in the lowest, as ASCII. */
static void put_eight_digits(uint8_t *out, uint64_t digits)
{
    digits |= MR_NUMBER_EACH('0');
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    digits = __builtin_bswap64(digits);
#endif
    memcpy(out, &digits, 8);
}

/* Writes eight digits without leading zeros, and returns where they end. Always stores eight bytes. */
static uint8_t *put_leading_digits(uint8_t *out, uint64_t digits)
{
    int zeros = __builtin_ctzll(digits | (uint64_t)1 << 56) / 8;
    put_eight_digits(out, digits >> 8 * zeros);
    return out + 8 - zeros;
}

static const char pairs[] =
    "00010203040506070809101112131415161718192021222324252627282930313233343536373839404142434445464748495051525354555657"
    "585960616263646566676869707172737475767778798081828384858687888990919293949596979899";

/* Writes a number below 10^8 from right to left, two digits at a time. Returns its length. */
static size_t put_pairs(uint8_t *out, uint32_t number)
{
    static const uint32_t powers[] = {0, 10, 100, 1000, 10000, 100000, 1000000, 10000000, 100000000};
    /* Estimate the digit count from the bit length (1233 / 2^12 is about log10(2)), then correct it. */
    unsigned digits = (32 - (unsigned)__builtin_clz(number | 1)) * 1233 >> 12;
    digits += number >= powers[digits];
    uint8_t *dest = out + digits;
    while (number >= 100) {
        uint32_t rest = number / 100;
        memcpy(dest -= 2, pairs + 2 * (number - 100 * rest), 2);
        number = rest;
    }
    if (number >= 10)
        memcpy(dest - 2, pairs + 2 * number, 2);
    else
        dest[-1] = (uint8_t)('0' + number);
    return digits;
}

size_t mr_int64_format(int64_t value, uint8_t *out)
{
    const uint8_t *start = out;
    uint64_t magnitude = (uint64_t)value;
    if (magnitude < 10) {
        *out = (uint8_t)('0' + magnitude);
        return 1;
    }
    if (value < 0) {
        magnitude = -magnitude;
        *out++ = '-';
    }
    if (magnitude < TEN8)
        return (size_t)(out - start) + put_pairs(out, (uint32_t)magnitude);
    if (magnitude < TEN16) {
        out = put_leading_digits(out, split_digits(magnitude / TEN8));
    } else {
        out = put_leading_digits(out, split_digits(magnitude / TEN16));
        put_eight_digits(out, split_digits(magnitude / TEN8 % TEN8));
        out += 8;
    }
    put_eight_digits(out, split_digits(magnitude % TEN8));
    return (size_t)(out + 8 - start);
}

/* ---- the shortest decimal -------------------------------------------------------------------- */

/* Returns power * n / 2^128, with the lowest bit set if there is a remainder. Comparisons with even numbers then have
 * the same result as without rounding; tests/kernels/values/test_number_powers.py proves it for this table. */
static uint64_t multiply(const mr_power *power, uint64_t n)
{
    uint128 product = (uint128)n * power->high + ((uint128)n * power->low >> 64);
    return (uint64_t)(product >> 64) | !!(uint64_t)product;
}

/* Finds the shortest decimal that parses back to a finite positive double, or the nearest if there are several. The
 * decimal is the result times 10^exponent. The result may have trailing zeros.
 *
 * All decimals between the midpoints to the two neighbouring doubles parse to this double. The distance between the
 * midpoints is at least 10^e and less than 10^(e + 1). So the interval contains at least one multiple of 10^e, and at
 * most one multiple of 10^(e + 1), which is shorter (Giulietti, "The Schubfach way to render doubles", 2021).
 */
static uint64_t shortest(uint64_t bits, int *exponent)
{
    uint64_t fraction = bits & (((uint64_t)1 << FRACTION_BITS) - 1);
    int binary = (int)(bits >> FRACTION_BITS);
    int lower_is_closer = !fraction && binary > 1; /* doubles below a power of two are half as far apart */
    if (binary)
        fraction |= (uint64_t)1 << FRACTION_BITS;
    binary = (binary ? binary : 1) - 1075; /* the double is fraction * 2^binary */

    /* floor(log10(distance)), with logarithms in units of 2^-20. The distance is 2^binary, or three quarters of it. */
    int e = (binary * 315653 - (lower_is_closer ? 131008 : 0)) >> 20;
    const mr_power *power = &mr_powers[-e - MR_POWERS_LOWEST];
    int shift = binary + mr_power_exponent(-e) + 1; /* from 1 to 4 */
    /* The double and both midpoints, times 4 / 10^e. */
    uint64_t value = multiply(power, 4 * fraction << shift);
    uint64_t lower = multiply(power, (4 * fraction - 2 + (uint64_t)lower_is_closer) << shift);
    uint64_t upper = multiply(power, (4 * fraction + 2) << shift);
    /* The parser rounds ties to even, so the midpoints belong to the interval only if the fraction is even. */
    uint64_t odd = fraction & 1, below = value / 4;
    lower += odd;
    upper -= odd;

    *exponent = e;
    /* Prefer a multiple of 10^(e + 1) inside the interval. */
    uint64_t tens = below / 10 * 10;
    int is_in = lower <= 4 * tens, next_is_in = 4 * tens + 40 <= upper;
    if (is_in != next_is_in)
        return tens + 10 * (uint64_t)next_is_in; /* without a branch, which would be mispredicted half of the time */
    /* Otherwise take the adjacent multiple of 10^e that is inside, or the nearer if both are, ties to even. */
    is_in = lower <= 4 * below;
    next_is_in = 4 * below + 4 <= upper;
    if (is_in != next_is_in)
        return below + (uint64_t)next_is_in;
    uint64_t rest = value - 4 * below;
    return below + (rest > 2 || (rest == 2 && below & 1));
}

/* ---- float64 ----------------------------------------------------------------------------- */

/* Writes "e", a sign and at least two digits, and returns where they end. */
static uint8_t *put_exponent(uint8_t *out, int exponent)
{
    unsigned magnitude = (unsigned)(exponent < 0 ? -exponent : exponent);
    *out++ = 'e';
    *out++ = exponent < 0 ? '-' : '+';
    if (magnitude >= 100)
        *out++ = (uint8_t)('0' + magnitude / 100);
    *out++ = (uint8_t)('0' + magnitude / 10 % 10);
    *out++ = (uint8_t)('0' + magnitude % 10);
    return out;
}

/* Writes a 17-digit significand without trailing zeros, in the fixed or exponent notation of Python's repr(). The first
 * digit has the weight 10^exponent. Returns the end of the output. */
static uint8_t *put_decimal(uint8_t *out, uint64_t digits, int exponent)
{
    uint8_t first = (uint8_t)('0' + digits / TEN16);
    uint64_t high = split_digits(digits / TEN8 % TEN8), low = split_digits(digits % TEN8);
    int extra_digits = 0; /* significant digits after the first */
    if (low)
        extra_digits = 16 - __builtin_clzll(low) / 8;
    else if (high)
        extra_digits = 8 - __builtin_clzll(high) / 8;

    if (exponent < -4 || exponent >= 16) {
        out[0] = first;
        out[1] = '.';
        put_eight_digits(out + 2, high);
        put_eight_digits(out + 10, low);
        return put_exponent(out + (extra_digits ? 2 + extra_digits : 1), exponent);
    }
    if (exponent < 0) {
        memcpy(out, "0.000", 5);
        out += 1 - exponent;
    }
    out[0] = first;
    put_eight_digits(out + 1, high);
    put_eight_digits(out + 9, low);
    if (exponent < 0)
        return out + 1 + extra_digits;
    /* Insert the point, and rewrite the digits after it one byte to the right. */
    uint128 after_point = ((uint128)low << 64 | high) >> 8 * exponent;
    out += 1 + exponent;
    out[0] = '.';
    put_eight_digits(out + 1, (uint64_t)after_point);
    put_eight_digits(out + 9, (uint64_t)(after_point >> 64));
    return out + (extra_digits > exponent ? 1 + extra_digits - exponent : 2);
}

/* Writes eight digits on each side of a point, without leading and trailing zeros. Returns the length. */
static size_t put_with_point(uint8_t *out, uint64_t integer_digits, uint64_t fraction_digits)
{
    uint8_t *point = put_leading_digits(out, integer_digits);
    *point = '.';
    put_eight_digits(point + 1, fraction_digits);
    return (size_t)(point - out) + 9 - (unsigned)__builtin_clzll(fraction_digits | 1) / 8;
}

/* Writes a number from 10^-4 to 10^7 that has at most eight decimal places, such as a price or percentage. Returns its
 * length, or 0 if it has more places. No two decimals of up to 15 digits parse to the same double, so the text is the
 * shortest. */
static size_t put_few_places(uint8_t *out, double magnitude)
{
    uint64_t units = (uint64_t)(magnitude * TEN8 + 0.5);
    if ((double)units / TEN8 != magnitude)
        return 0;
    return put_with_point(out, split_digits(units / TEN8), split_digits(units % TEN8));
}

static size_t put_word(uint8_t *out, const char *word)
{
    memcpy(out, word, 3);
    return 3;
}

/* Formats a double like Python's repr(), and returns the length. `may_be_short` is 0 if the caller has already ruled
 * out the fast path for few decimal places. */
static size_t format_float(double value, uint8_t *out, int may_be_short)
{
    uint64_t bits;
    memcpy(&bits, &value, 8);
    size_t negative = bits >> 63;
    bits &= UINT64_MAX >> 1;
    if (value != value)
        return put_word(out, "nan");
    *out = '-';
    if (bits >> FRACTION_BITS == 0x7FF)
        return negative + put_word(out + negative, "inf");
    if (!bits)
        return negative + put_word(out + negative, "0.0");
    if (value > -1e16 && value < 1e16 && (double)(int64_t)value == value) { /* common, and much faster this way */
        size_t len = mr_int64_format((int64_t)value, out);
        memcpy(out + len, ".0", 2);
        return len + 2;
    }
    double magnitude = negative ? -value : value;
    if (may_be_short && magnitude >= 1e-4 && magnitude < 1e7) {
        size_t len = put_few_places(out + negative, magnitude);
        if (len)
            return negative + len;
    }
    int exponent;
    uint64_t digits = shortest(bits, &exponent); /* 16 or 17 digits, but a subnormal may have fewer */
    int shorter = digits < TEN16;
    digits = shorter ? digits * 10 : digits;
    exponent -= shorter;
    for (; digits < TEN16; exponent--)
        digits *= 10;
    return (size_t)(put_decimal(out + negative, digits, exponent + 16) - out);
}

size_t mr_float64_format(double value, uint8_t *out)
{
    return format_float(value, out, 1);
}

/* ---- columns ----------------------------------------------------------------------------- */

#define GROUP 32 /* numbers that are split into digits at a time */

/* Splits GROUP numbers below 10^8 into eight digits each, the first in the lowest byte. Works in 16-bit steps, which
 * the compiler vectorizes. */
static void split_digits_group(const uint32_t *restrict numbers, uint64_t *restrict digits)
{
    uint16_t fours[2 * GROUP], twos[4 * GROUP];
    for (size_t i = 0; i < GROUP; i++) {
        fours[2 * i] = (uint16_t)(numbers[i] / 10000);
        fours[2 * i + 1] = (uint16_t)((uint16_t)numbers[i] - (uint16_t)(fours[2 * i] * 10000));
    }
    for (size_t i = 0; i < 2 * GROUP; i++) {
        twos[2 * i] = fours[i] / 100;
        twos[2 * i + 1] = (uint16_t)(fours[i] - twos[2 * i] * 100);
    }
    for (size_t i = 0; i < 4 * GROUP; i++) {
        const uint16_t tens = twos[i] / 10, ones = (uint16_t)(twos[i] - tens * 10);
        twos[i] = (uint16_t)(__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? tens << 8 | ones : ones << 8 | tens);
    }
    memcpy(digits, twos, sizeof twos);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    for (size_t i = 0; i < GROUP; i++)
        digits[i] = __builtin_bswap64(digits[i]);
#endif
}

void mr_int64_format_all(const uint64_t *numbers, size_t count, uint8_t *slots, uint8_t *sizes)
{
    uint32_t low[GROUP] = {0};
    uint64_t digits[GROUP];
    for (size_t n; (n = count < GROUP ? count : GROUP); count -= n, numbers += n, sizes += n) {
        uint64_t all_bits = 0;
        for (size_t i = 0; i < n; i++)
            all_bits |= numbers[i], low[i] = (uint32_t)numbers[i];
        if (all_bits >> 26) { /* some may be negative, or have more than eight digits */
            for (size_t i = 0; i < n; i++, slots += MR_FIELD_SLOT)
                sizes[i] = (uint8_t)mr_int64_format((int64_t)numbers[i], slots);
            continue;
        }
        split_digits_group(low, digits);
        for (size_t i = 0; i < n; i++, slots += MR_FIELD_SLOT)
            sizes[i] = (uint8_t)(put_leading_digits(slots, digits[i]) - slots);
    }
}

/* Formats doubles into fixed-size slots. Those with few decimal places are detected as in put_few_places(), and split
 * into digits a group at a time; the others use format_float(). */
void mr_float64_format_all(const uint64_t *bits, size_t count, uint8_t *slots, uint8_t *sizes)
{
    uint32_t parts[2][GROUP] = {{0}};
    uint64_t digits[2][GROUP];
    double values[GROUP];
    uint8_t is_short[GROUP];
    for (size_t n; (n = count < GROUP ? count : GROUP); count -= n, bits += n, sizes += n) {
        unsigned any_short = 0;
        memcpy(values, bits, n * sizeof *values);
        for (size_t i = 0; i < n; i++) {
            const double magnitude = __builtin_fabs(values[i]),
                         bounded = magnitude >= 1e-4 && magnitude < 1e7 ? magnitude : 0;
            const int64_t units = (int64_t)(bounded * TEN8 + 0.5);
            any_short |= is_short[i] = (double)units / TEN8 == magnitude;
            parts[0][i] = (uint32_t)((uint64_t)units / TEN8), parts[1][i] = (uint32_t)((uint64_t)units % TEN8);
        }
        for (size_t part = 0; any_short && part < 2; part++)
            split_digits_group(parts[part], digits[part]);
        for (size_t i = 0; i < n; i++, slots += MR_FIELD_SLOT) {
            const size_t negative = bits[i] >> 63;
            *slots = '-';
            sizes[i] = (uint8_t)(is_short[i] ? negative + put_with_point(slots + negative, digits[0][i], digits[1][i])
                                             : format_float(values[i], slots, 0));
        }
    }
}
