#include "groupby/mr_top_bound.h"

#include "values/mr_ordered.h"

/* Compares the listed rows with the bound in one column, and writes -1 (less), 0 (equal) or 1 (greater) for each. */
static void compare(const mr_top_bound *bound, const mr_column *column, const uint32_t *rows, size_t count,
                    int8_t *restrict orders)
{
    const uint64_t *numbers = column->numbers;
    if (bound->is_null) {
        memset(orders, 1, count);
    } else if (mr_type_is_text(column->type)) {
        const mr_string limit = bound->text;
        for (size_t i = 0; i < count; i++) {
            const mr_string text = column->strings[rows[i]];
            int order = text.size && limit.size ? mr_bytes_compare(text.at, text.size, limit.at, limit.size)
                                                : (text.size > 0) - (limit.size > 0);
            orders[i] = (int8_t)((order > 0) - (order < 0));
        }
    } else if (column->type == MR_TYPE_FLOAT) {
        const uint64_t limit = mr_ordered_of_float(bound->number);
        for (size_t i = 0; i < count; i++) {
            uint64_t value = mr_ordered_of_float(numbers[rows[i]]);
            orders[i] = (int8_t)((value > limit) - (value < limit));
        }
    } else {
        const int64_t limit = (int64_t)bound->number;
        for (size_t i = 0; i < count; i++)
            orders[i] = (int8_t)(((int64_t)numbers[rows[i]] > limit) - ((int64_t)numbers[rows[i]] < limit));
    }
    for (size_t i = 0; column->nulls && i < count; i++)
        if (column->null[rows[i]])
            orders[i] = bound->is_null ? 0 : -1;
}

/* Returns whether the first sort column alone puts all rows after the bound, as it does for nearly every batch after
 * the first few. Checks only ints without nulls, and returns 0 for any other column. */
static int all_sort_after_bound(const mr_top_bound *bound, const mr_column *column, size_t rows)
{
    if (bound->is_null || column->nulls || column->type == MR_TYPE_FLOAT || mr_type_is_text(column->type))
        return 0;
    const uint64_t flip = bound->descends ? UINT64_MAX : 0, limit = bound->number ^ flip;
    uint64_t all_after = UINT64_MAX; /* kept in the sign bit: baseline x86-64 has no 64-bit vector comparison */
    for (size_t i = 0; i < rows; i++) {
        uint64_t value = column->numbers[i] ^ flip, difference = limit - value;
        /* The sign of this expression is the signed comparison limit < value, corrected for overflow. */
        all_after &= difference ^ ((limit ^ value) & (difference ^ limit));
    }
    return (int)(all_after >> 63);
}

size_t mr_top_bound_select(const mr_top_bound *bound, uint32_t count, int keeps_ties, const mr_column *columns,
                           size_t rows, uint32_t *selection)
{
    uint32_t tied[MR_BATCH];
    int8_t orders[MR_BATCH];
    uint8_t passes[MR_BATCH] = {0};
    size_t ties = rows, selected = 0;
    if (count && all_sort_after_bound(bound, &columns[bound->column], rows))
        return 0;
    for (uint32_t row = 0; row < rows; row++)
        tied[row] = row;
    for (uint32_t k = 0; k < count && ties; k++) {
        const int8_t passing_order = bound[k].descends ? 1 : -1;
        const size_t candidates = ties;
        compare(&bound[k], &columns[bound[k].column], tied, candidates, orders);
        ties = 0;
        for (size_t i = 0; i < candidates; i++) {
            const uint32_t row = tied[i];
            passes[row] = orders[i] == passing_order;
            tied[ties] = row;
            ties += !orders[i];
        }
    }
    for (size_t i = 0; keeps_ties && i < ties; i++)
        passes[tied[i]] = 1;
    for (uint32_t row = 0; row < rows; row++) {
        selection[selected] = row;
        selected += passes[row];
    }
    return selected;
}
