#include "aggregates/mr_sum.h"

#include <string.h>

typedef unsigned __int128 uint128;

#define HEADROOM 42 /* free bits above the values in a new window: for 2^42 more values, or larger ones */

static unsigned length_of(uint128 size) /* in bits; the length of 0 is 0 */
{
    uint64_t high = (uint64_t)(size >> 64), low = (uint64_t)size;
    return high ? 128 - (unsigned)__builtin_clzll(high) : low ? 64 - (unsigned)__builtin_clzll(low) : 0;
}

static unsigned zeros_below(uint128 size) /* `size` must not be 0 */
{
    uint64_t high = (uint64_t)(size >> 64), low = (uint64_t)size;
    return low ? (unsigned)__builtin_ctzll(low) : 64 + (unsigned)__builtin_ctzll(high);
}

/* ---- the window ------------------------------------------------------------------------ */

static uint128 window_size(const mr_sum *sum)
{
    uint128 window = (uint128)sum->high << 64 | sum->low;
    return sum->high & MR_SUM_SIGN ? -window : window;
}

static void set_window(mr_sum *sum, uint128 size, int negative)
{
    size = negative ? -size : size;
    sum->low = (uint64_t)size;
    sum->high = (uint64_t)(size >> 64);
}

/* ---- limbs: a number in two's complement, lowest word first ------------------------------ */

static uint64_t *limbs_of(const mr_sum *sum)
{
    return (uint64_t *)(uintptr_t)sum->low;
}

/* Adds or subtracts size * 2^at. */
static void add_to_limbs(uint64_t *limbs, uint128 size, unsigned at, int negative)
{
    unsigned by = at % 64;
    uint128 shifted = size << by;
    uint64_t words[3] = {(uint64_t)shifted, (uint64_t)(shifted >> 64), by ? (uint64_t)(size >> 64) >> (64 - by) : 0};
    uint64_t carry = 0;
    for (unsigned i = at / 64, n = 0; i < MR_SUM_LIMBS && (n < 3 || carry); i++, n++) {
        uint64_t word = n < 3 ? words[n] : 0, before = limbs[i];
        limbs[i] = negative ? before - word - carry : before + word + carry;
        carry =
            negative ? before < word || (carry && before == word) : limbs[i] < before || (carry && limbs[i] == before);
    }
}

/* Writes the absolute value to `size`, and returns whether the number is negative. */
static int size_of_limbs(const uint64_t *limbs, uint64_t *size)
{
    int negative = (limbs[MR_SUM_LIMBS - 1] & MR_SUM_SIGN) != 0;
    uint64_t carry = (uint64_t)negative;
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++) {
        size[i] = (negative ? ~limbs[i] : limbs[i]) + carry;
        carry = carry && !size[i];
    }
    return negative;
}

/* ---- adding ---------------------------------------------------------------------------- */

/* Adds size * 2^at. The window moves so that it holds the bits of both. */
static mr_status add_scaled(mr_sum *sum, uint128 size, unsigned at, int negative)
{
    if (!size)
        return MR_OK;
    if (sum->anchor == MR_SUM_WIDE) {
        add_to_limbs(limbs_of(sum), size, at, negative);
        return MR_OK;
    }
    uint128 window = window_size(sum);
    unsigned lowest = at + zeros_below(size), end = at + length_of(size);
    if (window) {
        unsigned window_lowest = sum->anchor + zeros_below(window), window_end = sum->anchor + length_of(window);
        lowest = window_lowest < lowest ? window_lowest : lowest;
        end = (window_end > end ? window_end : end) + 1; /* the sum may be one bit longer */
    }
    unsigned anchor = end > 127 - HEADROOM ? end - (127 - HEADROOM) : 0;
    anchor = anchor < lowest ? anchor : lowest;
    anchor = anchor < MR_SUM_ANCHOR_MAX ? anchor : MR_SUM_ANCHOR_MAX;
    if (end > anchor + 127)
        return MR_NEED_ROOM;
    /* A shift to the right drops only zeros, because no set bit is below `lowest`. */
    size = at >= anchor ? size << (at - anchor) : size >> (anchor - at);
    if (window)
        window = sum->anchor >= anchor ? window << (sum->anchor - anchor) : window >> (anchor - sum->anchor);
    window = sum->high & MR_SUM_SIGN ? -window : window;
    set_window(sum, negative ? window - size : window + size, 0);
    sum->anchor = anchor;
    return MR_OK;
}

