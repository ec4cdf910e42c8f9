#include "groupby/mr_top_bound.h"

#include "values/mr_ordered.h"

/* Writes for some rows whether their value is less than that of the bound (-1), equal (0) or greater (1). */
static void compare(const mr_top_bound *bound, const mr_column *column, const uint32_t *rows, size_t count,
                    int8_t *restrict orders)
{
    const uint64_t *numbers = column->numbers;
    if (bound->is_null) {
        memset(orders, 1, count);
    } else if (mr_type_is_text(column->type)) {
        const mr_string last = bound->text;
        for (size_t i = 0; i < count; i++) {
            const mr_string text = column->strings[rows[i]];
            int order = text.size && last.size ? mr_bytes_compare(text.at, text.size, last.at, last.size)
                                               : (text.size > 0) - (last.size > 0);
            orders[i] = (int8_t)((order > 0) - (order < 0));
        }
    } else if (column->type == MR_TYPE_FLOAT) {
        const uint64_t last = mr_ordered_of_float(bound->number);
        for (size_t i = 0; i < count; i++) {
            uint64_t value = mr_ordered_of_float(numbers[rows[i]]);
            orders[i] = (int8_t)((value > last) - (value < last));
        }
    } else {
        const int64_t last = (int64_t)bound->number;
        for (size_t i = 0; i < count; i++)
            orders[i] = (int8_t)(((int64_t)numbers[rows[i]] > last) - ((int64_t)numbers[rows[i]] < last));
    }
    for (size_t i = 0; column->nulls && i < count; i++)
        if (column->null[rows[i]])
            orders[i] = bound->is_null ? 0 : -1;
}

/* Whether the first column alone puts all rows behind the bound, as it does for nearly every batch after the first
 * few. */
static int are_all_behind(const mr_top_bound *bound, const mr_column *column, size_t rows)
{
    if (bound->is_null || column->nulls || column->type == MR_TYPE_FLOAT || mr_type_is_text(column->type))
        return 0;
    const uint64_t flip = bound->descends ? UINT64_MAX : 0, last = bound->number ^ flip;
    uint64_t are_behind = UINT64_MAX; /* in the sign; baseline x86-64 has no vector comparison of 64 bits */
    for (size_t i = 0; i < rows; i++) {
        uint64_t value = column->numbers[i] ^ flip, difference = last - value;
        are_behind &= difference ^ ((last ^ value) & (difference ^ last));
    }
    return (int)(are_behind >> 63);
}

size_t mr_top_bound_select(const mr_top_bound *bound, uint32_t count, int keeps_ties, const mr_column *columns,
                           size_t rows, uint32_t *selection)
{
    uint32_t tied[MR_BATCH];
    int8_t orders[MR_BATCH];
    uint8_t passes[MR_BATCH] = {0};
    size_t ties = rows, kept = 0;
    if (count && are_all_behind(bound, &columns[bound->column], rows))
        return 0;
    for (uint32_t row = 0; row < rows; row++)
        tied[row] = row;
    for (uint32_t k = 0; k < count && ties; k++) {
        const int8_t before = bound[k].descends ? 1 : -1;
        const size_t compared = ties;
        compare(&bound[k], &columns[bound[k].column], tied, compared, orders);
        ties = 0;
        for (size_t i = 0; i < compared; i++) {
            const uint32_t row = tied[i];
            passes[row] = orders[i] == before;
            tied[ties] = row;
            ties += !orders[i];
        }
    }
    for (size_t i = 0; keeps_ties && i < ties; i++)
        passes[tied[i]] = 1;
    for (uint32_t row = 0; row < rows; row++) {
        selection[kept] = row;
        kept += passes[row];
    }
    return kept;
}
