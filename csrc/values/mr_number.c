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

/* Reads digits, at most up to `end`, and returns where they end. Appends them to those of `value`, modulo 2^64. */
static const uint8_t *read_digits(const uint8_t *at, const uint8_t *end, uint64_t *value)
{
    uint64_t sum = *value;
    for (; end - at >= 8; at += 8) {
        uint64_t eight = mr_number_load(at);
        if (!mr_number_is_digits(eight))
            break;
        sum = sum * 100000000 + mr_number_join(eight);
    }
    for (; at < end && (uint8_t)(*at - '0') < 10; at++)
        sum = sum * 10 + (uint8_t)(*at - '0');
    *value = sum;
    return at;
}

mr_status mr_int64_parse(const uint8_t *at, size_t len, int64_t *value)
{
    const uint8_t *end = at + len;
    int negative = len && *at == '-';
    at += negative || (len && *at == '+');
    if (at == end)
        return MR_CORRUPT;
    while (at < end && *at == '0')
        at++;
    const uint8_t *first = at;
    uint64_t size = 0;
    if (read_digits(at, end, &size) < end)
        return MR_CORRUPT;
    if (end - first > 19 || size > (uint64_t)INT64_MAX + (uint64_t)negative)
        return MR_OVERFLOW;
    *value = (int64_t)(negative ? -size : size);
    return MR_OK;
}

/* ---- the nearest double ------------------------------------------------------------------ */

/* Returns the bits of the double nearest to w * 10^e, ties to even; those of infinity if it is too large.
 *
 * The highest 128 bits of the product of w and the 128 bits of the power decide (Lemire, "Number parsing at a gigabyte
 * per second", Software: Practice and Experience 51(8), 2021). The table rounds powers up, so the product may be too
 * large by 1. But for no w and e does this lead to another double (Mushtak and Lemire, "Fast number parsing without
 * fallback", Software: Practice and Experience, 2023). tests/kernels/values/test_number_powers.py proves it for this
 * table. */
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
    int top = (int)(high >> 63); /* the first 1 of the product is its first or second bit */
    int exponent = mr_power_exponent((int)e) + 63 - zeros + top + 1023;

    /* Keeps the fraction with its leading 1, and one bit more, which decides the rounding. The fraction of a subnormal
     * is shorter. */
    int drop = 9 + top + (exponent < 1 ? 1 - exponent : 0);
    if (drop > 63)
        return 0;
    uint64_t fraction = high >> drop;
    /* A tie is an odd number of 54 bits times a power of two. If it is w * 10^e, then either w is a multiple of that
     * number and of 5^-e, or the number is a multiple of 5^e. For other e there is no room for the factor. */
    int tie = !(high << (64 - drop)) && !low && e >= -4 && e <= 23;
    fraction = (fraction + !(tie && (fraction & 3) == 1)) / 2;
    /* The sum adds the leading 1 to the exponent, and a carry too. */
    uint64_t bits = ((uint64_t)(exponent < 1 ? 0 : exponent - 1) << FRACTION_BITS) + fraction;
    return bits < INFINITE ? bits : INFINITE;
}

/* ---- more digits than a word holds --------------------------------------------------------- */

#define WORD_DIGITS 19 /* all numbers of so many digits fit into 64 bits */

/* The middle between two doubles is a number of at most 54 bits times 2^-1075 or more. So it has at most 768 digits. Of
 * the digits behind these it only matters whether all are 0. */
#define DIGITS_MAX 768

/* A whole number: `size` words, the lowest first. The last one is not 0. 40 words hold all numbers of 768 digits. */
typedef struct {
    uint64_t word[40];
    unsigned size;
} whole;

static void multiply_and_add(whole *number, uint64_t factor, uint64_t more)
{
    for (unsigned i = 0; i < number->size; i++) {
        uint128 product = (uint128)number->word[i] * factor + more;
        number->word[i] = (uint64_t)product;
        more = (uint64_t)(product >> 64);
    }
    if (more)
        number->word[number->size++] = more;
}

/* Multiplies by factor^n, unless n is negative. */
static void scale(whole *number, uint64_t factor, int64_t n)
{
    while (n > 0) {
        uint64_t power = 1;
        for (; n > 0 && power <= UINT64_MAX / factor; n--)
            power *= factor;
        multiply_and_add(number, power, 0);
    }
}

static int compare(const whole *a, const whole *b)
{
    if (a->size != b->size)
        return a->size < b->size ? -1 : 1;
    for (unsigned i = a->size; i-- > 0;)
        if (a->word[i] != b->word[i])
            return a->word[i] < b->word[i] ? -1 : 1;
    return 0;
}

