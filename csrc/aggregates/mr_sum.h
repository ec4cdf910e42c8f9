/* Exact sums of doubles: the result does not depend on the order or grouping of the additions.
 *
 * Every finite double is an integer multiple of 2^-1074, the smallest double. The largest double has 2098 bits in these
 * units, but nearly all sums use only a narrow range of those bits. A sum therefore starts as a *window*: a 128-bit
 * integer with an *anchor*, the exponent of its lowest bit. Adding a value takes a shift and a 128-bit addition.
 *
 * If a value lies outside the window, the anchor moves, provided that one window can hold all bits of both the sum and
 * the value. Otherwise the caller provides 34 words (limbs), and the sum is *wide* from then on: a fixed-point number
 * over the whole range, as in Kulisch's accumulator (Neal, "Fast exact summation using small and large
 * superaccumulators", arXiv:1505.05571, section 2). It has 78 bits above the largest double for the sign and for
 * carries, so it takes 2^77 values to overflow.
 *
 * Neither form rounds, so the result does not depend on whether or when a sum became wide. A sum is encoded as an
 * expansion (Shewchuk, "Adaptive precision floating-point arithmetic and fast robust geometric predicates", Discrete &
 * Computational Geometry 18, 1997, section 2): the nearest double, then the double nearest to the remainder, and so on
 * until the remainder is 0 (mr_sum_take). The expansion depends only on the value, so equal sums have equal encodings.
 */
#ifndef MR_SUM_H
#define MR_SUM_H

#include <stdint.h>

#include "base/mr_status.h"

#define MR_SUM_LIMBS 34
#define MR_SUM_TERMS 41 /* enough expansion terms for any sum up to the largest double, at 53 bits per term */

#define MR_SUM_SIGN ((uint64_t)1 << 63)
#define MR_SUM_FRACTION_BITS 52
#define MR_SUM_INFINITY ((uint64_t)0x7FF << MR_SUM_FRACTION_BITS)
#define MR_SUM_NAN (MR_SUM_INFINITY | (uint64_t)1 << (MR_SUM_FRACTION_BITS - 1))

/* Flags for the non-finite values that were added. */
enum { MR_SUM_HAS_PLUS_INFINITY = 1, MR_SUM_HAS_MINUS_INFINITY = 2, MR_SUM_HAS_NAN = 4 };

/* An exact sum, 24 bytes long. All zeros is the empty sum. */
typedef struct {
    uint64_t low, high; /* the window, in two's complement; in a wide sum, `low` is the address of its limbs */
    uint32_t anchor;    /* the window counts in units of 2^(anchor - 1074) */
    uint32_t flags;     /* MR_SUM_HAS_... */
} mr_sum;

/* The highest anchor. It aligns the top bit of the window's magnitude with the top bit of the largest double. */
#define MR_SUM_ANCHOR_MAX 1971
#define MR_SUM_WIDE UINT32_MAX /* the anchor value that marks a wide sum */

/* The slow path of mr_sum_add(), which handles any double. */
mr_status mr_sum_add_any(mr_sum *sum, uint64_t bits);

/* Adds a double, given as its bits, to an exact sum. On MR_NEED_ROOM, call mr_sum_widen() and retry. Adding to an empty
 * sum always succeeds. */
static inline mr_status mr_sum_add(mr_sum *sum, uint64_t bits)
{
    /* Fast path: the value lies within the 128-bit window. This one range check also rejects subnormals, infinities,
     * NaN and wide sums. */
    uint64_t shift = (bits >> MR_SUM_FRACTION_BITS & 0x7FF) - 1 - sum->anchor;
    if (shift <= 127 - 1 - MR_SUM_FRACTION_BITS) {
        uint64_t fraction = bits & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
        __int128 value = (__int128)(fraction | (uint64_t)1 << MR_SUM_FRACTION_BITS) << shift;
        __int128 window = (__int128)((unsigned __int128)sum->high << 64 | sum->low);
        __int128 sign_mask = -(__int128)(bits >> 63); /* no branch, because signs may be random */
        if (!__builtin_add_overflow(window, (value ^ sign_mask) - sign_mask, &window)) {
            sum->low = (uint64_t)window;
            sum->high = (uint64_t)((unsigned __int128)window >> 64);
            return MR_OK;
        }
    }
    return mr_sum_add_any(sum, bits);
}

/* Add an integer or another sum. On MR_NEED_ROOM, call mr_sum_widen() and retry. If `other` is wide, `sum` must be
 * widened too. */
mr_status mr_sum_add_integer(mr_sum *sum, int64_t number);
mr_status mr_sum_merge(mr_sum *sum, const mr_sum *other);

/* Converts the sum to a fixed-point number wide enough for any double. It is stored in `limbs`: MR_SUM_LIMBS words that
 * must outlive the sum. */
void mr_sum_widen(mr_sum *sum, uint64_t *limbs);

/* Writes the double nearest to the sum to *bits, clamped to the finite range, and subtracts it from the sum. Returns 0
 * if the sum was already 0. Leaves the flags unchanged. */
int mr_sum_take(mr_sum *sum, uint64_t *bits);

/* Writes doubles that add up exactly to the sum: the nearest double, then the one nearest to the remainder, and so on.
 * Returns their count. If they do not fit, returns MR_SUM_TERMS + 1, which happens only for a sum beyond the largest
 * double. */
unsigned mr_sum_expand(const mr_sum *sum, uint64_t terms[MR_SUM_TERMS]);

/* Writes the double nearest to sum / count to *bits, with ties to even. Returns MR_OVERFLOW if the result is infinite.
 * Ignores the flags. */
static inline mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits);

/* Writes the double nearest to sum / (count * unit) to *bits. The divisor may exceed 64 bits. For decimals, `unit` is
 * the scale factor. Returns MR_OVERFLOW if the result is infinite. */
mr_status mr_sum_divide_units(const mr_sum *sum, uint64_t count, uint64_t unit, uint64_t *bits);

static inline mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits)
{
    return mr_sum_divide_units(sum, count, 1, bits);
}

#endif
