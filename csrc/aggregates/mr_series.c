#include "aggregates/mr_series.h"

#include "aggregates/mr_hyperloglog.h"
#include "values/mr_ordered.h"

/* Writes the task number, row number and value, so that keys sort in input order. Returns the end of the output. */
static uint8_t *put_in_input_order(const mr_series *series, const mr_column *column, size_t row, uint8_t *out)
{
    out = mr_ordered_put_int(out, (int64_t)series->task);
    const mr_column *columns = column - series->column;
    uint64_t number = series->numbers ? columns[series->numbers - 1].numbers[row] : series->row + row;
    out = mr_ordered_put_int(out, (int64_t)number);
    if (column->type != MR_TYPE_FLOAT)
        return mr_ordered_put(column, row, 1, out);
    memcpy(out, &column->numbers[row], 8);
    return out + 8;
}

/* Writes the HyperLogLog register index and rank of a value. Returns the end of the output. */
static uint8_t *put_in_sketch(const mr_column *column, size_t row, uint8_t *out)
{
    const uint8_t *end = mr_ordered_put(column, row, 1, out);
    uint64_t hash = mr_hash_xxh3(out, (size_t)(end - out), 0);
    uint64_t register_index = hash >> (64 - MR_SERIES_PRECISION);
    out[0] = (uint8_t)(register_index >> 8);
    out[1] = (uint8_t)register_index;
    out[2] = mr_hyperloglog_rank(hash, MR_SERIES_PRECISION);
    return out + 3;
}

uint8_t *mr_series_put(const mr_series *series, const mr_column *column, size_t row, uint8_t *out)
{
    out = mr_ordered_put_int(out, series->number);
    switch (series->kind) {
    case MR_SERIES_INPUT:
        return put_in_input_order(series, column, row, out);
    case MR_SERIES_SKETCH:
        return put_in_sketch(column, row, out);
    default:
        return mr_ordered_put(column, row, 1, out);
    }
}
