#include "aggregates/mr_sum.h"

#include <string.h>

typedef unsigned __int128 uint128;

#define HEADROOM 42 /* free bits above the values in a new window: for 2^42 more values, or larger ones */

/* Returns the number of significant bits in `value`: 0 for 0. */
static unsigned bit_length(uint128 value)
{
    uint64_t high = (uint64_t)(value >> 64), low = (uint64_t)value;
    if (high)
        return 128 - (unsigned)__builtin_clzll(high);
    return low ? 64 - (unsigned)__builtin_clzll(low) : 0;
}

/* Returns the number of trailing zero bits in `value`, which must not be 0. */
static unsigned trailing_zeros(uint128 value)
{
    uint64_t high = (uint64_t)(value >> 64), low = (uint64_t)value;
    return low ? (unsigned)__builtin_ctzll(low) : 64 + (unsigned)__builtin_ctzll(high);
}

/* ---- the window ------------------------------------------------------------------------ */

/* Returns the absolute value of the window, the signed 128-bit integer in which the sum is stored. */
static uint128 window_magnitude(const mr_sum *sum)
{
    uint128 window = (uint128)sum->high << 64 | sum->low;
    return sum->high & MR_SUM_SIGN ? -window : window;
}

/* Stores `value`, negated if `negative`, in the sum's 128-bit window. */
static void set_window(mr_sum *sum, uint128 value, int negative)
{
    value = negative ? -value : value;
    sum->low = (uint64_t)value;
    sum->high = (uint64_t)(value >> 64);
}

/* ---- limbs: a number in two's complement, lowest word first ------------------------------ */

/* Returns the array of 64-bit limbs that holds a sum too wide for 128 bits. */
static uint64_t *limbs_of(const mr_sum *sum)
{
    return (uint64_t *)(uintptr_t)sum->low;
}

/* Adds magnitude * 2^exponent to the limbs of a wide sum, or subtracts it if `negative`. */
static void add_to_limbs(uint64_t *limbs, uint128 magnitude, unsigned exponent, int negative)
{
    unsigned shift = exponent % 64;
    uint128 shifted = magnitude << shift;
    uint64_t words[3] = {(uint64_t)shifted, (uint64_t)(shifted >> 64),
                         shift ? (uint64_t)(magnitude >> 64) >> (64 - shift) : 0};
    uint64_t carry = 0;
    for (unsigned i = exponent / 64, n = 0; i < MR_SUM_LIMBS && (n < 3 || carry); i++, n++) {
        uint64_t word = n < 3 ? words[n] : 0, old_limb = limbs[i];
        limbs[i] = negative ? old_limb - word - carry : old_limb + word + carry;
        carry = negative ? old_limb < word || (carry && old_limb == word)
                         : limbs[i] < old_limb || (carry && limbs[i] == old_limb);
    }
}

/* Writes the absolute value of a wide sum's limbs to `magnitude`. Returns whether the sum is negative. */
static int limbs_magnitude(const uint64_t *limbs, uint64_t *magnitude)
{
    int negative = (limbs[MR_SUM_LIMBS - 1] & MR_SUM_SIGN) != 0;
    uint64_t carry = (uint64_t)negative;
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++) {
        magnitude[i] = (negative ? ~limbs[i] : limbs[i]) + carry;
        carry = carry && !magnitude[i];
    }
    return negative;
}

/* ---- adding ---------------------------------------------------------------------------- */

/* Adds magnitude * 2^(exponent - 1074) to the sum, or subtracts it if `negative`. Moves the 128-bit window to cover
 * both operands. Returns MR_NEED_ROOM, and changes nothing, if no window can. */
