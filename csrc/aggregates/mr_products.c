#include "aggregates/mr_products.h"

#include <string.h>

#include "shuffle/mr_record.h"

typedef unsigned __int128 uint128;

#define UNIT 2148       /* the lowest bit of a wide sum is 2^-2148 */
#define WINDOW_BITS 254 /* of the size of a window, so that one more addition always fits */
#define HEADROOM 64     /* free bits above the values in a new window */
#define SPREAD 63       /* free bits below them, if there is room */

static unsigned length_of(uint128 size) /* in bits */
{
    uint64_t high = (uint64_t)(size >> 64), low = (uint64_t)size;
    return high ? 128 - (unsigned)__builtin_clzll(high) : low ? 64 - (unsigned)__builtin_clzll(low) : 0;
}

static unsigned zeros_below(uint128 size) /* `size` is not 0 */
{
    uint64_t high = (uint64_t)(size >> 64), low = (uint64_t)size;
    return low ? (unsigned)__builtin_ctzll(low) : 64 + (unsigned)__builtin_ctzll(high);
}

/* Adds size * 2^at to `count` limbs, or subtracts it. */
static void add_to_limbs(uint64_t *limbs, unsigned count, uint128 size, uint64_t at, int negative)
{
    unsigned by = at % 64;
    uint128 shifted = size << by;
    uint64_t words[3] = {(uint64_t)shifted, (uint64_t)(shifted >> 64), by ? (uint64_t)(size >> 64) >> (64 - by) : 0};
    uint64_t carry = 0;
    for (unsigned i = (unsigned)(at / 64), n = 0; i < count && (n < 3 || carry); i++, n++) {
        uint128 word = (uint128)(n < 3 ? words[n] : 0) + carry;
        uint128 sum = negative ? limbs[i] - word : limbs[i] + word;
        limbs[i] = (uint64_t)sum;
        carry = (uint64_t)(sum >> 64) & 1;
    }
}

/* Adds a number to limbs whose lowest bit is 2^first. */
static void add_big(uint64_t *limbs, unsigned count, const mr_big *big, int first)
{
    for (unsigned i = 0; i < big->count; i++)
        add_to_limbs(limbs, count, big->limb[i], (uint64_t)(big->exponent - first) + 64 * i, big->negative);
}

void mr_products_get(const mr_products *sum, mr_big *big)
{
    if (sum->anchor == MR_PRODUCTS_WIDE)
        mr_big_set(big, (const uint64_t *)(uintptr_t)sum->window[0], MR_PRODUCTS_LIMBS, -UNIT);
    else
        mr_big_set(big, sum->window, 4, (int)sum->anchor - UNIT);
}

mr_status mr_products_add_any(mr_products *sum, uint128 size, uint64_t at, int negative)
{
    mr_big window;
    if (!size)
        return MR_OK;
    if (sum->anchor == MR_PRODUCTS_WIDE) {
        add_to_limbs((uint64_t *)(uintptr_t)sum->window[0], MR_PRODUCTS_LIMBS, size, at, negative);
        return MR_OK;
    }
    uint64_t lowest = at + zeros_below(size), end = at + length_of(size);
    mr_products_get(sum, &window);
    if (window.count) {
        uint64_t first = (uint64_t)(window.exponent + UNIT);
        uint64_t last = first + 64 * window.count - (uint64_t)__builtin_clzll(window.limb[window.count - 1]);
        lowest = first < lowest ? first : lowest;
        end = (last > end ? last : end) + 1; /* the sum may be one bit longer */
    }
    uint64_t anchor = end > WINDOW_BITS - HEADROOM ? end - (WINDOW_BITS - HEADROOM) : 0;
    if (at > SPREAD && anchor < at - SPREAD) /* mr_products_add() is fast for products of about this size */
        anchor = at - SPREAD;
    anchor = anchor < lowest ? anchor : lowest;
    if (end > anchor + WINDOW_BITS)
        return MR_NEED_ROOM;
    memset(sum->window, 0, sizeof sum->window);
    sum->anchor = anchor;
    add_big(sum->window, 4, &window, (int)anchor - UNIT);
    /* A shift to the right drops only zeros, because no set bit is below `lowest`. */
    add_to_limbs(sum->window, 4, at < anchor ? size >> (anchor - at) : size, at < anchor ? 0 : at - anchor, negative);
    return MR_OK;
}

void mr_products_widen(mr_products *sum, uint64_t *limbs)
{
    mr_big window;
    mr_products_get(sum, &window);
    memset(limbs, 0, MR_PRODUCTS_LIMBS * sizeof *limbs);
    add_big(limbs, MR_PRODUCTS_LIMBS, &window, -UNIT);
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
    out = mr_varint_put(out, (uint64_t)(big.exponent + UNIT));
    for (unsigned i = 0; i < bytes; i++)
        *out++ = (uint8_t)(big.limb[i / 8] >> i % 8 * 8);
    return out;
}

const uint8_t *mr_products_merge(mr_products *sum, const uint8_t *at, const uint8_t *end, uint64_t **limbs)
{
    uint64_t head, first = 0;
    at = mr_varint_get(at, end, &head);
    if (!at || !head)
        return at;
    at = mr_varint_get(at, end, &first);
    uint64_t bytes = head >> 1;
    if (!at || bytes > (uint64_t)(end - at) || first > 64 * MR_PRODUCTS_LIMBS ||
        8 * bytes > 64 * MR_PRODUCTS_LIMBS - first)
        return 0;
    for (uint64_t i = 0; sum && i < bytes; i += 8) {
        uint64_t word = 0;
        for (uint64_t j = i; j < bytes && j < i + 8; j++)
            word |= (uint64_t)at[j] << (j - i) * 8;
        if (mr_products_add_any(sum, word, first + 8 * i, head & 1) == MR_OK)
            continue;
        mr_products_widen(sum, *limbs);
        *limbs += MR_PRODUCTS_LIMBS;
        mr_products_add_any(sum, word, first + 8 * i, head & 1);
    }
    return at + bytes;
}
