/* Big numbers of the form integer * 2^exponent. They hold exact intermediate results, so that only the final result is
 * rounded.
 *
 * The integer is stored as sign and magnitude. A nonzero magnitude is normalized to be odd, so equal numbers have equal
 * fields. The cost of an operation grows with the distance between the lowest and the highest set bit, which is small
 * unless the inputs differ widely in magnitude.
 */
#ifndef MR_BIG_H
#define MR_BIG_H

#include <stdint.h>

#define MR_BIG_LIMBS 144 /* enough for the square of a sum of products (mr_products.h), with limbs to spare */

typedef struct {
    uint64_t limb[MR_BIG_LIMBS]; /* the magnitude, least significant limb first; the top limb is not 0 */
    unsigned count;              /* limbs in use; 0 for the number 0 */
    int exponent;                /* the lowest bit has the weight 2^exponent */
    int negative;
} mr_big;

/* Sets `big` to the two's complement integer in limbs[0, count), least significant first, times 2^exponent. */
void mr_big_set(mr_big *big, const uint64_t *limbs, unsigned count, int exponent);

/* Sets `big` to magnitude * 2^exponent. */
void mr_big_set_word(mr_big *big, uint64_t magnitude, int exponent);

/* Sets `big` to the finite double with the given bit pattern. */
void mr_big_set_double(mr_big *big, uint64_t bits);

/* Compute a * b and a - b. `out` must not alias an operand, and the result must fit in MR_BIG_LIMBS limbs. */
void mr_big_multiply(mr_big *out, const mr_big *a, const mr_big *b);
void mr_big_subtract(mr_big *out, const mr_big *a, const mr_big *b);

/* Returns the bits of the double nearest to |p / q|, or to its square root if `take_sqrt` is set. Ties round to even,
 * and overflow gives infinity. q must not be 0. */
uint64_t mr_big_nearest(const mr_big *p, const mr_big *q, int take_sqrt);

#endif
