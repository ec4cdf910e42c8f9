/* Whole numbers of any size, times a power of two. Exact results are rounded from them, once.
 *
 * A number has its lowest bit set, so equal numbers have equal fields. All functions take time in proportion to the
 * bits between the lowest and the highest one, which are few unless the numbers are of very different sizes.
 */
#ifndef MR_BIG_H
#define MR_BIG_H

#include <stdint.h>

#define MR_BIG_LIMBS 144 /* the square of a sum of products (mr_products.h), and two more */

typedef struct {
    uint64_t limb[MR_BIG_LIMBS]; /* lowest first; the highest is not 0 */
    unsigned count;              /* 0: the number is 0 */
    int exponent;                /* the lowest bit stands for 2^exponent */
    int negative;
} mr_big;

/* Sets a number to `count` limbs in two's complement, lowest first, times 2^exponent. */
void mr_big_set(mr_big *big, const uint64_t *limbs, unsigned count, int exponent);

/* Sets a number to size * 2^exponent. */
void mr_big_set_word(mr_big *big, uint64_t size, int exponent);

/* Sets a number to a finite double, given as its bits. */
void mr_big_set_double(mr_big *big, uint64_t bits);

/* Write the results to `out`, which is neither operand. They must fit. */
void mr_big_multiply(mr_big *out, const mr_big *a, const mr_big *b);
void mr_big_subtract(mr_big *out, const mr_big *a, const mr_big *b);

/* Returns the bits of the double that is nearest to the size of p / q, or to its square root if `root` is set; ties to
 * even. q is not 0. The result is infinity if it is too large. */
uint64_t mr_big_nearest(const mr_big *p, const mr_big *q, int root);

#endif
