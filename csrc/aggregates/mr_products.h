/* Exact sums of products of two numbers, from which variances and correlations are computed (mr_moments.h).
 *
 * This is mr_sum.h for products. The product of two doubles is a whole number of units of 2^-2148 and has 106 bits, so
 * the window has 256 bits, and a wide sum 68 words. The product of two ints has 126 bits, and their sums always fit
 * into the window.
 *
 * Infinities and NaN are left out, because the sum of the numbers themselves knows of them.
 *
 * A sum is stored as its size without the zeros below its lowest bit, so equal sums are stored as equal bytes:
 *
 *   products := LEB128 of (bytes << 1 | whether it is negative), LEB128 of the lowest bit's index, bytes   | 00
 */
#ifndef MR_PRODUCTS_H
#define MR_PRODUCTS_H

#include <stdint.h>

#include "aggregates/mr_big.h"
#include "base/mr_status.h"

#define MR_PRODUCTS_WORDS 5
#define MR_PRODUCTS_LIMBS 68
#define MR_PRODUCTS_BYTES (MR_PRODUCTS_LIMBS * 8 + 4) /* most bytes of a stored sum */

/* MR_PRODUCTS_WORDS words. If all are zero, it is the empty sum. */
typedef struct {
    uint64_t window[4]; /* in two's complement, lowest first; in a wide sum, the first is the address of its limbs */
    uint64_t anchor;    /* the window counts in units of 2^(anchor - 2148) */
} mr_products;

#define MR_PRODUCTS_ONE 2148                 /* the anchor of a window that counts in units of 1 */
#define MR_PRODUCTS_WIDE ((uint64_t)1 << 32) /* takes the place of the anchor */

/* A number to multiply: size * 2^(at - 1074). */
typedef struct {
    uint64_t size;
    unsigned at;
    int negative;
} mr_factor;

static inline mr_factor mr_factor_of_int(int64_t number)
{
    return (mr_factor){number < 0 ? 0 - (uint64_t)number : (uint64_t)number, 1074, number < 0};
}

/* Returns 0 for infinities and NaN. */
static inline mr_factor mr_factor_of_double(uint64_t bits)
{
    uint64_t exponent = bits >> 52 & 0x7FF, fraction = bits & (((uint64_t)1 << 52) - 1);
    uint64_t size = exponent == 0x7FF ? 0 : exponent ? fraction | (uint64_t)1 << 52 : fraction;
    return (mr_factor){size, (unsigned)(exponent ? exponent - 1 : 0), (int)(bits >> 63)};
}

/* Adds size * 2^(at - 2148). MR_NEED_ROOM: call mr_products_widen, then try again. */
mr_status mr_products_add_any(mr_products *sum, unsigned __int128 size, uint64_t at, int negative);

/* Adds a product. MR_NEED_ROOM as above. */
static inline mr_status mr_products_add(mr_products *sum, mr_factor a, mr_factor b)
{
    unsigned __int128 size = (unsigned __int128)a.size * b.size;
    uint64_t at = (uint64_t)a.at + b.at, shift = at - sum->anchor;
    int negative = a.negative != b.negative;
    /* As long as the two highest bits of the window are equal, a number of 254 bits can be added to it. */
    if (shift > 126 || (sum->window[3] + ((uint64_t)1 << 62)) >> 63)
        return mr_products_add_any(sum, size, at, negative);
    unsigned __int128 low = (unsigned __int128)sum->window[1] << 64 | sum->window[0];
    unsigned __int128 high = (unsigned __int128)sum->window[3] << 64 | sum->window[2];
    unsigned __int128 more = size << shift, above = shift ? size >> (128 - shift) : 0;
    if (negative) {
        high -= above + (low < more);
        low -= more;
    } else {
        low += more;
        high += above + (low < more);
    }
    sum->window[0] = (uint64_t)low;
    sum->window[1] = (uint64_t)(low >> 64);
    sum->window[2] = (uint64_t)high;
    sum->window[3] = (uint64_t)(high >> 64);
    return MR_OK;
}

/* Adds a product of two ints. It is fast if all others in the sum are such, too. MR_NEED_ROOM as above. */
static inline mr_status mr_products_add_ints(mr_products *sum, int64_t a, int64_t b)
{
    __int128 size = (__int128)a * b;
    if (!sum->anchor && !(sum->window[0] | sum->window[1] | sum->window[2] | sum->window[3]))
        sum->anchor = MR_PRODUCTS_ONE;
    if (sum->anchor != MR_PRODUCTS_ONE)
        return mr_products_add(sum, mr_factor_of_int(a), mr_factor_of_int(b));
    unsigned __int128 low = (unsigned __int128)sum->window[1] << 64 | sum->window[0];
    unsigned __int128 high = (unsigned __int128)sum->window[3] << 64 | sum->window[2];
    low += (unsigned __int128)size;
    high += (unsigned __int128)(size >> 127) + (low < (unsigned __int128)size); /* the sign, and the carry */
    sum->window[0] = (uint64_t)low;
    sum->window[1] = (uint64_t)(low >> 64);
    sum->window[2] = (uint64_t)high;
    sum->window[3] = (uint64_t)(high >> 64);
    return MR_OK;
}

/* Makes the sum wide. It uses the MR_PRODUCTS_LIMBS words until it is thrown away. */
void mr_products_widen(mr_products *sum, uint64_t *limbs);

/* Sets a number to the sum. */
void mr_products_get(const mr_products *sum, mr_big *big);

/* Writes the sum in its stored form. Returns the byte after it. */
uint8_t *mr_products_put(const mr_products *sum, uint8_t *out);

/* Adds a stored sum; without `sum` it only skips it. Returns the byte after it, or NULL if the bytes are corrupt. If
 * the sum has to become wide, it takes MR_PRODUCTS_LIMBS words from *limbs and advances that. */
const uint8_t *mr_products_merge(mr_products *sum, const uint8_t *at, const uint8_t *end, uint64_t **limbs);

#endif
