/* Helpers for the null flags of a computed column. */
#ifndef MR_NULLS_H
#define MR_NULLS_H

#include <string.h>

#include "base/mr_column.h"

static inline int mr_is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

/* Sets the null flags of `out` to the union of the null flags of `a` and `b`. */
static inline void mr_nulls_join(mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    out->nulls = 0;
    if (!a->nulls && !b->nulls)
        return;
    const uint8_t *x = a->nulls ? a->null : b->null, *y = b->nulls ? b->null : x;
    uint8_t *to = out->null;
    uint32_t nulls = 0;
    for (size_t i = 0; i < rows; i++)
        nulls += to[i] = x[i] | y[i];
    out->nulls = nulls;
}

/* Marks one row as null. If it is the column's first null, initializes all `rows` flags first. */
static inline void mr_nulls_add(mr_column *out, size_t row, size_t rows)
{
    if (!out->nulls)
        memset(out->null, 0, rows);
    out->nulls += !out->null[row];
    out->null[row] = 1;
}

/* Sets the value of every null row to 0 or the empty string. The null flags are unchanged. */
static inline void mr_nulls_zero_values(mr_column *out, size_t rows)
{
    const uint8_t *null = out->null;
    if (out->nulls && mr_type_is_text(out->type)) {
        for (size_t i = 0; i < rows; i++)
            if (null[i])
                out->strings[i] = (mr_string){0, 0};
    } else if (out->nulls) {
        uint64_t *restrict numbers = out->numbers;
        for (size_t i = 0; i < rows; i++)
            numbers[i] &= (uint64_t)null[i] - 1;
    }
}

#endif
