/* Narrows a selection: the ascending indices of the rows of a batch that have passed the conditions so far.
 *
 * `from` has `count` indices; NULL stands for the first `count` rows. `to` has room for MR_BATCH, and may be `from`.
 * Each function returns how many rows are left. */
#ifndef MR_SELECTION_H
#define MR_SELECTION_H

#include "base/mr_column.h"

struct mr_vector;

/* Keeps the rows whose code has a 1 in `passes`. `codes` has a code for each row of the batch, selected or not. */
size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *from, size_t count,
                            uint16_t *to);

/* Keeps the rows whose value is not 0. `values` has one for each selected row. */
size_t mr_selection_by_value(const struct mr_vector *vector, const uint64_t *values, const uint16_t *from, size_t count,
                             uint16_t *to);

#endif
