/* Variances and correlations from exact sums, each rounded once: the result is the double nearest to the exact one.
 *
 *   variance    = (n Sxx - Sx^2) / (n (n - 1))                     of a sample; the deviation is its square root
 *   correlation = (n Sxy - Sx Sy) / sqrt((n Sxx - Sx^2) (n Syy - Sy^2))
 *
 * In floating point, such differences lose most of their digits if the values are large and close to each other. Here
 * they are computed in whole numbers (mr_big.h).
 */
#ifndef MR_MOMENTS_H
#define MR_MOMENTS_H

#include "aggregates/mr_big.h"
#include "aggregates/mr_products.h"
#include "aggregates/mr_sum.h"

/* Writes the bits of the variance of n >= 2 values with this sum and sum of squares, or of the deviation. The values
 * are counted in `unit`ths. */
void mr_moments_variance(uint64_t n, const mr_sum *x, const mr_products *xx, uint64_t unit, int deviation,
                         uint64_t *bits);

/* Writes the bits of the correlation of n pairs. Returns 0 if there is none, because all x or all y are equal. */
int mr_moments_correlation(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xx, const mr_products *yy,
                           const mr_products *xy, uint64_t *bits);

#endif
