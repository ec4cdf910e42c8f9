#include "aggregates/mr_big.h"

#include <math.h>
#include <string.h>

typedef unsigned __int128 uint128;

#define FRACTION_BITS 52
#define IMPLICIT_BIT ((uint64_t)1 << FRACTION_BITS)
#define INFINITY_BITS ((uint64_t)0x7FF << FRACTION_BITS)
#define SIGN ((uint64_t)1 << 63)
#define EXPONENT_MIN (-1074) /* the exponent of the smallest double */

/* ---- bits ------------------------------------------------------------------------------ */

/* Returns the limb at `index`, or 0 if the index is out of range. */
static uint64_t limb_at(const mr_big *big, int index)
{
    return index >= 0 && index < (int)big->count ? big->limb[index] : 0;
}

/* Returns the 64 bits of the magnitude that start at the bit with the weight 2^exponent. */
static uint64_t word_at(const mr_big *big, int exponent)
{
    int bit_offset = exponent - big->exponent, shift = bit_offset & 63, index = (bit_offset - shift) / 64;
    uint64_t low = limb_at(big, index);
    return shift ? low >> shift | limb_at(big, index + 1) << (64 - shift) : low;
}

/* Returns the exponent of the highest set bit, plus 1. The number must not be 0. */
static int end_exponent(const mr_big *big)
{
    return big->exponent + 64 * (int)big->count - __builtin_clzll(big->limb[big->count - 1]);
}

/* Removes leading zero limbs, and moves trailing zero bits into the exponent. */
static void normalize(mr_big *big)
{
    unsigned zero_limbs = 0;
    while (big->count && !big->limb[big->count - 1])
        big->count--;
    if (!big->count)
        return;
    while (!big->limb[zero_limbs])
        zero_limbs++;
    int zero_bits = 64 * (int)zero_limbs + __builtin_ctzll(big->limb[zero_limbs]);
    if (!zero_bits)
        return;
    int new_exponent = big->exponent + zero_bits;
    for (unsigned i = 0; i < big->count; i++) /* safe in place: only limbs at index i or above are read */
        big->limb[i] = word_at(big, new_exponent + 64 * (int)i);
    big->exponent = new_exponent;
    while (!big->limb[big->count - 1])
        big->count--;
}

/* Returns -1, 0 or 1 if |a| is less than, equal to or greater than |b|. */
static int compare_magnitudes(const mr_big *a, const mr_big *b)
{
    if (!a->count || !b->count)
        return (int)!b->count - (int)!a->count;
    int end = end_exponent(a), lowest = a->exponent < b->exponent ? a->exponent : b->exponent;
    if (end != end_exponent(b))
        return end < end_exponent(b) ? -1 : 1;
    for (int exponent = end - 64;; exponent -= 64) {
        uint64_t left = word_at(a, exponent), right = word_at(b, exponent);
        if (left != right)
            return left < right ? -1 : 1;
        if (exponent <= lowest)
            return 0;
    }
}

/* ---- numbers --------------------------------------------------------------------------- */

void mr_big_set(mr_big *big, const uint64_t *limbs, unsigned count, int exponent)
{
    /* Negate a negative number (invert and add 1) to get its magnitude. */
    uint64_t carry = limbs[count - 1] >> 63, flip = 0 - carry;
    big->negative = (int)carry;
    for (unsigned i = 0; i < count; i++) {
        big->limb[i] = (limbs[i] ^ flip) + carry;
        carry = carry && !big->limb[i];
    }
    big->count = count;
    big->exponent = exponent;
    normalize(big);
}

void mr_big_set_word(mr_big *big, uint64_t magnitude, int exponent)
{
    big->limb[0] = magnitude;
    big->count = 1;
    big->exponent = exponent;
    big->negative = 0;
    normalize(big);
}

void mr_big_set_double(mr_big *big, uint64_t bits)
{
    int exponent = (int)(bits >> FRACTION_BITS & 0x7FF);
    uint64_t fraction = bits & (IMPLICIT_BIT - 1);
    mr_big_set_word(big, exponent ? fraction | IMPLICIT_BIT : fraction, (exponent ? exponent - 1 : 0) + EXPONENT_MIN);
    big->negative = (bits & SIGN) != 0;
}

