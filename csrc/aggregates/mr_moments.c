#include "aggregates/mr_moments.h"

#define UNIT 1074 /* the lowest bit of a wide mr_sum is 2^-1074 */

static void get_sum(const mr_sum *sum, mr_big *big)
{
    const uint64_t window[2] = {sum->low, sum->high};
    if (sum->anchor == MR_SUM_WIDE)
        mr_big_set(big, (const uint64_t *)(uintptr_t)sum->low, MR_SUM_LIMBS, -UNIT);
    else
        mr_big_set(big, window, 2, (int)sum->anchor - UNIT);
}

/* Sets `out` to n Sxy - Sx Sy. */
static void get_spread(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xy, mr_big *out)
{
    mr_big a, b, products, both;
    mr_products_get(xy, &a);
    mr_big_set_word(&b, n, 0);
    mr_big_multiply(&products, &a, &b);
    get_sum(x, &a);
    get_sum(y, &b);
    mr_big_multiply(&both, &a, &b);
    mr_big_subtract(out, &products, &both);
}

void mr_moments_variance(uint64_t n, const mr_sum *x, const mr_products *xx, uint64_t unit, int deviation,
                         uint64_t *bits)
{
    mr_big spread, factor, parts[2];
    const uint64_t factors[] = {n - 1, unit, unit};
    get_spread(n, x, x, xx, &spread);
    mr_big_set_word(&parts[1], n, 0);
    for (int i = 0; i < 3; i++) {
        mr_big_set_word(&factor, factors[i], 0);
        mr_big_multiply(&parts[i % 2], &parts[(i + 1) % 2], &factor);
    }
    *bits = mr_big_nearest(&spread, &parts[0], deviation);
}

int mr_moments_correlation(uint64_t n, const mr_sum *x, const mr_sum *y, const mr_products *xx, const mr_products *yy,
                           const mr_products *xy, uint64_t *bits)
{
    mr_big one, other, both, square;
    get_spread(n, x, x, xx, &one);
    get_spread(n, y, y, yy, &other);
    mr_big_multiply(&both, &one, &other);
    if (!both.count)
        return 0;
    get_spread(n, x, y, xy, &one);
    mr_big_multiply(&square, &one, &one);
    *bits = mr_big_nearest(&square, &both, 1);
    if (one.count && one.negative)
        *bits |= MR_SUM_SIGN;
    return 1;
}
