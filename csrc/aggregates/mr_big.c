#include "aggregates/mr_big.h"

#include <math.h>
#include <string.h>

typedef unsigned __int128 uint128;

#define FRACTION_BITS 52
#define HIDDEN ((uint64_t)1 << FRACTION_BITS)
#define INFINITE ((uint64_t)0x7FF << FRACTION_BITS)
#define SIGN ((uint64_t)1 << 63)
#define LEAST (-1074) /* the exponent of the smallest double */

/* ---- bits ------------------------------------------------------------------------------ */

static uint64_t limb_at(const mr_big *big, int index)
{
    return index >= 0 && index < (int)big->count ? big->limb[index] : 0;
}

/* Returns the 64 bits of the size from 2^at on. */
static uint64_t word_at(const mr_big *big, int at)
{
    int from = at - big->exponent, by = from & 63, index = (from - by) / 64;
    uint64_t low = limb_at(big, index);
    return by ? low >> by | limb_at(big, index + 1) << (64 - by) : low;
}

/* Returns the exponent behind the highest bit. The number is not 0. */
static int end_of(const mr_big *big)
{
    return big->exponent + 64 * (int)big->count - __builtin_clzll(big->limb[big->count - 1]);
}

/* Drops zeros at both ends. */
static void settle(mr_big *big)
{
    unsigned low = 0;
    while (big->count && !big->limb[big->count - 1])
        big->count--;
    if (!big->count)
        return;
    while (!big->limb[low])
        low++;
    int zeros = 64 * (int)low + __builtin_ctzll(big->limb[low]);
    if (!zeros)
        return;
    int first = big->exponent + zeros;
    for (unsigned i = 0; i < big->count; i++) /* what is read stands at i or behind it */
        big->limb[i] = word_at(big, first + 64 * (int)i);
    big->exponent = first;
    while (!big->limb[big->count - 1])
        big->count--;
}

static int compare(const mr_big *a, const mr_big *b)
{
    if (!a->count || !b->count)
        return (int)!b->count - (int)!a->count;
    int end = end_of(a), lowest = a->exponent < b->exponent ? a->exponent : b->exponent;
    if (end != end_of(b))
        return end < end_of(b) ? -1 : 1;
    for (int at = end - 64;; at -= 64) {
        uint64_t left = word_at(a, at), right = word_at(b, at);
        if (left != right)
            return left < right ? -1 : 1;
        if (at <= lowest)
            return 0;
    }
}

/* ---- numbers --------------------------------------------------------------------------- */

void mr_big_set(mr_big *big, const uint64_t *limbs, unsigned count, int exponent)
{
    uint64_t carry = limbs[count - 1] >> 63, flip = 0 - carry;
    big->negative = (int)carry;
    for (unsigned i = 0; i < count; i++) {
        big->limb[i] = (limbs[i] ^ flip) + carry;
        carry = carry && !big->limb[i];
    }
    big->count = count;
    big->exponent = exponent;
    settle(big);
}

void mr_big_set_word(mr_big *big, uint64_t size, int exponent)
{
    big->limb[0] = size;
    big->count = 1;
    big->exponent = exponent;
    big->negative = 0;
    settle(big);
}

void mr_big_set_double(mr_big *big, uint64_t bits)
{
    int exponent = (int)(bits >> FRACTION_BITS & 0x7FF);
    uint64_t fraction = bits & (HIDDEN - 1);
    mr_big_set_word(big, exponent ? fraction | HIDDEN : fraction, (exponent ? exponent - 1 : 0) + LEAST);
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
    settle(out);
}

void mr_big_subtract(mr_big *out, const mr_big *a, const mr_big *b)
{
    if (!a->count || !b->count) {
        *out = a->count ? *a : *b;
        out->negative ^= !a->count;
        return;
    }
    int adds = a->negative != b->negative, less = !adds && compare(a, b) < 0;
    const mr_big *large = less ? b : a, *small = less ? a : b;
    int end = end_of(a) > end_of(b) ? end_of(a) : end_of(b);
    out->exponent = a->exponent < b->exponent ? a->exponent : b->exponent;
    out->count = (unsigned)(end - out->exponent) / 64 + 1; /* there may be one bit more */
    out->negative = a->negative ^ less;
    uint64_t carry = 0;
    for (unsigned i = 0; i < out->count; i++) {
        int at = out->exponent + 64 * (int)i;
        uint128 one = word_at(large, at), other = (uint128)word_at(small, at) + carry;
        uint128 sum = adds ? one + other : one - other;
        out->limb[i] = (uint64_t)sum;
        carry = (uint64_t)(sum >> 64) & 1;
    }
    settle(out);
}

/* ---- rounding -------------------------------------------------------------------------- */

/* Compares p / q, or its root, with the number halfway between a double and the next one. */
static int against_middle(const mr_big *p, const mr_big *q, int root, uint64_t bits)
{
    mr_big middle, once, twice;
    int exponent = (int)(bits >> FRACTION_BITS);
    uint64_t fraction = bits & (HIDDEN - 1);
    mr_big_set_word(&middle, 2 * (exponent ? fraction | HIDDEN : fraction) + 1,
                    (exponent ? exponent - 1 : 0) + LEAST - 1);
    mr_big_multiply(&once, q, &middle);
    if (root)
        mr_big_multiply(&twice, &once, &middle);
    return compare(p, root ? &twice : &once);
}

/* Returns the highest 64 bits of a number that is not 0, and the exponent of the lowest of them. */
static double upper_of(const mr_big *big, int *exponent)
{
    *exponent = end_of(big) - 64;
    return (double)word_at(big, *exponent);
}

uint64_t mr_big_nearest(const mr_big *p, const mr_big *q, int root)
{
    if (!p->count)
        return 0;
    int above, below, order;
    double guess = upper_of(p, &above) / upper_of(q, &below);
    int exponent = above - below;
    if (root) {
        guess = sqrt(exponent & 1 ? 2 * guess : guess);
        exponent = (exponent - (exponent & 1)) / 2;
    }
    guess = ldexp(guess, exponent); /* a few doubles away at most */
    uint64_t bits;
    memcpy(&bits, &guess, sizeof bits);
    while (bits < INFINITE && (order = against_middle(p, q, root, bits)) >= 0 && (order || bits & 1))
        bits++;
    while (bits && (order = against_middle(p, q, root, bits - 1)) <= 0 && (order || bits & 1))
        bits--;
    return bits;
}