/* Compares digits * 10^exponent with the middle between a double, given as its bits, and the next one. */
static int compare_with_middle(const uint8_t *digits, size_t count, int64_t exponent, uint64_t bits)
{
    int64_t binary = (int64_t)(bits >> FRACTION_BITS);
    uint64_t fraction = bits & (((uint64_t)1 << FRACTION_BITS) - 1);
    if (binary) /* not subnormal */
        fraction |= (uint64_t)1 << FRACTION_BITS;
    binary = (binary ? binary : 1) - 1076; /* the middle is (2 * fraction + 1) * 2^binary */

    whole number = {.size = 0}, middle = {.word = {2 * fraction + 1}, .size = 1};
    for (size_t i = 0; i < count;) {
        uint64_t power = 1, part = 0;
        for (; i < count && power <= UINT64_MAX / 10; i++, power *= 10)
            part = part * 10 + digits[i];
        multiply_and_add(&number, power, part);
    }
    /* Multiplies both by the same powers of two and five, so that they become whole. */
    scale(&number, 5, exponent);
    scale(&middle, 5, -exponent);
    scale(&number, 2, exponent - binary);
    scale(&middle, 2, binary - exponent);
    return compare(&number, &middle);
}

/* Returns the bits of the double nearest to digits * 10^exponent. The digits are from `at` to `end`, and there may be a
 * point among them. The first 19 digits are a number w, and the rest is less than 1 of its units. So the result is the
 * double nearest to w or that nearest to w + 1, and mostly these are the same. */
static uint64_t nearest_to_many(const uint8_t *at, const uint8_t *end, int64_t exponent)
{
    uint8_t digits[DIGITS_MAX];
    size_t count = 0;
    int more = 0;
    for (; at < end; at++) {
        if (*at == '.' || (!count && *at == '0'))
            continue;
        if (count < DIGITS_MAX) {
            digits[count++] = *at - '0';
        } else {
            exponent++;
            more |= *at != '0';
        }
    }
    uint64_t w = 0;
    size_t taken = 0;
    for (; taken < count && taken < WORD_DIGITS; taken++)
        w = w * 10 + digits[taken];
    int64_t scaled = exponent + (int64_t)(count - taken);
    uint64_t below = nearest(w, scaled), above = taken < count ? nearest(w + 1, scaled) : below;
    if (below == above)
        return below;
    int order = compare_with_middle(digits, count, exponent, below);
    return order > 0 || (order == 0 && (more || below & 1)) ? above : below;
}

/* ---- float64 ----------------------------------------------------------------------------- */

/* Parses the exponent that the text from `at` to `end` is, and adds it. Returns 0 if it is none. */
static int read_exponent(const uint8_t *at, const uint8_t *end, int64_t *exponent)
{
    if ((*at++ | 0x20) != 'e' || at == end)
        return 0;
    int negative = *at == '-';
    at += negative || *at == '+';
    if (at == end)
        return 0;
    int64_t size = 0;
    for (; at < end; at++) {
        uint8_t digit = *at - '0';
        if (digit > 9)
            return 0;
        /* No text has so many digits that they could make up for an exponent of 10^16, so it may be any larger one. */
        size = size < 10000000000000000 ? size * 10 + digit : size;
    }
    *exponent += negative ? -size : size;
    return 1;
}

/* Whether a text is this word of lower-case letters, in any case. */
static int is_word(const uint8_t *at, const uint8_t *end, const char *word)
{
    for (; at < end && *word; at++, word++)
        if ((*at | 0x20) != *word)
            return 0;
    return at == end && !*word;
}

mr_status mr_float64_parse(const uint8_t *at, size_t len, double *value)
{
    const uint8_t *end = at + len;
    uint64_t sign = len && *at == '-' ? SIGN : 0, w = 0, bits;
    at += sign || (len && *at == '+');

    const uint8_t *first = at;
    int64_t exponent = 0;
    at = read_digits(first, end, &w);
    int64_t count = at - first;
    if (at < end && *at == '.') {
        const uint8_t *point = at;
        at = read_digits(point + 1, end, &w);
        exponent = point + 1 - at;
        count -= exponent;
    }
    const uint8_t *last = at;
    if (count) {
        if (at < end && !read_exponent(at, end, &exponent))
            return MR_CORRUPT;
        bits = count <= WORD_DIGITS ? nearest(w, exponent) : nearest_to_many(first, last, exponent);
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
