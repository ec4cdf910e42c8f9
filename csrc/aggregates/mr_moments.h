/* Correctly rounded variances and correlations, computed from exact sums.
 *
 *   variance    = (n Sxx - Sx^2) / (n (n - 1))      the sample variance; its root is the standard deviation
 *   correlation = (n Sxy - Sx Sy) / sqrt((n Sxx - Sx^2) (n Syy - Sy^2))
 *
 * In floating point, these differences suffer catastrophic cancellation if the values are large and close together.
 * Here they are computed exactly with big integers (mr_big.h).
 */
#ifndef MR_MOMENTS_H
#define MR_MOMENTS_H

#include "aggregates/mr_big.h"
#include "aggregates/mr_products.h"
#include "aggregates/mr_sum.h"

/* Computes the sample variance of n >= 2 values from their sum `x` and their sum of squares `xx`, or the standard
 * deviation if `deviation` is set. The values are scaled by `unit`, as decimals are. Writes the bits of the resulting
 * double to *bits. */
void mr_moments_variance(uint64_t n, const mr_sum *x, const mr_products *xx, uint64_t unit, int deviation,
                         uint64_t *bits);

/* Writes the correlation of n pairs to *bits, as the bits of a double, and returns 1. Returns 0 if it is undefined
 * because all x or all y are equal. */
int mr_moments_correlation(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xx, const mr_products *yy,
                           const mr_products *xy, uint64_t *bits);

#endif
