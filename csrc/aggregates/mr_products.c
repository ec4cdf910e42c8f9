#include "aggregates/mr_products.h"

#include <string.h>

#include "shuffle/mr_record.h"

typedef unsigned __int128 uint128;

#define EXPONENT_BIAS 2148 /* the lowest bit of a wide sum is 2^-2148 */
#define WINDOW_BITS 254    /* maximum bits of a window's magnitude, so that one more addition always fits */
#define HEADROOM 64        /* free bits above the values in a new window */
#define SPARE_LOW_BITS 63  /* free bits below those values, if space allows */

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

/* Adds magnitude * 2^exponent to the two's complement integer in limbs[0, count), or subtracts it if `negative`. */
static void add_to_limbs(uint64_t *limbs, unsigned count, uint128 magnitude, uint64_t exponent, int negative)
{
    unsigned shift = exponent % 64;
    uint128 shifted = magnitude << shift;
    uint64_t words[3] = {(uint64_t)shifted, (uint64_t)(shifted >> 64),
                         shift ? (uint64_t)(magnitude >> 64) >> (64 - shift) : 0};
    uint64_t carry = 0;
    for (unsigned i = (unsigned)(exponent / 64), n = 0; i < count && (n < 3 || carry); i++, n++) {
        uint128 word = (uint128)(n < 3 ? words[n] : 0) + carry;
        uint128 sum = negative ? limbs[i] - word : limbs[i] + word;
        limbs[i] = (uint64_t)sum;
        carry = (uint64_t)(sum >> 64) & 1;
    }
}

/* Adds `big` to the fixed-point number in limbs[0, count), whose lowest bit has the weight 2^base_exponent. */
static void add_big(uint64_t *limbs, unsigned count, const mr_big *big, int base_exponent)
{
    for (unsigned i = 0; i < big->count; i++)
        add_to_limbs(limbs, count, big->limb[i], (uint64_t)(big->exponent - base_exponent) + 64 * i, big->negative);
}

void mr_products_get(const mr_products *sum, mr_big *big)
{
    if (sum->anchor == MR_PRODUCTS_WIDE)
        mr_big_set(big, (const uint64_t *)(uintptr_t)sum->window[0], MR_PRODUCTS_LIMBS, -EXPONENT_BIAS);
    else
        mr_big_set(big, sum->window, 4, (int)sum->anchor - EXPONENT_BIAS);
}

mr_status mr_products_add_any(mr_products *sum, uint128 magnitude, uint64_t exponent, int negative)
{
    mr_big window;
    if (!magnitude)
        return MR_OK;
    if (sum->anchor == MR_PRODUCTS_WIDE) {
        add_to_limbs((uint64_t *)(uintptr_t)sum->window[0], MR_PRODUCTS_LIMBS, magnitude, exponent, negative);
        return MR_OK;
    }
    /* Find the range of bits [lowest, end) that the result may occupy. */
    uint64_t lowest = exponent + trailing_zeros(magnitude), end = exponent + bit_length(magnitude);
    mr_products_get(sum, &window);
    if (window.count) {
        uint64_t window_lowest = (uint64_t)(window.exponent + EXPONENT_BIAS);
        uint64_t window_end =
            window_lowest + 64 * window.count - (uint64_t)__builtin_clzll(window.limb[window.count - 1]);
        lowest = window_lowest < lowest ? window_lowest : lowest;
        end = (window_end > end ? window_end : end) + 1; /* the sum may be one bit longer */
    }
    /* Choose a new anchor that leaves headroom above this range but cuts off no set bit. */
    uint64_t anchor = end > WINDOW_BITS - HEADROOM ? end - (WINDOW_BITS - HEADROOM) : 0;
    /* Keeps similar products on the fast path of mr_products_add(). */
    if (exponent > SPARE_LOW_BITS && anchor < exponent - SPARE_LOW_BITS)
        anchor = exponent - SPARE_LOW_BITS;
    anchor = anchor < lowest ? anchor : lowest;
    if (end > anchor + WINDOW_BITS)
        return MR_NEED_ROOM;
    /* Rebuild the window at the new anchor. */
    memset(sum->window, 0, sizeof sum->window);
    sum->anchor = anchor;
    add_big(sum->window, 4, &window, (int)anchor - EXPONENT_BIAS);
    /* A shift to the right drops only zeros, because no set bit is below `lowest`. */
    add_to_limbs(sum->window, 4, exponent < anchor ? magnitude >> (anchor - exponent) : magnitude,
                 exponent < anchor ? 0 : exponent - anchor, negative);
    return MR_OK;
}

void mr_products_widen(mr_products *sum, uint64_t *limbs)
{
    mr_big window;
    mr_products_get(sum, &window);
    memset(limbs, 0, MR_PRODUCTS_LIMBS * sizeof *limbs);
    add_big(limbs, MR_PRODUCTS_LIMBS, &window, -EXPONENT_BIAS);
    memset(sum, 0, sizeof *sum);
    sum->window[0] = (uint64_t)(uintptr_t)limbs;
    sum->anchor = MR_PRODUCTS_WIDE;
}

uint8_t *mr_products_put(const mr_products *sum, uint8_t *out)
{
    mr_big big;
    mr_products_get(sum, &big);
    if (!big.count) {
        *out = 0;
        return out + 1;
    }
    unsigned bytes = 8 * big.count - (unsigned)__builtin_clzll(big.limb[big.count - 1]) / 8;
    out = mr_varint_put(out, (uint64_t)bytes << 1 | (uint64_t)big.negative);
    out = mr_varint_put(out, (uint64_t)(big.exponent + EXPONENT_BIAS));
    for (unsigned i = 0; i < bytes; i++)
        *out++ = (uint8_t)(big.limb[i / 8] >> i % 8 * 8);
    return out;
}

const uint8_t *mr_products_merge(mr_products *sum, const uint8_t *cursor, const uint8_t *end, uint64_t **limbs)
{
    uint64_t header, lowest_bit = 0;
    cursor = mr_varint_get(cursor, end, &header);
    if (!cursor || !header)
        return cursor;
    cursor = mr_varint_get(cursor, end, &lowest_bit);
    uint64_t bytes = header >> 1;
    if (!cursor || bytes > (uint64_t)(end - cursor) || lowest_bit > 64 * MR_PRODUCTS_LIMBS ||
        8 * bytes > 64 * MR_PRODUCTS_LIMBS - lowest_bit)
        return 0;
    /* Add the magnitude 64 bits at a time. */
    for (uint64_t i = 0; sum && i < bytes; i += 8) {
        uint64_t word = 0;
        for (uint64_t j = i; j < bytes && j < i + 8; j++)
            word |= (uint64_t)cursor[j] << (j - i) * 8;
        if (mr_products_add_any(sum, word, lowest_bit + 8 * i, header & 1) == MR_OK)
            continue;
        mr_products_widen(sum, *limbs);
        *limbs += MR_PRODUCTS_LIMBS;
        mr_products_add_any(sum, word, lowest_bit + 8 * i, header & 1);
    }
    return cursor + bytes;
}
