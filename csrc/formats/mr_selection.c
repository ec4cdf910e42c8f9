#include "formats/mr_selection.h"

#include "expr/mr_vector.h"

#define STRETCH 32 /* rows that are asked together whether they have one code */

size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *from, size_t count,
                            uint16_t *to)
{
    size_t kept = 0;
    if (!from) {
        size_t row = 0;
        /* Sorted and sparse columns have long runs of one code. Others pay for a mispredicted branch or two. */
        for (size_t misses = 0; row + STRETCH <= count && 4 * misses <= 4 + row / STRETCH; row += STRETCH) {
            uint32_t differences = 0;
            for (size_t i = 0; i < STRETCH; i++)
                differences |= codes[row + i] ^ codes[row];
            if (differences) {
                misses++;
                for (size_t i = 0; i < STRETCH; i++) {
                    to[kept] = (uint16_t)(row + i);
                    kept += passes[codes[row + i]];
                }
            } else if (passes[codes[row]]) {
                for (uint16_t i = 0; i < STRETCH; i++)
                    to[kept + i] = (uint16_t)(row + i);
                kept += STRETCH;
            }
        }
#pragma GCC unroll 8
        for (; row < count; row++) {
            to[kept] = (uint16_t)row;
            kept += passes[codes[row]];
        }
        return kept;
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++) {
        uint16_t row = from[i];
        to[kept] = row;
        kept += passes[codes[row]];
    }
    return kept;
}

size_t mr_selection_by_value(const mr_vector *vector, const uint64_t *values, const uint16_t *from, size_t count,
                             uint16_t *to)
{
    uint16_t indices[MR_BATCH];
    size_t kept = vector->select(values, count, from ? indices : to);
    for (size_t i = 0; from && i < kept; i++)
        to[i] = from[indices[i]];
    return kept;
}