static mr_status add_scaled(mr_sum *sum, uint128 magnitude, unsigned exponent, int negative)
{
    if (!magnitude)
        return MR_OK;
    if (sum->anchor == MR_SUM_WIDE) {
        add_to_limbs(limbs_of(sum), magnitude, exponent, negative);
        return MR_OK;
    }
    /* Find the range of bits [lowest, end) that the result may occupy. */
    uint128 window = window_magnitude(sum);
    unsigned lowest = exponent + trailing_zeros(magnitude), end = exponent + bit_length(magnitude);
    if (window) {
        unsigned window_lowest = sum->anchor + trailing_zeros(window), window_end = sum->anchor + bit_length(window);
        lowest = window_lowest < lowest ? window_lowest : lowest;
        end = (window_end > end ? window_end : end) + 1; /* the sum may be one bit longer */
    }
    /* Choose a new anchor that leaves headroom above this range but cuts off no set bit. */
    unsigned anchor = end > 127 - HEADROOM ? end - (127 - HEADROOM) : 0;
    anchor = anchor < lowest ? anchor : lowest;
    anchor = anchor < MR_SUM_ANCHOR_MAX ? anchor : MR_SUM_ANCHOR_MAX;
    if (end > anchor + 127)
        return MR_NEED_ROOM;
    /* Align both operands to the new anchor. A right shift drops only zeros, because no set bit is below `lowest`. */
    magnitude = exponent >= anchor ? magnitude << (exponent - anchor) : magnitude >> (anchor - exponent);
    if (window)
        window = sum->anchor >= anchor ? window << (sum->anchor - anchor) : window >> (anchor - sum->anchor);
    window = sum->high & MR_SUM_SIGN ? -window : window;
    set_window(sum, negative ? window - magnitude : window + magnitude, 0);
    sum->anchor = anchor;
    return MR_OK;
}

mr_status mr_sum_add_any(mr_sum *sum, uint64_t bits)
{
    uint64_t fraction = bits & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
    unsigned exponent = (unsigned)(bits >> MR_SUM_FRACTION_BITS) & 0x7FF;
    int negative = (bits & MR_SUM_SIGN) != 0;
    if (exponent == 0x7FF) {
        if (fraction)
            sum->flags |= MR_SUM_HAS_NAN;
        else
            sum->flags |= negative ? MR_SUM_HAS_MINUS_INFINITY : MR_SUM_HAS_PLUS_INFINITY;
        return MR_OK;
    }
    if (exponent) /* not subnormal */
        fraction |= (uint64_t)1 << MR_SUM_FRACTION_BITS;
    /* Two shortcuts for cases that are common when merging encoded sums. First, the sum is still 0. */
    const unsigned spare_low_bits = 127 - HEADROOM - (MR_SUM_FRACTION_BITS + 1), anchor = exponent - 1 - spare_low_bits;
    if (!(sum->low | sum->high) && anchor <= MR_SUM_ANCHOR_MAX) {
        set_window(sum, (uint128)fraction << spare_low_bits, negative);
        sum->anchor = anchor;
        return MR_OK;
    }
    /* Second, a small expansion term extends below the window, but only with zero bits. */
    const uint64_t bits_below_window = (uint64_t)sum->anchor - (exponent - 1);
    __int128 window = (__int128)((uint128)sum->high << 64 | sum->low);
    /* Multiply by the sign, because a branch would be mispredicted on values of mixed signs. */
    if (exponent && bits_below_window <= (unsigned)__builtin_ctzll(fraction) &&
        !__builtin_add_overflow(window, (int64_t)(fraction >> bits_below_window) * (1 - 2 * negative), &window)) {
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
        return add_scaled(sum, window_magnitude(other), other->anchor, (other->high & MR_SUM_SIGN) != 0);
    }
    if (sum->anchor != MR_SUM_WIDE)
        return MR_NEED_ROOM;
    sum->flags |= other->flags;
    uint64_t carry = 0, *limbs = limbs_of(sum), *other_limbs = limbs_of(other);
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++) {
        uint128 limb_sum = (uint128)limbs[i] + other_limbs[i] + carry;
        limbs[i] = (uint64_t)limb_sum;
        carry = (uint64_t)(limb_sum >> 64);
    }
    return MR_OK;
}

