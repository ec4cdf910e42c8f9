#include "values/mr_number.h"

#include "values/mr_powers.h"

typedef unsigned __int128 uint128;

#define SIGN ((uint64_t)1 << 63)
#define FRACTION_BITS 52
#define INFINITE ((uint64_t)0x7FF << FRACTION_BITS)
#define NOT_A_NUMBER (INFINITE | (uint64_t)1 << (FRACTION_BITS - 1))

const double mr_number_divisors[2][16] = {
    {1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15},
    {-1e0, -1e1, -1e2, -1e3, -1e4, -1e5, -1e6, -1e7, -1e8, -1e9, -1e10, -1e11, -1e12, -1e13, -1e14, -1e15},
};

#if defined(__SSE2__)
#define ONES 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF
const uint8_t mr_number_masks[32] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, ONES, ONES};
const uint16_t mr_number_pairs[8] = {2561, 2561, 2561, 2561, 2561, 2561, 2561, 2561};
#endif

/* ---- int64 ------------------------------------------------------------------------------- */

/* Appends the leading digits of [cursor, end) to the decimal number *value, modulo 2^64. Returns their end. */
static const uint8_t *read_digits(const uint8_t *cursor, const uint8_t *end, uint64_t *value)
{
    uint64_t sum = *value;
    for (; end - cursor >= 8; cursor += 8) {
        uint64_t eight = mr_number_load(cursor);
        if (!mr_number_is_digits(eight))
            break;
        sum = sum * 100000000 + mr_number_join(eight);
    }
    for (; cursor < end && (uint8_t)(*cursor - '0') < 10; cursor++)
        sum = sum * 10 + (uint8_t)(*cursor - '0');
    *value = sum;
    return cursor;
}

mr_status mr_int64_parse(const uint8_t *text, size_t len, int64_t *value)
{
    const uint8_t *end = text + len;
    int negative = len && *text == '-';
    text += negative || (len && *text == '+');
    if (text == end)
        return MR_CORRUPT;
    while (text < end && *text == '0')
        text++;
    const uint8_t *first = text;
    uint64_t magnitude = 0;
    if (read_digits(text, end, &magnitude) < end)
        return MR_CORRUPT;
    if (end - first > 19 || magnitude > (uint64_t)INT64_MAX + (uint64_t)negative)
        return MR_OVERFLOW;
    *value = (int64_t)(negative ? -magnitude : magnitude);
    return MR_OK;
}

/* ---- the nearest double ------------------------------------------------------------------ */

/* Returns the bits of the double nearest to w * 10^e, ties to even, or of infinity if it is too large.
 *
 * The result is determined by the top 128 bits of the product of w and the 128-bit power (Lemire, "Number parsing at a
 * gigabyte per second", Software: Practice and Experience 51(8), 2021). The table rounds powers up, so the product may
 * be too large by 1, but that never changes the resulting double (Mushtak and Lemire, "Fast number parsing without
 * fallback", Software: Practice and Experience, 2023). tests/kernels/values/test_number_powers.py proves it for this
 * table.
 */
static uint64_t nearest(uint64_t w, int64_t e)
{
    if (!w || e < MR_POWERS_LOWEST)
        return 0;
    if (e > 308)
        return INFINITE;
    const mr_power *power = &mr_powers[e - MR_POWERS_LOWEST];
    int zeros = __builtin_clzll(w);
    w <<= zeros;
    uint128 product = (uint128)w * power->high + ((uint128)w * power->low >> 64);
    uint64_t high = (uint64_t)(product >> 64), low = (uint64_t)product;
    int top = (int)(high >> 63); /* the product's leading 1 is in one of its top two bits */
    int exponent = mr_power_exponent((int)e) + 63 - zeros + top + 1023;

    /* Keep the fraction with its leading 1, plus one rounding bit. A subnormal has a shorter fraction. */
    int drop = 9 + top + (exponent < 1 ? 1 - exponent : 0);
    if (drop > 63)
        return 0;
    uint64_t fraction = high >> drop;
    /* A tie is an odd 54-bit number times a power of two. If it equals w * 10^e, then either w is a multiple of that
     * number and of 5^-e, or the number is a multiple of 5^e. Outside -4 <= e <= 23, the power of five is too large. */
    int tie = !(high << (64 - drop)) && !low && e >= -4 && e <= 23;
    fraction = (fraction + !(tie && (fraction & 3) == 1)) / 2;
    /* The addition carries the leading 1, and any overflow from rounding, into the exponent. */
    uint64_t bits = ((uint64_t)(exponent < 1 ? 0 : exponent - 1) << FRACTION_BITS) + fraction;
    return bits < INFINITE ? bits : INFINITE;
}