mr_status mr_sum_add_any(mr_sum *sum, uint64_t bits)
{
    uint64_t fraction = bits & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
    unsigned exponent = (unsigned)(bits >> MR_SUM_FRACTION_BITS) & 0x7FF;
    int negative = (bits & MR_SUM_SIGN) != 0;
    if (exponent == 0x7FF) {
        sum->flags |= fraction ? MR_SUM_HAS_NAN : negative ? MR_SUM_HAS_MINUS_INFINITY : MR_SUM_HAS_PLUS_INFINITY;
        return MR_OK;
    }
    if (exponent) /* not subnormal */
        fraction |= (uint64_t)1 << MR_SUM_FRACTION_BITS;
    /* Two cases that are common where stored sums are merged: the first value, and a small term of an expansion. */
    const unsigned below = 127 - HEADROOM - (MR_SUM_FRACTION_BITS + 1), anchor = exponent - 1 - below;
    if (!(sum->low | sum->high) && anchor <= MR_SUM_ANCHOR_MAX) {
        set_window(sum, (uint128)fraction << below, negative);
        sum->anchor = anchor;
        return MR_OK;
    }
    const uint64_t dropped = (uint64_t)sum->anchor - (exponent - 1);
    __int128 window = (__int128)((uint128)sum->high << 64 | sum->low);
    /* The sign is a factor, because a branch on it would be mispredicted for values of both signs. */
    if (exponent && dropped <= (unsigned)__builtin_ctzll(fraction) &&
        !__builtin_add_overflow(window, (int64_t)(fraction >> dropped) * (1 - 2 * negative), &window)) {
        set_window(sum, (uint128)window, 0);
        return MR_OK;
    }
    return add_scaled(sum, fraction, exponent ? exponent - 1 : 0, negative);
}

mr_status mr_sum_add_integer(mr_sum *sum, int64_t number)
{
    return add_scaled(sum, number < 0 ? -(uint64_t)number : (uint64_t)number, 1074, number < 0);
}

mr_status mr_sum_merge(mr_sum *sum, const mr_sum *other)
{
    if (other->anchor != MR_SUM_WIDE) {
        sum->flags |= other->flags;
        return add_scaled(sum, window_size(other), other->anchor, (other->high & MR_SUM_SIGN) != 0);
    }
    if (sum->anchor != MR_SUM_WIDE)
        return MR_NEED_ROOM;
    sum->flags |= other->flags;
    uint64_t carry = 0, *limbs = limbs_of(sum), *more = limbs_of(other);
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++) {
        uint128 added = (uint128)limbs[i] + more[i] + carry;
        limbs[i] = (uint64_t)added;
        carry = (uint64_t)(added >> 64);
    }
    return MR_OK;
}

void mr_sum_widen(mr_sum *sum, uint64_t *limbs)
{
    memset(limbs, 0, MR_SUM_LIMBS * sizeof *limbs);
    add_to_limbs(limbs, window_size(sum), sum->anchor, (sum->high & MR_SUM_SIGN) != 0);
    sum->low = (uint64_t)(uintptr_t)limbs;
    sum->high = 0;
    sum->anchor = MR_SUM_WIDE;
}

/* ---- rounding -------------------------------------------------------------------------- */

/* Returns the bits of the double that is nearest to size * 2^at, ties to even. If the number is too large, these are
 * the bits of infinity or larger. With `more`, the number is a little larger than that, by less than one unit of
 * `size`, which then has at least 55 bits.
 *
 * Below 2^53 units, the bits are the number itself, because the smallest normal doubles follow the subnormal ones.
 * Above that, each doubling adds one to the exponent field, and so does a round-up that carries out of the fraction. */
static uint64_t nearest(uint128 size, int at, int more)
{
    if (!size)
        return 0;
    int lowest = at + (int)length_of(size) - 1 - MR_SUM_FRACTION_BITS; /* lowest bit that is kept */
    lowest = lowest > 0 ? lowest : 0;
    int cut = lowest - at;
    if (cut <= 0)
        return ((uint64_t)lowest << MR_SUM_FRACTION_BITS) + ((uint64_t)size << -cut);
    if (cut > 128)
        return 0;
    uint128 kept = cut < 128 ? size >> cut : 0, half = (uint128)1 << (cut - 1);
    int up = (size & half) && ((kept & 1) || (size & (half - 1)) || more);
    return ((uint64_t)lowest << MR_SUM_FRACTION_BITS) + (uint64_t)kept + (uint64_t)up;
}

/* The same for a number in limbs, by its highest 65 to 128 bits. */
static uint64_t nearest_to_limbs(const uint64_t *size, int more)
{
    unsigned words = MR_SUM_LIMBS;
    while (words > 2 && !size[words - 1])
        words--;
    for (unsigned i = 0; i < words - 2; i++)
        more |= size[i] != 0;
    return nearest((uint128)size[words - 1] << 64 | size[words - 2], (int)(words - 2) * 64, more);
}

