#include "aggregates/mr_moments.h"

#define EXPONENT_BIAS 1074 /* the lowest bit of a wide mr_sum is 2^-1074 */

/* Converts an exact sum to a big number. The sum is stored either in 128 inline bits or, if it is wide, in an array of
 * limbs. */
static void sum_to_big(const mr_sum *sum, mr_big *big)
{
    const uint64_t window[2] = {sum->low, sum->high};
    if (sum->anchor == MR_SUM_WIDE)
        mr_big_set(big, (const uint64_t *)(uintptr_t)sum->low, MR_SUM_LIMBS, -EXPONENT_BIAS);
    else
        mr_big_set(big, window, 2, (int)sum->anchor - EXPONENT_BIAS);
}

/* Sets `out` to n * sum(x * y) - sum(x) * sum(y), which is n^2 times the population covariance. */
static void scaled_covariance(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xy, mr_big *out)
{
    mr_big a, b, n_times_xy, x_times_y;
    mr_products_get(xy, &a);
    mr_big_set_word(&b, n, 0);
    mr_big_multiply(&n_times_xy, &a, &b);
    sum_to_big(x, &a);
    sum_to_big(y, &b);
    mr_big_multiply(&x_times_y, &a, &b);
    mr_big_subtract(out, &n_times_xy, &x_times_y);
}

void mr_moments_variance(uint64_t n, const mr_sum *x, const mr_products *xx, uint64_t unit, int deviation,
                         uint64_t *bits)
{
    mr_big numerator, factor, denominator[2];
    const uint64_t factors[] = {n - 1, unit, unit};
    scaled_covariance(n, x, x, xx, &numerator);
    /* Compute n * (n - 1) * unit^2, alternating between two buffers because a product cannot alias its operand. */
    mr_big_set_word(&denominator[1], n, 0);
    for (int i = 0; i < 3; i++) {
        mr_big_set_word(&factor, factors[i], 0);
        mr_big_multiply(&denominator[i % 2], &denominator[(i + 1) % 2], &factor);
    }
    *bits = mr_big_nearest(&numerator, &denominator[0], deviation);
}

int mr_moments_correlation(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xx, const mr_products *yy,
                           const mr_products *xy, uint64_t *bits)
{
    mr_big moment, y_moment, denominator, numerator;
    /* Compute the squared correlation as an exact fraction, round its square root, then restore the sign. */
    scaled_covariance(n, x, x, xx, &moment);
    scaled_covariance(n, y, y, yy, &y_moment);
    mr_big_multiply(&denominator, &moment, &y_moment);
    if (!denominator.count)
        return 0;
    scaled_covariance(n, x, y, xy, &moment);
    mr_big_multiply(&numerator, &moment, &moment);
    *bits = mr_big_nearest(&numerator, &denominator, 1);
    if (moment.count && moment.negative)
        *bits |= MR_SUM_SIGN;
    return 1;
}
