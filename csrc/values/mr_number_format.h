/* Formats a column of numbers at once, with the same output as mr_int64_format() and mr_float64_format(). */
#ifndef MR_NUMBER_FORMAT_H
#define MR_NUMBER_FORMAT_H

#include "values/mr_number.h"

#define MR_FIELD_SLOT 32 /* size of the slot for one formatted number, which is always shorter */

/* These write number i at slots[i * MR_FIELD_SLOT], and its length to sizes[i]. They may overwrite one extra slot. */
void mr_int64_format_all(const uint64_t *numbers, size_t count, uint8_t *slots, uint8_t *sizes);
void mr_float64_format_all(const uint64_t *bits, size_t count, uint8_t *slots, uint8_t *sizes);

#endif