int mr_sum_take(mr_sum *sum, uint64_t *bits)
{
    uint64_t size[MR_SUM_LIMBS], found;
    int wide = sum->anchor == MR_SUM_WIDE, negative = (sum->high & MR_SUM_SIGN) != 0;
    uint128 window = wide ? 0 : window_size(sum);
    if (wide) {
        negative = size_of_limbs(limbs_of(sum), size);
        found = nearest_to_limbs(size, 0);
    } else {
        found = nearest(window, (int)sum->anchor, 0);
    }
    if (!found)
        return 0;
    if (found >= MR_SUM_INFINITY)
        found = MR_SUM_INFINITY - 1; /* the largest double */
    *bits = found | (negative ? MR_SUM_SIGN : 0);
    if (wide) {
        mr_sum_add_any(sum, *bits ^ MR_SUM_SIGN);
    } else if (length_of(window) <= 1 + MR_SUM_FRACTION_BITS) { /* the sum was exactly that double */
        set_window(sum, 0, 0);
    } else {
        /* The double may be 2^127, which the window itself could not hold. The rest may have the opposite sign. */
        uint64_t fraction = found & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
        unsigned shift = (unsigned)(found >> MR_SUM_FRACTION_BITS) - 1 - sum->anchor;
        set_window(sum, window - ((uint128)(fraction | (uint64_t)1 << MR_SUM_FRACTION_BITS) << shift), negative);
    }
    return 1;
}

unsigned mr_sum_expand(const mr_sum *sum, uint64_t terms[MR_SUM_TERMS])
{
    unsigned count = 0;
    if (sum->anchor >= MR_SUM_ANCHOR_MAX) { /* wide, or a term may round to infinity */
        uint64_t limbs[MR_SUM_LIMBS];
        mr_sum rest = *sum;
        if (rest.anchor == MR_SUM_WIDE)
            rest.low = (uint64_t)(uintptr_t)memcpy(limbs, limbs_of(sum), sizeof limbs);
        while (count < MR_SUM_TERMS && mr_sum_take(&rest, &terms[count]))
            count++;
        uint64_t more;
        return count + (count == MR_SUM_TERMS && mr_sum_take(&rest, &more));
    }
    uint64_t sign = sum->high & MR_SUM_SIGN;
    for (uint128 size = window_size(sum); size;) {
        const int cut = (int)length_of(size) - (MR_SUM_FRACTION_BITS + 1);
        if (cut <= 0) {
            terms[count++] = nearest(size, (int)sum->anchor, 0) | sign;
            break;
        }
        const uint128 unit = (uint128)1 << cut, rest = size & (unit - 1);
        const uint64_t kept = (uint64_t)(size >> cut), up = rest + (kept & 1) > unit / 2;
        terms[count++] = (((uint64_t)(sum->anchor + (unsigned)cut) << MR_SUM_FRACTION_BITS) + kept + up) | sign;
        size = ((rest ^ -(uint128)up) + up) & (unit - 1); /* unit - rest after rounding up, with the opposite sign */
        sign ^= up << 63;
    }
    return count;
}

/* Divides a number of `words` words, and returns whether there is a rest. */
static int divide(uint64_t *size, unsigned words, uint64_t divisor)
{
    uint64_t rest = 0;
    for (unsigned i = words; i-- > 0;) {
        uint128 part = (uint128)rest << 64 | size[i];
        size[i] = (uint64_t)(part / divisor);
        rest = (uint64_t)(part % divisor);
    }
    return rest != 0;
}

mr_status mr_sum_divide_units(const mr_sum *sum, uint64_t count, uint64_t unit, uint64_t *bits)
{
    int negative;
    uint64_t product;
    if (sum->anchor != MR_SUM_WIDE && __builtin_mul_overflow(count, unit, &product)) {
        uint64_t limbs[MR_SUM_LIMBS];
        mr_sum wide = *sum;
        mr_sum_widen(&wide, limbs);
        return mr_sum_divide_units(&wide, count, unit, bits);
    }
    if (sum->anchor == MR_SUM_WIDE) {
        uint64_t size[MR_SUM_LIMBS + 2] = {0}, *whole = size + 2; /* two more words, for the quotient */
        negative = size_of_limbs(limbs_of(sum), whole);
        int more = divide(size, MR_SUM_LIMBS + 2, count);
        more |= divide(size, MR_SUM_LIMBS + 2, unit);
        unsigned words = MR_SUM_LIMBS + 2;
        while (words > 2 && !size[words - 1])
            words--;
        for (unsigned i = 0; i < words - 2; i++)
            more |= size[i] != 0;
        *bits = nearest((uint128)size[words - 1] << 64 | size[words - 2], (int)(words - 2) * 64 - 128, more);
    } else {
        uint128 window = window_size(sum);
        negative = (sum->high & MR_SUM_SIGN) != 0;
        unsigned by = window ? 128 - length_of(window) : 0;
        if (product == 1)
            *bits = nearest(window, (int)sum->anchor, 0);
        else /* shifted up, so that the quotient has 64 bits or more */
            *bits = nearest((window << by) / product, (int)sum->anchor - (int)by, (window << by) % product != 0);
    }
    int too_large = *bits >= MR_SUM_INFINITY;
    *bits = (too_large ? MR_SUM_INFINITY : *bits) | (negative ? MR_SUM_SIGN : 0);
    return too_large ? MR_OVERFLOW : MR_OK;
}
