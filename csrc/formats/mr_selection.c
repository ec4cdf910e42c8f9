#include "formats/mr_selection.h"

#include "expr/mr_vector.h"

#define RUN_ROWS 32 /* rows that are tested at a time for having the same code */

size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *from, size_t count,
                            uint16_t *to)
{
    size_t selected = 0;
    if (!from) {
        size_t row = 0;
        /* Sorted and sparse columns have long runs of one code, which pass or fail together. Stop testing for runs once
         * about a quarter of the tests fail, so that other columns only pay for one or two mispredicted branches. */
        for (size_t misses = 0; row + RUN_ROWS <= count && 4 * misses <= 4 + row / RUN_ROWS; row += RUN_ROWS) {
            uint32_t differences = 0;
            for (size_t i = 0; i < RUN_ROWS; i++)
                differences |= codes[row + i] ^ codes[row];
            if (differences) {
                misses++;
                for (size_t i = 0; i < RUN_ROWS; i++) {
                    to[selected] = (uint16_t)(row + i);
                    selected += passes[codes[row + i]];
                }
            } else if (passes[codes[row]]) {
                for (uint16_t i = 0; i < RUN_ROWS; i++)
                    to[selected + i] = (uint16_t)(row + i);
                selected += RUN_ROWS;
            }
        }
#pragma GCC unroll 8
        for (; row < count; row++) {
            to[selected] = (uint16_t)row;
            selected += passes[codes[row]];
        }
        return selected;
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++) {
        uint16_t row = from[i];
        to[selected] = row;
        selected += passes[codes[row]];
    }
    return selected;
}

size_t mr_selection_by_value(const mr_vector *vector, const uint64_t *values, const uint16_t *from, size_t count,
                             uint16_t *to)
{
    uint16_t indices[MR_BATCH];
    size_t selected = vector->select(values, count, from ? indices : to);
    for (size_t i = 0; from && i < selected; i++)
        to[i] = from[indices[i]];
    return selected;
}
