#include "analytic/mr_array.h"

/* The maximum number of blocks in mr_array_factor(), and the prefetch distance of gather and scatter. */
enum { BLOCKS = 256, PREFETCH_ROWS = 32 };

size_t mr_array_text_size(const mr_column *column, size_t rows)
{
    size_t size = rows * MR_ARRAY_SIZE_BYTES;
    for (size_t row = 0; row < rows; row++)
        size += column->strings[row].size;
    return size;
}

void mr_array_put(mr_array *array, const mr_column *column, size_t rows, size_t first, const uint64_t *positions)
{
    uint64_t offsets[MR_BATCH];
    const uint64_t *words = column->numbers;
    if (mr_type_is_text(column->type)) {
        mr_array local = *array; /* a local copy, which the stores below cannot alias */
        for (size_t row = 0; row < rows; row++)
            offsets[row] = column->strings[row].size ? mr_array_add_string(&local, column->strings[row]) : 0;
        array->text_size = local.text_size;
        words = offsets;
    }
    if (!positions) {
        memcpy(array->values + first, words, rows * sizeof *words);
        if (column->nulls)
            memcpy(array->nulls + first, column->null, rows);
        return;
    }
    for (size_t row = 0; row < rows; row++)
        array->values[positions[row]] = words[row];
    for (size_t row = 0; column->nulls && row < rows; row++)
        array->nulls[positions[row]] = column->null[row];
}

void mr_array_get(const mr_array *array, size_t first, const uint64_t *positions, size_t rows, mr_column *column)
{
    uint64_t offsets[MR_BATCH];
    const int is_text = mr_type_is_text(array->type);
    uint64_t *restrict words = is_text ? offsets : column->numbers;
    uint8_t *restrict flags = column->null;
    if (positions) {
        for (size_t row = 0; row < rows; row++) {
            const int is_missing = positions[row] == MR_ARRAY_NO_ROW;
            words[row] = is_missing ? 0 : array->values[positions[row]];
            flags[row] = is_missing || mr_array_is_null(array, positions[row]);
        }
    } else {
        memcpy(words, array->values + first, rows * sizeof *words);
        if (array->nulls)
            memcpy(flags, array->nulls + first, rows);
    }
    uint32_t nulls = 0;
    for (size_t row = 0; (positions || array->nulls) && row < rows; row++)
        nulls += flags[row];
    column->nulls = nulls;
    column->dictionary = NULL;
    for (size_t row = 0; is_text && row < rows; row++)
        column->strings[row] = mr_array_string(array, words[row]);
}

void mr_array_gather(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to)
{
    const uint64_t *restrict source = from->values;
    uint64_t *restrict target = to->values;
    for (size_t row = 0; row < rows; row++) {
        if (row + PREFETCH_ROWS < rows)
            __builtin_prefetch(source + order[row + PREFETCH_ROWS]);
        target[row] = source[order[row]];
    }
    const uint8_t *restrict source_flags = from->nulls;
    uint8_t *restrict target_flags = to->nulls;
    for (size_t row = 0; source_flags && row < rows; row++)
        target_flags[row] = source_flags[order[row]];
}

void mr_array_scatter(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to)
{
    const uint64_t *restrict source = from->values;
    uint64_t *restrict target = to->values;
    for (size_t row = 0; row < rows; row++) {
        if (row + PREFETCH_ROWS < rows)
            mr_bytes_prefetch(target + order[row + PREFETCH_ROWS]);
        target[order[row]] = source[row];
    }
    const uint8_t *restrict source_flags = from->nulls;
    uint8_t *restrict target_flags = to->nulls;
    if (!source_flags)
        return;
    memset(target_flags, 0, rows); /* nulls are rare, so clearing first avoids most random writes */
    for (size_t row = 0; row < rows; row++)
        if (source_flags[row])
            target_flags[order[row]] = 1;
}

void mr_array_factor(const uint64_t *order, size_t rows, uint64_t *within, uint64_t *across)
{
    unsigned block_bits = 0;
    while (rows >> block_bits >= BLOCKS)
        block_bits++;
    uint64_t next[BLOCKS];
    for (uint64_t block = 0; block < BLOCKS; block++)
        next[block] = block << block_bits;
    for (size_t row = 0; row < rows; row++) {
        across[row] = next[order[row] >> block_bits]++;
        within[across[row]] = order[row];
    }
}