void mr_sum_widen(mr_sum *sum, uint64_t *limbs)
{
    memset(limbs, 0, MR_SUM_LIMBS * sizeof *limbs);
    add_to_limbs(limbs, window_magnitude(sum), sum->anchor, (sum->high & MR_SUM_SIGN) != 0);
    sum->low = (uint64_t)(uintptr_t)limbs;
    sum->high = 0;
    sum->anchor = MR_SUM_WIDE;
}

/* ---- rounding -------------------------------------------------------------------------- */

/* Returns the bits of the double nearest to magnitude * 2^(exponent - 1074), with ties to even. On overflow, the result
 * is at least the bit pattern of infinity. `sticky` means that nonzero bits below `magnitude` were discarded;
 * `magnitude` must then have at least 55 bits.
 *
 * Below 2^53 units of 2^-1074, the bit pattern equals the number of units, because the smallest normal doubles directly
 * follow the subnormals. Above that, each doubling adds 1 to the exponent field, as does a rounding carry out of the
 * fraction.
 */
static uint64_t round_to_double(uint128 magnitude, int exponent, int sticky)
{
    if (!magnitude)
        return 0;
    int lowest = exponent + (int)bit_length(magnitude) - 1 - MR_SUM_FRACTION_BITS; /* lowest bit that is kept */
    lowest = lowest > 0 ? lowest : 0;
    int excess_bits = lowest - exponent;
    if (excess_bits <= 0)
        return ((uint64_t)lowest << MR_SUM_FRACTION_BITS) + ((uint64_t)magnitude << -excess_bits);
    if (excess_bits > 128)
        return 0;
    uint128 significand = excess_bits < 128 ? magnitude >> excess_bits : 0, half = (uint128)1 << (excess_bits - 1);
    int round_up = (magnitude & half) && ((significand & 1) || (magnitude & (half - 1)) || sticky);
    return ((uint64_t)lowest << MR_SUM_FRACTION_BITS) + (uint64_t)significand + (uint64_t)round_up;
}

/* Returns the bits of the double nearest to the magnitude of a wide sum. Rounds the top two limbs (65 to 128 bits); the
 * lower limbs only contribute to the sticky bit. */
static uint64_t round_limbs_to_double(const uint64_t *magnitude, int sticky)
{
    unsigned words = MR_SUM_LIMBS;
    while (words > 2 && !magnitude[words - 1])
        words--;
    for (unsigned i = 0; i < words - 2; i++)
        sticky |= magnitude[i] != 0;
    return round_to_double((uint128)magnitude[words - 1] << 64 | magnitude[words - 2], (int)(words - 2) * 64, sticky);
}

int mr_sum_take(mr_sum *sum, uint64_t *bits)
{
    uint64_t magnitude[MR_SUM_LIMBS], term;
    int wide = sum->anchor == MR_SUM_WIDE, negative = (sum->high & MR_SUM_SIGN) != 0;
    uint128 window = wide ? 0 : window_magnitude(sum);
    if (wide) {
        negative = limbs_magnitude(limbs_of(sum), magnitude);
        term = round_limbs_to_double(magnitude, 0);
    } else {
        term = round_to_double(window, (int)sum->anchor, 0);
    }
    if (!term)
        return 0;
    if (term >= MR_SUM_INFINITY)
        term = MR_SUM_INFINITY - 1; /* the largest double */
    *bits = term | (negative ? MR_SUM_SIGN : 0);
    if (wide) {
        mr_sum_add_any(sum, *bits ^ MR_SUM_SIGN);
    } else if (bit_length(window) <= 1 + MR_SUM_FRACTION_BITS) { /* the sum was exactly that double */
        set_window(sum, 0, 0);
    } else {
        /* Subtract magnitudes, because the term may have rounded up to 2^127, which the signed window cannot hold. The
         * remainder may have the opposite sign. */
        uint64_t fraction = term & (((uint64_t)1 << MR_SUM_FRACTION_BITS) - 1);
        unsigned shift = (unsigned)(term >> MR_SUM_FRACTION_BITS) - 1 - sum->anchor;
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
        uint64_t extra_term;
        return count + (count == MR_SUM_TERMS && mr_sum_take(&rest, &extra_term));
    }
    /* Fast path: round the top 53 bits of the window to a term, and repeat with the rounding error. */
    uint64_t sign = sum->high & MR_SUM_SIGN;
    for (uint128 magnitude = window_magnitude(sum); magnitude;) {
        const int excess_bits = (int)bit_length(magnitude) - (MR_SUM_FRACTION_BITS + 1);
        if (excess_bits <= 0) {
            terms[count++] = round_to_double(magnitude, (int)sum->anchor, 0) | sign;
            break;
        }
        const uint128 ulp = (uint128)1 << excess_bits, rest = magnitude & (ulp - 1);
        const uint64_t significand = (uint64_t)(magnitude >> excess_bits),
                       round_up = rest + (significand & 1) > ulp / 2;
        terms[count++] =
            (((uint64_t)(sum->anchor + (unsigned)excess_bits) << MR_SUM_FRACTION_BITS) + significand + round_up) | sign;
        /* After rounding up, the error is ulp - rest, with the opposite sign. */
        magnitude = ((rest ^ -(uint128)round_up) + round_up) & (ulp - 1);
        sign ^= round_up << 63;
    }
    return count;
}

