/* Sums of products, and what is rounded from them: added and taken away in any order, stored and read, of any bits. */
#include "driver.h"
#include "values/mr_decimal.h"
#include "aggregates/mr_moments.h"

typedef struct {
    mr_products sum;
    uint64_t *limbs; /* once it is wide */
} total;

static void add(total *total, mr_factor a, mr_factor b)
{
    if (mr_products_add(&total->sum, a, b) == MR_OK)
        return;
    CHECK(!total->limbs);
    total->limbs = fresh(MR_PRODUCTS_LIMBS * 8);
    mr_products_widen(&total->sum, total->limbs);
    CHECK(mr_products_add(&total->sum, a, b) == MR_OK);
}

/* Stores the sum in exactly as many bytes as it needs, and adds these to another one. */
static void move(total *from, total *to)
{
    uint8_t *most = fresh(MR_PRODUCTS_BYTES), *end = mr_products_put(&from->sum, most);
    uint8_t *stored = exact(most, (size_t)(end - most));
    uint64_t *limbs = fresh(MR_PRODUCTS_LIMBS * 8), *next = limbs;
    end = stored + (end - most);
    CHECK(mr_products_merge(0, stored, end, 0) == end && mr_products_merge(&to->sum, stored, end, &next) == end);
    for (const uint8_t *cut = stored; cut < end; cut++)
        CHECK(!mr_products_merge(0, stored, cut, 0));
    if (next > limbs)
        to->limbs = limbs;
    else
        free(limbs);
    free(stored);
    free(most);
}

static mr_factor draw(dice *dice, uint64_t lowest, unsigned spread)
{
    if (!spread)
        return mr_factor_of_int((int64_t)(roll(dice, UINT64_MAX) >> roll(dice, 64)));
    uint64_t exponent = lowest + roll(dice, spread);
    return mr_factor_of_double(roll(dice, (uint64_t)1 << 52) | exponent << 52 | roll(dice, 2) << 63);
}

/* Factors whose exponents spread over so many; 0: ints. */
static void check_products(dice *dice, size_t n, unsigned spread)
{
    uint64_t lowest = roll(dice, 0x800 - spread);
    mr_factor *factors = fresh((n + 1) * sizeof *factors);
    total parts[3] = {{{{0}, 0}, 0}, {{{0}, 0}, 0}, {{{0}, 0}, 0}};
    for (size_t i = 0; i <= n; i++)
        factors[i] = draw(dice, lowest, spread);
    for (size_t i = 0; i < n; i++)
        add(&parts[roll(dice, 3)], factors[i], factors[i + 1]);
    for (size_t i = n; i-- > 0;) {
        mr_factor opposite = factors[i];
        opposite.negative = !opposite.negative;
        add(&parts[roll(dice, 3)], opposite, factors[i + 1]);
    }
    move(&parts[0], &parts[1]);
    move(&parts[1], &parts[2]);
    mr_big rest;
    mr_products_get(&parts[2].sum, &rest);
    CHECK(!rest.count);
    for (int part = 0; part < 3; part++)
        free(parts[part].limbs);
    free(factors);
}

/* Any bits may stand in a run file. Their moments mean nothing, but computing them touches no other memory. */
static void check_any_states(dice *dice)
{
    uint64_t *limbs = fresh(3 * MR_PRODUCTS_LIMBS * 8), *sums = fresh(2 * MR_SUM_LIMBS * 8), bits;
    for (int round = 0; round < 3000; round++) {
        mr_products xx[3];
        mr_sum x[2];
        for (size_t i = 0; i < 3 * MR_PRODUCTS_LIMBS; i++)
            limbs[i] = roll(dice, 3) ? roll(dice, UINT64_MAX) : roll(dice, 2) ? UINT64_MAX : 0;
        for (size_t i = 0; i < 2 * MR_SUM_LIMBS; i++)
            sums[i] = roll(dice, 3) ? roll(dice, UINT64_MAX) : 0;
        for (int i = 0; i < 3; i++) {
            memcpy(&xx[i], limbs + i * MR_PRODUCTS_LIMBS, sizeof xx[i]);
            xx[i].anchor %= 4096;
            if (round % 2)
                xx[i] = (mr_products){{(uint64_t)(uintptr_t)(limbs + i * MR_PRODUCTS_LIMBS)}, MR_PRODUCTS_WIDE};
        }
        for (int i = 0; i < 2; i++) {
            x[i] = (mr_sum){sums[i], sums[i + 2], (uint32_t)roll(dice, MR_SUM_ANCHOR_MAX + 1), 0};
            if (round % 3 == 0)
                x[i] = (mr_sum){(uint64_t)(uintptr_t)(sums + i * MR_SUM_LIMBS), 0, MR_SUM_WIDE, 0};
        }
        uint64_t n = 2 + roll(dice, UINT64_MAX - 2) % ((uint64_t)1 << roll(dice, 64));
        mr_moments_variance(n, &x[0], &xx[0], round % 5 ? 1 : mr_decimal_units[18], round & 1, &bits);
        mr_moments_correlation(n, &x[0], &x[1], &xx[0], &xx[1], &xx[2], &bits);
    }
    free(limbs);
    free(sums);
}

void check_moments(void)
{
    dice dice = {29};
    static const unsigned spreads[] = {0, 1, 20, 70, 75, 80, 300, 0x7FF};
    for (size_t i = 0; i < sizeof spreads / sizeof *spreads; i++)
        for (size_t n = 0; n < 100; n++)
            check_products(&dice, n, spreads[i]);
    check_any_states(&dice);
}