/* ---- more digits than a word holds --------------------------------------------------------- */

#define WORD_DIGITS 19 /* any number with this many digits fits in 64 bits */

/* The midpoint between two doubles is a number of at most 54 bits times 2^-1075 or more, so it has at most 768
 * significant digits. For any further digits, it only matters whether all are 0. */
#define DIGITS_MAX 768

/* An unsigned big integer of `size` words, least significant first; the last is not 0. 40 words hold any 768 digits. */
typedef struct {
    uint64_t word[40];
    unsigned size;
} bigint;

/* Computes number = number * factor + carry. */
static void multiply_and_add(bigint *number, uint64_t factor, uint64_t carry)
{
    for (unsigned i = 0; i < number->size; i++) {
        uint128 product = (uint128)number->word[i] * factor + carry;
        number->word[i] = (uint64_t)product;
        carry = (uint64_t)(product >> 64);
    }
    if (carry)
        number->word[number->size++] = carry;
}

/* Multiplies a big integer by factor^n. Does nothing if n is negative. */
static void multiply_by_power(bigint *number, uint64_t factor, int64_t n)
{
    while (n > 0) {
        uint64_t power = 1;
        for (; n > 0 && power <= UINT64_MAX / factor; n--)
            power *= factor;
        multiply_and_add(number, power, 0);
    }
}

static int compare(const bigint *a, const bigint *b)
{
    if (a->size != b->size)
        return a->size < b->size ? -1 : 1;
    for (unsigned i = a->size; i-- > 0;)
        if (a->word[i] != b->word[i])
            return a->word[i] < b->word[i] ? -1 : 1;
    return 0;
}

/* Compares digits * 10^exponent exactly with the midpoint between the double `bits` and the next larger double. Returns
 * -1, 0 or 1. */
static int compare_with_midpoint(const uint8_t *digits, size_t count, int64_t exponent, uint64_t bits)
{
    int64_t binary_exponent = (int64_t)(bits >> FRACTION_BITS);
    uint64_t fraction = bits & (((uint64_t)1 << FRACTION_BITS) - 1);
    if (binary_exponent) /* not subnormal */
        fraction |= (uint64_t)1 << FRACTION_BITS;
    /* The midpoint is (2 * fraction + 1) * 2^binary_exponent. */
    binary_exponent = (binary_exponent ? binary_exponent : 1) - 1076;

    bigint number = {.size = 0}, midpoint = {.word = {2 * fraction + 1}, .size = 1};
    for (size_t i = 0; i < count;) {
        uint64_t power = 1, part = 0;
        for (; i < count && power <= UINT64_MAX / 10; i++, power *= 10)
            part = part * 10 + digits[i];
        multiply_and_add(&number, power, part);
    }
    /* Scale both sides by the same powers of two and five, so that both are integers. */
    multiply_by_power(&number, 5, exponent);
    multiply_by_power(&midpoint, 5, -exponent);
    multiply_by_power(&number, 2, exponent - binary_exponent);
    multiply_by_power(&midpoint, 2, binary_exponent - exponent);
    return compare(&number, &midpoint);
}

