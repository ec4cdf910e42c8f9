/* Filters a selection vector: the ascending indices of the rows of a batch that have passed all predicates so far.
 *
 * `from` holds `count` indices, or is NULL for the first `count` rows. `to` must hold MR_BATCH indices, and may equal
 * `from`. Each function returns the number of rows that remain.
 */
#ifndef MR_SELECTION_H
#define MR_SELECTION_H

#include "base/mr_column.h"

struct mr_vector;

/* Keeps the rows for which passes[codes[row]] is 1. `codes` has a dictionary code for every row, selected or not. */
size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *from, size_t count,
                            uint16_t *to);

/* Keeps the rows whose value is nonzero. `values` has one value per selected row. */
size_t mr_selection_by_value(const struct mr_vector *vector, const uint64_t *values, const uint16_t *from, size_t count,
                             uint16_t *to);

#endif
