/* Exact sums: what is added and taken away in any order and grouping leaves nothing, in a window and in limbs. */
#include "driver.h"
#include "aggregates/mr_sum.h"

typedef struct {
    mr_sum sum;
    uint64_t *limbs; /* once it is wide */
} total;

static void widen(total *total)
{
    total->limbs = fresh(MR_SUM_LIMBS * 8);
    mr_sum_widen(&total->sum, total->limbs);
}

static void add(total *total, uint64_t bits)
{
    if (mr_sum_add(&total->sum, bits) == MR_OK)
        return;
    CHECK(!total->limbs);
    widen(total);
    CHECK(mr_sum_add(&total->sum, bits) == MR_OK);
}

static void merge(total *total, const mr_sum *other)
{
    if (mr_sum_merge(&total->sum, other) == MR_OK)
        return;
    CHECK(!total->limbs);
    widen(total);
    CHECK(mr_sum_merge(&total->sum, other) == MR_OK);
}

/* Finite doubles whose exponents spread over so many: all fit into a window, some, or few. */
static void check_doubles(dice *dice, size_t n, unsigned spread)
{
    uint64_t *values = fresh(n * 8), bits, lowest = roll(dice, 0x7FF - spread);
    total parts[3] = {{{0}, 0}, {{0}, 0}, {{0}, 0}};
    for (size_t i = 0; i < n; i++) {
        values[i] = roll(dice, (uint64_t)1 << 52) | (lowest + roll(dice, spread)) << 52 | roll(dice, 2) << 63;
        add(&parts[roll(dice, 3)], values[i]);
    }
    for (size_t i = n; i-- > 0;)
        add(&parts[roll(dice, 3)], values[i] ^ MR_SUM_SIGN);
    for (int part = 0; part < 3; part++) {
        mr_status status = mr_sum_divide(&parts[part].sum, 1 + roll(dice, 1000), &bits);
        CHECK(status == MR_OK || status == MR_OVERFLOW);
    }
    merge(&parts[2], &parts[0].sum);
    merge(&parts[1], &parts[2].sum);
    CHECK(!mr_sum_take(&parts[1].sum, &bits));
    for (int part = 0; part < 3; part++)
        free(parts[part].limbs);
    free(values);
}

/* Sums of any bits are rounded and taken apart without a shift or index out of range. */
static void check_any_states(dice *dice)
{
    uint64_t *limbs = fresh(MR_SUM_LIMBS * 8), bits;
    for (int round = 0; round < 6000; round++) {
        mr_sum sum = {0, 0, (uint32_t)roll(dice, MR_SUM_ANCHOR_MAX + 1), 0};
        sum.low = roll(dice, 3) ? roll(dice, UINT64_MAX) : 0;
        sum.high = roll(dice, 3) ? roll(dice, UINT64_MAX) : roll(dice, 2) ? UINT64_MAX : MR_SUM_SIGN;
        if (round % 2) {
            size_t zeros = roll(dice, MR_SUM_LIMBS + 1);
            mr_sum_widen(&sum, limbs);
            for (size_t i = 0; i < MR_SUM_LIMBS; i++)
                limbs[i] = i < zeros ? 0 : roll(dice, 3) ? roll(dice, UINT64_MAX) : roll(dice, 2) ? UINT64_MAX : 0;
        }
        mr_sum_divide(&sum, 1, &bits);
        mr_sum_divide(&sum, 1 + roll(dice, UINT64_MAX - 1), &bits);
        mr_sum_add_integer(&sum, (int64_t)roll(dice, UINT64_MAX));
        for (int i = 0; i < 50 && mr_sum_take(&sum, &bits); i++)
            CHECK((bits & ~MR_SUM_SIGN) < MR_SUM_INFINITY);
    }
    free(limbs);
}

void check_sum(void)
{
    dice dice = {12};
    static const unsigned spreads[] = {1, 20, 73, 74, 75, 76, 300, 0x7FE};
    for (size_t i = 0; i < sizeof spreads / sizeof *spreads; i++)
        for (size_t n = 0; n < 200; n++)
            check_doubles(&dice, n, spreads[i]);
    check_any_states(&dice);
}