/* Returns the bits of the double nearest to digits * 10^exponent, for any number of digits in [cursor, end). A point
 * among them is ignored.
 *
 * If w is the first 19 digits, the number lies between w and w + 1 at that scale. Usually both round to the same
 * double; otherwise an exact comparison with the midpoint decides.
 */
static uint64_t nearest_to_long_decimal(const uint8_t *cursor, const uint8_t *end, int64_t exponent)
{
    uint8_t digits[DIGITS_MAX];
    size_t count = 0;
    int has_nonzero_tail = 0;
    for (; cursor < end; cursor++) {
        if (*cursor == '.' || (!count && *cursor == '0'))
            continue;
        if (count < DIGITS_MAX) {
            digits[count++] = *cursor - '0';
        } else {
            exponent++;
            has_nonzero_tail |= *cursor != '0';
        }
    }
    uint64_t w = 0;
    size_t prefix_digits = 0;
    for (; prefix_digits < count && prefix_digits < WORD_DIGITS; prefix_digits++)
        w = w * 10 + digits[prefix_digits];
    int64_t prefix_exponent = exponent + (int64_t)(count - prefix_digits);
    uint64_t below = nearest(w, prefix_exponent),
             above = prefix_digits < count ? nearest(w + 1, prefix_exponent) : below;
    if (below == above)
        return below;
    int order = compare_with_midpoint(digits, count, exponent, below);
    return order > 0 || (order == 0 && (has_nonzero_tail || below & 1)) ? above : below;
}

/* ---- float64 ----------------------------------------------------------------------------- */

/* Parses [cursor, end) as an exponent such as "e-5", and adds it to *exponent. Returns 0 if it is not an exponent. */
static int read_exponent(const uint8_t *cursor, const uint8_t *end, int64_t *exponent)
{
    if ((*cursor++ | 0x20) != 'e' || cursor == end)
        return 0;
    int negative = *cursor == '-';
    cursor += negative || *cursor == '+';
    if (cursor == end)
        return 0;
    int64_t magnitude = 0;
    for (; cursor < end; cursor++) {
        uint8_t digit = *cursor - '0';
        if (digit > 9)
            return 0;
        /* Saturate: no text has enough digits to compensate for an exponent of 10^16. */
        magnitude = magnitude < 10000000000000000 ? magnitude * 10 + digit : magnitude;
    }
    *exponent += negative ? -magnitude : magnitude;
    return 1;
}

/* Returns whether [text, end) equals `word`, ignoring case. `word` must consist of lower-case letters. */
static int is_word(const uint8_t *text, const uint8_t *end, const char *word)
{
    for (; text < end && *word; text++, word++)
        if ((*text | 0x20) != *word)
            return 0;
    return text == end && !*word;
}

mr_status mr_float64_parse(const uint8_t *text, size_t len, double *value)
{
    const uint8_t *end = text + len;
    uint64_t sign = len && *text == '-' ? SIGN : 0, w = 0, bits;
    text += sign || (len && *text == '+');

    /* Read the digits on both sides of the point into w, so that the number is w * 10^exponent. */
    const uint8_t *first = text;
    int64_t exponent = 0;
    text = read_digits(first, end, &w);
    int64_t count = text - first;
    if (text < end && *text == '.') {
        const uint8_t *point = text;
        text = read_digits(point + 1, end, &w);
        exponent = point + 1 - text;
        count -= exponent;
    }
    const uint8_t *last = text;
    if (count) {
        if (text < end && !read_exponent(text, end, &exponent))
            return MR_CORRUPT;
        bits = count <= WORD_DIGITS ? nearest(w, exponent) : nearest_to_long_decimal(first, last, exponent);
    } else if (is_word(first, end, "nan")) {
        bits = NOT_A_NUMBER;
    } else if (is_word(first, end, "inf") || is_word(first, end, "infinity")) {
        bits = INFINITE;
    } else {
        return MR_CORRUPT;
    }
    mr_status status = count && bits == INFINITE ? MR_OVERFLOW : MR_OK;
    bits |= sign;
    memcpy(value, &bits, 8);
    return status;
}