void mr_big_multiply(mr_big *out, const mr_big *a, const mr_big *b)
{
    out->count = a->count && b->count ? a->count + b->count : 0;
    out->exponent = a->exponent + b->exponent;
    out->negative = a->negative != b->negative;
    memset(out->limb, 0, out->count * sizeof *out->limb);
    for (unsigned i = 0; out->count && i < a->count; i++) {
        uint64_t carry = 0;
        for (unsigned j = 0; j < b->count; j++) {
            uint128 sum = (uint128)a->limb[i] * b->limb[j] + out->limb[i + j] + carry;
            out->limb[i + j] = (uint64_t)sum;
            carry = (uint64_t)(sum >> 64);
        }
        out->limb[i + b->count] = carry;
    }
    normalize(out);
}

void mr_big_subtract(mr_big *out, const mr_big *a, const mr_big *b)
{
    if (!a->count || !b->count) {
        *out = a->count ? *a : *b;
        out->negative ^= !a->count;
        return;
    }
    /* If the signs differ, add the magnitudes. Otherwise subtract the smaller from the larger. */
    int signs_differ = a->negative != b->negative, swapped = !signs_differ && compare_magnitudes(a, b) < 0;
    const mr_big *left = swapped ? b : a, *right = swapped ? a : b;
    int end = end_exponent(a) > end_exponent(b) ? end_exponent(a) : end_exponent(b);
    out->exponent = a->exponent < b->exponent ? a->exponent : b->exponent;
    out->count = (unsigned)(end - out->exponent) / 64 + 1; /* a carry may add one bit */
    out->negative = a->negative ^ swapped;
    uint64_t carry = 0;
    for (unsigned i = 0; i < out->count; i++) {
        int exponent = out->exponent + 64 * (int)i;
        uint128 left_word = word_at(left, exponent), right_word = (uint128)word_at(right, exponent) + carry;
        uint128 sum = signs_differ ? left_word + right_word : left_word - right_word;
        out->limb[i] = (uint64_t)sum;
        carry = (uint64_t)(sum >> 64) & 1;
    }
    normalize(out);
}

/* ---- rounding -------------------------------------------------------------------------- */

/* Compares |p / q|, or its square root, with the midpoint between the double `bits` and the next larger double. Returns
 * -1, 0 or 1. To stay exact, it compares p with q * midpoint, or with q * midpoint^2. */
static int compare_to_midpoint(const mr_big *p, const mr_big *q, int take_sqrt, uint64_t bits)
{
    mr_big midpoint, q_midpoint, q_midpoint_squared;
    int exponent = (int)(bits >> FRACTION_BITS);
    uint64_t fraction = bits & (IMPLICIT_BIT - 1);
    mr_big_set_word(&midpoint, 2 * (exponent ? fraction | IMPLICIT_BIT : fraction) + 1,
                    (exponent ? exponent - 1 : 0) + EXPONENT_MIN - 1);
    mr_big_multiply(&q_midpoint, q, &midpoint);
    if (take_sqrt)
        mr_big_multiply(&q_midpoint_squared, &q_midpoint, &midpoint);
    return compare_magnitudes(p, take_sqrt ? &q_midpoint_squared : &q_midpoint);
}

/* Returns the top 64 bits of a nonzero number as a double, and sets *exponent to the exponent of the lowest of these
 * bits. */
static double top_64_bits(const mr_big *big, int *exponent)
{
    *exponent = end_exponent(big) - 64;
    return (double)word_at(big, *exponent);
}

uint64_t mr_big_nearest(const mr_big *p, const mr_big *q, int take_sqrt)
{
    if (!p->count)
        return 0;
    /* Estimate the result in floating point from the top bits of p and q. */
    int p_exponent, q_exponent, order;
    double guess = top_64_bits(p, &p_exponent) / top_64_bits(q, &q_exponent);
    int exponent = p_exponent - q_exponent;
    if (take_sqrt) {
        guess = sqrt(exponent & 1 ? 2 * guess : guess);
        exponent = (exponent - (exponent & 1)) / 2;
    }
    guess = ldexp(guess, exponent); /* off by a few ulps at most */
    uint64_t bits;
    memcpy(&bits, &guess, sizeof bits);
    /* Step up or down until the exact result lies between the two adjacent midpoints. Ties go to even. */
    while (bits < INFINITY_BITS && (order = compare_to_midpoint(p, q, take_sqrt, bits)) >= 0 && (order || bits & 1))
        bits++;
    while (bits && (order = compare_to_midpoint(p, q, take_sqrt, bits - 1)) <= 0 && (order || bits & 1))
        bits--;
    return bits;
}