/* Divides the unsigned integer in limbs[0, count) by `divisor`, in place. Returns whether there is a remainder. */
static int divide_limbs(uint64_t *limbs, unsigned count, uint64_t divisor)
{
    uint64_t remainder = 0;
    for (unsigned i = count; i-- > 0;) {
        uint128 dividend = (uint128)remainder << 64 | limbs[i];
        limbs[i] = (uint64_t)(dividend / divisor);
        remainder = (uint64_t)(dividend % divisor);
    }
    return remainder != 0;
}

mr_status mr_sum_divide_units(const mr_sum *sum, uint64_t count, uint64_t unit, uint64_t *bits)
{
    int negative;
    uint64_t divisor;
    if (sum->anchor != MR_SUM_WIDE && __builtin_mul_overflow(count, unit, &divisor)) {
        /* The divisor exceeds 64 bits. Use a wide copy, which can be divided by each factor in turn. */
        uint64_t limbs[MR_SUM_LIMBS];
        mr_sum wide = *sum;
        mr_sum_widen(&wide, limbs);
        return mr_sum_divide_units(&wide, count, unit, bits);
    }
    if (sum->anchor == MR_SUM_WIDE) {
        uint64_t quotient[MR_SUM_LIMBS + 2] = {0}, *integer_part = quotient + 2; /* two extra limbs for the fraction */
        negative = limbs_magnitude(limbs_of(sum), integer_part);
        int sticky = divide_limbs(quotient, MR_SUM_LIMBS + 2, count);
        sticky |= divide_limbs(quotient, MR_SUM_LIMBS + 2, unit);
        unsigned words = MR_SUM_LIMBS + 2;
        while (words > 2 && !quotient[words - 1])
            words--;
        for (unsigned i = 0; i < words - 2; i++)
            sticky |= quotient[i] != 0;
        *bits = round_to_double((uint128)quotient[words - 1] << 64 | quotient[words - 2], (int)(words - 2) * 64 - 128,
                                sticky);
    } else {
        uint128 window = window_magnitude(sum);
        negative = (sum->high & MR_SUM_SIGN) != 0;
        unsigned shift = window ? 128 - bit_length(window) : 0;
        if (divisor == 1)
            *bits = round_to_double(window, (int)sum->anchor, 0);
        else /* shift left first, so that the quotient has at least 64 bits */
            *bits = round_to_double((window << shift) / divisor, (int)sum->anchor - (int)shift,
                                    (window << shift) % divisor != 0);
    }
    int too_large = *bits >= MR_SUM_INFINITY;
    *bits = (too_large ? MR_SUM_INFINITY : *bits) | (negative ? MR_SUM_SIGN : 0);
    return too_large ? MR_OVERFLOW : MR_OK;
}
