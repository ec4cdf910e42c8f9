/* Exact sums of doubles: the result is the same, whatever the order and grouping in which they are added.
 *
 * A finite double is a whole number of units of 2^-1074, the smallest double. The largest double has 2098 bits in
 * these units, but nearly all sums need only a few of them, side by side. So a sum begins as a *window*: a 128-bit
 * integer and an *anchor*, the exponent that its lowest bit stands for. Adding takes a shift and a 128-bit addition.
 * A value outside the window moves it, if all bits of both fit into one window. If they do not, the caller provides
 * 34 words, and the sum is *wide* from then on: one fixed-point number over the whole range, as in Kulisch's
 * accumulator (Neal, "Fast exact summation using small and large superaccumulators", arXiv:1505.05571, section 2). It
 * has 78 bits above the largest double, for the sign and for carries, so it takes 2^77 values to overflow.
 *
 * Neither form rounds. So the result does not show which form a sum has, or when it became wide. A sum is stored as
 * an expansion (Shewchuk, "Adaptive precision floating-point arithmetic and fast robust geometric predicates",
 * Discrete & Computational Geometry 18, 1997, section 2): the nearest double, then the double nearest to the rest,
 * until nothing is left (mr_sum_take). The expansion depends on the number alone, so equal sums are stored as equal
 * bytes.
 */
#ifndef MR_SUM_H
#define MR_SUM_H

#include <stdint.h>

#include "base/mr_status.h"

#define MR_SUM_LIMBS 34
#define MR_SUM_TERMS 41 /* doubles that are enough for a sum up to the largest double: each takes 53 of its bits */

#define MR_SUM_SIGN ((uint64_t)1 << 63)
#define MR_SUM_FRACTION_BITS 52
#define MR_SUM_INFINITY ((uint64_t)0x7FF << MR_SUM_FRACTION_BITS)
#define MR_SUM_NAN (MR_SUM_INFINITY | (uint64_t)1 << (MR_SUM_FRACTION_BITS - 1))

/* What was added besides finite numbers. */
enum { MR_SUM_HAS_PLUS_INFINITY = 1, MR_SUM_HAS_MINUS_INFINITY = 2, MR_SUM_HAS_NAN = 4 };

/* 24 bytes. If all are zero, it is the empty sum. */
typedef struct {
    uint64_t low, high; /* the window, in two's complement; in a wide sum, `low` is the address of its limbs */
    uint32_t anchor;    /* the window counts in units of 2^(anchor - 1074) */
    uint32_t flags;     /* MR_SUM_HAS_... */
} mr_sum;

/* The highest anchor, at which the top bit of the window is that of the largest double. */
#define MR_SUM_ANCHOR_MAX 1971
#define MR_SUM_WIDE UINT32_MAX /* takes the place of the anchor */

/* Adds a double for which mr_sum_add has no fast path. */
mr_status mr_sum_add_any(mr_sum *sum, uint64_t bits);

/* Adds a double, given as its bits. MR_NEED_ROOM: call mr_sum_widen, then try again. The first value always fits. */
static inline mr_status mr_sum_add(mr_sum *sum, uint64_t bits)
{
    /* Subnormals, infinities and NaN are outside this range, too, and so is anything that is added to a wide sum. */
    uint64_t shift = (bits >> MR_SUM_FRACTION_BITS & 0x7FF) - 1 - sum->anchor;
    if (shift <= 127 - 1 - MR_SUM_FRACTION_BITS) {
        uint64_t fraction = bits & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
        __int128 value = (__int128)(fraction | (uint64_t)1 << MR_SUM_FRACTION_BITS) << shift;
        __int128 window = (__int128)((unsigned __int128)sum->high << 64 | sum->low);
        __int128 negative = -(__int128)(bits >> 63); /* no branch, because signs may be random */
        if (!__builtin_add_overflow(window, (value ^ negative) - negative, &window)) {
            sum->low = (uint64_t)window;
            sum->high = (uint64_t)((unsigned __int128)window >> 64);
            return MR_OK;
        }
    }
    return mr_sum_add_any(sum, bits);
}

/* Add an integer, or another sum. MR_NEED_ROOM as above; a wide `other` needs a wide `sum`. */
mr_status mr_sum_add_integer(mr_sum *sum, int64_t number);
mr_status mr_sum_merge(mr_sum *sum, const mr_sum *other);

/* Makes the sum wide. It uses the MR_SUM_LIMBS words until it is thrown away. */
void mr_sum_widen(mr_sum *sum, uint64_t *limbs);

/* Subtracts the nearest double from the sum and writes its bits; the largest double if the sum is larger. Returns 0
 * if nothing was left. The flags stay. */
int mr_sum_take(mr_sum *sum, uint64_t *bits);

/* Writes the bits of all that mr_sum_take() would take, and returns how many doubles they are. Returns more than
 * MR_SUM_TERMS if they do not fit: the sum is then wide, and beyond the largest double. */
unsigned mr_sum_expand(const mr_sum *sum, uint64_t terms[MR_SUM_TERMS]);

/* Writes the bits of the double nearest to the sum divided by `count`, ties to even. MR_OVERFLOW: that is an
 * infinity. Ignores the flags. */
static inline mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits);

/* Does the same by the product of both numbers, which need not fit a word: units of decimals are divided like this. */
mr_status mr_sum_divide_units(const mr_sum *sum, uint64_t count, uint64_t unit, uint64_t *bits);

static inline mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits)
{
    return mr_sum_divide_units(sum, count, 1, bits);
}

#endif
