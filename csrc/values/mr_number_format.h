/* Formats a column of numbers at once, with the texts of mr_int64_format() and mr_float64_format(). */
#ifndef MR_NUMBER_FORMAT_H
#define MR_NUMBER_FORMAT_H

#include "values/mr_number.h"

#define MR_CELL 32 /* bytes for the text of a number, which is shorter */

/* Write number i to cells[i * MR_CELL...], and its length to sizes[i]. They may overwrite one cell more. */
void mr_int64_format_all(const uint64_t *numbers, size_t count, uint8_t *cells, uint8_t *sizes);
void mr_float64_format_all(const uint64_t *bits, size_t count, uint8_t *cells, uint8_t *sizes);

#endif
