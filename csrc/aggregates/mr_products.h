/* Exact sums of products of two numbers, from which variances and correlations are computed (mr_moments.h).
 *
 * The design follows mr_sum.h: a sum starts as a small fixed-point *window* with a movable exponent (the *anchor*), and
 * becomes *wide*, covering the whole range, if the window is too small. The product of two doubles is a multiple of
 * 2^-2148 with 106 significant bits, so the window has 256 bits and a wide sum has 68 words. The product of two ints
 * has 126 bits, and sums of such products always fit in the window.
 *
 * Infinities and NaN are ignored, because the plain sum of the same values records them.
 *
 * A sum is encoded as its magnitude without trailing zero bits, so equal sums have equal encodings:
 *
 *   products := LEB128 of (byte count << 1 | is negative), LEB128 of the lowest set bit's index, magnitude bytes
 *             | 00    if the sum is 0
 */
#ifndef MR_PRODUCTS_H
#define MR_PRODUCTS_H

#include <stdint.h>

#include "aggregates/mr_big.h"
#include "base/mr_status.h"

#define MR_PRODUCTS_WORDS 5
#define MR_PRODUCTS_LIMBS 68
#define MR_PRODUCTS_BYTES (MR_PRODUCTS_LIMBS * 8 + 4) /* maximum size of an encoded sum */

/* An exact sum of products, MR_PRODUCTS_WORDS words long. All zeros is the empty sum. */
typedef struct {
    uint64_t window[4]; /* two's complement, lowest word first; in a wide sum, window[0] points to the limbs */
    uint64_t anchor;    /* the window counts in units of 2^(anchor - 2148) */
} mr_products;

#define MR_PRODUCTS_ONE 2148                 /* the anchor of a window that counts in units of 1 */
#define MR_PRODUCTS_WIDE ((uint64_t)1 << 32) /* the anchor value that marks a wide sum */

/* One factor of a product, as sign and magnitude. The magnitude is size * 2^(at - 1074). */
typedef struct {
    uint64_t size;
    unsigned at;
    int negative;
} mr_factor;

static inline mr_factor mr_factor_of_int(int64_t number)
{
    return (mr_factor){number < 0 ? 0 - (uint64_t)number : (uint64_t)number, 1074, number < 0};
}

/* Converts the bits of a double to a factor. Infinities and NaN become 0. */
static inline mr_factor mr_factor_of_double(uint64_t bits)
{
    uint64_t exponent = bits >> 52 & 0x7FF, fraction = bits & (((uint64_t)1 << 52) - 1);
    uint64_t significand = exponent ? fraction | (uint64_t)1 << 52 : fraction;
    uint64_t magnitude = exponent == 0x7FF ? 0 : significand;
    return (mr_factor){magnitude, (unsigned)(exponent ? exponent - 1 : 0), (int)(bits >> 63)};
}

/* Adds magnitude * 2^(exponent - 2148) to the sum, or subtracts it if `negative`. Rescales the window, the sum's
 * 256-bit fixed-point value, as needed. On MR_NEED_ROOM, call mr_products_widen() and retry. */
mr_status mr_products_add_any(mr_products *sum, unsigned __int128 magnitude, uint64_t exponent, int negative);

/* Adds a * b to an exact sum. On MR_NEED_ROOM, call mr_products_widen() and retry. */
static inline mr_status mr_products_add(mr_products *sum, mr_factor a, mr_factor b)
{
    unsigned __int128 magnitude = (unsigned __int128)a.size * b.size;
    uint64_t exponent = (uint64_t)a.at + b.at, shift = exponent - sum->anchor;
    int negative = a.negative != b.negative;
    /* The fast path needs the top two bits of the window to be equal: adding 254 bits then cannot overflow. */
    if (shift > 126 || (sum->window[3] + ((uint64_t)1 << 62)) >> 63)
        return mr_products_add_any(sum, magnitude, exponent, negative);
    unsigned __int128 low = (unsigned __int128)sum->window[1] << 64 | sum->window[0];
    unsigned __int128 high = (unsigned __int128)sum->window[3] << 64 | sum->window[2];
    unsigned __int128 addend_low = magnitude << shift, addend_high = shift ? magnitude >> (128 - shift) : 0;
    if (negative) {
        high -= addend_high + (low < addend_low);
        low -= addend_low;
    } else {
        low += addend_low;
        high += addend_high + (low < addend_low);
    }
    sum->window[0] = (uint64_t)low;
    sum->window[1] = (uint64_t)(low >> 64);
    sum->window[2] = (uint64_t)high;
    sum->window[3] = (uint64_t)(high >> 64);
    return MR_OK;
}

/* Adds the integer product a * b to an exact sum. This is fast if the sum contains only integer products. On
 * MR_NEED_ROOM, call mr_products_widen() and retry. */
static inline mr_status mr_products_add_ints(mr_products *sum, int64_t a, int64_t b)
{
    __int128 product = (__int128)a * b;
    if (!sum->anchor && !(sum->window[0] | sum->window[1] | sum->window[2] | sum->window[3]))
        sum->anchor = MR_PRODUCTS_ONE;
    if (sum->anchor != MR_PRODUCTS_ONE)
        return mr_products_add(sum, mr_factor_of_int(a), mr_factor_of_int(b));
    unsigned __int128 low = (unsigned __int128)sum->window[1] << 64 | sum->window[0];
    unsigned __int128 high = (unsigned __int128)sum->window[3] << 64 | sum->window[2];
    low += (unsigned __int128)product;
    high += (unsigned __int128)(product >> 127) + (low < (unsigned __int128)product); /* sign extension and carry */
    sum->window[0] = (uint64_t)low;
    sum->window[1] = (uint64_t)(low >> 64);
    sum->window[2] = (uint64_t)high;
    sum->window[3] = (uint64_t)(high >> 64);
    return MR_OK;
}

/* Converts the sum to a fixed-point number wide enough for any product of doubles. It is stored in `limbs`:
 * MR_PRODUCTS_LIMBS words that must outlive the sum. */
void mr_products_widen(mr_products *sum, uint64_t *limbs);

/* Converts the sum to a big number. */
void mr_products_get(const mr_products *sum, mr_big *big);

/* Encodes the sum at `out`. Returns the end of the output. */
uint8_t *mr_products_put(const mr_products *sum, uint8_t *out);

/* Adds the encoded sum at `cursor` to `sum`, or only skips it if `sum` is NULL. Returns a pointer past it, or NULL if
 * it is corrupt. If `sum` must be widened, takes MR_PRODUCTS_LIMBS words from *limbs and advances *limbs. */
const uint8_t *mr_products_merge(mr_products *sum, const uint8_t *cursor, const uint8_t *end, uint64_t **limbs);

#endif
